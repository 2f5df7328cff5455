// Links that manifests have lost in a split (repo::Severed) are written anew.
#include "base/log.h"
#include "node/core/core.h"
#include "repo/values.h"

namespace fastreg::node {

namespace {

constexpr Duration kRelinkAfter = 2s;  // the rest of a delete may still be on its way
constexpr Duration kRelinkAgain = 60s;  // of a blob that nobody had
constexpr std::size_t kRelinksMax = 64;
constexpr int kTakeBackTries = 10;  // kRelinkAgain apart

}  // namespace

void Core::relink_soon() {
    if (relink_due_ || parts_.repo.severed().empty()) return;
    relink_due_ = true;
    later(kRelinkAfter, [this] {
        relink_due_ = false;
        std::size_t begun = 0;
        for (const auto& severed : parts_.repo.severed()) {
            const Instant* in_vain = relinked_in_vain_.find(severed.blob);
            if (in_vain != nullptr && parts_.now() < *in_vain + kRelinkAgain) continue;
            if (++begun > kRelinksMax) break;
            relink(severed);
        }
        relink_soon();
    });
}

/// This node may just not have heard that the manifest is deleted, and it may be deleted meanwhile by somebody who sees
/// no link to release: a quorum is asked before and after.
void Core::relink(const repo::Severed& severed) {
    ask_for_manifest(severed, [this, severed](const Result<bool>& there) {
        if (!there.value_or(false)) return;
        holders(severed.blob, [this, severed](std::optional<std::uint64_t> size, const auto&) {
            size ? write_link(severed, *size) : relinked_in_vain_.put(severed.blob, parts_.now());
        });
    });
}

void Core::write_link(const repo::Severed& severed, std::uint64_t size) {
    repo::BlobLinkValue link;
    link.size = size;
    link.manifest = severed.manifest;
    const repo::Change change{repo::blob_key(severed.blob), link.encode(), severed.released};
    write_rows(severed.repository, {change}, [this, severed](const Status& written) {
        if (written) log::info("blob.relinked", {{"repo", severed.repository}, {"digest", severed.blob.brief()}});
        take_link_back_if_needless(severed, kTakeBackTries);  // a write that failed may be on an owner
    });
}

void Core::take_link_back_if_needless(const repo::Severed& severed, int tries) {
    const auto again = [this, severed, tries] {
        if (tries > 1) later(kRelinkAgain, [this, severed, tries] { take_link_back_if_needless(severed, tries - 1); });
    };
    ask_for_manifest(severed, [this, severed, again](const Result<bool>& there) {
        if (!there) return again();
        if (*there) return;
        const repo::Change change{repo::blob_key(severed.blob), std::nullopt, severed.released + 1};
        write_rows(severed.repository, {change}, [again](const Status& written) {
            if (!written) again();
        });
    });
}

void Core::ask_for_manifest(const repo::Severed& severed, std::function<void(Result<bool> there)> then) {
    read_rows(severed.repository,
              repo::Query::one(repo::manifest_key(severed.manifest)),
              [then = std::move(then)](const Result<std::vector<repo::Row>>& rows, bool) {
                  if (!rows) return then(std::unexpected<Error>(rows.error()));
                  then(!rows->empty());
              });
}

}  // namespace fastreg::node
