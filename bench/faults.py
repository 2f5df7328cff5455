"""What befalls nodes of a Swarm in the middle of a fan-out, and how long the others stood still then. For tools/mesh-rig
and bench/fanout_faults."""
import functools
import glob
import os
import pathlib
import shutil
import signal
import subprocess
import threading
import time
import urllib.parse

import partials
import rig
import stalls

VERDICT = 4  # seconds: a request that is not answered for 2 s has its peer named, and a fan-out may be over by then
QUARANTINE = 25  # seconds: a little less than a liar is avoided for the first time
NO_CHUNK = 200  # bytes of each packet: more than an acknowledgement or a message has, of which a stalled node gets many


class NoEffect(RuntimeError):
    """The run has shown nothing."""


class Fault:
    """Passed to Swarm.pull_everywhere as `fault`; strikes `after` seconds from the start of it."""

    lost_must_finish = False  # with the right bytes, however late

    def __init__(self, mesh, nodes, after):
        self.mesh, self.after = mesh, after
        self.nodes = dict(enumerate(nodes, len(mesh.hosts) - len(nodes)))  # by the number of their host
        self.lost = self.chosen()  # whose times are not counted
        self.stalls, self.retried = None, 0

    def chosen(self):
        """A quarter of the hosts, spread over all; never the source."""
        count = max(1, self.mesh.count // 4)
        return set(range(1, self.mesh.count + 1, self.mesh.count // count)[:count])

    def aim_at_copies(self, copies):
        """Instead of downloaders. Those but the source are the last hosts."""
        count = min(len(self.lost), max(1, copies // 4))
        self.lost = set(range(self.mesh.count, self.mesh.count - count, -1))

    def aim_at_owners(self, count, repository):
        """So many of the lost own its rows, which a node asks for before each blob; the others do not."""
        labels = self.nodes[1].owners(repository)
        owners = [number for number, node in self.nodes.items() if node.label in labels]
        aimed = [number for number in owners if number != 0][:count]
        if len(aimed) < count:
            raise RuntimeError("the source is one of the three owners, and no fault befalls it; run it again")
        others = [number for number in [*sorted(self.lost), *range(1, self.mesh.count + 1)] if number not in owners]
        self.lost = set([*aimed, *dict.fromkeys(others)][:max(count, len(self.lost))])

    def prepare(self, work):
        """Before the clients begin, who will ask for that."""

    def begin(self, work):
        """After prepare() and whatever else takes a while: the clients begin next."""

    def retries(self):
        """How often a client may have to ask again."""
        return 0

    def strike(self):
        raise NotImplementedError

    def ask_nodes(self):
        """Those that live have ended, and the processors are no longer looked at."""

    def happened(self):
        """False for a run that would show nothing."""
        return True

    def living(self):
        return [node for number, node in self.nodes.items() if number not in self.lost]

    def blamed(self, node):
        """In the log of one that lives."""
        words = f"peer.blamed peer={node.status()['node_id'][:8]}"
        return any(words in pathlib.Path(f"{other.dir}.log").read_text() for other in self.living())

    def named(self, number):
        """Another node says so in `fastreg peers` and in its metrics; or has logged it, if its quarantine may be over."""
        liar = self.nodes[number].status()["node_id"]
        others = self.living()
        if time.monotonic() > self.began + QUARANTINE:
            return self.blamed(self.nodes[number])
        return any(node.metric("fastreg_peer_quarantined_id") == int(liar[:8], 16) and
                   any(peer["node_id"] == liar and peer["quarantined"] for peer in node.peers()) for node in others)

    def told(self, word, number, witnesses):
        """One of those nodes calls it so in `fastreg peers`, and its metrics agree."""
        liar = self.nodes[number].status()["node_id"]

        def tells(node):
            named = [int(peer["node_id"][:8], 16) for peer in node.peers() if peer[word]]
            return (int(liar[:8], 16) in named and node.metric(f"fastreg_peer_{word}") == len(named) and
                    node.metric(f"fastreg_peer_{word}_id") in named)
        return any(map(tells, witnesses))

    def unnamed(self):
        """The kinds of liars that lied, and that no node names."""
        return []

    def judge(self):
        """Raises if the run has shown nothing, or an honest node was taken for a liar."""
        if not self.happened():
            raise NoEffect(f"the fault {type(self).__name__.lower()} had no effect that the nodes tell of")
        # A forged chain is the one way to blame an honest node: its true chunks fail. No message names a third one.
        if honest := [node.label for node in self.living() if self.blamed(node)]:
            raise RuntimeError(f"honest nodes were named: {', '.join(honest)}")

    def mend(self):
        """For a next round, which begins when every node knows of all others again, and nothing moves any more: what a
        node was fetching it goes on to fetch without its client."""
        self.judge()
        self.undo()
        for node in self.nodes.values():
            node.sees(len(self.nodes))
        rig.until(self.is_quiet, "nothing moves any more", 120)

    def is_quiet(self):
        before = sum(map(self.received, self.nodes))
        time.sleep(1)
        return sum(map(self.received, self.nodes)) - before < 100_000 * self.mesh.count

    def undo(self):
        raise NotImplementedError

    def received(self, number):
        """Bytes of chunks so far, rather too few."""
        with open(f"/proc/{self.nodes[number].pid}/net/dev") as f:
            size, packets = next(line.split(":")[1].split()[:2] for line in f if line.strip().startswith("eth0:"))
        return int(size) - NO_CHUNK * int(packets)

    def lacking(self, blobs, given):
        """The `lacks` of Stalls.look(), for this moment."""
        @functools.cache
        def held(i, offset):
            found = {number: partials.chunks(self.nodes[number].dir, blobs[i], offset) for number in given}
            return {number: chunks for number, chunks in found.items() if chunks is not None}

        def lacks(number):
            of_blobs = (held(i, given[number][blob.digest]) for i, blob in enumerate(blobs))
            return any(chunks - has[number] for has in of_blobs if number in has for chunks in has.values())
        return lacks

    def watch(self, clients):
        """Until those that live have ended; the numbers of the others."""
        self.clients = clients
        begin = self.began = time.monotonic()
        struck = False
        living = [number for number in range(1, len(clients) + 1) if number not in self.lost]

        before = {number: self.received(number) for number in living}

        def received():  # who has yet to ask does not stand still, whatever else it was sent
            return {number: before[number] if clients[number - 1].begin is None else self.received(number) for number in living}
        self.stalls, over = stalls.Stalls(begin, received()), set()
        while not over.issuperset(living):
            time.sleep(0.05)
            if not struck and time.monotonic() >= begin + self.after:
                self.strike()
                struck = True
                living = [number for number in living if number not in self.lost]
                self.stalls.resume(time.monotonic(), received())  # to strike takes a moment
                continue
            over = {number for number in living if clients[number - 1].over}
            given = {number: dict(clients[number - 1].given) for number in living}
            self.stalls.look(time.monotonic(), received(), given, over, self.lacking(clients[0].blobs, given))
        if not struck:
            raise NoEffect("the fan-out was over before the fault")
        self.retried = sum(clients[number - 1].retried for number in living)
        return {number for number in self.lost if number <= len(clients)}

    def words(self):
        worst, behind = max(self.stalls.longest.values()), max(self.stalls.behind.values())
        again = f"; {self.retried} asked again" if self.retried else ""
        wronged = f"; SOUND NODES CALLED {', '.join(words)}" if (words := self.said_of_the_sound()) else ""
        return (f"{type(self).__name__.lower()} {len(self.lost)}; all had begun after {self.stalls.first * 1000:.0f} ms; "
                f"longest stall {worst * 1000:.0f} ms, {behind * 1000:.0f} while another was ahead{again}{wronged}  ")

    def said_of_the_sound(self):
        """In `fastreg peers`, of nodes that the fault has spared. No reason to fail: busy processors do make them slow."""
        self.mesh.struck |= self.lost  # a name lasts for a minute, and so into the next round
        sound = {node.status()["node_id"] for number, node in self.nodes.items() if number not in self.mesh.struck}
        witnesses = self.nodes.values() if self.lost_must_finish else self.living()
        rows = [peer for node in witnesses for peer in node.peers() if peer["node_id"] in sound]
        return [word for word in ("quarantined", "silent") if any(peer[word] for peer in rows)]


class Kill(Fault):
    """SIGKILL."""

    def strike(self):
        for number in self.lost:
            self.nodes[number].process.kill()

    def undo(self):
        for number in self.lost:
            self.nodes[number].process.wait()
            self.nodes[number].start()


class Stop(Fault):
    """SIGSTOP: its connections stay open, and nothing comes."""

    def strike(self):
        for number in self.lost:
            self.nodes[number].process.send_signal(signal.SIGSTOP)

    def undo(self):
        for number in self.lost:
            self.nodes[number].process.send_signal(signal.SIGCONT)


class Cut(Fault):
    """The cable: packets go nowhere, and nobody is told."""

    def strike(self):
        for number in self.lost:
            rig.run("ip", "link", "set", f"p{number}", "down", ns=self.mesh.bridge)

    def undo(self):
        for number in self.lost:
            rig.run("ip", "link", "set", f"p{number}", "up", ns=self.mesh.bridge)


class Flap(Cut):
    """The cable, for long enough that the links break and the nodes are suspected. Their clients wait."""

    DOWN = 7  # seconds
    GOES_ON = 256 * 1024  # bytes: more than queues hold
    lost_must_finish = True

    def strike(self):
        if all(self.clients[number - 1].over for number in self.lost):
            raise NoEffect("who was to be cut off had the blob already")
        super().strike()
        self.back = threading.Thread(target=self.come_back, daemon=True)
        self.back.start()

    def come_back(self):
        time.sleep(self.DOWN)
        before = {number: self.received(number) for number in self.lost}
        self.undo()
        began = time.monotonic()
        for number, had in before.items():
            while not self.clients[number - 1].over and self.received(number) <= had + self.GOES_ON:
                time.sleep(0.05)
        self.went_on = time.monotonic() - began

    def words(self):
        self.back.join()
        return f"{super().words().rstrip()}; they went on {self.went_on:.1f} s after it  "


class Slow(Fault):
    """One node has a hundredth of its uplink from then on, and its time is not counted."""

    lost_must_finish = True

    def chosen(self):
        return {1 + self.mesh.count // 2}

    def strike(self):
        for number in self.lost:
            self.mesh.shape(self.mesh.hosts[number], "eth0", self.mesh.uplink_of(number) / 100)

    def ask_nodes(self):
        end = time.monotonic() + VERDICT
        while True:
            self.called = [word for word in ("slow", "silent") if self.told(word, min(self.lost), self.living())]
            if self.called or time.monotonic() > end:
                return
            time.sleep(0.2)

    def words(self):
        return f"{super().words().rstrip()}; named: {', '.join(self.called) or 'not'}  "

    def undo(self):
        for number in self.lost:
            self.mesh.shape(self.mesh.hosts[number], "eth0", self.mesh.uplink_of(number))


class OfFetcher(Fault):
    """Befalls the node that fetches the blob from its registry, for all."""

    def chosen(self):
        self.before = {number: self.fetched(number) for number in self.nodes}
        return set()

    def fetched(self, number):
        return self.nodes[number].status()["bytes"]["in"]["upstream"]

    def strike(self):
        rig.until(lambda: any(self.fetched(number) > had for number, had in self.before.items()), "a node fetches")
        self.lost = {max(self.nodes, key=lambda number: self.fetched(number) - self.before[number])}
        super().strike()


class Fetcher(OfFetcher, Kill):
    """SIGKILL of the node that fetches the blob from its registry, for all."""


class StoppedFetcher(OfFetcher, Stop):
    """SIGSTOP of the node that fetches."""


class CutFetcher(OfFetcher, Cut):
    """The cable of the node that fetches."""


class Full(Fault):
    """One node has room for a part of the blob alone. Its client gets all of it."""
    ROOM_MIB = 24

    def chosen(self):
        self.number = 1 + self.mesh.count // 2
        self.node = self.nodes[self.number]
        self.node.leave()
        shutil.rmtree(self.node.dir)
        os.mkdir(self.node.dir)
        rig.run("mount", "-t", "tmpfs", "-o", f"size={self.ROOM_MIB}m", "small", self.node.dir)
        self.node.flags += ["--store-min-free", "0"]
        self.node.start()
        self.node.sees(len(self.nodes))
        return set()

    def strike(self):
        """It is full when it is."""

    def happened(self):
        return self.node.metric("fastreg_disk_full_total") > 0

    def undo(self):
        self.node.leave()
        del self.node.flags[-2:]
        rig.run("umount", self.node.dir)
        self.node.start()


class FullFetcher(Full):
    """The node that fetches the blob from its registry for all has room for it, until somebody else fills its disk."""
    ROOM_MIB = 8192

    def begin(self, work):
        ask_first(self.node, work[self.number - 1][0])

    def strike(self):
        def shrinks():  # not below what is in use, which grows
            found = os.statvfs(self.node.dir)
            size = (found.f_blocks - found.f_bfree) * found.f_frsize + (256 << 10)
            return subprocess.run(["mount", "-o", f"remount,size={size}", self.node.dir], capture_output=True,
                                  check=False).returncode == 0
        rig.until(shrinks, "its disk is full")


class Wrong(Fault):
    """The disk of one node gives other bytes than were written to it, and the node sends them to whoever asks."""

    def chosen(self):
        return {1 + self.mesh.count // 2}

    def prepare(self, work):
        self.before = self.bad_chunks()

    def bad_chunks(self):
        return sum(node.metric("fastreg_chunk_hash_failures_total") for node in self.living())

    def strike(self):
        for number in self.lost:
            for path in glob.glob(os.path.join(self.nodes[number].dir, "partial", "sha256-*")):
                with open(path, "r+b") as f:
                    for at in range(0, os.path.getsize(path), 64 << 10):
                        f.seek(at)
                        f.write(b"wrong")

    def happened(self):
        if all(map(self.named, self.lost)):
            return True
        if self.bad_chunks() > self.before:
            raise RuntimeError("wrong chunks were sent, and their sender was not named")
        return False  # all had the few chunks that it had by then

    def words(self):
        """A node does not hash what it reads for a client, which does that itself (docs/OPERATIONS.md, "Damage")."""
        own = self.clients[min(self.lost) - 1]
        wrong = "wrong bytes" in (own.error or "") or any(get.wrong is not None for get in own.gets)
        return super().words().rstrip() + ("; its own client was given wrong bytes  " if wrong else "  ")

    def undo(self):
        for number in self.lost:
            renew(self.nodes[number])


class Liar(Fault):
    """Behind bench/liar.py from the start."""
    PORT = 7947
    with_a_copy = ("forge",)  # from the start: the word of a whole copy on the chain is taken at once

    def chosen(self):
        return {1 + self.mesh.count // 2}

    def kinds(self):
        """Of liar.py, by the number of the host."""
        return dict.fromkeys(self.lost, type(self).__name__.lower())

    def prepare(self, work):
        self.proxies = {}
        for number, kind in self.kinds().items():
            node, blob = self.nodes[number], work[number - 1][0]
            path, log = os.path.join(self.mesh.rig.fast, "truth"), self.mesh.rig.path(f"liar{number}.log")
            with open(path, "wb") as f, open(log, "w"):
                f.write(blob.data)
            proxy = self.mesh.rig.spawn("/usr/bin/python3", os.path.join(rig.ROOT, "bench", "liar.py"), kind, node.address,
                                        str(self.PORT), path, ns=node.ns, log=log)
            self.proxies[number] = (proxy, pathlib.Path(log))
            rig.until(lambda number=number: self.said(number, "ready"), "bench/liar.py listens")
            node.stop()
            node.transfer_listen = f"127.0.0.1:{self.PORT}"
            node.start()
            node.sees(len(self.nodes))
            work[number - 1] = [one._replace(url=node.url + urllib.parse.urlsplit(one.url).path) for one in work[number - 1]]
            if kind in self.with_a_copy:
                rig.run("curl", "-sSf", "-o", "/dev/null", work[number - 1][0].url, ns=node.ns)

    def retries(self):
        """A node that finds that it was deceived cuts the bodies that it has begun with forged chunks."""
        return 1 if "forge" in self.kinds().values() else 0

    @functools.cached_property
    def verdicts(self):
        """By kind, whether an honest node names it. Without those that lied to none: the last chunk is one among hundreds."""
        liars = {number: kind for number, kind in self.kinds().items() if self.lied(number)}
        found, end = set(), time.monotonic() + VERDICT
        while True:
            found |= {number for number, kind in liars.items() if number not in found and self.is_named(number, kind)}
            if len(found) == len(liars) or time.monotonic() > end:
                return {kind: number in found for number, kind in liars.items()}
            time.sleep(0.2)

    def unnamed(self):
        return [kind for kind, named in self.verdicts.items() if not named]

    def is_named(self, number, kind):
        return self.named(number) if kind == "forge" else self.told("silent", number, self.living())

    def words(self):
        verdicts = self.verdicts
        lists = {"named": [kind for kind, named in verdicts.items() if named],
                 "NOT NAMED": self.unnamed(),
                 "not asked": [kind for kind in self.kinds().values() if kind not in verdicts]}
        told = [f"{title}: {', '.join(kinds)}" for title, kinds in lists.items() if kinds]
        return "; ".join([super().words().rstrip(), *told]) + "  "

    def said(self, number, word):
        return word in self.proxies[number][1].read_text().split()

    def lied(self, number):
        """To an honest node. The links of a mute one are rightly dropped, with its requests (docs/decisions/0050)."""
        return any(self.said(number, node.address) for node in self.living())

    def strike(self):
        """It lies whenever it is asked."""

    def happened(self):
        # The last chunk may not have been asked of it.
        for number, kind in self.kinds().items():
            if kind != "withhold" and not self.lied(number):
                raise RuntimeError(f"no honest node asked the liar that was to {kind}")
            if kind == "forge" and not self.named(number):
                raise RuntimeError("the forger lied and was not named")
        return True

    def undo(self):
        for number, (proxy, _) in self.proxies.items():
            proxy.terminate()
            proxy.wait()
            self.nodes[number].transfer_listen = f"{self.nodes[number].address}:0"
            renew(self.nodes[number])


class Mute(Liar):
    """One node takes requests for chunks that it has, and never answers."""


class MuteFetcher(Mute):
    """The mute one is the first to ask. So it fetches the blob from its registry for all, and renews its lease."""

    def kinds(self):
        return dict.fromkeys(self.lost, "mute")

    def begin(self, work):
        for number in self.lost:
            ask_first(self.nodes[number], work[number - 1][0])


class Deaf(Liar):
    """One node has the blob, accepts connections for chunks, and does not even answer the handshake."""
    with_a_copy = ("deaf",)


class Trickle(Liar):
    """One node sends a byte every 300 ms."""


class Withhold(Liar):
    """One node has the blob, and gives all but the last chunk."""
    with_a_copy = ("withhold",)  # a downloader is seldom asked for that one


class Forge(Liar):
    """One node has the blob, and gives other chunks with a chain that fits them."""


class Liars(Liar):
    """Four nodes lie: one forges, one is mute, one trickles, one withholds the last chunk."""

    def chosen(self):
        return set(self.kinds())

    def kinds(self):
        # Not the first: with a registry that is the one by which the others join.
        return {2 + i * self.mesh.count // 4: kind for i, kind in enumerate(("forge", "mute", "trickle", "withhold"))}


def ask_first(node, blob):
    """So that it is the one that fetches for all."""
    rig.run("curl", "-sSf", "-r", "0-0", "-o", "/dev/null", blob.url, ns=node.ns)


def renew(node):
    """As a new node: the others would not ask this one for a while. One that only stopped would stay an owner of rows for
    10 minutes, and with two of those a push is refused."""
    node.leave()
    shutil.rmtree(node.dir)
    node.start()


ALL = {"kill": Kill, "stop": Stop, "cut": Cut, "slow": Slow, "full": Full, "wrong": Wrong, "liars": Liars}
TRANSIENT = {"flap": Flap}
SINGLE_LIARS = {"mute": Mute, "deaf": Deaf, "trickle": Trickle, "withhold": Withhold, "forge": Forge,
                "fetcher-mute": MuteFetcher}
# Where the source is a registry.
OF_A_REGISTRY = {"fetcher": Fetcher, "fetcher-stop": StoppedFetcher, "fetcher-cut": CutFetcher}
OF_COPIES = ("kill", "stop", "cut", "slow")  # that can befall a node which has the blob from the start
