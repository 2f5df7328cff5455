// Who fetches from outside for all, and who takes its place.
#include "tests/node/downloads/lease_rig.h"

using namespace fastreg;
using namespace fastreg::node;
using namespace fastreg::node::test;

TEST_CASE_FIXTURE(LeaseStory, "a fetcher tells the owners how far it has come, and when it gets nothing") {
    // By the first they send ranges to it; by the second its lease runs out.
    want(digest, blob.size());
    for (std::size_t at = 0; at < 1'000'000; at += 10'000) {
        (void)origin.receiver->on_bytes(ByteView(blob).subspan(at, 10'000));
    }
    for (unsigned n = 1; n <= 8; ++n) meet(core, n);
    const directory::Terms going = renewals(true).back();
    CHECK(going.holds);
    CHECK(going.fence > 0);
    CHECK(going.first == ChunkGrid(blob.size()).index_at(1'000'000));
    CHECK_FALSE(going.stalled);
    (void)renewals(false);
    CHECK(renewals(false).back().stalled);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetch that went well keeps its lease, though a renewal is answered after its end") {
    // It gave it back, and who asked before the directory knew of the whole copy went to the registry.
    want(digest, blob.size());
    for (unsigned n = 1; n <= 8; ++n) meet(core, n);
    const auto is_ask = [](const auto& sent) {
        const auto message = wire::decode_directory(sent.second);
        return message && std::holds_alternative<wire::LeaseAsk>(*message);
    };
    net.sent.clear();
    for (int step = 0; step < 100 && std::ranges::none_of(net.sent, is_ask); ++step) pass(10ms);
    REQUIRE(asked().back().holds);
    const auto before = std::exchange(net.sent, {});
    origin.send(blob);
    REQUIRE(ended);
    for (const auto& [to, frame] : before) {
        const auto message = wire::decode_directory(frame);
        const auto* ask = message ? std::get_if<wire::LeaseAsk>(&*message) : nullptr;
        if (ask == nullptr) continue;
        const wire::LeaseReply granted{.request = ask->request, .subject = digest, .holder = core.gossip().self().id};
        core.on_frame(to, wire::Purpose::directory, wire::encode(granted));
    }
    for (const auto& [to, frame] : net.sent) {
        const auto message = wire::decode_directory(frame);
        const auto* ask = message ? std::get_if<wire::LeaseAsk>(&*message) : nullptr;
        CHECK_FALSE((ask != nullptr && ask->done));
    }
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that waits for a first byte is not stalled") {
    // Behind a registry that takes long for it two nodes would take the lease from each other for ever.
    want(digest, blob.size());
    for (unsigned n = 1; n <= 8; ++n) meet(core, n);
    (void)renewals(false);
    CHECK_FALSE(renewals(false).back().stalled);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that hears of a successor ends its fetch, and waits for that one's chunks") {
    // It went on: the registry sent all the rest twice.
    want(digest, blob.size());
    const auto stranger_asks = [&](directory::Terms terms) {  // no member, and so no owner
        const wire::LeaseAsk ask{.request = 1, .subject = digest, .terms = terms};
        core.on_frame(peer(9), wire::Purpose::directory, wire::encode(ask));
        pass(400ms);
    };
    stranger_asks({});
    REQUIRE(origin.receiver != nullptr);
    stranger_asks({.fence = 5, .holds = true});
    CHECK(origin.receiver == nullptr);
    CHECK(origin.offsets.size() == 1);
    CHECK_FALSE(ended);
}

TEST_CASE_FIXTURE(LeaseStory, "those whom the holder of a lease gives nothing choose one of themselves") {
    // All of them fetched, each for itself.
    const Digest apart = digest_of(HashAlg::sha256, as_bytes(digest.str() + " apart"));
    other_asks(digest);
    want(digest, blob.size());
    bool another_is_chosen = false;
    SUBCASE("this one") {}
    SUBCASE("another one, which is given as long") { another_is_chosen = true; }
    const auto wait = [&](int seconds) {
        for (int second = 0; second < seconds; ++second) {
            other_asks(digest);
            const wire::LeaseAsk ask{.request = 2, .subject = apart};
            if (another_is_chosen) core.on_frame(peer(9), wire::Purpose::directory, wire::encode(ask));
            pass(1s);
        }
    };
    wait(another_is_chosen ? 28 : 13);
    CHECK(origin.offsets.empty());
    wait(6);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "who follows a fetcher does not take its place at once because an owner is late") {
    // With 20 blobs on full links the registry was asked 30 times.
    SlowOrigin siblings;
    siblings.take(core, 1);
    for (unsigned n = 1; n <= 8; ++n) meet(core, n);
    const Digest cold = in_shard_of_others(core, digest);
    want(cold, blob.size());
    const auto owner_answers = [&] {
        for (const auto& [to, frame] : std::exchange(net.sent, {})) {
            const auto message = wire::decode_directory(frame);
            const auto* ask = message ? std::get_if<wire::LeaseAsk>(&*message) : nullptr;
            if (ask == nullptr || ask->subject != cold) continue;
            core.on_frame(to, wire::Purpose::directory, wire::encode(wire::LeaseReply{ask->request, cold, peer(8)}));
            return true;
        }
        return false;
    };
    for (int step = 0; !owner_answers(); ++step) {
        REQUIRE(step < 100);
        pass(50ms);
    }
    const auto fetcher_lives = [&](Duration time) {
        for (; time > 0ms; time -= 500ms) {
            core.on_transfer(peer(8), wire::Map{cold, blob.size(), false, false, true, no_chunks(), {}});
            pass(500ms);
        }
    };
    fetcher_lives(3s);
    CHECK(origin.offsets.empty());
    SUBCASE("nothing comes") {}
    SUBCASE("nor while other layers of the image come") {
        siblings.give_chunk(0);
        fetcher_lives(3s);
        CHECK(origin.offsets.empty());
    }
    fetcher_lives(4s);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that is the first owner of its lease, and hangs, is succeeded after 2 s") {
    // It is the first to ask itself, so that is the usual case. All waited for 4 s, and for gossip beside other layers.
    for (unsigned n = 1; n <= 8; ++n) meet(core, n);
    const Digest cold = in_shard_of_others(core, digest);
    const NodeId first_owner = core.directory().owners(cold).front();
    bool hangs = false;
    const auto owners_answer = [&](Duration time) {
        owners_say(time, cold, [&](const NodeId& owner) -> std::optional<NodeId> {
            if (owner != first_owner) return core.gossip().self().id;
            return hangs ? std::nullopt : std::optional(first_owner);
        });
    };
    want(cold, blob.size());
    owners_answer(2300ms);
    core.on_transfer(first_owner, wire::Map{cold, blob.size(), false, false, true, no_chunks(), {}});
    hangs = true;
    owners_answer(1900ms);
    CHECK(origin.offsets.empty());
    owners_answer(900ms);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "who has waited long does not fetch because its owner is late") {
    // Nodes that wait ask each second for each layer: on busy processors one answer took 200 ms, and it came twice.
    for (unsigned n = 1; n <= 8; ++n) meet(core, n);
    const Digest cold = in_shard_of_others(core, digest);
    const NodeId first_owner = core.directory().owners(cold).front();
    Duration late_by{};
    const auto owners_answer = [&](Duration time) {
        const NodeId self = core.gossip().self().id;
        owners_say(time, cold, [&](const NodeId& owner) { return owner == first_owner ? peer(9) : self; }, late_by);
    };
    want(cold, blob.size());
    owners_answer(6s);
    REQUIRE(origin.offsets.empty());
    std::size_t fetches = 0;
    SUBCASE("however often") { late_by = 800ms; }
    SUBCASE("but over a second will do") { late_by = 1200ms, fetches = 1; }
    owners_answer(6s);
    CHECK(origin.offsets.size() == fetches);
}

TEST_CASE_FIXTURE(LeaseStory, "a lease that runs out is not taken at once while its holder shares the blob out") {
    const Digest own = owned_here();
    other_asks(own);
    want(own, blob.size());
    pass(500ms);
    wire::Map map;
    map.digest = own;
    map.size = blob.size();
    map.chunks = ChunkMap(ChunkGrid(map.size).count());
    SUBCASE("it has all") { map.complete = true; }
    SUBCASE("it has nothing") {}
    core.on_transfer(peer(9), wire::Interest{own, map.size, 1});
    core.on_transfer(peer(9), map);
    const wire::LeaseAsk over{.subject = own, .done = true};  // as after 10 s
    core.on_frame(peer(9), wire::Purpose::directory, wire::encode(over));
    pass(2s);
    CHECK(origin.offsets.size() == (map.complete ? 0 : 1));
    pass(4s);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher whose disk fills up is succeeded at once") {
    // All stood still for up to two seconds, beside a lease that it had given back.
    const Digest own = owned_here();
    other_asks(own);
    want(own, blob.size());
    member_gives_chunk(own);
    pass(100ms);
    core.on_frame(peer(9), wire::Purpose::directory, wire::encode(wire::LeaseAsk{.subject = own, .done = true}));
    const wire::Map nothing{own, blob.size(), false, false, true, ChunkMap(ChunkGrid(blob.size()).count()), {}};
    SUBCASE("the blob passes through it") { core.on_transfer(peer(9), nothing); }
    SUBCASE("it still gives its one chunk") {
        wire::Map left{own, blob.size(), false, false, false, nothing.chunks, {}};
        left.chunks.set(0);
        core.on_transfer(peer(9), left);
    }
    SUBCASE("nobody reads it there") { core.on_transfer(peer(9), wire::Done{own}); }
    pass(200ms);
    CHECK(origin.offsets == std::vector{kChunkSizeMin});
}

TEST_CASE_FIXTURE(LeaseStory, "a successor does not ask the registry for chunks that are still coming from members") {
    // It fetched ten of them again, and the crowd stood still for that time.
    const Digest own = owned_here();
    const ChunkGrid grid(100'000'000);
    other_asks(own);
    want(own, grid.blob_size());
    member_gives_chunk(own, grid.blob_size());
    pass(100ms);
    wire::Map map{own, grid.blob_size(), false, false, true, ChunkMap(grid.count()), {}};
    for (ChunkIndex chunk = 0; chunk < 200; ++chunk) map.chunks.set(chunk);
    core.on_transfer(peer(9), wire::Interest{own, map.size, 1});
    core.on_transfer(peer(9), map);
    core.on_transfer(peer(9), wire::ChainPage{own, map.size, 0, Bytes(200 * 32)});
    std::size_t answered = 0;
    const auto chunks_come_for = [&](Duration time) {
        for (; time > Duration{}; time -= 40ms) {
            pass(40ms);
            REQUIRE(answered < net.fetches.size());
            core.on_fetch_end(peer(9), net.fetches[answered++], {transfer::ChunkOutcome::stored, grid.chunk_size()});
        }
    };
    chunks_come_for(400ms);
    core.on_frame(peer(9), wire::Purpose::directory, wire::encode(wire::LeaseAsk{.subject = own, .done = true}));
    map.first_hand = false;
    core.on_transfer(peer(9), map);
    chunks_come_for(1s);
    CHECK(origin.offsets.empty());
    CHECK_FALSE(core.downloads().first_hand().fetcher_of(own));  // it has the lease all the same
    SUBCASE("until they stop") { pass(300ms); }
    SUBCASE("but for two seconds at most") { chunks_come_for(1200ms); }
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher whose disk is full sends members the chunks that are on it") {
    const Digest own = owned_here();
    const ChunkGrid grid(30'000'000);
    core.downloads().first_hand().found_at(own, {&origin, "library/app", false});
    BodyReader reader;
    reader.open(core, own, grid.blob_size(), 0, grid.blob_size());
    for (int step = 0; step < 100 && origin.offsets.empty(); ++step) pass(10ms);
    REQUIRE(origin.receiver != nullptr);
    const ByteView first = ByteView(blob).first(grid.chunk_size());
    (void)origin.receiver->on_bytes(first);
    pass(50ms);
    disk.fs.set_capacity(0);
    (void)origin.receiver->on_bytes(first);
    pass(50ms);
    REQUIRE(core.downloads().passing().streams == 1);
    core.on_transfer(peer(9), wire::GetChunk{1, own, grid.blob_size(), 1});
    core.on_transfer(peer(9), wire::GetChunk{2, own, grid.blob_size(), 0});
    REQUIRE(net.served_from.size() == 1);
    const auto file = net.served_from[0].lock();
    REQUIRE(file);
    CHECK(dynamic_cast<store::PassFile*>(file.get()) == nullptr);  // a transport needs its descriptor
    Bytes sent(first.size());
    REQUIRE(file->pread(sent, 0));
    CHECK(std::ranges::equal(sent, first));
    core.downloads().close_stream(reader.id);
}

TEST_CASE_FIXTURE(LeaseStory, "a node without room leaves a large blob's lease to one that asks a moment later") {
    // Both fetched it, each with half of the registry's line: the fan-out took 1.7 times as long.
    const Digest own = owned_here();
    core.downloads().first_hand().found_at(own, {&origin, "library/app", false});
    std::size_t fetches = 0;
    SUBCASE("it is full from the start") { disk.leave_room(1U << 20U); }
    SUBCASE("it fills up while it fetches") { fetches = 1; }
    BodyReader reader;
    reader.open(core, own, 30'000'000, 0, 30'000'000);
    for (int step = 0; step < 100 && origin.offsets.empty() && !core.downloads().first_hand().asks(own); ++step) {
        pass(10ms);  // its look-up
    }
    pass(100ms);
    REQUIRE(origin.offsets.size() == fetches);
    if (fetches > 0) {
        disk.fs.set_capacity(0);
        (void)origin.receiver->on_bytes(ByteView(blob).first(kChunkSizeMin));
        pass(100ms);
    }
    other_asks(own);
    pass(1s);
    CHECK(origin.offsets.size() == fetches);
    CHECK(core.downloads().first_hand().fetcher_of(own) == peer(9));
    core.downloads().close_stream(reader.id);
}

TEST_CASE_FIXTURE(LeaseStory, "who is not answered by a fetcher that renews its lease no more takes its place") {
    // All waited until gossip called it dead.
    const Digest own = owned_here();
    other_asks(own, {.fence = 1, .holds = true});
    want(own, blob.size());
    pass(500ms);
    wire::Map map{own, blob.size(), false, false, true, no_chunks(), {}};
    SUBCASE("it has a chunk, and is asked for it") { map.chunks.set(0); }
    SUBCASE("it has nothing, and owes no answer") {}
    core.on_transfer(peer(9), wire::Interest{own, map.size, 1});
    core.on_transfer(peer(9), map);
    core.on_transfer(peer(9), wire::ChainPage{own, map.size, 0, Bytes(32)});
    pass(1900ms);
    CHECK(origin.offsets.empty());
    pass(200ms);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that hangs before its first word is succeeded a second later") {
    const Digest own = owned_here();
    other_asks(own);
    want(own, blob.size());
    pass(2900ms);
    CHECK(origin.offsets.empty());
    pass(400ms);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "an owner that has stood still takes no lease of a fetcher whose words are unread") {
    (void)follow_other();
    net.time = net.time + 2500ms;
    pass(100ms);
    CHECK(origin.offsets.empty());
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that has no chunk to tell of keeps its lease while one of two hears it") {
    const wire::LeaseAsk renewal{.request = 1, .subject = follow_other(), .terms = {.fence = 1, .holds = true}};
    std::function<void()> sign_of_life;
    SUBCASE("its owner") {
        sign_of_life = [&] { core.on_frame(peer(9), wire::Purpose::directory, wire::encode(renewal)); };
    }
    SUBCASE("its follower, about another blob") {
        sign_of_life = [&] { core.on_transfer(peer(9), wire::Done{Digest{}}); };
    }
    for (int second = 0; second < 3; ++second) {
        sign_of_life();
        pass(1s);
    }
    CHECK(origin.offsets.empty());
}

TEST_CASE_FIXTURE(LeaseStory, "fetchers that renew their leases and answer no request are not waited for") {
    // The first one was for 5 s and the next for 15; clients were told 503 after 8.
    const auto apart = [](const Digest& of) { return digest_of(HashAlg::sha256, as_bytes(of.str() + " apart")); };
    std::vector<Digest> held{digest};
    SUBCASE("one") {}
    SUBCASE("and those who are chosen next") { held = {digest, apart(digest), apart(apart(digest))}; }
    meet(core, 9);
    const auto wait = [&](Duration span) {
        for (; span > 0ms; span -= 100ms) {
            for (const Digest& subject : held) {
                const wire::LeaseAsk ask{.request = 1, .subject = subject, .terms = {.fence = 1, .holds = true}};
                core.on_frame(peer(9), wire::Purpose::directory, wire::encode(ask));
            }
            pass(100ms);
        }
    };
    wait(100ms);
    want(digest, blob.size());
    wait(500ms);
    other_has_first_chunk();
    wait(1900ms);
    CHECK(origin.offsets.empty());
    wait(held.size() == 1 ? 1500ms : 5s);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "who gets nothing of a fetcher that says so too takes its lease, and not a second one") {
    const Digest own = owned_here();
    const auto other_renews = [&] {
        const directory::Terms terms{.fence = 1, .holds = true, .first = 9, .yields_at = 0};
        const wire::LeaseAsk ask{.request = 1, .subject = own, .terms = terms};
        core.on_frame(peer(9), wire::Purpose::directory, wire::encode(ask));
    };
    other_renews();
    want(own, blob.size());
    pass(500ms);
    bool firewall = false;
    SUBCASE("it is behind a firewall") { firewall = true; }
    SUBCASE("it answers no request") {
        wire::Map map{own, blob.size(), false, false, true, ChunkMap(ChunkGrid(blob.size()).count()), {}};
        map.chunks.set(0);
        core.on_transfer(peer(9), wire::Interest{own, map.size, 1});
        core.on_transfer(peer(9), map);
        core.on_transfer(peer(9), wire::ChainPage{own, map.size, 0, Bytes(32)});
    }
    for (int step = 0; step < 12 && origin.offsets.empty(); ++step) {
        other_renews();
        if (firewall) core.on_data_link_down(peer(9));
        pass(300ms);
    }
    REQUIRE(origin.offsets.size() == 1);
    net.sent.clear();
    other_renews();
    const auto reply = wire::decode_directory(net.sent.at(0).second);
    CHECK(std::get<wire::LeaseReply>(reply.value()).holder == core.gossip().self().id);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that once was silent is waited for while its registry gives it nothing") {
    const Digest earlier = digest_of(HashAlg::sha256, as_bytes(std::string("earlier")));
    meet(core, 9);
    core.downloads().acquire(earlier, 100, false, peer(9), [](const Status&) {});
    pass(2500ms);
    other_asks(digest, {.fence = 1, .holds = true});
    want(digest, blob.size());
    for (int i = 0; i < 8; ++i) {
        other_asks(digest, {.fence = 1, .holds = true});
        pass(1s);
    }
    REQUIRE(core.transfer().overdue(core.now(), peer(9)));
    CHECK(origin.offsets.empty());
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that is caught at a lie is not waited for") {
    // It was for 15 s, and clients were told 503 after 8.
    other_asks(digest);
    want(digest, blob.size());
    pass(1s);
    other_has_first_chunk();
    REQUIRE(net.fetches.size() == 1);
    core.on_fetch_end(peer(9), net.fetches.front(), {transfer::ChunkOutcome::bad_link});
    CHECK(origin.offsets.empty());
    pass(2s);
    CHECK(origin.offsets.size() == 1);
}

TEST_CASE_FIXTURE(LeaseStory, "the only whole copy counts for none once its node is caught at a lie") {
    for (unsigned n = 1; n <= 9; ++n) meet(core, n);
    const Digest held = in_shard_of_others(core, digest);
    std::size_t leases_asked = 0;
    const auto owners_answer = [&] {
        for (int step = 0; step < 20; ++step) {
            for (const auto& [to, frame] : std::exchange(net.sent, {})) {
                const auto message = wire::decode_directory(frame);
                if (!message) continue;
                leases_asked += std::holds_alternative<wire::LeaseAsk>(*message) ? 1U : 0U;
                const auto* look = std::get_if<wire::Lookup>(&*message);
                if (look == nullptr) continue;
                wire::LookupReply reply{look->request, held, false, blob.size(), {{peer(9), wire::HolderKind::cache}}};
                core.on_frame(to, wire::Purpose::directory, wire::encode(reply));
            }
            pass(20ms);
        }
    };
    want(held, blob.size());
    owners_answer();
    const ChunkIndex count = ChunkGrid(blob.size()).count();
    core.on_transfer(peer(9), wire::Map{held, blob.size(), true, false, false, ChunkMap(count, true), {}});
    core.on_transfer(peer(9), wire::ChainPage{held, blob.size(), 0, Bytes((count - 1) * 32)});
    REQUIRE_FALSE(net.fetches.empty());
    CHECK(leases_asked == 0);
    core.on_fetch_end(peer(9), net.fetches.front(), {transfer::ChunkOutcome::bad_link});
    owners_answer();
    CHECK(leases_asked > 0);
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that has it all tells the owners that it renews its lease no more") {
    want(digest, blob.size());
    for (unsigned n = 1; n <= 8; ++n) meet(core, n);
    REQUIRE(renewals(false).back().holds);
    net.sent.clear();
    while (!origin.send(blob)) pass(1ms);
    pass(10ms);
    REQUIRE(ended);
    CHECK_FALSE(asked().back().holds);
}

TEST_CASE_FIXTURE(LeaseStory, "a blob that its registry does not have is not asked for there again for some seconds") {
    // Each node that waited for the lease asked in its turn.
    want(digest, blob.size());
    REQUIRE(origin.receiver != nullptr);
    origin.receiver->on_end(fail(Errc::not_found, "no such blob"));
    pass(100ms);
    want(digest, blob.size());
    REQUIRE(ended);
    CHECK(ended->error().code == Errc::not_found);
    CHECK(origin.offsets.size() == 1);
    pass(3s);
    want(digest, blob.size());
    CHECK(origin.offsets.size() == 2);
}

TEST_CASE_FIXTURE(LeaseStory, "links that failed before a node took the lease count only if neither end was away") {
    // A node that had just started again was taken for unreachable, and the registry sent the blob twice. So were all
    // by one that had been cut off, and the next fan-out took 1.8 of its bound.
    other_asks(digest);
    for (int second = 0; second < 4; ++second) {
        core.on_data_link_down(peer(9));
        pass(1s);
    }
    bool firewall = false;
    SUBCASE("it is back") { other_asks(digest); }
    SUBCASE("it is back from a cut") {
        wire::Claim suspicion{.subject = *core.gossip().find(peer(9)), .from = peer(2)};
        suspicion.subject.state = MemberState::suspect;
        core.on_frame(peer(2), wire::Purpose::gossip, wire::encode(wire::GossipMessage{wire::Updates{}, {suspicion}}));
        keep_alive(core, 9, epoch);
    }
    SUBCASE("this one is back") { hear_suspicion(core); }
    SUBCASE("it is behind a firewall") { firewall = true; }
    want(digest, blob.size());
    pass(2s);
    CHECK(origin.offsets.size() == (firewall ? 1 : 0));
}

TEST_CASE_FIXTURE(LeaseStory, "a fetcher that is back from a cut does not take its successor for unreachable") {
    // It fetched the rest beside that one.
    const Digest own = owned_here();
    want(own, blob.size());
    for (int second = 0; second < 4; ++second) {
        core.on_data_link_down(peer(9));
        keep_alive(core, 9);
        pass(1s);
    }
    const wire::LeaseAsk successor{.request = 1, .subject = own, .terms = {.fence = 5, .holds = true}};
    core.on_frame(peer(9), wire::Purpose::directory, wire::encode(successor));
    pass(1s);
    CHECK(origin.receiver == nullptr);
    CHECK(origin.offsets.size() == 1);
}
