#include "access/credentials.h"

#include <algorithm>

#include "base/base64.h"

namespace fastreg::access {

namespace {

bool has_control(std::string_view text) {
    return std::ranges::any_of(text, [](char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7f; });
}

/// Schemes compare without case.
bool is_scheme(std::string_view said, std::string_view lower) {
    return std::ranges::equal(said, lower, {}, [](char c) { return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c + 0; },
                              [](char c) { return c + 0; });
}

Result<Credentials> password_of(std::string_view text) {
    const auto plain = from_base64(text, false);
    if (!plain) return fail(Errc::invalid_argument, "the credentials are not base64 text");
    const auto colon = plain->find(':');
    if (colon == std::string::npos) return fail(Errc::invalid_argument, "the credentials have no colon");
    Password password{plain->substr(0, colon), plain->substr(colon + 1)};
    if (password.user.empty() || password.user.size() > kUserMax || has_control(password.user)) {
        return fail(Errc::invalid_argument, "that is no name of a user");
    }
    if (password.secret.empty() || password.secret.size() > kSecretMax || has_control(password.secret)) {
        return fail(Errc::invalid_argument, "that is no password: it is empty, too long or has control characters");
    }
    return Credentials{std::move(password)};
}

}  // namespace

Result<Credentials> parse_authorization(std::string_view field) {
    while (!field.empty() && (field.front() == ' ' || field.front() == '\t')) field.remove_prefix(1);
    while (!field.empty() && (field.back() == ' ' || field.back() == '\t')) field.remove_suffix(1);
    if (field.empty()) return Credentials{};
    const auto blank = field.find(' ');
    const std::string_view scheme = field.substr(0, blank);
    std::string_view rest = blank == std::string_view::npos ? std::string_view{} : field.substr(blank);
    while (!rest.empty() && rest.front() == ' ') rest.remove_prefix(1);
    if (is_scheme(scheme, "basic")) return password_of(rest);
    if (!is_scheme(scheme, "bearer")) {
        return fail(Errc::unsupported, "this registry knows the schemes Basic and Bearer only");
    }
    if (rest.empty() || rest.size() > kTokenMax || rest.contains(' ') || has_control(rest)) {
        return fail(Errc::invalid_argument, "that is no token");
    }
    return Credentials{Token{std::string(rest)}};
}

}  // namespace fastreg::access
