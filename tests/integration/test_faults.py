"""Faults that an operator meets: an old copy of a data directory, names that clash, seeds that are gone, a small disk.

docs/OPERATIONS.md lists them all, "Faults".
"""
import contextlib
import http.client
import os
import random
import resource
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Mesh, check, digest_of, equal, run_cases, until  # noqa: E402
from kills import SEED, admin  # noqa: E402
from ledger import GONE, KIB, MIB, Client, Ledger, Refused, push_image  # noqa: E402


def settled(mesh, count, seconds=30):
    for node in mesh.nodes:
        until(lambda n=node: admin(n, "/v1/status")["members"]["alive"] == count,
              f"node {node.number} sees {count} members", seconds)


def test_an_old_snapshot_of_a_node_comes_back():
    """A snapshot of the disk is put back: its boot epochs were used already, and its rows are old. The node notices,
    starts anew by itself in an epoch that was never used, and serves nothing old meanwhile.
    """
    with Mesh(3) as mesh:
        ledger, rng = Ledger(), random.Random(SEED)
        node, client = mesh[3], Client(mesh[1])
        push_image(ledger, client, "snap/shot", "v1", [rng.randbytes(100 * KIB)], latest=True)
        time.sleep(3)  # its peers are on its disk
        node.stop()
        shutil.copytree(node.data_dir, node.data_dir + ".snapshot")
        for start in range(2):  # its epoch grows with each
            mesh.restart(node)
            settled(mesh, 3)
            push_image(ledger, Client(node), "snap/shot", f"w{start}", [rng.randbytes(100 * KIB)], latest=True)
            node.kill()
        node.wipe()
        os.rename(node.data_dir + ".snapshot", node.data_dir)
        mesh.restart(node)
        until(lambda: "member.epoch_spent" in node.log_text(), "it notices that its directory is old", 40)
        for _ in range(20):
            for (repo, tag), digest in [*ledger.manifests.items(), (("snap/shot", "latest"), None)]:
                try:
                    status, _, body = Client(node).ask("GET", f"/v2/{repo}/manifests/{tag}", headers={"Accept": "*/*"})
                except GONE:
                    continue  # between the two runs nobody listens
                digest = digest or ledger.moving[repo].digests[-1]
                check(status == 503 or (status == 200 and digest_of(body) == digest), f"{tag}: {status} {body[:100]!r}")
        until(lambda: "node.ready" in node.log_text().rpartition("member.epoch_spent")[2], "it began anew", 60)
        settled(mesh, 3, 60)
        until(lambda: node.get("/readyz").status == 200, "it is ready", 30)
        ledger.read_back(mesh.nodes)


def test_two_nodes_with_one_name():
    """A name is a label: both are members, both serve, and lists tell them apart by their ids."""
    with Mesh(2) as mesh:
        second = mesh[2]
        second.stop()
        second.number = 1  # the name that the harness gives it
        mesh.restart(second)
        second.number = 2
        settled(mesh, 2)
        rows = mesh[1].peers()
        equal([row["name"] for row in rows], ["node1", "node1"], "both names")
        equal(len({row["node_id"] for row in rows}), 2, "two ids")
        digest = mesh[1].push_blob("n/n", b"of the first")
        equal(second.get(f"/v2/n/n/blobs/{digest}").body, b"of the first", "the second serves it")


@contextlib.contextmanager
def no_descriptor_left(node):
    """Whatever the node opens meanwhile fails with EMFILE; what it has open it keeps."""
    pid = node.process.pid
    before = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (1, before[1]))
    try:
        yield
    finally:
        resource.prlimit(pid, resource.RLIMIT_NOFILE, before)


def test_no_descriptor_is_left():
    """A pull that cannot open its file is no fault of the disk: the client, the log and `why` are told what it is and
    what to do, and the next pull goes well once there are descriptors again."""
    with Mesh(2, "--replicas", "1") as mesh:
        layer = random.Random(SEED).randbytes(300_000)
        mesh[1].push_manifest("d/d", "v", [layer])
        mesh.settle()
        digest, node = digest_of(layer), mesh[2]
        client = http.client.HTTPConnection(*node.address(), timeout=60)

        def ask(method, path, body=None):
            client.request(method, path, body)
            response = client.getresponse()
            return response.status, response.headers, response.read()

        equal(ask("HEAD", f"/v2/d/d/blobs/{digest}")[0], 200, "its connection is open, and the row was read")
        with no_descriptor_left(node):
            for method, path in (("GET", f"/v2/d/d/blobs/{digest}"), ("POST", "/v2/d/d/blobs/uploads/")):
                status, headers, body = ask(method, path)
                equal(status, 503, f"{method}: {body}")
                check(headers["Retry-After"] is not None, f"{method}: it may try again")
                check(b"out of file descriptors" in body and b"LimitNOFILE=" in body, f"{method}: {body}")
                check(b"disk" not in body and node.data_dir.encode() not in body, f"{method}: {body}")
            time.sleep(6)  # a member that does not answer is suspected in two
            equal([one["state"] for one in mesh[1].peers()], ["alive"] * 2, "its links to members go on")
        log = node.log_text()
        check("Too many open files" in log and "LimitNOFILE=" in log, node.log_tail())
        last = next(c for c in node.json("why", digest) if c["cause"] == "last_pull_failed")
        check("Too many o" in last["text"] and "LimitNOFILE=" in last["do"], last)
        status, _, body = ask("GET", f"/v2/d/d/blobs/{digest}")
        equal((status, body == layer), (200, True), "by itself, at the next request")
        equal(ask("POST", "/v2/d/d/blobs/uploads/")[0], 202, "pushes as well")
        client.close()


def test_all_seeds_are_gone():
    """Only the first start needs a seed: the peers that a node knew are dialled as well."""
    with Mesh(3) as mesh:
        digest = mesh[2].push_blob("s/s", b"still here")
        time.sleep(4)  # who the peers are is on disk some seconds after they were met
        mesh[1].kill()
        shutil.rmtree(mesh[1].data_dir)
        for node in mesh.nodes[1:]:
            node.kill()
        for node in mesh.nodes[1:]:
            node.start("--join", mesh[1].ready["gossip"], "--cluster-key-file", mesh.key_file())
        for node in mesh.nodes[1:]:
            until(lambda n=node: admin(n, "/v1/status")["members"]["alive"] == 2, f"node {node.number} found it", 30)
            until(lambda n=node: n.get("/readyz").status == 200, f"node {node.number} is ready", 130)
            equal(node.get(f"/v2/s/s/blobs/{digest}").body, b"still here", "the blob")


@contextlib.contextmanager
def file_system(path, size):
    os.mkdir(path)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "none", path], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", path], check=True)


def test_a_small_file_system_fills_up():
    """No room at all, also not for the index: pushes are refused by words, what is there is served, nothing that was
    acknowledged is lost, and room that comes back is used."""
    with Mesh(2, "--replicas", "1") as mesh:
        node = mesh.make()
        with file_system(node.data_dir, 48 * MIB):
            node.start(*mesh.join_flags(node), "--replicas", "1", "--store-min-free", "0", "--store-max-bytes", "1GiB")
            settled(mesh, 3)
            ledger, rng, refused = Ledger(), random.Random(SEED), 0
            for n in range(60):
                try:
                    push_image(ledger, Client(node), "small/fs", f"v{n}", [rng.randbytes(2 * MIB)])
                except Refused as why:
                    check(" 507 " in str(why) or " 503 " in str(why), f"push {n}: {why}")
                    refused += 1
                except GONE:
                    refused += 1  # refused before the body was read
            check(refused > 20 and len(ledger.manifests) > 10, f"{len(ledger.manifests)} images, {refused} refused")
            check(node.process.poll() is None, f"it goes on: {node.log_tail()}")
            ledger.read_back(mesh.nodes)
            fill = os.path.join(node.data_dir, "fill")
            for _ in range(2):  # it starts on its reserve, and lays another one of what is left
                with contextlib.suppress(OSError), open(fill, "ab", buffering=0) as f:
                    while f.write(bytes(4 * KIB)):
                        pass
                ledger.read_back([node])
                node.kill()
                mesh.restart(node, "--store-min-free", "0", "--store-max-bytes", "1GiB")
                settled(mesh, 3)
                ledger.read_back(mesh.nodes)
            os.unlink(fill)
            os.sync()
            digest = digest_of(b"small again")
            equal(node.push_blob("small/fs", b"small again"), digest, "a small push")
            node.stop()


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
