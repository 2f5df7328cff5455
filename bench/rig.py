"""What the benchmarks share: servers in network namespaces of their own, figures, and one way to tell them.

Every figure is a ratio of two things measured in the same run on the same machine; the rounds of the
two are interleaved. Everything a benchmark starts dies with it, also when it is killed.
"""
import argparse
import contextlib
import ctypes
import functools
import glob
import hashlib
import json
import mmap
import os
import platform
import random
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
RESULTS = os.environ.get("BENCH_RESULTS") or os.path.join(ROOT, "bench", "results")
FASTREG = os.path.abspath(os.environ.get("FASTREG", os.path.join(ROOT, "build", "release", "fastreg")))
MIB = 1 << 20
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
PR_SET_PDEATHSIG = 1
CLONE_NEWNET = 0x40000000
ADDR_NO_RANDOMIZE = 0x40000


def say(text=""):
    print(text, flush=True)


def load():
    return round(os.getloadavg()[0], 2)


def whole_number(least):
    """The type of a flag."""
    def number(text):
        if int(text) < least:
            raise argparse.ArgumentTypeError(f"must be {least} or more")
        return int(text)
    return number


def arguments(about, rounds=9, parts=(), **numbers):
    """--rounds and --full, the same for every benchmark, a flag for each of `numbers`, which are the defaults, and
    --parts for one that has some."""
    parser = argparse.ArgumentParser(description=about, formatter_class=argparse.RawDescriptionHelpFormatter)
    if parts:
        parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    for name, default in {"rounds": rounds, **numbers}.items():
        parser.add_argument(f"--{name}", type=whole_number(min(default, 1)), default=default)
    parser.add_argument("--full", action="store_true", help="the full sizes of the target, where they take minutes")
    return parser.parse_args()


def run(*command, ns=None, check=True, **options):
    words = [*(["ip", "netns", "exec", ns] if ns else []), *command]
    done = subprocess.run(words, text=True, capture_output=True, check=False, **options)
    if check and done.returncode != 0:
        raise RuntimeError(f"{' '.join(command[:6])} ... failed ({done.returncode}): {done.stderr.strip()[-400:]}")
    return done.stdout


@functools.cache
def install_packages():
    if subprocess.run(["bash", "-c", ". tools/packages && install_packages $packages_bench"], cwd=ROOT, check=False).returncode != 0:
        raise SystemExit(1)  # it has said why


@functools.cache
def program(name):
    """A C++ program of bench/, built when it is missing or old; or from $BENCH_PROGRAMS."""
    if given := os.environ.get("BENCH_PROGRAMS"):
        return os.path.join(given, name)
    run(os.path.join(ROOT, "tools", "build"), "bench", f"bench/{name}")
    return os.path.join(ROOT, "build", "bench", "bench", name)


def simulate(name, *words):
    """The figures of one run of such a program; its progress goes to our stderr."""
    done = subprocess.run([program(name), *map(str, words)], stdout=subprocess.PIPE, check=False)
    if done.returncode != 0:
        raise SystemExit(f"{name} {' '.join(map(str, words))}: ended with {done.returncode}")
    return json.loads(done.stdout)


def reached(seconds):
    """Of a simulation, which says -1 for never: that misses any target."""
    return 1e9 if seconds < 0 else seconds


@contextlib.contextmanager
def inside(ns):
    """What the calling thread opens inside the block belongs to the namespace."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/self/ns/net") as home, open(f"/run/netns/{ns}") as other:
        if libc.setns(other.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "setns")
        try:
            yield
        finally:
            libc.setns(home.fileno(), CLONE_NEWNET)


def until(question, what, seconds=20.0):
    end = time.monotonic() + seconds
    while not (answer := question()):
        if time.monotonic() > end:
            raise RuntimeError(f"not within {seconds:.0f} s: {what}")
        time.sleep(0.05)
    return answer


def shuffled(names, round_number):
    """ABBA for two; a new order each round for more."""
    names = list(names)
    if len(names) == 2:
        return names if round_number % 4 in (0, 3) else names[::-1]
    random.Random(round_number * 7919 + len(names)).shuffle(names)
    return names


# -- the machine and the program ------------------------------------------------------------------
def machine():
    with open("/proc/cpuinfo") as f:
        models = [line.split(":", 1)[1].strip() for line in f if line.startswith("model name")]
    with open("/proc/meminfo") as f:
        memory = int(f.readline().split()[1]) // 1024
    with open("/proc/sys/net/ipv4/tcp_congestion_control") as f:
        congestion = f.read().strip()
    return {"cores": os.cpu_count(), "cpu": models[0] if models else platform.machine(),
            "memory_mib": memory, "kernel": platform.release(), "congestion_control_default": congestion,
            "congestion_control_here": "reno, in namespaces of the benchmark's own"}


def commit_of(path, binary=None):
    """Of the tree at `path`; "before ..." when the tree is newer than the binary. BENCH_COMMIT says it better."""
    def git(*words):
        return subprocess.run(["git", "-C", path, *words], text=True, capture_output=True, check=False).stdout.strip()
    name = git("rev-parse", "--short=12", "HEAD")
    if name and binary and os.path.getmtime(binary) < int(git("log", "-1", "--format=%ct") or 0):
        name = "before " + name
    changed = git("status", "--porcelain", "--untracked-files=no", "--", ":/", ":!/bench/results", ":!/docs/BENCHMARKS.md")
    return (name + ("+changes" if changed else "")) if name else "unknown"


def commit_of_program():
    """A simulation needs no fastreg, and is of this tree."""
    return commit_of(os.path.dirname(FASTREG), FASTREG) if os.path.exists(FASTREG) else commit_of(ROOT)


class Report:
    """The figures of one benchmark; finish() prints them and writes bench/results/NAME.json, or NAME.PART.json."""

    def __init__(self, target, title, about, part=None):
        script = os.path.basename(sys.argv[0])
        self.name = f"{script}.{part}" if part else script
        self.body = {"name": self.name, "target": target, "title": title, "about": " ".join(about.split()),
                     "command": " ".join(["bench/" + script, *sys.argv[1:]]),
                     "commit": os.environ.get("BENCH_COMMIT") or commit_of_program(), "bench_commit": commit_of(ROOT),
                     "when": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()), "machine": machine(),
                     "load": [], "figures": [], "runs": {}, "units": {}, "notes": []}
        say(f"{self.name}: {title}")
        say(f"  commit {self.body['commit']}, {self.body['when']}, load average {load()}")

    def add(self, key, value, unit):
        self.body["runs"].setdefault(key, []).append(round(value, 6))
        self.body["units"][key] = unit

    def round_done(self):
        self.body["load"].append(load())

    def runs(self, key):
        return self.body["runs"][key]

    def median(self, key):
        return statistics.median(self.runs(key))

    def note(self, text):
        self.body["notes"].append(" ".join(text.split()))

    def figure(self, name, value, target=None, worst=None, unit="", digits=2, text=None):
        """`target` is ("<=" or ">=", number), or nothing for a figure that is only told."""
        met = None if target is None else (value <= target[1] if target[0] == "<=" else value >= target[1])
        self.body["figures"].append({
            "name": name, "value": round(value, 4), "worst": None if worst is None else round(worst, 4),
            "unit": unit, "digits": digits, "target": None if target is None else f"{target[0]} {target[1]:g}",
            "met": met, "text": " ".join((text or "").split())})

    def ratio(self, name, top, bottom, target=None, text=None):
        """Ratio of the medians; the worst is the worst of the rounds' own ratios."""
        pairs = [a / b for a, b in zip(self.runs(top), self.runs(bottom))]
        worst = min(pairs) if self.body["units"][top].endswith("/s") else max(pairs)
        self.figure(name, self.median(top) / self.median(bottom), target, worst, text=text)

    def finish(self):
        for key, values in self.body["runs"].items():
            unit = self.body["units"][key]
            worst = min(values) if unit.endswith("/s") else max(values)
            shown = " ".join(f"{v:.4g}" for v in values[:24]) + (" ..." if len(values) > 24 else "")
            say(f"  {key}: median {statistics.median(values):.4g} {unit}, worst {worst:.4g}, "
                f"{len(values)} runs: {shown}")
        say(f"  load average at each round: {' '.join(str(v) for v in self.body['load'])}")
        for f in self.body["figures"]:
            say("  " + line_of(f))
        for note in self.body["notes"]:
            say(f"  note: {note}")
        os.makedirs(RESULTS, exist_ok=True)
        with open(os.path.join(RESULTS, self.name + ".json"), "w") as f:
            json.dump(self.body, f, indent=1)
            f.write("\n")


def line_of(f):
    number = f"{f['value']:.{f['digits']}f}{' ' + f['unit'] if f['unit'] else ''}"
    verdict = {True: "met", False: "MISSED", None: ""}[f["met"]]
    worst = "" if f["worst"] is None else f" (worst {f['worst']:.{f['digits']}f})"
    return f"{f['name']}: {number}{worst}" + (f", target {f['target']} {f['unit']}".rstrip() + f": {verdict}"
                                             if f["target"] else "")


# -- processes, namespaces and servers ------------------------------------------------------------
def die_with_parent(by=signal.SIGTERM):
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, by)


def _as_server():
    """All at the same addresses, where the kernel lets us: dozens share the branch predictor of a processor, and each
    would have one of its own in a cluster (docs/decisions/0062)."""
    die_with_parent(signal.SIGKILL)  # it may be stopped
    ctypes.CDLL(None).personality(ADDR_NO_RANDOMIZE)


class Rig:
    """`with Rig("name") as rig:` a work directory, namespaces and servers, all gone at the end."""

    def __init__(self):
        if os.geteuid() != 0:
            raise SystemExit("the benchmarks need root: network namespaces and traffic shaping")
        if not os.access(FASTREG, os.X_OK):
            raise SystemExit("no build/release/fastreg: run tools/build first, or set FASTREG")
        install_packages()
        self.processes, self.namespaces, self.handlers = [], [], {}
        self.root = tempfile.mkdtemp(prefix=f"fastreg-bench-{os.getpid()}-")
        self.fast = tempfile.mkdtemp(prefix=f"fastreg-bench-{os.getpid()}-", dir="/dev/shm")  # bodies

    def __enter__(self):
        self.handlers = {sig: signal.signal(sig, lambda number, _: sys.exit(128 + number))
                         for sig in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)}
        try:
            _remove_what_killed_runs_left()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for sig in self.handlers:
            signal.signal(sig, signal.SIG_IGN)
        for process in self.processes:
            if process.poll() is None:
                process.terminate()
        for process in self.processes:
            try:
                process.wait(4)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        for name in self.namespaces:
            _remove_namespace(name)
        _remove_folder(self.root)
        _remove_folder(self.fast)
        for sig, handler in self.handlers.items():
            signal.signal(sig, handler)

    def path(self, *parts):
        return os.path.join(self.root, *parts)

    def namespace(self, label):
        """A network namespace with only a loopback, where TCP speaks reno."""
        name = f"frb-{os.getpid()}-{label}"
        self.namespaces.append(name)
        run("ip", "netns", "add", name)
        run("ip", "link", "set", "lo", "up", ns=name)
        run("sysctl", "-qw", "net.ipv4.tcp_congestion_control=reno", ns=name)
        return name

    def wire(self, left, right, mbit=None):
        """A veth pair 10.99.0.1 - 10.99.0.2, shaped to `mbit` both ways; no offloads: TBF counts real packets."""
        pid = os.getpid()
        run("ip", "link", "add", f"fl{pid}", "netns", left, "type", "veth", "peer", "name", f"fr{pid}", "netns", right)
        for ns, device, address in ((left, f"fl{pid}", "10.99.0.1/24"), (right, f"fr{pid}", "10.99.0.2/24")):
            run("ip", "addr", "add", address, "dev", device, ns=ns)
            run("ip", "link", "set", device, "up", ns=ns)
            self.shape(ns, device, mbit)
        return f"fl{pid}", f"fr{pid}"

    def shape(self, ns, device, mbit):
        state = "off" if mbit else "on"
        run("ethtool", "-K", device, "tso", state, "gso", state, "gro", state, ns=ns)
        run("tc", "qdisc", "del", "dev", device, "root", ns=ns, check=False)
        if mbit:
            run("tc", "qdisc", "add", "dev", device, "root", "tbf", "rate", f"{mbit}mbit",
                "burst", "64kb", "latency", "50ms", ns=ns)

    def spawn(self, *command, ns=None, log=None):
        words = [*(["ip", "netns", "exec", ns] if ns else []), *command]
        with open(log or os.devnull, "a") as out:
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                                       preexec_fn=_as_server)
        self.processes.append(process)
        return process

    def node(self, label, ns=None, address="127.0.0.1", flags=(), join=None):
        return Node(self, label, ns, address, flags, join)

    def docker_registry(self, ns, address="127.0.0.1", port=5999, log_requests=False, mirror_of=None):
        config = self.path(f"registry{address}-{port}.yml")
        with open(config, "w") as f:
            json.dump({"version": 0.1, "log": {"level": "error", "accesslog": {"disabled": not log_requests}},
                       "storage": {"filesystem": {"rootdirectory": self.path(f"registry{address}-{port}")},
                                   "delete": {"enabled": True}},
                       "http": {"addr": f"{address}:{port}", "secret": "bench"},
                       **({"proxy": {"remoteurl": mirror_of}} if mirror_of else {})}, f)
        self.spawn("docker-registry", "serve", config, ns=ns, log=self.path("registry.log"))
        url = f"http://{address}:{port}"
        until(lambda: reachable(url + "/v2/", ns), "docker-registry answers")
        return url

    def nginx(self, ns, folder, address="127.0.0.1", port=5998):
        os.makedirs(self.path("nginx"), exist_ok=True)
        config = self.path("nginx.conf")
        with open(config, "w") as f:
            f.write(f"""daemon off; user root; worker_processes auto; pid {self.path('nginx')}/pid;
error_log {self.path('nginx')}/error.log;
events {{}}
http {{
  sendfile on; access_log off; keepalive_requests 100000000;
  default_type application/octet-stream;
  client_body_temp_path {self.path('nginx')}; proxy_temp_path {self.path('nginx')};
  fastcgi_temp_path {self.path('nginx')}; uwsgi_temp_path {self.path('nginx')}; scgi_temp_path {self.path('nginx')};
  server {{ listen {address}:{port}; root {folder}; }}
}}
""")
        for parent in (self.root, folder):
            os.chmod(parent, 0o755)
        self.spawn("nginx", "-p", self.path("nginx"), "-c", config, "-e", self.path("nginx", "error.log"), ns=ns)
        url = f"http://{address}:{port}"
        until(lambda: reachable(url + "/", ns), "nginx answers")
        return url


def _remove_namespace(name):
    for pid in run("ip", "netns", "pids", name, check=False).split():
        try:
            os.kill(int(pid), signal.SIGKILL)
        except OSError:
            pass
    run("ip", "netns", "del", name, check=False)


def _remove_folder(path):
    with open("/proc/mounts") as f:
        for place in [line.split()[1] for line in f if line.split()[1].startswith(path + "/")]:
            run("umount", "-l", place, check=False)
    shutil.rmtree(path, ignore_errors=True)


def _remove_what_killed_runs_left():
    for line in run("ip", "netns", "list", check=False).splitlines():
        name = (line.split() or [""])[0]
        if name.startswith("frb-") and not os.path.exists(f"/proc/{name.split('-')[1]}"):
            _remove_namespace(name)
    for folder in {tempfile.gettempdir(), "/dev/shm"}:
        for path in glob.glob(f"{folder}/fastreg-bench-*-*"):
            if not os.path.exists(f"/proc/{os.path.basename(path).split('-')[2]}"):
                _remove_folder(path)


def reachable(url, ns):
    code = run("curl", "-s", "-o", "/dev/null", "-m", "2", "-w", "%{http_code}", url, ns=ns, check=False)
    return code not in ("", "000")


class Node:
    """A FastReg node that keeps one copy of what is pushed to it, unless the flags say otherwise."""

    def __init__(self, rig, label, ns, address, flags, join):
        self.rig, self.label, self.ns, self.address, self.flags = rig, label, ns, address, list(flags)
        self.dir = rig.path(label)
        self.join = join
        self.transfer_listen = f"{address}:0"
        self.process = None
        self.start()

    def start(self):
        ready_file = os.path.join(self.dir, "ready.json")
        if os.path.exists(ready_file):
            os.unlink(ready_file)
        key = ["--join", self.join.ready["gossip"], "--cluster-key-file",
               os.path.join(self.join.dir, "cluster.key")] if self.join else []
        self.process = self.rig.spawn(
            FASTREG, "serve", "--data-dir", self.dir, "--name", self.label, "--advertise-addr", self.address,
            "--http-listen", f"{self.address}:0", "--gossip-listen", f"{self.address}:0",
            "--transfer-listen", self.transfer_listen, "--replicas", "1", "--remote-writes", "allow",
            "--log-level", "warn", *key, *self.flags, ns=self.ns, log=self.rig.path(self.label + ".log"))
        until(lambda: os.path.exists(ready_file) or self.process.poll() is not None, f"{self.label} is ready")
        if self.process.poll() is not None:
            with open(self.rig.path(self.label + ".log")) as f:
                raise RuntimeError(f"{self.label} did not start: {f.read()[-600:]}")
        with open(ready_file) as f:
            self.ready = json.load(f)
        self.url = "http://" + self.ready["http"]

    def stop(self):
        self.process.terminate()
        self.process.wait(40)

    def leave(self):
        run(FASTREG, "leave", "--data-dir", self.dir, check=False)
        self.process.wait(60)

    @property
    def pid(self):
        return self.process.pid

    def status(self):
        return json.loads(run(FASTREG, "status", "--json", "--data-dir", self.dir))

    def peers(self):
        return json.loads(run(FASTREG, "peers", "--json", "--data-dir", self.dir))

    def metric(self, name):
        page = run("curl", "-sSf", "--unix-socket", self.ready["admin"], "http://node/metrics")
        return next(float(line.split()[1]) for line in page.splitlines() if line.startswith(name + " "))

    def blob(self, digest):
        return json.loads(run(FASTREG, "blob", digest, "--json", "--data-dir", self.dir))

    def owners(self, repository):
        """Labels of the nodes that own its rows."""
        said = run(FASTREG, "why", f"{repository}:none", "--json", "--data-dir", self.dir, check=False)
        return next([name.split()[0] for name in cause["owners"]] for cause in json.loads(said) if "owners" in cause)

    def sees(self, count):
        until(lambda: self.status()["members"]["alive"] == count, f"{self.label} sees {count} members")

    def from_peers(self):
        into = self.status()["bytes"]["in"]["peer"]
        return into["tcp"] + into["rdma"]

    def cpu(self):
        """Seconds of processor time so far, user and system, all threads."""
        total = 0
        for path in glob.glob(f"/proc/{self.pid}/task/*/schedstat"):
            with open(path) as f:
                total += int(f.read().split()[0])
        return total / 1e9


# -- bytes ----------------------------------------------------------------------------------------
def random_file(path, size):
    """New random bytes; returns their digest."""
    digest = hashlib.sha256()
    with open(path, "wb") as f:
        for begin in range(0, size, MIB):
            piece = os.urandom(min(MIB, size - begin))
            digest.update(piece)
            f.write(piece)
    return "sha256:" + digest.hexdigest()


def recycle_pages(folder, size, lasting=False):
    """Writes a file and frees its pages: what is written next gets these, not ones fresh from the host.

    A virtual machine's first touch of a page costs more than all that is measured; without this the
    runs tell who was given fresh pages. A guest with free page reporting gives every free 2 MiB back to its host
    within seconds; `lasting`, for a tmpfs, prevents that by keeping one page in 64 until the next call.
    """
    piece = bytes(64 * mmap.PAGESIZE)
    starts = range(0, size + size // 32, len(piece))
    with open(os.path.join(folder, "pages"), "w+b", buffering=0) as f:
        for _ in starts:
            f.write(piece)
        if not lasting:
            os.unlink(f.name)
            return
        with mmap.mmap(f.fileno(), 0) as pages:
            for start in starts:
                pages.madvise(mmap.MADV_REMOVE, start + mmap.PAGESIZE, len(piece) - mmap.PAGESIZE)


def digest_of_file(path):
    with open(path, "rb") as f:
        return "sha256:" + _hash_of(f)


def _hash_of(f):
    digest = hashlib.sha256()
    while piece := f.read(4 * MIB):
        digest.update(piece)
    return digest.hexdigest()


def push(url, repo, path, digest, ns=None):
    head = run("curl", "-sS", "-f", "-X", "POST", "-D", "-", "-o", "/dev/null", f"{url}/v2/{repo}/blobs/uploads/", ns=ns)
    place = next(line.split(":", 1)[1].strip() for line in head.splitlines() if line.lower().startswith("location:"))
    if place.startswith("/"):
        place = url + place
    place += ("&" if "?" in place else "?") + "digest=" + digest
    said = run("curl", "-sS", "-T", path, "-H", "Content-Type: application/octet-stream",
               "-H", "Expect:", "-w", "%{http_code}", place, ns=ns)
    if not said.endswith("201"):
        raise RuntimeError(f"push of {digest} answered {said[-3:]}: {said[:-3]}")


def push_manifest(rig, url, repo, tag, layers, ns=None):
    """A manifest of layers [(digest, size)] that are there already; returns its digest."""
    config = rig.path("config.json")
    with open(config, "w") as f:
        f.write("{}")
    config_digest = digest_of_file(config)
    push(url, repo, config, config_digest, ns)
    text = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST,
                       "config": {"mediaType": "application/vnd.oci.image.config.v1+json",
                                  "digest": config_digest, "size": 2},
                       "layers": [{"mediaType": "application/vnd.oci.image.layer.v1.tar", "digest": d, "size": s}
                                  for d, s in layers]}, indent=1)
    path = rig.path("manifest.json")
    with open(path, "w") as f:
        f.write(text)
    code = run("curl", "-sS", "-T", path, "-H", "Content-Type: " + MANIFEST, "-H", "Expect:", "-o", "/dev/null",
               "-w", "%{http_code}", f"{url}/v2/{repo}/manifests/{tag}", ns=ns)
    if code != "201":
        raise RuntimeError(f"push of manifest {tag} to {url} answered {code}")
    return "sha256:" + hashlib.sha256(text.encode()).hexdigest()


def pull(url, size, ns=None, to="/dev/null"):
    """One curl: (seconds to the first byte, seconds to the last)."""
    words = run("curl", "-sS", "-f", "-o", to, "-w", "%{time_starttransfer} %{time_total} %{size_download}", url,
                ns=ns).split()
    if int(words[2]) != size:
        raise RuntimeError(f"{url} gave {words[2]} bytes instead of {size}")
    return float(words[0]), float(words[1])


def pull_many(urls, size, ns=None):
    """One curl a URL, all at once; seconds from the first start to the last end."""
    script = "for u in \"$@\"; do curl -sS -f -o /dev/null -w '%{size_download}\\n' \"$u\" & done; wait"
    start = time.monotonic()
    done = run("bash", "-c", script, "curls", *urls, ns=ns)
    seconds = time.monotonic() - start
    if done.split() != [str(size)] * len(urls):
        raise RuntimeError(f"a pull was short: {done.split()}")
    return seconds


def check_pull(rig, url, digest, ns=None):
    """Pulls once, not measured, and compares the hash of the bytes."""
    path = os.path.join(rig.fast, "checked")
    run("curl", "-sS", "-f", "-o", path, url, ns=ns)
    found = digest_of_file(path)
    os.unlink(path)
    if found != digest:
        raise RuntimeError(f"{url} gave bytes of {found}")


class MemoryWatch:
    """The highest RssAnon + RssShmem of a process, read every 50 ms."""

    def __init__(self, pid):
        self.pid, self.highest, self.samples, self._stop = pid, 0, 0, threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._thread.join()

    def _watch(self):
        while not self._stop.wait(0.05):
            self.highest = max(self.highest, rss(self.pid))
            self.samples += 1


def rss(pid):
    """RssAnon + RssShmem in MiB."""
    with open(f"/proc/{pid}/status") as f:
        kib = [int(line.split()[1]) for line in f if line.startswith(("RssAnon:", "RssShmem:"))]
    return sum(kib) / 1024


def check_pull_of_manifest(url, digest, ns=None):
    """Pulls once, not measured, and compares the hash of the bytes."""
    text = run("curl", "-sS", "-f", "-H", "Accept: " + MANIFEST, url, ns=ns)
    if "sha256:" + hashlib.sha256(text.encode()).hexdigest() != digest:
        raise RuntimeError(f"{url} gave another manifest")
