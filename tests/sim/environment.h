// How the simulator's tests are told what to run: variables of the environment, each a number.
#pragma once

#include <cstdint>
#include <cstdlib>

namespace fastreg::sim {

[[nodiscard]] inline std::uint64_t number(const char* name, std::uint64_t otherwise) {
    const char* text = std::getenv(name);
    return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

/// The planted defects are not tried beside one seed or a few, unless one is asked for.
[[nodiscard]] inline bool mutants_wanted() {
    return number("FR_SEED", 0) == 0 && (number("FR_SEEDS", 60) >= 60 || number("FR_MUTANT", 0) != 0);
}

}  // namespace fastreg::sim
