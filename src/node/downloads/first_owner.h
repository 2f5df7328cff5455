// Whether a node waits for the first owner of a lease. Who is in no hurry does: a deputy has not heard of the holder,
// and a layer that it grants comes twice (docs/decisions/0089). A value.
#pragma once

namespace fastreg::node {

/// Of one subject, with one question open at a time.
class FirstOwner {
  public:
    /// True: that owner has a second for this question. Not for the first one, which a client waits for; nor
    /// right after it had one in vain.
    [[nodiscard]] bool on_question(bool in_a_hurry) {
        in_vain_before_ = waits_ && by_deputy_;
        waits_ = asked_ && !in_a_hurry && !in_vain_before_;
        asked_ = true;
        return waits_;
    }
    void on_answer(bool by_deputy) { by_deputy_ = by_deputy; }
    /// It has let its second pass, with the last question or the one before, and has not answered since.
    [[nodiscard]] bool hangs() const { return by_deputy_ && (waits_ || in_vain_before_); }

  private:
    bool asked_ = false;
    bool waits_ = false;
    bool in_vain_before_ = false;
    bool by_deputy_ = false;
};

}  // namespace fastreg::node
