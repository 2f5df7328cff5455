"""Three nodes, killed (SIGKILL) at the moments of a seeded plan, and what must hold after each restart.

A life is one mesh with one kind of work and a dozen kills. The plan of a life - who is killed, when, of what sizes the
pushes are - comes from its seed; where a process is at that moment is up to the machine. FR_SEED=N repeats a plan,
FR_LIFE=N only that life of it, FR_KILLS=N says how many kills there are in all. test_kills.py names the kinds of work.
"""
import contextlib
import json
import os
import random
import secrets
import shutil
import socket
import sqlite3
import tempfile
import threading
import time

from harness import PATIENCE, Failure, Mesh, check, equal, until
from ledger import GONE, Ledger, Refused, read_blobs

SEED = int(os.environ.get("FR_SEED") or secrets.randbelow(1 << 32))
KILLS_OF_A_LIFE = 13
START_SECONDS, READY_SECONDS = 5, 10  # until the ports are open; until /readyz is 200
DESCRIPTORS_MORE = 16  # links and read-ahead that a node may have open at rest beyond what it began with
# What a data directory may hold; see "Files" of docs/OPERATIONS.md.
FILES = {"blobs", "partial", "meta.db", "meta.db-wal", "meta.db-shm", "meta.db.bak", "cache.db", "cache.db-wal",
         "cache.db-shm", "node_id", "cluster.key", "admin.sock", "ready.json", "lock", "running", "reserve"}
WORKING_FILES = ("upload-", "small-", "aside-")


def admin(node, path):
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(20 * PATIENCE)
        s.connect(os.path.join(node.data_dir, "admin.sock"))
        s.sendall(f"GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n".encode())
        data = bytearray()
        while piece := s.recv(1 << 16):
            data += piece
    return json.loads(bytes(data).partition(b"\r\n\r\n")[2])


class Life:
    """One mesh from its start to its end. `work` is a kind of work of test_kills.py."""

    def __init__(self, work, number):
        self.work, self.number = work, number
        self.rng = random.Random(f"{SEED}/{work.name}/{number}")
        self.ledger = Ledger()
        self.kills = 0
        self.slowest = {"start": 0.0, "ready": 0.0, "read": 0.0}
        self.blobs_read = 0
        self.faults = []  # what a thread saw that may not be

    def run(self, kills):
        self.mesh = Mesh(0)
        with self.mesh:
            try:
                for number in (1, 2, 3):
                    self.add(number)
                self.mesh.settle()
                self.work.prepare(self)
                self.read_back(self.mesh.nodes)
                self.descriptors = {node.number: descriptors(node) for node in self.mesh.nodes}
                rounds = 0
                while self.kills < kills:
                    self.round(rounds)
                    rounds += 1
                    check(rounds < 4 * kills + 8, f"{rounds} rounds for {self.kills} kills")
                self.end()
            except Exception as problem:
                raise Failure(f"{self.work.name}, after {self.kills} kills of life {self.number}: {problem}\n"
                              f"again: FR_SEED={SEED} FR_LIFE={self.number}") from problem
        return self.kills

    # -- nodes -----------------------------------------------------------------------------------
    def add(self, number):
        node = self.mesh.make()
        first = self.mesh[1]
        if number > 1:
            with open(os.path.join(first.data_dir, "cluster.key"), "rb") as key, \
                    open(self.mesh.key_file(), "wb") as copy:
                copy.write(key.read())
        node.start(*self.flags(node))

    def flags(self, node):
        first, others = self.mesh[1], [n for n in self.mesh.nodes if n is not node]
        seed = [] if node is first and not others else ["--join", others[0].ready["gossip"]]
        key = [] if node is first else ["--cluster-key-file", self.mesh.key_file()]
        return [*seed, *key, *self.work.flags(node.number)]

    def restart(self, nodes):
        began = time.monotonic()
        for node in nodes:
            node.start(*self.flags(node), wait=False)
        for node in nodes:
            path = os.path.join(node.data_dir, "ready.json")
            until(lambda p=path, n=node: os.path.exists(p) or n.process.poll() is not None,
                  f"node {node.number} opens its ports", START_SECONDS)
            check(node.process.poll() is None, f"node {node.number} ends at its start: {node.log_tail()}")
            self.slowest["start"] = max(self.slowest["start"], time.monotonic() - began)
        for node in nodes:
            until(lambda n=node: n.get("/readyz").status == 200, f"/readyz of node {node.number}", READY_SECONDS)
            self.slowest["ready"] = max(self.slowest["ready"], time.monotonic() - began)

    # -- a round ---------------------------------------------------------------------------------
    def round(self, number):
        rng = random.Random(f"{self.rng.random()}/{number}")
        stop = threading.Event()
        workers = [threading.Thread(target=self.guarded, args=(job, stop))
                   for job in self.work.jobs(self, rng, number)]
        victims = self.work.victims(self, rng)
        for worker in workers:
            worker.start()
        self.work.wait(self, rng)
        for node in victims:
            if node.process.poll() is None:  # one that leaves may have ended by itself
                node.process.kill()
                self.kills += 1
            node.process.wait()
        stop.set()
        left_behind = {node.number: working_files(node) for node in victims}
        for node in victims:
            self.work.died(node)
        self.restart(victims)
        if number % 6 != 5:  # a push that lost its second home asks it again every 3 s: not waited for in each round
            end = time.monotonic() + 0.3
            for worker in workers:
                worker.join(max(0.0, end - time.monotonic()))
            self.work.give_up()
        for worker in workers:
            worker.join(60 * PATIENCE)
            check(not worker.is_alive(), "every request ends within a minute")
        check(not self.faults, "; ".join(self.faults))
        for node in self.mesh.nodes:
            check(node.process.poll() is None, f"node {node.number} ended by itself: {node.log_tail()}")
        for node in victims:
            stays = left_behind[node.number] & working_files(node)
            check(not stays, f"files of the run before stay at node {node.number}: {sorted(stays)}")
        self.read_back(victims)
        sample = self.ledger.some(rng, 5)
        for node in self.mesh.nodes:
            if node not in victims:
                read_blobs(node, sample)

    def guarded(self, job, stop):
        """A job of a client; what it may not see is kept for the main thread."""
        try:
            job(stop)
        except (*GONE, Refused):
            pass
        except Exception as problem:  # pylint: disable=broad-except
            self.faults.append(str(problem) or repr(problem))

    # -- what must hold --------------------------------------------------------------------------
    def read_back(self, nodes):
        began = time.monotonic()
        self.blobs_read += self.ledger.read_back(nodes)
        self.slowest["read"] = max(self.slowest["read"], time.monotonic() - began)

    def end(self):
        """At rest: everything read on every node, nothing left over, nothing held open, nothing lost from the index."""
        self.mesh.settle()
        self.read_back(self.mesh.nodes)
        for node in self.mesh.nodes:
            self.at_rest(node)
            odd = set(os.listdir(node.data_dir)) - FILES
            check(not odd, f"node {node.number}: what is this in its data directory: {sorted(odd)}")
            wanted = self.descriptors[node.number] + DESCRIPTORS_MORE
            until(lambda n=node, most=wanted: descriptors(n) <= most and not deleted_files(n),
                  f"node {node.number} holds {descriptors(node)} descriptors, {wanted} at most, "
                  f"of deleted files {deleted_files(node)}")
        self.work.end(self)
        for node in self.mesh.nodes:
            equal(node.stop(), 0, f"node {node.number} stops in order")

    def at_rest(self, node):
        def question():
            store = admin(node, "/v1/status")["store"]
            return not working_files(node) and store["blobs"] == len(blob_files(node))
        until(question, f"node {node.number} has no working file left, and each file is a blob of the index: "
              f"{sorted(working_files(node))[:5]}, {len(blob_files(node))} files, {admin(node, '/v1/status')['store']}")


def working_files(node):
    return {name for name in os.listdir(os.path.join(node.data_dir, "partial")) if name.startswith(WORKING_FILES)}


def blob_files(node):
    return [os.path.join(folder, name) for folder, _, names in os.walk(os.path.join(node.data_dir, "blobs"))
            for name in names]


def files_without_rows(node):
    """Of a node that is dead: its blob files that meta.db says nothing of. Read from a copy, so that the recovery of
    the database is left to the node."""
    with tempfile.TemporaryDirectory() as folder:
        for name in {"meta.db", "meta.db-wal"} & set(os.listdir(node.data_dir)):
            shutil.copy(os.path.join(node.data_dir, name), folder)
        with contextlib.closing(sqlite3.connect(os.path.join(folder, "meta.db"))) as meta:
            rows = {digest[-32:].hex() for digest, in meta.execute("SELECT digest FROM blobs")}
    return {path for path in blob_files(node) if os.path.basename(path) not in rows}


def open_files(node):
    """What its descriptors are, in the words of /proc."""
    found = []
    for number in os.listdir(f"/proc/{node.process.pid}/fd"):
        with contextlib.suppress(OSError):  # closed since
            found.append(os.readlink(f"/proc/{node.process.pid}/fd/{number}"))
    return found


def descriptors(node):
    """Without the files of blobs that are kept open for peers, one each: those have a limit of their own."""
    files = open_files(node)
    folder = os.path.join(node.data_dir, "blobs")
    blobs = {name for name in files if name.startswith(folder) and "(deleted)" not in name}
    return len(files) - len(blobs)


def deleted_files(node):
    """Files that are open and have no name any more: the room they take does not come back."""
    return [name for name in open_files(node) if name.startswith(node.data_dir) and name.endswith("(deleted)")]


def campaign(work, kills):
    """`kills` kills of one kind of work, a dozen a mesh."""
    only = os.environ.get("FR_LIFE")
    done, number, lives = 0, 0, []
    while done < kills:
        if only is None or int(only) == number:
            lives.append(Life(work, number))
            done += lives[-1].run(min(KILLS_OF_A_LIFE, kills - done))
        elif number > int(only):
            break
        number += 1
    slowest = {name: max(life.slowest[name] for life in lives) for name in ("start", "ready", "read")}
    print(f"  {work.name}: {done} kills in {len(lives)} meshes, FR_SEED={SEED}; "
          f"{sum(len(life.ledger.manifests) for life in lives)} images acknowledged, "
          f"{sum(life.blobs_read for life in lives)} blobs read back; slowest start {slowest['start']:.2f} s, "
          f"ready {slowest['ready']:.2f} s, all read {slowest['read']:.2f} s", flush=True)
