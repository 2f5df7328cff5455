"""A node begins the next layers of an image while its client reads earlier ones (docs/decisions/0090)."""
import contextlib
import os
import pathlib
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Mesh, check, digest_of, equal, file_of, run_cases, until  # noqa: E402
from test_metrics import count  # noqa: E402
from upstream import mirrored, once, pull  # noqa: E402

NAME = "team/app"


def layers_read_ahead(node):
    return count(node, "fastreg_readahead_layers_total{}")


def new_image(source, node, sizes):
    """Digests of its config and layers. `node` has given out the manifest."""
    config, layers = os.urandom(100), [os.urandom(size) for size in sizes]
    source.push_manifest(NAME, digest_of(config)[-8:], layers, config)
    equal(node.get(f"/v2/{NAME}/manifests/{digest_of(config)[-8:]}").status, 200, "the manifest")
    return digest_of(config), [digest_of(layer) for layer in layers]


@contextlib.contextmanager
def waiting_for(node, upstream, digests, **headers):
    """Clients have asked for these, and the registry holds them back."""
    upstream.holds_back = lambda path: any(digest in path for digest in digests)
    with ThreadPoolExecutor() as pool:
        try:
            answers = []
            for digest in digests:
                answers.append(pool.submit(node.get, f"/v2/{NAME}/blobs/{digest}", **headers))
                until(lambda: upstream.count("GET", digest), "the registry is asked")
            yield
        finally:
            upstream.holds_back = lambda path: False
    equal({answer.result().status // 100 for answer in answers}, {2}, "what the clients got")


def test_a_mirror_fetches_the_next_layers_meanwhile_and_each_once():
    for headers in ({}, {"Range": "bytes=0-"}):  # Docker; containerd
        with mirrored(1, "--readahead", "1MiB") as (mesh, upstream):
            config, layers = new_image(upstream, mesh[1], [1000, 1000, 1000, 600_000, 600_000, 1000])
            with waiting_for(mesh[1], upstream, layers[1:3], **headers):
                until(lambda: all(upstream.count("GET", layers[i]) for i in (3, 5)), "two more are fetched")
                time.sleep(0.2)
                equal(upstream.count("GET", layers[0]), 0, "the client has what is before them")
                equal(upstream.count("GET", layers[4]), 0, "one that is beyond the limit")
            equal(layers_read_ahead(mesh[1]), 2, "the metric")
            pull(mesh[1], NAME, config[-8:])
            once(upstream, layers)


def test_who_only_looks_into_an_image_causes_no_more_fetches():
    with mirrored(2, own=("--readahead", "0")) as (mesh, upstream):
        for words, node, wanted, headers in (("switched off", mesh[1], slice(1, 3), {}),
                                             ("the config and one layer", mesh[2], slice(0, 2), {}),
                                             ("parts of two layers", mesh[2], slice(1, 3), {"Range": "bytes=0-99"})):
            config, layers = new_image(upstream, node, [1000] * 4)
            with waiting_for(node, upstream, [config, *layers][wanted], **headers):
                time.sleep(0.3)
            equal((layers_read_ahead(node), upstream.count("GET", layers[3])), (0, 0), words)


def nothing_is_read_ahead(node, upstream, layers, words):
    with waiting_for(node, upstream, layers[:2]):
        time.sleep(0.3)
    equal((layers_read_ahead(node), [upstream.count("GET", one) for one in layers[2:]]), (0, [0, 0]), words)


def test_sighup_switches_it_off():
    with mirrored(0) as (mesh, upstream):
        path = pathlib.Path(mesh.root, "node.toml")
        path.write_text("")
        node = mesh.add("--config", str(path))
        path.write_text("readahead = 0\n")
        node.process.send_signal(signal.SIGHUP)
        until(lambda: "config.reloaded" in node.log_text(), "the file is read")
        nothing_is_read_ahead(node, upstream, new_image(upstream, node, [1000] * 4)[1], "after SIGHUP")


def test_a_node_that_drains_takes_nothing_that_it_was_not_asked_for():
    with mirrored(2) as (mesh, upstream):
        layers = new_image(upstream, mesh[1], [1000] * 4)[1]
        mesh[1].cli("drain", "--no-wait")
        nothing_is_read_ahead(mesh[1], upstream, layers, "while it drains")


def test_a_node_without_room_fetches_nothing_that_it_could_not_keep():
    with mirrored(1, "--store-max-bytes", "1MiB", "--store-min-free", "0") as (mesh, upstream):
        layers = new_image(upstream, mesh[1], [1_100_000] * 5)[1]
        equal(digest_of(mesh[1].get(f"/v2/{NAME}/blobs/{layers[0]}").body), layers[0], "a layer that passes through")
        nothing_is_read_ahead(mesh[1], upstream, layers[1:], "without room")


def test_it_leaves_places_at_the_registry_to_what_clients_ask_for():
    """Of 24, however many images are read."""
    with mirrored(1) as (mesh, upstream), ThreadPoolExecutor(6) as pool:
        images = [new_image(upstream, mesh[1], [1000] * 16)[1] for _ in range(3)]
        upstream.holds_back = lambda path: "/blobs/" in path
        try:
            asked = [digest for layers in images for digest in layers[:2]]
            answers = [pool.submit(mesh[1].get, f"/v2/{NAME}/blobs/{digest}") for digest in asked]
            until(lambda: all(upstream.count("GET", digest) for digest in asked), "what clients wait for is fetched")
            until(lambda: upstream.count("GET", "/blobs/") >= 20, "and more")
            time.sleep(0.3)
            check(layers_read_ahead(mesh[1]) <= 18, f"{layers_read_ahead(mesh[1])} layers were read ahead")
        finally:
            upstream.holds_back = lambda path: False
        equal({answer.result().status for answer in answers}, {200}, "what the clients got")


def test_it_ends_at_a_layer_that_the_registry_has_lost():
    with mirrored(1) as (mesh, upstream):
        layers = new_image(upstream, mesh[1], [1000, 1000, 5_000_000, 1000])[1]
        upstream.stumbles[layers[2]] = 404
        with waiting_for(mesh[1], upstream, layers[:2]):
            until(lambda: not upstream.stumbles, "the third one is tried")
            time.sleep(0.5)
        equal([upstream.count("GET", one) for one in layers[2:]], [0, 0], "it is not tried again, nor the next one")
        equal(digest_of(mesh[1].get(f"/v2/{NAME}/blobs/{layers[3]}").body), layers[3], "which a client gets")


def test_of_two_images_with_one_base_only_that_is_read_ahead():
    """It went by the manifest that was given out last, to whomever."""
    with mirrored(1) as (mesh, upstream):
        base, tops = [os.urandom(1000) for _ in range(3)], {"v1": os.urandom(1000), "v2": os.urandom(1000)}
        for tag, top in tops.items():
            upstream.push_manifest(NAME, tag, [*base, base[2], top])
            equal(mesh[1].get(f"/v2/{NAME}/manifests/{tag}").status, 200, "the manifest")
        with waiting_for(mesh[1], upstream, [digest_of(layer) for layer in base[:2]]):
            until(lambda: upstream.count("GET", digest_of(base[2])), "the rest of the base is fetched")
            time.sleep(0.2)
        equal([upstream.count("GET", digest_of(top)) for top in tops.values()], [0, 0], "their own layers")
        equal(layers_read_ahead(mesh[1]), 1, "a layer that is named twice")


def test_fastreg_pull_takes_more_than_four_small_layers_at_a_time():
    with mirrored(1) as (mesh, upstream):
        config, layers = new_image(upstream, mesh[1], [1000] * 10)
        upstream.holds_back = lambda path: "/blobs/" in path and not all(upstream.count("GET", one) for one in layers)
        equal(mesh[1].json("pull", f"{NAME}:{config[-8:]}", "--nodes", "all")["nodes"]["done"], 1, "nodes")
        once(upstream, layers)
        equal(layers_read_ahead(mesh[1]), 0, "it asks for them itself")


def test_the_next_layers_of_a_pushed_image_come_from_members():
    with Mesh(2, "--replicas", "1") as mesh:
        def lacking(layers):
            return [digest for digest in layers if not os.path.exists(file_of(mesh[2], digest))]
        cold = until(lambda: len(some := lacking(new_image(mesh[1], mesh[2], [300_000] * 12)[1])) > 2 and some,
                     "an image of which the second node lacks three layers")
        for digest in cold[:2]:
            equal(digest_of(mesh[2].get(f"/v2/{NAME}/blobs/{digest}").body), digest, "a layer")
        until(lambda: not lacking(cold), "the others come")
        equal(layers_read_ahead(mesh[2]), len(cold) - 2, "the metric")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
