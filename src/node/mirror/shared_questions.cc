#include "node/mirror/shared_questions.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "base/log.h"

namespace fastreg::node {
namespace {

using wire::Told;

constexpr std::size_t kOpenMax = 4096;
constexpr Duration kLookAgain = 100ms;  // while another node asks
constexpr Duration kPausePerMember = 200us;  // where that makes a longer pause: all look at one owner
/// Before more nodes ask: the road of the other one to the registry may be worse, or it may be a liar.
constexpr Duration kTrustOther = 2s;
constexpr std::int64_t kRoundsToAll = 8;
constexpr int kRoundsInLine = 4;  // so that the longer wait of a large mesh has no more rounds
constexpr Duration kShortest = 1s;     // what one node was told a moment ago is good for all that wait with it
constexpr Duration kHearAgain = 1s;    // whether a registry rests
constexpr Duration kPassOver = 5s;
constexpr Duration kDoubt = 60s;

Digest subject_of(const std::string& key) { return digest_of(HashAlg::sha256, as_bytes(key)); }

std::string registry_of(const std::string& key) { return key.substr(0, key.find('/')); }

}  // namespace

Status SharedQuestions::may_ask(const std::string& key) {
    const std::string registry = registry_of(key);
    const auto known = registries_.find(registry);
    if (known == registries_.end()) return {};
    const Duration left = std::max(known->second.rests_until, known->second.passed_over_until) - core_.now();
    if (left <= Duration{}) return {};
    const bool rests = core_.now() < known->second.rests_until;
    return fail(rests ? Errc::unavailable : Errc::timeout,
                registry + " is left alone for another " + std::to_string(millis_of(left) / 1000 + 1) +
                    (rests ? " s: it wanted that" : " s: it did not answer"));
}

void SharedQuestions::ask(const std::string& key, Duration lives, Done done, std::function<void()> outside) {
    const Instant* known = known_.find(key);
    if (known != nullptr && core_.now() < *known) return done({});
    if (const Status may = may_ask(key); !may) return done(may);
    if (open_.size() >= kOpenMax) return done(fail(Errc::busy, "too many questions to upstream are open"));
    const auto [at, is_new] = open_.try_emplace(key);
    at->second.waiting.push_back(std::move(done));
    if (!is_new) return;
    const std::uint64_t number = at->second.number = ++last_number_;
    at->second.since = core_.now();
    at->second.lives = lives;
    core_.later(deadline_ * 19 / 20 + core_.time_in_line(), [=, this] {
        const auto late = open_.find(key);
        if (late == open_.end() || late->second.number != number) return;
        if (late->second.round > 0 && !late->second.apart) pass_over(key);  // as those will that asked in vain
        end(key, fail(Errc::timeout, "upstream did not answer in time"));
    });
    take_turn(key, number, outside);
}

void SharedQuestions::take_turn(const std::string& key,
                                std::uint64_t number,
                                const std::function<void()>& outside) {
    core_.ask_lease(subject_of(key), [=, this](const directory::LeaseSaid& said) {
        const auto at = open_.find(key);
        if (at == open_.end() || at->second.number != number) {
            if (said.granted) core_.give_back_lease(said.subject);
            return;
        }
        const Question& question = at->second;
        const Instant* doubted = doubted_.find(key);
        const bool believed = doubted == nullptr || core_.now() >= *doubted;
        // Told by a node with other rules for this tag, perhaps: the time that is left does not say when it was asked.
        const bool too_old = said.word.told == Told::here && said.word.lives > std::max(question.lives, kShortest);
        if (!believed || too_old || said.granted) return hear_of_rest(key, outside);
        switch (said.word.told) {
            case Told::nothing: return wait_or_join(key, at->second, outside);
            case Told::here: known_.put(key, core_.now() + said.word.lives); return end(key, {});
            case Told::missing:
                return end(key, fail(Errc::not_found, "upstream has no such thing, as it told another node just now"));
            case Told::not_now:
                return end(key, fail(Errc::unavailable, "upstream refused the same to another node just now"));
        }
    });
}

/// Not all that wait: a registry that is only slow would be asked by the whole mesh. One, then four more, sixteen.
void SharedQuestions::wait_or_join(const std::string& key, Question& question, const std::function<void()>& outside) {
    const std::uint64_t number = question.number;
    const auto wait = [=, this] {
        const Duration pause = std::clamp<Duration>(kPausePerMember * core_.member_count(), kLookAgain, kShortest / 2);
        core_.later(pause, [=, this] { take_turn(key, number, outside); });
    };
    const Duration each = std::min(kTrustOther, deadline_ / 2) + core_.time_in_line() / kRoundsInLine;
    const auto round = (core_.now() - question.since) / each;
    if (round <= question.round) return wait();
    question.round = round;
    const std::uint64_t places = std::uint64_t{1} << (2 * std::min<std::int64_t>(round - 1, kRoundsToAll));
    const std::uint64_t place = places + xxh3_64(core_.store().identity().node.bytes) % places;
    core_.ask_lease(subject_of(key + " apart " + std::to_string(place)), [=, this](const directory::LeaseSaid& said) {
        if (!said.granted) return wait();
        const auto at = open_.find(key);
        if (at == open_.end() || at->second.number != number) return core_.give_back_lease(said.subject);
        at->second.apart = said.subject;
        hear_of_rest(key, outside);
    });
}

/// A registry's wish to be left alone is kept as the answer to a question that nobody asks.
void SharedQuestions::hear_of_rest(const std::string& key, const std::function<void()>& then) {
    const std::string registry = registry_of(key);
    if (core_.now() < registries_[registry].heard + kHearAgain) return then();
    core_.ask_lease(subject_of(registry), [=, this](const directory::LeaseSaid& said) {
        Registry& known = registries_[registry];
        known.heard = core_.now();
        if (said.word.told != Told::not_now) return then();
        known.rests_until = core_.now() + said.word.lives;
        core_.give_back_lease(subject_of(key));
        end(key, may_ask(key));
    });
}

void SharedQuestions::leave_alone(const std::string& key, Instant until) {
    const std::string registry = registry_of(key);
    Registry& known = registries_[registry];
    if (until <= known.rests_until) return;
    known.rests_until = until;
    const Duration rest = until - core_.now();
    log::warn("upstream.rests",
              {{"registry", registry}, {"ms", millis_of(rest)}, {"why", "it asked to be left alone"}});
    core_.give_back_lease(subject_of(registry), {Told::not_now, rest});
}

void SharedQuestions::pass_over(const std::string& key) {
    registries_[registry_of(key)].passed_over_until = core_.now() + kPassOver;
}

void SharedQuestions::doubt(const std::string& key) {
    known_.erase(key);
    doubted_.put(key, core_.now() + kDoubt);
}

void SharedQuestions::answer(const std::string& key, const Status& said, directory::Word word) {
    if (said && word.lives > Duration{}) known_.put(key, core_.now() + word.lives);
    core_.give_back_lease(subject_of(key), {word.told, std::max(word.lives, kShortest)});
    end(key, said);
}

void SharedQuestions::end(const std::string& key, const Status& said) {
    const auto question = open_.extract(key);
    if (question.empty()) return;
    if (const auto& apart = question.mapped().apart) core_.give_back_lease(*apart);
    for (const Done& done : question.mapped().waiting) done(said);
}

}  // namespace fastreg::node
