// The files of blobs that are here: opened for clients and peers, and read back when somebody doubts them.
#include <algorithm>

#include "base/log.h"
#include "node/downloads/downloads.h"

namespace fastreg::node {

namespace {

constexpr Duration kDoubtAgain = 600s;   // a peer's word
constexpr Duration kSuspectAgain = 30s;  // of who met an error of this node's own disk, or says so
constexpr Duration kRetryWithin = 360s;  // a kubelet waits five minutes at most before it pulls again
constexpr Duration kRetriedAgain = 1h;
constexpr std::size_t kDoubtsMax = 16;

}  // namespace

void Downloads::open(const Digest& digest, std::function<void(Result<std::shared_ptr<store::File>>)> done) {
    if (auto file = file_on_its_way(digest)) return done(std::move(file));
    // Anew each time: a file that is kept open would hide that its name is gone.
    parts_.store.open_whole(digest, [this, digest, done = std::move(done)](Result<std::shared_ptr<store::File>> file) {
        if (file) {
            parts_.store.touch(digest);
            return done(std::move(file));
        }
        parts_.store.check_file(digest, [digest, error = file.error(), done](bool here) {
            if (here) {
                done(std::unexpected<Error>(error));
            } else {
                done(fail(Errc::not_found, digest.str() + " is not here any more"));
            }
        });
    });
}

std::shared_ptr<store::File> Downloads::file_on_its_way(const Digest& digest) const {
    if (parts_.store.find(digest)) return nullptr;  // it came whole by another way, and this file has holes
    const auto at = downloads_.find(digest);
    const bool has_file = at != downloads_.end() && at->second.partial && !at->second.passing;
    return has_file ? at->second.partial->file() : nullptr;
}

/// Of what is open already. One fstat at every use against a body that ends too early: a file may be cut at any time.
std::shared_ptr<store::File> Downloads::open_file(const Digest& digest) {
    if (auto file = file_on_its_way(digest)) return file;
    const auto info = parts_.store.find(digest);
    const auto* kept = open_files_.find(digest);
    if (!info || kept == nullptr) return nullptr;
    const auto size = (*kept)->size();
    return size && *size == info->size ? *kept : nullptr;
}

void Downloads::serve(const transfer::ServeChunk& action) {
    first_hand_.taken(action.digest);
    const Download* const download = find(action.digest);
    if (download != nullptr && download->memory && !parts_.store.find(action.digest)) {
        // The chunk may have waited for its turn while the blob moved to another file.
        if (download->partial && !download->partial->map().has(action.chunk)) return refuse(action);
        if (download->left_on_disk) return send(action, download->left_on_disk);
    }
    if (auto file = open_file(action.digest)) return send(action, std::move(file));
    const auto [waiting, is_first] = opening_.try_emplace(action.digest);
    waiting->second.chunks.push_back(action);
    if (!is_first) return;
    const Digest digest = action.digest;
    parts_.store.open_whole(digest, [this, digest](const Result<std::shared_ptr<store::File>>& file) {
        const Opening opened = std::move(opening_.extract(digest).mapped());
        if (opened.withdrawn) {  // the file may be the old one, under a digest that has come again
            for (const auto& chunk : opened.chunks) serve(chunk);
            return parts_.drain();
        }
        if (file) {
            open_files_.put(digest, *file);
            parts_.store.touch(digest);
        }
        for (const auto& chunk : opened.chunks) file ? send(chunk, *file) : refuse(chunk);
        if (!file) parts_.store.check_file(digest, [](bool) {});
        parts_.drain();
    });
}

void Downloads::cancel_serve(const transfer::CancelServe& action) {
    for (auto& [digest, waiting] : opening_) {
        const auto is_it = [&](const auto& chunk) { return chunk.to == action.to && chunk.request == action.request; };
        if (std::erase_if(waiting.chunks, is_it) > 0) return;
    }
    parts_.net.cancel_serve(action.to, action.request);
}

void Downloads::send(const transfer::ServeChunk& action, std::shared_ptr<store::File> file) {
    parts_.net.serve(Serve{action.to, action.request, action.digest, std::move(file), action.offset, action.length,
                           action.urgent, action.window_rate});
}

void Downloads::refuse(const transfer::ServeChunk& action) {
    const Endpoint address = parts_.transfer_address(action.to);
    if (!address.empty()) {
        parts_.net.send_data(action.to, address, wire::NotHere{action.request, action.digest, false});
    }
    parts_.transfer.on_served(parts_.now(), action.to, action.request, false, parts_.transfer_out);
}

void Downloads::need_chain(const transfer::NeedChain& action) {
    parts_.store.chain_of(action.digest, [this, digest = action.digest](Result<Chain> chain) {
        parts_.transfer.on_chain(parts_.now(), digest, std::move(chain), parts_.transfer_out);
        parts_.drain();
    });
}

void Downloads::suspect(const Digest& digest) {
    parts_.store.check_file(digest, [this, digest](bool here) {
        if (here && is_new_word(suspected_, digest, kSuspectAgain)) read_back(digest);
    });
}

void Downloads::asked_whole(const Digest& digest, std::string_view host) {
    if (!parts_.store.find(digest)) return;
    const std::string who = std::string(as_text(digest.bytes())).append(host);
    const Instant* before = asked_whole_.find(who);
    const bool retries = before != nullptr && parts_.now() < *before + kRetryWithin;
    asked_whole_.put(who, parts_.now());
    // Places are left for the word of peers, which is more than a guess.
    if (retries && doubts_.size() < kDoubtsMax / 2 && is_new_word(asked_again_, digest, kRetriedAgain)) {
        read_back(digest);
    }
}

/// Whoever says it how often, a blob is not read again and again.
bool Downloads::is_new_word(Recent<Digest, Instant>& said, const Digest& digest, Duration again) const {
    const Instant now = parts_.now();
    const Instant* before = said.find(digest);
    if (before != nullptr && now < *before + again) return false;
    said.put(digest, now);
    return true;
}

void Downloads::doubted(const Digest& digest, NodeId by) {
    parts_.net.forget_chunks(digest);
    if (doubts_.size() >= kDoubtsMax || !is_new_word(doubted_, digest, kDoubtAgain)) return;
    log::warn("blob.doubted", {{"digest", digest.brief()}, {"by", by.brief()}, {"do", "it is read back now"}});
    read_back(digest);
}

/// One at a time: a disk that fails has many of them.
void Downloads::read_back(const Digest& digest) {
    if (std::ranges::count(doubts_, digest) > 0) return;
    doubts_.push_back(digest);
    if (doubts_.size() == 1) read_back_next();
}

void Downloads::read_back_next() {
    verify(doubts_.front(), [this](const Result<store::VerifyReport>&) {
        doubts_.pop_front();
        if (!doubts_.empty()) read_back_next();
    });
}

void Downloads::verify(const Digest& digest, OnVerified done) {
    auto [at, is_new] = verifying_.try_emplace(digest);
    at->second.push_back(std::move(done));
    if (!is_new) return;
    parts_.store.verify(digest, [this, digest](const Result<store::VerifyReport>& report) {
        const auto waiting = verifying_.extract(digest);
        for (const auto& told : waiting.mapped()) told(report);
        parts_.drain();
    });
}

void Downloads::on_withdrawn(const Digest& digest) {
    open_files_.erase(digest);
    doubted_.erase(digest);
    suspected_.erase(digest);
    if (const auto opening = opening_.find(digest); opening != opening_.end()) opening->second.withdrawn = true;
}

}  // namespace fastreg::node
