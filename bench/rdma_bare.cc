// What any protocol must pay in which a chunk is asked for by one message, written by RDMA, and ended by another: the
// same as bench/rdma_wire.cc with nothing around the verbs. One thread at each end that polls, or waits for events.
//   rdma_bare serve ADDRESS SIZE poll|wait                     prints its port; answers one peer until it goes
//   rdma_bare pull ADDRESS PORT SIZE DEPTH SECONDS poll|wait   prints {"bytes": ..., "seconds": ...}
// A second before those is not counted.
#include <rdma/rdma_cma.h>
#include <rdma/rdma_verbs.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <vector>

namespace {

constexpr std::uint32_t kMessage = 128;  // about what a REQUEST of FastReg takes
constexpr std::uint32_t kReceives = 32;
constexpr std::uint64_t kSegment = 1U << 20U;
constexpr std::size_t kSegmentsMax = 4;

void need(bool ok, const char* what) {
    if (ok) return;
    std::perror(what);
    std::exit(1);
}

struct Place {
    std::uint64_t address = 0;
    std::uint32_t key = 0;
};

/// One connection, both its queues on one completion queue; the memory of all chunks, and one buffer a message.
class End {
  public:
    End(rdma_cm_id* id, bool waits, std::size_t memory) : id_(id), waits_(waits), chunks_(memory) {
        channel_ = ibv_create_comp_channel(id->verbs);
        need(channel_ != nullptr, "completion channel");
        cq_ = ibv_create_cq(id->verbs, 256, nullptr, channel_, 0);
        need(cq_ != nullptr, "completion queue");
        ibv_qp_init_attr attr{};
        attr.send_cq = attr.recv_cq = cq_;
        attr.qp_type = IBV_QPT_RC;
        attr.cap = {128, kReceives, 1, 1, 0};
        need(rdma_create_qp(id, nullptr, &attr) == 0, "queue pair");
        const int writable = IBV_ACCESS_LOCAL_WRITE | IBV_ACCESS_REMOTE_WRITE;
        chunks_mr_ = ibv_reg_mr(id->pd, chunks_.data(), chunks_.size(), writable);
        buffers_.resize(std::size_t{kMessage} * kReceives * 2);
        buffers_mr_ = ibv_reg_mr(id->pd, buffers_.data(), buffers_.size(), IBV_ACCESS_LOCAL_WRITE);
        need(chunks_mr_ != nullptr && buffers_mr_ != nullptr, "memory");
        for (std::uint32_t i = 0; i < kReceives; ++i) receive(i);
        need(ibv_req_notify_cq(cq_, 0) == 0, "notification");
    }

    [[nodiscard]] Place place(std::size_t offset) const {
        return {reinterpret_cast<std::uint64_t>(chunks_.data()) + offset, chunks_mr_->rkey};
    }
    [[nodiscard]] const char* received(std::uint32_t i) const { return &buffers_[std::size_t{i} * kMessage]; }

    void receive(std::uint32_t i) {
        need(rdma_post_recv(id_, reinterpret_cast<void*>(std::uintptr_t{i}), &buffers_[std::size_t{i} * kMessage],
                            kMessage, buffers_mr_) == 0,
             "receive");
    }

    /// `bytes` of a chunk to `to`, none for a request; and behind them the message. One call, one signal.
    void post(const Place& message, Place to, std::uint64_t bytes) {
        std::array<ibv_send_wr, kSegmentsMax + 1> wrs{};
        std::array<ibv_sge, kSegmentsMax + 1> sges{};
        std::size_t count = 0;
        for (std::uint64_t at = 0; at < bytes; at += kSegment, ++count) {
            sges[count] = {place(at).address, static_cast<std::uint32_t>(std::min(kSegment, bytes - at)),
                           chunks_mr_->lkey};
            wrs[count].opcode = IBV_WR_RDMA_WRITE;
            wrs[count].wr.rdma = {to.address + at, to.key};
        }
        char* text = &buffers_[std::size_t{kReceives + sent_++ % kReceives} * kMessage];
        std::memcpy(text, &message, sizeof message);
        sges[count] = {reinterpret_cast<std::uint64_t>(text), kMessage, buffers_mr_->lkey};
        wrs[count].opcode = IBV_WR_SEND;
        wrs[count].send_flags = IBV_SEND_SIGNALED;
        for (std::size_t i = 0; i <= count; ++i) {
            wrs[i].sg_list = &sges[i];
            wrs[i].num_sge = 1;
            wrs[i].next = i < count ? &wrs[i + 1] : nullptr;
        }
        ibv_send_wr* bad = nullptr;
        need(ibv_post_send(id_->qp, wrs.data(), &bad) == 0, "send");
    }

    /// Calls `on_message` for every message that has come, after having waited for something; false: the peer is gone.
    template <class F>
    bool turn(F on_message) {
        std::array<ibv_wc, 16> done;
        int count = ibv_poll_cq(cq_, static_cast<int>(done.size()), done.data());
        if (count == 0 && waits_) {
            ibv_cq* cq = nullptr;
            void* context = nullptr;
            need(ibv_get_cq_event(channel_, &cq, &context) == 0, "event");
            ibv_ack_cq_events(cq, 1);
            need(ibv_req_notify_cq(cq_, 0) == 0, "notification");
            count = ibv_poll_cq(cq_, static_cast<int>(done.size()), done.data());
        }
        for (const ibv_wc& wc : std::vector<ibv_wc>(done.data(), done.data() + count)) {
            if (wc.status != IBV_WC_SUCCESS) return false;
            if (wc.opcode != IBV_WC_RECV) continue;
            const auto i = static_cast<std::uint32_t>(wc.wr_id);
            Place message;
            std::memcpy(&message, received(i), sizeof message);
            receive(i);
            on_message(message);
        }
        return true;
    }

  private:
    rdma_cm_id* id_;
    bool waits_;
    std::vector<char> chunks_;
    std::vector<char> buffers_;
    ibv_comp_channel* channel_ = nullptr;
    ibv_cq* cq_ = nullptr;
    ibv_mr* chunks_mr_ = nullptr;
    ibv_mr* buffers_mr_ = nullptr;
    std::uint64_t sent_ = 0;
};

rdma_cm_id* endpoint(const char* address, const char* port, bool passive) {
    rdma_addrinfo hints{};
    hints.ai_port_space = RDMA_PS_TCP;
    hints.ai_flags = RAI_NUMERICHOST | (passive ? RAI_PASSIVE : 0);
    rdma_addrinfo* found = nullptr;
    need(rdma_getaddrinfo(address, port, &hints, &found) == 0, "address");
    rdma_cm_id* id = nullptr;
    need(rdma_create_ep(&id, found, nullptr, nullptr) == 0, "route");
    rdma_freeaddrinfo(found);
    return id;
}

rdma_conn_param parameters() {
    rdma_conn_param param{};
    param.retry_count = param.rnr_retry_count = 7;
    return param;
}

int serve(const char* address, std::uint64_t size, bool waits) {
    rdma_cm_id* listener = endpoint(address, "0", true);
    need(rdma_listen(listener, 1) == 0, "listen");
    std::printf("%u\n", ntohs(rdma_get_src_port(listener)));
    std::fflush(stdout);
    rdma_cm_id* id = nullptr;
    need(rdma_get_request(listener, &id) == 0, "connection");
    End end(id, waits, size);
    rdma_conn_param param = parameters();
    need(rdma_accept(id, &param) == 0, "accept");
    while (end.turn([&](const Place& to) { end.post(to, to, size); })) {
    }
    return 0;
}

int pull(const char* address, const char* port, std::uint64_t size, std::size_t depth, int seconds, bool waits) {
    rdma_cm_id* id = endpoint(address, port, false);
    End end(id, waits, size * depth);
    rdma_conn_param param = parameters();
    need(rdma_connect(id, &param) == 0, "connect");
    using Clock = std::chrono::steady_clock;
    const auto start = Clock::now() + std::chrono::seconds(1);
    const auto until = start + std::chrono::seconds(seconds);
    for (std::size_t i = 0; i < depth; ++i) end.post(end.place(i * size), {}, 0);
    std::size_t open = depth;
    std::uint64_t bytes = 0;
    while (open > 0) {
        need(end.turn([&](const Place& slot) {
            const auto now = Clock::now();
            if (now >= until) return (void)--open;
            if (now >= start) bytes += size;
            end.post(slot, {}, 0);
        }), "the peer");
    }
    std::printf("{\"bytes\": %llu, \"seconds\": %d}\n", static_cast<unsigned long long>(bytes), seconds);
    return 0;
}

}  // namespace

int main(int count, char** words) {
    const auto number = [&](int i) { return std::strtoull(words[i], nullptr, 10); };
    const auto waits = [&] { return std::strcmp(words[count - 1], "wait") == 0; };
    if (count == 5 && std::strcmp(words[1], "serve") == 0) return serve(words[2], number(3), waits());
    if (count == 8 && std::strcmp(words[1], "pull") == 0) {
        return pull(words[2], words[3], number(4), number(5), static_cast<int>(number(6)), waits());
    }
    std::fprintf(stderr, "usage: rdma_bare serve ADDRESS SIZE poll|wait | pull ADDRESS PORT SIZE DEPTH SECONDS poll|wait\n");
    return 2;
}
