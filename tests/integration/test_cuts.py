"""Networks that are cut and nodes that stand still: real namespaces, a real bridge, SIGSTOP.

What both sides can serve they serve, what cannot be promised is refused, and afterwards there is one mesh again.
"""
import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import signal
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Mesh, PATIENCE, check, digest_of, equal, run_cases, until  # noqa: E402
from kills import SEED, admin  # noqa: E402
from ledger import GONE, KIB, Client, Ledger, Refused, push_image  # noqa: E402
from networks import CutMesh  # noqa: E402

HEALED_SECONDS = 60  # R7: one mesh again
RESTORED_SECONDS = 60  # and every blob has its copies


def members(node):
    return admin(node, "/v1/status")["members"]


def settled(nodes, states, seconds, words):
    """`states`: {"alive": 3, ...} at each of the nodes."""
    for node in nodes:
        until(lambda n=node: all(members(n)[state] == count for state, count in states.items()),
              f"node {node.number}: {words}: {members(node)}, wanted {states}", seconds)


def one_mesh_again(mesh, ledger, began):
    """Members agree, everything acknowledged is read on every node, tags agree, and no blob has too few copies."""
    left = max(1.0, began + HEALED_SECONDS * PATIENCE - time.monotonic()) / PATIENCE
    settled(mesh.nodes, {"alive": len(mesh.nodes)}, left, "one mesh again")
    healed = time.monotonic() - began
    for node in mesh.nodes:
        until(lambda n=node: n.get("/readyz").status == 200, f"node {node.number} is ready", 10)
    ledger.read_back(mesh.nodes)
    for repo in ledger.moving:
        seen = {Client(node).manifest(repo, "latest") for node in mesh.nodes}
        equal(len(seen), 1, f"nodes agree on {repo}:latest")
    for node in mesh.nodes:
        until(lambda n=node: admin(n, "/v1/status")["store"]["under_replicated"] == 0,
              f"node {node.number} has copies made", RESTORED_SECONDS)
    print(f"  one mesh after {healed:.1f} s, all copies after {time.monotonic() - began:.1f} s", flush=True)


def try_push(ledger, node, repo, tag, layer, latest=False):
    """Whether it was acknowledged; what is refused is refused by 503 and says who is missing."""
    try:
        push_image(ledger, Client(node), repo, tag, [layer], latest)
        return True
    except Refused as refused:
        check(" 503 " in str(refused), f"node {node.number}, {repo}:{tag}: {refused}")
        return False


def ask(node, what):
    """One question about something acknowledged: whether it was served as it is, or is unavailable (503)."""
    digest, path, words = what
    status, _, body = Client(node).ask("GET", path, headers={"Accept": "*/*"})
    check(status in (200, 503), f"{words}: node {node.number}: {path}: {status} {body[:200]!r}")
    check(status != 200 or digest_of(body) == digest, f"{words}: node {node.number}: other bytes of {path}")
    return status == 200


def ask_all(node, ledger, words):
    """Asks for every tag and blob at once; how many were served, and how many were unavailable."""
    questions = [(digest, f"/v2/{repo}/manifests/{tag}", words) for (repo, tag), digest in ledger.manifests.items()]
    questions += [(digest, f"/v2/{repo}/blobs/{digest}", words) for digest, repo in ledger.blobs.items()]
    with concurrent.futures.ThreadPoolExecutor(len(questions)) as pool:
        answers = list(pool.map(lambda question: ask(node, question), questions))
    return sum(answers), len(answers) - sum(answers)


def push_all(ledger, node, repos, tag, rng):
    """Which of the repositories took a tag from a push at the node; all at once."""
    layers = {repo: rng.randbytes(1000) for repo in repos}
    with concurrent.futures.ThreadPoolExecutor(len(repos)) as pool:
        taken = list(pool.map(lambda repo: try_push(ledger, node, repo, tag, layers[repo], latest=True), repos))
    return {repo for repo, took in zip(repos, taken) if took}


def repos_of(half, count):
    """Names of repositories that have two of their three owners in it: owners go by the nodes' ids, which are drawn."""
    def owners(repo):
        causes = json.loads(half[0].cli("why", f"{repo}:v1", "--json", code=4).stdout)
        return next(cause["owners"] for cause in causes if "owners" in cause)
    names = {f"node{node.number}" for node in half}
    repos = (f"cut/app{n}" for n in range(500))
    return list(itertools.islice((repo for repo in repos if len(names.intersection(owners(repo))) >= 2), count))


def test_a_mesh_in_two_halves_and_whole_again():
    """Each half goes on with what it has; no repository takes writes in both; then there is one mesh in a minute."""
    with CutMesh(5) as mesh:
        ledger, rng = Ledger(), random.Random(SEED)
        left, right = mesh.nodes[:3], mesh.nodes[3:]
        until(lambda: all(node.get("/readyz").status == 200 for node in mesh.nodes), "all are ready")
        of_left, of_right = repos_of(left, 6), repos_of(right, 6)
        repos = of_left + of_right
        equal(len(set(repos)), 12, "repositories")
        for n, repo in enumerate(repos):
            check(try_push(ledger, mesh[1 + n % 5], repo, "v1", rng.randbytes(50 * KIB), latest=True), "calm")
        cut = time.monotonic()
        mesh.split(left, right)
        for node in (left[0], right[0]):  # before anybody was missed
            served, _ = ask_all(node, ledger, "just cut")
            check(served > 0, f"node {node.number} serves")
        settled(left, {"alive": 3, "dead": 2}, 40, "the others are missed")
        settled(right, {"alive": 2, "dead": 3}, 40, "the others are missed")
        for words, half in (("left", left), ("right", right)):
            served, unavailable = ask_all(half[1], ledger, words)
            check(served > 0 and unavailable > 0, f"{words}: {served} served, {unavailable} unavailable")
        taken = [push_all(ledger, half[1], repos, tag, rng) for half, tag in ((left, "left"), (right, "right"))]
        # Each half speaks for all repositories when the others' grace is over: that is another story.
        check(time.monotonic() - cut < 115, f"{time.monotonic() - cut:.0f} s after the cut")
        check(taken[0] | taken[1], "one of the halves has two of the three owners of some repository")
        check(taken[0] <= set(of_left) and taken[1] <= set(of_right), f"taken without two owners: {taken}")
        print(f"  of {len(repos)} repositories {len(taken[0])} took a push on the left, {len(taken[1])} on the right")
        began = time.monotonic()
        mesh.heal()
        one_mesh_again(mesh, ledger, began)


def test_a_node_that_does_not_hear_another():
    """A cut in one direction between two of four: the others vouch for both, nobody is taken for dead, pulls find
    another way."""
    with CutMesh(4) as mesh:
        ledger, rng = Ledger(), random.Random(SEED)
        for n in range(8):
            check(try_push(ledger, mesh[1 + n % 4], f"way/app{n}", "v1", rng.randbytes(300 * KIB)), "calm")
        mesh.deafen(mesh[3], to=mesh[1])
        end = time.monotonic() + 15
        while time.monotonic() < end:
            for node in (mesh[1], mesh[3]):
                began = time.monotonic()
                served, unavailable = ask_all(node, ledger, "one-way cut")
                check(time.monotonic() - began < 10 * PATIENCE, f"node {node.number} answers within 10 s")
                check(served > unavailable, f"node {node.number}: {served} served, {unavailable} unavailable")
            for node in mesh.nodes:
                equal(members(node)["dead"], 0, f"nobody is dead for node {node.number}")
        for n, node in enumerate(mesh.nodes):
            check(try_push(ledger, node, f"way/app{n}", "v2", rng.randbytes(1000)), f"a push at node {node.number}")
        began = time.monotonic()
        mesh.heal()
        one_mesh_again(mesh, ledger, began)


def test_a_cable_is_pulled_and_put_back():
    """A node on its own gives no wrong answer and promises nothing; when it is back it has missed nothing."""
    with CutMesh(4) as mesh:
        ledger, rng = Ledger(), random.Random(SEED)
        for n in range(8):
            check(try_push(ledger, mesh[1 + n % 4], f"cable/app{n}", "v1", rng.randbytes(50 * KIB)), "calm")
        alone, rest = mesh[4], mesh.nodes[:3]
        mesh.unplug(alone)
        settled(rest, {"alive": 3, "dead": 1}, 40, "it is missed")
        until(lambda: members(alone)["alive"] == 1, "it misses the others", 40)
        with mesh.on_machine_of(alone):
            check(not try_push(ledger, alone, "cable/app0", "alone", rng.randbytes(1000)), "it promises nothing")
            ask_all(alone, ledger, "alone")  # the right bytes, or 503
        for n in range(8):
            ok = try_push(ledger, rest[n % 3], f"cable/app{n}", "v2", rng.randbytes(1000), latest=True)
            check(ok, f"two of three owners are enough: cable/app{n}")
        equal(ask_all(rest[0], ledger, "without one")[1], 0, "nothing is unavailable with one node of four away")
        began = time.monotonic()
        mesh.plug(alone)
        one_mesh_again(mesh, ledger, began)


class Traffic:
    """A client that pushes and one that pulls at each node until it is stopped; all that was acknowledged is in the
    ledger."""

    def __init__(self, mesh, ledger, seed):
        self.ledger, self.stop, self.faults = ledger, threading.Event(), []
        self.acknowledged = dict.fromkeys((node.number for node in mesh.nodes), 0)
        self.threads = [threading.Thread(target=self.guarded, args=(job, node, random.Random(f"{seed}/{node.number}")))
                        for node in mesh.nodes for job in (self.push, self.pull)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join()

    def guarded(self, job, node, rng):
        while not self.stop.is_set():
            try:
                job(node, rng)
            except (*GONE, Refused):
                time.sleep(0.05)
            except Exception as problem:  # pylint: disable=broad-except
                self.faults.append(str(problem))
                return

    def push(self, node, rng):
        tag = f"v{rng.randrange(1 << 40)}"
        push_image(self.ledger, Client(node), f"still/app{node.number}", tag, [rng.randbytes(100 * KIB)], latest=True)
        self.acknowledged[node.number] += 1
        time.sleep(0.1)

    def pull(self, node, rng):
        for digest, repo in self.ledger.some(rng, 1):
            status, _, body = Client(node).ask("GET", f"/v2/{repo}/blobs/{digest}")
            check(status in (200, 503), f"node {node.number}: {status} for {digest}: {body[:200]!r}")
            check(status != 200 or digest_of(body) == digest, f"node {node.number}: wrong bytes of {digest}")
        time.sleep(0.02)


def stand_still(nodes, seconds):
    for node in nodes:
        node.process.send_signal(signal.SIGSTOP)
    try:
        time.sleep(seconds)
    finally:
        for node in nodes:
            with contextlib.suppress(ProcessLookupError):
                node.process.send_signal(signal.SIGCONT)


def test_nodes_that_stand_still_and_go_on():
    """SIGSTOP for longer than a suspicion lasts, in the middle of pushes and pulls: a machine that was suspended. The
    others go on with two owners of three; with one node left nothing is promised; nothing old comes back."""
    with Mesh(3) as mesh:
        ledger, rng = Ledger(), random.Random(SEED)
        print(f"  FR_SEED={SEED}")
        with Traffic(mesh, ledger, SEED) as traffic:
            time.sleep(1)
            for count in (1, 2, 1):
                victims = rng.sample(mesh.nodes, count)
                others = [node for node in mesh.nodes if node not in victims]
                before = dict(traffic.acknowledged)
                pause = threading.Thread(target=stand_still, args=(victims, rng.uniform(15, 17) * PATIENCE))
                pause.start()
                settled(others, {"dead": count}, 14, "those that stand still are missed")
                if count == 1:
                    until(lambda: any(traffic.acknowledged[n.number] > before[n.number] + 1 for n in others),
                          "pushes go on at the others", 20)
                pause.join()
                began = time.monotonic()
                settled(mesh.nodes, {"alive": 3}, HEALED_SECONDS, "they are back")
                check(time.monotonic() - began < HEALED_SECONDS * PATIENCE, "within a minute")
        check(not traffic.faults, "; ".join(traffic.faults))
        check(all(traffic.acknowledged.values()), f"pushes acknowledged: {traffic.acknowledged}")
        one_mesh_again(mesh, ledger, time.monotonic())


def push_and_pull(source, nodes, seconds, words):
    layer = os.urandom(2000 * KIB)
    digest = source.push_blob("moved/app", layer)
    for node in nodes:
        began = time.monotonic()
        answer = node.get(f"/v2/moved/app/blobs/{digest}")
        took = time.monotonic() - began
        check(answer.body == layer, f"{words}: node {node.number}: {answer.status} {answer.body[:300]!r}")
        check(took < seconds * PATIENCE, f"{words}: node {node.number} took {took:.1f} s")


def test_a_node_loses_power_and_comes_back_at_another_address():
    """No connection of its earlier boot was closed. The others went on speaking into them, and their pulls failed."""
    with CutMesh(3, "--replicas", "1") as mesh:
        push_and_pull(mesh[3], [mesh[1], mesh[2]], 5, "before")
        mesh.unplug(mesh[3])
        mesh[3].kill()
        mesh.move(mesh[3], "10.98.0.33")
        mesh.plug(mesh[3])
        mesh.restart(mesh[3])
        for node in (mesh[1], mesh[2]):
            until(lambda n=node: "10.98.0.33" in json.dumps(n.peers()), f"node {node.number} knows the new address")
        mesh.settle()
        push_and_pull(mesh[3], [mesh[1], mesh[2]], 5, "afterwards")


def test_a_firewall_forgets_the_connections_for_chunks():
    """Neither end is told. They were used for another 30 s, which is longer than a pull waits."""
    with CutMesh(2, "--replicas", "1") as mesh:
        push_and_pull(mesh[2], [mesh[1]], 5, "before, so that node 1 talks on the connection that it dialled")
        push_and_pull(mesh[1], [mesh[2]], 5, "before")
        for node in mesh.nodes:
            mesh.forget_data_links(node)
        push_and_pull(mesh[1], [mesh[2]], 8, "afterwards")
        push_and_pull(mesh[2], [mesh[1]], 8, "afterwards, the other way")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
