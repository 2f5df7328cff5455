#include "node/doctor/clients.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sstream>

#include "uv/socket.h"

namespace fastreg::node {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kFilesMax = 1000;
constexpr std::size_t kTextMax = 1U << 20U;

std::optional<std::string> text_of(const fs::path& path) {
    std::ifstream in(path, std::ios::binary);
    if (!in) return std::nullopt;
    std::string text(kTextMax, '\0');
    in.read(text.data(), static_cast<std::streamsize>(text.size()));
    text.resize(static_cast<std::size_t>(std::max<std::streamsize>(in.gcount(), 0)));
    return text;
}

std::vector<fs::path> paths_in(const fs::path& folder) {
    std::vector<fs::path> paths;
    std::error_code error;
    for (fs::directory_iterator at(folder, error), end; !error && at != end; at.increment(error)) {
        if (paths.size() < kFilesMax) paths.push_back(at->path());
    }
    std::sort(paths.begin(), paths.end());
    return paths;
}

bool is_of_this_machine(const std::string& host, const Endpoint& http) {
    if (host == "localhost" || host == http.host || uv::is_loopback({host, 0})) return true;
    std::array<char, 256> name{};
    if (::gethostname(name.data(), name.size() - 1) == 0 && host == name.data()) return true;
    return !interface_of(host, own_addresses()).empty();
}

/// What a person types in front of an image's name on this machine.
std::string local_name(const Endpoint& http) {
    return "127.0.0.1:" + std::to_string(http.port);
}

Finding judge_docker(const std::optional<std::string>& text, const Endpoint& http) {
    Finding found{Verdict::ok, "Docker", "", ""};
    const std::string by_itself = "pulls from " + local_name(http) + " work without any setting";
    const auto said = nlohmann::json::parse(text.value_or("{}"), nullptr, false);
    const auto lists_node = [&](const char* key) {
        const auto list = said.is_object() ? said.value(key, nlohmann::json()) : nlohmann::json();
        return names_node(list.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace), http);
    };
    if (!text) {
        found.seen = "absent: no /etc/docker/daemon.json; " + by_itself;
    } else if (said.is_discarded()) {
        found.verdict = Verdict::warn;
        found.seen = "/etc/docker/daemon.json is no JSON";
        found.advice = "mend it: dockerd does not start with it";
    } else if (lists_node("registry-mirrors")) {
        found.seen = "/etc/docker/daemon.json names this node as a mirror of Docker Hub";
    } else if (lists_node("insecure-registries")) {
        found.seen = "/etc/docker/daemon.json names this node in insecure-registries alone: Docker pulls from it what "
                     "has its address in front, and nothing of Docker Hub";
        found.advice = "for that add registry-mirrors: configs/clients/docker-daemon.json";
    } else {
        found.seen = "absent: /etc/docker/daemon.json does not name this node; " + by_itself;
    }
    return found;
}

/// The lines of `text` that `wanted` says yes to.
template <typename Wanted>
std::string lines_of(const std::string& text, Wanted wanted) {
    std::istringstream in(text);
    std::string found;
    for (std::string line; std::getline(in, line);) {
        line.erase(0, std::min(line.size(), line.find_first_not_of(" \t")));
        if (wanted(std::string_view(line))) found += line + "\n";
    }
    return found;
}

/// Other addresses in the file are those of passwords and certificates.
std::string endpoints_in(const std::string& yaml) {
    return lines_of(yaml, [](std::string_view line) { return line.contains("://"); });
}

std::string mirrors_in(const std::string& toml) {
    return lines_of(toml, [inside = false](std::string_view line) mutable {
        inside = inside || line.starts_with("mirrors");
        const bool wanted = inside;
        if (line.contains(']')) inside = false;
        return wanted;
    });
}

/// Of the plugin that Kubernetes uses: another one has a config_path as well.
std::string config_path_in(const std::string& toml) {
    const std::string line = lines_of(toml, [cri = false](std::string_view one) mutable {
        if (one.starts_with('[')) cri = one.contains(".cri");
        return cri && one.starts_with("config_path");
    });
    const auto open = line.find_first_of("\"'");
    return open == std::string::npos ? "" : line.substr(open + 1, line.find(line[open], open + 1) - open - 1);
}

/// Of a registries.conf; a `location` elsewhere is the name of a registry.
std::string mirror_tables_in(const std::string& toml) {
    return lines_of(toml, [inside = false](std::string_view line) mutable {
        if (line.starts_with('[')) inside = line.starts_with("[[registry.mirror]]");
        return inside || line.starts_with("mirror");
    });
}

/// What a client reads at one place.
struct Settings {
    std::string client;
    std::string place;
    std::string example;               // the file that makes the node a mirror
    std::vector<std::string> texts;
    std::vector<std::string> mirrors;  // the parts of them that name mirrors
};

Finding judge_settings(const Settings& read, const Endpoint& http) {
    const auto names = [&](const std::string& text) { return names_node(text, http); };
    const std::string advice = "to pull through it: configs/clients/" + read.example;
    if (std::ranges::any_of(read.mirrors, names)) {
        return {Verdict::ok, read.client, read.place + " names this node as a mirror", ""};
    }
    if (std::ranges::any_of(read.texts, names)) {
        const std::string by_name = " names this node, but as no mirror: it is asked for what has its address in front";
        return {Verdict::ok, read.client, read.place + by_name, advice};
    }
    const std::string why = read.texts.empty() ? "nothing in " + read.place : read.place + " does not name this node";
    return {Verdict::ok, read.client, "absent: " + why, advice};
}

constexpr const char* kCertsFolder = "/etc/containerd/certs.d";

Finding judge_containerd(const ClientFiles& files, const Endpoint& http) {
    Settings read{"containerd", files.config_path.empty() ? kCertsFolder : files.config_path,
                  "containerd-default-hosts.toml", files.containerd, {}};
    for (const std::string& text : files.containerd) {
        if (!names_node(text.substr(0, text.find('\n')), http)) read.mirrors.push_back(text);  // another's folder
    }
    Finding found = judge_settings(read, http);
    if (files.config_path.empty() && !found.seen.starts_with("absent")) {
        found.verdict = Verdict::warn;
        found.seen += "; /etc/containerd/config.toml sets no config_path: before containerd 2.2 Kubernetes does not "
                      "look there";
        found.advice = "set it: configs/clients/containerd-hosts.toml says where";
    }
    return found;
}

Finding judge_podman(const ClientFiles& files, const Endpoint& http) {
    Settings read{"podman", "containers/registries.conf(.d)", "podman-mirrors.conf", files.podman, {}};
    for (const std::string& text : files.podman) read.mirrors.push_back(mirror_tables_in(text));
    return judge_settings(read, http);
}

/// A user's own registries.conf takes the place of the machine's; the folders beside them add to it.
std::vector<std::string> podman_texts(const std::string& root) {
    std::vector<fs::path> folders{root + "/etc/containers"};
    if (const char* home = std::getenv("HOME")) folders.emplace_back(root + home + "/.config/containers");
    std::optional<std::string> first;
    std::vector<std::string> texts;
    for (const fs::path& folder : folders) {
        if (auto text = text_of(folder / "registries.conf")) first = std::move(text);
        for (const fs::path& file : paths_in(folder / "registries.conf.d")) {
            if (file.extension() != ".conf") continue;
            if (auto text = text_of(file)) texts.push_back(*std::move(text));
        }
    }
    if (first) texts.insert(texts.begin(), *std::move(first));
    return texts;
}

}  // namespace

ClientFiles look_at_clients(const std::string& root) {
    ClientFiles files;
    files.docker = text_of(root + "/etc/docker/daemon.json");
    files.config_path = config_path_in(text_of(root + "/etc/containerd/config.toml").value_or(""));
    std::istringstream places(files.config_path.empty() ? kCertsFolder : files.config_path);
    for (std::string place; std::getline(places, place, ':');) {
        for (const fs::path& folder : paths_in(root + place)) {
            files.containerd.push_back(folder.filename().string() + "\n" +
                                       text_of(folder / "hosts.toml").value_or(""));
        }
    }
    files.podman = podman_texts(root);
    for (const std::string place : {"/etc/rancher/k3s/registries.yaml", "/etc/rancher/rke2/registries.yaml"}) {
        if (auto text = text_of(root + place)) files.k3s[place] = *std::move(text);
    }
    files.buildkit = text_of(root + "/etc/buildkit/buildkitd.toml");
    return files;
}

bool names_node(std::string_view text, const Endpoint& http) {
    std::istringstream in{std::string(text)};
    for (std::string line; std::getline(in, line);) {
        line.resize(std::min(line.size(), line.find('#')));
        // Words are cut at quotes, slashes and the like: http://127.0.0.1:8080/ becomes http: and 127.0.0.1:8080.
        constexpr std::string_view kOfAName = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]";
        for (std::size_t at = 0; at < line.size();) {
            const auto begin = line.find_first_of(kOfAName, at);
            if (begin == std::string::npos) break;
            at = std::min(line.size(), line.find_first_not_of(kOfAName, begin));
            const std::string word = line.substr(begin, at - begin);
            if (word.front() == ':') continue;  // a number behind a colon
            const auto endpoint = Endpoint::parse(word);
            if (endpoint && endpoint->port == http.port && is_of_this_machine(endpoint->host, http)) return true;
        }
    }
    return false;
}

std::vector<Finding> judge_clients(const ClientFiles& files, const Endpoint& http) {
    if (http.port == 0) return {};  // another one at each start: nobody can be set to use it
    std::vector<Finding> all{
        judge_docker(files.docker, http), judge_containerd(files, http), judge_podman(files, http)};
    // Few machines have these: without their file nothing is said.
    for (const auto& [place, text] : files.k3s) {
        const std::string client = !place.contains("rke2") ? "k3s" : "RKE2";
        const std::vector endpoints{endpoints_in(text)};
        all.push_back(judge_settings({client, place, "k3s-registries.yaml", endpoints, endpoints}, http));
    }
    if (files.buildkit) {
        const std::vector mirrors{mirrors_in(*files.buildkit)};
        const std::string place = "/etc/buildkit/buildkitd.toml";
        all.push_back(judge_settings({"BuildKit", place, "buildkitd.toml", mirrors, mirrors}, http));
    }
    return all;
}

}  // namespace fastreg::node
