#include "node/service/readahead_window.h"

#include <algorithm>
#include <ranges>

namespace fastreg::node {

void ReadaheadWindow::on_asked(const Digest& layer) {
    const auto at = std::ranges::find(layers_, layer, &Layer::digest);
    if (at == layers_.end()) return;
    last_asked_ = static_cast<std::size_t>(at - layers_.begin());
    touched_[last_asked_] = Is::asked;
}

std::optional<ReadaheadWindow::Layer> ReadaheadWindow::next(std::uint64_t ahead_max, const StateOf& state_of) {
    // Who asks for one may want a file of an artifact, or look into one layer.
    if (failed_ || touched_.size() < 2 || !is_read(state_of) || has_enough_to_do(state_of)) return std::nullopt;
    const std::uint64_t room = ahead_max - std::min(ahead_max, bytes_ahead());
    for (std::size_t i = last_asked_ + 1; i < layers_.size(); ++i) {
        if (touched_.contains(i) || layers_[i].size > room) continue;
        const State state = state_of(layers_[i]);
        if (state.missing == 0 || state.coming) continue;
        touched_[i] = Is::being_begun;
        return layers_[i];
    }
    return std::nullopt;
}

void ReadaheadWindow::on_begun(const Digest& layer) {
    for (auto& [place, is] : touched_) {
        if (is == Is::being_begun && layers_[place].digest == layer) is = Is::ahead;
    }
}

bool ReadaheadWindow::is_read(const StateOf& state_of) const {
    return std::ranges::any_of(touched_ | std::views::keys, [&](std::size_t i) { return state_of(layers_[i]).read; });
}

bool ReadaheadWindow::has_enough_to_do(const StateOf& state_of) const {
    std::uint64_t missing = 0;
    std::size_t coming = 0;
    for (const auto& [place, is] : touched_) {
        const State state = state_of(layers_[place]);
        if (!state.coming && !state.offered && is != Is::being_begun) continue;
        // Who fetches a layer for all has it first. It would be the first to begin, and so fetch, each further one.
        missing += state.offered ? layers_[place].size : state.missing;
        ++coming;
    }
    return fills_links(coming, missing);
}

std::uint64_t ReadaheadWindow::bytes_ahead() const {
    std::uint64_t bytes = 0;
    for (const auto& [place, is] : touched_) {
        if (place > last_asked_ && is != Is::asked) bytes += layers_[place].size;
    }
    return bytes;
}

}  // namespace fastreg::node
