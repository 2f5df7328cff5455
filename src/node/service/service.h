// The registry's questions, answered: every route of the distribution API as steps over rows, blobs and
// copies. Knows no socket: node/front/http_front.cc carries requests in and answers out. Loop thread only.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <variant>
#include <vector>

#include "base/hash.h"
#include "base/recent.h"
#include "node/core/core.h"
#include "node/mirror/private_marks.h"
#include "node/service/deadlines.h"
#include "node/service/given_manifests.h"
#include "node/service/link_release.h"
#include "node/service/mirrored_names.h"
#include "node/service/readahead.h"
#include "node/service/tag_turns.h"
#include "registry/annotations.h"
#include "registry/answers.h"
#include "registry/route.h"
#include "registry/uploads.h"

namespace fastreg::node {

struct ServiceOptions {
    bool remote_writes = false;
    bool deletes = false;
    bool read_only = false;
    std::vector<std::string> own_names{};       // of the mesh, though they look like registries: "my.team"
    std::vector<std::string> immutable_tags{};  // patterns of TAG or REPOSITORY:TAG
    Duration push_timeout = 30s;
    std::uint64_t manifest_bytes = 4ULL << 20U;
    std::uint64_t referrers_bytes = 4ULL << 20U;  // of a page; clients read no longer index
    std::uint64_t readahead_bytes = 32ULL << 20U;  // of an image; see readahead.h
    std::uint32_t tags_page = 100;
    std::uint32_t tags_page_max = 1000;
    registry::UploadLimits uploads;
    Mac upload_key{};  // the mesh's: ids made by one node are understood by all
    /// Ids made with these are understood as well: another key of the mesh, and those of uploads that began earlier.
    std::vector<Mac> other_upload_keys{};
};

/// What is known of who asks.
struct Client {
    bool loopback = false;
    bool forwarded = false;  // a Forwarded, X-Forwarded-For or Via field was there
    bool proxied = false;    // another node of this mesh passes the request on, and proved it
    bool sealed = false;     // TLS up to this node
    bool admitted = false;   // users are known here, and this one may do what it asks for
    bool sees_default_upstream = true;  // what plain names mean there
    bool may_push = true;  // to the repository that it asks about, as far as its rights go
    bool restricted = false;  // not everybody may pull from that repository
    std::string host = {};       // of its address; empty over a unix socket
    std::string address = {};    // as the log says it
    std::string certified = {};  // the common name of its certificate, when it showed one
    std::string user = {};       // who it proved to be
    /// It has shown nothing, and what it asks for may be there for users: the WWW-Authenticate that it gets in place of
    /// a 404.
    std::string challenge = {};
};

/// Who asked for a change, and when.
struct Asker {
    std::string client;  // for the log
    Instant since;
    std::string user = {};   // who it proved to be
    bool passed_on = false;  // by a member, which saw to it that the upload is this user's
    std::string counted_as = {};  // where limits are per client: its name here, or its host
    bool restricted = false;      // not everybody may pull what it pushes
};

struct ServiceAnswer;
using OnAnswer = std::function<void(ServiceAnswer)>;

/// Send `plan`; its bytes are in `file`, or arrive: then open a stream of `digest`.
struct BlobAnswer {
    registry::BlobPlan plan;
    Digest digest;
    std::uint64_t size = 0;
    std::shared_ptr<store::File> file;  // nullptr: Downloads::open_stream, with this patience
    Duration patience{};
    Duration waited{};
};
/// Read the whole body (at most `max` bytes, else 413), then go on.
struct WholeBody {
    std::uint64_t max = 0;
    std::function<void(Bytes, OnAnswer)> then;
};
/// Read the body into `upload` block by block, then call `end` once; before the body's own end when a
/// write was refused, or when there are more than `most` bytes.
struct UploadBody {
    std::shared_ptr<store::UploadFile> upload;
    std::uint64_t most = 0;
    std::function<void(std::uint64_t bytes, Status, OnAnswer)> end;  // an error: the body broke off
};
/// Pass the request on to the node that owns the upload.
struct ProxyTo {
    NodeId owner;
    Endpoint http;
};
struct ServiceAnswer {
    std::variant<registry::Answer, BlobAnswer, WholeBody, UploadBody, ProxyTo> what;
};

class Mirror;

class Service {
  public:
    Service(Core& core, ServiceOptions options);

    /// `answer` is called exactly once, later or inside the call.
    void handle(registry::Route route, const Client& client, OnAnswer answer);
    /// The same for this node itself, which gets the bytes of a manifest and not the place of its file, however large
    /// it is.
    void read_manifest(registry::GetManifest ask, const Client& client, OnAnswer answer);
    /// Clients say by `ns` which registry's name stands in front of an image. One of this mesh is no other registry's,
    /// and is taken off. `host`: how the client addressed this node.
    void take_off_own_name(registry::Route& route, std::string_view host) const;
    /// 503 on /readyz and no new pushes from now on.
    void set_draining(std::string why) { draining_ = std::move(why); }
    /// Pushes and deletes that were taken and are not answered yet.
    [[nodiscard]] std::size_t changes_in_hand() const { return changes_in_hand_->load(); }
    void set_limits(const ServiceOptions& options);  // SIGHUP: gates, time-outs, pages
    /// Where names that nobody pushed here come from; none, also once it is about to go.
    void set_mirror(Mirror* mirror) { mirror_ = mirror; }

    /// Forgets idle uploads.
    void on_deadline();
    [[nodiscard]] Instant next_deadline() const { return uploads_.next_deadline(); }

  private:
    using Name = registry::Name;

    /// What somebody may see of other registries.
    struct Sight {
        bool for_users = false;        // those that this node sees with a name of its own
        bool default_upstream = true;  // what plain names mean there
        bool pushes = true;            // it may ask to learn what a push can leave out
    };
    [[nodiscard]] Sight sight_of(const Client& client) const;
    /// This node takes changes from where it is.
    [[nodiscard]] bool trusts(const Client& client) const;

    // service/manifests.cc
    void get_manifest(registry::GetManifest ask, OnAnswer answer);
    void send_manifest(const Name& name, const Digest& digest, bool head, const std::string& if_none_match,
                       OnAnswer answer);
    void send_manifest_of(const repo::Row& row, const Digest& digest, bool head, const std::string& if_none_match,
                          const OnAnswer& answer);
    /// `heal`: one that is found bad here is fetched from a peer, once.
    void manifest_bytes(const Digest& digest, std::uint64_t size, bool heal,
                        std::function<void(Result<std::shared_ptr<const std::string>>)> done);
    void delete_manifest(const registry::DeleteManifest& ask, const Asker& asker, OnAnswer answer);
    /// The manifest, and the links to the blobs that no other one needs. `row`: as it was seen.
    void delete_with_links(const repo::Row& row, const Digest& digest, std::function<void(Status)> done);
    /// Links that it shared, when it is gone; those that are too new to judge so many more times, after `done`.
    void settle_links(const repo::Row& row, const Digest& digest, int times, std::function<void()> done);
    [[nodiscard]] LinkRelease::ReadManifest reader();
    /// Page by page, from the row after `after` on.
    void delete_tags_of(const std::string& repository, const Digest& digest, std::string after,
                        std::function<void(Status)> done);

    // service/blobs.cc
    void get_blob(registry::GetBlob ask, OnAnswer answer);
    /// `answer`, after which the layers behind this one may be begun. The name in `ask` is that of the rows.
    [[nodiscard]] OnAnswer then_read_ahead(const registry::GetBlob& ask, bool mirrored, OnAnswer answer);
    /// See Readahead::LookUp.
    void look_up_ahead(const std::string& repository, bool mirrored, const Digest& blob, Readahead::OnSize then);
    /// `named`: the size of the blob by a manifest that was given out here; only with an error.
    using OnBlobRows =
        std::function<void(Result<std::vector<repo::Row>> rows, bool more, std::optional<std::uint64_t> named)>;
    /// Rows that a client's blob waits for. Where all owners are gone or late, a manifest of `named_in` may stand in
    /// for them (docs/decisions/0088).
    void read_for_blob(const std::string& repository, const repo::Query& query, const Digest& blob,
                       const std::string& named_in, OnBlobRows then);
    /// Of a pushed one that is known to belong to the repository.
    void send_own_blob(const registry::GetBlob& ask, std::uint64_t size, const OnAnswer& answer);
    /// From the file when it is here and whole, else as it arrives.
    void send_blob(registry::BlobPlan plan, const Digest& digest, std::uint64_t size, OnAnswer answer);
    /// Once all of it is here.
    void send_file(registry::BlobPlan plan, const Digest& digest, std::uint64_t size, OnAnswer answer);
    void delete_blob(const registry::DeleteBlob& ask, const Asker& asker, OnAnswer answer);

    // service/uploads.cc
    void start_upload(registry::StartUpload ask, const Asker& asker, OnAnswer answer);
    void mount_unnamed(registry::StartUpload ask, const Asker& asker, OnAnswer answer);
    void mount_touched(const registry::StartUpload& ask, const repo::BlobLinkValue& link, const Asker& asker,
                       const OnAnswer& answer);
    void mount(const registry::StartUpload& ask, const repo::BlobLinkValue& link, const Asker& asker,
               const OnAnswer& answer);
    void open_upload(const registry::StartUpload& ask, const Asker& asker, OnAnswer answer);
    void patch_upload(registry::PatchUpload ask, const Asker& asker, OnAnswer answer);
    /// `resumable`: the client knows the session and may go on with it when the body breaks off.
    void put_upload(registry::PutUpload ask, bool resumable, const Asker& asker, OnAnswer answer);
    /// Takes the body of a session that is being written, unless it is known not to fit.
    void take_body(const registry::UploadId& id, std::optional<std::uint64_t> length, UploadBody body,
                   OnAnswer answer);
    void commit_upload(const Name& name, const registry::UploadId& id, const Digest& digest, const Asker& asker,
                       OnAnswer answer);
    void keep_upload(const Name& name, const registry::UploadId& id, const Digest& digest, const Asker& asker,
                     OnAnswer answer);
    void finish_push(const Name& name, const Digest& digest, std::uint64_t size, const Asker& asker,
                     OnAnswer answer);
    void log_deleted(std::string_view event, const std::string& repository, const std::string& what,
                     const Asker& asker);
    void upload_status(const registry::UploadStatus& ask, const Asker& asker, OnAnswer answer);
    void cancel_upload(const registry::CancelUpload& ask, const Asker& asker, OnAnswer answer);
    /// The session's id when this node owns it and who asks began it; else `answer` was given (404, or ProxyTo).
    std::optional<registry::UploadId> own_upload(const Name& name, const std::string& text, const Asker& asker,
                                                 const OnAnswer& answer);
    /// What clients call an upload of this node.
    [[nodiscard]] std::string text_of(const registry::UploadId& id, const std::string& repository) const;
    void drop_upload(const registry::UploadId& id);

    // service/mirror.cc
    /// Where the rows of a name are, and whether upstream stands behind it.
    struct Resolved {
        std::string repository;
        bool mirrored = false;
        bool unsure = false;  // it may have been pushed to of late: that upstream lacks a thing says nothing
    };
    using OnResolved = std::function<void(Result<Resolved>)>;
    /// An error when its owners do not say whether it was pushed to here.
    void resolve(const Name& name, Sight sight, Core::Wait wait, OnResolved then);
    /// The same for what is named by its digest, and so is the same wherever it comes from. One owner's word will do
    /// where the mirrored name has that row, `key`, already (docs/decisions/0087); for a blob also by mirrored_names.h.
    void resolve_for_digest(const Name& name, const std::string& key, Sight sight, Core::Wait wait, OnResolved then);
    /// For a name that is Resolved::unsure: before a 404 of upstream is passed on, two owners have to be heard.
    [[nodiscard]] OnAnswer or_as_pushed(const registry::GetBlob& ask, Sight sight, OnAnswer answer);
    /// The repository of the rows that a plain name would mean at the default upstream; nothing for other names.
    [[nodiscard]] std::optional<std::string> at_default_upstream(const Name& name, Sight sight) const;
    void look_up(registry::GetManifest ask, Sight sight, OnAnswer answer);
    void look_up(registry::GetBlob ask, Sight sight, OnAnswer answer);
    void look_up(registry::ListTags ask, Sight sight, OnAnswer answer);
    void look_up(registry::Referrers ask, Sight sight, OnAnswer answer);
    void get_mirrored(registry::GetManifest ask, OnAnswer answer);
    void list_mirrored(const registry::ListTags& ask,
                       const std::string& repository,
                       const std::string& path,
                       const std::shared_ptr<std::set<std::string>>& found,
                       const OnAnswer& answer);
    void list_mirrored(const registry::Referrers& ask, const std::string& repository, const std::string& path,
                       const std::shared_ptr<std::vector<std::string>>& pages, const OnAnswer& answer);
    /// In a turn of its own, unless there is no mirror any more: `answer` says so.
    void in_a_while(const OnAnswer& answer, std::function<void()> then);
    /// For what comes whole, of a mirrored name: 503 when it is not there by the mirror's deadline.
    [[nodiscard]] OnAnswer in_time(OnAnswer answer);
    /// `may_ask`: upstream, for a blob that no manifest named yet.
    void get_mirrored(registry::GetBlob ask, bool may_ask, OnAnswer answer);
    /// Asks upstream whether it has the blob, and how large it is; then gets it. `since`: the first try.
    void confirm_mirrored(const registry::GetBlob& ask, Instant since, const OnAnswer& answer);
    /// The rows cannot be read or written: upstream's word to this node is taken in their place.
    void get_mirrored_without_rows(const registry::GetBlob& ask, Instant since, const OnAnswer& answer);
    /// Upstream has not said that it has a blob: the client is told, unless a jam is reason to do that `again`.
    void on_unconfirmed(const Error& error, Instant since, const OnAnswer& answer, std::function<void()> again);
    /// The registry was not reached, and this node's own uplink may be the reason (docs/decisions/0081).
    [[nodiscard]] bool asks_again_in_jam(const Error& error, Instant since) const;
    void send_mirrored(const registry::GetBlob& ask, std::uint64_t size, const OnAnswer& answer);
    /// Of a mirrored repository.
    void send_range_first(registry::BlobPlan plan, const registry::GetBlob& ask, std::uint64_t size,
                          const OnAnswer& answer);

    // service/lists.cc
    /// `repository` is that of the rows, which may have another name than the one that was asked for.
    void list_tags(const registry::ListTags& ask, const std::string& repository, OnAnswer answer);
    void referrers(registry::Referrers ask, const std::string& repository, OnAnswer answer);
    void catalog(const registry::Catalog& ask, OnAnswer answer);
    /// Page by page, from the row after `after` on.
    void add_referrers(std::shared_ptr<const registry::Referrers> ask, const std::string& repository,
                       registry::ReferrersPage page, std::string after, OnAnswer answer);

    Core& core_;
    Mirror* mirror_ = nullptr;
    ServiceOptions options_;
    [[nodiscard]] OnAnswer counted(OnAnswer answer);

    PrivateMarks marks_{core_};
    TagTurns tag_turns_{core_};
    Deadlines deadlines_{core_};
    Recent<Digest, std::string> pushed_to_{16'384};  // the repository of each blob's last push through this node
    std::string draining_;
    std::size_t waiting_in_jam_ = 0;  // requests, between two tries
    /// Ended by whoever lets go of the answer last, which may be an io thread.
    std::shared_ptr<std::atomic<std::size_t>> changes_in_hand_ = std::make_shared<std::atomic<std::size_t>>(0);
    registry::Uploads uploads_;
    struct OpenUpload {
        std::shared_ptr<store::UploadFile> file;
        Instant since;
        std::string user;  // who began it, and alone may go on with it
        bool restricted = false;
    };
    std::map<registry::UploadId, OpenUpload> upload_files_;
    std::set<registry::UploadId> writing_;  // with a body in hand

    GivenManifests::Texts manifests_{8U << 20U};  // bytes
    GivenManifests given_{manifests_};
    MirroredNames mirrored_names_;
    Readahead readahead_{core_, given_, std::bind_front(&Service::look_up_ahead, this), options_.readahead_bytes};
};

}  // namespace fastreg::node
