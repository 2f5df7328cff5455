#include "node/mirror/upstream_origin.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/hash.h"
#include "base/log.h"
#include "registry/manifest.h"
#include "uv/loop.h"
#include "wire/directory.h"

namespace fastreg::node {
namespace {

std::string manifest_types() {
    std::string types;
    for (const auto type : {registry::kOciIndex,
                            registry::kDockerList,
                            registry::kOciManifest,
                            registry::kDockerManifest,
                            registry::kOciArtifact}) {
        types += std::string(type) + ", ";
    }
    return types + "*/*";
}

constexpr std::uint64_t kErrorBytesMax = 64 * 1024;  // of the words of a refusal
constexpr std::int64_t kRestUnsaid = 5;               // seconds after a 429 without a number
constexpr std::chrono::seconds kRestMax{300};         // some say when in place of how long
/// What comes over one connection in any case: so many bytes that are still to come.
constexpr std::uint64_t kOneConnection = 4 * Stretches::kBytes;
constexpr Duration kOneAfterRefusal = 60s;

/// What an answer without the thing means for who asked for it.
Status judge(int status, const std::string& what) {
    if (status == 200 || status == 206) return {};
    const std::string said = "upstream answered " + std::to_string(status) + " to the request for " + what;
    if (status == 404 || status == 410) return fail(Errc::not_found, said);
    // Without a right one is told that it is not there: the client asks upstream itself, as who it is.
    if (status == 401 || status == 403) return fail(Errc::permission_denied, said + "; it is not public");
    if (status == 405 || status == 501) return fail(Errc::unsupported, said);
    if (status == 429) return fail(Errc::unavailable, said + ": too many requests from here");
    return fail(Errc::unavailable, said);
}

/// A HEAD that is sent on to a place whose signed address is good for GET only is refused there, and some know no HEAD.
bool may_take_get(int status) { return status == 403 || status == 405 || status == 501; }

/// Of `</v2/library/app/tags/list?n=2&last=b>; rel="next"` what stands behind the repository; another place is none.
std::string next_of(std::string_view link, const std::string& repository) {
    const auto begin = link.find('<');
    const auto end = link.find('>', begin);
    if (end == std::string_view::npos || link.find("next", end) == std::string_view::npos) return {};
    const std::string_view url = link.substr(begin + 1, end - begin - 1);
    const std::string front = "/v2/" + repository + "/";
    const auto at = url.find(front);
    return at == std::string_view::npos ? std::string() : std::string(url.substr(at + front.size()));
}

/// What a registry that is asked too much wants; `unsaid`: seconds after a 429 without a number.
Duration rest_of(int status, const http::Headers& headers, std::int64_t unsaid) {
    if (status != 429 && status != 503) return {};
    const std::string_view text = headers.get("Retry-After");
    std::int64_t seconds = status == 429 ? unsaid : 0;
    std::from_chars(text.data(), text.data() + text.size(), seconds);
    return std::chrono::seconds(std::clamp<std::int64_t>(seconds, 0, kRestMax.count()));
}

std::string path_of(bool manifest, const std::string& reference) {
    return (manifest ? "manifests/" : "blobs/") + reference;
}

}  // namespace

/// A blob on its way, from the offset that was asked for on; or a stretch of it.
class UpstreamOrigin::Body final : public Origin::Fetch, private upstream::HttpReceiver {
  public:
    Body(upstream::Client& client, upstream::Ask ask, const Digest& digest, Receiver& receiver,
         StretchReceiver* stretch = nullptr)
        : what_(digest.str()), offset_(ask.offset), receiver_(receiver), stretch_(stretch) {
        call_ = client.send(std::move(ask), *this);
    }
    void resume() override { call_->resume(); }

  private:
    void on_head(int status, const http::Headers& headers) override {
        judged_ = judge(status, what_);
        rest_ = rest_of(status, headers, offset_ == 0 ? kRestUnsaid : 0);  // later on a burst: tried again soon
        if (!judged_) return;
        // Some say 200 of a part, too.
        const std::string_view range = headers.get("Content-Range");
        if (range.empty() && offset_ == 0 && stretch_ == nullptr) return;
        if (status == 200 && (range.empty() || range.starts_with("bytes 0-"))) {
            skip_ = offset_;  // it knows no ranges
            if (stretch_ != nullptr) stretch_->on_whole_blob();  // which may end this
        } else if (!range.starts_with("bytes " + std::to_string(offset_) + "-")) {
            judged_ = fail(Errc::protocol, "upstream sent another range of " + what_ + " than was asked for");
        }
    }
    bool on_body(ByteView bytes) override {
        if (!judged_) {  // an error's text is read to its end; another range would come past all limits
            if ((unwanted_ += bytes.size()) > kErrorBytesMax) on_end({});  // which may end this
            return true;
        }
        const std::uint64_t past = std::min<std::uint64_t>(skip_, bytes.size());
        skip_ -= past;
        bytes = bytes.subspan(past);
        return bytes.empty() ? receiver_.on_skipped(past) : receiver_.on_bytes(bytes);  // which may end this
    }
    void on_end(Status status) override {
        if (std::exchange(ended_, true)) return;
        receiver_.on_end(status && !judged_ ? judged_ : std::move(status), rest_);
    }

    const std::string what_;
    const std::uint64_t offset_;
    Receiver& receiver_;
    StretchReceiver* const stretch_;  // the same, for a stretch
    std::unique_ptr<upstream::HttpCall> call_;
    Status judged_;
    Duration rest_{};
    std::uint64_t skip_ = 0;
    std::uint64_t unwanted_ = 0;
    bool ended_ = false;
};

/// Brings stretches of one blob.
class UpstreamOrigin::BlobLines final : public Lines {
  public:
    /// `ask`: for all of it.
    BlobLines(UpstreamOrigin& owner, upstream::Ask ask, const Digest& digest)
        : owner_(owner), ask_(std::move(ask)), digest_(digest) {}

    std::unique_ptr<Fetch> ask(std::uint64_t begin, std::uint64_t end, StretchReceiver& receiver) override {
        upstream::Ask stretch = ask_;
        stretch.offset = begin;
        stretch.end = end;
        return std::make_unique<Body>(owner_.client_, std::move(stretch), digest_, receiver, &receiver);
    }
    [[nodiscard]] bool takes_further() const override { return owner_.loop_.now() >= owner_.one_until_; }
    void refuses_further(Duration rest) override {
        owner_.one_until_ = std::max(owner_.one_until_, owner_.loop_.now() + std::max(rest, kOneAfterRefusal));
        log::info("upstream.one_connection", {{"digest", digest_.brief()}, {"why", "it refused a further one"}});
    }

  private:
    UpstreamOrigin& owner_;
    const upstream::Ask ask_;
    const Digest digest_;
};

/// An answer that is read whole.
class UpstreamOrigin::Small final : private upstream::HttpReceiver {
  public:
    using Done = std::function<void(Result<Small*>)>;
    Small(UpstreamOrigin& owner, upstream::Ask ask, Done done)
        : owner_(owner),
          what_(ask.repository + "/" + ask.path),
          of_blob_(ask.path.starts_with("blobs/")),
          size_only_(ask.end == 1),
          body_max_(ask.most - kErrorBytesMax),
          done_(std::move(done)) {
        call_ = owner.client_.send(std::move(ask), *this);
    }
    http::Headers headers;
    Bytes body;

  private:
    void on_head(int status, const http::Headers& fields) override {
        status_ = status;
        judged_ = judge(status, what_);
        const Instant until = owner_.loop_.now() + rest_of(status, fields, kRestUnsaid);
        if (!of_blob_) owner_.rests_until_ = std::max(owner_.rests_until_, until);
        headers = fields;
        body.clear();
    }
    bool on_body(ByteView bytes) override {
        if (!judged_ || size_only_) return true;
        if (body.size() + bytes.size() > body_max_) {
            judged_ = fail(Errc::too_large, what_ + " is larger than the " + std::to_string(body_max_) +
                                                " bytes that are taken");
            return true;
        }
        body.insert(body.end(), bytes.begin(), bytes.end());
        return true;
    }
    void on_end(Status status) override {
        const auto self = owner_.small_.extract(this);  // ends with this call
        // One that knows no ranges sends all of it, and is cut short.
        if (status || (size_only_ && !headers.fields().empty())) status = judged_;
        const Done done = std::move(done_);
        owner_.last_status_ = status_;
        if (!status) return done(std::unexpected<Error>(status.error()));
        done(this);
    }

    UpstreamOrigin& owner_;
    const std::string what_;
    const bool of_blob_;
    const bool size_only_;  // what its head says of the size is wanted
    const std::uint64_t body_max_;
    Done done_;
    std::unique_ptr<upstream::HttpCall> call_;
    Status judged_;
    int status_ = 0;  // of HTTP; 0: it came to none
};

UpstreamOrigin::UpstreamOrigin(uv::Loop& loop, std::string url, Duration patience, std::uint64_t manifest_bytes,
                               upstream::Login login, const std::string& ca_file, std::uint64_t rate)
    : loop_(loop),
      client_(loop, std::move(url), patience, std::move(login), ca_file),
      manifest_bytes_(manifest_bytes),
      own_rate_(rate) {
    pacer_.set_rate(rate);
}
UpstreamOrigin::~UpstreamOrigin() = default;

void UpstreamOrigin::set_mesh_limit(std::string_view registry, std::uint64_t rate) {
    mesh_limit_ = {digest_of(HashAlg::sha256, as_bytes("rate of " + std::string(registry))), rate};
    without_share_.set_rate(own_rate_ == 0 ? rate : std::min(rate, own_rate_));
    set_share(loop_.now(), 0);
}

void UpstreamOrigin::set_parallel(unsigned connections, std::shared_ptr<AheadMemory> memory) {
    connections_ = connections;
    ahead_ = std::move(memory);
}

void UpstreamOrigin::set_share(Instant now, std::uint64_t share) {
    share_ = share;
    // Without a share all waits for one, but for the first bytes of a fetch, which are owed then.
    const double given = static_cast<double>(mesh_limit_.rate) * static_cast<double>(share) / wire::kWholeShare;
    const std::uint64_t part = std::max<std::uint64_t>(static_cast<std::uint64_t>(given), 1);
    pacer_.change_rate(now, own_rate_ == 0 ? part : std::min(part, own_rate_));
}

void UpstreamOrigin::close() {
    small_.clear();
}

namespace {

Result<std::uint64_t> size_in(std::string_view text) {
    std::uint64_t size = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), size);
    if (text.empty() || error != std::errc{} || end != text.data() + text.size()) {
        return fail(Errc::protocol, "upstream does not say how large a blob is");
    }
    return size;
}

}  // namespace

std::unique_ptr<Origin::Fetch> UpstreamOrigin::fetch(
    const Place& place, const Digest& digest, std::uint64_t size, std::uint64_t offset, Receiver& receiver) {
    upstream::Ask ask;
    ask.repository = place.repository;
    ask.path = path_of(place.manifest, digest.str());
    if (place.manifest) ask.accept = manifest_types();
    ask.offset = offset;
    if (offset > 0) ask.end = size;  // some take no range without an end
    ask.most = size + kErrorBytesMax;  // the registry may know no ranges
    if (connections_ > 1 && receiver.hurries() && size > offset + kOneConnection) {
        if (auto memory = ahead_->pool()) {
            return std::make_unique<WideFetch>(Stretches(offset, size, connections_),
                                               std::make_unique<BlobLines>(*this, std::move(ask), digest),
                                               std::move(memory), receiver);
        }
    }
    return std::make_unique<Body>(client_, std::move(ask), digest, receiver);
}

void UpstreamOrigin::ask(upstream::Ask ask, std::function<void(Result<Small*>)> done) {
    auto small = std::make_unique<Small>(*this, std::move(ask), std::move(done));
    Small* const at = small.get();
    small_.emplace(at, std::move(small));
}

void UpstreamOrigin::range(const Place& place, const Digest& digest, http::ByteRange part, OnRange done) {
    upstream::Ask wanted;
    wanted.repository = place.repository;
    wanted.path = path_of(false, digest.str());
    wanted.offset = part.first;
    wanted.end = part.last + 1;
    wanted.most = part.size() + kErrorBytesMax;
    wanted.small = true;
    wanted.unchecked = true;
    ask(std::move(wanted), [part, digest, done = std::move(done)](Result<Small*> answer) {
        if (!answer) return done(std::unexpected<Error>(answer.error()));
        const std::string range = "bytes " + std::to_string(part.first) + "-" + std::to_string(part.last) + "/";
        const bool right = (*answer)->headers.get("Content-Range").starts_with(range);
        if (!right || (*answer)->body.size() != part.size()) {
            return done(fail(Errc::protocol, "upstream sent another range of " + digest.str() + " than was asked for"));
        }
        done(std::move((*answer)->body));
    });
}

void UpstreamOrigin::manifest(const std::string& repository,
                              const std::string& reference,
                              bool digest_only,
                              OnManifest done) {
    const auto asked = Digest::parse(reference);
    const HashAlg alg = asked ? asked->alg : HashAlg::sha256;
    ask({repository,
         path_of(true, reference),
         digest_only,
         manifest_types(),
         0,
         manifest_bytes_ + kErrorBytesMax,
         true},
        [=, this, done = std::move(done)](Result<Small*> answer) {
            // Some answer 404 to HEAD of what they have. Not those that were seen to know better: GETs count as pulls.
            if (answer && digest_only) heads_tell_ = true;
            const bool lies = last_status_ == 404 && !heads_tell_;
            if (!answer && digest_only && (may_take_get(last_status_) || lies)) {
                return this->manifest(repository, reference, false, done);
            }
            if (!answer) return done(std::unexpected<Error>(answer.error()));
            Manifest manifest;
            manifest.media_type = registry::plain_media_type((*answer)->headers.get("Content-Type"));
            if (registry::is_schema1(manifest.media_type)) {
                return done(fail(Errc::not_found, "upstream has " + repository + " " + reference +
                                                      " in Docker's first format alone (schema 1), which is not "
                                                      "mirrored; pull it from there"));
            }
            if (digest_only) {
                const auto digest = Digest::parse((*answer)->headers.get("Docker-Content-Digest"));
                if (!digest) return this->manifest(repository, reference, false, done);  // it does not say: look
                manifest.digest = *digest;
                return done(std::move(manifest));
            }
            manifest.bytes = std::move((*answer)->body);
            manifest.digest = digest_of(alg, manifest.bytes);
            if (asked && manifest.digest != *asked) {
                return done(fail(Errc::corrupt, "upstream sent " + manifest.digest.str() + " for " + reference));
            }
            done(std::move(manifest));
        });
}

void UpstreamOrigin::blob_size(const std::string& repository, const Digest& digest, OnSize done) {
    ask({repository, path_of(false, digest.str()), true, {}, 0, kErrorBytesMax, true},
        [=, this, done = std::move(done)](Result<Small*> answer) {
            // One that is a mirror itself says by HEAD what was pushed to it, and gives more. public.ecr.aws answers
            // 401 to HEAD of any blob, whatever token it is shown.
            const bool refused = last_status_ == 401 || may_take_get(last_status_);
            if (!answer && (answer.error().code == Errc::not_found || refused)) {
                return size_of_first_byte(repository, digest, done);
            }
            if (!answer) return done(std::unexpected<Error>(answer.error()));
            const auto size = size_in((*answer)->headers.get("Content-Length"));
            // registry.istio.io leaves it out
            if (!size || !can_have_size(digest, *size)) return size_of_first_byte(repository, digest, done);
            done(size);
        });
}

void UpstreamOrigin::size_of_first_byte(const std::string& repository, const Digest& digest, const OnSize& done) {
    upstream::Ask first;
    first.repository = repository;
    first.path = path_of(false, digest.str());
    first.end = 1;
    first.most = 1 + kErrorBytesMax;
    first.small = true;
    ask(std::move(first), [done](Result<Small*> answer) {
        if (!answer) return done(std::unexpected<Error>(answer.error()));
        const std::string_view range = (*answer)->headers.get("Content-Range");  // bytes 0-0/SIZE
        done(size_in(range.empty() ? (*answer)->headers.get("Content-Length") : range.substr(range.find('/') + 1)));
    });
}

void UpstreamOrigin::listing(const std::string& repository, const std::string& path, OnListing done) {
    const std::string types = std::string(registry::kOciIndex) + ", application/json, */*";
    ask({repository, path, false, types, 0, manifest_bytes_ + kErrorBytesMax, true},
        [repository, done = std::move(done)](Result<Small*> answer) {
            if (!answer) return done(std::unexpected<Error>(answer.error()));
            const http::Headers& headers = (*answer)->headers;
            done(Listing{std::string(as_text((*answer)->body)), std::string(headers.get("Content-Type")),
                         std::string(headers.get("OCI-Filters-Applied")), next_of(headers.get("Link"), repository)});
        });
}

}  // namespace fastreg::node
