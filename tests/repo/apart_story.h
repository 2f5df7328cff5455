// Stories of reads and writes while members do not agree on who owns a shard (tests/support/told_twice.h).
#pragma once

#include <optional>
#include <string>

#include "tests/repo/net.h"
#include "tests/support/told_twice.h"

namespace fastreg::repo::test {

using fastreg::test::Broken;

/// Five nodes; of the owners a, b and c of a repository c leaves, and d takes its place. The fifth is a client's.
struct Apart {
    static constexpr const char* kTag = "t/v";
    Net net;
    std::string repository;
    std::uint64_t a = 0, b = 0, c = 0, d = 0, client = 0;
    bool begun = false;  // the first tag was kept

    explicit Apart(std::uint64_t seed) : net(seed), repository("app" + std::to_string(seed)) {
        for (std::uint64_t n = 0; n < 5; ++n) net.start(n);
        net.run_for(40s);
        std::vector<std::pair<std::uint64_t, std::uint64_t>> ranked;
        for (std::uint64_t n = 0; n < 5; ++n) {
            ranked.emplace_back(owner_weight(shard_of_repository({}, repository), node_id(n)), n);
        }
        std::ranges::sort(ranked, std::greater<>());
        // Each of the three is the one that leaves, in some seed.
        std::rotate(ranked.begin(), ranked.begin() + static_cast<std::ptrdiff_t>(seed % 3), ranked.begin() + 3);
        a = ranked[0].second, b = ranked[1].second, c = ranked[2].second;
        d = ranked[3].second, client = ranked[4].second;
        begun = put(a, "old");
        net.run_for(100ms);
    }
    /// These hear that it left; its process is there for a moment still.
    void c_leaves(const std::vector<std::uint64_t>& who) {
        Member left = net.at(c).member;
        left.state = MemberState::left;
        for (const auto n : who) net.inform(node_id(n), left);
    }
    void cut(std::uint64_t one, std::uint64_t other) {
        net.cut.insert({node_id(one), node_id(other)});
        net.cut.insert({node_id(other), node_id(one)});
    }
    std::string value(std::uint64_t n) { return net.value(n, repository, kTag); }
    bool put(std::uint64_t n, std::string_view value) { return net.put(n, repository, {set(kTag, value)}).has_value(); }
    /// Nothing is said, or what is right.
    Broken says(std::uint64_t n, const std::string& right, bool may_refuse = false) {
        const auto got = value(n);
        if (got == right || (may_refuse && got.starts_with("!"))) return std::nullopt;
        return "n" + std::to_string(n) + " reads '" + got + "' and not '" + right + "'";
    }
};

/// The writer has not heard of the leave: two of the three owners that it knows are not two of the three that are.
inline Broken writer_has_not_heard(std::uint64_t seed) {
    Apart mesh(seed);
    mesh.c_leaves({mesh.a, mesh.b, mesh.d});
    mesh.net.run_for(1s);
    mesh.cut(mesh.client, mesh.b);
    if (!mesh.begun || !mesh.put(mesh.client, "new")) return "the write is refused";
    mesh.net.kill(mesh.a);
    mesh.net.kill(mesh.c);
    if (auto broken = mesh.says(mesh.b, "new")) return broken;
    return mesh.says(mesh.d, "new");
}

/// The reader has not.
inline Broken reader_has_not_heard(std::uint64_t seed) {
    Apart mesh(seed);
    mesh.c_leaves({mesh.a, mesh.b, mesh.d});
    mesh.net.run_for(1s);
    mesh.cut(mesh.a, mesh.b);
    if (!mesh.begun || !mesh.put(mesh.a, "new")) return "the write is refused";
    mesh.cut(mesh.client, mesh.a);
    return mesh.says(mesh.client, "new");
}

/// An owner that copies the shard still does not count for a write: those who have not heard of it may read from the
/// two others, of whom one missed it.
inline Broken new_owner_copies_still(std::uint64_t seed) {
    Apart mesh(seed);
    mesh.cut(mesh.a, mesh.b);
    mesh.cut(mesh.a, mesh.d);
    mesh.c_leaves({mesh.b, mesh.d});
    mesh.net.run_for(1s);
    const auto status = mesh.net.put(mesh.b, mesh.repository, {set(Apart::kTag, "new")});
    if (status) return "it is acknowledged by one owner and one that copies still";
    if (status.error().what.find("still copying the repository") == std::string::npos) return status.error().what;
    if (!mesh.net.at(mesh.d).disk.contains({mesh.repository, Apart::kTag})) return "it was not even sent there";
    // It counts as soon as it has what the others have.
    mesh.c_leaves({mesh.a, mesh.client});
    mesh.net.cut.clear();
    mesh.cut(mesh.a, mesh.client);
    mesh.net.run_for(3s);
    if (!mesh.put(mesh.client, "newer")) return "it never counts";
    return mesh.says(mesh.a, "newer");
}

/// The word of an owner that does not count the new one as an owner makes that one no reader: it may acknowledge rows
/// with the owner that left, after it was heard.
inline Broken heard_who_has_not_heard(std::uint64_t seed) {
    Apart mesh(seed);
    mesh.c_leaves({mesh.b, mesh.d});
    mesh.net.run_for(1s);
    mesh.cut(mesh.client, mesh.b);
    if (!mesh.begun || !mesh.put(mesh.client, "new")) return "the write is refused";  // a and c alone know of it
    mesh.net.kill(mesh.a);
    mesh.net.kill(mesh.c);
    for (const auto n : {mesh.b, mesh.d}) {
        if (auto broken = mesh.says(n, "new", true)) return broken;
    }
    // And it becomes one as soon as it is counted.
    mesh.net.start(mesh.a);
    mesh.c_leaves({mesh.a, mesh.client});
    mesh.net.cut.clear();
    mesh.net.run_for(3s);
    return mesh.says(mesh.d, "new");
}

/// An owner that had not heard of the new one does, and vouches, while a copy of its rows from before is on its way to
/// a slow disk.
inline Broken vouches_during_a_copy(std::uint64_t seed) {
    Apart mesh(seed);
    auto& net = mesh.net;
    for (const auto n : {mesh.a, mesh.c, mesh.client}) mesh.cut(n, mesh.b);
    mesh.cut(mesh.c, mesh.d);
    if (!mesh.begun || !mesh.put(mesh.a, "copied")) return "the write is refused";
    net.at(mesh.d).disk_takes = 1s;
    mesh.c_leaves({mesh.b, mesh.d});
    net.run_for(100ms);
    if (!mesh.put(mesh.a, "new")) return "the write is refused";  // with c
    mesh.c_leaves({mesh.a});
    net.run_for(100ms);
    mesh.cut(mesh.a, mesh.d);
    net.run_for(2s);
    if (auto broken = mesh.says(mesh.d, "new", true)) return broken;
    net.cut.erase({node_id(mesh.a), node_id(mesh.d)});
    net.cut.erase({node_id(mesh.d), node_id(mesh.a)});
    net.run_for(4s);
    return mesh.says(mesh.d, "new");
}

/// Seed 266 of the simulator. A node that had restarted on its disk a moment ago had met one of two others, took the
/// mesh for one of two, and read alone, as one of two owners may.
inline Broken met_one_of_two(std::uint64_t seed) {
    Net net(seed);
    const auto put = [&](std::uint64_t n, std::string_view value) {
        return net.put(n, "app", {set(Apart::kTag, value)}).has_value();
    };
    for (std::uint64_t n = 0; n < 3; ++n) net.start(n);
    net.run_for(40s);
    if (!put(0, "old")) return "the write is refused";
    net.run_for(100ms);
    net.kill(2);
    net.at(2).known.clear();
    net.start_knowing(2, [](const NodeId& other) { return other == node_id(0); });
    net.run_for(300ms);
    for (const std::uint64_t n : {0U, 1U}) net.cut.insert({node_id(n), node_id(2)});
    if (!put(1, "new")) return "the write is refused";
    net.cut.clear();
    const auto value = net.value(2, "app", Apart::kTag);
    if (value != "new" && !value.starts_with("!")) return "it reads '" + value + "'";
    net.inform(node_id(2), net.at(1).member);
    net.run_for(2s);
    return net.value(2, "app", Apart::kTag) == "new" ? Broken() : "it reads nothing new when it has met both";
}

/// What came just as a process was stopped, and waits in its sockets.
enum class Unread : std::uint8_t { nothing, questions, replies };

/// Others took the place of a node that stood still for longer than its grace, and it does not know.
inline Broken stood_still_with(Unread unread, std::uint64_t seed) {
    Apart mesh(seed);
    auto& net = mesh.net;
    Member frozen = net.at(mesh.c).member;
    const auto others_hear = [&](MemberState state, const std::vector<std::uint64_t>& who) {
        frozen.state = state;
        for (const auto n : who) net.inform(node_id(n), frozen);
    };
    const auto compares = [&](std::uint64_t who, std::uint64_t with) {  // as with anybody who is back
        Member other = net.at(with).member;
        other.state = MemberState::dead;
        net.inform(node_id(who), other);
        net.inform(node_id(who), net.at(with).member);
    };
    net.recorded = node_id(mesh.c);
    for (const auto n : {mesh.a, mesh.b}) {
        if (unread == Unread::questions) compares(n, mesh.c);
        if (unread == Unread::replies) compares(mesh.c, n);
    }
    net.stands.insert(node_id(mesh.c));
    if (unread != Unread::nothing) net.run_for(100ms);
    others_hear(MemberState::dead, {mesh.a, mesh.b, mesh.d, mesh.client});
    net.run_for(130s);
    mesh.cut(mesh.a, mesh.b);
    mesh.cut(mesh.a, mesh.c);
    if (!mesh.begun || !mesh.put(mesh.a, "new")) return "the write is refused";  // with d
    net.stands.clear();
    others_hear(MemberState::alive, {mesh.b, mesh.client});
    mesh.cut(mesh.d, mesh.b);
    mesh.cut(mesh.d, mesh.c);
    net.replay();
    if (auto broken = mesh.says(mesh.c, "new", true)) return broken;
    net.cut.clear();
    others_hear(MemberState::alive, {mesh.a, mesh.d});
    net.run_for(3s);
    if (net.at(mesh.c).core->stats().shards_copying > 0) return "it never answers again";
    return mesh.says(mesh.c, "new");
}

inline Broken stood_still(std::uint64_t seed) { return stood_still_with(Unread::nothing, seed); }

}  // namespace fastreg::repo::test
