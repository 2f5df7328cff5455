// Which downloaders of a large zone fetch from other zones. Each hears of a hundred others only, so by their ids a
// chunk would have one fetcher for every hundred. But the directory tells each one of those that came before it, and
// their number is a place in line that few others have: the first 16 are the gateways of the zone, one in each lane
// of ZoneShare. docs/decisions/0043-gateways-of-a-large-zone.md. A value.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace fastreg::transfer {

class ZonePlace {
  public:
    static constexpr std::size_t kGateways = 16;

    /// A look-up has named so many downloaders of the own zone; the first one counts. `lot`: a hash of this node's id.
    void on_ahead(std::size_t count, std::uint64_t lot) {
        if (!place_) place_ = count < kCounted ? count : kCounted + lot % kCrowd;
    }
    /// Else the zone shares by ids. `members`: the others of the zone; `downloaders`: of them, as far as is known now.
    [[nodiscard]] bool counts(std::size_t members, std::size_t downloaders) const {
        return place_ && members >= kLargeZone && downloaders >= kGateways;
    }

    // Only while it counts.
    /// Nothing for one that is no gateway.
    [[nodiscard]] std::optional<std::size_t> lane() const { return *place_ < kGateways ? place_ : std::nullopt; }
    /// Twice a second at most. `stood`: no chunk came since the last look, though another zone had the next one.
    void on_look(bool stood) {
        stood_ = stood ? stood_ + 1 : 0;
        // The gateways are gone, or the blob is still on its way to here: twice as many places with every other look.
        const auto turn = 1 + static_cast<std::size_t>(std::bit_width(*place_ / kGateways));
        if (stood_ >= 2 * turn) *place_ %= kGateways;
    }

  private:
    static constexpr std::size_t kLargeZone = 100;
    static constexpr std::size_t kCounted = 32;  // a look-up has room for so many at least; beyond, the place is drawn
    static constexpr std::size_t kCrowd = 4096;

    std::optional<std::size_t> place_;
    std::size_t stood_ = 0;  // looks in a row
};

}  // namespace fastreg::transfer
