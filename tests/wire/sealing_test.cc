// The handshake with TLS in its middle, and with two keys: who stands in between must not talk two nodes out of
// TLS, nor sit in it, and a key must be replaceable without a moment in which two nodes cannot meet.
#include <doctest/doctest.h>

#include <deque>
#include <functional>

#include "wire/handshake.h"
#include "wire/pack.h"

using namespace fastreg;
using namespace fastreg::wire;

namespace {

const Mac kOld = link_key("the old key of the mesh");
const Mac kNew = link_key("the new key of the mesh");

Hello hello_from(std::uint8_t who, Purpose purpose = Purpose::gossip) {
    Hello hello;
    hello.cluster_hash = hash_of_cluster("lab");
    hello.node_id.bytes[0] = std::byte{who};
    hello.boot_epoch = 1;
    hello.nonce.fill(std::byte{who});
    hello.purpose = purpose;
    return hello;
}

struct End {
    Handshake handshake;
    std::string error;
};

End initiator(Terms terms, std::optional<Mac> key = kOld, Purpose purpose = Purpose::gossip) {
    return {Handshake(Role::initiator, hello_from(1, purpose), key, "10.0.0.2:7946", std::move(terms)), {}};
}
End responder(Terms terms, std::optional<Mac> key = kOld) {
    return {Handshake(Role::responder, hello_from(2), key, "10.0.0.1:50000", std::move(terms)), {}};
}

Mac binding(int of) {
    Mac mac{};
    mac.fill(static_cast<std::byte>(of));
    return mac;
}

/// What somebody in between makes of a Hello; nothing keeps it as it is.
using Meddler = std::function<std::optional<Hello>(Role from, Hello said)>;

/// Carries the frames; when both ends want TLS, both get it, with these bindings.
void talk(End& a, End& b, const Meddler& meddle = {}, const Mac& of_a = binding(9), const Mac& of_b = binding(9),
          std::size_t key_at_b = 0) {
    std::deque<std::pair<End*, Frame>> on_the_way;
    const auto send = [&](End& to, Handshake::Frames frames) {
        for (Frame& frame : frames) {
            if (meddle && frame.type == static_cast<std::uint8_t>(FrameType::hello)) {
                const auto changed = meddle(&to == &b ? Role::initiator : Role::responder, *decode_hello(frame.body));
                if (changed) frame = encode_hello(*changed);
            }
            on_the_way.emplace_back(&to, std::move(frame));
        }
    };
    (void)b.handshake.start();
    send(b, a.handshake.start());
    for (;;) {
        if (on_the_way.empty()) {
            if (!a.handshake.wants_seal() || !b.handshake.wants_seal()) return;
            (void)b.handshake.on_sealed(of_b, key_at_b);
            send(b, a.handshake.on_sealed(of_a, 0));
        }
        auto [to, frame] = std::move(on_the_way.front());
        on_the_way.pop_front();
        if (to->handshake.failure() || to->handshake.done()) continue;
        End& other = to == &a ? b : a;
        auto answer = to->handshake.on_frame(frame);
        if (answer) {
            send(other, *std::move(answer));
            continue;
        }
        to->error = answer.error().what;
        if (to->handshake.farewell()) send(other, {*to->handshake.farewell()});
    }
}

constexpr Terms kPrefer{std::nullopt, Seal::prefer};
constexpr Terms kRequire{std::nullopt, Seal::require};

bool says(const std::string& text, std::string_view part) {
    return text.contains(part);
}

}  // namespace

TEST_CASE("two nodes that can, put TLS between their Hellos and their proofs") {
    End a = initiator(kPrefer);
    End b = responder(kPrefer);
    talk(a, b);
    CHECK(a.handshake.done());
    CHECK(b.handshake.done());
    CHECK(a.handshake.sealed());
    CHECK(b.handshake.sealed());
}

TEST_CASE("a node of the release before meets one of this release in the clear") {
    // A rolling upgrade: half of the nodes have TLS, and all of them must talk.
    for (const bool newer_dials : {true, false}) {
        End a = initiator(newer_dials ? kPrefer : Terms{});
        End b = responder(newer_dials ? Terms{} : kPrefer);
        talk(a, b);
        CHECK(a.handshake.done());
        CHECK(b.handshake.done());
        CHECK_FALSE(a.handshake.sealed());
        CHECK_FALSE(b.handshake.sealed());
    }
}

TEST_CASE("nobody in between talks two nodes out of TLS") {
    // The Hellos are in the clear, so the bit can be taken out; the proofs cover both Hellos as they were said and
    // as they were heard, and only who has the key can make others.
    const auto without_bit = [](Hello hello) {
        hello.features &= ~kFeatureTls;
        return hello;
    };
    SUBCASE("of the Hello of who dials") {
        End a = initiator(kPrefer);
        End b = responder(kPrefer);
        talk(a, b, [&](Role from, Hello said) {
            return from == Role::initiator ? std::optional(without_bit(said)) : std::nullopt;
        });
        // One end waits for TLS and the other one for a proof: neither ever gets what it waits for.
        CHECK(a.handshake.wants_seal());
        CHECK_FALSE(b.handshake.done());
    }
    SUBCASE("of the answer") {
        End a = initiator(kPrefer);
        End b = responder(kPrefer);
        talk(a, b, [&](Role from, Hello said) {
            return from == Role::responder ? std::optional(without_bit(said)) : std::nullopt;
        });
        CHECK_FALSE(a.handshake.done());
        CHECK(b.handshake.failure() == CloseCode::protocol);
    }
    SUBCASE("of both") {
        End a = initiator(kPrefer);
        End b = responder(kPrefer);
        talk(a, b, [&](Role, Hello said) { return without_bit(said); });
        CHECK_FALSE(a.handshake.done());
        CHECK(b.handshake.failure() == CloseCode::wrong_key);
    }
}

TEST_CASE("nobody in between talks a node into TLS with one that has none") {
    End a = initiator({});
    End b = responder({});
    talk(a, b, [](Role, Hello said) {
        said.features |= kFeatureTls;
        return said;
    });
    CHECK_FALSE(a.handshake.done());
    CHECK_FALSE(b.handshake.done());
}

TEST_CASE("who sits in the middle of two TLS sessions is found out by the proofs") {
    // Somebody who could end TLS on both sides would pass everything on; each end's proof names its own session.
    End a = initiator(kPrefer);
    End b = responder(kPrefer);
    talk(a, b, {}, binding(1), binding(2));
    CHECK_FALSE(a.handshake.done());
    CHECK_FALSE(b.handshake.done());
    CHECK(b.handshake.failure() == CloseCode::wrong_key);
}

TEST_CASE("a proof made in the clear does not count under TLS, and the other way round") {
    // The same Hellos, so that only the session tells the proofs apart.
    End sealed = initiator(kPrefer);
    End clear = responder(kPrefer);
    (void)clear.handshake.start();
    const auto hello = sealed.handshake.start();
    const auto answer = clear.handshake.on_frame(hello.front());
    REQUIRE(answer);
    REQUIRE(sealed.handshake.on_frame(answer->front()));
    const auto proof = sealed.handshake.on_sealed(binding(1), 0);
    REQUIRE(clear.handshake.wants_seal());
    CHECK_FALSE(clear.handshake.on_frame(proof.front()));  // in place of TLS
    CHECK(clear.handshake.failure() == CloseCode::protocol);
}

TEST_CASE("a node that requires TLS refuses one that has none, and both know why") {
    SUBCASE("the one that dials requires it") {
        End a = initiator(kRequire);
        End b = responder({});
        talk(a, b);
        CHECK(a.handshake.failure() == CloseCode::tls_needed);
        CHECK(says(a.error, "has no TLS"));
    }
    SUBCASE("the one that is dialled requires it") {
        End a = initiator({});
        End b = responder(kRequire);
        talk(a, b);
        CHECK(b.handshake.failure() == CloseCode::tls_needed);
        CHECK(says(a.error, "takes gossip links under TLS only"));
    }
    SUBCASE("both have it") {
        End a = initiator(kRequire);
        End b = responder(kPrefer);
        talk(a, b);
        CHECK(a.handshake.sealed());
        CHECK(b.handshake.done());
    }
}

TEST_CASE("links for chunks stay as they are, whatever is asked of the others") {
    End a = initiator(kRequire, kOld, Purpose::data);
    End b = responder(kRequire);
    talk(a, b);
    CHECK(a.handshake.done());
    CHECK(b.handshake.done());
    CHECK_FALSE(a.handshake.sealed());
}

TEST_CASE("without a key there is no TLS to be had") {
    End a = initiator(kPrefer, std::nullopt);
    End b = responder(kPrefer, std::nullopt);
    talk(a, b);
    CHECK(a.handshake.done());
    CHECK(b.handshake.done());
    CHECK_FALSE(a.handshake.sealed());
    CHECK((a.handshake.mine().features & kFeatureTls) == 0);
}

TEST_CASE("on the way from one key to another each two nodes meet, whoever dials") {
    // All nodes have the old one; then the new one as the second; then they swap; then the old one is dropped.
    // Nodes are at most one step apart.
    struct KeyFileOf {
        Mac first;
        std::optional<Mac> second;
    };
    const std::vector<KeyFileOf> steps{{kOld, {}}, {kOld, kNew}, {kNew, kOld}, {kNew, {}}};
    for (const Seal seal : {Seal::off, Seal::prefer}) {
        for (std::size_t i = 0; i < steps.size(); ++i) {
            for (const std::size_t j : {i, i + 1, i - 1}) {
                if (j >= steps.size()) continue;
                CAPTURE(i);
                CAPTURE(j);
                End a = initiator({steps[i].second, seal}, steps[i].first);
                End b = responder({steps[j].second, seal}, steps[j].first);
                const bool by_second = steps[i].first != steps[j].first;
                talk(a, b, {}, binding(9), binding(9), by_second ? 1 : 0);
                REQUIRE(a.handshake.done());
                REQUIRE(b.handshake.done());
                CHECK(a.handshake.proven_key() == steps[i].first);
                CHECK(b.handshake.proven_key() == steps[i].first);
            }
        }
        // Two steps at once are one too many: that is what the order is for.
        End a = initiator({std::nullopt, seal}, kNew);
        End b = responder({std::nullopt, seal}, kOld);
        if (seal == Seal::off) {
            talk(a, b);
            CHECK_FALSE(a.handshake.done());
            CHECK(b.handshake.failure() == CloseCode::wrong_key);
        }
    }
}

TEST_CASE("TLS is offered the first key, and takes both from who dials") {
    End a = initiator({kNew, Seal::prefer});
    End b = responder({kNew, Seal::prefer});
    (void)b.handshake.start();
    const auto answer = b.handshake.on_frame(a.handshake.start().front());
    REQUIRE(answer);
    REQUIRE(a.handshake.on_frame(answer->front()));
    CHECK(a.handshake.keys() == std::vector{kOld});
    CHECK(b.handshake.keys() == std::vector{kOld, kNew});
}

TEST_CASE("TLS that does not come up is told of in the words for keys") {
    // The operator knows the sentences about keys from links in the clear; they must not become words of libssl.
    End a = initiator(kPrefer);
    End b = responder(kPrefer);
    (void)b.handshake.start();
    const auto answer = b.handshake.on_frame(a.handshake.start().front());
    REQUIRE(answer);
    REQUIRE(a.handshake.on_frame(answer->front()));
    CHECK(a.handshake.on_not_sealed(true, "sslv3 alert handshake failure").what ==
          "peer 10.0.0.2:7946 has another cluster key: copy the key of its mesh to this node (fastreg key show on a "
          "member)");
    CHECK(a.handshake.failure() == CloseCode::wrong_key);
    CHECK(b.handshake.on_not_sealed(true, "no shared cipher").what ==
          "peer 10.0.0.1:50000 proves another cluster key: copy the key of this mesh to it (fastreg key show on a "
          "member)");
    CHECK(b.handshake.failure() == CloseCode::wrong_key);
}

TEST_CASE("what names a key and what TLS has of it tell nothing of the key itself") {
    // The vectors of docs/PROTOCOL.md, "Sealed links".
    const Mac key = link_key("correct horse battery staple");
    CHECK(fingerprint_of(key) == "a740beb40e76b106");
    CHECK(to_hex(tls_secret(key)) == "70846fd2d4f68eb6e53d843ccea8e0d3998cdb1642335856d2f7db5fb69f8479");
    CHECK(fingerprint_of(kOld) != fingerprint_of(kNew));
}
