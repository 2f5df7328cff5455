"""Whoever may publish at a mirrored registry can write any size beside the digest of a layer that others use."""
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, check, digest_of, equal, run_cases, until  # noqa: E402
from upstream import at_once, mirrored, pull  # noqa: E402


def publish(upstream, name, layer, off_by):
    """NAME:right, and NAME:wrong, which is the same but for the size of its layer."""
    manifest = json.loads(upstream.push_manifest(name, "right", [layer])[1])
    manifest["layers"][0]["size"] += off_by
    put = upstream.request("PUT", f"/v2/{name}/manifests/wrong", json.dumps(manifest).encode(),
                           {"Content-Type": MANIFEST})
    equal(put.status, 201, "the registry takes it")


def test_two_manifests_of_one_repository_disagree():
    """The one that was mirrored last decided, and the other image could not be pulled any more."""
    with mirrored(2) as (mesh, upstream):
        for tags, off_by in ((("right", "wrong"), -1000), (("wrong", "right"), 1000)):
            name = f"team/{tags[0]}-first"
            publish(upstream, name, os.urandom(500_000), off_by)
            for tag in tags:
                equal(mesh[1].get(f"/v2/{name}/manifests/{tag}").status, 200, tag)
            for node in mesh.nodes:
                pull(node, name, "right")


def test_sizes_that_nobody_disputes_cost_no_question():
    """Also of more layers than are compared at a time."""
    with mirrored(2) as (mesh, upstream):
        upstream.push_manifest("team/app", "v1", [b"layer %d" % n for n in range(140)])
        for layer in mesh[1].get("/v2/team/app/manifests/v1").json()["layers"]:
            said = mesh[2].head(f"/v2/{upstream.name()}/team/app/blobs/{layer['digest']}")
            equal((said.status, said.header("Content-Length")), (200, str(layer["size"])), layer["digest"])
        equal(upstream.count("HEAD", "/blobs/"), 0, "questions to the registry")


def test_a_layer_that_is_here_is_never_cut_to_what_a_manifest_says():
    with mirrored(1) as (mesh, upstream):
        layer = os.urandom(500_000)
        upstream.push_manifest("team/app", "v1", [layer])
        publish(upstream, "stranger/app", layer, -1000)
        pull(mesh[1], "team/app", "v1")
        equal(pull(mesh[1], "stranger/app", "wrong")[1][digest_of(layer)], len(layer), "its size")


def test_a_layer_is_not_empty_because_a_manifest_says_so():
    """Nothing was fetched, and so nothing checked: 200 and no byte."""
    with mirrored(1) as (mesh, upstream):
        layer = os.urandom(500_000)
        publish(upstream, "team/app", layer, -len(layer))
        equal(mesh[1].get("/v2/team/app/manifests/wrong").status, 200, "the manifest")
        check(mesh[1].get(f"/v2/team/app/blobs/{digest_of(layer)}").body == layer, "the layer")


def test_nobody_joins_a_download_of_the_wrong_size():
    """A node has one download of a digest: who asked while that of a wrong manifest was under way failed with it."""
    with mirrored(1) as (mesh, upstream):
        node, layer = mesh[1], os.urandom(500_000)
        blob = f"blobs/{digest_of(layer)}"
        upstream.push_manifest("team/app", "v1", [layer])
        publish(upstream, "stranger/app", layer, -1000)
        for manifest in ("team/app/manifests/v1", "stranger/app/manifests/wrong"):
            equal(node.get(f"/v2/{manifest}").status, 200, manifest)
        upstream.holds_back = lambda path: "stranger" in path and not upstream.count("GET", f"team/app/{blob}")

        def honest():
            until(lambda: upstream.count("GET", f"stranger/app/{blob}"), "the wrong download has begun")
            check(node.get(f"/v2/team/app/{blob}").body == layer, "the layer, by its honest name")
        at_once([honest, lambda: check(node.get(f"/v2/stranger/app/{blob}").status >= 500, "the other is refused")])


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
