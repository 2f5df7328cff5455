// Blobs: who holds them, which chunk comes and goes, and what the mesh is told when one arrives or is lost.
#include "base/log.h"
#include "node/core/core.h"
#include "wire/directory.h"

namespace fastreg::node {

namespace {

Happened happened(store::WithdrawReason reason) {
    switch (reason) {
        case store::WithdrawReason::bad_bytes: return Happened::bad_bytes;
        case store::WithdrawReason::unreadable: return Happened::file_unreadable;
        case store::WithdrawReason::sync_failed: return Happened::sync_failed;
        case store::WithdrawReason::missing: return Happened::file_missing;
        case store::WithdrawReason::evicted: break;
    }
    return Happened::evicted;
}

}  // namespace

void Core::act(directory::Action& action) {
    if (auto* send = std::get_if<directory::Send>(&action)) {
        if (!parts_.send_directory(send->to, wire::encode(send->message))) {
            parts_.directory.on_unreachable(parts_.now(), send->to, parts_.directory_out);
        }
    } else if (const auto* found = std::get_if<directory::Found>(&action)) {
        note_holders(*found);
        if (const auto ask = asks_.find(found->id); ask != asks_.end()) {
            const auto answer = std::move(ask->second);
            asks_.erase(ask);
            answer(*found);
            return;
        }
        downloads_.on_found(*found);
        homes_.on_found(*found);
    } else if (const auto* failed = std::get_if<directory::LookupFailed>(&action)) {
        if (const auto ask = asks_.find(failed->id); ask != asks_.end()) {
            const auto answer = std::move(ask->second);
            asks_.erase(ask);
            answer(std::unexpected<Error>(failed->why));
            return;
        }
        downloads_.on_lookup_failed(*failed);
        homes_.on_lookup_failed(*failed);
    } else if (const auto* lease = std::get_if<directory::LeaseSaid>(&action)) {
        const auto ask = leases_.extract(lease->id);
        if (ask.empty()) return downloads_.first_hand().on_lease(*lease);
        ask.mapped()(*lease);
    }
}

/// A directory forgets who died at once; who asks why a blob cannot be had wants to know who had it.
void Core::note_holders(const directory::Found& found) {
    Event heard{.what = Happened::held_by};
    for (const auto& holder : found.holders) {
        if (holder.kind != directory::HolderKind::partial) heard.nodes.push_back(holder.node);
    }
    if (!heard.nodes.empty()) parts_.note(found.digest, std::move(heard));
}

void Core::act(transfer::Action& action) {
    namespace t = transfer;
    if (auto* send = std::get_if<t::Send>(&action)) {
        const Endpoint address = parts_.transfer_address(send->to);
        if (address.empty()) {
            parts_.transfer.on_link_down(parts_.now(), send->to, parts_.transfer_out);
        } else {
            parts_.net.send_data(send->to, address, std::move(send->message));
        }
    } else if (const auto* fetch = std::get_if<t::FetchChunk>(&action)) {
        downloads_.fetch(*fetch);
    } else if (const auto* cancel = std::get_if<t::CancelFetch>(&action)) {
        parts_.net.cancel_fetch(cancel->from, cancel->request);
    } else if (const auto* discard = std::get_if<t::DiscardFetch>(&action)) {
        parts_.net.discard_fetch(discard->request);
    } else if (const auto* serve = std::get_if<t::ServeChunk>(&action)) {
        downloads_.serve(*serve);
    } else if (const auto* stop = std::get_if<t::CancelServe>(&action)) {
        downloads_.cancel_serve(*stop);
    } else if (const auto* ask = std::get_if<t::LookUp>(&action)) {
        downloads_.look_up(*ask);
    } else if (const auto* open = std::get_if<t::OpenPartial>(&action)) {
        downloads_.open_partial(*open);
    } else if (const auto* chain = std::get_if<t::NeedChain>(&action)) {
        downloads_.need_chain(*chain);
    } else if (const auto* have = std::get_if<t::Have>(&action)) {
        downloads_.have(have->digest, have->chunk);
    } else if (const auto* wrong = std::get_if<t::Unverify>(&action)) {
        downloads_.unverify(*wrong);
    } else if (const auto* progress = std::get_if<t::Progress>(&action)) {
        downloads_.have(progress->digest, std::nullopt);
    } else if (const auto* full = std::get_if<t::NoRoom>(&action)) {
        downloads_.no_room(*full);
    } else if (const auto* gone = std::get_if<t::LetGo>(&action)) {
        downloads_.let_go(*gone);
    } else if (const auto* completed = std::get_if<t::Completed>(&action)) {
        downloads_.completed(*completed);
    } else if (const auto* failed = std::get_if<t::Failed>(&action)) {
        downloads_.failed(*failed);
    } else if (const auto* blame = std::get_if<t::Blame>(&action)) {
        if (Meters* meters = parts_.options.meters) meters->peers_blamed.add();
        log::warn("peer.blamed", {{"peer", blame->node.brief()},
                                  {"digest", blame->digest.brief()},
                                  {"why", blame->why}});
    } else if (const auto* hint = std::get_if<t::WrongHint>(&action)) {
        downloads_.on_wrong_hint(*hint);
    } else if (const auto* doubted = std::get_if<t::Doubted>(&action)) {
        downloads_.doubted(doubted->digest, doubted->by);
    } else if (const auto* drop = std::get_if<t::DropLink>(&action)) {
        parts_.net.drop_data(drop->node, drop->why);
        downloads_.first_hand().on_silent(drop->node);
    }
}

void Core::came_whole(const Digest& digest, std::uint64_t size) {
    const auto info = parts_.store.find(digest);  // who pushes it next asks for its homes, maybe at another node
    const auto kind = info && info->home ? directory::HolderKind::home : directory::HolderKind::cache;
    parts_.directory.on_have(parts_.now(), digest, size, kind, parts_.directory_out);
    parts_.transfer.on_complete_blob(parts_.now(), digest, size, parts_.transfer_out);
    downloads_.came_whole(digest);
}

void Core::on_pushed(const Digest& digest, std::uint64_t size, std::string client) {
    parts_.note(digest, {.what = Happened::pushed, .bytes = size, .text = std::move(client)});
    came_whole(digest, size);
    // Copying starts now; the manifest's push waits for the end of it.
    homes_.ensure(digest, size, parts_.now() + 600s, [](const Copies&) {});
    drain();
}

void Core::holders(const Digest& digest, HoldersAnswer answer) {
    ask_directory(digest, [answer = std::move(answer)](const Result<directory::Found>& found) {
        if (found) return answer(found->size, found->holders);
        answer({}, {});
    });
}

void Core::ask_directory(const Digest& digest, FoundAnswer answer) {
    const directory::LookupId id = next_ask_++;
    asks_.emplace(id, std::move(answer));
    parts_.directory.look_up(parts_.now(), id, digest, directory::Intent::ask, parts_.directory_out);
    drain();
}

void Core::ask_lease(const Digest& subject, const directory::Terms& terms, LeaseAnswer answer) {
    const directory::LookupId id = next_ask_++;
    leases_.emplace(id, std::move(answer));
    parts_.directory.ask_lease(parts_.now(), id, subject, terms, parts_.directory_out);
    drain();
}

void Core::give_back_lease(const Digest& subject, directory::Word word, const directory::Terms& terms) {
    parts_.directory.give_back_lease(parts_.now(), subject, terms, word, parts_.directory_out);
    drain();
}

void Core::on_mirrored(const Digest& digest, std::uint64_t size) {
    parts_.note(digest, {.what = Happened::mirrored, .bytes = size});
    came_whole(digest, size);
    drain();
}

void Core::touch(const Digest& digest, std::uint64_t size, std::function<void(bool)> done) {
    const auto info = parts_.store.find(digest);
    const bool here = info && info->home && info->verified;
    if (here) gc_.touched(digest);
    touches_.touch(digest, size, here, [this, digest, size, done = std::move(done)](bool stamped) {
        if (stamped || !parts_.store.find(digest)) return done(stamped);
        // A copy that is nobody's home yet: it becomes one.
        homes_.ensure(digest, size, parts_.now() + 2s, [done](const Copies& copies) { done(copies.kept > 0); });
        drain();
    });
    drain();
}

void Core::on_collected(const Digest& digest, std::uint64_t size) {
    parts_.note(digest, {.what = Happened::collected, .bytes = size});
    handoff_.forget(digest);
    homes_.forget(digest);
    downloads_.on_withdrawn(digest);
    parts_.directory.on_gone(parts_.now(), digest, parts_.directory_out);
    parts_.transfer.on_blob_gone(parts_.now(), digest, parts_.transfer_out);
    drain();
}

void Core::on_ended(const Digest& digest) {
    if (parts_.store.find(digest)) return;
    handoff_.forget(digest);
    homes_.forget(digest);
    drain();
}

void Core::on_withdrawn(const Digest& digest, const store::BlobInfo& info, store::WithdrawReason reason) {
    if (reason == store::WithdrawReason::evicted) {
        if (Meters* meters = parts_.options.meters) meters->evicted(info.size);
    } else {
        log::error("blob.withdrawn", {{"digest", digest.brief()},
                                      {"why", name_of(reason)},
                                      {"bytes", info.size},
                                      {"do", info.home ? "a copy is fetched from a peer" : "none"}});
    }
    parts_.note(digest, {.what = happened(reason), .bytes = info.size});
    downloads_.on_withdrawn(digest);
    parts_.directory.on_gone(parts_.now(), digest, parts_.directory_out);
    parts_.transfer.on_blob_gone(parts_.now(), digest, parts_.transfer_out);
    if (info.home) homes_.restore(digest, info.size);
    drain();
}

/// Not while a peer is sent chunks of it, or it is about to become a home here.
bool Core::may_evict(const Digest& digest) {
    if (parts_.transfer.serving(digest) || homes_.wants(digest)) return false;
    downloads_.on_withdrawn(digest);  // a file that is kept open for the next peer
    return true;
}

std::optional<std::uint64_t> Core::complete_size(const Digest& digest) const {
    const auto info = parts_.store.find(digest);
    if (!info || !info->verified) return std::nullopt;
    return info->size;
}

}  // namespace fastreg::node
