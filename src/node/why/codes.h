// The codes of `fastreg why`: what scripts look for, so none changes its name or its meaning. docs/OPERATIONS.md
// ("Why") has a row for each, with what to do and the test that produces it; tools/check-why compares.
#pragma once

#include <string_view>

namespace fastreg::node::cause {

using Code = std::string_view;

// This node.
inline constexpr Code kNotReady = "node_not_ready";
inline constexpr Code kStopping = "node_stopping";
inline constexpr Code kDraining = "node_draining";
inline constexpr Code kAlone = "node_alone";
inline constexpr Code kCutOff = "node_cut_off";
inline constexpr Code kMembersAway = "members_away";
inline constexpr Code kWarning = "node_warning";
inline constexpr Code kClocksApart = "clocks_apart";
inline constexpr Code kDownloadsFull = "downloads_full";
inline constexpr Code kPoolEmpty = "receive_pool_empty";

// It is here.
inline constexpr Code kWhole = "whole_here";
inline constexpr Code kUnverified = "not_verified_yet";
inline constexpr Code kUnsynced = "not_synced_yet";
inline constexpr Code kPushed = "pushed_by_client";
inline constexpr Code kPulled = "pulled_from_peers";
inline constexpr Code kFetched = "fetched_from_registry";
inline constexpr Code kSourceForgotten = "source_not_known";
inline constexpr Code kHealed = "healed";
inline constexpr Code kHome = "home_here";
inline constexpr Code kKeptPush = "kept_as_push";
inline constexpr Code kPinned = "pinned";
inline constexpr Code kCached = "cached_copy";
inline constexpr Code kInUse = "in_use";
inline constexpr Code kHandedOff = "handed_off";
inline constexpr Code kCopiesWait = "copies_wait";
inline constexpr Code kTooFewCopies = "too_few_copies";

// It is on its way.
inline constexpr Code kDownloading = "downloading";
inline constexpr Code kSizeNotAgreed = "size_not_agreed";
inline constexpr Code kNoSource = "no_source_answers";
inline constexpr Code kPeerSilent = "peer_silent";
inline constexpr Code kPeerSlow = "peer_slow";
inline constexpr Code kPeerBusy = "peer_busy";
inline constexpr Code kPeerHasNot = "peer_has_it_not";
inline constexpr Code kPeerUnreachable = "peer_unreachable";
inline constexpr Code kPeerQuarantined = "peer_quarantined";
inline constexpr Code kDiskWaits = "disk_waits";
inline constexpr Code kHeldToRate = "held_to_rate";
inline constexpr Code kFetchedByOther = "fetched_by_other";
inline constexpr Code kRegistryQueue = "registry_queue";

// It is not here.
inline constexpr Code kElsewhere = "held_elsewhere";
inline constexpr Code kNobody = "nobody_holds_it";
inline constexpr Code kDirectorySilent = "directory_silent";
inline constexpr Code kDirectoryCopying = "directory_copying";
inline constexpr Code kHoldersAway = "holders_away";
inline constexpr Code kPartLeft = "part_left";
inline constexpr Code kPullFailed = "last_pull_failed";
inline constexpr Code kRegistryFailed = "registry_failed";
inline constexpr Code kNoRoom = "no_room";
inline constexpr Code kEvicted = "evicted";
inline constexpr Code kCollected = "collected";
inline constexpr Code kBadBytes = "bad_bytes";
inline constexpr Code kFileMissing = "file_missing";
inline constexpr Code kFileUnreadable = "file_unreadable";
inline constexpr Code kSyncFailed = "sync_failed";
inline constexpr Code kHomeWithoutBytes = "home_without_bytes";
inline constexpr Code kSizesDiffer = "sizes_differ";
inline constexpr Code kUnsupportedDigest = "digest_not_supported";

// A reference.
inline constexpr Code kOwnersSilent = "owners_unreachable";
inline constexpr Code kRepositoryUnknown = "repository_unknown";
inline constexpr Code kTagUnknown = "tag_unknown";
inline constexpr Code kTagDeleted = "tag_deleted";
inline constexpr Code kTagNames = "tag_names_manifest";
inline constexpr Code kTagDangles = "tag_without_manifest";
inline constexpr Code kLinked = "linked_here";
inline constexpr Code kNotLinked = "not_linked";
inline constexpr Code kLinkDeleted = "link_deleted";
inline constexpr Code kChangeFailed = "last_change_failed";
inline constexpr Code kManifestUnread = "manifest_unread";
inline constexpr Code kImageWhole = "image_whole_here";
inline constexpr Code kPartsElsewhere = "parts_elsewhere";
inline constexpr Code kPartsComing = "parts_coming";
inline constexpr Code kPreheatRuns = "preheat_runs";
inline constexpr Code kPartMissing = "part_missing";
inline constexpr Code kPartNotLinked = "part_not_linked";

}  // namespace fastreg::node::cause
