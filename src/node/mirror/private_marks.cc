#include "node/mirror/private_marks.h"

#include <algorithm>
#include <utility>

namespace fastreg::node {

namespace {

/// No registry has such a name, no catalog lists it, and its rows do not go with time: the bytes may be here for longer
/// than the rows of their image.
std::string repository_of(const Digest& digest) { return std::string("private@/") + digest.hex().front(); }
std::string key_of(const Digest& digest, const std::string& account) { return digest.str() + " " + account; }

}  // namespace

void PrivateMarks::leave(const std::string& account, const std::set<Digest>& blobs, Done done) {
    if (blobs.empty()) return done({});
    const auto marks = std::make_shared<Marks>(Marks{{}, blobs.size(), {}, std::move(done)});
    for (const Digest& digest : blobs) {
        core_.holders(digest, [=, this](auto, const std::vector<directory::Holder>& holders) {
            const auto is_whole = [](const auto& one) { return one.kind != directory::HolderKind::partial; };
            if (std::ranges::none_of(holders, is_whole)) {
                auto& rows = marks->changes[repository_of(digest)];
                rows.push_back({digest.str(), Bytes{}});
                rows.push_back({key_of(digest, account), Bytes{}});
            }
            if (--marks->left == 0) write(marks);
        });
    }
}

void PrivateMarks::write(const std::shared_ptr<Marks>& marks) {
    marks->left = marks->changes.size();
    if (marks->left == 0) return marks->done({});
    for (auto& [repository, rows] : marks->changes) {
        core_.write_rows(repository, std::move(rows), [marks](const Status& written) {
            if (!written) marks->all = written;
            if (--marks->left == 0) marks->done(marks->all);
        });
    }
}

// Most blobs have no mark: that question is one which readers of the same blob share.
void PrivateMarks::look(const std::string& account,
                        const Digest& digest,
                        std::function<void(Result<bool> others)> done) {
    using Rows = Result<std::vector<repo::Row>>;
    const std::string repository = repository_of(digest);
    const repo::Query any = repo::Query::one(digest.str()).in_a_hurry();
    core_.read_rows(repository, any, [=, this](const Rows& marked, bool) {
        if (!marked && marked.error().code != Errc::unavailable) return done(std::unexpected<Error>(marked.error()));
        if (!marked) return done(true);  // nobody can say that there is none
        if (marked->empty()) return done(false);
        const repo::Query two = repo::Query::prefix(key_of(digest, {}), {}, 2);  // of two one is another's
        core_.read_rows(repository, two, [=](const Rows& accounts, bool) {
            const auto is_other = [&](const repo::Row& row) { return row.key != key_of(digest, account); };
            done(!accounts || std::ranges::any_of(*accounts, is_other));
        });
    });
}

}  // namespace fastreg::node
