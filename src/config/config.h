// The configuration of one node: a checked struct made from defaults, a TOML file, FASTREG_*
// variables and flags. Pure values; any thread. Every key, its limits and its help: config/keys.h.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/endpoint.h"
#include "base/instant.h"
#include "base/log.h"
#include "base/result.h"

namespace fastreg::config {

/// A door that is shut unless the configuration opens it.
enum class Gate : std::uint8_t { deny, allow };
enum class When : std::uint8_t { automatic, always, never };

/// Whether links between nodes go through TLS: never, when both ends can, or not without.
enum class Tls : std::uint8_t { off, prefer, require };

/// An amount of the file system: bytes, or a percentage of its size.
struct Share {
    std::uint64_t bytes = 0;    // used when percent is 0
    std::uint32_t percent = 0;  // 1..100

    bool operator==(const Share&) const = default;
    /// In bytes, of a file system of that size.
    [[nodiscard]] std::uint64_t of(std::uint64_t file_system_bytes) const;
};

/// Port 0 means "any free port" in all of these.
struct Http {
    Endpoint listen{"::", 8080};  // the registry; "::" is dual stack
    std::string tls_cert;   // PEM; with it the registry speaks TLS, and in clear with other nodes alone
    std::string tls_key;    // PEM
    std::string client_ca;  // PEM; whose certificates clients may show in place of a password

    bool operator==(const Http&) const = default;
};

struct Gossip {
    Endpoint listen{"::", 7946};  // membership and directory
    Tls tls = Tls::prefer;        // of these links, with the cluster key; chunks are not under TLS

    bool operator==(const Gossip&) const = default;
};

struct Transfer {
    Endpoint listen{"::", 7947};  // chunks over TCP
    std::string advertise_addr;   // what peers dial for chunks; empty: the same as advertise_addr

    bool operator==(const Transfer&) const = default;
};

/// Of the two the smaller room counts; cached copies make room in it, and what does not fit then is refused.
struct Store {
    Share max_bytes{0, 80};
    Share min_free{0, 5};  // as a percentage it never means less than kMinFreeFloor
    std::uint64_t high_watermark = 95;  // percent of the room: cached copies go when more is used
    std::uint64_t low_watermark = 90;   // down to here
    Duration backup_every = 600s;  // meta.db.bak, when meta.db has changed
    Duration scrub_every = 720h;                 // each blob is read back once in so long; 0: never
    std::uint64_t scrub_rate = 16ULL << 20U;     // bytes a second that this may read
    std::uint64_t pass_memory = 128ULL << 20U;  // for blobs that there is no room to keep
    When multi_buffer_hash = When::automatic;   // automatic: where the processor gains by it

    bool operator==(const Store&) const = default;
    [[nodiscard]] std::uint64_t min_free_of(std::uint64_t file_system_bytes) const;
};
inline constexpr std::uint64_t kMinFreeFloor = std::uint64_t{1} << 30;

/// Chunks by RDMA Write into slots that are registered once (docs/RDMA.md).
struct Rdma {
    bool enabled = false;
    std::string listen_addr = "0.0.0.0";
    std::uint64_t listen_port = 9999;  // 0: any free one
    std::string advertise_addr;        // empty: the first active device's
    std::uint64_t landing_slots = 128; // of 4 MiB each, pinned; what others may write into
    std::uint64_t source_slots = 64;   // of 4 MiB each, pinned; what is sent from
    std::uint64_t slots_per_peer = 8;  // the most granted to one peer at once
    std::uint64_t depth = 16;          // open requests of one connection
    std::uint64_t segment = std::uint64_t{1} << 20;  // bytes of one RDMA Write
    std::uint64_t ack_timeout = 0;     // 4.096 us * 2^n; 0: what suits the devices
    std::uint64_t tos = 0;             // type of service of the connections; 0: the system's

    bool operator==(const Rdma&) const = default;
};

struct Admin {
    Endpoint listen;  // empty: only the unix socket <data-dir>/admin.sock

    bool operator==(const Admin&) const = default;
};

struct Log {
    log::Level level = log::Level::info;
    log::Format format = log::Format::text;

    bool operator==(const Log&) const = default;
};

/// Who may use the registry. Without any of htpasswd, token_keys and http.client_ca nobody is asked who it is.
struct Auth {
    std::string htpasswd;               // users and their bcrypt hashes
    Gate anonymous_pull = Gate::deny;   // pulls by who shows nothing
    Gate in_clear = Gate::deny;         // passwords and tokens over connections without TLS, from elsewhere
    std::string token_realm;            // the URL of a token server
    std::string token_service;          // what it calls this registry
    std::string token_issuer;           // what it calls itself; empty: not looked at
    std::string token_keys;             // PEM: the public keys it signs with

    bool operator==(const Auth&) const = default;
};

/// Who may do what in some repositories: one table [[access]] of the file. People: names of users, "*" for each of
/// them, kAnybody for those without a name, too. A list that is not there leaves all as it is without the rule.
struct AccessRule {
    std::string repositories;  // a pattern; '*' stands for any text
    std::optional<std::vector<std::string>> pull;
    std::optional<std::vector<std::string>> push;
    std::optional<std::vector<std::string>> remove;  // "delete" in the file

    bool operator==(const AccessRule&) const = default;
};
inline constexpr std::string_view kAnybody = "anybody";

/// protocols.md section 11. Bytes, pieces and spans of time.
struct Limits {
    std::uint64_t manifest_bytes = std::uint64_t{4} << 20;
    std::uint64_t blob_bytes = std::uint64_t{1} << 40;
    std::uint64_t head_bytes = 32 * 1024;         // of an HTTP request
    std::uint64_t headers = 100;                  // of an HTTP request
    Duration head_timeout = 10s;                  // from the first byte of a head to its last
    Duration idle_timeout = 60s;                  // between two requests of one connection
    Duration progress_timeout = 30s;              // a body that does not move
    std::uint64_t connections = 10'000;           // HTTP, all addresses together
    std::uint64_t connections_per_address = 1024; // HTTP
    std::uint64_t uploads = 10'000;               // open upload sessions
    std::uint64_t tags_page = 100;                // tags/list without n
    std::uint64_t tags_page_max = 1000;           // tags/list with a larger n
    std::uint64_t members = 65'536;
    std::uint64_t inbound_requests_per_peer = 64; // chunk requests waiting or served
    std::uint64_t directory_entries = 2'000'000;
    std::uint64_t open_blobs = 1024;              // blob files kept open

    bool operator==(const Limits&) const = default;
};

/// A registry beside that of upstream-url: one table [[upstream]] of the file.
struct Upstream {
    std::string url;
    std::string registry;  // what stands in front of its images; empty: the host of the URL
    std::string username;  // who this node is there; what it may see so is for users of this node alone
    std::string password_file;  // its first line; absolute after load()
    std::string account;        // whose it is, where everybody has the same username
    bool shared = false;        // ... or for everybody who reaches it
    std::string ca_file;        // PEM: who signs its certificate, beside those the system knows; absolute after load()
    std::uint64_t limit = 0;    // bytes of its blobs a second that this node takes; 0: as many as there are
    std::uint64_t mesh_limit = 0;  // ... that all nodes together take

    bool operator==(const Upstream&) const = default;
};

/// When tags of mirrored registries are looked up there again: one table [[upstream-tags]] of the file. The first that
/// matches counts; upstream_tag_ttl where none does.
struct UpstreamTags {
    enum class Look : std::uint8_t {
        again,  // after `ttl`
        once,   // "immutable": what the mesh knows stays
        never,  // "never-upstream": what the mesh does not know is not there
    };
    std::string tags;  // a pattern of REGISTRY/REPOSITORY:TAG; '*' stands for any text
    Look look = Look::again;
    Duration ttl{};

    bool operator==(const UpstreamTags&) const = default;
};

struct Config {
    std::string data_dir;  // absolute after load(), without a slash at its end
    std::string name;      // a label in lists, at most 64 bytes; never empty after load()
    std::string cluster = "default";  // at most 64 bytes; other names never merge
    std::string cluster_key_file;     // absolute after load(); <data-dir>/cluster.key
    bool insecure_mesh = false;       // no proof of the key between nodes
    std::vector<Endpoint> join;       // seeds; none: a mesh of one
    std::string advertise_addr;       // what peers dial; empty: the default route's address
    std::string zone;                 // same zone first; at most 31 characters
    std::string upstream_url = "none";  // the registry that names which nobody pushed here are pulled through from
    Duration upstream_tag_ttl = 60s;    // how long a tag of it is taken for what it was
    Duration upstream_timeout = 10s;    // until a client has an answer, or goes elsewhere
    std::uint64_t upstream_parallel = 1;  // connections to a registry for one large blob, 1..16
    std::vector<Upstream> upstreams;    // others; of the file only, 64 at most
    std::vector<UpstreamTags> upstream_tags;  // of the file only, 1,000 at most
    std::uint64_t replicas = 2;       // copies of a push before it is acknowledged, 1..16
    Gate remote_writes = Gate::deny;  // push from elsewhere than loopback, without TLS
    Gate deletes = Gate::deny;        // every deleting verb
    bool read_only = false;           // nothing is pushed or deleted through this node
    std::string own_names = "localhost";  // comma separated: repositories may begin so, though registries do
    std::string immutable_tags;       // patterns, comma separated: tags that stay where they were first pushed
    Duration stop_timeout = 30s;      // SIGTERM: what is in flight may end
    Duration push_timeout = 30s;      // a manifest waits so long for its copies
    Duration gc_grace = 24h;          // between the two looks that find a blob unlinked
    std::uint64_t io_threads = 0;     // 0: the cores, at most 4
    std::uint64_t disk_threads = 0;   // 0: between 2 and 4, by cores
    std::uint64_t upload_limit = 0;   // bytes of blobs a second to other nodes; 0: none
    std::uint64_t download_limit = 0;  // from other nodes and registries
    std::uint64_t readahead = std::uint64_t{32} << 20;  // bytes of an image's layers that nobody has asked for yet
    std::uint64_t recv_pool = std::uint64_t{48} << 20;  // bytes of landing blocks

    std::vector<AccessRule> access;  // of the file only, 1,000 at most

    Http http;
    Auth auth;
    Gossip gossip;
    Transfer transfer;
    Rdma rdma;
    Store store;
    Admin admin;
    Log log;
    Limits limits;

    bool operator==(const Config&) const = default;
    /// Clients are asked who they are.
    [[nodiscard]] bool asks_who() const {
        return !auth.htpasswd.empty() || !auth.token_keys.empty() || !http.client_ca.empty();
    }
    /// The explicit number, or what the machine's cores suggest.
    [[nodiscard]] unsigned io_threads_for(unsigned cores) const;
    [[nodiscard]] unsigned disk_threads_for(unsigned cores) const;
    /// Where cluster_key_file is unless it is named. Only there is a key made.
    [[nodiscard]] std::string default_key_file() const { return data_dir + "/cluster.key"; }
    [[nodiscard]] std::string admin_socket() const { return data_dir + "/admin.sock"; }
};

/// Where a value came from; the later one wins.
enum class Origin : std::uint8_t { built_in, file, environment, flag };
[[nodiscard]] std::string_view name_of(Origin origin);

/// Facts of the machine that some defaults are made of.
struct Machine {
    bool root = false;
    std::string host_name;
    std::string home;           // $HOME
    std::string xdg_data_home;  // $XDG_DATA_HOME
    std::string working_dir;    // what relative paths are relative to; "" leaves them so
};

/// The whole path of what was typed, without "./" before it and slashes behind it; ".." stays as it is.
[[nodiscard]] std::string absolute(std::string_view path, std::string_view working_dir);

/// Everything a configuration is made from; reading the file is the caller's work.
struct Sources {
    std::string file_name;                 // for messages; "" when there is no file
    std::optional<std::string> file_text;  // TOML
    std::vector<std::pair<std::string, std::string>> environment;  // others than FASTREG_* are skipped
    std::vector<std::pair<std::string, std::string>> flags;  // {TOML path, text}, in order typed
    Machine machine;
};

struct Loaded {
    Config config;
    std::map<std::string, Origin, std::less<>> origins;  // by TOML path, every key
};

/// Built-in defaults, then the file, the environment and the flags. The error lists every problem
/// found (at most 20), one a line, each with its place: "fastreg.toml:12: unknown key ...".
[[nodiscard]] Result<Loaded> load_with_origins(const Sources& sources);
[[nodiscard]] Result<Config> load(const Sources& sources);

/// After a SIGHUP: what is new, what takes effect at once, and what needs a restart.
struct Changes {
    std::vector<std::string> reloadable;     // TOML paths
    std::vector<std::string> needs_restart;  // TOML paths
};
[[nodiscard]] Changes compare(const Config& running, const Config& wanted);
/// The running configuration with the reloadable keys of the wanted one. check() it: each may be right by itself.
[[nodiscard]] Config reloaded(const Config& running, const Config& wanted);
/// Whether its keys go together; Errc::invalid_argument names those that do not, one a line.
[[nodiscard]] Status check(const Config& config);

}  // namespace fastreg::config
