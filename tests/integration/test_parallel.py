"""One large blob over several connections (upstream-parallel), from registries that give each connection little, know
no ranges, refuse a second connection or break off."""
import os
import re
import socket
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import check, digest_of, equal, run_cases, until  # noqa: E402
from upstream import at_once, mirrored  # noqa: E402

SIZE = 80_000_000  # five stretches
STRETCH = 16 << 20


def fetched(mesh, upstream):
    """The blob as all nodes get it at once; (first, last) of what the registry sent for it, in order."""
    layer = os.urandom(SIZE)
    upstream.push_manifest("library/app", "v1", [layer])
    digest = digest_of(layer)
    for node in mesh.nodes:
        equal(node.get("/v2/library/app/manifests/v1").status, 200, "the manifest")
    upstream.forget()

    def follow(node):
        got = node.get(f"/v2/library/app/blobs/{digest}")
        equal((got.status, digest_of(got.body)), (200, digest), f"the blob at node {node.number}")
    at_once([lambda n=n: follow(n) for n in mesh.nodes])
    return sorted(tuple(map(int, re.fullmatch(rf"bytes (\d+)-(\d+)/{SIZE}", part).groups()))
                  for part in upstream.parts if part)


def test_a_registry_that_limits_each_connection():
    """It is asked for each byte once, by one node, over as many connections as were allowed."""
    with mirrored(2, "--upstream-parallel", "4") as (mesh, upstream):
        upstream.rate = 40_000_000
        upstream.goes_on = lambda: upstream.most_open == 4
        parts = fetched(mesh, upstream)
        equal(parts, [(at, min(at + STRETCH, SIZE) - 1) for at in range(0, SIZE, STRETCH)], "what was sent")
        equal(upstream.bytes, SIZE, "bytes that came")
        equal(upstream.most_open, 4, "connections at once")


def test_a_limit_holds_for_all_connections_together():
    with mirrored(1, "--upstream-parallel", "4", "--download-limit", "40MB") as (mesh, upstream):
        begin = time.monotonic()
        fetched(mesh, upstream)
        took = time.monotonic() - begin
        check(took > 1.8, f"{SIZE} bytes took {took:.1f} s, at 40 MB/s")
        check(upstream.most_open > 1, "several connections")


def test_a_registry_without_ranges():
    with mirrored(1, "--upstream-parallel", "4") as (mesh, upstream):
        upstream.no_ranges = True
        equal(fetched(mesh, upstream), [], "parts")
        equal((len(upstream.parts), upstream.bytes), (1, SIZE), "answers, and bytes that came")


def test_a_registry_that_says_200_of_a_part():
    """It was taken for the whole blob, and so many bytes were skipped as lay before the part."""
    with mirrored(1) as (mesh, upstream):
        upstream.parts_as_200, upstream.cut_after = True, 5_000_000
        equal(len(fetched(mesh, upstream)), 1, "parts, after the connection that broke")


def test_a_registry_that_sends_another_part():
    """All of it was read and thrown away, past every limit, at each try."""
    with mirrored(1) as (mesh, upstream):
        layer = os.urandom(SIZE)
        upstream.push_manifest("library/app", "v1", [layer])
        equal(mesh[1].get("/v2/library/app/manifests/v1").status, 200, "the manifest")
        upstream.other_parts, upstream.cut_after = True, 1_000_000
        with socket.create_connection(mesh[1].address()) as client:
            client.sendall(f"GET /v2/library/app/blobs/{digest_of(layer)} HTTP/1.1\r\nHost: node\r\n\r\n".encode())
            until(lambda: len(upstream.parts) >= 3, "a second try after the connection that broke")
        check(upstream.bytes < SIZE / 2, f"{upstream.bytes} bytes were taken")


def test_a_registry_that_refuses_a_second_connection():
    """What one connection would have brought comes over one, however long the registry wants no other."""
    with mirrored(1, "--upstream-parallel", "4") as (mesh, upstream):
        upstream.takes, upstream.rest = 1, "100"
        upstream.goes_on = lambda: upstream.refused > 0
        parts = fetched(mesh, upstream)
        equal((parts[0][0], parts[-1][1]), (0, SIZE - 1), "the ends of what was sent")
        equal([first for first, _ in parts[1:]], [last + 1 for _, last in parts[:-1]], "what was sent")
        equal((upstream.bytes, upstream.most_open), (SIZE, 1), "bytes that came, and connections at once")
        check(upstream.refused <= 3, f"{upstream.refused} were refused: it was asked again")


def test_one_of_several_connections_breaks():
    """The rest of its part is asked for, and nothing that the others bring."""
    with mirrored(1, "--upstream-parallel", "4") as (mesh, upstream):
        upstream.cut_after = 5_000_000
        upstream.goes_on = lambda: upstream.most_open == 4
        parts = fetched(mesh, upstream)
        check(upstream.cut_after is None, "it broke")
        equal(len(parts), 6, "answers")
        begins = [first for first, _ in parts]
        check(set(range(0, SIZE, STRETCH)) < set(begins), f"{begins}")
        check(SIZE <= upstream.bytes <= SIZE + 1_000_000, f"{upstream.bytes} bytes came for {SIZE}")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
