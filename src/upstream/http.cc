#include "upstream/http.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <map>
#include <set>
#include <utility>

#include "base/endpoint.h"
#include "uv/loop.h"
#include "uv/poll.h"
#include "uv/timer.h"

namespace fastreg::upstream {
namespace {

constexpr long kRedirectsMax = 5;
constexpr std::size_t kHeadersMax = 100;
constexpr long kBytesASecondMin = 100;

struct Slist {
    void operator()(curl_slist* list) const { curl_slist_free_all(list); }
};

std::string numeric(const sockaddr& address) {
    std::array<char, INET6_ADDRSTRLEN> text{};
    const void* from = nullptr;
    if (address.sa_family == AF_INET) from = &reinterpret_cast<const sockaddr_in&>(address).sin_addr;
    if (address.sa_family == AF_INET6) from = &reinterpret_cast<const sockaddr_in6&>(address).sin6_addr;
    if (from == nullptr || inet_ntop(address.sa_family, from, text.data(), text.size()) == nullptr) return {};
    return text.data();
}

/// Where the environment says that a proxy is, as libcurl reads it: by its address, or as localhost. Who asks through
/// it connects to nothing else.
bool is_proxy(std::string_view address, int port) {
    for (const char* const name : {"http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"}) {
        const char* const said = std::getenv(name);
        std::string_view text = said == nullptr ? "" : said;
        if (const auto scheme = text.find("://"); scheme != std::string_view::npos) text.remove_prefix(scheme + 3);
        text = text.substr(0, text.find('/'));
        if (const auto user = text.rfind('@'); user != std::string_view::npos) text.remove_prefix(user + 1);
        const auto proxy = Endpoint::parse(text);
        if (!proxy || proxy->port != port) continue;
        if (proxy->host == address) return true;
        if (proxy->host == "localhost" && nearness(address) == Nearness::machine) return true;
    }
    return false;
}

int port_of(const sockaddr& address) {
    if (address.sa_family == AF_INET) return ntohs(reinterpret_cast<const sockaddr_in&>(address).sin_port);
    if (address.sa_family == AF_INET6) return ntohs(reinterpret_cast<const sockaddr_in6&>(address).sin6_port);
    return 0;
}

}  // namespace

struct Http::Impl {
    struct Transfer;
    /// One descriptor of libcurl on the loop.
    struct Watch final : uv::PollHandler {
        Watch(Impl& o, curl_socket_t s) : owner(o), socket(s) {}
        void on_readable() override { owner.act(socket, CURL_CSELECT_IN); }
        void on_writable() override { owner.act(socket, CURL_CSELECT_OUT); }
        /// libcurl looks for itself (0): a request that met the end of an idle connection is sent again on a new one,
        /// which CURL_CSELECT_ERR would end.
        void on_poll_error(int) override {
            look();
            owner.act(socket, 0);
        }
        [[nodiscard]] bool takes_error() const override { return false; }
        void look() { poll.watch((what & CURL_POLL_IN) != 0, (what & CURL_POLL_OUT) != 0); }
        Impl& owner;
        curl_socket_t socket;
        int what = 0;  // libcurl waits for
        uv::Poll poll;
    };

    Impl(uv::Loop& l, std::string s, Nearness& n, std::string ca, long connections)
        : loop(l),
          site(std::move(s) + "/"),
          ca_file(std::move(ca)),
          near(n),
          timer(l, [this] { act(CURL_SOCKET_TIMEOUT, 0); }) {
        static const CURLcode ready = curl_global_init(CURL_GLOBAL_DEFAULT);
        FR_ASSERT(ready == CURLE_OK);
        multi = curl_multi_init();
        FR_ASSERT(multi != nullptr);
        set(CURLMOPT_SOCKETFUNCTION, on_socket);
        set(CURLMOPT_SOCKETDATA, this);
        set(CURLMOPT_TIMERFUNCTION, on_timer);
        set(CURLMOPT_TIMERDATA, this);
        set(CURLMOPT_MAX_TOTAL_CONNECTIONS, connections);
    }
    ~Impl();
    Impl(const Impl&) = delete;
    Impl& operator=(const Impl&) = delete;

    template <class Value>
    void set(CURLMoption option, Value value) {
        FR_ASSERT(curl_multi_setopt(multi, option, value) == CURLM_OK);
    }

    static int on_socket(CURL*, curl_socket_t socket, int what, void* self, void*) {
        static_cast<Impl*>(self)->watch(socket, what);
        return 0;
    }
    static int on_timer(CURLM*, long ms, void* self) {
        auto& timer = static_cast<Impl*>(self)->timer;
        ms < 0 ? timer.cancel() : timer.set(Duration(std::chrono::milliseconds(ms)));
        return 0;
    }

    void watch(curl_socket_t socket, int what) {
        if (what == CURL_POLL_REMOVE) {
            watches.erase(socket);
            return;
        }
        auto& at = watches[socket];
        if (!at) {
            at = std::make_unique<Watch>(*this, socket);
            if (auto poll = uv::Poll::open(loop, socket, *at)) at->poll = std::move(*poll);
        }
        at->what = what;
        at->look();
    }

    void act(curl_socket_t socket, int events);
    void begin(Transfer* transfer);
    void drop(Transfer* transfer);
    void resume(Transfer& transfer);
    void catch_up();

    uv::Loop& loop;
    const std::string site;
    const std::string ca_file;
    Nearness& near;  // the site was seen to be
    CURLM* multi = nullptr;
    uv::Timer timer;
    std::map<curl_socket_t, std::unique_ptr<Watch>> watches;
    std::set<Transfer*> transfers;  // owned
    std::set<Transfer*> dropped;    // of them: ended from inside libcurl, which must not lose them there
    std::vector<Transfer*> begun;   // of them: made from inside libcurl, which takes none there
    bool acting = false;
    OnStatus observer = [](int) {};
};

struct Http::Impl::Transfer {
    Transfer(Impl& o, const HttpRequest& request, HttpReceiver& r)
        : owner(o), receiver(&r), own(request.url.starts_with(o.site)), easy(curl_easy_init()), most(request.most) {
        FR_ASSERT(easy != nullptr);
        for (const auto& header : request.headers) {
            headers.reset(curl_slist_append(headers.release(), header.c_str()));
        }
        const auto ms = static_cast<long>(millis_of(request.patience));
        set(CURLOPT_PRIVATE, this);
        set(CURLOPT_URL, request.url.c_str());
        set(CURLOPT_NOBODY, request.head ? 1L : 0L);
        set(CURLOPT_HTTPHEADER, headers.get());
        set(CURLOPT_USERAGENT, "fastreg/" FR_VERSION);
        set(CURLOPT_NOSIGNAL, 1L);
        // A name that is still being resolved when the request ends is left to its thread, not waited for.
        set(CURLOPT_QUICK_EXIT, 1L);
        set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
        set(CURLOPT_PROTOCOLS_STR, "http,https");
        const bool stays_sealed = request.url.starts_with("https:") && !request.may_leave_tls;
        set(CURLOPT_REDIR_PROTOCOLS_STR, stays_sealed ? "https" : "http,https");
        set(CURLOPT_FOLLOWLOCATION, 1L);
        set(CURLOPT_MAXREDIRS, kRedirectsMax);
        set(CURLOPT_CONNECTTIMEOUT_MS, ms);
        set(CURLOPT_TIMEOUT_MS, static_cast<long>(millis_of(request.whole)));
        set(CURLOPT_LOW_SPEED_LIMIT, kBytesASecondMin);
        set(CURLOPT_LOW_SPEED_TIME, std::max(1L, (ms + 500) / 1000));  // it knows whole seconds only
        // The directory of the system's authorities is looked at as well.
        if (!owner.ca_file.empty()) set(CURLOPT_CAINFO, owner.ca_file.c_str());
        set(CURLOPT_ERRORBUFFER, said.data());
        set(CURLOPT_HEADERFUNCTION, on_header);
        set(CURLOPT_HEADERDATA, this);
        set(CURLOPT_WRITEFUNCTION, on_write);
        set(CURLOPT_WRITEDATA, this);
        set(CURLOPT_OPENSOCKETFUNCTION, open_socket);
        set(CURLOPT_OPENSOCKETDATA, this);
        set(CURLOPT_PREREQFUNCTION, connected);
        set(CURLOPT_PREREQDATA, this);
    }
    ~Transfer() { curl_easy_cleanup(easy); }
    Transfer(const Transfer&) = delete;
    Transfer& operator=(const Transfer&) = delete;

    template <class Value>
    void set(CURLoption option, Value value) {
        FR_ASSERT(curl_easy_setopt(easy, option, value) == CURLE_OK);
    }

    /// Asks the host that the operator named, not one that it was led to.
    [[nodiscard]] bool at_site() const {
        long redirects = 0;
        curl_easy_getinfo(easy, CURLINFO_REDIRECT_COUNT, &redirects);
        return own && redirects == 0;
    }

    /// Where the URL itself says that it leads, for a proxy goes there; a name is the proxy's to look up.
    [[nodiscard]] Nearness named() const {
        const std::unique_ptr<CURLU, decltype(&curl_url_cleanup)> parts(curl_url(), &curl_url_cleanup);
        char* text = nullptr;
        if (curl_url_set(parts.get(), CURLUPART_URL, url().c_str(), 0) != CURLUE_OK ||
            curl_url_get(parts.get(), CURLUPART_HOST, &text, 0) != CURLUE_OK) {
            return Nearness::machine;
        }
        const std::unique_ptr<char, decltype(&curl_free)> owned(text, &curl_free);
        std::string_view host(text);
        if (host == "localhost" || host == "localhost.") return Nearness::machine;
        if (host.starts_with('[')) return nearness(host.substr(1, host.size() - 2));
        return host.find_first_not_of("0123456789.") == std::string_view::npos ? nearness(host) : Nearness::outside;
    }

    static std::size_t on_header(char* data, std::size_t, std::size_t size, void* self) {
        auto& transfer = *static_cast<Transfer*>(self);
        const std::string_view line(data, size);
        const std::size_t colon = line.find(':');
        if (line.starts_with("HTTP/")) {
            transfer.fields = {};  // of a redirect, or of 100 Continue, until now
        } else if (colon != std::string_view::npos && transfer.fields.size() < kHeadersMax) {
            std::string_view value = http::trim(line.substr(colon + 1));
            while (value.ends_with('\n') || value.ends_with('\r')) value.remove_suffix(1);
            transfer.fields.add(std::string(line.substr(0, colon)), std::string(value));
        }
        return size;
    }

    static std::size_t on_write(char* data, std::size_t, std::size_t size, void* self) {
        auto& transfer = *static_cast<Transfer*>(self);
        if (transfer.paused) return CURL_WRITEFUNC_PAUSE;
        transfer.tell_head();
        if (transfer.receiver == nullptr) return 0;  // ends it
        transfer.came += size;
        if (transfer.came > transfer.most) return 0;
        transfer.paused = !transfer.receiver->on_body(as_bytes({data, size}));
        return transfer.receiver == nullptr ? 0 : size;
    }

    static curl_socket_t open_socket(void* self, curlsocktype, curl_sockaddr* to) {
        auto& transfer = *static_cast<Transfer*>(self);
        const std::string address = numeric(to->addr);
        const Nearness next = address.empty() ? Nearness::machine : nearness(address);
        if (!transfer.at_site() && !may_lead(transfer.owner.near, next) && !is_proxy(address, port_of(to->addr))) {
            transfer.refused = address;
            return CURL_SOCKET_BAD;
        }
        return ::socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
    }

    /// Where the site itself is, by a connection that is up, certificate and all: its names alone prove nothing. Behind
    /// a proxy of this network it may be in it, but a proxy on this machine does not put it here.
    static int connected(void* self, char* address, char*, int port, int) {
        auto& transfer = *static_cast<Transfer*>(self);
        if (!transfer.at_site()) {
            if (may_lead(transfer.owner.near, transfer.named())) return CURL_PREREQFUNC_OK;
            const std::string url = transfer.url();
            transfer.refused = url.substr(0, url.find('?'));
            return CURL_PREREQFUNC_ABORT;
        }
        const Nearness at = nearness(address);
        transfer.owner.near = at != Nearness::outside && is_proxy(address, port) ? Nearness::inside : at;
        return CURL_PREREQFUNC_OK;
    }

    void tell_head() {
        if (std::exchange(told, true) || receiver == nullptr) return;
        long status = 0;
        curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
        curl_off_t wait = 0;
        curl_easy_getinfo(easy, CURLINFO_RETRY_AFTER, &wait);
        if (wait > 0) fields.set("Retry-After", std::to_string(wait));
        owner.observer(static_cast<int>(status));
        receiver->on_head(static_cast<int>(status), fields);
    }

    [[nodiscard]] std::string url() const {
        char* text = nullptr;
        curl_easy_getinfo(easy, CURLINFO_EFFECTIVE_URL, &text);
        return text == nullptr ? std::string("upstream") : text;
    }

    void end(CURLcode code) {
        if (code == CURLE_OK) tell_head();
        if (receiver == nullptr) return;
        if (!told) owner.observer(0);
        std::string where = url();  // what stands behind a question mark may be a signature
        where = where.substr(0, std::min(where.find('?'), std::size_t{200}));
        HttpReceiver& told_last = *std::exchange(receiver, nullptr);
        if (code == CURLE_OK) return told_last.on_end({});
        if (!refused.empty()) {
            return told_last.on_end(
                fail(Errc::permission_denied, where + " leads to " + refused + ", an address inside this network"));
        }
        if (came > most) return told_last.on_end(fail(Errc::too_large, where + " sends more than it should"));
        const auto errc = code == CURLE_OPERATION_TIMEDOUT ? Errc::timeout : Errc::network;
        told_last.on_end(fail(errc, where + ": " + (said[0] != 0 ? said.data() : curl_easy_strerror(code))));
    }

    Impl& owner;
    HttpReceiver* receiver;  // nullptr: nobody listens any more
    const bool own;          // the operator named its host
    CURL* easy;
    std::unique_ptr<curl_slist, Slist> headers;
    std::array<char, CURL_ERROR_SIZE> said{};
    http::Headers fields;
    std::string refused;
    const std::uint64_t most;
    std::uint64_t came = 0;
    bool told = false;
    bool paused = false;
};

Http::Impl::~Impl() {
    for (Transfer* transfer : transfers) {
        curl_multi_remove_handle(multi, transfer->easy);
        delete transfer;
    }
    curl_multi_cleanup(multi);
}

void Http::Impl::act(curl_socket_t socket, int events) {
    int running = 0;
    acting = true;
    curl_multi_socket_action(multi, socket, events, &running);
    std::vector<std::pair<Transfer*, CURLcode>> ended;
    int left = 0;
    while (const CURLMsg* message = curl_multi_info_read(multi, &left)) {
        if (message->msg != CURLMSG_DONE) continue;
        Transfer* transfer = nullptr;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &transfer);
        ended.emplace_back(transfer, message->data.result);
    }
    for (const auto& [transfer, code] : ended) transfer->end(code);
    acting = false;
    catch_up();
}

void Http::Impl::begin(Transfer* transfer) {
    if (acting) return begun.push_back(transfer);
    FR_ASSERT(curl_multi_add_handle(multi, transfer->easy) == CURLM_OK);
}

/// Behind libcurl's own calls: what was begun and ended inside of them.
void Http::Impl::catch_up() {
    for (Transfer* transfer : std::exchange(begun, {})) begin(transfer);
    for (Transfer* transfer : std::exchange(dropped, {})) drop(transfer);
}

void Http::Impl::resume(Transfer& transfer) {
    if (!std::exchange(transfer.paused, false)) return;
    const bool outer = std::exchange(acting, true);
    curl_easy_pause(transfer.easy, CURLPAUSE_CONT);
    acting = outer;
    if (!acting) catch_up();
}

void Http::Impl::drop(Transfer* transfer) {
    transfer->receiver = nullptr;
    if (acting) {
        dropped.insert(transfer);
        return;
    }
    transfers.erase(transfer);
    curl_multi_remove_handle(multi, transfer->easy);
    delete transfer;
}

namespace {

/// The end that the caller holds.
template <class Impl, class Transfer>
class Handle final : public HttpCall {
  public:
    Handle(Impl& owner, Transfer* transfer) : owner_(owner), transfer_(transfer) {}
    ~Handle() override { owner_.drop(transfer_); }
    void resume() override { owner_.resume(*transfer_); }
    [[nodiscard]] std::string url() const override { return transfer_->url(); }

  private:
    Impl& owner_;
    Transfer* transfer_;
};

}  // namespace

Http::Http(uv::Loop& loop, std::string site, Nearness& near, std::string ca_file, long connections)
    : impl_(std::make_unique<Impl>(loop, std::move(site), near, std::move(ca_file), connections)) {}
Http::~Http() = default;

void Http::observe(OnStatus observer) { impl_->observer = std::move(observer); }

std::unique_ptr<HttpCall> Http::send(const HttpRequest& request, HttpReceiver& receiver) {
    auto* transfer = new Impl::Transfer(*impl_, request, receiver);
    impl_->transfers.insert(transfer);
    impl_->begin(transfer);
    return std::make_unique<Handle<Impl, Impl::Transfer>>(*impl_, transfer);
}

}  // namespace fastreg::upstream
