"""Pulls that have their manifest when all three owners of the repository are lost (docs/decisions/0088)."""
import json
import os
import signal
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Mesh, digest_of, equal, run_cases  # noqa: E402
from upstream import mirrored  # noqa: E402


def owned_by_others(mesh):
    """A repository that the first two of five nodes do not own. The first is no mirror."""
    for number in range(1000):
        causes = json.loads(mesh[1].cli("why", f"team/app{number}:none", "--json", code=None).stdout)
        owners = next(cause["owners"] for cause in causes if "owners" in cause)
        if sorted(owners) == ["node3", "node4", "node5"]:
            return f"team/app{number}"
    raise RuntimeError("one of the first two nodes owns every repository")


def lose_owners(mesh, how):
    for node in mesh.nodes[2:]:
        node.process.send_signal(how)
        if how == signal.SIGKILL:
            node.process.wait()


def test_the_layers_of_a_pushed_image_come_and_no_other_blob():
    """Each node answered 503 for the next layer."""
    for how in (signal.SIGKILL, signal.SIGSTOP):
        with Mesh(5, "--deletes", "allow") as mesh:
            name, layer, unnamed = owned_by_others(mesh), os.urandom(700_000), os.urandom(1000)
            mesh[1].push_manifest(name, "v1", [layer])
            mesh[1].push_blob(name, unnamed)
            for node in mesh.nodes[:2]:
                equal(node.get(f"/v2/{name}/manifests/v1").status, 200, "the manifest")
            equal(mesh[1].request("DELETE", f"/v2/{name}/manifests/v1").status, 202, "the tag is deleted")
            lose_owners(mesh, how)
            path = f"/v2/{name}/blobs/{digest_of(layer)}"
            got = mesh[2].get(path)
            equal((got.status, digest_of(got.body)), (200, digest_of(layer)), f"the layer: {got.body[:200]!r}")
            if how == signal.SIGSTOP:  # each refusal takes seconds
                lose_owners(mesh, signal.SIGKILL)
                continue
            equal(mesh[2].get(f"/v2/{name}/blobs/{digest_of(unnamed)}").status, 503, "a blob that it does not name")
            equal(mesh[2].head(path).status, 503, "who pushes would leave the layer out")
            equal(mesh[1].get(path).status, 503, "at the node that knows of a delete since")


def test_so_do_those_of_a_plain_name_at_a_mirror():
    """Nobody could say that the name was not pushed to. It ended a fan-out on the rig."""
    with mirrored(0) as (mesh, upstream):
        flags, mesh.flags = mesh.flags, ()
        mesh.add()
        for _ in range(4):
            mesh.add(*flags)
        mesh.settle()
        name, layer, secret = owned_by_others(mesh), os.urandom(700_000), digest_of(b"pushed, perhaps")
        upstream.push_manifest(name, "v1", [layer])
        equal(mesh[2].get(f"/v2/{name}/manifests/v1").status, 200, "the manifest")
        lose_owners(mesh, signal.SIGKILL)
        got = mesh[2].get(f"/v2/{name}/blobs/{digest_of(layer)}")
        equal((got.status, digest_of(got.body)), (200, digest_of(layer)), f"the layer: {got.body[:200]!r}")
        equal(mesh[2].get(f"/v2/{name}/blobs/{secret}").status, 503, "a blob that it does not name")
        equal([asked for asked in upstream.asked if secret in asked[1]], [], "which the registry does not hear of")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
