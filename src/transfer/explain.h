// What the transfer core knows of why a download is where it is: whom it asked, what they said, what it waits for.
// Values, for `fastreg why` and for who decides whether a registry is asked as well.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/digest.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/road.h"

namespace fastreg::transfer {

/// The last word of a node that was asked for a blob.
enum class Said : std::uint8_t {
    not_asked,   // a holder by the directory's word that was not dialled yet
    waited_for,  // asked, and there is still time to answer
    answers,     // it named the chunks it has, and gives them
    busy,        // all its upload slots, or all its places for neighbours, are taken
    not_here,    // it does not have the blob, whatever the directory says
    no_answer,   // it took the question and said nothing within 3 s
    link_lost,   // no connection to it could be made, or it broke
    ended,       // it let this node go: it gives nothing of this blob at present
    refused,     // this node asks it no more: what it sent or claimed does not hold
};
[[nodiscard]] std::string_view name_of(Said said);

struct PeerSaid {
    NodeId node;
    Said said = Said::not_asked;
    Instant busy_at{};  // when it said so last
};

struct PeerView {
    NodeId node;
    Said said = Said::not_asked;
    std::uint64_t chunks = 0;  // it has, as it says
    bool complete = false;
    std::size_t asked = 0;     // chunks of this blob that are outstanding there
    Duration silent{};         // no byte on outstanding chunks of any blob for so long; 0 when it moves
    Duration chunk_takes{};    // from request to last byte, of late and of any blob; 0 before the first
    Duration busy_ago{};       // with Said::busy: since it said so
    bool neighbour = false;
    std::uint64_t ahead = 0;   // of its chunks, those that this node lacks
    bool downloaded = false;   // beside this node; it may be complete by now
    bool far = false;          // a neighbour in another zone
};

/// Of the chunks that readers wait for, the first; else the one asked for longest ago, or the first that is missing.
struct AwaitedChunk {
    ChunkIndex chunk = 0;
    std::vector<NodeId> asked_of;  // those it is under way from, or was; none: nobody was asked yet
    Duration asked{};              // since the first of them was
    bool by_reader = true;
};

/// One download, as of now.
struct DownloadView {
    std::optional<std::uint64_t> size;
    std::uint64_t chunks = 0;  // in all; 0 while the size is not known
    std::uint64_t have = 0;
    std::uint64_t came = 0;    // bytes, in this run: without those that an earlier one left
    std::uint64_t under_way = 0;  // bytes that have come of chunks which are not stored yet
    bool opened = false;       // the partial file is there
    Instant since;
    Instant last_chunk = Instant::never();  // never(): none was stored in this run
    double bytes_per_second = 0;            // of the last seconds; 0 when it stands still
    bool just_begun = false;                // too little has come for that to say anything
    std::size_t asked = 0;                  // chunks outstanding at peers
    std::size_t landed = 0;                 // chunks whose bytes are all here, and that wait for the disk
    Duration without_source{};              // no progress and no usable source for so long
    Duration patience{};                    // it is given up when that comes to so much, unless it is jammed then
    bool jammed = false;                    // see jam.h
    std::optional<AwaitedChunk> awaited;
    std::map<NodeId, std::uint64_t> size_claims;  // while the size is not known
    std::vector<PeerView> peers;            // neighbours first, all of them; of the others some
};

/// A node that is asked for nothing for a while, because of what it sent or claimed.
struct Quarantine {
    NodeId node;
    Instant until;
    Digest digest;    // of the blob it was about
    std::string why;  // at most kWhyMax bytes
};
inline constexpr std::size_t kWhyMax = 128;

/// Bytes a second over about the last two seconds, or the last four chunks when those took longer: sums that decay.
/// Bytes count when their chunk ends, so it holds from one chunk to the next. A value inside the core.
class Rate {
  public:
    void add(Instant now, std::uint64_t bytes);
    /// 0 when nothing has come for several times as long as is usual.
    [[nodiscard]] double per_second(Instant now) const;
    /// One chunk has come at most, or a few at once.
    [[nodiscard]] bool just_begun() const;

  private:
    double bytes_ = 0;
    double chunks_ = 0;
    double seconds_ = 0;
    Instant at_{};
};

}  // namespace fastreg::transfer
