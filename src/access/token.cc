#include "access/token.h"

#include <openssl/bio.h>
#include <openssl/ec.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <optional>

#include "access/credentials.h"
#include "base/base64.h"

namespace fastreg::access {

namespace {

using Json = nlohmann::json;

constexpr std::size_t kKeysMax = 16;
constexpr std::size_t kGrantsMax = 1'000;
constexpr std::uint64_t kLeewaySeconds = 60;

template <auto Free>
struct Freed {
    template <class T>
    void operator()(T* what) const {
        Free(what);
    }
};
using Key = std::unique_ptr<EVP_PKEY, Freed<EVP_PKEY_free>>;

const unsigned char* raw(std::string_view text) { return reinterpret_cast<const unsigned char*>(text.data()); }

/// An algorithm of RFC 7518 and RFC 8037, and what it is made of.
struct Algorithm {
    std::string_view name;
    int key_type;
    const char* hash;             // nullptr: of the algorithm itself
    std::size_t number_size = 0;  // of r and of s, for ECDSA
    std::string_view curve{};
};
constexpr std::array kAlgorithms{
    Algorithm{"RS256", EVP_PKEY_RSA, "SHA256"},        Algorithm{"RS384", EVP_PKEY_RSA, "SHA384"},
    Algorithm{"RS512", EVP_PKEY_RSA, "SHA512"},        Algorithm{"ES256", EVP_PKEY_EC, "SHA256", 32, "prime256v1"},
    Algorithm{"EdDSA", EVP_PKEY_ED25519, nullptr},     Algorithm{"ES384", EVP_PKEY_EC, "SHA384", 48, "secp384r1"},
};

/// libcrypto wants ECDSA signatures in ASN.1; a JWT has the two numbers side by side.
std::optional<std::string> as_asn1(std::string_view signature, std::size_t number_size) {
    if (signature.size() != 2 * number_size) return std::nullopt;
    const std::unique_ptr<ECDSA_SIG, Freed<ECDSA_SIG_free>> pair(ECDSA_SIG_new());
    const int size = static_cast<int>(number_size);
    BIGNUM* r = BN_bin2bn(raw(signature), size, nullptr);
    BIGNUM* s = BN_bin2bn(raw(signature.substr(number_size)), size, nullptr);
    if (ECDSA_SIG_set0(pair.get(), r, s) != 1) {
        BN_free(r);
        BN_free(s);
        return std::nullopt;
    }
    unsigned char* out = nullptr;
    const int length = i2d_ECDSA_SIG(pair.get(), &out);
    if (length <= 0) return std::nullopt;
    std::string text(reinterpret_cast<const char*>(out), static_cast<std::size_t>(length));
    OPENSSL_free(out);
    return text;
}

bool is_signed(const Algorithm& algorithm, EVP_PKEY* key, std::string_view said, std::string_view signature) {
    if (EVP_PKEY_get_base_id(key) != algorithm.key_type) return false;
    std::string asn1;
    if (algorithm.number_size != 0) {
        std::array<char, 32> curve{};
        std::size_t length = 0;
        if (EVP_PKEY_get_group_name(key, curve.data(), curve.size(), &length) != 1) return false;
        if (std::string_view(curve.data(), length) != algorithm.curve) return false;
        auto text = as_asn1(signature, algorithm.number_size);
        if (!text) return false;
        asn1 = *std::move(text);
        signature = asn1;
    }
    const std::unique_ptr<EVP_MD_CTX, Freed<EVP_MD_CTX_free>> context(EVP_MD_CTX_new());
    const EVP_MD* hash = algorithm.hash == nullptr ? nullptr : EVP_get_digestbyname(algorithm.hash);
    const bool good =
        EVP_DigestVerifyInit(context.get(), nullptr, hash, nullptr, key) == 1 &&
        EVP_DigestVerify(context.get(), raw(signature), signature.size(), raw(said), said.size()) == 1;
    ERR_clear_error();
    return good;
}

std::string text_at(const Json& json, const char* name) {
    const auto at = json.find(name);
    return at != json.end() && at->is_string() ? at->get<std::string>() : std::string();
}

/// Whole seconds; a fraction is cut off, as RFC 7519 allows one.
std::optional<std::uint64_t> time_at(const Json& json, const char* name) {
    const auto at = json.find(name);
    if (at == json.end() || !at->is_number()) return std::nullopt;
    if (at->is_number_unsigned()) return at->get<std::uint64_t>();
    const double value = at->get<double>();
    if (!(value >= 0 && value < 1e15)) return std::nullopt;
    return static_cast<std::uint64_t>(value);
}

bool is_for(const Json& claims, const std::string& audience) {
    const auto at = claims.find("aud");
    if (at == claims.end()) return false;
    if (at->is_string()) return at->get<std::string>() == audience;
    return at->is_array() && std::ranges::any_of(*at, [&](const Json& one) {
               return one.is_string() && one.get<std::string>() == audience;
           });
}

Result<std::vector<Grant>> grants_of(const Json& claims) {
    std::vector<Grant> grants;
    const auto access = claims.find("access");
    if (access == claims.end() || access->is_null()) return grants;  // a token for docker login
    if (!access->is_array() || access->size() > kGrantsMax) {
        return fail(Errc::permission_denied, "the claim 'access' of the token is no list of at most 1000 grants");
    }
    for (const Json& one : *access) {
        if (!one.is_object()) continue;
        Grant grant{text_at(one, "type"), text_at(one, "name"), {}};
        const auto actions = one.find("actions");
        if (actions != one.end() && actions->is_array()) {
            for (const Json& action : *actions) {
                if (action.is_string()) grant.actions.push_back(action.get<std::string>());
            }
        }
        grants.push_back(std::move(grant));
    }
    return grants;
}

std::unexpected<Error> refuse(std::string why) {
    return fail(Errc::permission_denied, std::move(why));
}

}  // namespace

struct Issuer::Keys {
    std::vector<Key> all;
    std::string name;
    std::string audience;
};

Issuer::Issuer(std::unique_ptr<Keys> keys) : keys_(std::move(keys)) {}
Issuer::~Issuer() = default;

Result<std::shared_ptr<const Issuer>> Issuer::make(std::string_view pem, std::string name, std::string audience) {
    auto keys = std::make_unique<Keys>();
    keys->name = std::move(name);
    keys->audience = std::move(audience);
    const std::unique_ptr<BIO, Freed<BIO_free>> file(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
    for (;;) {
        char* kind = nullptr;
        char* header = nullptr;
        unsigned char* data = nullptr;
        long size = 0;
        if (PEM_read_bio(file.get(), &kind, &header, &data, &size) != 1) break;
        const std::string_view type(kind);
        const unsigned char* at = data;
        Key key;
        if (type == "PUBLIC KEY") {
            key.reset(d2i_PUBKEY(nullptr, &at, size));
        } else if (type == "CERTIFICATE") {
            const std::unique_ptr<X509, Freed<X509_free>> certificate(d2i_X509(nullptr, &at, size));
            if (certificate) key.reset(X509_get_pubkey(certificate.get()));
        }
        const std::string what(type);
        OPENSSL_free(kind);
        OPENSSL_free(header);
        OPENSSL_free(data);
        const bool known = key && std::ranges::any_of(kAlgorithms, [&](const Algorithm& one) {
            return one.key_type == EVP_PKEY_get_base_id(key.get());
        });
        if (!known) {
            ERR_clear_error();
            return fail(Errc::invalid_argument, "holds a '" + what + "' that is no public key or certificate with "
                                                "an RSA, ECDSA or Ed25519 key");
        }
        keys->all.push_back(std::move(key));
        if (keys->all.size() > kKeysMax) return fail(Errc::too_large, "holds more than 16 keys");
    }
    const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    ERR_clear_error();
    if (!at_end) return fail(Errc::invalid_argument, "holds a key or certificate that is damaged");
    if (keys->all.empty()) return fail(Errc::invalid_argument, "holds no public key and no certificate in PEM");
    return std::shared_ptr<const Issuer>(new Issuer(std::move(keys)));
}

Result<Claims> Issuer::verify(std::string_view token, std::uint64_t now_s) const {
    if (token.size() > kTokenMax) return refuse("the token is too long");
    const auto first = token.find('.');
    const auto last = token.rfind('.');
    if (first == std::string_view::npos || last == first || token.find('.', first + 1) != last) {
        return refuse("the token is no JWT");
    }
    const auto header_text = from_base64(token.substr(0, first), true);
    const auto claims_text = from_base64(token.substr(first + 1, last - first - 1), true);
    const auto signature = from_base64(token.substr(last + 1), true);
    if (!header_text || !claims_text || !signature) return refuse("the token is no JWT");
    const Json header = Json::parse(*header_text, nullptr, false);
    if (!header.is_object()) return refuse("the token is no JWT");
    if (header.contains("crit")) return refuse("the token wants something that this node does not know ('crit')");
    const std::string name = text_at(header, "alg");
    const auto algorithm = std::ranges::find(kAlgorithms, name, &Algorithm::name);
    if (algorithm == kAlgorithms.end()) return refuse("the token is signed by an algorithm that is not taken here");
    const std::string_view said = token.substr(0, last);
    const bool proved = std::ranges::any_of(
        keys_->all, [&](const Key& key) { return is_signed(*algorithm, key.get(), said, *signature); });
    if (!proved) return refuse("the token is not signed by a key of auth.token-keys");

    const Json claims = Json::parse(*claims_text, nullptr, false);
    if (!claims.is_object()) return refuse("the token has no claims");
    const auto ends = time_at(claims, "exp");
    if (!ends) return refuse("the token does not say until when it holds ('exp')");
    if (*ends + kLeewaySeconds <= now_s) return refuse("the token is over");
    if (claims.contains("nbf")) {
        const auto begins = time_at(claims, "nbf");
        if (!begins || *begins > now_s + kLeewaySeconds) return refuse("the token does not hold yet");
    }
    if (!keys_->name.empty() && text_at(claims, "iss") != keys_->name) return refuse("the token is of another issuer");
    if (!keys_->audience.empty() && !is_for(claims, keys_->audience)) {
        return refuse("the token is for another service");
    }
    FR_TRY_ASSIGN(auto grants, grants_of(claims));
    return Claims{text_at(claims, "sub"), std::move(grants)};
}

}  // namespace fastreg::access
