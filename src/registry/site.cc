#include "registry/site.h"

#include <algorithm>

namespace fastreg::registry {
namespace {

bool is_host_character(char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '.' || c == '-' || c == '[' || c == ']' || c == ':';
}

}  // namespace

std::string registry_name(std::string_view host) {
    if (host == "registry-1.docker.io" || host == "index.docker.io") return "docker.io";
    return std::string(host);
}

std::string whole_name(std::string name) {
    constexpr std::string_view kHub = "docker.io/";
    const bool official = name.starts_with(kHub) && name.find('/', kHub.size()) == std::string::npos;
    return official ? name.insert(kHub.size(), "library/") : name;
}

Result<Site> Site::parse(std::string_view url) {
    const auto wrong = [&](std::string_view why) {
        return fail(Errc::invalid_argument,
                    "'" + std::string(url.substr(0, 200)) + "' is no address of a registry: " + std::string(why) +
                        "; write https://HOST or http://HOST:PORT");
    };
    const bool secure = url.starts_with("https://");
    if (!secure && !url.starts_with("http://")) return wrong("it begins with neither https:// nor http://");
    std::string_view rest = url.substr(secure ? 8 : 7);
    while (rest.ends_with('/')) rest.remove_suffix(1);
    const std::string_view host = rest.substr(0, rest.find('/'));
    if (host.empty()) return wrong("it names no host");
    if (host.contains('@')) return wrong("it holds a user or a password");
    if (!std::ranges::all_of(host, is_host_character)) return wrong("its host holds a character that no host has");
    if (rest.find_first_of("?# \t") != std::string_view::npos) return wrong("it holds more than a path");
    Site site{(secure ? "https://" : "http://") + std::string(rest), registry_name(host)};
    if (site.name.find_first_of(".:") == std::string::npos) site.name += secure ? ":443" : ":80";
    return site;
}

}  // namespace fastreg::registry
