"""N nodes behind links of the same shaped speed, and one source: what a fan-out is measured on.

Each node has a network namespace and a veth pair to one bridge, MTU 9000, TBF at both ends of the pair (the node's
upload and its download), no offloads: TBF counts real packets. Everything lives in namespaces and on tmpfs, and is gone
at the end, also when the run is interrupted.
"""
import collections
import concurrent.futures
import hashlib
import http.client
import itertools
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time

import readers
import rig

BURST = "64kb"
BUSY = 0.70  # above this share of the processors a run tells of the machine, not of the mesh
NEAR_RATE = 0.985  # of a link's rate; the heads of packets take a hundredth
FAR_FROM_RATE = 0.95
SLOW_LEAD = 0.05  # seconds that hosts with slower links ask before the others, so that one of them fetches from a registry
REPOSITORY = "bench/fanout"
WARNINGS = 80  # lines of the logs that a run which fails shows


Slow = collections.namedtuple("Slow", "count mbit")


class Blob(collections.namedtuple("Blob", "url digest data")):
    @property
    def size(self):
        return len(self.data)

    @classmethod
    def of_file(cls, url, repository, path, digest):
        with open(path, "rb") as f:
            return cls(f"{url}/v2/{repository}/blobs/{digest}", digest, f.read())


class Second:
    """A blob that the first hosts ask their `nodes` for, `after` seconds into the fan-out of others."""

    LEAD = 0  # seconds that the others wait

    def __init__(self, nodes, blob, after):
        self.work, self.blob, self.after = wanted_by_all(nodes, [blob]), blob, after
        self.clients = []

    def begin(self, hosts):
        self.clients = [readers.Reader(host, blobs, self.after) for host, blobs in zip(hosts, self.work)]
        return self.clients

    def ratios(self, bound):
        return [(client.end - client.begin) / bound for client in self.clients]

    def outlasted(self, times):
        """Then it was not beside the others for all of its time. `times`: of pull_everywhere()."""
        return max(client.end for client in self.clients) > min(end for _, end in times)


class Fetchers:
    """The first hosts ask their `nodes` for `counts` of the blobs each, just before all ask for all: so those nodes fetch
    them from the registry. Else it is chance who does."""

    LEAD = 0.15

    def __init__(self, nodes, blobs, counts):
        left = iter(blobs)
        self.work = [wanted_by_all([node], list(itertools.islice(left, count)))[0] for node, count in zip(nodes, counts)]

    def begin(self, hosts):
        return [readers.Reader(host, blobs, 0) for host, blobs in zip(hosts, self.work)]


def arp_entries_max():
    """Entries of the kernel's ARP table; its default where that cannot be seen, as in a container."""
    path = pathlib.Path("/proc/sys/net/ipv4/neigh/default/gc_thresh3")
    return int(path.read_text()) if path.exists() else 1024


class Swarm:
    """`with Swarm(16, 50) as swarm:` 16 hosts of 50 Mbit/s each way, and a source `hosts[0]` of the same or `source`.
    With `zone_link` the second half of them is in another zone, behind one link of so many Mbit/s.
    With `slow`, a Slow, the first of them have slower links: those ask first, too."""

    def __init__(self, count, mbit, source=None, io_threads=1, zone_link=None, slow=Slow(0, 0)):
        tempfile.tempdir = "/dev/shm"
        self.rig = rig.Rig()
        self.count, self.mbit, self.source = count, mbit, source or mbit
        self.zone_link, self.slow = zone_link, slow
        self.uplink = mbit  # of all hosts but the source
        self.io_threads = io_threads  # of each node, which would take all processors for its own
        self.hosts = []  # namespaces; the first is the source's
        self.struck = set()  # numbers of those that a fault has befallen

    def __enter__(self):
        self.rig.__enter__()
        try:
            self._wire()
        except BaseException:
            self.rig.__exit__()
            raise
        return self

    def __exit__(self, _kind=None, error=None, _trace=None):
        try:
            if isinstance(error, RuntimeError):
                print("\n".join(["The last warnings of the nodes:", *self.warnings()[-WARNINGS:]]), file=sys.stderr)
        finally:
            self.rig.__exit__()

    def warnings(self):
        """Of all nodes by time, each behind the name of its node: the logs go with the rig."""
        lines = [(line, path.stem) for path in pathlib.Path(self.rig.root).glob("n*.log")
                 for line in path.read_text(errors="replace").splitlines() if re.match(r"\S+ (warn|error) ", line)]
        return [f"{node:4} {line}" for line, node in sorted(lines)]

    @staticmethod
    def address(number):
        return f"10.99.0.{number + 1}"

    def zone_of(self, number):
        return int(self.zone_link is not None and number > self.count // 2)

    def mbit_of(self, number):
        return self.source if number == 0 else self.slow.mbit if number <= self.slow.count else self.mbit

    def uplink_of(self, number):
        return self.mbit_of(number) if number == 0 else min(self.mbit_of(number), self.uplink)

    def _wire(self):
        bridge = self.rig.namespace("bridge")
        for zone in range(1 + self.zone_of(self.count)):
            rig.run("ip", "link", "add", "name", f"bridge{zone}", "mtu", "9000", "type", "bridge", ns=bridge)
            rig.run("ip", "link", "set", f"bridge{zone}", "up", ns=bridge)
        if self.zone_link:
            rig.run("ip", "link", "add", "name", "from0", "mtu", "9000", "type", "veth", "peer", "name", "from1", "mtu", "9000", ns=bridge)
            for zone in (0, 1):
                rig.run("ip", "link", "set", f"from{zone}", "master", f"bridge{zone}", "up", ns=bridge)
                self.shape(bridge, f"from{zone}", self.zone_link)
        # Where br_netfilter is loaded, every packet would pass the tables of a firewall.
        rig.run("sysctl", "-qew", "net.bridge.bridge-nf-call-iptables=0", ns=bridge)
        for number in range(self.count + 1):
            host = self.rig.namespace(f"h{number}")
            self.hosts.append(host)
            port = f"p{number}"
            rig.run("ip", "link", "add", "name", port, "mtu", "9000", "netns", bridge, "type", "veth",
                    "peer", "name", "eth0", "mtu", "9000", "netns", host)
            rig.run("ip", "link", "set", port, "master", f"bridge{self.zone_of(number)}", "up", ns=bridge)
            rig.run("ip", "addr", "add", f"{self.address(number)}/24", "dev", "eth0", ns=host)
            rig.run("ip", "link", "set", "eth0", "up", ns=host)
            # Else the bridge forgets a host that is cut off, and gives what is sent to it to all: they would seem to get chunks.
            rig.run("bridge", "fdb", "replace", self._mac(host), "dev", port, "master", "static", ns=bridge)
            for ns, device in ((host, "eth0"), (bridge, port)):
                self.shape(ns, device, self.mbit_of(number))
        self.bridge = bridge
        if len(self.hosts) ** 2 > arp_entries_max() // 2:
            self._fill_arp_tables()

    @staticmethod
    def _mac(host):
        return rig.run("ip", "-br", "link", "show", "eth0", ns=host).split()[2]

    def _fill_arp_tables(self):
        """All namespaces share one ARP table, and a full one drops packets. Permanent entries do not count there."""
        macs = map(self._mac, self.hosts)
        lines = "".join(f"neigh replace {self.address(number)} lladdr {mac} dev eth0 nud permanent\n"
                        for number, mac in enumerate(macs))
        for host in self.hosts:
            rig.run("ip", "-batch", "-", ns=host, input=lines)

    @staticmethod
    def shape(ns, device, mbit):
        rig.run("ethtool", "-K", device, "tso", "off", "gso", "off", "gro", "off", ns=ns)
        rig.run("tc", "qdisc", "replace", "dev", device, "root", "tbf", "rate", f"{mbit}mbit",
                "burst", BURST, "latency", "50ms", ns=ns)

    def calibrate(self, seconds=3.0):
        """Payload bytes a second of one link, busy in both directions at once. A sample that is too low makes the bound
        long, and all look better than they are: so it is the best of three, unless one is near the link's own rate."""
        best = 0
        for _ in range(3):
            best = max(best, self._sample_link(seconds))
            if best * 8 >= NEAR_RATE * self.mbit * 1e6:
                break
        if best * 8 < FAR_FROM_RATE * self.mbit * 1e6:
            print(f"void: a link of {self.mbit} Mbit/s carried {best * 8 / 1e6:.1f}, so the bound is too long; "
                  "take a lower rate, or end this machine's other work", flush=True)
        return best

    def _sample_link(self, seconds):
        """The slower one of its two directions."""
        rates = []
        ends = (self.count - 1 if self.count - self.slow.count > 1 else 0, self.count)

        def send(here, there):
            with rig.inside(self.hosts[there]):
                server = socket.create_server((self.address(there), 0))
            with rig.inside(self.hosts[here]):
                client = socket.create_connection(server.getsockname())
            taker, _ = server.accept()
            taker.settimeout(30)
            client.settimeout(30)
            end = time.monotonic() + seconds + 1

            def push():
                piece = bytes(1 << 16)
                while time.monotonic() < end:
                    client.sendall(piece)
                client.close()
            pusher = threading.Thread(target=push, daemon=True)
            pusher.start()
            while time.monotonic() < end - seconds:  # until the window is open; what queued up would count as speed
                taker.recv(1 << 20)
            begin, got = time.monotonic(), 0
            while time.monotonic() < begin + seconds:
                got += len(taker.recv(1 << 20))
            rates.append(got / (time.monotonic() - begin))
            while taker.recv(1 << 20):
                pass
            pusher.join()
            taker.close()
            server.close()
        threads = [threading.Thread(target=send, args=way, daemon=True) for way in (ends, ends[::-1])]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return min(rates)

    def narrow_uplinks(self, mbit):
        """Of all hosts but the source; after calibrate()."""
        self.uplink = mbit
        for host in self.hosts[1:]:
            self.shape(host, "eth0", mbit)

    def bound(self, size, link):
        """Seconds that no way of fanning out can beat; `link`: of calibrate()."""
        source, uplink = (link * mbit / self.mbit for mbit in (self.source, self.uplink))
        crossing = size / (link * self.zone_link / self.mbit) if self.zone_link else 0
        return max(size / source, size / link, self.count * size / (source + self.count * uplink), crossing)

    def slow_bound(self, size, link):
        """The same for the hosts with slower links."""
        return max(self.bound(size, link), size / (link * self.slow.mbit / self.mbit))

    def pull_everywhere(self, work, stagger=0.0, fault=None, links=None, retries=0, at_once=None, beside=()):
        """What host `number` is to fetch is `work[number - 1]`, a list of Blob: all at once, or one host every `stagger`
        seconds. Each host's (begin, end) in seconds since the first began, None for one that `fault` (faults.py) has
        lost, and the share of the processors in use. Every byte is compared. `links`: downlinks.Downlinks to fill, where
        there is no fault; and `retries`: how often a client may then ask anew for a body that was cut.
        `at_once`: blobs that a client has asked for at a time; else all. `beside`: more clients, of Second or Fetchers, where there is no fault."""
        if fault:
            fault.prepare(work)
        wanted = [*work, *(blobs for more in beside for blobs in more.work)]
        rig.recycle_pages(self.rig.fast, sum(blob.size for blobs in wanted for blob in blobs), lasting=True)
        if fault:
            fault.begin(work)
            retries = fault.retries()
        lead = max((more.LEAD for more in beside), default=0)
        clients = [readers.Reader(self.hosts[i + 1], blobs, lead + i * stagger + SLOW_LEAD * (0 < self.slow.count <= i), retries, at_once)
                   for i, blobs in enumerate(work)]
        later = [client for more in beside for client in more.begin(self.hosts[1:])]
        busy, start = processors(), time.monotonic()
        reading = in_background(lambda: readers.read_all(clients + later))
        lost = fault.watch(clients) if fault else ()
        for number in lost:
            clients[number - 1].given_up = not fault.lost_must_finish
        if links:
            links.watch(reading.is_alive)
        if not fault:
            reading.join()
        busy = processors(busy)  # not of the wait for a lost one
        if stagger:
            busy = min(1, busy / share_in_use(clients, time.monotonic() - start))
        if fault:
            fault.ask_nodes()
        reading.join()
        for client in clients + later:
            if client.error and not client.given_up:
                raise RuntimeError(f"host {self.hosts.index(client.ns)}: {client.error}")
        return [None if number in lost else (one.begin, one.end) for number, one in enumerate(clients, 1)], busy

    def body(self, number, i):
        return os.path.join(self.rig.fast, f"body{number}-{i}")

    def crossed(self):
        """Bytes that went from the source's zone to the other, and back; headers and all."""
        return [int(rig.run("cat", f"/sys/class/net/from{zone}/statistics/tx_bytes", ns=self.bridge)) for zone in (0, 1)]

    def sent_by_source(self):
        """Bytes that left the source's host, headers and all."""
        return int(rig.run("cat", "/sys/class/net/eth0/statistics/tx_bytes", ns=self.hosts[0]))

    def new_blob(self, url, size):
        """New random bytes at the source, which is a node or a registry there, as it gives them."""
        path = os.path.join(self.rig.fast, "new")
        return self._pushed(url, path, rig.random_file(path, size))

    def new_image(self, url, size, layers):
        """The blobs of a new image of this machine's files, at the source."""
        folder = os.path.join(self.rig.fast, "image")
        rig.run(os.path.join(rig.ROOT, "tools/make-image"), folder, "--size", str(size // rig.MIB), "--layers", str(layers),
                "--salt", os.urandom(8).hex())
        return [self._pushed(url, entry.path, "sha256:" + entry.name) for entry in list(os.scandir(f"{folder}/blobs/sha256"))]

    def _pushed(self, url, path, digest):
        blob = Blob.of_file(url, REPOSITORY, path, digest)
        rig.push(url, REPOSITORY, path, digest, self.hosts[0])
        os.unlink(path)
        return blob

    def name_as_image(self, url, blobs, nodes):
        """The source at `url` gets a manifest of these, and `nodes` are asked for it, as by clients before their layers."""
        digest = rig.push_manifest(self.rig, url, REPOSITORY, "image", [(blob.digest, blob.size) for blob in blobs], self.hosts[0])
        for node in nodes:
            # One that was cut off in the last round leaves its registry alone for 5 s.
            rig.run("curl", "-sS", "--fail-with-body", "--retry", "4", "-o", "/dev/stderr", f"{node.url}/v2/{REPOSITORY}/manifests/{digest}",
                    ns=node.ns)

    def copy_to(self, nodes, blobs, uplink=None):
        """Each of these nodes has them when this returns, and from then on an `uplink` of so many Mbit/s."""
        def copy(node, wanted):
            for blob in wanted:
                rig.pull(blob.url, blob.size, node.ns)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(copy, nodes, wanted_by_all(nodes, blobs)))
        for node in nodes if uplink else ():
            self.shape(node.ns, "eth0", uplink)

    def many_blobs(self, url, count, size=4096):
        """Where `count` new small blobs are, pushed to the source."""
        urls = []
        with rig.inside(self.hosts[0]):
            source = http.client.HTTPConnection(url.removeprefix("http://"))
            source.connect()
        for _ in range(count):
            data = os.urandom(size)
            digest = "sha256:" + hashlib.sha256(data).hexdigest()
            source.request("POST", f"/v2/bench/many/blobs/uploads/?digest={digest}", data)
            answer = source.getresponse()
            answer.read()
            if answer.status != 201:
                raise RuntimeError(f"a push was answered {answer.status}")
            urls.append(f"/v2/bench/many/blobs/{digest}")
        source.close()
        return urls

    def take_all(self, nodes, urls):
        """Each node's host asks it for all of them."""
        curls = []
        for node in nodes:
            path = self.rig.path(f"{node.label}.urls")
            with open(path, "w") as f:
                f.writelines(f'url = "{node.url}{url}"\noutput = "/dev/null"\n' for url in urls)
            with rig.inside(node.ns):
                curls.append(subprocess.Popen(["curl", "--no-progress-meter", "-fZ", "--parallel-max", "20", "-K", path],
                                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL))
        if codes := {curl.wait(1800) for curl in curls} - {0}:
            raise RuntimeError(f"curl ended with {codes}")

    def fastreg(self, flags=()):
        """A node on every host, joined; the first is the source's."""
        return self._joined(0, flags)

    def mirrors(self, flags=()):
        """A docker-registry at the source, and a node on every other host that mirrors it: its address and the nodes."""
        url = self.rig.docker_registry(self.hosts[0], self.address(0), log_requests=True)
        return url, self._joined(1, ["--upstream-url", url, *flags])

    def asked_of_registry(self, blob):
        """How many GETs of it the source's docker-registry has answered."""
        with open(self.rig.path("registry.log")) as f:
            return len(re.findall(rf'"GET /v2/\S*/blobs/{blob.digest}\S* HTTP/1.1" 20\d \d+', f.read()))

    def _joined(self, first, flags):
        nodes, flags = [], ["--io-threads", str(self.io_threads), *flags]
        for number in range(first, len(self.hosts)):
            zone = ["--zone", f"zone{self.zone_of(number)}"] if self.zone_link else []
            nodes.append(self.rig.node(f"n{number}", self.hosts[number], self.address(number), flags=flags + zone,
                                       join=nodes[0] if nodes else None))
        for node in nodes:
            node.sees(len(nodes))
        return nodes


def simulated(nodes, size, speed, seed, conditions=()):
    """What bench/spread.cc says of so many nodes with links of `speed` bytes a second."""
    return rig.simulate("spread", nodes, size, int(speed), 500, seed, *conditions)


def wanted_by_all(nodes, blobs):
    """For pull_everywhere(): each of these nodes is asked for all of them."""
    return [[blob._replace(url=f"{node.url}/v2/{REPOSITORY}/blobs/{blob.digest}") for blob in blobs] for node in nodes]


def note_if_void(report, kind):
    """Of the runs whose share of the processors was added as "KIND: processors in use"."""
    if report.median(f"{kind}: processors in use") > BUSY:
        report.note(f"{kind}: void, the processors were busy for more than {BUSY:.0%} of the time")
    elif void := sum(busy > BUSY for busy in report.runs(f"{kind}: processors in use")):
        report.note(f"{kind}: {void} of its runs kept the processors busier than {BUSY:.0%}, and are in the figures all the same")


def in_background(job):
    thread = threading.Thread(target=job, daemon=True)
    thread.start()
    return thread


def processors(before=None):
    """The counters of /proc/stat; with `before` the share of the time since then that the processors were in use."""
    with open("/proc/stat") as f:
        times = [int(word) for word in f.readline().split()[1:9]]
    now = (sum(times), times[3] + times[4])
    return now if before is None else 1 - (now[1] - before[1]) / max(1, now[0] - before[0])


def share_in_use(clients, seconds):
    """Of so long a run, the share in which any client was reading: the gaps between them would hide busy processors."""
    used = until = 0
    for begin, end in sorted((one.begin, one.end or seconds) for one in clients if one.begin is not None):
        used += max(0, end - max(begin, until))
        until = max(until, end)
    return min(1, used / seconds)


def quantile(values, share):
    values = sorted(values)
    return values[min(len(values) - 1, int(share * len(values)))]
