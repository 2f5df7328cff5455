#include "node/mirror/wide_fetch.h"

#include <algorithm>
#include <utility>

namespace fastreg::node {
namespace {

/// Given on at once of what has waited; who takes it has room for one block of so much.
constexpr std::size_t kPiece = 256U << 10U;

}  // namespace

std::shared_ptr<BlockPool> AheadMemory::pool() {
    auto pool = pool_.lock();
    if (!pool) pool_ = pool = BlockPool::create(Stretches::kBytes, kStretchesMax);
    return pool;
}

/// A stretch, and the connection that brings it.
class WideFetch::Line final : public StretchReceiver {
  public:
    Line(WideFetch& owner, Stretches::Stretch& what, Block memory)
        : stretch(what), kept(std::move(memory)), owner_(owner) {}

    bool on_bytes(ByteView bytes) override {
        const ByteView part = bytes.first(owner_.stretches_.arrived(stretch, bytes.size()));
        const bool has_more = part.size() < bytes.size();  // than it was asked for
        const std::weak_ptr<bool> life = owner_.life_;
        const bool more = kept ? keep(part) : owner_.receiver_.on_bytes(part);
        if (life.expired()) return true;
        if (!has_more) return answer(more);
        (void)answer(more);
        end({}, {});
        return true;
    }
    bool on_skipped(std::uint64_t bytes) override {
        const std::weak_ptr<bool> life = owner_.life_;
        const bool more = owner_.receiver_.on_skipped(bytes);
        return life.expired() || answer(more);
    }
    bool on_kept(ByteView bytes) override { return on_bytes(bytes); }
    void on_whole_blob() override {
        if (kept || !owner_.stretches_.goes_to_the_end(stretch)) end({}, {});
    }
    void on_end(Status status, Duration rest) override { end(std::move(status), rest); }

    Stretches::Stretch& stretch;
    std::unique_ptr<Origin::Fetch> fetch;
    Block kept;  // until it has its turn
    std::size_t given = 0;
    bool paused = false;

  private:
    bool keep(ByteView bytes) {
        copy_bytes(bytes, kept.room().subspan(kept.size()));
        kept.set_filled(kept.size() + bytes.size());
        return owner_.receiver_.on_skipped(bytes.size());
    }
    bool answer(bool more) {
        owner_.held_ = owner_.held_ || !more;
        paused = owner_.held_;
        if (!paused) owner_.ask_more();
        return !paused;
    }
    /// The connection is of no more use, or gone.
    void end(Status status, Duration rest) {
        const auto ending = std::move(fetch);  // with this call
        paused = false;
        const auto how = owner_.stretches_.ended(stretch);
        if (how == Stretches::Ended::failed) return owner_.receiver_.on_end(std::move(status), rest);
        if (how == Stretches::Ended::refused) owner_.lines_->refuses_further(rest);
        owner_.go_on();
    }

    WideFetch& owner_;
};

WideFetch::WideFetch(Stretches stretches, std::unique_ptr<Lines> lines, std::shared_ptr<BlockPool> pool,
                     Origin::Receiver& receiver)
    : stretches_(std::move(stretches)), lines_(std::move(lines)), pool_(std::move(pool)), receiver_(receiver) {
    ask_more();
}
WideFetch::~WideFetch() = default;

void WideFetch::ask_more() {
    while (Stretches::Stretch* const next = stretches_.next(lines_->takes_further(), pool_->free_count() > 0)) {
        auto line = std::ranges::find_if(under_way_, [&](const Line& one) { return &one.stretch == next; });
        if (line == under_way_.end()) {
            line = under_way_.emplace(line, *this, *next, under_way_.empty() ? Block() : pool_->try_take());
        }
        line->fetch = lines_->ask(next->at, next->end, *line);
    }
}

void WideFetch::give_kept(Line& line) {
    const std::weak_ptr<bool> life = life_;
    while (!held_ && line.given < line.kept.size()) {
        const std::size_t part = std::min(kPiece, line.kept.size() - line.given);
        const ByteView bytes = ByteView(line.kept.filled()).subspan(line.given, part);
        line.given += part;
        const bool more = receiver_.on_kept(bytes);
        if (life.expired()) return;
        held_ = held_ || !more;
    }
    if (line.given == line.kept.size()) line.kept.reset();  // what comes from here on has its turn
}

void WideFetch::go_on() {
    const std::weak_ptr<bool> life = life_;
    while (!held_ && !under_way_.empty()) {
        give_kept(under_way_.front());
        if (life.expired() || held_ || !under_way_.front().stretch.whole()) break;
        under_way_.pop_front();
        stretches_.drop_front();
    }
    if (life.expired() || held_) return;
    if (stretches_.all_dropped()) return receiver_.on_end({});
    ask_more();
}

void WideFetch::resume() {
    const std::weak_ptr<bool> life = life_;
    held_ = false;
    go_on();
    while (!life.expired() && !held_) {
        const auto line = std::ranges::find_if(under_way_, &Line::paused);
        if (line == under_way_.end()) return;
        line->paused = false;
        line->fetch->resume();
    }
}

}  // namespace fastreg::node
