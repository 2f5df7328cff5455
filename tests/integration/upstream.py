"""A registry to be mirrored: Debian's docker-registry, behind a gate that counts what is asked of it and can ask for
tokens, send slowly, break off, refuse or be away."""
import contextlib
import http.client
import http.server
import json
import os
import re
import socket
import ssl
import struct
import subprocess
import sys
import threading
import time
import urllib.parse

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Mesh, Node, check, digest_of, equal, free_ports, until  # noqa: E402


class Gate(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def do_GET(self):  # pylint: disable=invalid-name
        owner = self.server.owner
        stumble = owner.stumble(self.path)
        if stumble == "reset" or owner.silent:
            until(lambda: not owner.silent, "it speaks again", 300)
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.close_connection = True
            return self.connection.close()
        if stumble:
            return self.small(stumble, "{}")
        if self.path.startswith("/token"):
            with owner.lock:
                owner.tokens += 1
            if owner.no_tokens:
                return self.small(429, "{}", {"Retry-After": owner.no_tokens})
            until(owner.gives_tokens, "what the test waits for, with a token asked for")
            if owner.login and self.headers.get("Authorization") != owner.login:
                return self.small(401, "{}")
            return self.small(200, json.dumps({"token": self.new_token(), "expires_in": owner.token_lives}))
        with owner.lock:
            owner.asked.append((self.command, self.path))
        until(lambda: not owner.holds_back(self.path), "what the test waits for, with a request held back")
        if owner.away:
            return self.small(owner.away, "{}", {"Retry-After": owner.rest} if owner.rest else None)
        if owner.token and not self.has_token():
            realm = owner.realm or f"{owner.url}/token"
            if "Authorization" in self.headers and not owner.login:
                realm = f"{owner.url}/none"  # as nvcr.io: where tokens are given it says to who shows none
            return self.small(401, "{}", {"WWW-Authenticate": f'Bearer realm="{realm}",service="test"'})
        if owner.no_head and self.command == "HEAD" and owner.no_head_of in self.path:
            return self.small(owner.no_head, "")
        if owner.sends_on and "/blobs/" in self.path:
            return self.small(307, "", {"Location": owner.elsewhere + self.path})
        if owner.login and not owner.token and self.headers.get("Authorization") != owner.login:
            if owner.mute and "Authorization" in self.headers:
                return self.small(403, "{}")
            return self.small(401, "{}", {"WWW-Authenticate": 'Basic realm="test"'})
        if owner.refuses_ranges and "Range" in self.headers and "/blobs/" in self.path:
            return self.small(owner.refuses_ranges, "{}")
        with contextlib.ExitStack() as open_body:
            if self.command == "GET" and "/blobs/" in self.path:
                if not owner.enter():
                    return self.small(429, "{}", {"Retry-After": owner.rest} if owner.rest else None)
                open_body.callback(owner.leave)
            return self.pass_on(owner, open_body)

    def new_token(self):
        """It opens what was asked for, and nothing else."""
        asked = urllib.parse.parse_qs(urllib.parse.urlsplit(self.path).query)
        return "~".join([self.server.owner.token, *asked.get("service", []), *asked.get("scope", [])])

    def has_token(self):
        shown = self.headers.get("Authorization", "").split("~")
        name = re.match(r"/v2/(.+)/(manifests|blobs|tags|referrers)/", self.path)
        return shown[:2] == [f"Bearer {self.server.owner.token}", "test"] and (
            not name or f"repository:{name[1]}:pull" in shown)

    def pass_on(self, owner, open_body):
        onward = http.client.HTTPConnection("127.0.0.1", owner.port, timeout=30)
        onward.request(self.command, self.path, headers={k: v for k, v in self.headers.items() if k.lower() == "accept"
                                                         or k.lower() == "range" and not owner.no_ranges})
        answer = onward.getresponse()
        if self.command == "GET" and "/blobs/" in self.path:
            with owner.lock:
                owner.parts.append(answer.getheader("Content-Range"))
        length = int(answer.getheader("Content-Length") or 0)
        self.send_response_only(200 if owner.parts_as_200 and answer.status == 206 else answer.status)
        for name, value in answer.getheaders():
            if owner.other_parts and name.lower() == "content-range":
                value = value.replace("bytes ", "bytes 1")
            if owner.says and name.lower() == "content-type" and "/manifests/" in self.path:
                value = owner.says
            unsaid = owner.says_no_size and self.command == "HEAD" and "/blobs/" in self.path
            if name.lower() == "content-length" and unsaid:
                continue
            if name.lower() not in ("connection", "transfer-encoding", "date"):
                self.send_header(name, value)
        self.end_headers()
        sent = 0
        while self.command == "GET" and (piece := answer.read(65536)):
            if owner.lies and "/manifests/sha256:" in self.path:
                piece = piece.replace(b"layers", b"LAYERS")
            if owner.cut_after is not None and sent >= owner.cut_after:
                owner.cut_after = None
                open_body.close()
                self.close_connection = True
                self.connection.close()
                return None
            if owner.rate and len(piece) == 65536:
                time.sleep(len(piece) / owner.rate)
            if sent + len(piece) == length:  # who has the last byte may ask again before this goes on
                open_body.close()
            self.wfile.write(piece)
            sent += len(piece)
            if sent == len(piece) < length:
                until(owner.goes_on, "what the test waits for, with the beginning of a body sent")
            with owner.lock:
                owner.bytes += len(piece)
        onward.close()
        return None

    do_HEAD = do_GET

    def small(self, status, text, headers=None):
        self.send_response_only(status)
        for name, value in {"Content-Length": str(len(text)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(text.encode())


class Elsewhere(http.server.BaseHTTPRequestHandler):
    """Where blobs are sent on to, and a stranger's token server: keeps what it was shown."""

    def log_message(self, *_):
        pass

    def do_GET(self):  # pylint: disable=invalid-name
        owner = self.server.owner
        with owner.lock:
            owner.shown.append((self.path, self.headers.get("Authorization")))
        text = b'{"token":"of-a-stranger","expires_in":300}'
        if "/blobs/" in self.path:
            onward = http.client.HTTPConnection("127.0.0.1", owner.port, timeout=30)
            onward.request("GET", self.path, headers={"Range": self.headers["Range"]} if self.headers["Range"] else {})
            text = onward.getresponse().read()
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)


class Quiet(http.server.ThreadingHTTPServer):
    """Clients that go away are what these tests are about."""
    daemon_threads = True

    def handle_error(self, request, client_address):
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, client_address)


class Upstream(Node):
    """Pushes go to the registry itself; `url` is the gate, which a mirror is given."""

    def __init__(self, mesh, papers=None):
        super().__init__(mesh, 0, mesh.root)
        [self.port] = free_ports(1)
        config = os.path.join(mesh.root, "registry.yml")
        with open(config, "w") as f:
            f.write(f"version: 0.1\nlog: {{level: error, accesslog: {{disabled: true}}}}\n"
                    f"storage: {{filesystem: {{rootdirectory: {mesh.root}/registry}}}}\n"
                    f"http: {{addr: 127.0.0.1:{self.port}}}\n")
        with open(os.path.join(mesh.root, "registry.log"), "w") as log:
            mesh.processes.append(subprocess.Popen(["docker-registry", "serve", config], stdout=log, stderr=log))
        self.ready = {"http": f"127.0.0.1:{self.port}"}
        self.lock, self.asked, self.bytes, self.tokens = threading.Lock(), [], 0, 0
        self.token, self.away, self.cut_after, self.rate = "", 0, None, 0
        self.login = ""  # the Authorization of those who may see anything
        self.rest = ""  # the Retry-After of who is away
        self.no_tokens = ""  # the same of its token server, which answers 429 then
        self.mute = False  # a password that was good is refused without a word of what is wanted, as by ECR
        self.refuses_ranges = 0  # what a request for a part of a blob is answered with
        self.says_no_size = False  # HEAD of a blob leaves out its length
        self.silent = False  # takes connections and never answers
        self.stumbles = {}  # {part of a path: what its next request meets, a status or "reset"}
        self.token_lives = 300  # seconds
        self.gives_tokens = lambda: True  # until then its token server does not answer
        self.no_head = 0  # what a HEAD is answered with, where that is not what GET is
        self.no_head_of = ""  # a part of the paths for which that holds
        self.says = ""  # the Content-Type of all manifests, where it is not what they are
        self.lies = False  # sends other manifests than it was asked for
        self.sends_on = False  # blobs are at another host
        self.open, self.most_open = 0, 0  # bodies of blobs that are being sent
        self.takes, self.refused = 1000, 0  # so many of them; how many more were asked for
        self.no_ranges = False  # sends the whole blob, whatever part is asked for
        self.parts_as_200 = False  # sends the part, with its Content-Range
        self.other_parts = False  # says that it is another
        self.parts = []  # the Content-Range of each answer with a blob
        self.holds_back = lambda path: False  # for so long a request is not answered
        self.goes_on = lambda: True  # until then no body is sent behind its beginning
        self.realm, self.shown = "", []  # of its token server, where it is not its own; (path, Authorization) there
        self.other = Quiet(("127.0.0.1", 0), Elsewhere)
        self.other.owner = self
        self.elsewhere = f"http://localhost:{self.other.server_port}"
        threading.Thread(target=self.other.serve_forever, daemon=True).start()
        self.server = Quiet(("127.0.0.1", 0), Gate)
        self.server.owner = self
        if papers:  # (certificate, key): the gate speaks TLS
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*papers)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True,
                                                     do_handshake_on_connect=False)
        self.url = f"{'https' if papers else 'http'}://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

        def answers():
            try:
                return self.get("/v2/").status == 200
            except OSError:
                return False
        until(answers, "docker-registry answers")

    def request(self, method, path, body=None, headers=None, **more):  # pylint: disable=arguments-differ
        if path.startswith("http"):  # the Location of an upload
            place = urllib.parse.urlsplit(path)
            path = f"{place.path}?{place.query}"
        headers = {"Content-Type": "application/octet-stream", **(headers or {})}
        return super().request(method, path, body, headers, **more)

    def name(self):
        """What stands in front of its images."""
        return self.url.split("//")[1]

    def enter(self):
        with self.lock:
            if self.open >= self.takes:
                self.refused += 1
                return False
            self.open += 1
            self.most_open = max(self.most_open, self.open)
            return True

    def leave(self):
        with self.lock:
            self.open -= 1

    def stumble(self, path):
        with self.lock:
            return next((self.stumbles.pop(part) for part in self.stumbles if part in path), None)

    def count(self, method, part):
        with self.lock:
            return sum(m == method and part in path for m, path in self.asked)

    def forget(self):
        with self.lock:
            self.asked, self.parts, self.bytes, self.most_open = [], [], 0, 0

    def close(self):
        self.silent = False
        for server in (self.server, self.other):
            server.shutdown()
            server.server_close()


def once(upstream, digests):
    """Each blob was fetched by one request, for however many nodes."""
    for digest in digests:
        times = upstream.count("GET", f"/blobs/{digest}")
        check(times == 1, f"{digest} was fetched {times} times: {upstream.asked}")


def ranges_keep_2_mb_a_second(node, upstream, layer, path, limit):
    """Four ranges from the end of a cold layer: each comes before the rest, none sooner than `limit` allows."""
    begin, step = time.monotonic(), 2_000_000
    for end in range(len(layer), len(layer) - 4 * step, -step):
        part = node.get(path, Range=f"bytes={end - step}-{end - 1}")
        check(part.body == layer[end - step:end], f"{limit}: up to {end}")
        check(f"bytes {end - step}-{end - 1}/{len(layer)}" in upstream.parts,
              f"{limit}: before the rest: {upstream.parts}")
    took = time.monotonic() - begin
    check(took > 2, f"{limit}: it took {took:.1f} s; the last may begin after 2.5")


@contextlib.contextmanager
def mirrored(count, *flags, own=()):
    """(nodes, the registry that they mirror); `own`: more flags of the first node."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            mesh.flags = ("--upstream-url", upstream.url, *flags)
            for number in range(count):
                mesh.add(*(own if number == 0 else ()))
            mesh.settle()
            yield mesh, upstream
        finally:
            upstream.close()


def pull(node, name, reference, query=""):
    """An image as a client takes it; (digest of the manifest, {digest: bytes} of the rest)."""
    answer = node.get(f"/v2/{name}/manifests/{reference}{query}")
    equal(answer.status, 200, f"the manifest at node {node.number}: {answer.body[:300]!r}")
    found = {}
    parts = json.loads(answer.body)
    for part in [parts["config"], *parts["layers"]]:
        blob = node.get(f"/v2/{name}/blobs/{part['digest']}{query}")
        equal(blob.status, 200, f"{part['digest']} at node {node.number}: {blob.body[:300]!r}")
        equal(digest_of(blob.body), part["digest"], "the bytes")
        found[part["digest"]] = len(blob.body)
    return digest_of(answer.body), found


def at_once(jobs):
    """Runs them side by side; what the first that failed says."""
    failures = []

    def run(job):
        try:
            job()
        except Exception as why:  # pylint: disable=broad-except
            failures.append(why)
    threads = [threading.Thread(target=run, args=(job,)) for job in jobs]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]
