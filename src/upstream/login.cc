#include "upstream/login.h"

#include <libpsl.h>

#include <algorithm>

#include "base/base64.h"

namespace fastreg::upstream {

namespace {

/// "https://a.b:443/token?x" -> "https://a.b:443"
std::string_view place_of(std::string_view url) {
    const auto scheme = url.find("://");
    if (scheme == std::string_view::npos) return {};
    return url.substr(0, url.find_first_of("/?#\\", scheme + 3));
}

/// Without the port. Nothing where somebody hides another host behind a '@'.
std::string host_of(std::string_view place) {
    place.remove_prefix(std::min(place.find("://") + 3, place.size()));
    if (place.contains('@') || place.starts_with('[')) return {};
    std::string host(place.substr(0, place.find(':')));
    std::ranges::transform(host, host.begin(),
                           [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; });
    return host;
}

}  // namespace

std::string basic(std::string_view user, std::string_view password) {
    return "Basic " + to_base64(as_bytes(std::string(user) + ":" + std::string(password)));
}

bool is_of_same_owner(std::string_view site, std::string_view realm) {
    const std::string_view here = place_of(site);
    const std::string_view there = place_of(realm);
    if (here.empty() || there.contains('@')) return false;
    if (here == there) return true;
    if (!there.starts_with("https://")) return false;
    const std::string mine = host_of(here);
    const std::string theirs = host_of(there);
    if (mine.empty() || theirs.empty()) return false;
    if (mine == theirs) return true;
    const auto is_address = [](const std::string& host) { return host.back() >= '0' && host.back() <= '9'; };
    if (is_address(mine) || is_address(theirs)) return false;
    const char* owner = psl_registrable_domain(psl_builtin(), mine.c_str());
    const char* other = psl_registrable_domain(psl_builtin(), theirs.c_str());
    return owner != nullptr && other != nullptr && std::string_view(owner) == other;
}

}  // namespace fastreg::upstream
