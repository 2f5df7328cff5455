// From the four sources to one checked Config. The only file that includes toml++.
#include <algorithm>
#include <charconv>
#include <cstdint>
#include <stdexcept>

namespace {
[[noreturn]] void not_toml() { throw std::logic_error("this is not TOML"); }
}  // namespace

// The parser (3.3) asserts on some malformed text, "[[[" for one. A file is not a defect of the
// program: such text becomes an exception like every other parse error, in every kind of build.
#undef NDEBUG
#define TOML_ENABLE_FORMATTERS 0
#define TOML_ASSERT(condition) (static_cast<bool>(condition) ? void() : not_toml())
#include <toml++/toml.h>

#include "config/config.h"
#include "config/keys.h"
#include "config/nearest.h"
#include "config/units.h"

namespace fastreg::config {
namespace {

constexpr std::size_t kProblemsMax = 20;
constexpr std::size_t kFileBytesMax = 1 << 20;
constexpr std::size_t kUpstreamsMax = 64;
constexpr std::uint64_t kUpstreamLimitMin = 1U << 20U;
constexpr std::size_t kAccessRulesMax = 1'000;
constexpr std::size_t kUpstreamTagsMax = 1'000;
constexpr std::uint64_t kAckTimeoutMin = 8;
constexpr std::uint64_t kRdmaRateMin = 64U << 20U;  // eight chunks of 4 MiB in half a second
constexpr std::size_t kSocketPathMax = 107;  // sun_path without its final zero

class Loader {
  public:
    explicit Loader(const Sources& sources) : sources_(sources) {
        for (const Key& key : keys()) {
            loaded_.origins.emplace(std::string(key.path), Origin::built_in);
            paths_.emplace_back(key.path);
            variables_.push_back(environment_of(key));
        }
    }

    Result<Loaded> run() {
        if (sources_.file_text) read_file(*sources_.file_text);
        for (const auto& [name, value] : sources_.environment) read_variable(name, value);
        for (const auto& [path, value] : sources_.flags) read_flag(path, value);
        if (problems_.empty()) fill_in();
        if (problems_.empty()) cross_check();
        FR_TRY(status());
        return std::move(loaded_);
    }

    Status check(const Config& config) {
        loaded_.config = config;
        cross_check();
        return status();
    }

  private:
    [[nodiscard]] Status status() const {
        if (problems_.empty()) return {};
        std::string all;
        for (const Problem& problem : problems_) all += (all.empty() ? "" : "\n") + problem.text;
        if (hidden_ > 0) all += "\nand " + std::to_string(hidden_) + " more problems";
        return fail(Errc::invalid_argument, std::move(all));
    }

    struct Problem {
        std::size_t line;  // of the file; those of other sources come behind
        std::string text;
    };

    /// The parser gives tables by their names; people mend a file from its top.
    void complain(std::string text) {
        const std::size_t line = line_of(text);
        const auto behind = std::ranges::upper_bound(problems_, line, {}, &Problem::line);
        problems_.insert(behind, {line, std::move(text)});
        if (problems_.size() <= kProblemsMax) return;
        problems_.pop_back();
        ++hidden_;
    }

    /// As place_of() wrote it.
    [[nodiscard]] std::size_t line_of(std::string_view problem) const {
        std::size_t line = SIZE_MAX;
        if (sources_.file_name.empty() || !problem.starts_with(sources_.file_name + ":")) return line;
        const std::string_view rest = problem.substr(sources_.file_name.size() + 1);
        (void)std::from_chars(rest.data(), rest.data() + rest.size(), line);  // leaves it where there is no number
        return line;
    }

    void set(const Key& key, std::string_view text, Origin origin, const std::string& place) {
        // An unset variable in a unit file must not turn a node into a mesh of its own.
        if (key.type == Type::endpoints && text.empty()) return complain(place + " is empty; write HOST:PORT");
        const auto done = assign(key, text, loaded_.config);
        if (!done) return complain(place + " " + done.error().what);
        loaded_.origins.find(key.path)->second = origin;
    }

    // --- file ---

    void read_file(std::string_view text) {
        if (text.size() > kFileBytesMax) {
            return complain(sources_.file_name + ": is larger than 1 MiB; this is not a configuration");
        }
        try {
            walk(toml::parse(text), "");
        } catch (const toml::parse_error& error) {
            complain(place_of(error.source()) + " " + std::string(error.description()));
        } catch (const std::logic_error& error) {
            complain(sources_.file_name + ": " + error.what());
        }
    }

    [[nodiscard]] std::string place_of(const toml::source_region& where) const {
        return sources_.file_name + ":" + std::to_string(where.begin.line) + ":";
    }

    // Sections are one level deep; so is this recursion, whatever is in the file.
    void walk(const toml::table& table, const std::string& prefix) {
        for (const auto& [name, node] : table) {
            const std::string path = prefix + std::string(name.str());
            if (const Key* key = find_key(path)) {
                read_node(*key, node);
            } else if (path == "upstream") {
                read_upstreams(node);
            } else if (path == "upstream-tags") {
                read_upstream_tags(node);
            } else if (path == "access") {
                read_access(node);
            } else if (is_section(path, node, prefix)) {
                walk(*node.as_table(), path + ".");
            } else if (has_section(path)) {
                complain(place_of(name.source()) + " '" + path + "' is a section; write [" + path +
                         "] above its keys");
            } else {
                complain(place_of(name.source()) + " unknown key '" + path.substr(0, 200) + "'" +
                         hint(path, paths_));
            }
        }
    }

    // Lists of tables: [[upstream]], [[upstream-tags]] and [[access]].

    [[nodiscard]] const toml::array* tables_of(const std::string& name, const toml::node& node) {
        if (node.is_array_of_tables()) return node.as_array();
        complain(place_of(node.source()) + " '" + name + "' is a list of tables; write [[" + name + "]] above each");
        return nullptr;
    }

    void read_upstreams(const toml::node& node) {
        const auto* tables = tables_of("upstream", node);
        if (tables == nullptr) return;
        for (const toml::node& item : *tables) {
            Upstream upstream;
            for (const auto& [name, value] : *item.as_table()) {
                if (name.str() == "shared" && value.is_boolean()) {
                    upstream.shared = value.as_boolean()->get();
                    continue;
                }
                const auto* text = value.as_string();
                std::uint64_t* rate = name.str() == "limit"        ? &upstream.limit
                                      : name.str() == "mesh-limit" ? &upstream.mesh_limit
                                                                   : nullptr;
                if (rate != nullptr) {
                    const auto said = text == nullptr ? fail(Errc::invalid_argument, "") : parse_size(text->get());
                    *rate = said.value_or(0);
                    if (*rate >= kUpstreamLimitMin) continue;
                    complain(place_of(value.source()) + " [[upstream]] " + std::string(name.str()) +
                             ": wants bytes a second as text, such as \"50MiB\", and at least 1MiB");
                    continue;
                }
                std::string* field = name.str() == "url"             ? &upstream.url
                                     : name.str() == "registry"      ? &upstream.registry
                                     : name.str() == "username"      ? &upstream.username
                                     : name.str() == "password-file" ? &upstream.password_file
                                     : name.str() == "account"       ? &upstream.account
                                     : name.str() == "ca-file"       ? &upstream.ca_file
                                                                     : nullptr;
                if (field == nullptr || text == nullptr) {
                    complain(place_of(name.source()) +
                             " [[upstream]] has the texts url, registry, username, password-file, account, ca-file, "
                             "limit and mesh-limit, and shared = true; not '" + std::string(name.str().substr(0, 200)) +
                             "'. A key of the file itself stands above the first [section]");
                } else {
                    *field = text->get();
                }
            }
            if (upstream.username.empty() != upstream.password_file.empty()) {
                complain(place_of(item.source()) + " [[upstream]]: username and password-file go together");
            }
            if (upstream.url.empty()) complain(place_of(item.source()) + " [[upstream]] has no url");
            loaded_.config.upstreams.push_back(std::move(upstream));
        }
    }

    void read_upstream_tags(const toml::node& node) {
        const auto* tables = tables_of("upstream-tags", node);
        if (tables == nullptr) return;
        for (const toml::node& item : *tables) {
            UpstreamTags rule;
            std::string policy;
            for (const auto& [name, value] : *item.as_table()) {
                std::string* field = name.str() == "tags" ? &rule.tags : name.str() == "policy" ? &policy : nullptr;
                if (field == nullptr || !value.is_string()) {
                    complain(place_of(name.source()) + " [[upstream-tags]] has the texts tags and policy; not '" +
                             std::string(name.str().substr(0, 200)) + "'");
                } else {
                    *field = value.as_string()->get();
                }
            }
            const auto ttl = parse_duration(policy);
            if (ttl) rule.ttl = *ttl;
            if (policy == "immutable") {
                rule.look = UpstreamTags::Look::once;
            } else if (policy == "never-upstream") {
                rule.look = UpstreamTags::Look::never;
            } else if (policy != "revalidate" && !ttl) {
                complain(place_of(item.source()) + " [[upstream-tags]] policy: '" + policy.substr(0, 200) +
                         "' is none of immutable, revalidate, never-upstream, and no time such as 1h");
            }
            if (!rule.tags.contains(':')) {
                complain(place_of(item.source()) +
                         " [[upstream-tags]] tags: wants REGISTRY/REPOSITORY:TAG, such as docker.io/library/*:latest");
            }
            loaded_.config.upstream_tags.push_back(std::move(rule));
        }
    }

    [[nodiscard]] static std::optional<std::vector<std::string>> texts_of(const toml::node& node) {
        const auto* list = node.as_array();
        if (list == nullptr) return std::nullopt;
        std::vector<std::string> texts;
        for (const toml::node& item : *list) {
            const auto* text = item.as_string();
            if (text == nullptr || text->get().empty()) return std::nullopt;
            texts.push_back(text->get());
        }
        return texts;
    }

    void read_access(const toml::node& node) {
        const auto* tables = tables_of("access", node);
        if (tables == nullptr) return;
        for (const toml::node& item : *tables) {
            AccessRule rule;
            for (const auto& [name, value] : *item.as_table()) {
                const std::string place = place_of(name.source());
                if (name.str() == "repositories" && value.is_string()) {
                    rule.repositories = value.as_string()->get();
                    continue;
                }
                auto* people = name.str() == "pull"     ? &rule.pull
                               : name.str() == "push"   ? &rule.push
                               : name.str() == "delete" ? &rule.remove
                                                        : nullptr;
                if (people == nullptr) {
                    complain(place + " [[access]] has the text repositories and the lists pull, push, delete; not '" +
                             std::string(name.str().substr(0, 200)) + "'");
                } else if (*people = texts_of(value); !*people) {
                    complain(place + " " + std::string(name.str()) + ": wants a list of names, [\"alice\", \"*\"]");
                }
            }
            if (rule.repositories.empty()) complain(place_of(item.source()) + " [[access]] has no repositories");
            loaded_.config.access.push_back(std::move(rule));
        }
    }

    // A misspelt section is looked into: its keys say best what was meant.
    [[nodiscard]] bool is_section(const std::string& path, const toml::node& node,
                                  const std::string& prefix) const {
        if (!prefix.empty() || !node.is_table()) return false;
        return has_section(path) || (!node.as_table()->empty() && !not_yet(path));
    }

    [[nodiscard]] bool has_section(const std::string& path) const {
        return std::any_of(paths_.begin(), paths_.end(),
                           [&](const std::string& known) { return known.starts_with(path + "."); });
    }

    void read_node(const Key& key, const toml::node& node) {
        const std::string place = place_of(node.source()) + " " + std::string(key.path) + ":";
        const auto text = text_of(key, node);
        if (!text) {
            return complain(place + " wants " + wanted(key) + ", not " + kind_of(node));
        }
        // "join = []" is the default written out; a seed that is "" is a slip.
        if (const auto* list = node.as_array(); list != nullptr && list->empty()) {
            loaded_.origins.find(key.path)->second = Origin::file;
            return;
        }
        set(key, *text, Origin::file, place);
    }

    [[nodiscard]] static std::optional<std::string> text_of(const Key& key, const toml::node& node) {
        const bool number = key.type == Type::count || key.type == Type::size || key.type == Type::rate ||
                            key.type == Type::share;
        if (const auto* whole = node.as_integer(); whole != nullptr && number) {
            return std::to_string(whole->get());
        }
        if (const auto* flag = node.as_boolean(); flag != nullptr && key.type == Type::boolean) {
            return flag->get() ? "true" : "false";
        }
        if (const auto* array = node.as_array();
            array != nullptr && key.type == Type::endpoints) {
            std::string all;
            for (const toml::node& item : *array) {
                const auto* text = item.as_string();
                if (text == nullptr) return std::nullopt;
                all += (&item == &array->front() ? "" : ",") + text->get();
            }
            return all;
        }
        const bool bare = key.type == Type::count || key.type == Type::boolean;
        if (const auto* text = node.as_string(); text != nullptr && !bare) return text->get();
        return std::nullopt;
    }

    [[nodiscard]] static std::string wanted(const Key& key) {
        switch (key.type) {
            case Type::boolean: return "true or false without quotes";
            case Type::count: return "a whole number without quotes";
            case Type::endpoints: return "a list of strings, [\"HOST:PORT\"]";
            case Type::size: return "a size, \"10GiB\" or a number of bytes";
            case Type::rate: return "bytes a second, \"10MiB\", or \"none\"";
            case Type::share: return "a size or a percentage, \"10GiB\" or \"80%\"";
            case Type::duration: return "a duration with its unit in quotes, \"30s\"";
            case Type::endpoint: return "a string, \"ADDR:PORT\"";
            default: return "a string in quotes";
        }
    }

    [[nodiscard]] static std::string kind_of(const toml::node& node) {
        switch (node.type()) {
            case toml::node_type::table: return "a table";
            case toml::node_type::array: return "a list";
            case toml::node_type::string: return "a string";
            case toml::node_type::integer: return "a whole number";
            case toml::node_type::floating_point: return "a fraction";
            case toml::node_type::boolean: return "a boolean";
            default: return "a date or a time";
        }
    }

    // --- environment and flags ---

    // Kubernetes puts FASTREG_SERVICE_HOST, FASTREG_PORT_8080_TCP and the like into every container
    // beside a service named "fastreg"; they are not meant for this program.
    [[nodiscard]] static bool made_by_kubernetes(std::string_view name, std::string_view value) {
        return name.contains("_SERVICE_HOST") || name.contains("_SERVICE_PORT") || name.contains("_TCP") ||
               name.contains("_UDP") || (name.ends_with("_PORT") && value.contains("://"));
    }

    void read_variable(const std::string& name, const std::string& value) {
        // An empty variable is how a shell or a compose file says "not set".
        // Seeds alone are asked for: a node that misses its own would make a mesh of one, with a new key.
        if (!name.starts_with("FASTREG_") || name == "FASTREG_CONFIG") return;
        if (value.empty() && name != "FASTREG_JOIN") return;
        for (std::size_t i = 0; i < variables_.size(); ++i) {
            if (variables_[i] == name) {
                return set(keys()[i], value, Origin::environment, "environment: " + name + ":");
            }
        }
        if (made_by_kubernetes(name, value)) return;
        complain("environment: unknown variable '" + name.substr(0, 200) + "'" +
                 hint(name, variables_));
    }

    void read_flag(const std::string& path, const std::string& value) {
        const Key* key = find_key(path);
        if (key == nullptr) return complain("unknown key '" + path + "'" + hint(path, paths_));
        // A variable that is not set in a script; the default is had by leaving the flag out.
        if (value.empty() && key->type != Type::endpoints) {
            return complain(flag_of(*key) + ": is empty; leave it out for the default");
        }
        // The first --join replaces the seeds of the file; the further ones add to it.
        auto& origin = loaded_.origins.find(key->path)->second;
        std::string text = value;
        if (key->type == Type::endpoints && origin == Origin::flag) {
            text = print(*key, loaded_.config) + "," + value;
        }
        set(*key, text, Origin::flag, flag_of(*key) + ":");
    }

    // --- what is left ---

    void fill_in() {
        Config& config = loaded_.config;
        const Machine& machine = sources_.machine;
        if (config.data_dir.empty()) {
            if (machine.root) {
                config.data_dir = "/var/lib/fastreg";
            } else if (!machine.xdg_data_home.empty()) {
                config.data_dir = machine.xdg_data_home + "/fastreg";
            } else if (!machine.home.empty()) {
                config.data_dir = machine.home + "/.local/share/fastreg";
            } else {
                return complain("data-dir: there is no home directory to put it in; give --data-dir");
            }
        }
        config.data_dir = absolute(config.data_dir, machine.working_dir);
        if (config.cluster_key_file.empty()) {
            config.cluster_key_file = config.default_key_file();
        }
        config.cluster_key_file = absolute(config.cluster_key_file, machine.working_dir);
        for (Upstream& upstream : config.upstreams) {
            for (std::string* path : {&upstream.password_file, &upstream.ca_file}) {
                if (!path->empty()) *path = absolute(*path, machine.working_dir);
            }
        }
        for (std::string* path : {&config.http.tls_cert, &config.http.tls_key, &config.http.client_ca,
                                  &config.auth.htpasswd, &config.auth.token_keys}) {
            if (!path->empty()) *path = absolute(*path, machine.working_dir);
        }
        if (config.name.empty()) config.name = machine.host_name.substr(0, 64);
        if (config.name.empty()) config.name = "node";
    }

    void check_upstreams() {
        const Config& config = loaded_.config;
        const auto is_url = [](std::string_view text) {
            return text.starts_with("https://") || text.starts_with("http://");
        };
        const std::string wanted = " is no address of a registry; write https://HOST or http://HOST:PORT";
        if (config.upstream_url != "none" && !is_url(config.upstream_url)) {
            complain("upstream-url: '" + config.upstream_url.substr(0, 200) + "'" + wanted + ", or none");
        }
        for (const Upstream& upstream : config.upstreams) {
            if (!is_url(upstream.url)) complain("upstream: '" + upstream.url.substr(0, 200) + "'" + wanted);
        }
        if (config.upstream_tags.size() > kUpstreamTagsMax) {
            complain("upstream-tags: " + std::to_string(config.upstream_tags.size()) + " rules; at most " +
                     std::to_string(kUpstreamTagsMax));
        }
        if (config.upstreams.size() > kUpstreamsMax) {
            complain("upstream: " + std::to_string(config.upstreams.size()) + " registries; at most " +
                     std::to_string(kUpstreamsMax));
        }
    }

    void check_doors() {
        const Config& config = loaded_.config;
        if (config.http.tls_cert.empty() != config.http.tls_key.empty()) {
            complain("http.tls-cert and http.tls-key: one is there without the other");
        }
        if (!config.http.client_ca.empty() && config.http.tls_cert.empty()) {
            complain("http.client-ca: needs http.tls-cert; without TLS no client can show a certificate");
        }
        const auto& realm = config.auth.token_realm;
        if (realm.empty() != config.auth.token_keys.empty()) {
            complain("auth.token-realm and auth.token-keys: one is there without the other");
        }
        if (!realm.empty() && !realm.starts_with("https://") && !realm.starts_with("http://")) {
            complain("auth.token-realm: '" + realm.substr(0, 200) + "' is no URL; write https://HOST/PATH");
        }
        if ((config.asks_who() || !config.http.tls_cert.empty()) && config.insecure_mesh) {
            complain("http.tls-cert and auth: need a cluster key, and insecure-mesh has none; leave it out");
        }
        if (!config.asks_who() && !config.access.empty()) {
            complain("access: who may do what counts only where clients say who they are; set auth.htpasswd, "
                     "auth.token-keys or http.client-ca");
        }
        if (config.access.size() > kAccessRulesMax) {
            complain("access: " + std::to_string(config.access.size()) + " rules; at most " +
                     std::to_string(kAccessRulesMax));
        }
    }

    void cross_check() {
        const Config& config = loaded_.config;
        check_upstreams();
        check_doors();
        if (config.rdma.enabled && config.upload_limit != 0 && config.upload_limit < kRdmaRateMin) {
            complain("upload-limit: is less than 64MiB, too little for rdma.enabled: chunks go as a whole there");
        }
        if (config.rdma.ack_timeout != 0 && config.rdma.ack_timeout < kAckTimeoutMin) {
            complain("rdma.ack-timeout: is less than 8, a millisecond: links would break without a fault; 0 chooses");
        }
        if (config.limits.tags_page > config.limits.tags_page_max) {
            complain("limits.tags-page: is larger than limits.tags-page-max");
        }
        if (config.insecure_mesh && config.gossip.tls == Tls::require) {
            complain("gossip.tls: require needs a cluster key, and insecure-mesh has none; leave one of them out");
        }
        if (config.store.low_watermark > config.store.high_watermark) {
            complain("store.low-watermark: is larger than store.high-watermark");
        }
        if (config.admin_socket().size() > kSocketPathMax) {
            complain("data-dir: the path is too long for the unix socket in it (" +
                     std::to_string(kSocketPathMax - std::string_view("/admin.sock").size()) +
                     " characters at most): " + config.data_dir);
        }
        const std::vector<std::pair<std::string_view, const Endpoint*>> listeners{
            {"http.listen", &config.http.listen},
            {"gossip.listen", &config.gossip.listen},
            {"transfer.listen", &config.transfer.listen},
            {"admin.listen", &config.admin.listen}};
        for (std::size_t i = 0; i < listeners.size(); ++i) {
            for (std::size_t j = i + 1; j < listeners.size(); ++j) {
                if (!collide(*listeners[i].second, *listeners[j].second)) continue;
                complain(std::string(listeners[i].first) + " and " +
                         std::string(listeners[j].first) + " are the same port " +
                         std::to_string(listeners[i].second->port) + "; give each its own");
            }
        }
    }

    [[nodiscard]] static bool collide(const Endpoint& a, const Endpoint& b) {
        const auto any = [](const Endpoint& e) { return e.host == "::" || e.host == "0.0.0.0"; };
        return a.port != 0 && a.port == b.port && !a.empty() && !b.empty() &&
               (a.host == b.host || any(a) || any(b));
    }

    const Sources& sources_;
    Loaded loaded_;
    std::vector<std::string> paths_;
    std::vector<std::string> variables_;  // beside paths_
    std::vector<Problem> problems_;  // by their lines
    std::size_t hidden_ = 0;
};

}  // namespace

Result<Loaded> load_with_origins(const Sources& sources) { return Loader(sources).run(); }

Status check(const Config& config) {
    const Sources none;
    return Loader(none).check(config);
}

Result<Config> load(const Sources& sources) {
    FR_TRY_ASSIGN(Loaded loaded, load_with_origins(sources));
    return std::move(loaded.config);
}

}  // namespace fastreg::config
