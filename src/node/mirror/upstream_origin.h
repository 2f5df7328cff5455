// The Origin that is a real registry, reached by HTTP. Loop thread only.
#pragma once

#include "node/downloads/origin.h"
#include "node/mirror/wide_fetch.h"
#include "upstream/client.h"

namespace fastreg::node {

class UpstreamOrigin final : public Origin {
  public:
    /// `url` as registry::Site has it; `patience`: to connect, until the first byte, and without one later on; `rate`:
    /// bytes of blobs a second, 0 for no limit.
    UpstreamOrigin(uv::Loop& loop, std::string url, Duration patience, std::uint64_t manifest_bytes,
                   upstream::Login login = {}, const std::string& ca_file = {}, std::uint64_t rate = 0);
    ~UpstreamOrigin() override;
    /// Before the first fetch: all members that mirror `registry` take at most `rate` bytes of its blobs a second.
    void set_mesh_limit(std::string_view registry, std::uint64_t rate);
    /// Before the first fetch: a large blob may come over up to `connections`; `memory` is for all registries.
    void set_parallel(unsigned connections, std::shared_ptr<AheadMemory> memory);
    /// See upstream::Client.
    void observe(const upstream::OnStatus& observer) { client_.observe(observer); }
    /// What was asked and not answered yet is dropped without a word.
    void close();

    [[nodiscard]] std::unique_ptr<Fetch> fetch(const Place& place,
                                               const Digest& digest,
                                               std::uint64_t size,
                                               std::uint64_t offset,
                                               Receiver& receiver) override;
    void range(const Place& place, const Digest& digest, http::ByteRange part, OnRange done) override;
    void manifest(const std::string& repository,
                  const std::string& reference,
                  bool digest_only,
                  OnManifest done) override;
    void blob_size(const std::string& repository, const Digest& digest, OnSize done) override;
    void listing(const std::string& repository, const std::string& path, OnListing done) override;
    [[nodiscard]] Instant rests_until() const override { return rests_until_; }
    [[nodiscard]] Pacer* pacer() override { return &pacer_; }
    [[nodiscard]] MeshLimit mesh_limit() const override { return mesh_limit_; }
    void set_share(Instant now, std::uint64_t share) override;
    [[nodiscard]] Pacer* usable_pacer() override {
        return mesh_limit_.rate == 0 || share_ != 0 ? &pacer_ : &without_share_;
    }

  private:
    class Body;
    class BlobLines;
    class Small;
    /// Of a blob whose HEAD is answered 404.
    void size_of_first_byte(const std::string& repository, const Digest& digest, const OnSize& done);
    void ask(upstream::Ask ask, std::function<void(Result<Small*>)> done);

    uv::Loop& loop_;
    upstream::Client client_;
    const std::uint64_t manifest_bytes_;
    int last_status_ = 0;  // of the answer that is being told
    bool heads_tell_ = false;  // it answered HEAD of a manifest with 200
    Instant rests_until_{};
    Pacer pacer_;
    Pacer without_share_;
    const std::uint64_t own_rate_;
    unsigned connections_ = 1;  // for one blob
    std::shared_ptr<AheadMemory> ahead_;
    Instant one_until_{};  // it refused a further one
    MeshLimit mesh_limit_;
    std::uint64_t share_ = 0;
    std::map<Small*, std::unique_ptr<Small>> small_;  // under way
};

}  // namespace fastreg::node
