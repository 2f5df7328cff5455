// Membership of many nodes in virtual time, told as phases that follow each other on one mesh:
//   sim --nodes N [--seed S] [--hours H] [--minutes M] [--loss none|tcp|frames] PHASE...
// Prints a JSON object of figures, a line a phase on stderr. See bench/sim for what is measured and why.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <map>
#include <string>
#include <vector>

#include "base/log.h"
#include "bench/sim_world.h"

using namespace fastreg;
using bench::World;
using Index = World::Index;

namespace {

constexpr std::size_t kSeeds = 3;
constexpr std::size_t kPeersSaved = 64;  // node/core/members.cc

[[noreturn]] void fail(const std::string& why) {
    std::fprintf(stderr, "sim: %s\n", why.c_str());
    std::exit(1);
}

double percentile(std::vector<double> values, double share) {
    if (values.empty()) return -1;
    std::sort(values.begin(), values.end());
    const auto at = static_cast<std::size_t>(share * static_cast<double>(values.size()));
    return values[std::min(values.size() - 1, at)];
}

double rss_mib() {
    std::ifstream status("/proc/self/status");
    std::string line;
    while (std::getline(status, line)) {
        if (line.rfind("VmHWM:", 0) == 0) return std::strtod(line.c_str() + 6, nullptr) / 1024;
    }
    return 0;
}

struct Setup {
    std::size_t count = 1'000;
    std::uint64_t seed = 1;
    double hours = 2;
    double minutes = 5;
    std::string loss = "none";
};

/// The phases. A figure that was not reached is -1.
class Sim {
  public:
    explicit Sim(const Setup& setup) : setup_(setup), world_(setup.seed, {}) {
        for (Index n = 0; n < kSeeds; ++n) seeds_.push_back(n);
    }

    void run(const std::string& phase) {
        const auto begin = std::chrono::steady_clock::now();
        const Instant from = world_.now;
        const auto found = phases_.find(phase);
        if (found == phases_.end()) fail("no phase '" + phase + "'");
        const bool makes_mesh = phase == "assemble" || phase == "start";
        if (makes_mesh != world_.nodes.empty()) fail("the first phase, and no other, is 'assemble' or 'start'");
        phase_ = phase;
        (this->*found->second)();
        const double took = std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
        std::fprintf(stderr, "sim: %s: %.0f simulated s in %.1f s, %.0f MiB\n", phase.c_str(),
                     seconds_of(world_.now - from), took, rss_mib());
    }

    void finish() {
        put("", "simulated_s", seconds_of(world_.now - Instant{}));
        put("", "events", static_cast<double>(world_.counters.events));
        put("", "peak_mib", rss_mib());
        std::printf("{\"nodes\": %zu, \"seed\": %llu", setup_.count, static_cast<unsigned long long>(setup_.seed));
        for (const auto& [name, value] : figures_) std::printf(", \"%s\": %.6g", name.c_str(), value);
        std::printf(", \"first_false_death\": \"%s\"}\n", world_.first_false_death.c_str());
    }

  private:
    using Phase = void (Sim::*)();

    void put(const std::string& phase, const std::string& name, double value) {
        figures_.emplace_back(phase.empty() ? name : phase + "." + name, value);
        std::fprintf(stderr, "sim:   %s %.6g\n", figures_.back().first.c_str(), value);
    }
    void put(const std::string& name, double value) { put(phase_, name, value); }

    [[nodiscard]] double limit_of(double share) const { return share * static_cast<double>(world_.running() - 1); }

    /// A mesh that is there, without its start: that is the square of the nodes in messages.
    void assemble() {
        for (std::size_t i = 0; i < setup_.count; ++i) world_.add();
        for (Index n = 0; n < setup_.count; ++n) world_.boot(n, seeds_);
        world_.assemble();
        settle();
    }

    /// Everybody comes up within seconds, as a site that gets its power back.
    void start() {
        const Duration within = 5s;
        for (std::size_t i = 0; i < setup_.count; ++i) world_.add();
        for (Index n = 0; n < setup_.count; ++n) {
            const Duration after{static_cast<std::int64_t>(world_.rng().below(static_cast<std::uint64_t>(within.count())))};
            world_.at(world_.now + after, [this, n] { world_.boot(n, seeds_); });
        }
        world_.run(within);
        put("whole_s", world_.run_until(300s, [&] { return world_.whole() == world_.running(); }));
        settle();
    }

    /// Past the fast exchanges of a start.
    void settle() {
        if (world_.run_until(300s, [&] { return world_.whole() == world_.running(); }) < 0) {
            std::fprintf(stderr, "sim: only %zu of %zu nodes see all others\n", world_.whole(), world_.running());
        }
        world_.run(big() ? 20s : 90s);
    }
    /// Sampled less: a simulated second of 10,000 nodes takes half a second of a processor.
    [[nodiscard]] bool big() const { return setup_.count > 2'000; }

    /// Bytes a second and node, sent and received, while `run` runs.
    template <class Run>
    void traffic(Run run) {
        std::vector<std::uint64_t> before;
        for (auto& node : world_.nodes) before.push_back(node.bytes_out);
        std::vector<std::uint64_t> in;
        for (auto& node : world_.nodes) in.push_back(node.bytes_in);
        const std::uint64_t messages = world_.counters.messages;
        const std::uint64_t dials = world_.counters.dials;
        const Instant begin = world_.now;
        run();
        const double seconds = seconds_of(world_.now - begin);
        std::vector<double> sent;
        double sum = 0;
        double received = 0;
        for (std::size_t n = 0; n < before.size(); ++n) {
            sent.push_back(static_cast<double>(world_.nodes[n].bytes_out - before[n]) / seconds / 1e3);
            sum += sent.back();
            received += static_cast<double>(world_.nodes[n].bytes_in - in[n]) / seconds / 1e3;
        }
        const auto count = static_cast<double>(sent.size());
        put("sent_kb_s", sum / count);
        put("received_kb_s", received / count);
        put("sent_p99_kb_s", percentile(sent, 0.99));
        put("sent_most_kb_s", percentile(sent, 1));
        put("messages_s", static_cast<double>(world_.counters.messages - messages) / seconds / count);
        put("dials_s", static_cast<double>(world_.counters.dials - dials) / seconds / count);
    }

    void steady() {
        traffic([&] { world_.run(big() ? 30s : 120s); });
    }

    /// One joins after the other; how long until so many see it.
    void join() {
        std::vector<double> most, all, own;
        const int joins = big() ? 3 : 10;
        for (int i = 0; i < joins; ++i) {
            const Index n = world_.add();
            std::size_t seen = 0;
            double at_most = -1;
            const Instant begin = world_.now;
            world_.on_change = [&](Index, Index subject, const Member& member) {
                if (subject != n || member.state != MemberState::alive) return;
                ++seen;
                if (at_most < 0 && static_cast<double>(seen) >= limit_of(0.999)) at_most = seconds_of(world_.now - begin);
            };
            world_.boot(n, seeds_);
            all.push_back(world_.run_until(60s, [&] { return seen + 1 >= world_.running(); }));
            own.push_back(world_.run_until(60s, [&] { return world_.nodes[n].core->counts().alive + 1 >= world_.running(); }));
            own.back() = own.back() < 0 ? -1 : seconds_of(world_.now - begin);
            most.push_back(at_most);
            world_.run(5s);
        }
        world_.on_change = {};
        put("seen_by_999_median_s", percentile(most, 0.5));
        put("seen_by_999_worst_s", worst(most));
        put("seen_by_all_worst_s", worst(all));
        put("knows_all_worst_s", worst(own));
    }

    static double worst(const std::vector<double>& values) {
        if (std::find(values.begin(), values.end(), -1.0) != values.end()) return -1;
        return percentile(values, 1);
    }

    /// 100 hosts or a tenth vanish, one every 3 s (30, one a second): until 99 % of the others take each for dead.
    void crash() {
        struct Victim {
            Instant at;
            std::size_t seen = 0;
            double first = -1, most = -1;
        };
        std::map<Index, Victim> victims;
        world_.on_change = [&](Index, Index subject, const Member& member) {
            if (member.state != MemberState::dead) return;
            const auto found = victims.find(subject);
            if (found == victims.end()) return;
            Victim& victim = found->second;
            const double after = seconds_of(world_.now - victim.at);
            if (++victim.seen == 1) victim.first = after;
            if (victim.most < 0 && static_cast<double>(victim.seen) >= limit_of(0.99)) victim.most = after;
        };
        const std::uint64_t false_before = world_.counters.false_deaths;
        while (victims.size() < std::min<std::size_t>(big() ? 30 : 100, setup_.count / 10)) {
            const auto n = static_cast<Index>(kSeeds + world_.rng().below(setup_.count - kSeeds));
            if (!world_.nodes[n].up) continue;
            victims[n].at = world_.now;
            world_.unplug(n);
            world_.run(big() ? 1s : 3s);
        }
        world_.run(big() ? 40s : 60s);
        world_.on_change = {};
        std::vector<double> first, most;
        for (const auto& [n, victim] : victims) {
            first.push_back(victim.first);
            most.push_back(victim.most);
        }
        put("victims", static_cast<double>(victims.size()));
        put("first_median_s", percentile(first, 0.5));
        put("seen_by_99_median_s", percentile(most, 0.5));
        put("seen_by_99_p99_s", worst(most) < 0 ? -1 : percentile(most, 0.99));
        put("seen_by_99_worst_s", worst(most));
        put("false_deaths", static_cast<double>(world_.counters.false_deaths - false_before));
        revive();
    }

    void revive() {
        for (Index n = 0; n < world_.nodes.size(); ++n) {
            if (!world_.nodes[n].up) world_.boot(n, seeds_);
        }
        settle();
    }

    /// Every node restarts once an hour, in good order, one after the other; for some minutes of that hour.
    void restarts() {
        const std::uint64_t false_before = world_.counters.false_deaths;
        traffic([&] {
            const Duration span{static_cast<std::int64_t>(setup_.minutes * 60e9)};
            const Duration step{static_cast<std::int64_t>(3600e9 / static_cast<double>(setup_.count))};
            const Instant end = world_.now + span;
            Index n = 0;
            for (Instant when = world_.now; when < end; when = when + step, ++n) {
                const Index who = n % static_cast<Index>(setup_.count);
                world_.at(when, [this, who] { restart(who, 2s, 1s); });
            }
            world_.run(span);
        });
        put("minutes", setup_.minutes);
        put("false_deaths", static_cast<double>(world_.counters.false_deaths - false_before));
        settle();
        put("whole_after", world_.whole() == world_.running() ? 1 : 0);
    }

    std::vector<Member> known_to(Index n) {
        std::vector<Member> all = world_.nodes[n].core->members();
        world_.rng().shuffle(all);
        if (all.size() > kPeersSaved) all.resize(kPeersSaved);
        return all;
    }

    void restart(Index n, Duration says_so, Duration away) {
        if (!world_.nodes[n].up) return;
        world_.stop(n);
        world_.at(world_.now + says_so, [this, n, away] {
            if (!world_.nodes[n].up) return;
            const auto known = known_to(n);
            world_.kill(n);
            world_.at(world_.now + away, [this, n, known] { world_.boot(n, seeds_, known); });
        });
    }

    /// A tenth of all hosts vanish at the same moment.
    void tenth() {
        const std::uint64_t false_before = world_.counters.false_deaths;
        const std::size_t gone = setup_.count / 10;
        for (std::size_t i = 0; i < gone;) {
            const auto n = static_cast<Index>(kSeeds + world_.rng().below(setup_.count - kSeeds));
            if (!world_.nodes[n].up) continue;
            world_.unplug(n);
            ++i;
        }
        const auto all_dead = [&] {
            std::size_t count = 0;
            for (const auto& node : world_.nodes) {
                if (node.up && node.core->counts().dead >= gone && node.core->counts().suspect == 0) ++count;
            }
            return static_cast<double>(count) >= 0.99 * static_cast<double>(world_.running());
        };
        put("all_seen_by_99_s", world_.run_until(300s, all_dead));
        put("false_deaths", static_cast<double>(world_.counters.false_deaths - false_before));
        revive();
        put("whole_again", world_.whole() == world_.running() ? 1 : 0);
    }

    /// Two halves that do not hear each other for half a minute, and for so long that each counts the other dead.
    void partition() {
        const auto half = static_cast<Index>(world_.nodes.size() / 2);
        for (const auto& [name, apart] : {std::pair("short", Duration(30s)), std::pair("long", Duration(10min))}) {
            // The seeds are all on one side.
            world_.split([&](Index n) { return n < half ? 1 : 2; });
            world_.run(apart);
            put(std::string(name) + "_dead_share",
                static_cast<double>(world_.nodes[0].core->counts().dead) / static_cast<double>(half));
            world_.split([](Index) { return 0; });
            put(std::string(name) + "_healed_s",
                world_.run_until(300s, [&] { return world_.whole() == world_.running(); }));
            settle();
        }
    }

    /// A hundredth of the nodes is cut off for a minute.
    void rack() {
        const auto rest = static_cast<Index>(world_.nodes.size() - std::max(world_.nodes.size() / 100, 1UL));
        world_.split([&](Index n) { return n < rest ? 1 : 2; });
        world_.run(60s);
        put("dead_share", static_cast<double>(world_.nodes[0].core->counts().dead) /
                              static_cast<double>(world_.nodes.size() - rest));
        world_.split([](Index) { return 0; });
        put("healed_s", world_.run_until(300s, [&] { return world_.whole() == world_.running(); }));
    }

    /// The seeds are gone for good; a tenth of the others restart and have only their memory.
    void seedless() {
        for (const Index seed : seeds_) world_.unplug(seed);
        world_.run(120s);
        std::vector<Index> again;
        for (auto n = static_cast<Index>(kSeeds); again.size() < setup_.count / 10; n += 7) again.push_back(n);
        for (const Index n : again) restart(n, 1s, 20s);
        world_.run(22s);
        put("whole_s", world_.run_until(300s, [&] { return world_.whole() == world_.running(); }));
        revive();
    }

    /// The power of the whole site went and came back.
    void power() {
        std::vector<std::vector<Member>> known;
        for (Index n = 0; n < world_.nodes.size(); ++n) known.push_back(known_to(n));
        for (Index n = 0; n < world_.nodes.size(); ++n) world_.unplug(n);
        world_.run(60s);
        for (Index n = 0; n < world_.nodes.size(); ++n) {
            const Duration after{static_cast<std::int64_t>(world_.rng().below(10'000'000'000))};
            world_.at(world_.now + after, [this, n, peers = known[n]] { world_.boot(n, seeds_, peers); });
        }
        world_.run(10s);
        put("whole_s", world_.run_until(300s, [&] { return world_.whole() == world_.running(); }));
        settle();
    }

    /// One in a hundred gets the processor for a fifth of a second in two, for ten minutes.
    void slow() {
        const std::uint64_t false_before = world_.counters.false_deaths;
        const Instant end = world_.now + 10min;
        std::vector<Index> slow;
        for (Index n = 50; n < world_.nodes.size(); n += 100) slow.push_back(n);
        while (world_.now < end) {
            for (const Index n : slow) world_.pause(n, 1'800ms);
            world_.run(2s);
        }
        put("false_deaths", static_cast<double>(world_.counters.false_deaths - false_before));
        settle();
        put("whole_after", world_.whole() == world_.running() ? 1 : 0);
    }

    /// One in a hundred is without its cable for 15 s of every 30, for ten minutes.
    void flapping() {
        std::vector<Index> some;
        for (Index n = 60; n < world_.nodes.size(); n += 100) some.push_back(n);
        std::uint64_t stable = 0;
        world_.on_change = [&](Index, Index subject, const Member& member) {
            if (member.state != MemberState::dead && member.state != MemberState::left) return;
            if (std::find(some.begin(), some.end(), subject) == some.end()) ++stable;
        };
        for (int i = 0; i < 20; ++i) {
            for (const Index n : some) world_.flap(n, true);
            world_.run(15s);
            for (const Index n : some) world_.flap(n, false);
            world_.run(15s);
        }
        world_.on_change = {};
        put("deaths_of_others", static_cast<double>(stable));
        put("whole_s", world_.run_until(300s, [&] { return world_.whole() == world_.running(); }));
        settle();
    }

    /// R6: hours of losses, and of processes that stop for 2 s; at any moment one in a hundred is stopped.
    void faults() {
        const std::uint64_t false_before = world_.counters.false_deaths;
        const std::uint64_t suspicions = world_.counters.false_suspicions;
        const std::uint64_t lost = world_.counters.lost;
        const std::uint64_t messages = world_.counters.messages;
        if (setup_.loss != "none") world_.net.loss = 0.05;
        world_.net.frames_vanish = setup_.loss == "frames";
        const double step = 200.0 / static_cast<double>(world_.nodes.size());
        const Instant end = world_.now + Duration{static_cast<std::int64_t>(setup_.hours * 3600e9)};
        std::uint64_t pauses = 0;
        std::function<void()> pause = [&] {
            world_.pause(static_cast<Index>(world_.rng().below(world_.nodes.size())), 2s);
            ++pauses;
            const auto next = Duration{static_cast<std::int64_t>(2e9 * step * world_.rng().unit())};
            if (world_.now < end) world_.at(world_.now + next, pause);
        };
        pause();
        traffic([&] { world_.run(end - world_.now); });
        world_.run(2 * Duration(static_cast<std::int64_t>(2e9 * step)));  // the last pause
        put("hours", setup_.hours);
        put("pauses", static_cast<double>(pauses));
        put("lost_share", static_cast<double>(world_.counters.lost - lost) /
                              static_cast<double>(world_.counters.messages - messages));
        put("suspicions_an_hour", static_cast<double>(world_.counters.false_suspicions - suspicions) / setup_.hours /
                                      static_cast<double>(world_.running()));
        put("false_deaths", static_cast<double>(world_.counters.false_deaths - false_before));
        world_.net.loss = 0;
        settle();
        put("whole_after", world_.whole() == world_.running() ? 1 : 0);
    }

    Setup setup_;
    World world_;
    std::vector<Index> seeds_;
    std::string phase_;
    std::vector<std::pair<std::string, double>> figures_;
    const std::map<std::string, Phase> phases_{
        {"assemble", &Sim::assemble}, {"start", &Sim::start},         {"steady", &Sim::steady},       {"join", &Sim::join},
        {"crash", &Sim::crash},       {"restarts", &Sim::restarts},   {"tenth", &Sim::tenth},
        {"partition", &Sim::partition}, {"seedless", &Sim::seedless}, {"power", &Sim::power},
        {"slow", &Sim::slow},         {"flapping", &Sim::flapping},   {"faults", &Sim::faults},
        {"rack", &Sim::rack}};
};

}  // namespace

int main(int count, char** words) {
    log::start(log::Level::error, log::Format::text);
    Setup setup;
    std::vector<std::string> phases;
    for (int i = 1; i < count; ++i) {
        const std::string word = words[i];
        const auto value = [&] {
            if (i + 1 == count) fail("a value is missing behind " + word);
            return std::string(words[++i]);
        };
        if (word == "--nodes") {
            setup.count = std::stoul(value());
        } else if (word == "--seed") {
            setup.seed = std::stoull(value());
        } else if (word == "--hours") {
            setup.hours = std::stod(value());
        } else if (word == "--minutes") {
            setup.minutes = std::stod(value());
        } else if (word == "--loss") {
            setup.loss = value();
            if (setup.loss != "none" && setup.loss != "tcp" && setup.loss != "frames") fail("--loss none|tcp|frames");
        } else {
            phases.push_back(word);
        }
    }
    if (setup.count < 20 || phases.empty()) fail("usage: sim --nodes N [--seed S] ... PHASE...; at least 20 nodes");
    Sim sim(setup);
    for (const auto& phase : phases) sim.run(phase);
    sim.finish();
    return 0;
}
