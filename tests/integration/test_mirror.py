"""A mesh in front of another registry: what nobody has is fetched from there, once for all nodes, and stays available
when that registry is away."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import signal
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, Mesh, check, digest_of, equal, parts_of_multipart, run_cases, until  # noqa: E402
from upstream import Upstream, at_once, mirrored, once, pull, ranges_keep_2_mb_a_second  # noqa: E402

INDEX = "application/vnd.oci.image.index.v1+json"


def test_owners_that_do_not_answer_are_no_reason_to_ask_elsewhere():
    """Two nodes of three are away for a moment: a name that was pushed here must not mean a stranger's image then."""
    with mirrored(3) as (mesh, upstream):
        _, text = mesh[1].push_manifest("library/app", "v1", [os.urandom(100_000)])
        upstream.push_manifest("library/app", "v1", [os.urandom(50_000)])
        upstream.forget()
        for node in mesh.nodes[1:]:
            node.process.send_signal(signal.SIGSTOP)
        answer = mesh[1].get("/v2/library/app/manifests/v1")
        equal((answer.status, answer.code()), (503, "UNAVAILABLE"), "the manifest")
        check(answer.header("Retry-After"), "says when to ask again")
        equal(upstream.asked, [], "the other registry was not asked")
        for node in mesh.nodes[1:]:
            node.process.send_signal(signal.SIGCONT)
        until(lambda: mesh[1].get("/v2/library/app/manifests/v1").body == text, "it is there as before", 30)


def test_a_mirror_may_stand_behind_a_mirror():
    """One mesh a site, and one in the middle that alone reaches outside. A blob asked for by itself was 404: a mirror
    answers HEAD for what was pushed to it alone."""
    with Mesh(0) as mesh:
        for _ in range(4):
            node = mesh.make()
            before = mesh.nodes[-2:-1]
            node.start("--replicas", "1", *(("--upstream-url", f"http://{before[0].ready['http']}") if before else ()))
        layer, loose = os.urandom(3_000_000), os.urandom(2_000_000)
        digest, _ = mesh[1].push_manifest("team/app", "v1", [layer])
        mesh[1].push_blob("team/app", loose)
        equal(pull(mesh[4], "team/app", "v1")[0], digest, "an image through three mirrors")
        got = mesh[4].get(f"/v2/team/app/blobs/{digest_of(loose)}")
        equal((got.status, digest_of(got.body)), (200, digest_of(loose)), "a blob by itself")
        equal(mesh[4].get(f"/v2/team/app/blobs/{digest_of(b'none')}").status, 404, "one that is nowhere")


def test_one_fetch_serves_every_node():
    """Five cold nodes are asked at the same moment, twice each: the registry sees one client."""
    with mirrored(5) as (mesh, upstream):
        layers = [os.urandom(8_000_000), os.urandom(300_000), b""]
        digest, text = upstream.push_manifest("library/app", "v1", layers)
        upstream.forget()
        at_once([lambda n=node: equal(pull(n, "library/app", "v1")[0], digest, "the manifest")
                 for node in mesh.nodes for _ in range(2)])
        parts = [digest_of(layer) for layer in layers if layer] + [digest_of(b"{}")]  # of no bytes there is no question
        once(upstream, parts)
        equal(upstream.count("GET", f"/manifests/{digest}"), 1, "the manifest was fetched once")
        size = sum(len(layer) for layer in layers) + len(text) + 2
        check(upstream.bytes <= size * 1.01, f"{upstream.bytes} bytes came for {size}")
        taken = sum(node.status()["bytes"]["in"]["upstream"] for node in mesh.nodes)
        check(size - len(text) <= taken <= size * 1.01, f"{taken} bytes are told for {size}")
        upstream.forget()
        pull(mesh[1], "library/app", digest)
        equal([path for method, path in upstream.asked if method == "GET"], [], "all is here now")


def test_nodes_that_want_the_same_hundred_layers_fetch_24_at_once():
    """Each opened 24, on a link that was full (docs/decisions/0071)."""
    with mirrored(4) as (mesh, upstream), concurrent.futures.ThreadPoolExecutor(400) as clients:
        bodies = [os.urandom(200_000) for _ in range(100)]
        upstream.push_manifest("library/app", "v1", bodies)
        layers = list(map(digest_of, bodies))
        for node in mesh.nodes:
            equal(node.get("/v2/library/app/manifests/v1", Accept="*/*").status, 200, "the manifest")
        upstream.forget()
        all_have_asked = threading.Event()
        upstream.goes_on = all_have_asked.is_set
        answers = []
        for number, digest in enumerate(layers):  # each node is the first to ask for a quarter of them
            for node in mesh.nodes[number % 4:] + mesh.nodes[:number % 4]:
                answers.append((digest, clients.submit(node.get, f"/v2/library/app/blobs/{digest}")))
                time.sleep(0.005)
        most = upstream.most_open

        def causes():
            why = mesh[1].cli("why", layers[-1], "--json", code=None)
            if why.returncode == 4:  # unknown, until the last request has come to its layer
                return []
            equal(why.returncode, 0, f"exit of why: {why.stderr}")
            return [cause["cause"] for cause in json.loads(why.stdout)]
        until(lambda: "registry_queue" in causes(), "why says so")
        all_have_asked.set()
        for digest, answer in answers:
            got = answer.result()
            equal((got.status, digest_of(got.body)), (200, digest), f"a layer: {got.body[:200]!r}")
        check(most <= 36, f"{most} connections at once: 24, and a few where layers came in another order")
        once(upstream, layers)


def test_names_of_the_mesh_are_no_registry():
    """containerd says ?ns= also when the name in front is another one of this node, or of its neighbour."""
    with mirrored(2) as (mesh, _):
        layer = os.urandom(1000)
        mesh[1].push_manifest("team/app", "v1", [layer])
        port = mesh[1].ready["http"].rsplit(":", 1)[1]
        other = mesh[2].ready["http"].rsplit(":", 1)[1]
        names = [f"localhost:{port}", f"127.0.0.1:{port}", f"127.0.0.1:{other}", f"node2:{other}"]
        for name in names:
            equal(mesh[1].get(f"/v2/team/app/manifests/v1?ns={name}").status, 200, name)
            equal(mesh[1].get(f"/v2/team/app/blobs/{digest_of(layer)}?ns={name}").status, 200, name)
        for name in ("quay.io", f"quay.io:{port}", "localhost:1", f"node2.example.org:{other}"):
            equal(mesh[1].get(f"/v2/team/app/manifests/v1?ns={name}").status, 404, name)


def test_names_of_the_registry():
    """containerd says ?ns=, podman puts the registry in front, docker says nothing: one image, fetched once."""
    with mirrored(2) as (mesh, upstream):
        layer = os.urandom(100_000)
        digest, _ = upstream.push_manifest("library/app", "v1", [layer])
        upstream.forget()
        ns = upstream.name()
        equal(pull(mesh[1], "library/app", "v1", f"?ns={ns}")[0], digest, "by ?ns=")
        equal(pull(mesh[2], f"{ns}/library/app", "v1")[0], digest, "by the path")
        equal(pull(mesh[2], "library/app", "v1")[0], digest, "by nothing")
        once(upstream, [digest_of(layer)])
        for path in ("manifests/v1", f"blobs/{digest_of(layer)}", "tags/list", f"referrers/{digest}"):
            said = mesh[1].get(f"/v2/library/app/{path}?ns={ns}")
            equal(said.header("OCI-Namespace"), ns, f"OCI-Namespace of {path}")
        for named in (f"{ns}/library/app:v1", "library/app:v1", f"{mesh[1].ready['http']}/library/app:v1"):
            causes = json.loads(mesh[1].cli("why", named, "--json").stdout)
            check("tag_names_manifest" in [cause["cause"] for cause in causes], f"fastreg why {named}: {causes}")
        elsewhere = mesh[1].get("/v2/library/app/manifests/v1?ns=ghcr.io")
        equal((elsewhere.status, elsewhere.code()), (404, "NAME_UNKNOWN"), "another registry is not asked")
        refused = mesh[1].request("POST", f"/v2/{ns}/library/app/blobs/uploads/")
        equal((refused.status, refused.code()), (405, "UNSUPPORTED"), "a push to a mirrored name")
        for path in ("/manifests/nothing", f"/manifests/{digest_of(b'no')}", f"/blobs/{digest_of(b'no')}"):
            missing = mesh[1].get(f"/v2/library/app{path}")
            equal(missing.status, 404, f"{path}: {missing.body!r}")


def test_lists_of_the_registry():
    """`skopeo list-tags` and signatures work by the mirror as they do without it, and while the registry is away."""
    with mirrored(2, "--upstream-tag-ttl", "3s") as (mesh, upstream):
        digest, text = upstream.push_manifest("library/app", "b", [b"layer"])
        upstream.push_manifest("library/app", "a", [b"layer"])
        ns = upstream.name()
        for name in ("library/app", f"{ns}/library/app"):
            page = mesh[1].get(f"/v2/{name}/tags/list?n=1")
            equal(page.json(), {"name": name, "tags": ["a"]}, "a page")
            check('rel="next"' in (page.header("Link") or ""), "and there is another one")
            equal(mesh[2].get(f"/v2/{name}/tags/list").json()["tags"], ["a", "b"], "all")
        upstream.forget()
        mesh[2].get("/v2/library/app/tags/list")
        equal(upstream.asked, [], "asked a moment ago")
        equal(mesh[1].get("/v2/library/none/tags/list").status, 404, "no such repository")
        # This registry has no list of referrers, but may have a tag for it.
        place = f"/v2/library/app/referrers/{digest}"
        nothing = mesh[1].get(place)
        equal((nothing.status, nothing.json()["manifests"]), (200, []), "nothing refers to it")
        index = {"schemaVersion": 2, "mediaType": INDEX, "manifests": [
            {"mediaType": MANIFEST, "digest": digest, "size": len(text), "artifactType": "test/signature"}]}
        put = upstream.request("PUT", f"/v2/library/app/manifests/{digest.replace(':', '-')}", json.dumps(index),
                               {"Content-Type": INDEX})
        equal(put.status, 201, "the tag of a client that signs")
        equal(mesh[2].get(place).json(), index, "is the list")
        pull(mesh[1], "library/app", "b")
        upstream.away = 503
        time.sleep(3)
        stale = mesh[2].get("/v2/library/app/tags/list?n=7")
        equal((stale.status, stale.json()["tags"]), (200, ["b"]), "what was pulled")
        check("110" in (stale.header("Warning") or ""), "is said to be old")


def test_what_was_pushed_here_never_comes_from_elsewhere():
    """A name of one's own must not turn into a stranger's image of the same name."""
    with mirrored(2, "--deletes", "allow") as (mesh, upstream):
        upstream.push_manifest("library/app", "theirs", [b"their bytes"])
        upstream.push_manifest("library/app", "v1", [b"their bytes"])
        # Who pushes leaves out the blobs that are said to be there.
        asked = mesh[1].head(f"/v2/library/app/blobs/{digest_of(b'their bytes')}")
        equal(asked.status, 404, "a blob that only they have")
        mine, _ = mesh[1].push_manifest("library/app", "v1", [b"my bytes"])
        upstream.forget()
        for node in mesh.nodes:
            equal(pull(node, "library/app", "v1")[0], mine, "the own image")
            equal(node.get("/v2/library/app/manifests/theirs").status, 404, "their tag")
            equal(node.get(f"/v2/library/app/blobs/{digest_of(b'their bytes')}").status, 404, "their blob")
        equal(mesh[1].request("DELETE", f"/v2/library/app/manifests/{mine}").status, 202, "the last image is deleted")
        for node in mesh.nodes:
            equal(node.get("/v2/library/app/manifests/v1").status, 404, "nor does theirs take its place")
        equal(upstream.asked, [], "nobody asked")


def test_a_mirrored_image_is_pinned_by_any_of_its_names():
    """Its rows stand under the registry's name: `pin` looked for them under the one that was typed."""
    with mirrored(1) as (mesh, upstream):
        digest, _ = upstream.push_manifest("library/app", "v1", [b"layer"])
        pull(mesh[1], "library/app", "v1")
        for name in ("library/app:v1", f"{upstream.name()}/library/app:v1", f"library/app@{digest}"):
            result = mesh[1].json("pin", name)
            equal((result["failed"], result["done"]["blobs"]), (0, 3), name)


def test_an_image_is_unpinned_when_its_registry_is_mirrored_no_more():
    """A name with a port means nothing to the node then, and is refused: the blobs would be pinned for ever."""
    with mirrored(1) as (mesh, upstream):
        node = mesh[1]
        digest, _ = upstream.push_manifest("library/app", "v1", [b"layer"])
        pull(node, "library/app", "v1")
        node.cli("pin", "library/app:v1")
        node.stop()
        mesh.flags = ()
        mesh.restart(node)
        name = f"{upstream.name()}/library/app:v1"
        equal(node.json("blob", digest)["pinned_as"], [name], "the pin is told by its whole name")
        result = node.json("unpin", name)
        equal((result["failed"], result["done"]["blobs"]), (0, 3), "and is taken back by it")
        equal([blob["digest"] for blob in node.json("blobs") if blob["pinned"]], [], "what is pinned still")


def test_repositories_that_begin_like_a_registry():
    """Docker takes my.team/app for a repository, and could not push it. A registry keeps its name all the same."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            config = os.path.join(mesh.root, "hub.toml")
            with open(config, "w") as f:
                f.write(f'upstream-url = "{upstream.url}"\n'
                        f'[[upstream]]\nurl = "{upstream.url}/"\nregistry = "quay.io"\n')
            mesh.add("--deletes", "allow", "--own-names", "localhost, my.team, quay.io")
            mesh.add("--config", config, "--own-names", "localhost,my.team")
            mesh.settle()
            plain, mirror = mesh.nodes
            layer = os.urandom(100_000)
            # podman asks a node for ghcr.io/org/app before it asks ghcr.io, whatever the node mirrors.
            for node in mesh.nodes:
                refused = node.request("POST", "/v2/ghcr.io/org/app/blobs/uploads/")
                equal((refused.status, refused.code()), (403, "DENIED"), "a push into a registry's place")
                check(b"own-names" in refused.body, f"{refused.body!r} names the key")
                equal(node.get("/v2/ghcr.io/org/app/manifests/v1").code(), "NAME_UNKNOWN", "so that they go on")
            for name in ("my.team/app", "localhost/app"):
                digest, _ = plain.push_manifest(name, "v1", [layer])
                for node in mesh.nodes:
                    equal(pull(node, name, "v1")[0], digest, f"{name} at {node.number}")
                    equal(node.get(f"/v2/{name}/tags/list").json(), {"name": name, "tags": ["v1"]}, "its tags")
                    check(name in node.get("/v2/_catalog").json()["repositories"], f"{name} is listed")
                    causes = json.loads(node.cli("why", f"{name}:v1", "--json").stdout)
                    check("tag_names_manifest" in [cause["cause"] for cause in causes], f"fastreg why {name}: {causes}")
                equal(plain.json("pin", f"{name}:v1")["failed"], 0, "pinned")
            own = f"localhost:{plain.ready['http'].rsplit(':', 1)[1]}"
            equal(plain.get(f"/v2/my.team/app/manifests/v1?ns={own}").status, 200, "by containerd")
            upstream.forget()
            missing = mirror.get("/v2/my.team/none/manifests/v1")
            equal((missing.status, missing.code()), (404, "MANIFEST_UNKNOWN"), "what nobody pushed")
            equal(upstream.asked, [], "is of no other registry")
            # One node is told that quay.io is the mesh's own: that changes nothing on those that mirror it.
            theirs, _ = upstream.push_manifest("org/app", "v1", [b"theirs"])
            mine, _ = plain.push_manifest("quay.io/org/app", "v1", [b"mine"])
            equal(pull(mirror, "quay.io/org/app", "v1")[0], theirs, "where quay.io is mirrored")
            equal(pull(plain, "quay.io/org/app", "v1")[0], mine, "where it is not")
            equal(mirror.request("POST", "/v2/quay.io/org/app/blobs/uploads/").code(), "UNSUPPORTED", "a push there")
            equal(plain.request("DELETE", f"/v2/quay.io/org/app/manifests/{mine}").status, 202, "deleted")
            equal(pull(mirror, "quay.io/org/app", "v1")[0], theirs, "theirs stays")
        finally:
            upstream.close()


def test_who_cannot_push_is_told_of_blobs_that_are_upstream():
    """Many clients ask by HEAD whether there is such a blob. Who pushes must not hear of one that is not in the
    repository, or leaves out its upload."""
    with mirrored(1) as (mesh, upstream):
        layer = os.urandom(5000)
        upstream.push_manifest("library/app", "v1", [layer])
        path = f"/v2/library/app/blobs/{digest_of(layer)}"
        equal(mesh[1].head(path).status, 404, "on its own machine, from where it takes pushes")
        elsewhere = mesh[1].request("HEAD", path, headers={"X-Forwarded-For": "10.0.0.9"})
        equal((elsewhere.status, elsewhere.header("Content-Length")), (200, "5000"), "from elsewhere")
        mesh[1].push_manifest("library/app", "mine", [b"mine"])
        elsewhere = mesh[1].request("HEAD", path, headers={"X-Forwarded-For": "10.0.0.9"})
        equal(elsewhere.status, 404, "the name is the mesh's now")


def test_several_ranges_of_a_cold_blob_come_before_the_rest():
    """podman and stargz ask for parts so: they waited for the last byte of the whole, and later got all of it."""
    with mirrored(1) as (mesh, upstream):
        layer = os.urandom(12_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        equal(mesh[1].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
        upstream.rate = 2_000_000
        path = f"/v2/library/app/blobs/{digest_of(layer)}"
        begin = time.monotonic()
        for first, last in ((2_000_000, 2_000_009), (11_000_000, 11_999_999)):  # as it comes, and before its turn
            answer = mesh[1].get(path, Range=f"bytes=5-9,{first}-{last}")
            equal(parts_of_multipart(answer), [(f"5-9/{len(layer)}", layer[5:10]),
                                               (f"{first}-{last}/{len(layer)}", layer[first:last + 1])], "the ranges")
        check(time.monotonic() - begin < 4, f"all of it takes six seconds: {time.monotonic() - begin:.1f}")
        equal(digest_of(mesh[1].get(path).body), digest_of(layer), "all of it")
        equal(upstream.count("GET", digest_of(layer)), 2, "questions: one for all of it, one for the range")


def test_several_ranges_of_what_cannot_be_had():
    """The registry was asked twice for one client, who heard after twice the time."""
    with mirrored(1) as (mesh, upstream):
        layers = [os.urandom(300_000) for _ in range(2)]
        upstream.push_manifest("library/app", "v1", layers)
        equal(mesh[1].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
        upstream.away = 404
        asked = []
        for layer, ranges in zip(layers, ("bytes=5-9", "bytes=5-9,200000-200009")):
            upstream.forget()
            answer = mesh[1].get(f"/v2/library/app/blobs/{digest_of(layer)}", Range=ranges)
            equal(answer.status, 503, f"what the client hears: {answer.body[:200]}")
            asked.append(upstream.count("GET", digest_of(layer)))
        equal(asked[1], asked[0], "questions")


def test_an_image_that_does_not_fit_passes_through():
    """It was 507 for each layer larger than the store. The registry is asked only while no node has room."""
    with mirrored(1, "--store-max-bytes", "8MiB", "--store-min-free", "0", "--replicas", "1") as (mesh, upstream):
        layer = os.urandom(40_000_000)
        digest, _ = upstream.push_manifest("library/app", "v1", [layer])
        for _ in range(2):
            equal(pull(mesh[1], "library/app", "v1")[0], digest, "an image five times as large as the store")
        path = f"/v2/library/app/blobs/{digest_of(layer)}"
        part = mesh[1].get(path, Range="bytes=20000000-")
        equal((part.status, part.body == layer[20_000_000:]), (206, True), "as a client goes on that was cut off")
        until(lambda: mesh[1].status()["store"]["passing"] == 0, "nothing is left on its way")
        check(mesh[1].status()["store"]["bytes"] <= 8 << 20, "the limit was kept")

        mesh.add("--store-max-bytes", "1GiB")
        mesh.settle()
        equal(pull(mesh[2], "library/app", "v1")[0], digest, "a node with room")
        upstream.forget()
        equal(mesh[1].get(path).body == layer, True, "the layer, from there")
        equal(upstream.count("GET", digest_of(layer)), 0, "the registry was not asked for it")


def test_the_registry_is_away():
    """What was pulled once is there for all; what was not is refused at once, so that clients go on elsewhere."""
    with mirrored(3, "--upstream-tag-ttl", "0s") as (mesh, upstream):
        digest, _ = upstream.push_manifest("library/app", "v1", [os.urandom(1_000_000)])
        equal(pull(mesh[1], "library/app", "v1")[0], digest, "while it is there")
        time.sleep(1.1)  # what was said a moment ago is believed
        for status in (503, 429):
            upstream.away = status
            for node in mesh.nodes:
                stale = node.get("/v2/library/app/manifests/v1")
                equal((stale.status, digest_of(stale.body)), (200, digest), f"as it was, at node {node.number}")
                check("110" in (stale.header("Warning") or ""), "and said to be")
                pull(node, "library/app", "v1")
            begin = time.monotonic()
            cold = mesh[1].get("/v2/library/other/manifests/v1")
            equal(cold.status, 503, "what was never here")
            check(time.monotonic() - begin < 2, "said at once")


def test_a_registry_that_never_answers():
    """Clients wait for a minute and more for a mirror that is silent. In time they are given what is known, or told to
    ask elsewhere, also those behind another node that waits for the registry."""
    with mirrored(3, "--upstream-tag-ttl", "1s") as (mesh, upstream):
        known, _ = upstream.push_manifest("library/app", "v1", [os.urandom(300_000)])
        layer = os.urandom(300_000)
        upstream.push_manifest("library/other", "v1", [layer])
        equal(pull(mesh[1], "library/app", "v1")[0], known, "an image that is known")
        equal(mesh[1].get("/v2/library/other/manifests/v1").status, 200, "one whose blobs are not here")
        time.sleep(1.1)
        upstream.silent = True
        blob = f"/v2/library/other/blobs/{digest_of(layer)}"

        def ask(node, path, status):
            begin = time.monotonic()
            answer = node.get(path)
            took = time.monotonic() - begin
            equal(answer.status, status, f"{path} at node {node.number} after {took:.1f} s: {answer.body[:200]!r}")
            check(took < 10.5, f"{path} took {took:.1f} s at node {node.number}")  # a little for a busy machine
        wanted = (("/v2/library/app/manifests/v1", 200), ("/v2/library/none/manifests/v1", 503), (blob, 503),
                  ("/v2/library/app/tags/list", 200), (f"/v2/library/app/referrers/{known}", 200))
        at_once([lambda n=node, w=one: ask(n, *w) for node in mesh.nodes for one in wanted])
        upstream.silent = False
        until(lambda: mesh[2].get(blob).body == layer, "it is there for who asks again")


def test_the_deadline_is_the_operators():
    with mirrored(1, "--upstream-timeout", "2s") as (mesh, upstream):
        upstream.silent = True
        begin = time.monotonic()
        equal(mesh[1].get("/v2/library/none/manifests/v1").status, 503, "the client is sent on")
        took = time.monotonic() - begin
        check(1.5 < took < 3, f"after {took:.1f} s")


def test_a_tag_moves():
    """After its time a tag is looked at again, by a question that costs no pull; the new image is everywhere."""
    with mirrored(2, "--upstream-tag-ttl", "1s") as (mesh, upstream):
        first, _ = upstream.push_manifest("library/app", "latest", [b"one"])
        equal([pull(node, "library/app", "latest")[0] for node in mesh.nodes], [first, first], "the first")
        second, _ = upstream.push_manifest("library/app", "latest", [b"two"])
        upstream.forget()
        time.sleep(1.1)
        equal([pull(node, "library/app", "latest")[0] for node in mesh.nodes], [second, second], "the second")
        equal(upstream.count("GET", "/manifests/"), 1, "manifests fetched")


def test_one_question_for_the_whole_mesh():
    """However many nodes start the same image, the registry is asked about its tag once a minute; and about one that it
    does not have once in a while."""
    with mirrored(5) as (mesh, upstream):
        digest, _ = upstream.push_manifest("library/app", "v1", [b"a layer"])
        upstream.forget()
        at_once([lambda n=node: equal(pull(n, "library/app", "v1")[0], digest, "the image")
                 for node in mesh.nodes for _ in range(2)])
        for node in mesh.nodes:
            pull(node, "library/app", "v1")
        equal(upstream.count("HEAD", "/manifests/v1"), 1, "questions for the tag")
        upstream.forget()
        at_once([lambda n=node: equal(n.get("/v2/library/app/manifests/none").status, 404, "no such tag")
                 for node in mesh.nodes for _ in range(2)])
        # A node that has not yet seen this registry tell by HEAD makes sure by GET.
        check([method for method, _ in upstream.asked] in (["HEAD"], ["HEAD", "GET"]),
              f"one question for what is not there: {upstream.asked}")
        upstream.push_manifest("library/app", "none", [b"a layer"])
        until(lambda: mesh[3].get("/v2/library/app/manifests/none").status == 200, "it is there now", 5)


def test_tags_with_rules_of_their_own():
    """Beside a short and a long upstream-tag-ttl, so that no rule passes by doing what all tags do."""
    tags_with_rules("1s", others_move=True)
    tags_with_rules("1h", others_move=False)


def tags_with_rules(ttl, others_move):
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            config = os.path.join(mesh.root, "fastreg.toml")
            rules = (("*/app:v*", "immutable"), ("*/mine/*:*", "never-upstream"), ("*/app:latest", "revalidate"),
                     ("*/app:hourly", "1h"), ("*/app:lat*", "1h"))  # the first that fits counts
            with open(config, "w") as f:
                f.write(f'upstream-url = "{upstream.url}"\nupstream-tag-ttl = "{ttl}"\n' + "".join(
                    f'[[upstream-tags]]\ntags = "{tags}"\npolicy = "{policy}"\n' for tags, policy in rules))
            mesh.flags = ("--config", config)
            for _ in range(2):
                mesh.add()
            mesh.settle()
            tags = ("v1", "hourly", "latest", "other")
            [one] = {upstream.push_manifest("library/app", tag, [b"one"])[0] for tag in tags}
            upstream.push_manifest("mine/app", "v9", [b"not to be seen"])
            for node in mesh.nodes:
                equal([pull(node, "library/app", tag)[0] for tag in tags], [one] * 4, "the first")
            [two] = {upstream.push_manifest("library/app", tag, [b"two"])[0] for tag in tags}
            time.sleep(1.1)
            upstream.forget()
            for node in mesh.nodes:
                equal([pull(node, "library/app", tag)[0] for tag in tags],
                      [one, one, two, two if others_move else one], f"{tags} beside {ttl}")
                kept = node.get("/v2/mine/app/manifests/latest")
                equal(kept.status, 404, "a name of the house")
                check(b"upstream-tags" in kept.body, f"{kept.body!r}")
            equal(upstream.count("HEAD", "/manifests/v1") + upstream.count("GET", "/mine/"), 0, f"{upstream.asked}")
        finally:
            upstream.close()


def cold_layer(node, upstream):
    """A layer of 24 MB and its path: `node` has its manifest, nobody has its bytes."""
    layer = os.urandom(24_000_000)
    upstream.push_manifest("library/app", "v1", [layer])
    path = f"/v2/library/app/blobs/{digest_of(layer)}"
    equal(node.get("/v2/library/app/manifests/v1").status, 200, "the manifest")
    upstream.forget()
    return layer, path


def test_a_range_comes_before_the_rest():
    """Who reads an image by its parts begins at the end of a layer, where their list is."""
    with mirrored(2) as (mesh, upstream):
        layer, path = cold_layer(mesh[1], upstream)
        upstream.rate = 6_000_000
        begin = time.monotonic()
        tail = mesh[1].get(path, Range="bytes=-50000")
        took = time.monotonic() - begin
        equal((tail.status, tail.body), (206, layer[-50_000:]), "the end")
        equal(tail.header("Content-Range"), f"bytes 23950000-23999999/{len(layer)}", "Content-Range")
        check(took < 1.5, f"it took {took:.1f} s; the whole takes four")
        whole = mesh[2].get(path)
        equal(digest_of(whole.body), digest_of(layer), "the rest came behind it")
        check(upstream.bytes <= len(layer) * 1.01, f"{upstream.bytes} bytes came for {len(layer)}")


def test_ranges_keep_the_download_limit():
    """Who read a cold layer from its end had all of it at the registry's speed."""
    with mirrored(1, "--download-limit", "2MB") as (mesh, upstream):
        layer, path = cold_layer(mesh[1], upstream)
        ranges_keep_2_mb_a_second(mesh[1], upstream, layer, path, "download-limit")


def test_a_range_that_the_fetcher_has_passed_comes_from_it():
    """The registry was asked for it a second time, by each node that came late."""
    with mirrored(2) as (mesh, upstream):
        layer, path = cold_layer(mesh[1], upstream)
        upstream.rate = 4_000_000
        with concurrent.futures.ThreadPoolExecutor(1) as side:
            whole = side.submit(mesh[1].get, path)
            until(lambda: upstream.bytes > 14_000_000, "the fetch is beyond the range")
            part = mesh[2].get(path, Range="bytes=5000000-5999999")
            equal((part.status, part.body == layer[5_000_000:6_000_000]), (206, True), "the range")
            equal(digest_of(whole.result().body), digest_of(layer), "the whole")
        equal(upstream.count("GET", "/blobs/"), 1, f"{upstream.asked}")


def test_several_ranges_come_before_the_rest():
    """Who mounts an image reads several places at once: one of them came first, and the others waited for all that is
    in front of them."""
    with mirrored(2) as (mesh, upstream):
        layer = os.urandom(24_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        equal(mesh[1].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
        upstream.rate = 4_000_000
        begin = time.monotonic()

        def read(node, at):
            got = node.get(f"/v2/library/app/blobs/{digest_of(layer)}", Range=f"bytes={at}-{at + 49_999}")
            took = time.monotonic() - begin
            equal((got.status, got.body == layer[at:at + 50_000]), (206, True), f"the part at {at}")
            check(took < 3, f"the part at {at} took {took:.1f} s at node {node.number}; the rest takes five before it")
        places = range(20_000_000, 23_000_000, 600_000)
        at_once([lambda n=node, a=at: read(n, a) for node in mesh.nodes for at in places])


def test_a_registry_that_takes_three_seconds_for_a_tag_is_not_asked_by_every_node():
    with mirrored(6) as (mesh, upstream):
        upstream.push_manifest("library/app", "v1", [b"a layer"])
        upstream.forget()
        answers_from = time.monotonic() + 3
        upstream.holds_back = lambda _: time.monotonic() < answers_from
        at_once([lambda n=node: pull(n, "library/app", "v1") for node in mesh.nodes])
        check(upstream.count("HEAD", "/manifests/v1") <= 2, upstream.asked)


def test_the_fetching_node_dies():
    """Another one goes on from the chunks that are there."""
    with mirrored(4) as (mesh, upstream):
        layer = os.urandom(12_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        digest = digest_of(layer)
        upstream.forget()
        upstream.rate = 4_000_000
        for node in mesh.nodes:
            equal(node.get("/v2/library/app/manifests/v1").status, 200, "the manifest")

        def fetcher():
            return next((node for node in mesh.nodes if f"digest={digest[:19]}" in node.log_text()
                         and "upstream.fetch " in node.log_text()), None)

        def follow(node):
            blob = node.request("GET", f"/v2/library/app/blobs/{digest}")
            equal(digest_of(blob.body), digest, f"the bytes at node {node.number}")

        def lose():
            with contextlib.suppress(OSError, http.client.HTTPException):
                first.get(f"/v2/library/app/blobs/{digest}")

        first = mesh[1]
        threading.Thread(target=lose, daemon=True).start()
        until(lambda: upstream.bytes > 1_000_000, "the fetch has begun")
        check(fetcher() is first, "the first node fetches")
        side = concurrent.futures.ThreadPoolExecutor(1)
        followers = side.submit(at_once, [lambda n=n: follow(n) for n in mesh.nodes[1:]])
        until(lambda: upstream.bytes > 5_000_000, "it is under way")
        first.kill()
        followers.result()  # what went wrong with one of them
        for node in mesh.nodes[1:]:
            follow(node)
        check(upstream.bytes <= len(layer) * 1.25, f"{upstream.bytes} bytes came for {len(layer)}")


def test_the_fetching_node_stands_still_and_goes_on():
    """Its successor had the lease by then, and both fetched all the rest."""
    with mirrored(3) as (mesh, upstream):
        layer = os.urandom(48_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        path = f"/v2/library/app/blobs/{digest_of(layer)}"
        for node in mesh.nodes:
            equal(node.get("/v2/library/app/manifests/v1").status, 200, "the manifest")
        upstream.forget()
        upstream.rate = 6_000_000

        def pull_at(node):
            equal(digest_of(node.get(path).body), digest_of(layer), f"the bytes at node {node.number}")

        with concurrent.futures.ThreadPoolExecutor(3) as side:
            pulls = [side.submit(pull_at, mesh[1])]
            until(lambda: upstream.bytes > 1_000_000, "the first node fetches")
            pulls += [side.submit(pull_at, node) for node in mesh.nodes[1:]]
            until(lambda: upstream.bytes > 5_000_000, "it is under way")
            mesh[1].process.send_signal(signal.SIGSTOP)
            try:
                until(lambda: upstream.count("GET", "/blobs/") > 1, "another one goes on", 20)
                begun = upstream.bytes
                until(lambda: upstream.bytes > begun + 6_000_000, "and has renewed its lease")
            finally:
                mesh[1].process.send_signal(signal.SIGCONT)
            for one in pulls:
                one.result()
        # The first one; or its successor, where the first is the owner whose word counts.
        check(any("upstream.lease_lost" in node.log_text() for node in mesh.nodes), "one of the two says that it stops")
        # What the first connection had in its buffers came for nothing.
        check(upstream.bytes <= len(layer) * 1.4, f"{upstream.bytes} bytes came for {len(layer)}")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
