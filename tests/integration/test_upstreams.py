"""Registries as they are, behind a mirror: they want tokens or a password, know no HEAD, send odd types, refuse, rest,
break off, or are a name for another one."""
import http.server
import json
import os
import select
import socket
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, Mesh, check, digest_of, equal, run_cases, until  # noqa: E402
from papers import Papers, basic, bearer, htpasswd  # noqa: E402
from upstream import Quiet, Upstream, at_once, mirrored, pull  # noqa: E402


def test_a_private_registry():
    """What this node sees with its password is for its users, on every node: to be in the mesh opens it to nobody."""
    for how in ("token", "basic", "mute"):
        with Mesh(0) as mesh:
            upstream = Upstream(mesh)
            try:
                upstream.mute = how == "mute"
                upstream.login = basic("fleet", "first")["Authorization"]
                upstream.token = "of-the-fleet" if how == "token" else ""
                secret = os.path.join(mesh.root, "password")
                with open(secret, "w") as f:
                    f.write("first\n")
                users = htpasswd(os.path.join(mesh.root, "users"), alice="sesame")
                table = f'[[upstream]]\nurl = "{upstream.url}"\n'
                login = f'username = "fleet"\npassword-file = "{secret}"\n'
                door = f'[auth]\nhtpasswd = "{users}"\nanonymous-pull = "allow"\n'
                for name, words in (("guarded", table + login + door), ("open", table + login), ("stranger", table),
                                    ("shared", f"{table}{login}shared = true\n")):
                    with open(os.path.join(mesh.root, name), "w") as f:
                        f.write(words)
                    mesh.add("--config", os.path.join(mesh.root, name))
                mesh.settle()
                guarded, opened, stranger, shared = mesh.nodes
                digest, _ = upstream.push_manifest("secret/app", "v1", [b"a private layer"])
                name = f"{upstream.name()}/secret/app"
                guarded.always = basic("alice", "sesame")
                equal(pull(guarded, name, "v1")[0], digest, "a user")
                mount = f"/v2/mine/x/blobs/uploads/?mount={digest_of(b'a private layer')}"
                equal(guarded.request("POST", mount).status, 202, "a copy of it is not for a repository of the mesh")
                guarded.always = {}
                blob = f"/v2/{name}/blobs/{digest_of(b'a private layer')}"
                for node in (guarded, opened, stranger):
                    for path in (f"/v2/{name}/manifests/v1", f"/v2/{name}/manifests/{digest}", blob):
                        # Some clients show who they are only when they are asked.
                        equal(node.get(path).status, 401 if node is guarded else 404, f"{path} at {node.number}")
                    listed = node.get("/v2/_catalog").json()["repositories"] if node is not guarded else []
                    check(not any("secret" in one for one in listed), f"{listed} names it")
                equal(pull(shared, name, "v1")[0], digest, "where everybody may see it")
                upstream.login = basic("fleet", "second")["Authorization"]
                upstream.token = upstream.token and "another"
                with open(secret, "w") as f:
                    f.write("second\n")
                other, _ = upstream.push_manifest("secret/app", "v2", [b"another one"])
                equal(pull(shared, name, "v2")[0], other, "the password was replaced")
            finally:
                upstream.close()


def test_a_public_name_for_a_private_layer():
    """Some registries take manifests that name what they do not have. Who knows the digest of a private layer was given
    it by such a name; who has an image with the same layer goes on to be."""
    layer, base = os.urandom(300_000), os.urandom(300_000)
    manifest = json.dumps({
        "schemaVersion": 2, "mediaType": MANIFEST,
        "config": {"mediaType": "a/b", "digest": digest_of(b"{}"), "size": 2},
        "layers": [{"mediaType": "a/b", "digest": digest_of(one), "size": len(one)} for one in (layer, base)]}).encode()

    class Lax(http.server.BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

        def do_GET(self):  # pylint: disable=invalid-name
            body = {"it": layer, "base": base}.get(self.path.split("/")[3], b"")
            if "/manifests/" in self.path:
                body = manifest
            if self.server.away:
                body = b""
            self.send_response(200 if body else self.server.away or 404)
            self.send_header("Content-Type", MANIFEST)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(body)
        do_HEAD = do_GET
    lax = Quiet(("127.0.0.1", 0), Lax)
    lax.away = 0
    threading.Thread(target=lax.serve_forever, daemon=True).start()
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            upstream.login = basic("fleet", "first")["Authorization"]
            public = f'[[upstream]]\nurl = "http://127.0.0.1:{lax.server_port}"\n'
            login = f'username = "fleet"\nshared = true\npassword-file = "{mesh.root}/password"\n'
            private = f'[[upstream]]\nurl = "{upstream.url}"\n{login}'
            for name, text in (("password", "first\n"), ("1", public + private), ("2", public), ("3", public + login)):
                with open(os.path.join(mesh.root, name), "w") as f:
                    f.write(text)
            for name in "123":
                mesh.add("--config", os.path.join(mesh.root, name))
            mesh.settle()
            there = f"/v2/127.0.0.1:{lax.server_port}/has"
            equal(mesh[2].get(f"{there}/base/manifests/v1").body, manifest, "a public image")
            equal(mesh[2].get(f"{there}/base/blobs/{digest_of(base)}").body, base, "its layer")
            until(lambda: any(one["complete"] for one in mesh[1].json("blob", digest_of(base))["holders"]),
                  "the mesh knows that it has it")
            digest, _ = upstream.push_manifest("secret/app", "v1", [layer, base])
            equal(pull(mesh[1], f"{upstream.name()}/secret/app", "v1")[0], digest, "who may see it")
            for node in mesh.nodes:
                for name in ("none", "it", "none-of-it"):
                    equal(node.get(f"{there}/{name}/manifests/v1").body, manifest, f"the manifest of {name}")
            for away, name, status in ((0, "none", 404), (0, "it", 200), (503, "none-of-it", 503), (503, "it", 200)):
                lax.away = away
                for node in mesh.nodes:
                    for ask in (node.head, node.get):
                        equal(ask(f"{there}/{name}/blobs/{digest_of(layer)}").status, status,
                              f"{name} at node {node.number}, while the registry says {away or 'what it has'}")
            # What was public before a private image had it, too, goes on to be.
            equal(mesh[1].get(f"{there}/base/blobs/{digest_of(base)}").body, base, "while the registry is away")
        finally:
            lax.shutdown()
            lax.server_close()
            upstream.close()


def test_a_plain_name_of_a_private_registry():
    """containerd and regctl show who they are only when they are asked, and were told 404. What the mesh has for
    everybody goes on to be given without a question."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            upstream.login = basic("fleet", "first")["Authorization"]
            with open(os.path.join(mesh.root, "password"), "w") as f:
                f.write("first\n")
            users = htpasswd(os.path.join(mesh.root, "users"), alice="sesame")
            with open(os.path.join(mesh.root, "config"), "w") as f:
                f.write(f'upstream-url = "{upstream.url}"\n[auth]\nhtpasswd = "{users}"\nanonymous-pull = "allow"\n'
                        f'[[upstream]]\nurl = "{upstream.url}"\nusername = "fleet"\n'
                        f'password-file = "{mesh.root}/password"\n')
            node = mesh.add("--config", os.path.join(mesh.root, "config"))
            digest, _ = upstream.push_manifest("secret/app", "v1", [b"a private layer"])
            node.always = basic("alice", "sesame")
            own, _ = node.push_manifest("mine/app", "v1", [b"layer"])
            node.always = {}
            equal(pull(node, "mine/app", "v1")[0], own, "an image of the mesh, for everybody")
            for path in ("manifests/v1", f"manifests/{digest}", f"blobs/{digest_of(b'a private layer')}", "tags/list",
                         f"referrers/{digest}"):
                path = f"/v2/secret/app/{path}"
                asked = node.get(path)
                equal((asked.status, asked.code()), (401, "UNAUTHORIZED"), path)
                check('scope="repository:secret/app:pull"' in asked.header("WWW-Authenticate"), f"{asked.headers}")
                nobody = bearer(node.get("/v2/_token").json()["token"])
                known = node.get(path, **nobody)
                equal(known.status, 200 if "/referrers/" in path else 404, f"{path} for who has no name to show")
                equal(node.get(path, **basic("alice", "sesame")).status, 200, f"{path} for a user")
        finally:
            upstream.close()


def test_a_registry_that_wants_tokens():
    """Public images of most registries are given to who holds an anonymous token."""
    with mirrored(1) as (mesh, upstream):
        upstream.token = "first"
        digest, _ = upstream.push_manifest("library/app", "v1", [os.urandom(1000)] * 3)
        equal(pull(mesh[1], "library/app", "v1")[0], digest, "the image")
        equal(upstream.tokens, 1, "one token for all requests")
        upstream.token = "second"  # as after a restart of the registry
        other, _ = upstream.push_manifest("library/app", "v2", [os.urandom(1000)])
        equal(pull(mesh[1], "library/app", "v2")[0], other, "with a new token")


def test_each_repository_has_a_token_of_its_own():
    """A token opens one repository; who pulls two in turn does not ask for them again and again."""
    with mirrored(1) as (mesh, upstream):
        upstream.token = "a-token"
        for tag in ("v1", "v2"):
            for name in ("library/app", "team/of/other"):
                digest, _ = upstream.push_manifest(name, tag, [os.urandom(1000)])
                equal(pull(mesh[1], name, tag)[0], digest, f"{name}:{tag}")
        equal(upstream.tokens, 2, "tokens")


def test_a_token_is_replaced_before_it_ends():
    """One that ends on its way costs a refusal and two more questions."""
    with mirrored(1) as (mesh, upstream):
        upstream.token, upstream.token_lives = "short", 3
        for tag in ("v1", "v2"):
            digest, _ = upstream.push_manifest("library/app", tag, [os.urandom(1000)])
            equal(pull(mesh[1], "library/app", tag)[0], digest, "the image")
            time.sleep(1.6)
        equal(upstream.tokens, 2, "tokens")


def test_one_token_for_many_questions():
    """However many clients begin at once: token servers count, and refuse."""
    with mirrored(1) as (mesh, upstream):
        for number in range(8):
            upstream.push_manifest("library/app", f"v{number}", [b"layer"])
        upstream.token = "a-token"
        upstream.gives_tokens = lambda: upstream.count("HEAD", "/manifests/v") == 8
        at_once([lambda n=number: equal(mesh[1].get(f"/v2/library/app/manifests/v{n}").status, 200, f"v{n}")
                 for number in range(8)])
        equal(upstream.tokens, 1, "tokens")


def test_a_registry_that_stumbles_once():
    """A 502 of what stands in front of it, or a connection that is reset, is over a moment later: clients were sent
    away for it, and the other nodes told not to ask."""
    with mirrored(1) as (mesh, upstream):
        for how in (502, "reset"):
            name, loose = f"library/after-{how}", os.urandom(3000)
            digest, _ = upstream.push_manifest(name, "v1", [os.urandom(300_000)])
            upstream.push_blob(name, loose)
            upstream.token = f"token-{how}"
            upstream.stumbles = {part: how for part in ("/token", "/manifests/v1", f"/manifests/{digest}",
                                                        f"/blobs/{digest_of(loose)}", "/blobs/")}
            equal(pull(mesh[1], name, "v1")[0], digest, f"the image, {how}")
            equal(mesh[1].get(f"/v2/{name}/blobs/{digest_of(loose)}").body, loose, f"a blob by itself, {how}")
            equal(upstream.stumbles, {}, "what did not happen")


def test_a_registry_that_takes_no_head():
    """A HEAD that is sent on to a store whose signed address is for GET is refused there: the image was a 404."""
    with mirrored(1) as (mesh, upstream):
        for number, status in enumerate((403, 405, 404)):
            upstream.no_head = status
            layer, loose = os.urandom(200_000), os.urandom(3000)
            digest, _ = upstream.push_manifest(f"library/app{number}", "v1", [layer])
            equal(pull(mesh[1], f"library/app{number}", "v1")[0], digest, f"the image, {status}")
            upstream.push_blob(f"library/app{number}", loose)
            got = mesh[1].get(f"/v2/library/app{number}/blobs/{digest_of(loose)}")
            equal((got.status, got.body), (200, loose), f"a blob that no manifest named, {status}")
            equal(mesh[1].get(f"/v2/library/app{number}/manifests/none").status, 404, "a tag that is not there")


def test_a_registry_that_leaves_out_the_size_of_blobs():
    """registry.istio.io does; a client that had the manifest from elsewhere was told 503."""
    with mirrored(1) as (mesh, upstream):
        loose = os.urandom(3000)
        upstream.push_blob("library/app", loose)
        upstream.says_no_size = True
        got = mesh[1].get(f"/v2/library/app/blobs/{digest_of(loose)}")
        equal((got.status, got.body), (200, loose), "the blob")


def test_a_registry_that_takes_no_range():
    """A pull that broke off was never ended: the rest was asked for by its place, and refused, at each try."""
    with mirrored(1) as (mesh, upstream):
        for status in (400, 416):
            layer = os.urandom(9_000_000)
            upstream.push_manifest("library/app", f"v{status}", [layer])
            equal(mesh[1].get(f"/v2/library/app/manifests/v{status}").status, 200, "the manifest")
            upstream.refuses_ranges, upstream.cut_after = status, 5_000_000
            got = mesh[1].get(f"/v2/library/app/blobs/{digest_of(layer)}")
            equal((got.status, digest_of(got.body)), (200, digest_of(layer)), f"the blob, {status}")


def test_a_token_server_that_is_asked_too_much():
    """Each new image and each node asked it again, which made it refuse for longer."""
    with mirrored(2) as (mesh, upstream):
        for number in range(4):
            upstream.push_manifest("library/app", f"v{number}", [b"layer"])
        upstream.token, upstream.no_tokens = "a-token", "30"
        for number in range(4):
            refused = mesh[1 + number % 2].get(f"/v2/library/app/manifests/v{number}")
            equal(refused.status, 503, f"v{number}: {refused.body[:200]}")
            time.sleep(0.5)  # the other node hears of it
        equal(upstream.tokens, 1, "tokens that were asked for")


def test_a_short_rest_in_the_middle_of_a_blob():
    """The client had the beginning, and was cut off."""
    with mirrored(1) as (mesh, upstream):
        layer = os.urandom(20_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        equal(mesh[1].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
        upstream.rate, upstream.cut_after = 10_000_000, 10_000_000

        def rest():
            until(lambda: upstream.bytes > 2_000_000, "it comes")
            upstream.away, upstream.rest = 429, "6"  # of the next question
            until(lambda: upstream.cut_after is None, "it breaks off")
            time.sleep(2)
            upstream.away = 0

        resting = threading.Thread(target=rest)
        resting.start()
        equal(digest_of(mesh[1].get(f"/v2/library/app/blobs/{digest_of(layer)}").body), digest_of(layer), "all of it")
        resting.join()


def test_a_registry_that_takes_no_head_of_blobs():
    """public.ecr.aws answers 401 to it, whatever token it is shown: a blob by itself was 404."""
    with mirrored(1) as (mesh, upstream):
        upstream.no_head, upstream.no_head_of = 401, "/blobs/"
        loose = os.urandom(3000)
        upstream.push_blob("library/app", loose)
        got = mesh[1].get(f"/v2/library/app/blobs/{digest_of(loose)}")
        equal((got.status, got.body), (200, loose), "the blob")


def test_a_registry_that_does_not_know_what_its_manifests_are():
    """Object storage says one type of all that it has, which was 503. Images in Docker's first format are 404."""
    with mirrored(1) as (mesh, upstream):
        digest, _ = upstream.push_manifest("library/app", "v1", [b"layer"])
        upstream.push_manifest("library/old", "v1", [b"layer"])
        upstream.says = "binary/octet-stream"
        equal(pull(mesh[1], "library/app", "v1")[0], digest, "the image")
        equal(mesh[1].head("/v2/library/app/manifests/v1").header("Content-Type"), MANIFEST, "its type")
        upstream.says = "application/vnd.docker.distribution.manifest.v1+prettyjws"
        old = mesh[1].get("/v2/library/old/manifests/v1")
        equal((old.status, old.code()), (404, "MANIFEST_UNKNOWN"), "one in Docker's first format")
        check(b"schema 1" in old.body, f"{old.body!r} says why")


def test_a_registry_that_is_a_name_for_another():
    """lscr.io and others send everybody on to a registry that wants a token: it was never shown one."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        shown = []

        class Name(http.server.BaseHTTPRequestHandler):
            def log_message(self, *_):
                pass

            def do_GET(self):  # pylint: disable=invalid-name
                shown.append(self.headers.get("Authorization"))
                self.send_response(307)
                self.send_header("Location", upstream.url + self.path)
                self.send_header("Content-Length", "0")
                self.end_headers()
            do_HEAD = do_GET
        name = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Name)
        threading.Thread(target=name.serve_forever, daemon=True).start()
        try:
            upstream.token = "of-the-other"
            digest, _ = upstream.push_manifest("library/app", "v1", [os.urandom(200_000), b"layer"])
            node = mesh.add("--upstream-url", f"http://127.0.0.1:{name.server_port}")
            equal(pull(node, "library/app", "v1")[0], digest, "the image")
            equal(upstream.tokens, 1, "one token for all requests")
            equal(set(shown), {None}, "what the name was shown")
        finally:
            name.shutdown()
            name.server_close()
            upstream.close()


def test_passwords_and_tokens_stay_with_the_registry():
    """Blobs are often sent on to another host, and whoever answers in a registry's place may name any token server
    (CVE-2020-15157, CVE-2026-33540)."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            with open(os.path.join(mesh.root, "password"), "w") as f:
                f.write("sesame\n")
            config = os.path.join(mesh.root, "fastreg.toml")
            with open(config, "w") as f:
                f.write(f'upstream-url = "{upstream.url}"\n[[upstream]]\nurl = "{upstream.url}"\nusername = "fleet"\n'
                        'password-file = "password"\nshared = true\n')
            os.chdir(mesh.root)
            node = mesh.add("--config", config)
            upstream.token, upstream.sends_on = "of-the-fleet", True
            upstream.login = basic("fleet", "sesame")["Authorization"]
            digest, _ = upstream.push_manifest("library/app", "v1", [os.urandom(200_000)])
            equal(pull(node, "library/app", "v1")[0], digest, "the image")
            check(upstream.shown, "its blobs came from elsewhere")
            equal({field for _, field in upstream.shown}, {None}, "what was shown there")
            upstream.shown, upstream.token, upstream.realm = [], "of-a-stranger", f"{upstream.elsewhere}/token"
            upstream.push_manifest("library/other", "v1", [b"layer"])
            node.get("/v2/library/other/manifests/v1")
            check(any(path.startswith("/token") for path, _ in upstream.shown), "the stranger was asked for a token")
            equal({field for _, field in upstream.shown}, {None}, "and was told no password")
            check("upstream.password_kept" in node.log_text(), "which is in the log")
        finally:
            os.chdir("/")
            upstream.close()


def test_a_registry_that_sends_another_manifest():
    with mirrored(1) as (mesh, upstream):
        digest, _ = upstream.push_manifest("library/app", "v1", [b"layer"])
        upstream.lies = True
        for reference in ("v1", digest):
            refused = mesh[1].get(f"/v2/library/app/manifests/{reference}")
            check(refused.status >= 500, f"{reference}: {refused.status} {refused.body!r}")
        upstream.lies = False
        equal(pull(mesh[1], "library/app", "v1")[0], digest, "the right one, as soon as it comes")


def test_a_registry_behind_tls():
    """With a certificate of the house's own authority, and tokens: as a company's registry is."""
    with Mesh(0) as mesh:
        papers = Papers(os.path.join(mesh.root, "papers"))
        upstream = Upstream(mesh, papers.sign("registry"))
        try:
            upstream.token = "a-token"
            digest, _ = upstream.push_manifest("library/app", "v1", [os.urandom(3_000_000)])
            for name, line in (("trusting", f'ca-file = "{papers.at("ca.pem")}"\n'), ("other", "")):
                with open(os.path.join(mesh.root, name), "w") as f:
                    f.write(f'upstream-url = "{upstream.url}"\n[[upstream]]\nurl = "{upstream.url}"\n{line}')
            other = mesh.add("--config", os.path.join(mesh.root, "other"))
            refused = other.get("/v2/library/app/manifests/v1")
            equal(refused.status, 503, "who signed it is not known")
            check(b"certificate" in refused.body, f"{refused.body!r}")
            trusting = mesh.add("--config", os.path.join(mesh.root, "trusting"))
            mesh.settle()
            equal(pull(trusting, "library/app", "v1")[0], digest, "the image")
        finally:
            upstream.close()


class Proxy(http.server.BaseHTTPRequestHandler):
    """It alone knows where registry.test is, and lets nobody through without a password."""

    def log_message(self, *_):
        pass

    def do_CONNECT(self):  # pylint: disable=invalid-name
        known = self.headers.get("Proxy-Authorization") == basic("fleet", "secret")["Authorization"]
        self.server.led.append((self.path, known))
        if not known:
            return self.send_error(407)
        self.send_response(200)
        self.end_headers()
        with socket.create_connection(self.server.there) as there:
            ends = {self.connection: there, there: self.connection}
            while True:
                for one in select.select(list(ends), [], [])[0]:
                    data = one.recv(65536)
                    if not data:
                        return None
                    ends[one].sendall(data)


def test_a_registry_behind_a_proxy():
    """docs/OPERATIONS.md, "Mirroring a registry": the environment says which proxy, and who is reached without it."""
    with Mesh(0) as mesh:
        papers = Papers(os.path.join(mesh.root, "papers"))
        upstream = Upstream(mesh, papers.sign("registry"))
        proxy = Quiet(("127.0.0.1", 0), Proxy)
        proxy.there, proxy.led = ("127.0.0.1", upstream.server.server_port), []
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            upstream.token, upstream.realm = "a-token", "https://registry.test/token"
            config = os.path.join(mesh.root, "fastreg.toml")
            with open(config, "w") as f:
                for url in ("https://registry.test", upstream.url):
                    f.write(f'[[upstream]]\nurl = "{url}"\nca-file = "{papers.at("ca.pem")}"\n')
            node = mesh.make()
            node.start("--config", config, env={
                "https_proxy": "", "no_proxy": "",  # these come first where they say something
                "HTTPS_PROXY": f"http://fleet:secret@127.0.0.1:{proxy.server_port}",
                "NO_PROXY": "127.0.0.1,internal.example"})
            digest, _ = upstream.push_manifest("library/app", "v1", [os.urandom(300_000)])
            equal(pull(node, "registry.test/library/app", "v1")[0], digest, "by a name that no node can look up")
            equal(set(proxy.led), {("registry.test:443", True)}, "through the proxy")
            proxy.led.clear()
            upstream.realm = ""
            other, _ = upstream.push_manifest("library/other", "v1", [os.urandom(300_000)])
            equal(pull(node, f"{upstream.name()}/library/other", "v1")[0], other, "what NO_PROXY lists")
            equal(proxy.led, [], "without the proxy")
        finally:
            proxy.shutdown()
            proxy.server_close()
            upstream.close()


def test_a_registry_that_wants_to_be_left_alone():
    """429 with Retry-After to one node: no other asks before, for whatever image. Blobs of a pull under way go on."""
    with mirrored(3, "--upstream-tag-ttl", "0s") as (mesh, upstream):
        digest, _ = upstream.push_manifest("library/app", "v1", [os.urandom(300_000)])
        upstream.push_manifest("library/other", "v1", [b"other"])
        equal(mesh[1].get("/v2/library/app/manifests/v1").status, 200, "before")
        time.sleep(1.2)
        upstream.away, upstream.rest = 429, "4"
        begin = time.monotonic()
        equal(mesh[1].get("/v2/library/app/manifests/v1").status, 200, "as it was")
        upstream.away = 0
        upstream.forget()
        time.sleep(0.2)
        for node in mesh.nodes:
            refused = node.get("/v2/library/other/manifests/v1")
            equal(refused.status, 503, f"at node {node.number}")
            check(b"left alone" in refused.body, f"{refused.body!r}")
            equal(pull(node, "library/app", "v1")[0], digest, "what is known, and its blobs")
        equal([path for _, path in upstream.asked if "/manifests/" in path], [], "questions meanwhile")
        until(lambda: mesh[2].get("/v2/library/other/manifests/v1").status == 200, "it is asked again", 10)
        check(time.monotonic() - begin >= 4, "not before it said")


def test_a_registry_that_refuses_a_blob_speaks_for_itself():
    """Images of several registries share layers: what one did not give for a while, no node asked another one for."""
    with Mesh(0) as mesh:
        busy, other = Upstream(mesh), Upstream(mesh)  # which have the same images
        try:
            config = os.path.join(mesh.root, "fastreg.toml")
            with open(config, "w") as f:
                f.write(f'[[upstream]]\nurl = "{busy.url}"\nregistry = "quay.io"\n'
                        f'[[upstream]]\nurl = "{other.url}"\nregistry = "ghcr.io"\n')
            mesh.flags = ("--config", config)
            for _ in range(3):
                mesh.add()
            mesh.settle()
            layer = os.urandom(300_000)
            busy.push_manifest("org/app", "v1", [layer])
            for node in mesh.nodes:
                equal(node.get("/v2/quay.io/org/app/manifests/v1").status, 200, "the manifest")
            busy.away, busy.rest = 429, "60"
            path = f"org/app/blobs/{digest_of(layer)}"
            equal(mesh[1].get(f"/v2/quay.io/{path}").status, 503, "the one that is asked too much")
            busy.forget()
            for node in mesh.nodes:
                equal(node.get(f"/v2/quay.io/{path}").status, 503, f"at node {node.number}")
            equal(busy.asked, [], "questions meanwhile")
            pull(mesh[2], "ghcr.io/org/app", "v1")
        finally:
            busy.close()
            other.close()


def test_the_registry_breaks_off():
    """A client that follows a blob must not notice that the connection behind it broke."""
    with mirrored(1) as (mesh, upstream):
        layer = os.urandom(5_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        upstream.forget()
        upstream.cut_after = 2_000_000
        pull(mesh[1], "library/app", "v1")
        equal(upstream.count("GET", f"/blobs/{digest_of(layer)}"), 2, "it was asked for the rest")
        check(upstream.bytes <= len(layer) * 1.1, f"{upstream.bytes} bytes came for {len(layer)}")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
