// Manifests that have lost the link of a blob to a delete that did not see them (repo/types.h, Severed).
#include <algorithm>

#include "repo/mesh.h"
#include "repo/replica.h"
#include "repo/values.h"

namespace fastreg::repo {

namespace {

bool is_released(const Row* link) { return link != nullptr && link->tombstone && link->writer == kReleased; }

}  // namespace

std::vector<Digest> Replica::marked_by(const std::string& repository, std::string_view marks) const {
    std::vector<Digest> blobs;
    const auto& rows = shards_.find(shard_of_name(repository))->rows;
    for (; !marks.empty(); marks.remove_prefix(ManifestValue::kMarkSize)) {
        for (const HashAlg alg : {HashAlg::sha256, HashAlg::sha512}) {
            std::string start(kBlobPrefix);
            start.append(name_of(alg)).append(":").append(marks.substr(0, ManifestValue::kMarkSize));
            auto it = rows.lower_bound(Key{repository, start});
            for (; it != rows.end() && it->first.first == repository && it->first.second.starts_with(start); ++it) {
                if (const auto blob = blob_of(it->first.second)) blobs.push_back(*blob);
            }
        }
    }
    return blobs;
}

void Replica::look_at_manifest(const Row& row, const std::set<Digest>* only) {
    const auto manifest = row.tombstone || is_mirrored(row.repository) ? std::nullopt : manifest_of(row.key);
    if (!manifest) return;
    auto value = ManifestValue::decode(row.value);
    if (!value) return;
    const auto may_be_marked = [&](const Digest& blob) {
        return value->marks.find(blob.hex().substr(0, ManifestValue::kMarkSize)) != std::string::npos;
    };
    if (!value->blobs && only != nullptr && std::ranges::none_of(*only, may_be_marked)) return;
    if (!value->blobs) value->blobs = marked_by(row.repository, value->marks);
    for (const Digest& blob : *value->blobs) {
        if (only != nullptr && !only->contains(blob)) continue;
        const Row* link = find({row.repository, blob_key(blob)});
        if (is_released(link)) severed_[{blob, row.repository}] = {row.repository, *manifest, blob, link->hlc};
    }
}

void Replica::look_for_severed(const std::vector<Key>& keys) {
    std::map<std::string, std::set<Digest>> released;  // by repository
    for (const Key& key : keys) {
        const Row* row = find(key);
        look_at_manifest(*row);
        if (const auto blob = blob_of(key.second); blob && is_released(row)) released[key.first].insert(*blob);
        const auto gone = row->tombstone ? manifest_of(key.second) : std::nullopt;
        if (!gone) continue;
        for (const auto& [place, one] : severed_) {  // another manifest may need them, too
            if (one.manifest == *gone && one.repository == key.first) released[key.first].insert(one.blob);
        }
    }
    // Once for a delete that releases something, which has read all these rows itself.
    for (const auto& [repository, blobs] : released) {
        const auto& rows = shards_.find(shard_of_name(repository))->rows;
        auto it = rows.lower_bound(Key{repository, kManifestPrefix});
        for (; it != rows.end() && it->first.first == repository && it->first.second.starts_with(kManifestPrefix);
             ++it) {
            look_at_manifest(it->second, &blobs);
        }
    }
}

std::vector<Severed> Replica::severed() {
    std::erase_if(severed_, [this](const auto& entry) {
        const Severed& one = entry.second;
        const Row* manifest = find({one.repository, manifest_key(one.manifest)});
        return manifest == nullptr || manifest->tombstone || !is_released(find({one.repository, blob_key(one.blob)}));
    });
    std::vector<Severed> all;
    for (const auto& [key, one] : severed_) all.push_back(one);
    return all;
}

bool Replica::linked(const Digest& digest) const {
    const auto cut = severed_.lower_bound({digest, {}});
    return links_.contains(digest) || (cut != severed_.end() && cut->first.first == digest);
}

}  // namespace fastreg::repo
