#include "upstream/challenge.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "http/request.h"

namespace fastreg::upstream {
namespace {

constexpr std::size_t kFieldMax = 8192;
constexpr std::size_t kTokenMax = 64 * 1024;
constexpr Duration kLivesMax = 3600s;

bool is_token(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
}

/// Reads one field from front to back.
class Reader {
  public:
    explicit Reader(std::string_view text) : text_(text.substr(0, kFieldMax)) {}

    void read(std::vector<Challenge>& found) {
        while (skip(" \t,"), !text_.empty()) {
            const std::string word = lower(take_token());  // a scheme or a parameter: RFC 7235, 2.1
            if (word.empty()) return;
            skip(" \t");
            if (!text_.starts_with('=')) {
                found.push_back({word, {}, {}, {}});
                continue;
            }
            text_.remove_prefix(1);
            skip(" \t");
            const std::string value = take_value();
            if (found.empty()) continue;
            if (word == "realm") found.back().realm = value;
            if (word == "service") found.back().service = value;
            if (word == "scope") found.back().scope = value;
        }
    }

  private:
    static std::string lower(std::string text) {
        std::ranges::transform(
            text, text.begin(), [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c; });
        return text;
    }
    void skip(std::string_view which) { text_.remove_prefix(std::min(text_.find_first_not_of(which), text_.size())); }
    std::string take_token() {
        const auto end = std::ranges::find_if_not(text_, is_token);
        std::string word(text_.begin(), end);
        text_.remove_prefix(word.size());
        return word;
    }
    std::string take_value() {
        std::string value;
        if (!text_.starts_with('"')) {
            const std::size_t end = std::min(text_.find_first_of(", \t"), text_.size());
            value = text_.substr(0, end);
            text_.remove_prefix(end);
            return value;
        }
        text_.remove_prefix(1);
        while (!text_.empty() && text_.front() != '"') {
            if (text_.front() == '\\' && text_.size() > 1) text_.remove_prefix(1);
            value += text_.front();
            text_.remove_prefix(1);
        }
        if (!text_.empty()) text_.remove_prefix(1);
        return value;
    }

    std::string_view text_;
};

}  // namespace

std::vector<Challenge> parse_challenges(const std::vector<std::string>& fields) {
    std::vector<Challenge> found;
    for (const std::string& field : fields) Reader(field).read(found);
    return found;
}

std::string token_url(const Challenge& challenge, std::string_view repository) {
    const std::string scope =
        challenge.scope.empty() ? "repository:" + std::string(repository) + ":pull" : challenge.scope;
    std::string url = challenge.realm + (!challenge.realm.contains('?') ? "?" : "&");
    if (!challenge.service.empty()) url += "service=" + http::percent_encode(challenge.service) + "&";
    return url + "scope=" + http::percent_encode(scope);
}

Result<Token> parse_token(std::string_view json) {
    if (json.size() > kTokenMax) return fail(Errc::too_large, "the token server's answer is too long");
    const auto parsed = nlohmann::json::parse(json, nullptr, false);
    if (!parsed.is_object()) return fail(Errc::protocol, "the token server's answer is no JSON object");
    Token token;
    for (const char* name : {"token", "access_token"}) {
        const auto at = parsed.find(name);
        if (token.text.empty() && at != parsed.end() && at->is_string()) token.text = at->get<std::string>();
    }
    const bool fits = std::ranges::all_of(token.text, [](char c) { return c > ' ' && c < 127; });
    if (token.text.empty() || !fits) return fail(Errc::protocol, "the token server gave no token");
    if (const auto at = parsed.find("expires_in"); at != parsed.end() && at->is_number()) {
        const double seconds = std::clamp(at->get<double>(), 1.0, seconds_of(kLivesMax));
        token.lives = Duration(static_cast<std::int64_t>(seconds * 1e9));
    }
    return token;
}

}  // namespace fastreg::upstream
