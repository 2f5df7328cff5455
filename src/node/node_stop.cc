// How a node ends: it stops, leaves the mesh, or starts anew in a higher boot epoch.
#include <algorithm>

#include "base/log.h"
#include "node/host/system.h"
#include "node/node.h"

namespace fastreg::node {

namespace {

constexpr Duration kStopStep = 50ms;
/// Over two polls of `fastreg leave`.
constexpr Duration kLinger = 1200ms;
/// What the mesh must hear of a leave or stop, and no more.
constexpr Duration kQuietPatience = 2s;

}  // namespace

/// A restored data directory: everything this run says is void to the others, rows and blobs included, so the parts
/// start anew rather than change their epoch under way.
bool Node::begin_anew(BootEpoch seen) {
    if (!may_begin_anew_ || state_ != State::alive) return false;
    may_begin_anew_ = false;
    store_->raise_epoch(seen, [this](const Status& status) {
        if (!status) {
            log::error("node.epoch_not_raised", {{"why", describe(status.error())}, {"do", "restart the node"}});
            return;
        }
        if (state_ != State::alive) return;
        anew_ = config_;
        begin_stop(State::stopping, "starting anew in a higher boot epoch");
        stop_by_ = loop_.now() + kQuietPatience;
    });
    return true;
}

/// What is in effect now, and the ports that "any free port" came to.
config::Config Node::config_at_its_ports() const {
    config::Config config = config_;
    const auto port_of = [](const std::string& address) {
        const auto at = Endpoint::parse(address);
        return at ? at->port : std::uint16_t{0};
    };
    config.http.listen.port = port_of(http_);
    config.gossip.listen.port = mesh_->gossip_address().port;
    config.transfer.listen.port = mesh_->transfer_address().port;
    if (!config.admin.listen.empty()) config.admin.listen.port = port_of(admin_);
    return config;
}

Status Node::begin_leave(std::optional<Duration> patience) {
    if (state_ == State::stopping) {
        return fail(Errc::unavailable, "the node is stopping, and hands nothing off; start it again, and ask then");
    }
    if (state_ == State::leaving) return {};
    const auto begun = core_->hand_off([this] { return service_->changes_in_hand() > 0; });
    if (!begun && !patience) return begun;
    if (!begun) {
        begin_stop(State::leaving, "leaving the mesh; nothing was handed off: " + begun.error().what);
        return {};
    }
    leave_by_ = patience ? loop_.now() + *patience : Instant::never();  // who asks again is meant
    state_ = State::draining;
    service_->set_draining("this node hands off what it keeps, and leaves the mesh");
    leave_timer_->set(kStopStep);
    return {};
}

void Node::leave_step() {
    if (state_ != State::draining) return;
    const bool done = core_->handoff().done();
    if (!done && loop_.now() < leave_by_) {
        leave_timer_->set(kStopStep);
        return;
    }
    if (const auto left = core_->handoff().progress(); !done || left.shards_left > 0) {
        log::error("handoff.given_up", {{"blobs", left.blobs_left},
                                        {"bytes", left.bytes_left},
                                        {"shards", left.shards_left},
                                        {"waited_for", left.waits_for},
                                        {"do", "start the node again to have them back in the mesh"}});
    }
    linger_until_ = loop_.now() + kLinger;
    begin_stop(State::leaving, "leaving the mesh");
    stop_by_ = std::max(stop_by_, linger_until_);
}

void Node::begin_stop(State state, const std::string& why) {
    if (state_ == State::stopping || state_ == State::leaving) {
        log::warn("node.stopping_now", {{"why", "asked twice"}});
        stop_by_ = loop_.now();
        anew_.reset();  // who asks for a stop means it
        return;
    }
    state_ = state;
    log::info("node.stopping", {{"why", why}, {"requests", front_->in_flight()}});
    stop_by_ = loop_.now() + config_.stop_timeout;
    told_by_ = loop_.now() + kQuietPatience;
    service_->set_draining(why);
    front_->stop_accepting();
    if (state == State::leaving) {
        core_->leave();
    } else {
        core_->stop();
    }
    stop_timer_->set(kStopStep);
}

void Node::stop_step() {
    const Instant now = loop_.now();
    const bool told = core_->quiet() || now > told_by_;
    if ((front_->in_flight() > 0 || !told || now < linger_until_) && now < stop_by_) {
        stop_timer_->set(kStopStep);
        return;
    }
    if (anew_) anew_ = config_at_its_ports();
    remove_file(ready_file());
    front_->close();
    close_mirror();
    mesh_->attach(nullptr);
    mesh_->close();
    if (!anew_) core_->gc().save();  // nobody can ask for a blob any more
    close_store();
}

/// Ends the loop when the store is closed.
void Node::close_store() {
    store_->close([this](Status status) {
        if (!status) log::error("store.not_closed", {{"why", describe(status.error())}});
        loop_.stop();
    });
}

}  // namespace fastreg::node
