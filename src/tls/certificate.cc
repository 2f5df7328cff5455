#include "tls/certificate.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

namespace fastreg::tls {

namespace {

// Sessions are resumed by tickets only where the server goes by a name of its own.
constexpr std::string_view kSessionContext = "fastreg";

struct Free {
    void operator()(BIO* bio) const { BIO_free(bio); }
    void operator()(X509* certificate) const { X509_free(certificate); }
    void operator()(EVP_PKEY* key) const { EVP_PKEY_free(key); }
};
template <class T>
using Owned = std::unique_ptr<T, Free>;

Owned<BIO> reader_of(std::string_view text) {
    return Owned<BIO>(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

std::unexpected<Error> refuse(const std::string& what) {
    const char* reason = ERR_reason_error_string(ERR_peek_last_error());
    const std::string why = reason == nullptr ? "" : std::string(": ") + reason;
    ERR_clear_error();
    return fail(Errc::invalid_argument, what + why);
}

/// Behind the last certificate of a text. Anything else than its end is damage.
bool is_at_end() {
    const bool end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    if (end) ERR_clear_error();
    return end;
}

/// An encrypted key would ask at the terminal; here nobody answers.
int no_password(char*, int, int, void*) { return -1; }

Status take_chain(SSL_CTX* context, std::string_view text, std::uint64_t& ends_s) {
    const auto file = reader_of(text);
    const Owned<X509> own(PEM_read_bio_X509_AUX(file.get(), nullptr, no_password, nullptr));
    if (!own || SSL_CTX_use_certificate(context, own.get()) != 1) return refuse("the certificate cannot be read");
    tm end{};
    if (ASN1_TIME_to_tm(X509_get0_notAfter(own.get()), &end) == 1) ends_s = static_cast<std::uint64_t>(timegm(&end));
    while (X509* next = PEM_read_bio_X509(file.get(), nullptr, no_password, nullptr)) {
        if (SSL_CTX_add0_chain_cert(context, next) != 1) {
            X509_free(next);
            return refuse("a certificate behind the first cannot be used");
        }
    }
    if (!is_at_end()) return refuse("a certificate behind the first cannot be read");
    return {};
}

Status take_authorities(SSL_CTX* context, std::string_view text) {
    const auto file = reader_of(text);
    std::size_t count = 0;
    while (const Owned<X509> one{PEM_read_bio_X509(file.get(), nullptr, no_password, nullptr)}) {
        if (X509_STORE_add_cert(SSL_CTX_get_cert_store(context), one.get()) != 1 ||
            SSL_CTX_add_client_CA(context, one.get()) != 1) {
            return refuse("a certificate of the clients' authorities cannot be used");
        }
        ++count;
    }
    if (!is_at_end()) return refuse("a certificate of the clients' authorities cannot be read");
    if (count == 0) return refuse("there is no certificate among the clients' authorities");
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);  // who shows none is asked for a password
    return {};
}

}  // namespace

Result<std::shared_ptr<const Certificate>> Certificate::load(const CertificateText& text) {
    SSL_CTX* context = SSL_CTX_new(TLS_server_method());
    FR_ASSERT(context != nullptr);
    const std::shared_ptr<Certificate> made(new Certificate(context));
    FR_ASSERT(SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1);
    // Of TLS 1.2 only what forgets its keys and proves what it carries.
    FR_ASSERT(SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20") == 1);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);  // an idle connection keeps no buffers
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    FR_ASSERT(SSL_CTX_set_session_id_context(context, reinterpret_cast<const unsigned char*>(kSessionContext.data()),
                                             kSessionContext.size()) == 1);
    FR_TRY(take_chain(context, text.chain, made->ends_s_));
    const auto file = reader_of(text.key);
    const Owned<EVP_PKEY> key(PEM_read_bio_PrivateKey(file.get(), nullptr, no_password, nullptr));
    if (!key) return refuse("the key cannot be read (it must not be encrypted)");
    if (SSL_CTX_use_PrivateKey(context, key.get()) != 1 || SSL_CTX_check_private_key(context) != 1) {
        return refuse("the key is not that of the certificate");
    }
    if (!text.authorities.empty()) FR_TRY(take_authorities(context, text.authorities));
    return std::shared_ptr<const Certificate>(made);
}

Certificate::~Certificate() { SSL_CTX_free(context_); }

}  // namespace fastreg::tls
