#include "node/node.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "base/hash.h"
#include "base/log.h"
#include "base/worker.h"
#include "node/host/data_dir.h"
#include "node/host/key_file.h"
#include "node/host/system.h"
#include "node/mirror/mirrored_sites.h"

namespace fastreg::node {

namespace {

constexpr std::size_t kBlockSize = 256U << 10U;
constexpr Duration kCertificateEvery = 24h;
constexpr std::uint64_t kMirroredManifestMax = 4U << 20U;  // limits.manifest-bytes is for pushes

}  // namespace

Node::Node(config::Config config, Reread reread, bool may_begin_anew)
    : config_(std::move(config)), reread_(std::move(reread)), may_begin_anew_(may_begin_anew) {}

Node::~Node() {
    take_down();
    mesh_.reset();
    store_.reset();
    executor_.reset();
    stop_timer_.reset();
    leave_timer_.reset();
    service_timer_.reset();
    io_.clear();
}

/// All that uses the store; harmless twice.
void Node::take_down() {
    signals_.clear();
    if (mesh_) mesh_->attach(nullptr);
    front_.reset();
    admin_pages_.reset();
    close_mirror();
    preheat_.reset();
    service_.reset();
    if (mesh_) mesh_->close();
    core_.reset();
    mirror_.reset();  // what the store still had in hand for it ended with the core
    origins_.clear();
}

Status Node::run() {
    if (auto started = start(); !started) {
        // A start that was refused is no crash: the next one must not doubt what is on the disk.
        take_down();
        if (store_) {
            remove_file(ready_file());
            close_store();
            loop_.run();
        }
        return started;
    }
    loop_.run();
    log::info("node.stopped", {{"state", state_name()}});
    return {};
}

Status Node::start() {
    uv::ignore_broken_pipes();
    const std::uint64_t files = raise_file_limit();
    log::info("node.starting", {{"version", FR_VERSION}, {"data", config_.data_dir}, {"open_files", files}});
    open_files_ = files;
    FR_TRY_ASSIGN(files_, share_files(files, config_.limits));
    if (files_.less_than_configured) {
        const auto say = files < kFilesFew ? log::warn : log::info;
        say("node.few_files",
            {{"open_files", files},
             {"connections", files_.connections},
             {"uploads", files_.uploads},
             {"downloads", files_.downloads},
             {"links", files_.links},
             {"do", "raise the hard limit of open files (ulimit -n, LimitNOFILE=) to " +
                        std::to_string(kFilesForDefaults) + " to have all limits as configured"}});
    }
    FR_TRY(open_store());
    remove_file(ready_file());  // of an earlier run
    FR_TRY(open_mesh());
    FR_TRY(open_fronts());
    return announce();
}

Status Node::open_store() {
    FR_TRY(prepare_data_dir(config_.data_dir));
    FR_TRY_ASSIGN(doors_, read_door_files(config_));
    FR_TRY_ASSIGN(key_, load_or_make_key(config_));
    key_is_open_ = readable_by_all(config_.cluster_key_file);
    take_keys();
    FR_TRY_ASSIGN(const std::uint64_t disk, file_system_size(config_.data_dir));
    fs_ = std::make_unique<store::PosixFs>();
    executor_ = std::make_unique<store::ThreadedExecutor>(
        config_.disk_threads_for(processor_count()),
        [this](std::function<void()> job) { loop_.post(std::move(job)); });
    spend_reserve_if_full(config_.data_dir);
    FR_TRY_ASSIGN(store_, store::Store::open(*fs_, *executor_, store_options(disk)));
    lay_reserve(config_.data_dir);
    return {};
}

Status Node::open_mesh() {
    take_rates();
    for (unsigned i = 0; i < config_.io_threads_for(processor_count()); ++i) {
        io_.push_back(std::make_unique<uv::LoopThread>("io" + std::to_string(i)));
    }
    const std::string host = advertised_host(config_.advertise_addr, config_.gossip.listen.host, config_.join);
    MeshOptions options;
    options.identity.node_id = store_->identity().node;
    options.identity.epoch = store_->identity().boot_epoch;
    options.identity.name = config_.name;
    options.identity.cluster = config_.cluster;
    options.identity.gossip = {host, config_.gossip.listen.port};
    options.identity.key = link_key_;
    options.identity.terms = terms();
    options.gossip_listen = config_.gossip.listen;
    options.transfer_listen = config_.transfer.listen;
    for (const auto& thread : io_) options.io_threads.push_back(thread.get());
    options.blocks = std::max<std::size_t>(8, config_.recv_pool / kBlockSize);
    options.requests_in_max = config_.limits.inbound_requests_per_peer;
    options.links_max = files_.links;
    options.sending = sending_;
    if (config_.rdma.enabled) options.rdma = rdma_options(config_.rdma);
    mesh_ = std::make_unique<Mesh>(loop_, std::move(options), metrics_);
    FR_TRY(mesh_->listen());
    return {};
}

Status Node::open_fronts() {
    FrontOptions front;
    front.limits = http_limits();
    for (const auto& thread : io_) front.io_threads.push_back(thread.get());
    // Without a secret everybody could make the proof; upload ids are then no secret either.
    if (!key_.empty()) front.proxy_key = upload_keys_.front();
    front.doors = doors_;
    front_ = std::make_unique<HttpFront>(loop_, front, metrics_);
    FR_TRY_ASSIGN(const Endpoint http, front_->listen_registry(config_.http.listen));
    http_ = http.str();
    FR_TRY(front_->listen_admin_socket(config_.admin_socket()));
    admin_ = config_.admin_socket();
    if (!config_.admin.listen.empty()) {
        FR_TRY_ASSIGN(const Endpoint admin, front_->listen_admin(config_.admin.listen));
        admin_ = admin.str();
    }

    const std::string host = advertised_host(config_.advertise_addr, config_.gossip.listen.host, config_.join);
    const std::string data_host =
        config_.transfer.advertise_addr.empty() ? host : config_.transfer.advertise_addr;
    CoreOptions options;
    options.name = config_.name;
    options.zone = config_.zone;
    options.gossip = {host, mesh_->gossip_address().port};
    options.transfer = {data_host, mesh_->transfer_address().port};
    options.rdma = mesh_->rdma_address();
    options.http = {advertised_host(config_.advertise_addr, config_.http.listen.host, config_.join), http.port};
    options.replicas = config_.replicas;
    options.gc_grace = config_.gc_grace;
    options.open_blobs = files_.open_blobs;
    options.pass_memory = config_.store.pass_memory;
    options.begin_anew = [this](BootEpoch seen) { return begin_anew(seen); };
    meters_ = std::make_unique<Meters>(metrics_);
    options.meters = meters_.get();
    options.gossip_options.members_max = config_.limits.members;
    options.directory_options.entries_max = config_.limits.directory_entries;
    options.transfer_options.receiving = receiving_;
    options.sending = sending_;
    options.transfer_options.downloads_max = files_.downloads;
    options.transfer_options.inbound_max = config_.limits.inbound_requests_per_peer;
    Mac seed{};
    secret_random(seed);
    core_ = std::make_unique<Core>(*mesh_, *store_, options, Rng(xxh3_64(seed)));
    mesh_->attach(core_.get());

    service_ = std::make_unique<Service>(*core_, service_options());
    preheat_ = std::make_unique<Preheat>(
        *core_, *service_, Preheat::Links{files_.links, [this] { return mesh_->has_dials_to_spare(); }});
    FR_TRY(open_mirror());

    AdminFacts facts;
    facts.cluster = config_.cluster;
    facts.cluster_key = key_;
    facts.cluster_key_file = config_.cluster_key_file;
    facts.http_address = http_;
    facts.gossip_address = mesh_->gossip_address().str();
    facts.transfer_address = mesh_->transfer_address().str();
    facts.admin_address = admin_;
    facts.leave = [this](std::optional<Duration> patience) { return begin_leave(patience); };
    facts.clients = &front_->clients();
    facts.preheat = preheat_.get();
    facts.mirrored = [this](const registry::Name& name) -> std::optional<std::string> {
        if (mirror_ == nullptr) return std::nullopt;
        return name.registry.empty() ? mirror_->rows_of_default(name.repository, true) : mirror_->rows_of(name, true);
    };
    facts.warnings = [this] {
        std::vector<std::string> all;
        if (!not_reloaded_.empty()) {
            all.push_back("the configuration was not taken at the last SIGHUP, a restart may fail: " + not_reloaded_);
        }
        if (key_is_open_) {
            all.push_back("everybody on this machine may read the mesh's key: chmod o= " + config_.cluster_key_file +
                          ", and send SIGHUP");
        }
        return all;
    };
    facts.state = [this] { return std::string(state_name()); };
    admin_pages_ = std::make_unique<Admin>(*core_, *mesh_, metrics_, front_->served(), std::move(facts));
    front_->serve(*core_, *service_, *admin_pages_);
    front_->set_keys(member_keys());
    return {};
}

Status Node::open_mirror() {
    FR_TRY_ASSIGN(const auto wanted, mirrored_sites(config_));
    std::vector<MirrorSite> sites;
    const auto ahead = std::make_shared<AheadMemory>();
    for (const MirroredSite& site : wanted) {
        FR_TRY_ASSIGN(auto login, login_of(site));
        origins_.push_back(std::make_unique<UpstreamOrigin>(loop_, site.url, patience_within(config_.upstream_timeout),
                                                            kMirroredManifestMax, std::move(login),
                                                            site.said.ca_file, site.said.limit));
        origins_.back()->observe([this](int status) { meters_->upstream_answered(status); });
        origins_.back()->set_parallel(static_cast<unsigned>(config_.upstream_parallel), ahead);
        if (site.said.mesh_limit != 0) origins_.back()->set_mesh_limit(site.name, site.said.mesh_limit);
        sites.push_back({site.name, origins_.back().get(), site.scope(), site.said.shared, site.is_hub()});
        log::info("upstream.mirrored", {{"registry", site.name},
                                        {"url", site.url},
                                        {"user", site.said.username},
                                        {"for", site.for_users() ? "users" : "everybody"}});
        if (site.for_users() && !config_.asks_who()) {
            log::warn("upstream.for_nobody", {{"registry", site.name},
                                              {"why", "it is for users, and this node has none"},
                                              {"do", "set [auth], or shared = true for everybody"}});
        }
    }
    if (sites.empty()) return {};
    const bool has_default = config_.upstream_url != "none";
    mirror_ = std::make_unique<Mirror>(
        *core_, std::move(sites),
        MirrorOptions{has_default, config_.upstream_tag_ttl, config_.upstream_tags, config_.upstream_timeout});
    service_->set_mirror(mirror_.get());
    return {};
}

/// Before the store closes: nothing comes from outside any more.
void Node::close_mirror() {
    if (service_) service_->set_mirror(nullptr);
    if (core_) core_->downloads().first_hand().close();
    for (const auto& origin : origins_) origin->close();
}

Status Node::announce() {
    stop_timer_ = std::make_unique<uv::Timer>(loop_, [this] { stop_step(); });
    leave_timer_ = std::make_unique<uv::Timer>(loop_, [this] { leave_step(); });
    service_timer_ = std::make_unique<uv::Timer>(loop_, [this] {
        service_->on_deadline();
        if (doors_.certificate && loop_.now() > certificate_seen_ + kCertificateEvery) {
            certificate_seen_ = loop_.now();
            say_when_it_ends(config_.http.tls_cert, *doors_.certificate);
        }
        arm_service();
    });
    arm_service();
    for (const int number : {SIGTERM, SIGINT}) {
        signals_.emplace_back(loop_, number, [this, number] {
            begin_stop(State::stopping, number == SIGTERM ? "stopping (SIGTERM)" : "stopping (SIGINT)");
        });
    }
    signals_.emplace_back(loop_, SIGHUP, [this] { reload(); });
    hold_signals(false);
    core_->start(config_.join);
    state_ = State::alive;
    certificate_seen_ = loop_.now();
    const std::string gossip = mesh_->gossip_address().str();
    const std::string transfer = mesh_->transfer_address().str();
    const std::string rdma = mesh_->rdma_address().str();
    std::printf("ready http=%s gossip=%s transfer=%s rdma=%s admin=%s\n", http_.c_str(), gossip.c_str(),
                transfer.c_str(), rdma.c_str(), admin_.c_str());
    std::fflush(stdout);
    log::info("node.ready", {{"http", http_},
                             {"gossip", gossip},
                             {"transfer", transfer},
                             {"rdma", rdma},
                             {"admin", admin_}});
    return write_whole_file(ready_file(),
                            R"({"http":")" + http_ + R"(","gossip":")" + gossip + R"(","transfer":")" +
                                transfer + R"(","rdma":")" + rdma + R"(","admin":")" + admin_ + "\"}\n");
}

void Node::arm_service() {
    service_timer_->set(service_->next_deadline());
    // A new upload may be due earlier than what is armed; a minute is exact enough for an idle hour.
    if (service_->next_deadline() == Instant::never()) service_timer_->set(Duration(60s));
}

std::string_view Node::state_name() const {
    switch (state_) {
        case State::starting: return "starting";
        case State::alive: return "alive";
        case State::draining: return "draining";
        case State::stopping: return "stopping";
        case State::leaving: return "leaving";
    }
    return "alive";
}

namespace {

/// A name look-up that hangs would be waited for when the program ends, half a minute after the last word of its log.
struct EndsUnwaited {
    ~EndsUnwaited() {
        if (!uv::Loop::left_open()) return;
        ::on_exit(
            [](int status, void*) {
                std::fflush(nullptr);
                ::_exit(status);
            },
            nullptr);
    }
};

}  // namespace

Status run(const config::Config& config, Reread reread) {
    const EndsUnwaited last;
    config::Config current = config;
    // More often than this it is not a restored snapshot: a member lies, or two processes take turns.
    constexpr unsigned kTimesAnew = 3;
    for (unsigned times = 0;; ++times) {
        Node node(current, reread, times < kTimesAnew);
        FR_TRY(node.run());
        if (!node.anew()) return {};
        current = *node.anew();
        hold_signals(true);  // one that comes before the next run can take it waits for that
    }
}

}  // namespace fastreg::node
