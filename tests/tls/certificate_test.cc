// What clients of the registry see: the certificate of the operator, or an error at the start that says which file is
// wrong; never a node that is up and that nobody can talk to.
#include "tls/certificate.h"

#include <doctest/doctest.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "tls/session.h"

using namespace fastreg;
using namespace fastreg::tls;

namespace {

/// A certificate that signs itself, or one that another signed.
struct Paper {
    explicit Paper(const std::string& name, const Paper* by = nullptr)
        : key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256")), certificate(X509_new()) {
        X509_set_version(certificate, 2);
        ASN1_INTEGER_set(X509_get_serialNumber(certificate), 1);
        X509_gmtime_adj(X509_getm_notBefore(certificate), -3600);
        X509_gmtime_adj(X509_getm_notAfter(certificate), 3600);
        X509_set_pubkey(certificate, key);
        X509_NAME* subject = X509_get_subject_name(certificate);
        X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8, reinterpret_cast<const unsigned char*>(name.data()),
                                   static_cast<int>(name.size()), -1, 0);
        X509_set_issuer_name(certificate, by == nullptr ? subject : X509_get_subject_name(by->certificate));
        if (by == nullptr) {
            X509_EXTENSION* rights = X509V3_EXT_conf_nid(nullptr, nullptr, NID_basic_constraints, "critical,CA:TRUE");
            X509_add_ext(certificate, rights, -1);
            X509_EXTENSION_free(rights);
        }
        REQUIRE(X509_sign(certificate, by == nullptr ? key : by->key, EVP_sha256()) > 0);
    }
    ~Paper() {
        X509_free(certificate);
        EVP_PKEY_free(key);
    }
    Paper(const Paper&) = delete;
    Paper& operator=(const Paper&) = delete;

    template <class Write>
    static std::string pem(Write write) {
        BIO* out = BIO_new(BIO_s_mem());
        write(out);
        char* text = nullptr;
        const auto size = static_cast<std::size_t>(BIO_get_mem_data(out, &text));
        std::string copy(text, size);
        BIO_free(out);
        return copy;
    }
    [[nodiscard]] std::string shown() const {
        return pem([&](BIO* out) { PEM_write_bio_X509(out, certificate); });
    }
    [[nodiscard]] std::string secret(const char* password = nullptr) const {
        const EVP_CIPHER* cipher = password == nullptr ? nullptr : EVP_aes_256_cbc();
        return pem([&](BIO* out) {
            PEM_write_bio_PrivateKey(out, key, cipher, nullptr, 0, nullptr, const_cast<char*>(password));
        });
    }

    EVP_PKEY* key;
    X509* certificate;
};

/// An ordinary TLS client, as libssl makes one.
struct Client {
    explicit Client(int version, const Paper* shows = nullptr) : context(SSL_CTX_new(TLS_client_method())) {
        SSL_CTX_set_min_proto_version(context, version);
        SSL_CTX_set_max_proto_version(context, version);
        if (shows != nullptr) {
            SSL_CTX_use_certificate(context, shows->certificate);
            SSL_CTX_use_PrivateKey(context, shows->key);
        }
        ssl = SSL_new(context);
        SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
        BIO_set_mem_eof_return(SSL_get_rbio(ssl), -1);
        SSL_set_connect_state(ssl);
    }
    ~Client() {
        SSL_free(ssl);
        SSL_CTX_free(context);
    }
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;

    /// Carries bytes both ways until both are silent.
    Status meet(Session& server) {
        for (int i = 0; i < 10; ++i) {
            (void)SSL_do_handshake(ssl);
            Bytes out(BIO_ctrl_pending(SSL_get_wbio(ssl)));
            std::size_t got = 0;
            if (!out.empty()) BIO_read_ex(SSL_get_wbio(ssl), out.data(), out.size(), &got);
            const Status fed = server.feed(out);
            const Bytes back = server.take_output();
            if (!back.empty()) BIO_write_ex(SSL_get_rbio(ssl), back.data(), back.size(), &got);
            if (!fed) return fed;
        }
        return {};
    }

    SSL_CTX* context;
    SSL* ssl;
};

std::string refusal(const CertificateText& text) {
    const auto made = Certificate::load(text);
    REQUIRE_FALSE(made);
    return made.error().what;
}

}  // namespace

TEST_CASE("clients by TLS 1.2 and 1.3 see the certificate, and both ends talk") {
    const Paper root("root");
    const Paper mine("registry.example", &root);
    const std::string chain = mine.shown() + root.shown();
    const std::string key = mine.secret();
    const auto certificate = Certificate::load({chain, key, {}});
    REQUIRE(certificate);
    CHECK((*certificate)->ends_s() > 1'700'000'000);
    for (const int version : {TLS1_2_VERSION, TLS1_3_VERSION}) {
        CAPTURE(version);
        Session server(*certificate);
        Client client(version);
        REQUIRE(client.meet(server));
        REQUIRE(server.established());
        CHECK(server.peer_name().empty());
        CHECK(sk_X509_num(SSL_get_peer_cert_chain(client.ssl)) == 2);
        CHECK(SSL_write(client.ssl, "GET", 3) == 3);
        REQUIRE(client.meet(server));
        CHECK(as_text(server.take_input()) == "GET");
        REQUIRE(server.write(as_bytes("200")));
        REQUIRE(client.meet(server));
        char answer[4] = {};
        CHECK(SSL_read(client.ssl, answer, 3) == 3);
        CHECK(std::string_view(answer) == "200");
    }
}

TEST_CASE("what a registry's client may, a member may not: TLS 1.2 is refused on the links of the mesh") {
    Session server(Role::server, {Key{"a", {}}});
    Client client(TLS1_2_VERSION);
    const Status met = client.meet(server);
    REQUIRE_FALSE(met);
    CHECK(describe(met.error()).find("unsupported protocol") != std::string::npos);
}

TEST_CASE("a client older than TLS 1.2 is refused") {
    const Paper mine("registry");
    const std::string chain = mine.shown();
    const std::string key = mine.secret();
    Session server(*Certificate::load({chain, key, {}}));
    Client client(TLS1_1_VERSION);
    SSL_set_security_level(client.ssl, 0);
    CHECK_FALSE(client.meet(server));
    CHECK_FALSE(server.established());
}

TEST_CASE("a client is the user of its certificate, when an authority signed that") {
    const Paper root("root");
    const Paper mine("registry", &root);
    const Paper alice("alice", &root);
    const Paper liar("alice");
    const std::string chain = mine.shown();
    const std::string key = mine.secret();
    const std::string authorities = root.shown();
    const auto certificate = *Certificate::load({chain, key, authorities});
    Session known(certificate);
    Client client(TLS1_3_VERSION, &alice);
    REQUIRE(client.meet(known));
    CHECK(known.peer_name() == "alice");
    Session unknown(certificate);  // who shows nothing may still have a password
    Client stranger(TLS1_3_VERSION);
    REQUIRE(stranger.meet(unknown));
    CHECK(unknown.established());
    CHECK(unknown.peer_name().empty());
    Session lied(certificate);
    Client other(TLS1_3_VERSION, &liar);
    CHECK_FALSE(other.meet(lied));
    CHECK(lied.peer_name().empty());
}

TEST_CASE("files that do not fit are refused in words") {
    const Paper mine("registry");
    const Paper other("other");
    const std::string chain = mine.shown();
    const std::string key = mine.secret();
    const std::string others = other.secret();
    const std::string locked = mine.secret("password");
    CHECK(refusal({"", key, {}}).find("the certificate cannot be read") == 0);
    CHECK(refusal({key, key, {}}).find("the certificate cannot be read") == 0);
    CHECK(refusal({chain + chain.substr(0, chain.size() / 2), key, {}}).find("a certificate behind the first") == 0);
    CHECK(refusal({chain, "", {}}).find("the key cannot be read") == 0);
    CHECK(refusal({chain, locked, {}}).find("the key cannot be read") == 0);
    CHECK(refusal({chain, others, {}}).find("the key is not that of the certificate") == 0);
    CHECK(refusal({chain, key, "no certificate"}).find("there is no certificate among the clients' authorities") == 0);
}
