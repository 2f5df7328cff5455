#include "wire/handshake.h"

#include <algorithm>

namespace fastreg::wire {

namespace {

constexpr std::string_view kSpace = " \t\r\n\v\f";
constexpr std::string_view kKeyAdvice =
    "copy the key of this mesh to it (fastreg key show on a member)";

constexpr std::string_view kCopyAdvice =
    "runs with this node's id at another address: one data directory is a copy of the other; stop the copy, empty its "
    "directory, not the original, and start it again";

Errc errc_of(CloseCode code) {
    switch (code) {
        case CloseCode::version: return Errc::unsupported;
        case CloseCode::cluster:
        case CloseCode::wrong_key:
        case CloseCode::key_needed:
        case CloseCode::key_foreign: return Errc::permission_denied;
        case CloseCode::itself:
        case CloseCode::copy: return Errc::already_exists;
        case CloseCode::busy: return Errc::busy;
        case CloseCode::going_away: return Errc::unavailable;
        case CloseCode::timeout: return Errc::timeout;
        case CloseCode::tls_needed: return Errc::permission_denied;
        case CloseCode::protocol: return Errc::protocol;
    }
    return Errc::protocol;
}

std::string version_sentence(const VersionRange& theirs, const VersionRange& ours) {
    return "speaks protocol version " + theirs.str() + ", this node " + ours.str() +
           ": upgrade the older of the two";
}

/// What a Close of the peer means, seen from here.
std::string sentence_of(const Close& close, const VersionRange& ours) {
    switch (close.code) {
        case CloseCode::version: return version_sentence(close.versions, ours);
        case CloseCode::cluster:
            return "is of another cluster: set the same cluster name on both, or take it off the seeds";
        case CloseCode::itself: return "has this node's own id";
        case CloseCode::copy: return std::string(kCopyAdvice);
        case CloseCode::wrong_key:
            return "has another cluster key: copy the key of its mesh to this node "
                   "(fastreg key show on a member)";
        case CloseCode::key_needed:
            return "wants a cluster key and this node has none: copy the key of its mesh to this node "
                   "(fastreg key show on a member)";
        case CloseCode::key_foreign:
            return "runs without a cluster key (insecure) and this node has one: " +
                   std::string(kKeyAdvice);
        case CloseCode::busy: return "has too many links open: try again later";
        case CloseCode::going_away: return "is going away";
        case CloseCode::timeout: return "waited too long for this node";
        case CloseCode::tls_needed:
            return "takes gossip links under TLS only: upgrade this node, or set gossip.tls to prefer on it, and "
                   "on the other until all nodes can";
        case CloseCode::protocol: break;
    }
    return "closed the link in the handshake: " + close.text;
}

}  // namespace

Mac link_key(std::string_view key) {
    const auto first = std::min(key.find_first_not_of(kSpace), key.size());
    key.remove_prefix(first);
    key = key.substr(0, key.find_last_not_of(kSpace) + 1);
    return hkdf_sha256(as_bytes(key), "fastreg mesh 1", "link");
}

std::string fingerprint_of(const Mac& link_key) {
    return to_hex(ByteView(hkdf_sha256(link_key, "fastreg mesh 1", "fingerprint")).first(8));
}

Mac tls_secret(const Mac& link_key) { return hkdf_sha256(link_key, "fastreg mesh 1", "tls 1.3 psk"); }

Handshake::Handshake(Role role, Hello mine, std::optional<Mac> key, std::string remote, Terms terms)
    : role_(role), mine_(std::move(mine)), key_(key), terms_(std::move(terms)), remote_(std::move(remote)) {
    mine_.keyed = key_.has_value();
    if (!key_) terms_.seal = Seal::off;
    mine_.features &= ~kFeatureTls;
    if (terms_.seal != Seal::off) mine_.features |= kFeatureTls;
}

Handshake::Frames Handshake::start() {
    FR_ASSERT(step_ == Step::start);
    step_ = Step::hello;
    if (role_ == Role::responder) return {};
    return {say_hello()};
}

Result<Handshake::Frames> Handshake::on_frame(const Frame& frame) {
    FR_ASSERT(step_ != Step::start && step_ != Step::done);
    const auto type = static_cast<FrameType>(frame.type);
    if (step_ == Step::failed) return fail(Errc::protocol, "handshake has failed already");
    if (frame.body.size() > kHelloBodyMax) {
        return refuse(CloseCode::protocol, "sent an oversized frame in the handshake");
    }
    if (type == FrameType::close) return on_close(frame);
    if (type == FrameType::hello && step_ == Step::hello) return on_hello(frame);
    if (type == FrameType::proof && step_ == Step::proof) return on_proof(frame);
    return refuse(CloseCode::protocol,
                  "sent a frame of type " + std::to_string(frame.type) + " out of turn in the handshake");
}

Result<Handshake::Frames> Handshake::on_hello(const Frame& frame) {
    FR_TRY(judge(frame));
    peer_hello_ = encode_frame(frame);
    Frames answer;
    if (role_ == Role::responder) {
        mine_.purpose = peer_.purpose;
        answer.push_back(say_hello());
    }
    const bool seals = (features() & kFeatureTls) != 0 && peer_.purpose != Purpose::data;
    step_ = seals ? Step::seal : key_ ? Step::proof : Step::done;
    if (step_ == Step::proof && role_ == Role::initiator) {
        answer.push_back(encode_proof({proof_of(Role::initiator)}));
    }
    return answer;
}

std::vector<Mac> Handshake::keys() const {
    FR_ASSERT(key_.has_value());
    std::vector<Mac> keys{*key_};
    if (role_ == Role::responder && terms_.second_key) keys.push_back(*terms_.second_key);
    return keys;
}

Handshake::Frames Handshake::on_sealed(const Mac& binding, std::size_t key) {
    FR_ASSERT(step_ == Step::seal);
    key_ = keys().at(key);
    binding_ = binding;
    step_ = Step::proof;
    if (role_ == Role::responder) return {};
    return {encode_proof({proof_of(Role::initiator)})};
}

Error Handshake::on_not_sealed(bool key_differs, const std::string& why) {
    FR_ASSERT(step_ == Step::seal);
    if (!key_differs) {
        return refuse(CloseCode::protocol, "broke the protocol when the link went over to TLS: " + why).error();
    }
    if (role_ == Role::responder) {
        return refuse(CloseCode::wrong_key, "proves another cluster key: " + std::string(kKeyAdvice)).error();
    }
    return refuse(CloseCode::wrong_key, sentence_of({CloseCode::wrong_key, {}, {}}, mine_.versions)).error();
}

Status Handshake::judge(const Frame& frame) {
    const auto versions = decode_versions(frame.body);
    if (!versions) return refuse(CloseCode::protocol, "does not speak FastReg");
    version_ = std::min(versions->high, mine_.versions.high);
    if (version_ < std::max(versions->low, mine_.versions.low)) {
        return refuse(CloseCode::version, version_sentence(*versions, mine_.versions));
    }
    auto hello = decode_hello(frame.body);
    if (!hello) return refuse(CloseCode::protocol, "sent a broken Hello: " + hello.error().what);
    peer_ = *std::move(hello);
    if (peer_.cluster_hash != mine_.cluster_hash) {
        return refuse(CloseCode::cluster, "is of another cluster: set the same cluster name on both, "
                                          "or take it off the seeds");
    }
    if (peer_.node_id == mine_.node_id) {
        if (peer_.gossip != mine_.gossip) return refuse(CloseCode::copy, std::string(kCopyAdvice));
        return refuse(CloseCode::itself, "has this node's own id: it is this node itself, "
                                         "or its data directory is a copy of this one's");
    }
    if (peer_.keyed && !key_) {
        return refuse(CloseCode::key_foreign,
                      "wants a cluster key and this node has none (insecure): copy the key of its "
                      "mesh to this node (fastreg key show on a member)");
    }
    if (!peer_.keyed && key_) {
        return refuse(CloseCode::key_needed, "has no cluster key: " + std::string(kKeyAdvice));
    }
    if (peer_.nonce == mine_.nonce) {
        return refuse(CloseCode::protocol, "sends this node's own nonce back");
    }
    FR_TRY(judge_seal());
    if (role_ == Role::initiator && peer_.purpose != mine_.purpose) {
        return refuse(CloseCode::protocol, "answers to another purpose than " +
                                               std::string(name_of(mine_.purpose)));
    }
    return {};
}

Status Handshake::judge_seal() {
    const bool can = (peer_.features & kFeatureTls) != 0;
    if (terms_.seal != Seal::require || can || peer_.purpose == Purpose::data) return {};
    return refuse(CloseCode::tls_needed,
                  "has no TLS for its gossip links, and this node takes no others (gossip.tls is require): upgrade "
                  "that node, or set gossip.tls to prefer until all nodes can");
}

Result<Handshake::Frames> Handshake::on_proof(const Frame& frame) {
    const auto proof = decode_proof(frame.body);
    if (!proof) return refuse(CloseCode::protocol, "sent a broken Proof: " + proof.error().what);
    const Role prover = role_ == Role::initiator ? Role::responder : Role::initiator;
    bool right = equal_constant_time(proof->mac, proof_of(prover));
    // Under TLS the key is settled already.
    if (!right && role_ == Role::responder && terms_.second_key && !binding_) {
        key_ = terms_.second_key;
        right = equal_constant_time(proof->mac, proof_of(prover));
    }
    if (!right) {
        return refuse(CloseCode::wrong_key, "proves another cluster key: " + std::string(kKeyAdvice));
    }
    step_ = Step::done;
    if (role_ == Role::initiator) return Frames{};
    return Frames{encode_proof({proof_of(Role::responder)})};
}

Mac Handshake::proof_of(Role prover) const {
    const bool initiator = role_ == Role::initiator;
    const std::string_view label = prover == Role::initiator ? "initiator" : "responder";
    const Bytes& first = initiator ? my_hello_ : peer_hello_;
    const Bytes& second = initiator ? peer_hello_ : my_hello_;
    const ByteView label_bytes = as_bytes(label);
    Bytes said(label_bytes.begin(), label_bytes.end());
    said.insert(said.end(), first.begin(), first.end());
    said.insert(said.end(), second.begin(), second.end());
    if (binding_) said.insert(said.end(), binding_->begin(), binding_->end());
    return hmac_sha256(*key_, said);
}

Frame Handshake::say_hello() {
    Frame frame = encode_hello(mine_);
    my_hello_ = encode_frame(frame);
    return frame;
}

std::unexpected<Error> Handshake::on_close(const Frame& frame) {
    step_ = Step::failed;
    const auto close = decode_close(frame.body);
    failure_ = close ? close->code : CloseCode::protocol;
    return fail(errc_of(*failure_),
                "peer " + remote_ + " " +
                    (close ? sentence_of(*close, mine_.versions) : "closed the link in the handshake"));
}

std::unexpected<Error> Handshake::refuse(CloseCode code, std::string what) {
    step_ = Step::failed;
    failure_ = code;
    farewell_ = encode_close({code, what, mine_.versions});
    return fail(errc_of(code), "peer " + remote_ + " " + what);
}

}  // namespace fastreg::wire
