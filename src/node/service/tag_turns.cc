#include "node/service/tag_turns.h"

#include <utility>

#include "base/hash.h"

namespace fastreg::node {
namespace {

constexpr Duration kTurnAgain = 20ms;  // a turn is a read and a write of rows

Digest turn_subject(const std::string& repository) {
    return digest_of(HashAlg::sha256, as_bytes("immutable tags of " + repository));
}

}  // namespace

void TagTurns::take(const std::string& repository, Instant deadline, std::function<void(const Status&)> then) {
    const auto wait = [=, this] {
        if (core_.now() >= deadline) return then(fail(Errc::busy, "other pushes of immutable tags go on; push again"));
        core_.later(kTurnAgain, [=, this] { take(repository, deadline, then); });
    };
    if (!taken_.insert(repository).second) return wait();
    core_.ask_lease(turn_subject(repository), [=, this](const directory::LeaseSaid& said) {
        if (said.granted && !said.by_deputy) return then({});
        if (said.by_deputy) end(repository);  // the owner that was late may have granted it meanwhile
        taken_.erase(repository);
        wait();
    });
}

void TagTurns::end(const std::string& repository) {
    if (taken_.erase(repository) != 0) core_.give_back_lease(turn_subject(repository));
}

}  // namespace fastreg::node
