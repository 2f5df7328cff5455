#include "tls/session.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <array>
#include <utility>

namespace fastreg::tls {

namespace {

constexpr std::string_view kBindingLabel = "EXPORTER-Channel-Binding";  // RFC 9266
/// Both take SHA-256, the hash of our keys.
constexpr const char* kCiphers = "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256";
constexpr std::array<unsigned char, 2> kCipherOfKeys{0x13, 0x01};  // TLS_AES_128_GCM_SHA256
constexpr std::size_t kRecordMax = 16 * 1024;

/// The last word of libssl on the call that failed.
std::string reason() {
    const char* text = ERR_reason_error_string(ERR_peek_last_error());
    return text == nullptr ? "no reason given" : text;
}

/// Empty when it has none, more than one, or one with bytes that no name has.
std::string common_name_of(const X509* certificate) {
    const X509_NAME* subject = X509_get_subject_name(certificate);
    const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) return {};
    unsigned char* text = nullptr;
    const int size = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    if (size < 0) return {};
    std::string name(reinterpret_cast<const char*>(text), static_cast<std::size_t>(size));
    OPENSSL_free(text);
    const auto is_control = [](char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7f; };
    const bool plain = std::ranges::none_of(name, is_control);
    return plain ? name : std::string();
}

}  // namespace

struct Session::Impl {
    struct Free {
        void operator()(SSL* session) const { SSL_free(session); }
    };

    Impl(Role r, std::vector<Key> k) : role(r), keys(std::move(k)) {
        FR_ASSERT(!keys.empty());
        open(shared());
        if (role == Role::client) {
            // Whoever answers with a certificate in place of the key is refused: there is no authority here.
            SSL_set_verify(ssl.get(), SSL_VERIFY_PEER, nullptr);
            SSL_set_connect_state(ssl.get());
            (void)SSL_do_handshake(ssl.get());
        } else {
            SSL_set_accept_state(ssl.get());
        }
        ERR_clear_error();
    }

    explicit Impl(std::shared_ptr<const Certificate> shown) : role(Role::server), certificate(std::move(shown)) {
        FR_ASSERT(certificate != nullptr);
        open(certificate->context());
        SSL_set_accept_state(ssl.get());
    }

    void open(SSL_CTX* context) {
        ssl.reset(SSL_new(context));
        BIO* in = BIO_new(BIO_s_mem());
        BIO* out = BIO_new(BIO_s_mem());
        FR_ASSERT(ssl != nullptr && in != nullptr && out != nullptr);
        BIO_set_mem_eof_return(in, -1);
        BIO_set_mem_eof_return(out, -1);
        SSL_set_bio(ssl.get(), in, out);
        SSL_set_app_data(ssl.get(), this);
    }

    static SSL_CTX* shared() {
        static SSL_CTX* const made = make_context();  // lives as long as the process
        return made;
    }

    static SSL_CTX* make_context() {
        SSL_CTX* context = SSL_CTX_new(TLS_method());
        FR_ASSERT(context != nullptr);
        FR_ASSERT(SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1);
        FR_ASSERT(SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) == 1);
        FR_ASSERT(SSL_CTX_set_ciphersuites(context, kCiphers) == 1);
        FR_ASSERT(SSL_CTX_set1_groups_list(context, "X25519:P-256") == 1);
        FR_ASSERT(SSL_CTX_set_num_tickets(context, 0) == 1);
        FR_ASSERT(SSL_CTX_set_max_early_data(context, 0) == 1);
        SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
        // A key alone, without an exchange, would open old recordings to whoever learns it.
        SSL_CTX_clear_options(context, SSL_OP_ALLOW_NO_DHE_KEX);
        SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
        SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);  // an idle link keeps no buffers
        SSL_CTX_set_psk_use_session_callback(context, offer_key);
        SSL_CTX_set_psk_find_session_callback(context, find_key);
        return context;
    }

    static SSL_SESSION* session_of(SSL* ssl, const Key& key) {
        SSL_SESSION* session = SSL_SESSION_new();
        const SSL_CIPHER* cipher = SSL_CIPHER_find(ssl, kCipherOfKeys.data());
        FR_ASSERT(session != nullptr && cipher != nullptr);
        const auto* secret = reinterpret_cast<const unsigned char*>(key.secret.data());
        FR_ASSERT(SSL_SESSION_set1_master_key(session, secret, key.secret.size()) == 1);
        FR_ASSERT(SSL_SESSION_set_cipher(session, cipher) == 1);
        FR_ASSERT(SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1);
        return session;
    }

    static int offer_key(SSL* ssl, const EVP_MD* md, const unsigned char** name, std::size_t* size,
                         SSL_SESSION** session) {
        const auto& self = *static_cast<const Impl*>(SSL_get_app_data(ssl));
        *session = nullptr;
        if (md != nullptr && EVP_MD_is_a(md, "SHA256") != 1) return 1;  // asked again for another hash
        const Key& key = self.keys.front();
        *name = reinterpret_cast<const unsigned char*>(key.name.data());
        *size = key.name.size();
        *session = session_of(ssl, key);
        return 1;
    }

    static int find_key(SSL* ssl, const unsigned char* name, std::size_t size, SSL_SESSION** session) {
        auto& self = *static_cast<Impl*>(SSL_get_app_data(ssl));
        *session = nullptr;
        const std::string_view offered(reinterpret_cast<const char*>(name), size);
        const auto found = std::ranges::find(self.keys, offered, &Key::name);
        self.unknown_key = found == self.keys.end();
        if (self.unknown_key) return 1;  // without a session: there is no certificate either, so it ends
        self.key = static_cast<std::size_t>(found - self.keys.begin());
        *session = session_of(ssl, *found);
        return 1;
    }

    std::unexpected<Error> broken(const std::string& why) {
        failed = true;
        return fail(Errc::protocol, why);
    }

    /// The call that gave `result` wants more bytes, or the session is over.
    Status judge(int result) {
        const int error = SSL_get_error(ssl.get(), result);
        if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE) return {};
        if (error == SSL_ERROR_ZERO_RETURN) {
            ended = true;
            return {};
        }
        const int code = ERR_GET_REASON(ERR_peek_last_error());
        if (!established && !certificate) {
            // The only thing a handshake of ours can fail to agree on is the key.
            const bool told = role == Role::client && (code == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE ||
                                                       code == SSL_R_TLSV1_ALERT_DECRYPT_ERROR ||
                                                       code == SSL_R_TLSV1_ALERT_UNKNOWN_PSK_IDENTITY ||
                                                       code == SSL_R_SSLV3_ALERT_ILLEGAL_PARAMETER);
            key_differs = told || unknown_key || code == SSL_R_BINDER_DOES_NOT_VERIFY;
        }
        const std::string why = reason();
        ERR_clear_error();
        return broken((established ? "what arrived was not sent by the other end, or was changed on the way: "
                                   : "the TLS handshake failed: ") + why);
    }

    Status handshake() {
        const int result = SSL_do_handshake(ssl.get());
        if (result != 1) return judge(result);
        if (!certificate && SSL_session_reused(ssl.get()) != 1) return broken("the other end did not use the key");
        established = true;
        return {};
    }

    Status read() {
        for (;;) {
            const std::size_t had = plain.size();
            plain.resize(had + kRecordMax);
            std::size_t got = 0;
            ERR_clear_error();
            const int result = SSL_read_ex(ssl.get(), plain.data() + had, kRecordMax, &got);
            plain.resize(had + got);
            if (result != 1) return judge(result);
        }
    }

    const Role role;
    const std::vector<Key> keys;
    const std::shared_ptr<const Certificate> certificate;  // in place of keys
    std::unique_ptr<SSL, Free> ssl;
    Bytes plain;
    std::size_t handshake_bytes = 0;
    std::size_t key = 0;
    bool unknown_key = false;
    bool key_differs = false;
    bool established = false;
    bool ended = false;
    bool failed = false;
};

Session::Session(Role role, std::vector<Key> keys) : impl_(std::make_unique<Impl>(role, std::move(keys))) {}

Session::Session(std::shared_ptr<const Certificate> certificate)
    : impl_(std::make_unique<Impl>(std::move(certificate))) {}

Session::~Session() = default;

Status Session::feed(ByteView bytes) {
    Impl& self = *impl_;
    if (self.failed) return fail(Errc::protocol, "the session has failed already");
    if (self.ended) return {};  // behind its end nothing counts
    while (!bytes.empty()) {
        // In parts, so that a handshake that never ends is not taken in whole before it is judged.
        const ByteView part = bytes.first(std::min(bytes.size(), kRecordMax));
        bytes = bytes.subspan(part.size());
        std::size_t taken = 0;
        FR_ASSERT(BIO_write_ex(SSL_get_rbio(self.ssl.get()), part.data(), part.size(), &taken) == 1);
        FR_ASSERT(taken == part.size());
        ERR_clear_error();
        if (!self.established) {
            self.handshake_bytes += part.size();
            FR_TRY(self.handshake());
            const std::size_t most = self.certificate ? kCertificateBytesMax : kHandshakeBytesMax;
            if (!self.established && self.handshake_bytes > most) {
                return self.broken("the TLS handshake is too long");
            }
        }
        if (self.established) FR_TRY(self.read());
    }
    return {};
}

Bytes Session::take_input() { return std::exchange(impl_->plain, {}); }

Status Session::write(ByteView plain) {
    Impl& self = *impl_;
    FR_ASSERT(self.established);
    if (self.failed) return fail(Errc::protocol, "the session has failed already");
    std::size_t written = 0;
    ERR_clear_error();
    if (plain.empty() || SSL_write_ex(self.ssl.get(), plain.data(), plain.size(), &written) == 1) return {};
    return self.broken("encrypting failed: " + reason());
}

Bytes Session::take_output() {
    BIO* out = SSL_get_wbio(impl_->ssl.get());
    Bytes bytes(BIO_ctrl_pending(out));
    std::size_t got = 0;
    if (!bytes.empty()) FR_ASSERT(BIO_read_ex(out, bytes.data(), bytes.size(), &got) == 1);
    bytes.resize(got);
    return bytes;
}

void Session::finish() {
    if (impl_->established && !impl_->failed) (void)SSL_shutdown(impl_->ssl.get());
    ERR_clear_error();
}

bool Session::established() const { return impl_->established; }
bool Session::ended() const { return impl_->ended; }
bool Session::key_differs() const { return impl_->key_differs; }

std::string Session::peer_name() const {
    const X509* shown = impl_->established ? SSL_get0_peer_certificate(impl_->ssl.get()) : nullptr;
    return shown == nullptr ? std::string() : common_name_of(shown);
}

std::size_t Session::key_index() const {
    FR_ASSERT(impl_->established);
    return impl_->key;
}

Mac Session::binding() const {
    FR_ASSERT(impl_->established);
    Mac mac{};
    FR_ASSERT(SSL_export_keying_material(impl_->ssl.get(), reinterpret_cast<unsigned char*>(mac.data()), mac.size(),
                                         kBindingLabel.data(), kBindingLabel.size(), nullptr, 0, 1) == 1);
    return mac;
}

}  // namespace fastreg::tls
