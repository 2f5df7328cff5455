// What `fastreg status` and its sisters ask a running node, and the metrics page, as JSON and text
// (docs/OPERATIONS.md, "Admin interface"). Knows no socket. Loop thread only.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "http/request.h"
#include "node/admin/pins.h"
#include "node/core/core.h"
#include "node/front/seen_clients.h"
#include "node/mesh.h"
#include "node/preheat/preheat.h"
#include "registry/names.h"

namespace fastreg::node {

struct Subject;

struct AdminAnswer {
    int status = 200;
    std::string type = "application/json";
    std::string body;
    std::string allow = {};  // with 405: the Allow field
};
using OnAdminAnswer = std::function<void(AdminAnswer)>;

/// Facts of the process that the core does not know.
struct AdminFacts {
    std::string cluster;
    std::string cluster_key;
    std::string cluster_key_file;
    std::string http_address, gossip_address, transfer_address, admin_address;  // as in ready.json
    /// Hands off first, for so long at most; nothing: until all is handed off. The error: why it does not begin.
    std::function<Status(std::optional<Duration> patience)> leave;
    const SeenClients* clients = nullptr;  // outlives the pages
    Preheat* preheat = nullptr;            // likewise
    /// The repository whose rows a name of a mirrored registry has; nothing when it is of none.
    std::function<std::optional<std::string>(const registry::Name&)> mirrored;
    std::function<std::vector<std::string>()> warnings = [] { return std::vector<std::string>(); };  // of its settings
    std::function<std::string()> state;  // "starting", "alive", "draining", "stopping", "leaving"
};

/// Bytes of blob bodies given to clients, by where they came from. Written by io threads.
struct ServedBytes {
    Counter* local = nullptr;
    Counter* peer = nullptr;
    Counter* upstream = nullptr;
};

class Admin {
  public:
    Admin(Core& core, Mesh& mesh, Metrics& metrics, ServedBytes served, AdminFacts facts);
    ~Admin();
    Admin(const Admin&) = delete;
    Admin& operator=(const Admin&) = delete;

    /// What /v1/key says, after SIGHUP.
    void set_cluster_key(std::string key, std::string file) {
        facts_.cluster_key = std::move(key);
        facts_.cluster_key_file = std::move(file);
    }

    /// `local`: came over the unix socket. `answer` is called exactly once.
    void handle(const http::Request& request, std::string body, bool local, OnAdminAnswer answer);

  private:
    struct Verify;
    struct JoinWait {
        std::unique_ptr<uv::Timer> timer;
        Instant end;
    };

    void status(const OnAdminAnswer& answer);
    void peers(const OnAdminAnswer& answer);
    void blobs(const http::Request& request, const OnAdminAnswer& answer);
    void blob(const Digest& digest, OnAdminAnswer answer);
    void why(const http::Request& request, OnAdminAnswer answer);  // admin/why.cc
    void join(const std::string& body, OnAdminAnswer answer);
    void leave(const std::string& body, const OnAdminAnswer& answer);
    void drain(const OnAdminAnswer& answer);
    void pin(const std::string& body, bool pinned, const OnAdminAnswer& answer);  // admin/pin.cc
    void pin_blob(const Digest& digest, bool pinned, const OnAdminAnswer& answer);
    void pin_ref(const std::string& text, bool pinned, const OnAdminAnswer& answer);
    /// `other`: where to look when there is no such image in the first place.
    void pin_rows(PinRef ref, std::optional<PinRef> other, const std::string& text, bool pinned,
                  const OnAdminAnswer& answer);
    /// The same image under the repository that its rows have when it comes from that registry; none: the default one.
    [[nodiscard]] std::optional<Subject> rows_of(const Subject& subject, const std::string& registry) const;
    void pull(const std::string& body, OnAdminAnswer answer);             // admin/pull.cc
    void pull_state(const http::Request& request, const OnAdminAnswer& answer);
    void gc(const std::string& body, const OnAdminAnswer& answer);
    [[nodiscard]] nlohmann::json gc_state() const;
    void verify(const std::string& body, const OnAdminAnswer& answer);
    void verify_next();
    void bench(const std::string& body, const OnAdminAnswer& answer);
    [[nodiscard]] AdminAnswer verify_state() const;
    [[nodiscard]] AdminAnswer metrics_page();

    Core& core_;
    Mesh& mesh_;
    Metrics& metrics_;
    ServedBytes served_;
    AdminFacts facts_;
    Instant started_;
    Pins pins_{core_.store()};
    std::unique_ptr<Verify> verify_;
    std::list<JoinWait> joins_;
    std::shared_ptr<Admin*> self_;
    struct Gauges;
    std::unique_ptr<Gauges> gauges_;
};

}  // namespace fastreg::node
