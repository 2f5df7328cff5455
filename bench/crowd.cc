// crowd ADDRESS KEY-FILE MEMBERS: so many members dial one real node in the same moment, each once, with the shipped
// links and their TLS, and ask it for a blob. Prints JSON, and keeps the links until its input ends. See bench/crowd.
#include <cstdio>
#include <fstream>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/owners.h"
#include "transport/control.h"
#include "uv/loop.h"
#include "wire/directory.h"

namespace {

using namespace fastreg;
using transport::ControlMesh;

constexpr std::size_t kDialsATurn = 400;  // with more this thread would say its Hellos later than a member does

double in_seconds(Duration span) { return std::chrono::duration<double>(span).count(); }

struct Outcomes final : transport::ControlHandler {
    void on_link_up(NodeId, wire::Purpose, const wire::Hello&, const Endpoint&) override { ++through; }
    void on_send_failed(NodeId, const Endpoint&, wire::Purpose, transport::SendFailure, const std::string& why,
                        wire::Frame) override {
        ++failed;
        ++reasons[why];
    }
    void on_frame(NodeId, wire::Purpose, wire::Frame) override {}
    void on_link_down(NodeId, wire::Purpose) override {}
    void on_wrong_peer(NodeId, const Endpoint&, NodeId) override {}

    std::size_t through = 0;
    std::size_t failed = 0;
    std::map<std::string, std::size_t> reasons;
};

ControlMesh::Options new_member(const Mac& key) {
    ControlMesh::Options options;
    secret_random(options.identity.node_id.bytes);
    options.identity.epoch = 1;
    options.identity.cluster = "default";
    options.identity.key = key;
    options.identity.terms.seal = wire::Seal::require;
    return options;
}

}  // namespace

int main(int count, char** words) {
    const auto address = Endpoint::parse(count == 4 ? words[1] : "");
    std::string secret;
    if (!address || !(std::ifstream(words[2]) >> secret)) {
        std::fputs("usage: crowd ADDRESS KEY-FILE MEMBERS\n", stderr);
        return 2;
    }
    const Mac key = wire::link_key(secret);
    uv::Loop loop;
    Outcomes outcomes;
    std::vector<std::unique_ptr<ControlMesh>> members(std::stoul(words[3]));
    for (auto& member : members) {
        member = std::make_unique<ControlMesh>(loop, new_member(key), outcomes);
        member->set_time_in_line(time_in_line(members.size()));
    }

    const wire::Frame question = wire::encode(wire::DirectoryMessage{wire::Lookup{1, Digest{}, true}});
    const Instant began = loop.now();
    for (std::size_t n = 0; n < members.size(); ++n) {
        members[n]->send({}, *address, wire::Purpose::directory, question);
        if (n % kDialsATurn == 0) loop.run_once(false);
    }
    const Duration dialling = loop.now() - began;
    while (outcomes.through + outcomes.failed < members.size()) loop.run_once(true);

    for (const auto& [why, times] : outcomes.reasons) std::fprintf(stderr, "%7zu times: %s\n", times, why.c_str());
    std::printf("{\"through\": %zu, \"failed\": %zu, \"dialled_s\": %.3f, \"took_s\": %.3f}\n", outcomes.through,
                outcomes.failed, in_seconds(dialling), in_seconds(loop.now() - began));
    std::fflush(stdout);
    (void)std::getchar();
}
