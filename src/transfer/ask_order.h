// Which kind of request a download tries first when it has room for one more. The rules are in docs/PROTOCOL.md,
// "Transfer". A value.
#pragma once

#include <array>
#include <span>

namespace fastreg::transfer {

enum class Ask {
    trial,     // a chunk by the links of a node that dissents
    passing,   // the next one of a blob that is not kept
    offered,   // by a first source, to this node alone
    deciding,  // between two chains
    reader,    // what a reader is about to need
    rarest,    // or the first, while no neighbour downloads
    endgame,   // a second copy of one of the last
    abroad,    // of another zone and another's share, by a node that stands still
    stalled,   // of a first source that has not offered it, by a node that gets nothing else
    spare,     // of the node that fetches from a registry (fetcher_choice.h)
};

struct AskOrder {
    bool passes_through = false;  // the blob is not kept here
    bool all_asked_for = false;   // no missing chunk is open

    /// The first of these that has something to ask for sends the request.
    [[nodiscard]] std::span<const Ask> kinds() const {
        if (passes_through) return kPassing;
        if (all_asked_for) return kEnd;
        return kUsual;
    }

  private:
    // An offer before a reader: all nodes wait for that chunk, and one reader for the other. The fetcher last:
    // anybody can say that it is one, and two could turn a request away by turns.
    static constexpr std::array kUsual{
        Ask::trial, Ask::offered, Ask::deciding, Ask::reader, Ask::rarest, Ask::abroad, Ask::stalled, Ask::spare};
    // With no chunk open, looking at the offers only drops them.
    static constexpr std::array kEnd{Ask::trial, Ask::offered, Ask::endgame, Ask::spare};
    static constexpr std::array kPassing{Ask::trial, Ask::passing};
};

}  // namespace fastreg::transfer
