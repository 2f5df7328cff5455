"""A real node that orders thousands of members to pull. Those are stand-ins (stand_ins.py); FR_MEMBERS: how many."""
import contextlib
import json
import os
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
from harness import Mesh, equal, run_cases, until  # noqa: E402
from kills import admin  # noqa: E402

MEMBERS = int(os.environ.get("FR_MEMBERS", 2600))
FILES = 16_384  # which leaves a node 1,625 inbound links


@contextlib.contextmanager
def among_thousands():
    """A node, an image that it has, and a way to speak to the stand-ins."""
    with Mesh(start=False) as mesh:
        for _ in range(3):
            join = ["--join", mesh[1].ready["gossip"]] if mesh.nodes else []
            mesh.make().start("--insecure-mesh", "--replicas", "3", *join, files=FILES, level="warn")
        mesh.settle()
        nodes = [f"{node.status()['node_id']}@{node.ready['gossip']}" for node in mesh.nodes]
        others = subprocess.Popen(["/usr/bin/python3", os.path.join(HERE, "stand_ins.py"), str(MEMBERS), *nodes],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        mesh.processes.append(others)

        def stand_ins(word):
            print(word, file=others.stdin, flush=True)
            return json.loads(others.stdout.readline())
        repository = others.stdout.readline().strip()
        mesh[1].push_manifest(repository, "v1", [b"a layer"])
        mesh[1].cli("pull", f"{repository}:v1", "--nodes", "all")
        stand_ins("join")
        mesh.settle(MEMBERS + 3)
        yield mesh[1], f"{repository}:v1", stand_ins


def timed(condition, words):
    began = time.monotonic()
    until(condition, words, 40)
    print(f"        {words}: {time.monotonic() - began:.1f} s")


def test_all_pull_at_once_and_are_heard():
    """They went in waves of 1,000, each as long as a whole fan-out; and a node whose links were taken let nobody in."""
    with among_thousands() as (node, image, stand_ins):
        def begin():
            number = node.json("pull", image, "--nodes", "all", "--no-wait")["id"]
            timed(lambda: stand_ins("count")["pulling"] == MEMBERS, f"all {MEMBERS} pull")
            return number
        number = begin()
        stand_ins("done")
        timed(lambda: admin(node, f"/v1/pull?id={number}")["state"] == "done", "their end is known")
        node.cli("pull", "--stop", str(begin()))
        timed(lambda: stand_ins("count")["pulling"] == 0, "all have stopped")
        equal(stand_ins("count")["refused"], 0, "members that were turned away")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
