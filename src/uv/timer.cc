#include "uv/timer.h"

#include "base/clock.h"
#include "uv/handle.h"
#include "uv/loop.h"

namespace fastreg::uv {

struct Timer::State {
    uv_timer_t handle{};
    std::function<void()> on_fired;
    Instant at;
    bool closed = false;

    void start();
};

void Timer::Close::operator()(State* state) const { close_and_delete(state); }

Timer::Timer(Loop& loop, std::function<void()> on_fired) : state_(new State) {
    uv_timer_init(loop.raw(), &state_->handle);
    state_->handle.data = state_.get();
    state_->on_fired = std::move(on_fired);
}

void Timer::State::start() {
    constexpr std::int64_t kMillisecond = 1'000'000;
    const std::int64_t ns = std::max<std::int64_t>((at - monotonic_now()).count(), 0);
    uv_update_time(handle.loop);
    const auto ms = static_cast<std::uint64_t>(ns / kMillisecond + (ns % kMillisecond != 0 ? 1 : 0));
    uv_timer_start(
        &handle,
        [](uv_timer_t* timer) noexcept {
            auto* state = static_cast<State*>(timer->data);
            if (state->closed) return;
            // libuv counts whole milliseconds from a time that it has rounded down.
            if (monotonic_now() < state->at) return state->start();
            state->on_fired();
        },
        ms, 0);
}

void Timer::set(Instant at) {
    if (at == Instant::never()) return cancel();
    state_->at = at;
    state_->start();
}

void Timer::set(Duration from_now) { set(monotonic_now() + from_now); }

void Timer::cancel() { uv_timer_stop(&state_->handle); }

bool Timer::is_set() const { return uv_is_active(as_handle(&state_->handle)) != 0; }

}  // namespace fastreg::uv
