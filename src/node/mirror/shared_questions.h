// Questions to registries outside the mesh, asked by one node for all that have the same: the others wait for what it
// is told, and believe it for a while. A registry that wants to be left alone is, by every node. Loop thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/recent.h"
#include "node/core/core.h"

namespace fastreg::node {

class SharedQuestions {
  public:
    using Done = std::function<void(const Status&)>;

    /// `deadline`: of a client; each question ends a twentieth before, whoever asks it. The core outlives this.
    SharedQuestions(Core& core, Duration deadline) : core_(core), deadline_(deadline) {}

    /// `key` begins with the registry, and a slash behind it. `outside` is called when this node is to ask, and ends in
    /// answer(). Success means what the one who asks has made of it; most often, that the rows of the mesh have it.
    /// `lives`: how long an answer is good here; one that another node was told for longer is not believed.
    void ask(const std::string& key, Duration lives, Done done, std::function<void()> outside);
    /// `word`: what other nodes are told of it. With a success it lives here as long, and there for a second at least.
    void answer(const std::string& key, const Status& said, directory::Word word);
    /// The rows do not have what was said to be there: this node asks for itself next time.
    void doubt(const std::string& key);

    /// An error while the registry in front of `key` is left alone: Errc::timeout where it has only not answered.
    [[nodiscard]] Status may_ask(const std::string& key);
    /// The registry in front of `key` wants no questions until then, of no node. Twice is harmless.
    void leave_alone(const std::string& key, Instant until);
    /// It did not answer this node, whose clients are not to wait for that each time.
    void pass_over(const std::string& key);

  private:
    struct Question {
        std::uint64_t number = 0;  // of its life: the same may be asked again later
        Instant since;
        Duration lives{};
        std::vector<Done> waiting;
        std::int64_t round = 0;       // of waiting for others
        std::optional<Digest> apart;  // the lease by which this node asks beside them
    };
    struct Registry {
        Instant rests_until{};
        Instant passed_over_until{};
        Instant heard{};  // when other nodes were last asked whether it rests
    };

    void take_turn(const std::string& key, std::uint64_t number, const std::function<void()>& outside);
    void wait_or_join(const std::string& key, Question& question, const std::function<void()>& outside);
    void hear_of_rest(const std::string& key, const std::function<void()>& then);
    void end(const std::string& key, const Status& said);

    Core& core_;
    const Duration deadline_;
    std::uint64_t last_number_ = 0;
    std::map<std::string, Question> open_;
    std::map<std::string, Registry> registries_;
    Recent<std::string, Instant> known_{65'536};   // until when
    Recent<std::string, Instant> doubted_{1'024};  // until when no other node is believed
};

}  // namespace fastreg::node
