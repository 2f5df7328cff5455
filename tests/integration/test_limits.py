"""Limits on rates: what a node sends to others and takes from them stays below what its operator allows."""
import json
import os
import signal
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import PATIENCE, Mesh, check, digest_of, equal, run_cases, until  # noqa: E402
from test_endings import metric  # noqa: E402
from upstream import Upstream, ranges_keep_2_mb_a_second  # noqa: E402

MIB = 1 << 20
RATE = 16 * MIB


def seconds_of_pull(node, path):
    begin = time.monotonic()
    answer = node.get(path)
    equal(answer.status, 200, path)
    return time.monotonic() - begin, answer.body


def together(*pulls):
    """Seconds until all of them have what they want, and of the first."""
    ends, begin = [], time.monotonic()

    def pull(node, layer, path):
        body = node.get(path).body
        took = time.monotonic() - begin  # without the check, which a busy machine needs seconds for
        check(body == layer, f"{path}: other bytes")
        ends.append(took)
    threads = [threading.Thread(target=pull, args=words) for words in pulls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    equal(len(ends), len(pulls), "pulls that went well")
    return max(ends), min(ends)


def keeps(took, size, words):
    """What a machine with other work adds is no fault of the limit; what is too quick always is."""
    check(0.95 <= took * RATE / size <= 1 + 0.25 * PATIENCE,
          f"{words}: {size / took / MIB:.1f} MiB/s, wanted {RATE / MIB:.1f}")


def test_a_node_sends_no_more_than_it_may():
    """One that also computes keeps its wire for that; two neighbours share what is left."""
    with Mesh(0) as mesh:
        mesh.add("--replicas", "1", "--upload-limit", "16MiB")
        mesh.add("--replicas", "1")
        mesh.add("--replicas", "1")
        mesh.settle()
        layers = [os.urandom(48 * MIB) for _ in range(4)]
        for layer in layers:
            mesh[1].push_blob("team/app", layer)
        took, body = seconds_of_pull(mesh[2], f"/v2/team/app/blobs/{digest_of(layers[0])}")
        equal(digest_of(body), digest_of(layers[0]), "the bytes")
        keeps(took, len(layers[0]), "upload-limit")
        own, _ = seconds_of_pull(mesh[1], f"/v2/team/app/blobs/{digest_of(layers[0])}")
        check(own < took / 2, f"its own clients are not held back: {own:.2f} s")

        last, first = together(*((mesh[n], layers[n], f"/v2/team/app/blobs/{digest_of(layers[n])}") for n in (2, 3)))
        keeps(last, 2 * len(layers[2]), "upload-limit, shared by two")
        check(first > 0.7 * last, f"neither waits for the other: {first:.1f} and {last:.1f} s")

        config = os.path.join(mesh[1].data_dir, "fastreg.toml")
        with open(config, "w") as f:
            f.write("replicas = 1\n")
        mesh[1].stop()
        mesh.restart(mesh[1], "--config", config)
        mesh.settle()
        with open(config, "a") as f:
            f.write('upload-limit = "16MiB"\n')
        mesh[1].process.send_signal(signal.SIGHUP)
        until(lambda: "config.reloaded" in mesh[1].log_text(), "the new limit is read")
        took, _ = seconds_of_pull(mesh[2], f"/v2/team/app/blobs/{digest_of(layers[1])}")
        keeps(took, len(layers[1]), "upload-limit after SIGHUP")


def test_why_names_the_peer_that_is_slow():
    """Nothing is wrong at the node that is asked, and its pull crawls."""
    with Mesh(0) as mesh:
        mesh.add("--replicas", "1", "--upload-limit", "1MiB")
        mesh.add("--replicas", "1")
        mesh.settle()
        mesh[1].push_manifest("team/app", "v1", [layer := os.urandom(16 * MIB)])
        mesh[2].cli("pull", "team/app:v1", "--no-wait")

        def slow():
            causes = json.loads(mesh[2].cli("why", digest_of(layer), "--json", code=None).stdout)
            return [cause for cause in causes if cause["cause"] == "peer_slow"]
        cause = until(slow, "why names it", 20)[0]
        check(cause["text"].startswith("node1 takes") and "upload-limit" in cause["do"], cause)

        def limit():
            causes = json.loads(mesh[1].cli("why", digest_of(layer), "--json", code=None).stdout)
            return [cause for cause in causes if cause["cause"] == "held_to_rate"]
        cause = until(limit, "that one names its limit", 5)[0]
        check(cause["bytes_per_second"] == MIB and "upload-limit" in cause["do"], cause)


def test_a_node_takes_no_more_than_it_may():
    """From other nodes and from other registries: to the wire they are the same."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            mesh.add("--replicas", "1")
            mesh.add("--replicas", "1", "--download-limit", "16MiB", "--upstream-url", upstream.url)
            mesh.settle()
            layer = os.urandom(48 * MIB)
            mesh[1].push_blob("team/app", layer)
            took, body = seconds_of_pull(mesh[2], f"/v2/team/app/blobs/{digest_of(layer)}")
            equal(digest_of(body), digest_of(layer), "the bytes")
            keeps(took, len(layer), "download-limit, from a node")

            other = os.urandom(48 * MIB)
            upstream.push_manifest("library/app", "v1", [other])
            equal(mesh[2].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
            took, body = seconds_of_pull(mesh[2], f"/v2/library/app/blobs/{digest_of(other)}")
            equal(digest_of(body), digest_of(other), "the bytes")
            keeps(took, len(other), "download-limit, from a registry")

            # Both at once: what comes in small pieces must not starve beside whole chunks.
            layer, other = os.urandom(48 * MIB), os.urandom(24 * MIB)
            mesh[1].push_blob("team/app", layer)
            upstream.push_manifest("library/app", "v2", [other])
            equal(mesh[2].get("/v2/library/app/manifests/v2").status, 200, "the manifest")
            told = []

            def ask_why():
                time.sleep(1)
                told.extend(json.loads(mesh[2].cli("why", digest_of(layer), "--json").stdout))
            asking = threading.Thread(target=ask_why)
            asking.start()
            last, _ = together((mesh[2], layer, f"/v2/team/app/blobs/{digest_of(layer)}"),
                               (mesh[2], other, f"/v2/library/app/blobs/{digest_of(other)}"))
            keeps(last, len(layer) + len(other), "download-limit, shared by both")
            asking.join()
            said = [cause["text"] for cause in told if cause["cause"] == "held_to_rate"]
            check(said and "at most 16.0 MiB a second" in said[0], f"`why` names the limit: {told}")
        finally:
            upstream.close()


def test_a_blob_from_a_node_and_one_from_a_registry_get_the_same_part_of_a_limit():
    """They took turns, of 128 KiB and of 1 MiB: beside a large layer from outside, a small one took 45 s for 8."""
    for limit in ("1GiB", "3584KiB"):  # of the registry; the second is lower than the node's, and more than its part
        with Mesh(0) as mesh:
            upstream = Upstream(mesh)
            try:
                config = limited(mesh, upstream, "limit", limit)
                mesh.add("--replicas", "1")
                mesh.add("--replicas", "1", "--download-limit", "4MiB", "--config", config)
                mesh.settle()
                layer, other = os.urandom(8 * MIB), os.urandom(8 * MIB)
                mesh[1].push_blob("team/app", layer)
                upstream.push_manifest("library/app", "v1", [other])
                equal(mesh[2].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
                last, first = together((mesh[2], layer, f"/v2/team/app/blobs/{digest_of(layer)}"),
                                       (mesh[2], other, f"/v2/library/app/blobs/{digest_of(other)}"))
                check(first > 0.75 * last, f"limit {limit}: neither waits for the other: {first:.1f} and {last:.1f} s")
            finally:
                upstream.close()


def limited(mesh, upstream, key, rate):
    """The configuration of a node that mirrors this registry, with that rate as that key of its table."""
    config = os.path.join(mesh.root, "fastreg.toml")
    with open(config, "w") as f:
        f.write(f'upstream-url = "{upstream.url}"\n[[upstream]]\nurl = "{upstream.url}"\n{key} = "{rate}"\n')
    return config


def add_limited(mesh, count, upstream, key, rate="16MiB"):
    config = limited(mesh, upstream, key, rate)
    for _ in range(count):
        mesh.add("--config", config)
    mesh.settle()


def test_a_registry_has_a_limit_of_its_own():
    """The line to the outside is thinner than those between nodes."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            add_limited(mesh, 2, upstream, "limit")
            layer = os.urandom(48 * MIB)
            upstream.push_manifest("library/app", "v1", [layer])
            equal(mesh[1].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
            path = f"/v2/library/app/blobs/{digest_of(layer)}"
            took, body = seconds_of_pull(mesh[1], path)
            equal(digest_of(body), digest_of(layer), "the bytes")
            keeps(took, len(layer), "limit of [[upstream]]")
            took, _ = seconds_of_pull(mesh[2], path)
            check(took < 1.5, f"from the other node it comes at full speed: {took:.1f} s")
        finally:
            upstream.close()


def test_small_layers_keep_a_low_limit_too():
    """Each fetcher took its last MiB at once: three nodes had 12 MiB in 9 s."""
    for key, count in (("limit", 1), ("mesh-limit", 3)):
        with Mesh(0) as mesh:
            upstream = Upstream(mesh)
            try:
                add_limited(mesh, count, upstream, key, "1MiB")
                layers = [os.urandom(3 * MIB // count) for _ in range(count)]
                upstream.push_manifest("library/app", "v1", layers)
                for node in mesh.nodes:
                    equal(node.get("/v2/library/app/manifests/v1").status, 200, "the manifest")
                last, _ = together(*((node, layer, f"/v2/library/app/blobs/{digest_of(layer)}")
                                     for node, layer in zip(mesh.nodes, layers)))
                check(last >= 0.95 * 3, f"{key}: 3 MiB in {last:.2f} s")
            finally:
                upstream.close()


def test_a_registry_gets_its_limit_beside_large_chunks_of_a_lively_swarm():
    """Each such chunk took `download-limit` for long, and any message let one more in: it got a quarter."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            config = limited(mesh, upstream, "limit", "1MiB")
            mesh.add("--replicas", "1")
            mesh.add("--replicas", "1", "--download-limit", "2560KiB", "--config", config)
            for _ in range(2):
                mesh.add("--replicas", "1", "--download-limit", "8MiB")
            mesh.settle()
            mesh[1].push_manifest("team/app", "v1", [os.urandom(MIB) * 257])  # chunks of 512 KiB
            upstream.push_manifest("library/app", "v1", [layer := os.urandom(4 * MIB)])
            equal(mesh[2].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
            mesh[1].cli("pull", "team/app:v1", "--nodes", "all", "--no-wait")
            until(lambda: mesh[2].status()["bytes"]["in"]["peer"]["tcp"] > MIB, "chunks of members come")
            took, _ = seconds_of_pull(mesh[2], f"/v2/library/app/blobs/{digest_of(layer)}")
            check(0.95 * 4 <= took <= 4 * (1 + 0.5 * PATIENCE), f"4 MiB in {took:.1f} s")
        finally:
            upstream.close()


def test_ranges_at_a_node_that_does_not_fetch_keep_the_limit_of_their_registry():
    """Under a `mesh-limit` they came at any speed. Under a `limit` the second one waited for all in front of it."""
    for key in ("mesh-limit", "limit"):
        with Mesh(0) as mesh:
            upstream = Upstream(mesh)
            try:
                add_limited(mesh, 2, upstream, key, "2MB")
                layer = os.urandom(40_000_000)
                upstream.push_manifest("library/app", "v1", [layer])
                path = f"/v2/library/app/blobs/{digest_of(layer)}"
                for node in mesh.nodes:
                    equal(node.get("/v2/library/app/manifests/v1").status, 200, "the manifest")
                equal(mesh[1].get(path, Range="bytes=0-0").status, 206, "the first node fetches")
                ranges_keep_2_mb_a_second(mesh[2], upstream, layer, path, key)
            finally:
                upstream.close()


def test_all_nodes_together_keep_the_limit_of_a_registry():
    """The line to the outside belongs to the site, however many nodes fetch."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            add_limited(mesh, 3, upstream, "mesh-limit")
            layers = [os.urandom(32 * MIB) for _ in range(4)]
            upstream.push_manifest("library/app", "v1", layers)
            for node in mesh.nodes:
                equal(node.get("/v2/library/app/manifests/v1").status, 200, "the manifest")
            paths = [f"/v2/library/app/blobs/{digest_of(layer)}" for layer in layers]
            took, body = seconds_of_pull(mesh[1], paths[0])
            equal(digest_of(body), digest_of(layers[0]), "the bytes")
            keeps(took, len(layers[0]), "mesh-limit, one node")
            told = []

            def ask_why():
                time.sleep(3)
                told.extend(json.loads(mesh[1].cli("why", digest_of(layers[1]), "--json").stdout))
            asking = threading.Thread(target=ask_why)
            asking.start()
            last, first = together(*[(mesh[1 + i], layers[1 + i], paths[1 + i]) for i in range(3)])
            keeps(last, 3 * len(layers[1]), "mesh-limit, three nodes at once")
            asking.join()
            part = [cause["bytes_per_second"] for cause in told if cause["cause"] == "held_to_rate"]
            check(part and 0.99 * RATE / 3 <= part[0] <= RATE / 3, f"`why` names this node's part: {told}")
            check(first > 0.7 * last, f"all get the same: the first had its blob after {first:.1f} of {last:.1f} s")
        finally:
            upstream.close()


def test_why_leads_from_a_slow_preheat_to_the_limit_of_the_registry():
    """Only the node that fetched knew of the limit, and nobody said which one that is."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            add_limited(mesh, 3, upstream, "limit", "1MiB")
            layer = os.urandom(48 * MIB)
            upstream.push_manifest("library/app", "v1", [layer])
            run = mesh[1].json("pull", "library/app:v1", "--nodes", "all", "--no-wait")
            by_id = {node.status()["node_id"]: node for node in mesh.nodes}

            def told(node, code):
                return [cause for cause in node.json("why", "library/app:v1") if cause["cause"] == code]
            until(lambda: sum(bool(told(node, "fetched_by_other")) for node in mesh.nodes) == 2, "two name a fetcher")
            preheat, = told(mesh[1], "preheat_runs")
            equal((preheat["id"], sorted(preheat["slowest"])), (run["id"], ["node1", "node2", "node3"]), str(preheat))
            fetcher, = {cause["node_id"] for node in mesh.nodes for cause in told(node, "fetched_by_other")
                        if cause["digest"] == digest_of(layer)}
            equal({cause["bytes_per_second"] for cause in told(by_id[fetcher], "held_to_rate")}, {MIB}, "its limit")
        finally:
            upstream.close()


def test_a_limit_that_lets_nothing_arrive_is_refused():
    """A forgotten unit must not look like a broken mesh."""
    with Mesh(0) as mesh:
        node = mesh.make()
        node.start("--upload-limit", "100", wait=False)
        equal(node.process.wait(10), 2, "the exit code")
        check("'100' is outside 1MiB to 1TiB" in node.log_text(), "says why")


def test_a_holder_that_is_far_slower_than_the_other_is_called_slow():
    """In `peers` and in the metrics, and the quick one is not."""
    with Mesh(1, "--replicas", "1") as mesh:
        # Chunks of 256 KiB. One of 128 takes 80 ms at the least limit; under 100 are put down to a busy machine.
        layer = os.urandom(129 * MIB)
        path = f"/v2/a/b/blobs/{mesh[1].push_blob('a/b', layer)}"
        slow = mesh.add("--upload-limit", "1MiB")
        mesh.settle()
        equal(slow.get(path).status, 200, "a second copy")
        puller = mesh.add("--download-limit", "64MiB")
        mesh.settle()
        check(puller.get(path).body == layer, "the bytes")
        equal([peer["name"] for peer in puller.peers() if peer["slow"]], ["node2"], "who is called slow")
        equal(metric(puller, "fastreg_peer_slow"), 1, "how many")
        equal(metric(puller, "fastreg_peer_slow_id"), int(slow.status()["node_id"][:8], 16), "which")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
