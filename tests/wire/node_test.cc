// Copies of pushed blobs are asked for and promised with these messages; a misread one loses a copy.
#include "wire/node.h"

#include <doctest/doctest.h>

#include "base/hash.h"

using namespace fastreg;
using namespace fastreg::wire;

TEST_CASE("the messages about homes come back as they were") {
    const Digest digest = digest_of(HashAlg::sha512, as_bytes("x"));
    for (const NodeMessage& message :
         {NodeMessage(HomeRequest{7, digest, 123456789}), NodeMessage(HomeRequest{7, digest, 1, true}),
          NodeMessage(HomeReply{7, true, {}}),
          NodeMessage(HomeReply{8, false, "disk full"}), NodeMessage(HomeReply{9, false, "it leaves", true}),
          NodeMessage(HomeReply{10, true, {}, false, 86'400'000})}) {
        const auto back = decode_node(encode(message));
        REQUIRE(back.has_value());
        CHECK(*back == message);
    }
}

TEST_CASE("the messages about images to pull come back as they were, the longest too") {
    PullOrder order{7, std::string(kPullNameMax, 'a'), {}, 1000};
    for (std::size_t i = 0; i < kPullManifestsMax; ++i) {
        order.manifests.push_back(digest_of(HashAlg::sha512, as_bytes(std::to_string(i))));
    }
    for (const NodeMessage& message :
         {NodeMessage(order), NodeMessage(PullOrder{8, "team/app", {}, 0}),
          NodeMessage(PullReport{9, PullState::running, 12, 3, 1'000'000, 999'999, {}}),
          NodeMessage(PullReport{9, PullState::running, 12, 3, 1'000'000, 400'000, {}, 500'000}),
          NodeMessage(PullReport{10, PullState::failed, 1, 1, 5, 5, "no room"})}) {
        const Frame frame = encode(message);
        CHECK(frame.body.size() <= 65'524);
        const auto back = decode_node(frame);
        REQUIRE(back.has_value());
        CHECK(*back == message);
    }
    order.manifests.push_back(order.manifests.front());
    CHECK_FALSE(decode_node(encode(order)).has_value());
    CHECK_FALSE(decode_node(encode(PullReport{9, PullState::running, 3, 4, 0, 0, {}})).has_value());
    CHECK_FALSE(decode_node(encode(PullReport{9, static_cast<PullState>(3), 0, 0, 0, 0, {}})).has_value());
}

TEST_CASE("a home request without a digest, or for a blob over the limit, is refused") {
    Frame frame = encode(HomeRequest{1, digest_of(HashAlg::sha256, {}), 1});
    frame.body = Bytes{std::byte{0x80}};  // an empty map
    CHECK_FALSE(decode_node(frame).has_value());
    CHECK_FALSE(
        decode_node(encode(HomeRequest{1, digest_of(HashAlg::sha256, {}), (1ULL << 40U) + 1})).has_value());
    frame.type = 0x6e;
    CHECK(decode_node(frame).error().code == Errc::unsupported);
}

TEST_CASE("the messages about links come back as they were, the longest too") {
    LinkQuery query{7, {}};
    for (std::size_t i = 0; i < kLinkDigestsMax; ++i) {
        query.digests.push_back(digest_of(HashAlg::sha512, as_bytes(std::to_string(i))));
    }
    query.left.resize(kLeftMax, {NodeId{{std::byte{7}}}, 0x0102030405060708});
    const LinkReply reply{8, Bytes(kLinkDigestsMax / 8, std::byte{0x5a}), Bytes(kShardCount / 8, std::byte{0xff}), 3,
                          query.left};
    for (const NodeMessage& message : {NodeMessage(query), NodeMessage(reply), NodeMessage(LinkReply{9, {}, {}, 0})}) {
        const Frame frame = encode(message);
        CHECK(frame.body.size() <= 65'524);
        const auto back = decode_node(frame);
        REQUIRE(back.has_value());
        CHECK(*back == message);
        // Cut anywhere it is no message, and never half of one.
        for (std::size_t cut = 0; cut < frame.body.size(); cut += 1 + cut / 7) {
            Frame part = frame;
            part.body.resize(cut);
            CHECK_FALSE(decode_node(part).has_value());
        }
    }
    CHECK(LinkReply::bit(reply.linked, 1));
    CHECK_FALSE(LinkReply::bit(reply.linked, 0));
    CHECK_FALSE(LinkReply::bit(reply.linked, kLinkDigestsMax));  // what is not there is not linked, and not answered
}

TEST_CASE("questions about no blob or too many, and answers longer than any question, are refused") {
    CHECK_FALSE(decode_node(encode(LinkQuery{1, {}})).has_value());
    LinkQuery many{1, std::vector<Digest>(kLinkDigestsMax + 1, digest_of(HashAlg::sha256, {}))};
    CHECK_FALSE(decode_node(encode(many)).has_value());
    CHECK_FALSE(decode_node(encode(LinkReply{1, Bytes(kLinkDigestsMax / 8 + 1), {}, 0})).has_value());
    CHECK_FALSE(decode_node(encode(LinkReply{1, {}, Bytes(kShardCount / 8 + 1), 0})).has_value());
    Frame frame = encode(LinkReply{1, {}, {}, 0});
    frame.body = Bytes{std::byte{0x80}};  // an empty map
    CHECK_FALSE(decode_node(frame).has_value());
}
