"""A node whose disk is full, or fills up, while a mesh fetches from a registry."""
import contextlib
import hashlib
import http.client
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Mesh, check, digest_of, equal, run_cases, until  # noqa: E402
from test_full import MIB, fill, small_disk  # noqa: E402
from upstream import Upstream, at_once  # noqa: E402


@contextlib.contextmanager
def mesh_with_small_disk(layers, disk=200):
    """Two nodes with room, a third with a file system of its own, and a registry that has the layers as l/a:v."""
    with Mesh(0) as mesh, contextlib.closing(Upstream(mesh)) as upstream:
        mesh.flags = ("--upstream-url", upstream.url)
        mesh.add()
        mesh.add()
        small = mesh.make()
        with small_disk(small.data_dir, disk):
            small.start(*mesh.join_flags(small), *mesh.flags, "--store-min-free", "0", "--store-max-bytes", "95%")
            mesh.settle()
            upstream.push_manifest("l/a", "v", layers)
            equal(mesh[1].get("/v2/l/a/manifests/v").status, 200, "the manifest")
            upstream.forget()
            try:
                yield mesh, upstream, small
            finally:
                small.kill()


class Body:
    """A layer that is being read; its first bytes have come."""

    def __init__(self, node, layer):
        self.digest, self.hash = digest_of(layer), hashlib.sha256()
        connection = http.client.HTTPConnection(node.ready["http"], timeout=30)
        connection.request("GET", f"/v2/l/a/blobs/{self.digest}")
        self.answer = connection.getresponse()
        equal(self.answer.status, 200, "the layer")
        self.hash.update(self.answer.read(1000))

    def ends_right(self):
        while piece := self.answer.read1(MIB):
            self.hash.update(piece)
        equal("sha256:" + self.hash.hexdigest(), self.digest, "what came of the layer")


def test_a_client_that_pauses_goes_on_from_the_members():
    """No chunk came, since none was wanted: the node took the lease that had run out, and went to the registry."""
    layer = os.urandom(64 * MIB)
    with mesh_with_small_disk([layer]) as (mesh, upstream, full):
        fill(full.data_dir, 0)
        upstream.rate = 32 * MIB
        first, paused = Body(mesh[1], layer), Body(full, layer)
        first.ends_right()
        time.sleep(13)  # a lease lives 10 s
        paused.ends_right()
        check(upstream.bytes < 1.1 * len(layer), f"the registry gave {upstream.bytes / len(layer):.2f} of it")


def test_a_body_that_passes_through_outlives_its_registry():
    """It was cut, though a member had all of it by then."""
    layer = os.urandom(64 * MIB)
    with mesh_with_small_disk([layer]) as (mesh, upstream, full):
        fill(full.data_dir, 0)
        passing = Body(full, layer)
        Body(mesh[1], layer).ends_right()
        upstream.away, upstream.cut_after = 503, 0
        passing.ends_right()
        until(lambda: full.status()["store"]["passing"] == 0, "nothing is left on its way")


def test_a_registry_that_wants_a_rest_gets_it_though_no_member_has_the_blob():
    layer = os.urandom(64 * MIB)
    with mesh_with_small_disk([layer]) as (_, upstream, full):
        fill(full.data_dir, 0)
        passing = Body(full, layer)
        upstream.away, upstream.rest, upstream.cut_after = 429, "60", 0
        upstream.forget()
        came = 0
        while piece := passing.answer.read1(MIB):
            came += len(piece)
        check(came < len(layer) - MIB, "the body is cut")
        equal(upstream.count("GET", "/blobs/"), 1, "requests after it broke off")
        until(lambda: full.status()["store"]["passing"] == 0, "nothing is left on its way")


def test_twenty_bodies_go_on_when_the_disk_fills_up():
    """Four were cut for a limit of 16, which is meant for clients that can still be told to come again."""
    layers = [os.urandom(5 * MIB) for _ in range(20)]
    with mesh_with_small_disk(layers) as (_, upstream, small):
        upstream.rate = MIB
        bodies = []
        at_once([lambda layer=layer: bodies.append(Body(small, layer)) for layer in layers])
        fill(small.data_dir, 0)
        at_once([body.ends_right for body in bodies])
        equal(len(bodies), 20, "bodies")
        check(small.log_text().count("blob.passes_through") > 16, "more than 16 passed through")


def test_why_reads_a_manifest_that_it_cannot_keep():
    layer = os.urandom(MIB)
    with mesh_with_small_disk([layer]) as (_, _, full):
        fill(full.data_dir, 0)
        said = full.cli("why", "l/a:v", code=None).stdout
        check("cannot be read" not in said and "2 of 2 parts" in said, said)


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
