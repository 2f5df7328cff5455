// Plain names that nobody had pushed to, by the word of their owners, when this node last asked: it has told them to
// the default registry since. While only one of those owners answers, and knows of no push either, the next layers of
// such a name are looked for there, too (docs/decisions/0093). A value.
#pragma once

#include <string>

#include "base/instant.h"
#include "base/recent.h"

namespace fastreg::node {

/// `theirs`: the repository of the mirrored rows that the name stands for.
class MirroredNames {
  public:
    static constexpr Duration kCountsFor = 30min;  // one layer may take that long

    void on_never_pushed(Instant now, const std::string& theirs) { heard_.put(theirs, now); }
    void on_pushed(const std::string& theirs) { heard_.erase(theirs); }
    [[nodiscard]] bool contains(Instant now, const std::string& theirs) {
        const Instant* const heard = heard_.find(theirs);
        return heard != nullptr && now < *heard + kCountsFor;
    }

  private:
    Recent<std::string, Instant> heard_{1024};
};

}  // namespace fastreg::node
