// Life of the core: built, stopped, woken at deadlines, and the draining of the outboxes. What the cores
// want done is in core/members.cc, core/rows.cc and core/blobs.cc; what links bring in core/inbound.cc.
#include "node/core/core.h"

#include <algorithm>

namespace fastreg::node {

Core::Core(Net& net, store::Store& store, CoreOptions options, Rng rng)
    : parts_{net,
             store,
             store.identity().node,
             store.identity().boot_epoch,
             options,
             {},
             gossip::Gossip(self_of(store, options), options.gossip_options, rng.fork()),
             {store.identity().node, store.identity().boot_epoch, options.directory_options, rng.fork()},
             {store.identity().node, store.identity().boot_epoch, options.repo_options, rng.fork()},
             transfer::Transfer(store.identity().node, gossip::zone_as_seen(options.zone), options.transfer_options,
                                *this, rng.fork()),
             {},
             {},
             {},
             {},
             [this] { drain(); }},
      downloads_(parts_),
      homes_(parts_, downloads_),
      handoff_(parts_, homes_),
      gc_(
          parts_, [this](const Digest& digest) { return homes_.wants(digest); },
          [this](const Digest& digest) { return homes_.lost(digest); },
          [this](const Digest& digest, std::uint64_t size) { on_collected(digest, size); }, [this] { return ready(); }),
      touches_(parts_, [this](const Digest& digest, Touches::Holders then) {
          holders(digest, [then = std::move(then)](std::optional<std::uint64_t>, std::vector<directory::Holder> all) {
              then(std::move(all));
          });
      }) {
    load_rows();
    gc_.resume();
    homes_.set_garbage({[this](const Digest& digest) { gc_.touched(digest); },
                        [this](const Digest& digest) { return gc_.condemned(digest); }});
    store.observe({[this](const Digest& digest, const store::BlobInfo& info, store::WithdrawReason why) {
        on_withdrawn(digest, info, why);
    },
    [this] {
        if (Meters* meters = parts_.options.meters) meters->disk_full.add();
    },
    [this](const Digest& digest) { return may_evict(digest); },
    [this](const Digest& digest, std::uint64_t) { on_ended(digest); }});
}

Core::~Core() {
    parts_.store.observe({});
}

void Core::stop() {
    save_peers();
    parts_.gossip.stop(parts_.now(), parts_.gossip_out);
    drain();
}

Status Core::hand_off(std::function<bool()> busy) {
    FR_TRY(handoff_.begin(std::move(busy)));
    gc_.leave();
    return {};
}

void Core::leave() {
    parts_.gossip.leave(parts_.now(), parts_.gossip_out);
    drain();
}

/// Gossip has something due every second.
void Core::note_pause(Instant now) {
    if (parts_.gossip.next_deadline() <= now - 500ms) parts_.directory.on_pause(now);
}

void Core::on_deadline() {
    const Instant now = parts_.now();
    note_pause(now);
    // Before the transfer core: that leaves a limit to a fetch whose turn it is, and would have to wake again.
    FirstHand& outside = downloads_.first_hand();
    if (outside.next_deadline() <= now) outside.on_deadline(now);
    if (parts_.gossip.next_deadline() <= now) {
        parts_.gossip.on_deadline(now, parts_.gossip_out);
        drain();  // or an owner whose grace ends now is dropped, and taken in again at the news of its death
    }
    if (parts_.directory.next_deadline() <= now) parts_.directory.on_deadline(now, parts_.directory_out);
    if (parts_.repo.next_deadline() <= now) {
        parts_.repo.on_deadline(now, parts_.net.wall_ms(), parts_.repo_out);
        parts_.directory.on_late(now, parts_.repo.late_owners());
    }
    if (parts_.transfer.next_deadline() <= now) parts_.transfer.on_deadline(now, parts_.transfer_out);
    if (parts_.owners.next_deadline() <= now) parts_.owners.on_deadline(now);
    if (homes_.next_deadline() <= now) homes_.on_deadline(now);
    if (handoff_.next_deadline() <= now) handoff_.on_deadline(now);
    if (gc_.next_deadline() <= now) gc_.on_deadline(now);
    if (touches_.next_deadline() <= now) touches_.on_deadline(now);
    if (parts_.store.next_deadline() <= now) parts_.store.tick(now);
    if (downloads_.next_deadline() <= now) downloads_.on_deadline(now);
    if (save_peers_at_ <= now) save_peers();
    while (!later_.empty() && later_.begin()->first <= now) later_.extract(later_.begin()).mapped()();
    drain();
}

void Core::later(Duration wait, std::function<void()> job) {
    later_.emplace(parts_.now() + wait, std::move(job));
    drain();
}

void Core::drain() {
    if (draining_) return;
    draining_ = true;
    const auto run = [this](auto& box) {
        if (box.empty()) return false;
        auto batch = std::exchange(box, {});
        for (auto& action : batch) act(action);
        return true;
    };
    do {
        while (run(parts_.gossip_out)) {
        }
        save_new_peers();
    } while (run(parts_.directory_out) || run(parts_.repo_out) || run(parts_.transfer_out));
    draining_ = false;
    note_caught_up();
    note_whole();
    arm();
}

void Core::arm() {
    Instant next = std::min({parts_.gossip.next_deadline(), parts_.directory.next_deadline(),
                             parts_.repo.next_deadline(), parts_.transfer.next_deadline(),
                             parts_.owners.next_deadline(), homes_.next_deadline()});
    next = std::min({next, parts_.store.next_deadline(), save_peers_at_, handoff_.next_deadline()});
    next = std::min({next, gc_.next_deadline(), touches_.next_deadline(), downloads_.first_hand().next_deadline()});
    next = std::min(next, downloads_.next_deadline());
    if (!later_.empty()) next = std::min(next, later_.begin()->first);
    parts_.net.set_deadline(next);
}

}  // namespace fastreg::node
