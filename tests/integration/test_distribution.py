"""What the distribution spec asks of a registry, request by request: given to one node, seen at another."""
import concurrent.futures
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, Mesh, check, digest_of, equal, run_cases  # noqa: E402

INDEX = "application/vnd.oci.image.index.v1+json"
EMPTY = "application/vnd.oci.empty.v1+json"
BYTES = {"Content-Type": "application/octet-stream"}


def with_query(place, text):
    return f"{place}{'&' if '?' in place else '?'}{text}"


def upload(node, repo, how, data, digest):
    """The last answer of one of the ways to upload."""
    start = f"/v2/{repo}/blobs/uploads/"
    if how == "one POST":
        return node.request("POST", f"{start}?digest={digest}", data, BYTES)
    begun = node.request("POST", f"{start}?digest-algorithm={digest.split(':')[0]}")
    equal(begun.status, 202, f"{how}: the start")
    place, rest = begun.header("Location"), data
    if how == "chunks" and data:
        half = len(data) // 2 or 1
        first = node.request("PATCH", place, data[:half], {**BYTES, "Content-Range": f"0-{half - 1}"})
        equal(first.status, 202, f"{how}: the first")
        place, rest = first.header("Location"), data[half:]
    if how == "stream":
        sent = node.request("PATCH", place, iter([data] if data else []),
                            {**BYTES, "Transfer-Encoding": "chunked"}, chunked=True)
        equal(sent.status, 202, f"{how}: the body")
        place, rest = sent.header("Location"), b""
    return node.request("PUT", with_query(place, f"digest={digest}"), rest, BYTES)


def test_blobs_by_every_way_of_uploading():
    """Each way takes each kind of blob, names where it is now, and refuses bytes that are others than it was told."""
    with Mesh(2) as mesh:
        one, two = mesh.nodes
        for how in ("one POST", "POST and PUT", "chunks", "stream"):
            for alg in ("sha256", "sha512"):
                for data in (b"", b"{}", os.urandom(300_000)):
                    what = f"{how}, {alg}, {len(data)} bytes"
                    digest = digest_of(data, alg)
                    done = upload(one, "up/load", how, data, digest)
                    equal(done.status, 201, f"{what}: {done.body!r}")
                    equal(done.header("Docker-Content-Digest"), digest, what)
                    there = two.get(done.header("Location"))
                    equal((there.status, there.body == data), (200, True), f"{what}: at its Location")
                wrong = upload(one, "up/load", how, b"these", digest_of(b"others", alg))
                equal((wrong.status, wrong.code()), (400, "DIGEST_INVALID"), f"{how}, {alg}, other bytes")


def test_an_upload_out_of_order():
    """A gap or a replay is 416, wherever it comes, and the upload goes on behind it."""
    with Mesh(1) as mesh:
        node, data = mesh[1], os.urandom(300)
        place = node.request("POST", "/v2/a/b/blobs/uploads/").header("Location")
        place = node.request("PATCH", place, data[:100], {**BYTES, "Content-Range": "0-99"}).header("Location")
        end = with_query(place, f"digest={digest_of(data)}")
        for method, path, part, text in (("PATCH", place, data[:100], "0-99"), ("PATCH", place, data[200:], "200-299"),
                                         ("PUT", end, data[200:], "200-299"), ("PUT", end, data[:100], "0-99")):
            refused = node.request(method, path, part, {**BYTES, "Content-Range": text})
            equal((refused.status, refused.header("Range")), (416, "0-99"), f"{method} of {text}")
        done = node.request("PUT", end, data[100:], {**BYTES, "Content-Range": "100-299"})
        equal(done.status, 201, f"the right end: {done.body!r}")
        for method in ("GET", "PATCH", "PUT", "DELETE"):
            over = node.request(method, end, b"more" if method in ("PATCH", "PUT") else None, BYTES)
            equal((over.status, over.code()), (404, "BLOB_UPLOAD_UNKNOWN"), f"{method} when it is over")
        refused = node.request("POST", f"/v2/a/c/blobs/uploads/?mount={digest_of(b'no')}&from=a/b")
        equal(refused.status, 202, "a mount of what is not there")
        done = node.request("PUT", with_query(refused.header("Location"), f"digest={digest_of(b'no')}"), b"no", BYTES)
        equal(done.status, 201, "is the start of an upload")


def test_manifests_of_every_kind():
    """Sent without a length, by tag or by digest, and the same to the byte elsewhere."""
    with Mesh(2) as mesh:
        one, two = mesh.nodes
        config = {"mediaType": EMPTY, "digest": one.push_blob("kinds/of", b"{}"), "size": 2}
        image = {"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": []}
        absent = {"mediaType": "application/vnd.oci.image.layer.nondistributable.v1.tar", "size": 9,
                  "digest": digest_of(b"elsewhere"), "urls": ["https://example.org/layer"]}
        empty = {"schemaVersion": 2, "mediaType": INDEX, "manifests": []}
        kinds = {"large": {**image, "annotations": {f"key{i}": "x" * 10_000 for i in range(390)}},
                 "artifact": {**image, "artifactType": "test/thing"},
                 "data": {**image, "config": {**config, "data": "e30="}},
                 "foreign": {**image, "layers": [absent]}, "empty-index": empty,
                 "unknown": {**image, "a field of tomorrow": {"x": [1, None]}}}
        digests = {}
        for tag, manifest in kinds.items():
            text = json.dumps(manifest, indent=1).encode()
            digests[tag] = digest_of(text)
            put = one.request("PUT", f"/v2/kinds/of/manifests/{tag}", iter([text]),
                              {"Content-Type": manifest["mediaType"], "Transfer-Encoding": "chunked"}, chunked=True)
            equal(put.status, 201, f"{tag}: {put.body[:300]!r}")
            for place in (put.header("Location"), f"/v2/kinds/of/manifests/{digests[tag]}"):
                back = two.get(place)
                equal((back.status, back.body == text, back.header("Content-Type")), (200, True, manifest["mediaType"]),
                      f"{tag} at {place}")
        nested = json.dumps({**empty, "manifests": [{"mediaType": INDEX, "digest": digests["empty-index"],
                                                     "size": len(json.dumps(empty, indent=1))}]}).encode()
        for alg in ("sha256", "sha512"):
            place = f"/v2/kinds/of/manifests/{digest_of(nested, alg)}"
            put = one.request("PUT", place, nested, {"Content-Type": INDEX})
            equal(put.status, 201, f"an index of an index, by {alg}: {put.body!r}")
            equal(two.get(place).body, nested, alg)
        for reference in ("artifact", digests["artifact"]):
            head = two.head(f"/v2/kinds/of/manifests/{reference}")
            size = len(json.dumps(kinds["artifact"], indent=1))
            equal((head.status, head.header("Content-Length"), head.header("Docker-Content-Digest"), head.body),
                  (200, str(size), digests["artifact"], b""), f"HEAD of {reference}")
        for reference in ("none", digest_of(b"none")):
            equal(two.head(f"/v2/kinds/of/manifests/{reference}").status, 404, f"HEAD of {reference}")
            equal(two.get(f"/v2/kinds/of/manifests/{reference}").code(), "MANIFEST_UNKNOWN", f"GET of {reference}")


def test_what_refers_to_an_image():
    """Signatures and bills of materials are found by the image that they are about, on every node at once."""
    with Mesh(3, "--deletes", "allow") as mesh:
        one = mesh[1]
        subject, text = one.push_manifest("signed/app", "v1", [b"layer"])
        about = {"mediaType": MANIFEST, "digest": subject, "size": len(text)}
        config = {"mediaType": EMPTY, "digest": one.push_blob("signed/app", b"{}"), "size": 2}
        plain = {"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": [], "subject": about}
        index = {"schemaVersion": 2, "mediaType": INDEX, "manifests": [], "subject": about}
        wanted = {}
        for manifest, kind in (({**plain, "artifactType": "test/sbom", "annotations": {"by": "a tool"}}, "test/sbom"),
                               ({**plain, "config": {**config, "mediaType": "test/config"}}, "test/config"),
                               ({**index, "artifactType": "test/list"}, "test/list")):
            body = json.dumps(manifest).encode()
            put = one.request("PUT", f"/v2/signed/app/manifests/{digest_of(body)}", body,
                              {"Content-Type": manifest["mediaType"]})
            equal((put.status, put.header("OCI-Subject")), (201, subject), f"{kind}: {put.body!r}")
            wanted[digest_of(body)] = {"mediaType": manifest["mediaType"], "digest": digest_of(body), "size": len(body),
                                       "artifactType": kind,
                                       **({"annotations": {"by": "a tool"}} if kind == "test/sbom" else {})}
        place = f"/v2/signed/app/referrers/{subject}"
        for node in mesh.nodes:
            listed = node.get(place)
            equal((listed.status, listed.header("Content-Type")), (200, INDEX), f"the list at node {node.number}")
            equal({one["digest"]: one for one in listed.json()["manifests"]}, wanted, f"at node {node.number}")
            some = node.get(f"{place}?artifactType=test%2Fsbom")
            equal(some.header("OCI-Filters-Applied"), "artifactType", "the filter is told")
            equal([one["artifactType"] for one in some.json()["manifests"]], ["test/sbom"], "one kind")
            nothing = node.get(f"/v2/signed/app/referrers/{digest_of(b'nobody')}")
            equal((nothing.status, nothing.json()["manifests"]), (200, []), "of what is not there")
        unborn = {**about, "digest": digest_of(b"not yet")}
        body = json.dumps({**plain, "subject": unborn}).encode()
        put = one.request("PUT", f"/v2/signed/app/manifests/{digest_of(body)}", body, {"Content-Type": MANIFEST})
        equal((put.status, put.header("OCI-Subject")), (201, unborn["digest"]), "about an image that nobody has pushed")
        there = mesh[2].get(f"/v2/signed/app/referrers/{unborn['digest']}").json()["manifests"]
        equal([one["digest"] for one in there], [digest_of(body)], "is found")
        gone = next(digest for digest, one in wanted.items() if one["artifactType"] == "test/sbom")
        equal(mesh[3].request("DELETE", f"/v2/signed/app/manifests/{gone}").status, 202, "deleted")
        for node in mesh.nodes:
            left = {one["digest"] for one in node.get(place).json()["manifests"]}
            equal(left, set(wanted) - {gone}, f"what is left at node {node.number}")


def follow(node, place):
    """The pages of a list, each behind the Link of the one before."""
    while place:
        page = node.get(place)
        equal(page.status, 200, f"{place}: {page.body[:300]!r}")
        yield page
        link = page.header("Link")
        place = link[link.index("<") + 1:link.index(">")] if link else None


def test_more_referrers_than_one_index_holds():
    """Clients read no index of more than 4 MiB. Also through a mesh that mirrors this one."""
    with Mesh(1) as mesh:
        name = "signed/app"
        subject, text = mesh[1].push_manifest(name, "v1", [b"layer"])
        manifest = {"schemaVersion": 2, "mediaType": MANIFEST, "layers": [],
                    "config": {"mediaType": EMPTY, "digest": mesh[1].push_blob(name, b"{}"), "size": 2},
                    "subject": {"mediaType": MANIFEST, "digest": subject, "size": len(text)}}
        wanted = {"": set(), "test/odd": set(), "test/even": set()}

        def sign(i):
            kind = "test/odd" if i % 2 else "test/even"
            body = json.dumps({**manifest, "artifactType": kind, "annotations": {"number": f"{i:03900}"}}).encode()
            put = mesh[1].request("PUT", f"/v2/{name}/manifests/{digest_of(body)}", body, {"Content-Type": MANIFEST})
            equal(put.status, 201, f"{put.body!r}")
            return kind, digest_of(body)
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            for kind, digest in pool.map(sign, range(1100)):
                wanted[""].add(digest)
                wanted[kind].add(digest)
        behind = mesh.make()
        behind.start("--upstream-url", f"http://{mesh[1].ready['http']}")
        for node in (mesh[1], behind):
            for kind, digests in wanted.items():
                place = f"/v2/{name}/referrers/{subject}" + (f"?artifactType={kind}" if kind else "")
                pages = list(follow(node, place))
                check(all(len(page.body) <= 4 << 20 for page in pages), f"{[len(page.body) for page in pages]}")
                equal(len(pages), 1 if kind else 2, f"pages of '{kind}' at node {node.number}")
                listed = [one["digest"] for page in pages for one in page.json()["manifests"]]
                equal(sorted(listed), sorted(digests), f"{kind} at node {node.number}")
                equal({page.header("OCI-Filters-Applied") for page in pages}, {"artifactType" if kind else None}, kind)


def test_deletes_and_their_gate():
    """Each kind is refused while deleting is off; a blob goes from its repository alone, for every node at once."""
    with Mesh(1) as mesh:
        digest, _ = mesh[1].push_manifest("d/d", "v1", [b"layer"])
        for path in ("manifests/v1", f"manifests/{digest}", f"blobs/{digest_of(b'layer')}"):
            refused = mesh[1].request("DELETE", f"/v2/d/d/{path}")
            equal((refused.status, refused.code()), (405, "UNSUPPORTED"), path)
            equal(mesh[1].get(f"/v2/d/d/{path}").status, 200, f"{path} is still there")
    with Mesh(3, "--deletes", "allow") as mesh:
        blob = mesh[1].push_blob("d/d", b"layer")
        equal(mesh[2].request("POST", f"/v2/d/other/blobs/uploads/?mount={blob}&from=d/d").status, 201, "mounted")
        digest, text = mesh[1].push_manifest("d/image", "v1", [b"layer"])
        for node in mesh.nodes:  # each has the bytes from now on, and could go on giving them (CVE-2026-35172)
            equal(node.get(f"/v2/d/d/blobs/{blob}").body, b"layer", f"the blob at node {node.number}")
            equal(node.get(f"/v2/d/image/manifests/{digest}").body, text, f"the manifest at node {node.number}")
        equal(mesh[3].request("DELETE", f"/v2/d/d/blobs/{blob}").status, 202, "a blob is deleted")
        equal(mesh[2].request("DELETE", f"/v2/d/image/manifests/{digest}").status, 202, "a manifest is deleted")
        for node in mesh.nodes:
            for path in (f"d/blobs/{blob}", f"image/manifests/{digest}", "image/manifests/v1"):
                for method in ("GET", "HEAD"):
                    gone = node.request(method, f"/v2/d/{path}")
                    equal(gone.status, 404, f"{method} {path} at node {node.number}")
            equal(node.get(f"/v2/d/other/blobs/{blob}").body, b"layer", "the other repository has it")
        leaked = mesh[1].push_blob("d/d", b"a secret")
        mount = f"/v2/d/thief/blobs/uploads/?mount={leaked}"
        equal(mesh[1].request("POST", mount.replace("thief", "friend")).status, 201, "a mount without a source")
        for name in ("d", "friend"):
            equal(mesh[2].request("DELETE", f"/v2/d/{name}/blobs/{leaked}").status, 202, "deleted")
        for node in mesh.nodes:  # its file is there for a day still
            equal(node.request("POST", mount).status, 202, f"the same mount at node {node.number} is an upload")


def test_no_list_is_longer_than_it_may_be():
    """Whatever number a client names: the rest is behind the Link."""
    with Mesh(1, "--limits-tags-page", "2", "--limits-tags-page-max", "2") as mesh:
        for name in ("a", "b", "c"):
            mesh[1].push_manifest(f"list/{name}", "v1", [b"layer"])
            mesh[1].push_manifest("list/a", name, [b"layer"])
        for path, field, wanted in (("/v2/list/a/tags/list", "tags", ["a", "b", "c", "v1"]),
                                    ("/v2/_catalog", "repositories", ["list/a", "list/b", "list/c"])):
            found = []
            for page in follow(mesh[1], f"{path}?n=1000000000"):
                check(len(page.json()[field]) <= 2, f"{path} has {page.json()[field]}")
                found += page.json()[field]
            equal(found, wanted, path)


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
