// A blob that no member has and this node has no room to keep: it comes from its registry for one client, and each
// chunk goes again when that client has it. Loop thread only.
#pragma once

#include <functional>

#include "node/downloads/outside_fetch.h"

namespace fastreg::node {

/// What one client reads of such a blob.
struct PassingReader {
    std::uint64_t offset = 0;  // of the next byte that it takes
    std::uint64_t end = 0;
    ChunkIndex window = 1;  // chunks in memory ahead of it
    bool begun = false;     // it has had bytes, and cannot be told to come again
    /// Bytes before `ready` can be read from the file of `partial`. With an error, and then no partial, or with
    /// `ready` at the reader's end, nothing more comes.
    std::function<void(const store::Partial* partial, std::uint64_t ready, std::optional<Error> failed)> tell;
};

class Passage final : public OutsideFetch {
  public:
    /// `begun`: what of the blob is here, and stays readable through this.
    Passage(Parts& parts, const Digest& digest, Origin::Place place, const std::shared_ptr<store::Partial>& begun,
            PassingReader reader);

    /// Begins, or goes on after a failure. What lies before the reader has to come as well, to be checked.
    void begin();
    /// The reader has what is before `offset`.
    void move(std::uint64_t offset);
    /// The reader is gone.
    void close() {
        over_ = true;
        stop();
    }
    /// Memory in use.
    [[nodiscard]] std::uint64_t bytes() const;

  private:
    void on_chunk(ChunkIndex chunk) override;
    void on_not_stored(store::ChunkOutcome outcome, int os_errno) override;
    void on_refused(const Error& error, Duration) override { end_with(error); }
    [[nodiscard]] bool wants(ChunkIndex chunk) const override { return chunk < head_ + reader_.window; }
    void tell();
    void end_with(const Error& error);

    const PassingReader reader_;
    const std::shared_ptr<store::Partial> begun_;  // shared with others who read the blob when its members went
    ChunkIndex let_go_ = 0;                        // so many chunks of it need no memory any more
    ChunkIndex head_;                              // the first one that the reader still needs
    bool over_ = false;                            // nothing more is told
};

}  // namespace fastreg::node
