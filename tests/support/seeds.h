// From how many seeds a story is told.
#pragma once

#include <cstdint>

namespace fastreg::test {

/// `wanted` of them; under a sanitizer, which looks at memory and not at promises and is ten times as slow, the first.
constexpr std::uint64_t seeds(std::uint64_t wanted) {
#ifdef FR_SANITIZED
    return wanted > 0 ? 1 : 0;
#else
    return wanted;
#endif
}

}  // namespace fastreg::test
