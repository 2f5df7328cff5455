"""The registry under TLS and with users: who gets in, who is asked, who is turned away, on every node alike."""
import concurrent.futures
import contextlib
import os
import re
import resource
import select
import signal
import socket
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, Mesh, check, digest_of, equal, reach_from_elsewhere, run_cases, until  # noqa: E402
from papers import Papers, basic, bearer, htpasswd, jwt, run  # noqa: E402
from upstream import Upstream  # noqa: E402


@contextlib.contextmanager
def guarded(count, words="", tls=False, cost=5, **users):
    """(nodes with this configuration, their authority); `users`: names and passwords."""
    with Mesh(0) as mesh:
        papers = Papers(os.path.join(mesh.root, "papers"))
        config = os.path.join(mesh.root, "fastreg.toml")
        if tls:
            cert, key = papers.sign("node")
            words = f'[http]\ntls-cert = "{cert}"\ntls-key = "{key}"\n{words}'
        if users:
            words += f'\n[auth]\nhtpasswd = "{htpasswd(papers.at("users"), cost, **users)}"\n'
        with open(config, "w") as f:
            f.write(words)
        mesh.flags = ("--config", config)
        for _ in range(count):
            mesh.add().tls = papers.trust() if tls else None
        mesh.settle()
        yield mesh, papers


def said(answer):
    return answer.status, answer.code()


def ticket(node, headers=None):
    """As a client takes it: by the address in the challenge."""
    asked = node.request("GET", "/v2/")
    equal(asked.status, 401, "who shows nothing is asked")
    realm = re.fullmatch(r'Bearer realm="https?://[^/]+(/[^"]+)",service="fastreg"', asked.header("WWW-Authenticate"))
    check(realm, f"the challenge: {asked.header('WWW-Authenticate')}")
    return node.request("GET", realm[1] + "?service=fastreg", headers=headers)


def test_blobs_travel_under_tls():
    """What is pushed under TLS comes back whole, in ranges and while it still arrives at the node."""
    with guarded(2, tls=True) as (mesh, _):
        data = os.urandom(9_000_000)
        digest = mesh[1].push_blob("a/b", data)
        for node in mesh.nodes:
            got = node.get(f"/v2/a/b/blobs/{digest}")
            equal((got.status, digest_of(got.body)), (200, digest), f"the blob at node {node.number}")
            part = node.get(f"/v2/a/b/blobs/{digest}", Range="bytes=100000-200000")
            equal((part.status, part.body == data[100_000:200_001]), (206, True), "a range")
            equal(node.head(f"/v2/a/b/blobs/{digest}").header("Content-Length"), str(len(data)), "HEAD")


def test_a_request_in_clear_is_told_so():
    """A client with the wrong scheme must learn it from the first answer, and nothing else."""
    with guarded(1, tls=True) as (mesh, papers):
        digest = mesh[1].push_blob("a/b", b"secret")
        mesh[1].tls = None
        for path in ("/v2/", f"/v2/a/b/blobs/{digest}"):
            refused = mesh[1].get(path)
            equal(refused.status, 400, f"{path} in clear")
            check("speaks HTTPS" in refused.body.decode(), refused.body)
        with mesh[1].connect() as s:  # a handshake that is none
            s.sendall(b"\x16\x03\x01\x00\x05hello")
            s.settimeout(10)
            check(b"secret" not in s.recv(1000), "an alert, or nothing")
        mesh[1].tls = papers.trust()
        equal(mesh[1].get("/v2/").status, 200, "the node goes on")


def test_an_upload_goes_on_at_another_node_under_tls():
    """Nodes pass an upload on to each other in clear, with a proof: nobody else gets in that way."""
    with guarded(2, tls=True, alice="sesame") as (mesh, _):
        for node in mesh.nodes:
            node.always = basic("alice", "sesame")
        data = os.urandom(300_000)
        place = mesh[1].request("POST", "/v2/a/b/blobs/uploads/").header("Location")
        equal(mesh[2].request("PATCH", place, data[:100_000]).status, 202, "a piece by the other node")
        equal(mesh[1].request("PATCH", place, data[100_000:]).status, 202, "a piece by its own")
        done = mesh[2].request("PUT", f"{place}?digest={digest_of(data)}")
        equal(done.status, 201, f"the end by the other node: {done.body!r}")
        equal(mesh[1].get(f"/v2/a/b/blobs/{digest_of(data)}").body == data, True, "the bytes")


def test_certificates_are_replaced_by_sighup():
    """They end every few months: no connection may be cut for it, and a broken file must not lock anybody out."""
    with guarded(1, tls=True) as (mesh, papers):
        node = mesh[1]

        def serial():
            with node.connect() as raw, papers.trust().wrap_socket(raw, server_hostname="127.0.0.1") as s:
                return int(s.getpeercert()["serialNumber"], 16)
        equal(serial(), 1, "the first certificate")
        old = node.connect()
        with papers.trust().wrap_socket(old, server_hostname="127.0.0.1") as kept:
            papers.sign("node")
            node.process.send_signal(signal.SIGHUP)
            until(lambda: serial() == 2, "the second certificate is shown")
            kept.sendall(b"GET /v2/ HTTP/1.1\r\nHost: a\r\n\r\n")
            check(kept.recv(100).startswith(b"HTTP/1.1 200"), "a connection from before goes on")
        with open(papers.at("node.pem"), "w") as f:
            f.write("nonsense")
        node.process.send_signal(signal.SIGHUP)
        until(lambda: "config.not_reloaded" in node.log_text(), "the broken file is named")
        check("http.tls-cert" in node.log_text(), node.log_tail())
        equal(serial(), 2, "the one before stays")


def test_users_come_in_and_others_are_asked():
    """docker, podman and containerd all begin like this: 401, a token for the password, then the request again."""
    with guarded(2, alice="sesame") as (mesh, _):
        one, two = mesh.nodes
        equal(said(one.get("/v2/a/b/manifests/v1")), (401, "UNAUTHORIZED"), "a pull by nobody")
        equal(said(one.request("POST", "/v2/a/b/blobs/uploads/")), (401, "UNAUTHORIZED"), "a push by nobody")
        check('scope="repository:a/b:pull,push"' in
              one.request("POST", "/v2/a/b/blobs/uploads/").header("WWW-Authenticate"), "the scope of a push")
        equal(ticket(one).status, 401, "no token for nobody")
        equal(ticket(one, basic("alice", "wrong")).status, 401, "no token for a wrong password")
        equal(ticket(one, basic("bob", "sesame")).status, 401, "no token for a stranger")
        given = ticket(one, basic("alice", "sesame"))
        equal(given.status, 200, "a token")
        token = given.json()["token"]
        equal(given.json()["access_token"], token, "under both names")
        for node in mesh.nodes:  # a token of one node opens all
            equal(node.get("/v2/", **bearer(token)).status, 200, f"node {node.number} takes it")
        two.always = bearer(token)
        digest, _ = two.push_manifest("a/b", "v1", [b"layer"])
        two.always = bearer(token[:-1] + ("A" if token[-1] != "A" else "B"))
        equal(two.get("/v2/").status, 401, "a changed token")
        equal(one.get("/v2/a/b/manifests/v1", **basic("alice", "sesame")).header("Docker-Content-Digest"), digest,
              "a password alone is enough")
        equal(one.get("/v2/_catalog").status, 401, "names of repositories are for users")
        equal(ticket(one, bearer(token)).status, 401, "a token gives no further one")
        equal(one.get("/livez").status, 200, "whether it lives is for everybody")


def test_rules_say_who_may_do_what():
    """A repository of one team is not another team's, on the node that has it and on the one that has not."""
    rules = '''
[[access]]
repositories = "team/*"
pull = ["alice", "bob"]
push = ["alice"]
[[access]]
repositories = "public/*"
pull = ["anybody"]
'''
    with guarded(2, rules, alice="a", bob="b", carol="c") as (mesh, _):
        one, two = mesh.nodes
        one.always = basic("alice", "a")
        one.push_manifest("team/app", "v1", [b"layer"])
        one.push_manifest("public/app", "v1", [b"public layer"])
        path = "/v2/team/app/manifests/v1"
        for node in mesh.nodes:
            equal(node.get(path, **basic("bob", "b")).status, 200, "bob pulls")
            equal(said(node.get(path, **basic("carol", "c"))), (403, "DENIED"), "carol does not")
            blob = f"/v2/team/app/blobs/{digest_of(b'layer')}"
            equal(said(node.get(blob, **basic("carol", "c"))), (403, "DENIED"), "to know the digest is no right")
            equal(said(node.request("POST", "/v2/team/app/blobs/uploads/", headers=basic("bob", "b"))),
                  (403, "DENIED"), "bob does not push")
        equal(two.get("/v2/public/app/manifests/v1").status, 200, "everybody pulls what is public")
        equal(two.get(path).status, 401, "and nothing else")
        stranger = ticket(two)
        equal(stranger.status, 200, "who has no name gets a token, too: docker pulls with nothing else")
        equal(two.get("/v2/public/app/manifests/v1", **bearer(stranger.json()["token"])).status, 200, "it opens this")
        equal(two.get(path, **bearer(stranger.json()["token"])).status, 401, "and not that")
        for listing in ("/v2/team/app/tags/list", "/v2/_catalog"):
            equal(two.get(listing, **bearer(stranger.json()["token"])).status, 401, f"nor {listing}")
        # Who may not read a repository gets no blob of it by mounting it either.
        mount = f"/v2/carol/own/blobs/uploads/?mount={digest_of(b'layer')}&from=team/app"
        equal(two.request("POST", mount, headers=basic("carol", "c")).status, 202, "carol has to upload it")
        equal(two.request("POST", mount, headers=basic("bob", "b")).status, 201, "bob mounts it")
        unnamed = mount.split("&")[0]
        equal(one.request("POST", unnamed, headers=basic("carol", "c")).status, 202, "nor by naming no repository")
        equal(one.request("POST", unnamed, headers=basic("alice", "a")).status, 201, "alice may read them all")


def test_to_delete_is_a_right_of_its_own():
    """Who may pull and push may not take away what others rely on."""
    rules = 'deletes = "allow"\n[[access]]\nrepositories = "*"\npush = ["alice", "bob"]\ndelete = ["alice"]\n'
    with guarded(1, rules, alice="a", bob="b") as (mesh, _):
        node = mesh[1]
        node.always = basic("bob", "b")
        digest, _ = node.push_manifest("a/b", "v1", [b"layer"])
        node.always = {}
        for what in (f"blobs/{digest_of(b'layer')}", "manifests/v1", f"manifests/{digest}"):
            path = f"/v2/a/b/{what}"
            equal(said(node.request("DELETE", path, headers=basic("bob", "b"))), (403, "DENIED"), f"bob: {what}")
            equal(node.get(path, **basic("bob", "b")).status, 200, f"{what} is still there")
            equal(node.request("DELETE", path, headers=basic("alice", "a")).status, 202, f"alice: {what}")
            equal(node.get(path, **basic("bob", "b")).status, 404, f"{what} is gone")


def test_a_rule_for_a_name_like_one_of_docker_hub():
    """docker.io/app was looked up as docker.io/library/app, also where it is the mesh's own: its rule did not count."""
    words = 'own-names = "docker.io"\n[[access]]\nrepositories = "docker.io/app"\npush = ["alice"]\n'
    with guarded(1, words, alice="sesame", bob="sesame") as (mesh, _):
        for user, status in (("alice", 202), ("bob", 403)):
            asked = mesh.nodes[0].request("POST", "/v2/docker.io/app/blobs/uploads/", headers=basic(user, "sesame"))
            equal(asked.status, status, f"a push by {user}: {asked.body!r}")


def test_an_upload_is_of_who_began_it():
    """Whoever sees the address of an upload in a log, or on the way, must not write into it, end it or drop it."""
    with guarded(2, alice="a", bob="b") as (mesh, _):
        one, two = mesh.nodes
        alice, bob = basic("alice", "a"), basic("bob", "b")
        place = one.request("POST", "/v2/a/b/blobs/uploads/", headers=alice).header("Location")
        equal(one.request("PATCH", place, b"hers", alice).status, 202, "her first bytes")
        for node in mesh.nodes:
            for method, body in (("GET", None), ("PATCH", b"his"), ("DELETE", None), ("PUT", b"")):
                path = f"{place}?digest={digest_of(b'hers')}" if method == "PUT" else place
                equal(said(node.request(method, path, body, bob)), (404, "BLOB_UPLOAD_UNKNOWN"),
                      f"{method} by bob at node {node.number}")
        equal(two.request("PATCH", place, b" and hers", alice).status, 202, "she goes on, at another node")
        done = two.request("PUT", f"{place}?digest={digest_of(b'hers and hers')}", b"", alice)
        equal(done.status, 201, f"and ends it: {done.body!r}")


def test_every_request_is_asked_who_it_is():
    with guarded(1, alice="a") as (mesh, _):
        node = mesh[1]
        node.always = basic("alice", "a")
        digest, _ = node.push_manifest("a/b", "v1", [b"layer"])
        place = node.request("POST", "/v2/a/b/blobs/uploads/").header("Location")
        node.always = {}
        blob = f"/v2/a/b/blobs/{digest_of(b'layer')}"
        for method, path in [("GET", "/v2/"), ("GET", "/v2/_catalog"), ("GET", "/v2/a/b/tags/list"),
                             ("GET", f"/v2/a/b/referrers/{digest}"), ("POST", "/v2/a/b/blobs/uploads/"),
                             *((m, f"/v2/a/b/manifests/{r}") for m in ("GET", "HEAD", "PUT", "DELETE")
                               for r in ("v1", digest)),
                             *((m, blob) for m in ("GET", "HEAD", "DELETE")),
                             *((m, place) for m in ("GET", "PATCH", "DELETE")),
                             ("PUT", f"{place}?digest={digest}")]:
            equal(node.request(method, path).status, 401, f"{method} {path}")


def test_guessing_is_slow():
    """Ten wrong passwords a minute; who logged in before is not locked out by it."""
    with guarded(1, alice="sesame") as (mesh, _):
        node = mesh[1]
        equal(node.get("/v2/", **basic("alice", "sesame")).status, 200, "the right one")
        answers = [node.get("/v2/", **basic("alice", f"guess {i}")).status for i in range(12)]
        equal(answers, [401] * 10 + [429] * 2, "guesses")
        check(node.get("/v2/", **basic("alice", "one more")).header("Retry-After"), "when to try again is told")
        equal(node.get("/v2/", **basic("alice", "sesame")).status, 200, "the right one, from the same address")
        with socket.create_connection(node.address(), 30, ("127.0.0.2", 0)) as elsewhere:
            field = basic("alice", "another guess")["Authorization"]
            elsewhere.sendall(f"GET /v2/ HTTP/1.1\r\nHost: a\r\nAuthorization: {field}\r\n\r\n".encode())
            check(elsewhere.recv(100).startswith(b"HTTP/1.1 401"), "another address has its own ten")


def status_from(node, host, headers):
    """Of GET /v2/ from that address of this machine."""
    with socket.create_connection(node.address(), 30, (host, 0)) as client:
        fields = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        client.sendall(f"GET /v2/ HTTP/1.1\r\nHost: a\r\n{fields}\r\n".encode())
        return int(client.recv(100).split()[1])


def test_who_has_to_wait_cannot_go_on_guessing():
    """A password that somebody had used lately was taken all the same: 429 or 200 told a guess, without bcrypt."""
    with guarded(1, alice="sesame") as (mesh, _):
        def tried(host, password):
            return status_from(mesh[1], host, basic("alice", password))
        equal(tried("127.0.0.1", "sesame"), 200, "alice logs in")
        for host, guesses in (("127.0.0.2", 10), ("127.0.0.1", 110)):
            equal({tried(host, f"{host} {i}") for i in range(guesses)} - {429}, {401}, "guesses")
            equal(tried(host, "sesame"), 429, f"the right one after {guesses} from {host}")
        equal(tried("127.0.0.3", "sesame"), 200, "alice, from where nobody has guessed")


def test_one_client_of_a_proxy_does_not_keep_others_from_logging_in():
    """With another name each time it had all the passwords that may wait for their look."""
    with guarded(1, cost=11, alice="sesame") as (mesh, _):
        def tried(user, address):
            return status_from(mesh[1], "127.0.0.1", {**basic(user, "sesame"), "X-Forwarded-For": address})
        with concurrent.futures.ThreadPoolExecutor(80) as pool:
            flood = [pool.submit(tried, f"nobody{i}", f"10.0.{i}.1, 192.0.2.1") for i in range(80)]
            until(lambda: any(one.done() and one.result() == 503 for one in flood), "it has all that it may have")
            equal(tried("alice", "192.0.2.2"), 200, "alice")
            check(sum(one.result() == 503 for one in flood) > 30, "most of the others got no look")


def test_a_full_line_of_passwords_is_no_way_to_guess():
    """503 or 200 told each guess, and none was counted."""
    with guarded(1, cost=12, alice="sesame") as (mesh, _):
        def tried(user, password):
            return status_from(mesh[1], "127.0.0.1", {**basic(user, password), "X-Forwarded-For": "192.0.2.1"})
        equal(tried("alice", "sesame"), 200, "alice logs in")
        over = []

        def keep_a_place(number):
            while not over:
                if tried(f"nobody{number} {time.monotonic()}", "x") == 503:
                    time.sleep(0.002)
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            pool.map(keep_a_place, range(12))
            try:
                until(lambda: tried("somebody", str(time.monotonic())) == 503, "the line is full")
                for guess in range(120):
                    tried("alice", f"guess {guess}")
                equal(tried("alice", "sesame"), 429, "the right one after 120 guesses")
            finally:
                over.append(True)
                mesh[1].stop()


def test_a_password_for_docker_hub():
    """Docker shows it to its mirrors: it was turned away there, went to the hub for everything, and after ten images
    nobody of that machine could log in."""
    with guarded(1, '[[access]]\nrepositories = "public/*"\npull = ["anybody"]\n', alice="sesame") as (mesh, _):
        node, hub = mesh[1], basic("bob", "of the hub")
        node.always = basic("alice", "sesame")
        for name in ("public/app", "team/app"):
            node.push_manifest(name, "v1", [b"layer"])
        node.always = {}
        node.process.send_signal(signal.SIGHUP)  # so that alice is not known any more
        until(lambda: "config.reloaded" in node.log_text(), "it was read again")
        for _ in range(15):
            given = node.get("/v2/_token?service=fastreg&scope=repository%3Apublic%2Fapp%3Apull", **hub)
            equal(given.status, 200, f"a token for pulls: {given.body!r}")
        token = bearer(given.json()["token"])
        equal(node.get("/v2/public/app/manifests/v1", **token).status, 200, "what is for everybody")
        equal(node.get("/v2/team/app/manifests/v1", **token).status, 401, "and nothing else")
        for query in ("", "?scope=repository%3Apublic%2Fapp%3Apull%2Cpush", "?scope=registry%3Acatalog%3A%2A",
                      "?scope=repository%3Aa%3Apull%20repository%3Ab%3Apush%2Cpull"):
            equal(said(node.get(f"/v2/_token{query}", **hub)), (401, "UNAUTHORIZED"), f"docker login, a push: {query}")
        equal(node.get("/v2/", **basic("alice", "sesame")).status, 200, "alice logs in from the same machine")
        for i in range(15):  # as of the many users of a machine, or behind one address: was 429 from the eleventh on
            given = node.get("/v2/_token?scope=repository%3Apublic%2Fapp%3Apull", **basic(f"user{i}", "of the hub"))
            equal(given.status, 200, f"a token for pulls of user {i}: {given.body!r}")


def test_passwords_are_not_taken_in_clear_from_elsewhere():
    """Whoever is on the way would read them."""
    with guarded(1, alice="sesame") as (mesh, _):
        node = mesh[1]
        reach_from_elsewhere(mesh, node)
        refused = node.get("/v2/", **basic("alice", "sesame"))
        equal(said(refused), (403, "DENIED"), "a password in clear")
        check("over TLS only" in refused.body.decode(), refused.body)


def test_a_token_server():
    """Its word counts as far as it goes: the repository, the actions, the time."""
    with Mesh(0) as mesh:
        papers = Papers(os.path.join(mesh.root, "papers"))
        key, public = papers.at("server.key"), papers.at("server.pub")
        run("openssl", "genrsa", "-out", key, "2048")
        run("openssl", "rsa", "-in", key, "-pubout", "-out", public)
        config = os.path.join(mesh.root, "fastreg.toml")
        with open(config, "w") as f:
            f.write(f'[auth]\ntoken-realm = "https://auth.example/token"\ntoken-service = "fleet"\n'
                    f'token-issuer = "auth"\ntoken-keys = "{public}"\n')
        mesh.flags = ("--config", config)
        node = mesh.add()
        asked = node.get("/v2/a/b/manifests/v1")
        equal(asked.header("WWW-Authenticate"),
              'Bearer realm="https://auth.example/token",service="fleet",scope="repository:a/b:pull"', "the challenge")
        claims = {"iss": "auth", "aud": "fleet", "sub": "ci", "exp": int(time.time()) + 300,
                  "access": [{"type": "repository", "name": "a/b", "actions": ["pull", "push"]}]}
        node.always = bearer(jwt(key, claims))
        node.push_manifest("a/b", "v1", [b"layer"])
        equal(node.get("/v2/a/b/manifests/v1").status, 200, "what it allows")
        equal(said(node.get("/v2/a/c/manifests/v1")), (403, "DENIED"), "another repository")
        node.always = bearer(jwt(key, {**claims, "exp": int(time.time()) - 120}))
        over = node.get("/v2/a/b/manifests/v1")
        equal(said(over), (401, "UNAUTHORIZED"), "a token that is over")
        check("is over" in over.body.decode(), over.body)


def test_a_push_with_a_token_for_each_step():
    """Clients ask for layers with a token that is good for pulls alone. Who was told of one that only the mirrored
    registry has left it out, and the manifest was refused."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            papers = Papers(os.path.join(mesh.root, "papers"))
            key, public = papers.at("server.key"), papers.at("server.pub")
            run("openssl", "genrsa", "-out", key, "2048")
            run("openssl", "rsa", "-in", key, "-pubout", "-out", public)
            node = mesh.add("--upstream-url", upstream.url, "--auth-token-realm", "https://auth.example/token",
                            "--auth-token-keys", public)
            layer = os.urandom(5000)
            upstream.push_manifest("team/app", "v1", [layer])
            claims = {"sub": "ci", "exp": int(time.time()) + 300}
            access = {"type": "repository", "name": "team/app", "actions": ["pull"]}
            pulls = bearer(jwt(key, {**claims, "access": [access]}))
            path = f"/v2/team/app/blobs/{digest_of(layer)}"
            equal(node.request("HEAD", path, headers=pulls).status, 404, "what a push may leave out")
            equal(node.get(path, **pulls).status, 200, "what a pull gets")
        finally:
            upstream.close()


def test_clients_by_certificate():
    """A machine has no password to type: its certificate says who it is."""
    with Mesh(0) as mesh:
        papers = Papers(os.path.join(mesh.root, "papers"))
        cert, key = papers.sign("node")
        papers.sign("client", common="ci")
        config = os.path.join(mesh.root, "fastreg.toml")
        with open(config, "w") as f:
            f.write(f'[http]\ntls-cert = "{cert}"\ntls-key = "{key}"\nclient-ca = "{papers.at("ca.pem")}"\n'
                    '[[access]]\nrepositories = "*"\npush = ["ci"]\n')
        mesh.flags = ("--config", config)
        node = mesh.add()
        node.tls = papers.trust("client")
        node.push_manifest("a/b", "v1", [b"layer"])
        check("ci at 127.0.0.1" in node.log_text(), "the log says who pushed")
        node.tls = papers.trust()
        equal(node.get("/v2/a/b/manifests/v1").status, 401, "who shows none is asked")


def test_a_node_for_reading_and_tags_that_stay():
    """A mirror for the fleet takes no pushes; a release is what it was when it was released."""
    with Mesh(1, "--immutable-tags", "v*, stable/*:*") as mesh:
        reader = mesh.add("--read-only", "true", "--deletes", "allow")
        mesh.settle()
        node = mesh[1]
        first, text = node.push_manifest("a/b", "v1", [b"one"])
        node.push_manifest("a/b", "latest", [b"one"])
        node.push_manifest("a/b", "latest", [b"two"])
        again = node.request("PUT", "/v2/a/b/manifests/v1", text, {"Content-Type": MANIFEST})
        equal(again.status, 201, "the same once more")
        other = node.get("/v2/a/b/manifests/latest")
        moved = node.request("PUT", "/v2/a/b/manifests/v1", other.body, {"Content-Type": other.header("Content-Type")})
        equal(said(moved), (403, "DENIED"), "another one under the same tag")
        equal(node.get("/v2/a/b/manifests/v1").header("Docker-Content-Digest"), first, "the tag stands")
        _, stable = node.push_manifest("stable/x", "latest", [b"one"])
        moved = node.request("PUT", "/v2/stable/x/manifests/latest", stable + b" ", {"Content-Type": MANIFEST})
        equal(said(moved), (403, "DENIED"), "any tag of a repository that a pattern names")
        equal(reader.get("/v2/a/b/manifests/v1").status, 200, "the reader gives it")
        blob = f"/v2/a/b/blobs/{digest_of(b'one')}"
        for method, path in (("POST", "/v2/a/b/blobs/uploads/"), ("PUT", "/v2/a/b/manifests/v9"),
                             ("DELETE", "/v2/a/b/manifests/v1"), ("DELETE", blob)):
            equal(said(reader.request(method, path)), (405, "UNSUPPORTED"), f"and takes nothing: {method} {path}")


def test_files_that_do_not_fit_end_the_start():
    """A node that nobody can talk to, or that asks nobody who he is, is worse than one that does not start."""
    with Mesh(0) as mesh:
        papers = Papers(os.path.join(mesh.root, "papers"))
        cert, key = papers.sign("node")
        with open(papers.at("plain"), "w") as f:
            f.write("alice:secret\n")
        for flags, words in (
                (["--http-tls-cert", cert], "one is there without the other"),
                (["--http-tls-cert", cert, "--http-tls-key", papers.at("ca.key")], "the key is not that of the cert"),
                (["--http-tls-cert", papers.at("none"), "--http-tls-key", key], "http.tls-cert: reading"),
                (["--auth-htpasswd", papers.at("none")], "auth.htpasswd: reading"),
                (["--auth-htpasswd", papers.at("plain")], "line 1 is no bcrypt hash"),
                (["--http-client-ca", papers.at("ca.pem")], "needs http.tls-cert"),
                (["--auth-token-keys", cert], "one is there without the other"),
                (["--auth-htpasswd", papers.at("plain"), "--insecure-mesh", "true"], "need a cluster key")):
            node = mesh.make()
            node.start(*flags, wait=False)
            # What is not there yet may be a moment later, as from who hands out secrets: a service manager tries again.
            equal(node.process.wait(20), 1 if "reading" in words else 2, f"the exit with {flags}: {node.log_tail()}")
            check(words in node.log_text(), f"{words!r} is not in {node.log_tail()}")


def test_of_pushes_to_one_immutable_tag_at_once_one_is_taken():
    """Each looked, found the tag free, and wrote it: all were told 201."""
    with Mesh(3, "--immutable-tags", "v*") as mesh, concurrent.futures.ThreadPoolExecutor(4) as pool:
        texts = [mesh[1].push_manifest("a/b", f"draft{n}", [b"%d" % n])[1] for n in range(4)]
        for number in range(10):
            def put(node, text, path=f"/v2/a/b/manifests/v{number}"):
                return node.request("PUT", path, text, {"Content-Type": MANIFEST}).status
            told = list(pool.map(put, [mesh[1], *mesh.nodes], texts))
            equal(sorted(told), [201, 403, 403, 403], "what they are told")
            equal(mesh[2].get(f"/v2/a/b/manifests/v{number}").body, texts[told.index(201)], "the tag")


def test_ten_thousand_idle_connections_of_one_client_keep_nobody_out():
    """It has its share, and each connection beyond that is ended at once."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with Mesh(1, "--limits-head-timeout", "60s") as mesh, contextlib.ExitStack() as idle:
        mesh[1].push_manifest("a/b", "v1", [b"layer"])
        ended = select.poll()
        for number in range(10_000):
            ended.register(idle.enter_context(socket.create_connection(mesh[1].address(), 30, ("127.0.0.2", 0))),
                           select.POLLIN)
            if number % 100 == 0:
                equal(mesh[1].get("/v2/a/b/manifests/v1").status, 200, f"another client, beside {number}")
        until(lambda: len(ended.poll(0)) == 10_000 - 1_024, "all but its share are ended")
        equal(mesh[1].get("/v2/a/b/manifests/v1").status, 200, "another client")


if __name__ == "__main__":
    socket.setdefaulttimeout(120)
    run_cases(sys.modules[__name__])
