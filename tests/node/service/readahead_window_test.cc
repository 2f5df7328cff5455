// Which layers of an image are begun before a client asks for them.
#include "node/service/readahead_window.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "base/hash.h"

using namespace fastreg;
using namespace fastreg::node;

namespace {

constexpr std::uint64_t kMebi = 1U << 20U;
using Places = std::vector<std::size_t>;

/// An image at a node that has nothing of it.
struct ColdImage {
    explicit ColdImage(const std::vector<std::uint64_t>& sizes) {
        for (const std::uint64_t size : sizes) {
            layers.push_back({digest_of(HashAlg::sha256, as_bytes(std::to_string(layers.size()))), size});
            states.push_back({.missing = size});
        }
        window = ReadaheadWindow(layers);
    }
    [[nodiscard]] std::size_t place_of(const ReadaheadWindow::Layer& layer) const {
        return static_cast<std::size_t>(std::ranges::find(layers, layer.digest, &ReadaheadWindow::Layer::digest) -
                                        layers.begin());
    }
    void ask(const Places& places) {
        for (const std::size_t i : places) {
            states[i].coming = states[i].read = true;
            window.on_asked(layers[i].digest);
        }
    }
    void arrive(const Places& places) {
        for (const std::size_t i : places) states[i] = {};
    }
    /// `looked_up`: their downloads begin at once.
    Places begun(bool looked_up = true) {
        Places places;
        while (const auto layer = window.next(ahead_max, [&](const auto& one) { return states[place_of(one)]; })) {
            places.push_back(place_of(*layer));
            if (!looked_up) continue;
            states[places.back()].coming = true;
            window.on_begun(layer->digest);
        }
        return places;
    }

    std::vector<ReadaheadWindow::Layer> layers;
    std::vector<ReadaheadWindow::State> states;
    ReadaheadWindow window{{}};
    std::uint64_t ahead_max = 32 * kMebi;
};

}  // namespace

TEST_CASE("layers are read ahead from the second one that is asked for, and only those behind it") {
    ColdImage image(std::vector(6, kMebi / 2));
    image.window.on_asked(digest_of(HashAlg::sha256, as_bytes("config")));
    image.ask({2, 2});
    CHECK(image.begun().empty());
    SUBCASE("at the same time") {}
    SUBCASE("one after the other") { image.arrive({2}); }
    image.ask({3});
    CHECK(image.begun() == Places{4, 5});
    CHECK(image.begun().empty());
}

TEST_CASE("the layer behind large ones is begun when these are nearly here") {
    ColdImage image(std::vector(5, 20 * kMebi));
    image.ask({0, 1});
    image.states[0].missing = image.states[1].missing = ReadaheadWindow::kMissingMin / 2;
    CHECK(image.begun().empty());
    --image.states[0].missing;
    CHECK(image.begun() == Places{2});
}

TEST_CASE("a node that still shares a layer out leaves it to others to be the first for the next one") {
    // One fetched six layers of nine, and all waited for its uplink.
    ColdImage image({ReadaheadWindow::kMissingMin, kMebi, kMebi});
    image.ask({0, 1});
    image.states[0] = {.offered = true};
    CHECK(image.begun().empty());
    image.arrive({0});
    CHECK(image.begun() == Places{2});
}

TEST_CASE("layers that are still being looked up count as on their way") {
    ColdImage image(std::vector(12, ReadaheadWindow::kMissingMin / 4));
    image.ask({0, 1});
    CHECK(image.begun(false) == Places{2, 3});
    CHECK(image.begun(false).empty());
}

TEST_CASE("tiny layers are read ahead so many at a time") {
    ColdImage image(std::vector<std::uint64_t>(40, 100));
    image.ask({0, 1});
    CHECK(image.begun().size() == ReadaheadWindow::kComingMax - 2);
    image.arrive({0, 5});
    CHECK(image.begun().size() == 2);
}

TEST_CASE("no more is read ahead than the limit, until the client comes nearer") {
    ColdImage image(std::vector(10, kMebi / 2));
    image.ahead_max = kMebi;
    image.ask({0, 1});
    CHECK(image.begun() == Places{2, 3});
    image.arrive({0, 2});
    CHECK(image.begun().empty());
    image.ask({3});
    CHECK(image.begun() == Places{4, 5});
}

TEST_CASE("layers that are too large, here, or on their way for somebody else are not read ahead") {
    ColdImage image({kMebi, kMebi, 33 * kMebi, kMebi, kMebi, kMebi});
    image.arrive({3});
    image.states[4].coming = true;
    image.ask({0, 1});
    CHECK(image.begun() == Places{5});
}

TEST_CASE("nothing more is read ahead") {
    ColdImage image(std::vector(5, kMebi));
    image.ask({0, 1});
    SUBCASE("when the client has gone") { image.states[0].read = image.states[1].read = false; }
    SUBCASE("when it waits for no layer") { image.arrive({0, 1}); }
    SUBCASE("after one has failed") { image.window.on_failed(); }
    CHECK(image.begun().empty());
}
