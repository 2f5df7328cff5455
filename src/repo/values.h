// Keys and values of the rows of a repository. A value is a msgpack map (see wire/pack.h); fields may
// be added. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/digest.h"
#include "base/result.h"
#include "wire/repo.h"

namespace fastreg::repo {

inline constexpr std::string_view kTagPrefix = "t/";
inline constexpr std::string_view kManifestPrefix = "m/";
inline constexpr std::string_view kBlobPrefix = "b/";
/// Written with each delete, and never deleted: the name stays the mesh's when the tombstones have gone. No value. It
/// sorts behind all other keys.
inline constexpr std::string_view kNameKey = "~name";

[[nodiscard]] std::string tag_key(std::string_view tag);
[[nodiscard]] std::string manifest_key(const Digest& digest);
[[nodiscard]] std::string blob_key(const Digest& digest);
/// The text behind the prefix, or nothing when the key has another one.
[[nodiscard]] std::optional<std::string_view> tag_of(std::string_view key);
[[nodiscard]] std::optional<Digest> manifest_of(std::string_view key);
[[nodiscard]] std::optional<Digest> blob_of(std::string_view key);

/// In front of a repository that is pushed to and begins like a registry's host (registry/names.h).
inline constexpr char kOwnMark = '_';
/// Rows of a registry that is mirrored: its host stands in front, as it does of no repository that is pushed to.
[[nodiscard]] bool is_mirrored(std::string_view repository);

/// Whether a repository with these first rows has no tag, manifest or blob.
[[nodiscard]] inline bool is_empty(const std::vector<wire::Row>& first_rows) {
    return first_rows.empty() || first_rows.front().key == kNameKey;
}

/// What a tag points at.
struct TagValue {
    Digest manifest;
    bool operator==(const TagValue&) const = default;
    [[nodiscard]] Bytes encode() const;
    [[nodiscard]] static Result<TagValue> decode(ByteView bytes);
};

/// The key of the manifest that a tag's row points at; nothing for other rows and for a deleted tag.
[[nodiscard]] std::optional<std::string> manifest_key_of(const wire::Row& row);

/// A manifest that this repository has. Texts: 255 bytes at most.
struct ManifestValue {
    std::string media_type;
    std::uint64_t size = 0;
    std::optional<Digest> subject;
    std::string artifact_type;
    /// JSON object of the manifest's annotations as pushed, for the referrers list; dropped when the
    /// value would pass kRowValueMax.
    std::string annotations;
    /// The blobs that it names, so that nobody has to read it to know; nothing: not said, read it. Left out where
    /// they are more than kPartsMax.
    std::optional<std::vector<Digest>> blobs = std::nullopt;
    static constexpr std::size_t kPartsMax = 48;
    /// Instead, of up to kMarksMax blobs: the first kMarkSize hex digits of each, one after the other. That is enough
    /// to find their links. Left out where a referrer needs the room for its annotations.
    std::string marks = {};
    static constexpr std::size_t kMarksMax = 300;
    static constexpr std::size_t kMarkSize = 10;
    /// Sets `blobs` or `marks`, whichever has room for these.
    void name_blobs(std::vector<Digest> all);
    bool operator==(const ManifestValue&) const = default;
    [[nodiscard]] Bytes encode() const;
    [[nodiscard]] static Result<ManifestValue> decode(ByteView bytes);
};

/// "The blob is in this repository": the right to read it by this name.
struct BlobLinkValue {
    enum class Origin : std::uint8_t {
        pushed = 1,
        upstream_public = 2,   // an upstream gave it to anybody
        upstream_private = 3,  // an upstream gave it under `scope` only
    };
    std::uint64_t size = 0;
    Origin origin = Origin::pushed;
    std::string scope;  // of the credential, 255 bytes at most
    /// The manifest that was pushed last of those that name the blob; none: the blob was pushed or mounted since, or
    /// no manifest named it yet. The link goes with that manifest, unless another one needs it.
    std::optional<Digest> manifest = std::nullopt;
    bool operator==(const BlobLinkValue&) const = default;
    [[nodiscard]] Bytes encode() const;
    [[nodiscard]] static Result<BlobLinkValue> decode(ByteView bytes);
};

}  // namespace fastreg::repo
