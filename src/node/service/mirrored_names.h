// Plain names that nobody had pushed to, by the word of their owners, when this node last asked: it has told them to
// the default registry since. While only one of those owners answers, and knows of no push either, the next layers of
// such a name are looked for there, too (docs/decisions/0093). A value.
#pragma once

#include <string>

#include "base/instant.h"
#include "base/recent.h"

namespace fastreg::node {

/// `name`: as it would be pushed to. "app" and "library/app" are two, though they mean the same at Docker Hub.
class MirroredNames {
  public:
    static constexpr Duration kCountsFor = 30min;  // one layer may take that long

    void on_never_pushed(Instant now, const std::string& name) { heard_.put(name, now); }
    void on_pushed(const std::string& name) { heard_.erase(name); }
    [[nodiscard]] bool contains(Instant now, const std::string& name) {
        const Instant* const heard = heard_.find(name);
        return heard != nullptr && now < *heard + kCountsFor;
    }

  private:
    Recent<std::string, Instant> heard_{1024};
};

}  // namespace fastreg::node
