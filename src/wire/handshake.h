// Two nodes meet: versions, cluster, identity, and the proof that both have the cluster key.
// Frames in, frames out; no clock (the driver bounds the whole with a deadline). One link, one thread.
//
//   initiator                     responder
//   Hello  ------------------------->
//          <------------------------- Hello
//   Proof  ------------------------->            (only with a key)
//          <------------------------- Proof
//
// Each Proof is HMAC(K, role of the prover || Hello frame of the initiator || Hello frame of the
// responder). The responder proves last, so that a stranger who dials learns nothing of the key.
//
// When both Hellos have kFeatureTls and the link is for gossip or directory, everything behind the Hellos goes
// through TLS: wants_seal() says when, on_sealed() when it is up, and the Proofs cover its binding as well.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "wire/frame.h"
#include "wire/hello.h"

namespace fastreg::wire {

enum class Role { initiator, responder };

/// K of a key; white space around it does not count.
[[nodiscard]] Mac link_key(std::string_view key);
/// 16 hex digits that name K without giving it away: what people compare, and what TLS offers it by.
[[nodiscard]] std::string fingerprint_of(const Mac& link_key);
/// What TLS has of K, so that no secret serves two purposes (RFC 9257, section 6).
[[nodiscard]] Mac tls_secret(const Mac& link_key);

/// Whether gossip and directory links go through TLS; data links do not.
enum class Seal : std::uint8_t { off, prefer, require };

/// What a node asks of its links besides its key.
struct Terms {
    std::optional<Mac> second_key;  // taken from who dials as well; never dialled with
    Seal seal = Seal::off;          // without a key nothing is sealed
};

class Handshake {
  public:
    using Frames = std::vector<Frame>;

    /// Without a key both ends must be without one. `remote` is the address of the other end, for
    /// errors. `mine.keyed` and kFeatureTls are set here, and `mine.purpose` of a responder is taken from the
    /// initiator.
    Handshake(Role role, Hello mine, std::optional<Mac> key, std::string remote, Terms terms = {});

    /// What to send first; empty for a responder.
    [[nodiscard]] Frames start();
    /// What to send in answer. An error ends the link: send farewell() if there is one, then close.
    [[nodiscard]] Result<Frames> on_frame(const Frame& frame);

    /// The Hellos are said, and what follows goes through TLS: its client is the initiator.
    [[nodiscard]] bool wants_seal() const { return step_ == Step::seal; }
    /// What TLS may be made of: the key to dial with first. After wants_seal().
    [[nodiscard]] std::vector<Mac> keys() const;
    /// TLS is up, proven with keys()[key]; `binding` is known to its two ends alone. What to send then.
    [[nodiscard]] Frames on_sealed(const Mac& binding, std::size_t key);
    /// TLS did not come up: for the lack of a key in common, or for `why`.
    [[nodiscard]] Error on_not_sealed(bool key_differs, const std::string& why);

    /// All was said and proven: frames that follow belong to the caller.
    [[nodiscard]] bool done() const { return step_ == Step::done; }
    /// After done().
    [[nodiscard]] const Hello& peer() const { return peer_; }
    /// What its Hello claimed; before done() nothing of it is proven.
    [[nodiscard]] const Hello& heard() const { return peer_; }
    [[nodiscard]] const Hello& mine() const { return mine_; }
    [[nodiscard]] std::uint16_t version() const { return version_; }
    /// What both ends can do.
    [[nodiscard]] std::uint64_t features() const { return mine_.features & peer_.features; }

    /// The key that both ends proved; after done(), with a key.
    [[nodiscard]] const std::optional<Mac>& proven_key() const { return key_; }
    [[nodiscard]] bool sealed() const { return binding_.has_value(); }

    /// Why it failed, on whichever side; nothing as long as it did not.
    [[nodiscard]] std::optional<CloseCode> failure() const { return failure_; }
    /// The Close that tells the peer why; nothing when the peer closed or nothing failed.
    [[nodiscard]] const std::optional<Frame>& farewell() const { return farewell_; }

  private:
    enum class Step { start, hello, seal, proof, done, failed };

    std::unexpected<Error> refuse(CloseCode code, std::string what);
    std::unexpected<Error> on_close(const Frame& frame);
    Result<Frames> on_hello(const Frame& frame);
    Result<Frames> on_proof(const Frame& frame);
    Status judge(const Frame& frame);
    Status judge_seal();
    Frame say_hello();
    [[nodiscard]] Mac proof_of(Role prover) const;

    Role role_;
    Hello mine_;
    std::optional<Mac> key_;  // in use; a responder takes the second one over when the peer proves it
    Terms terms_;
    std::string remote_;
    Step step_ = Step::start;
    Hello peer_;
    std::uint16_t version_ = 0;
    Bytes my_hello_;
    Bytes peer_hello_;
    std::optional<Mac> binding_;  // of the TLS session
    std::optional<CloseCode> failure_;
    std::optional<Frame> farewell_;
};

}  // namespace fastreg::wire
