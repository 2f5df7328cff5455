"""A blob that members have, and its registry as well: that is asked beside them where they are silent or slow, and let
go where it gains nothing (docs/decisions/0070)."""
import concurrent.futures
import contextlib
import os
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import check, digest_of, equal, run_cases, until  # noqa: E402
from upstream import at_once, mirrored, pull  # noqa: E402


@contextlib.contextmanager
def at_a_slow_member(count, size):
    """(nodes, their registry, a layer of it). The first node has fetched it a moment ago, and gives 1 MiB a second."""
    with mirrored(count, "--replicas", "1", own=("--upload-limit", "1MiB")) as (mesh, upstream):
        layer = os.urandom(size)
        upstream.push_manifest("library/app", "v1", [layer])
        pull(mesh[1], "library/app", "v1")
        for node in mesh.nodes[1:]:
            equal(node.get("/v2/library/app/manifests/v1", Accept="*/*").status, 200, "the manifest")
        upstream.forget()
        yield mesh, upstream, layer


def take(node, layer):
    got = node.get(f"/v2/library/app/blobs/{digest_of(layer)}")
    equal((got.status, digest_of(got.body)), (200, digest_of(layer)), f"the layer at node {node.number}")


def test_the_only_node_that_has_it_cannot_be_reached():
    """A firewall lets gossip through and no chunks. The directory names the node, so the registry was never asked."""
    # Others dial 127.0.0.1.
    with mirrored(3, "--replicas", "1", own=("--transfer-listen", "127.0.0.9:0")) as (mesh, upstream):
        layer = os.urandom(20_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        pull(mesh[1], "library/app", "v1")
        began = time.monotonic()
        equal(mesh[2].get("/v2/library/app/manifests/v1", Accept="*/*").status, 200, "the manifest")
        check(time.monotonic() - began < 9, "the 10 s of the first node's lease are not waited out")
        began = time.monotonic()
        got = mesh[2].get(f"/v2/library/app/blobs/{digest_of(layer)}")
        equal((got.status, digest_of(got.body)), (200, digest_of(layer)), "the layer")
        check(time.monotonic() - began < 9, f"it took {time.monotonic() - began:.1f} s")


def test_the_only_node_that_has_it_is_slow():
    """Its registry is asked as well, also by a node that never was there. When it refuses, the slow one goes on."""
    with mirrored(3, "--replicas", "1", own=("--upload-limit", "1MiB")) as (mesh, upstream):
        layers = {"asked": os.urandom(60_000_000), "refuses": os.urandom(20_000_000)}
        for name, layer in layers.items():
            upstream.push_manifest(f"library/{name}", "v1", [layer])
            pull(mesh[1], f"library/{name}", "v1")
            equal(mesh[2].get(f"/v2/library/{name}/manifests/v1", Accept="*/*").status, 200, "the manifest")
        upstream.forget()
        for name, layer in layers.items():
            upstream.away = 404 if name == "refuses" else 0
            began = time.monotonic()
            got = mesh[2].get(f"/v2/library/{name}/blobs/{digest_of(layer)}")
            equal((got.status, digest_of(got.body)), (200, digest_of(layer)), f"the layer of {name}")
            check(time.monotonic() - began < 30, f"a minute at the pace of node 1: {time.monotonic() - began:.1f} s")
            equal(upstream.count("GET", digest_of(layer)), 1, "questions to the registry")


def test_three_nodes_have_it_and_all_are_slow():
    with mirrored(4) as (mesh, upstream):
        layer = os.urandom(90_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        upstream.push_manifest("library/other", "v1", [os.urandom(20_000_000)])
        pull(mesh[4], "library/other", "v1")  # so it knows how quick the registry is
        for node in mesh.nodes[:3]:
            pull(node, "library/app", "v1")
        for node in mesh.nodes[:3]:
            node.stop()
            mesh.restart(node, "--upload-limit", "1MiB")
            mesh.settle()
        upstream.forget()
        pull(mesh[4], "library/app", "v1")
        equal(upstream.count("GET", digest_of(layer)), 1, "questions to the registry")


def test_one_of_a_crowd_behind_a_slow_member_fetches_for_all():
    """Each had many neighbours to take chunks from, and so none asked for ten seconds or more."""
    with at_a_slow_member(7, 40_000_000) as (mesh, upstream, layer):
        at_once([lambda n=node: take(n, layer) for node in mesh.nodes[1:]])
        equal(upstream.count("GET", digest_of(layer)), 1, "questions to the registry")
        check(upstream.bytes > len(layer) * 0.8, f"the registry gave {upstream.bytes} bytes")


def test_a_crowd_does_not_go_on_waiting_for_a_fetcher_that_has_it_all_and_gives_little():
    """They had begun as its followers, and stayed that."""
    with mirrored(6, "--replicas", "1", own=("--upload-limit", "1MiB")) as (mesh, upstream):
        layer = os.urandom(40_000_000)
        upstream.push_manifest("library/app", "v1", [layer])
        for node in mesh.nodes:
            equal(node.get("/v2/library/app/manifests/v1", Accept="*/*").status, 200, "the manifest")
        upstream.forget()
        upstream.rate = 20_000_000

        def after_the_first(node):
            until(lambda: node is mesh[1] or upstream.bytes > 0, "the first node fetches")
            take(node, layer)
        at_once([lambda n=node: after_the_first(n) for node in mesh.nodes])
        equal(upstream.count("GET", digest_of(layer)), 2, "questions to the registry")


def test_a_slow_fetcher_does_not_keep_all_places_of_an_image():
    """It had 24 layers whole, the next ones waited for their turn, and the registry was idle (docs/decisions/0071)."""
    with mirrored(2, "--replicas", "1", own=("--upload-limit", "1MiB")) as (mesh, upstream):
        layers = [os.urandom(3_000_000) for _ in range(40)]
        upstream.push_manifest("library/app", "v1", layers)
        for node in mesh.nodes:
            equal(node.get("/v2/library/app/manifests/v1", Accept="*/*").status, 200, "the manifest")
        upstream.forget()
        all_have_asked = threading.Event()
        upstream.goes_on = all_have_asked.is_set
        with concurrent.futures.ThreadPoolExecutor(64) as clients:
            taken = [clients.submit(take, mesh[1], layer) for layer in layers[:24]]
            until(lambda: upstream.open == 24, "the slow node fetches")
            taken += [clients.submit(take, mesh[2], layer) for layer in layers[:24]]
            until(lambda: "fetched_by_other" in causes(mesh[2], layers[23]), "the other one follows it")
            taken += [clients.submit(take, mesh[2], layer) for layer in layers[24:]]
            until(lambda: "registry_queue" in causes(mesh[2], layers[-1]), "the rest waits")
            all_have_asked.set()
            for one in taken:
                one.result()
        slowly = mesh[2].json("status")["bytes"]["in"]["peer"]["tcp"]
        check(slowly < 22_000_000, f"{slowly} bytes came of the slow node: 12 MB do, and 32 did")


def causes(node, layer):
    return [cause["cause"] for cause in node.json("why", digest_of(layer))]


def test_the_lease_of_the_slow_member_itself_is_not_waited_out():
    """It lives for 10 s after its fetch."""
    with at_a_slow_member(2, 30_000_000) as (mesh, _, layer):
        began = time.monotonic()
        take(mesh[2], layer)
        check(time.monotonic() - began < 8, f"it took {time.monotonic() - began:.1f} s")


def test_a_registry_that_gains_nothing_is_let_go_until_the_member_is_gone():
    with at_a_slow_member(2, 30_000_000) as (mesh, upstream, layer), concurrent.futures.ThreadPoolExecutor() as side:
        upstream.rate = 200_000
        taken = side.submit(take, mesh[2], layer)
        until(lambda: "goes_on=no" in mesh[2].log_text(), "it has tried the registry")
        until(lambda: upstream.open == 0, "the connection is closed")
        time.sleep(3)
        equal(upstream.count("GET", digest_of(layer)), 1, "questions to the registry while the member gives")
        upstream.rate = 0
        mesh[1].kill()
        taken.result()
        equal(upstream.count("GET", digest_of(layer)), 2, "questions to the registry in all")


def test_a_registry_that_failed_for_a_moment_is_asked_again():
    """The slow member's chunks were taken for those of another node's fetch."""
    with at_a_slow_member(2, 30_000_000) as (mesh, upstream, layer), concurrent.futures.ThreadPoolExecutor() as side:
        upstream.away = 503
        taken = side.submit(take, mesh[2], layer)
        until(lambda: "upstream.fetch_failed" in mesh[2].log_text(), "it has tried the registry")
        upstream.away = 0
        taken.result()
        check(upstream.bytes > len(layer) / 3, f"the registry gave {upstream.bytes} bytes")


def test_a_registry_is_not_taken_for_as_slow_as_one_of_many_connections():
    with at_a_slow_member(2, 20_000_000) as (mesh, upstream, layer):
        cold = [os.urandom(5_000_000) for _ in range(8)]
        upstream.push_manifest("library/app", "v2", cold)
        equal(mesh[2].get("/v2/library/app/manifests/v2", Accept="*/*").status, 200, "the manifest")
        upstream.rate = 1_800_000  # of each
        at_once([lambda one=one: take(mesh[2], one) for one in cold])
        upstream.rate = 0
        take(mesh[2], layer)
        equal(upstream.count("GET", digest_of(layer)), 1, "questions to the registry")


@contextlib.contextmanager
def layers_at_a_slow_member(count, size):
    """(the second node, a registry that is slower yet, layers of it)."""
    with mirrored(2, "--replicas", "1", own=("--upload-limit", "1MiB")) as (mesh, upstream):
        layers = [os.urandom(size) for _ in range(count)]
        upstream.push_manifest("library/app", "v1", layers)
        pull(mesh[1], "library/app", "v1")
        equal(mesh[2].get("/v2/library/app/manifests/v1", Accept="*/*").status, 200, "the manifest")
        upstream.forget()
        yield mesh[2], upstream, layers


def test_no_more_than_four_layers_are_on_trial_at_a_registry():
    with layers_at_a_slow_member(10, 1_500_000) as (node, upstream, layers):
        upstream.rate = 5_000  # no trial ends
        at_once([lambda one=layer: take(node, one) for layer in layers] + [lambda: stands_at_four(upstream)])


def stands_at_four(upstream):
    until(lambda: upstream.count("GET", "/blobs/") >= 4, "it has turned to the registry")
    time.sleep(1)
    equal(upstream.count("GET", "/blobs/"), 4, "questions to the registry")


def test_a_registry_that_gained_nothing_is_not_tried_for_the_next_layer():
    with layers_at_a_slow_member(2, 14_000_000) as (node, upstream, layers):
        upstream.rate = 200_000
        for layer in layers:
            take(node, layer)
        equal([upstream.count("GET", digest_of(layer)) for layer in layers], [1, 0], "questions to the registry")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
