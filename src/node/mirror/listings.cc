#include "node/mirror/listings.h"

namespace fastreg::node {

namespace {

constexpr std::size_t kWaitingMax = 1'024;  // different lists at once

std::string key_of(const Origin& origin, const std::string& repository, const std::string& path) {
    return std::to_string(reinterpret_cast<std::uintptr_t>(&origin)) + " " + repository + " " + path;
}

}  // namespace

bool Listings::knows(Origin& origin, const std::string& repository, const std::string& path) {
    return fresh(key_of(origin, repository, path)) != nullptr;
}

const Listings::Known* Listings::fresh(const std::string& key) {
    const Known* known = known_.find(key);
    return known != nullptr && clock_() < known->since + fresh_ ? known : nullptr;
}

void Listings::want(Origin& origin, const std::string& repository, const std::string& path, Done done) {
    const std::string key = key_of(origin, repository, path);
    if (const Known* known = fresh(key)) return done(known->listing);
    if (waiting_.size() >= kWaitingMax) return done(fail(Errc::busy, "too many lists are asked for upstream"));
    const auto [at, is_new] = waiting_.try_emplace(key);
    at->second.push_back(std::move(done));
    if (!is_new) return;
    origin.listing(repository, path, [this, key](Result<Origin::Listing> said) { end(key, std::move(said)); });
}

void Listings::end(const std::string& key, Result<Origin::Listing> said) {
    const auto waiting = waiting_.extract(key);
    Result<Listing> answer = std::unexpected<Error>(Error{});
    if (said) {
        answer = std::make_shared<const Origin::Listing>(std::move(*said));
        known_.put(key, {*answer, clock_()}, (*answer)->body.size() + key.size());
    } else {
        answer = std::unexpected<Error>(said.error());
    }
    for (const Done& done : waiting.mapped()) done(answer);
}

}  // namespace fastreg::node
