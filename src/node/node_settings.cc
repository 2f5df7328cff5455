// What the configuration and the key file mean for the parts of a node: at its start, and again at SIGHUP.
#include <algorithm>

#include "base/hash.h"
#include "base/log.h"
#include "base/multi_buffer.h"
#include "config/key_file.h"
#include "node/host/key_file.h"
#include "node/host/system.h"
#include "node/mirror/mirrored_sites.h"
#include "node/node.h"
#include "wire/handshake.h"

namespace fastreg::node {

namespace {

/// Keys whose upload ids are understood: two in the file, and as many that were there before.
constexpr std::size_t kUploadKeysMax = 4;

std::string one_line(std::string text) {
    for (std::size_t at = text.find('\n'); at != std::string::npos; at = text.find('\n', at)) text.replace(at, 1, "; ");
    return text;
}

wire::Seal seal_of(config::Tls tls) {
    switch (tls) {
        case config::Tls::off: return wire::Seal::off;
        case config::Tls::prefer: return wire::Seal::prefer;
        case config::Tls::require: return wire::Seal::require;
    }
    return wire::Seal::prefer;
}

}  // namespace

store::Options Node::store_options(std::uint64_t disk) const {
    store::Options options;
    options.dir = config_.data_dir;
    options.max_bytes = config_.store.max_bytes.of(disk);
    options.min_free_bytes = config_.store.min_free_of(disk);
    options.high_watermark = static_cast<unsigned>(config_.store.high_watermark);
    options.low_watermark = static_cast<unsigned>(config_.store.low_watermark);
    options.backup_every = config_.store.backup_every;
    options.scrub_every = config_.store.scrub_every;
    options.scrub_rate = config_.store.scrub_rate;
    const config::When when = config_.store.multi_buffer_hash;
    options.multi_buffer = when == config::When::automatic ? multi_buffer::pays() : when == config::When::always;
    return options;
}

transport::RdmaTransport::Options Node::rdma_options(const config::Rdma& rdma) {
    transport::RdmaTransport::Options options;
    options.listen = {rdma.listen_addr, static_cast<std::uint16_t>(rdma.listen_port)};
    options.advertise = rdma.advertise_addr;
    options.ack_timeout = static_cast<std::uint8_t>(rdma.ack_timeout);
    options.tos = static_cast<std::uint8_t>(rdma.tos);
    options.engine.landing_slots = rdma.landing_slots;
    options.engine.source_slots = rdma.source_slots;
    options.engine.links.depth = static_cast<std::uint16_t>(rdma.depth);
    options.engine.links.slots_per_peer = rdma.slots_per_peer;
    options.engine.links.segment = rdma.segment;
    // TCP has the rest of the time that the transfer core gives a silent peer.
    options.engine.links.silence_max = transfer::Options{}.drop_after * 3 / 4;
    return options;
}

ServiceOptions Node::service_options() const {
    ServiceOptions service;
    service.remote_writes = config_.remote_writes == config::Gate::allow;
    service.deletes = config_.deletes == config::Gate::allow;
    service.read_only = config_.read_only;
    service.immutable_tags = parts_of(config_.immutable_tags);
    service.own_names = parts_of(config_.own_names);
    service.push_timeout = config_.push_timeout;
    service.manifest_bytes = config_.limits.manifest_bytes;
    service.readahead_bytes = config_.readahead;
    service.tags_page = static_cast<std::uint32_t>(config_.limits.tags_page);
    service.tags_page_max = static_cast<std::uint32_t>(config_.limits.tags_page_max);
    service.uploads.sessions = files_.uploads;
    service.uploads.blob_bytes = config_.limits.blob_bytes;
    service.upload_key = upload_keys_.front();
    service.other_upload_keys.assign(upload_keys_.begin() + 1, upload_keys_.end());
    return service;
}

config::Limits Node::http_limits() const {
    config::Limits limits = config_.limits;
    limits.connections = files_.connections;
    return limits;
}

void Node::take_keys() {
    // Checked when it was read; a mesh without a key may have no file.
    const auto keys = key_.empty() ? config::KeyFile{config_.cluster, {}} : config::parse_keys(key_).value();
    std::vector<Mac> uploads{hkdf_sha256(as_bytes(keys.first), "fastreg mesh 1", "uploads")};
    if (!keys.second.empty()) uploads.push_back(hkdf_sha256(as_bytes(keys.second), "fastreg mesh 1", "uploads"));
    keys_taken_ = uploads.size();
    for (const Mac& older : upload_keys_) {
        if (uploads.size() < kUploadKeysMax && !std::ranges::contains(uploads, older)) {
            uploads.push_back(older);
        }
    }
    upload_keys_ = std::move(uploads);
    link_key_.reset();
    second_link_key_.reset();
    if (config_.insecure_mesh) return;
    link_key_ = wire::link_key(keys.first);
    if (!keys.second.empty()) second_link_key_ = wire::link_key(keys.second);
    log::info("mesh.keys", {{"first", wire::fingerprint_of(*link_key_)},
                            {"second", second_link_key_ ? wire::fingerprint_of(*second_link_key_) : "none"}});
    if (keys.first.contains('\n')) {
        log::info("mesh.key_of_lines", {{"file", config_.cluster_key_file},
                                        {"note", "its lines are one key; a line --- would make two of them"}});
    }
}

std::vector<Mac> Node::member_keys() const {
    return {upload_keys_.begin(), upload_keys_.begin() + static_cast<std::ptrdiff_t>(keys_taken_)};
}

wire::Terms Node::terms() const { return {second_link_key_, seal_of(config_.gossip.tls)}; }

void Node::take_rates() {
    sending_->set_rate(config_.upload_limit);
    receiving_->set_rate(config_.download_limit);
}

void Node::refuse_reload(const std::string& why) {
    if (state_ == State::alive) not_reloaded_ = one_line(why);
    log::error("config.not_reloaded", {{"why", one_line(why)}, {"do", "mend it and send SIGHUP again"}});
}

void Node::reload() {
    if (state_ == State::stopping || state_ == State::leaving) return refuse_reload("this node is stopping");
    auto wanted = reread_ ? reread_() : Result<config::Config>(fail(Errc::unsupported, "no source to read again"));
    if (!wanted) return refuse_reload(describe(wanted.error()));
    // Another data-dir needs a restart, and so does the key file that is looked for in it.
    if (wanted->cluster_key_file == wanted->default_key_file()) wanted->cluster_key_file = config_.default_key_file();
    const auto changes = config::compare(config_, *wanted);
    config::Config next = config::reloaded(config_, *wanted);
    // All that can be refused is looked at first: a reload is taken whole or not at all.
    if (const Status together = config::check(next); !together) {
        std::string waits;
        for (const auto& path : changes.needs_restart) {
            waits += (waits.empty() ? "; these need a restart: " : ", ") + path;
        }
        return refuse_reload(together.error().what + waits);
    }
    auto key = next.insecure_mesh ? Result<std::string>(key_) : load_key(next);
    if (!key) return refuse_reload(describe(key.error()));
    const auto files = share_files(open_files_, next.limits);
    if (!files) return refuse_reload(describe(files.error()));
    const auto disk = file_system_size(next.data_dir);
    if (!disk) return refuse_reload(describe(disk.error()));
    if (next.asks_who() && next.insecure_mesh) return refuse_reload("auth: needs a restart without insecure-mesh");
    if (const auto sites = mirrored_sites(next); !sites) return refuse_reload(describe(sites.error()));
    auto doors = read_door_files(next);
    if (!doors) return refuse_reload(describe(doors.error()));

    for (const auto& path : changes.needs_restart) {
        log::warn("config.needs_restart", {{"key", path}, {"why", "needs a restart: " + path}});
    }
    const config::Config before = std::exchange(config_, std::move(next));
    files_.connections = files->connections;
    files_.uploads = files->uploads;
    log::set_level(config_.log.level);
    take_rates();
    const bool other_key = *key != key_;
    key_ = *std::move(key);
    if (other_key) take_keys();
    if (other_key || config_.gossip.tls != before.gossip.tls) mesh_->set_keys(link_key_, terms());
    admin_pages_->set_cluster_key(key_, config_.cluster_key_file);
    front_->set_keys(member_keys());
    doors_ = *std::move(doors);
    front_->set_doors(doors_);
    front_->set_limits(http_limits());
    service_->set_limits(service_options());
    store_->set_limits(store_options(*disk));
    core_->set_seeds(config_.join);
    for (const auto& seed : config_.join) {
        if (!std::ranges::contains(before.join, seed)) core_->join(seed);
    }
    not_reloaded_.clear();
    key_is_open_ = readable_by_all(config_.cluster_key_file);
    std::string changed;
    for (const auto& path : changes.reloadable) changed += (changed.empty() ? "" : ",") + path;
    log::info("config.reloaded", {{"changed", changes.reloadable.size()}, {"keys", changed}, {"cluster_key",
                                  other_key ? "changed" : "the same"}});
}

}  // namespace fastreg::node
