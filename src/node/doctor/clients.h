// Whether Docker, containerd, podman, k3s and BuildKit on this machine know the node. Their files are read leniently:
// what matters is whether the node's address stands where they look for it. Part of `fastreg doctor`; blocking, main
// thread.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.h"
#include "node/doctor/doctor.h"

namespace fastreg::node {

/// What is in the places that they read; nothing where there is no such file.
struct ClientFiles {
    std::optional<std::string> docker;    // /etc/docker/daemon.json
    std::string config_path;              // that /etc/containerd/config.toml names for its CRI plugin
    std::vector<std::string> containerd;  // names of the folders there, or in certs.d, and their hosts.toml
    std::vector<std::string> podman;      // registries.conf and registries.conf.d, of the machine and of the user
    std::map<std::string, std::string> k3s;  // registries.yaml of k3s and RKE2, by their paths
    std::optional<std::string> buildkit;  // /etc/buildkit/buildkitd.toml
};

/// `root` is put before every path, so that tests look at a machine of their own.
[[nodiscard]] ClientFiles look_at_clients(const std::string& root = {});
/// `http`: where the node's registry listens.
[[nodiscard]] std::vector<Finding> judge_clients(const ClientFiles& files, const Endpoint& http);
/// Whether HOST:PORT of this machine, with that port, stands in the text; behind # is not read.
[[nodiscard]] bool names_node(std::string_view text, const Endpoint& http);

}  // namespace fastreg::node
