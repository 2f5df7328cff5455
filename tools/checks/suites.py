"""The suites, each a function of a Runner and a Tally, and at the end their table: order, budgets, needs."""
import concurrent.futures
import glob
import os
import re
import time

from . import tree
from .builds import BUILD_BUDGET, IDLE, ahead, build, make_base_image
from .doctest_programs import doctests, programs, room_jobs, sim_jobs
from .python_programs import python_tests
from .runner import BRIEF, FULL, OutOfTime, Runner, Tally, tail

FUZZ_INPUTS_MIN = 500  # of a parser, in its seconds
# Those whose tests take longest come first.
ROOMS = ["repo", "transfer", "node", "store", "transport", "directory", "gossip", "cli", "base", "wire", "config",
         "access", "http", "registry", "tls", "uv", "upstream"]


def every_source_is_built(tally):
    """A test that no meson.build names would pass by never running."""
    with open(f"{tree.ROOT}/build/tests/build.ninja") as f:
        known = set(re.findall(r"\S+-unity\d+\.cpp(?=\s)", f.read()))  # each is a room as one file
    built = set()
    for path in known:
        with open(f"{tree.ROOT}/build/tests/{path}") as f:
            built |= {os.path.normpath(os.path.join(tree.ROOT, "build/tests", os.path.dirname(path), source))
                      for source in re.findall(r'^#include["<](.*)[">]$', f.read(), re.M)}
    for path in sorted(glob.glob(f"{tree.ROOT}/src/**/*.cc", recursive=True) +
                       glob.glob(f"{tree.ROOT}/tests/**/*.cc", recursive=True)):
        if path not in built:
            tally.bad(f"no meson.build names {os.path.relpath(path, tree.ROOT)}")
    tally.ok()


def power_cuts(runner, tally, kind):
    """R2: the shipped store on the disk in memory, and no acknowledged push lost; the seeds are printed."""
    [program] = programs(kind, "power")
    cuts, shards = (10_000 if FULL else 400), 4
    share = cuts // shards
    # A disk lives through ten cuts.
    jobs = [([program, str(1 + i * share // 10), str(share)], None) for i in range(shards)]
    for i, (code, output) in enumerate(runner.run_all(jobs)):
        print(tail(output))
        tally.ok() if code == 0 else tally.bad(f"power_campaign {1 + i * share // 10} {share}: exit {code}")


def replays(runner, tally):
    """Every input that is kept of a fuzzer, once more; this needs no clang."""
    found = programs("tests", "fuzz")
    if not found:
        tally.bad("no program replays a corpus")
    names = [os.path.basename(program).removesuffix("_replay") for program in found]
    jobs = [([program, f"{tree.ROOT}/tests/fuzz/corpus/{name}"], None) for program, name in zip(found, names)]
    for name, (code, output) in zip(names, runner.run_all(jobs)):
        passed = code == 0 and re.search(r"^[1-9]\d* inputs passed$", output, re.M)
        tally.ok() if passed else tally.bad(f"{name}_replay: exit {code}, {tail(output, 1)}")


def unit(runner, tally):
    build(runner, "tests")
    doctests(runner, tally, room_jobs(tally, "tests", ROOMS))
    power_cuts(runner, tally, "tests")
    replays(runner, tally)
    every_source_is_built(tally)
    if FULL:
        build(runner, "dev")  # each file stands alone
    for command in (["./tools/check-sources"], ["./tools/check-sources", "--self-test"],
                    ["./tools/check-docs"], ["./tools/check-docs", "--self-test"],
                    ["./tools/check-why"], ["./tools/check-why", "--self-test"], ["./tools/check", "--self-test"]):
        code, _ = runner.run(command)
        tally.ok() if code == 0 else tally.bad(" ".join(command))


def simulate(runner, tally, under=()):
    figures = [(p, {}, []) for p in programs("tests", "sim") if os.path.basename(p) != "sim_test"]
    env = {"LD_PRELOAD": "libtcmalloc_minimal.so.4"}  # saves a seventh of the time
    if BRIEF:
        jobs = sim_jobs("tests", 250, 1, env, without=["each planted defect is caught by a seed"])
    else:
        jobs = sim_jobs("tests", 10000 if FULL else 1000, 4, env)
    printed = doctests(runner, tally, jobs + figures, under)
    # A shard alone may lack one.
    for what in ["nodes.3-18", "nodes.19-29", "nodes.30-40", "nodes.41-50"] + ([] if BRIEF else ["lie.links_withheld"]):
        times = sum(map(int, re.findall(r"^ *(\d+) %s$" % re.escape(what), printed, re.M)))
        tally.ok() if times > 0 else tally.bad(f"no run of the simulator had {what}")


class EarlySim:
    """The simulator in the idle class, begun beside the integration tests, which leave it about one processor."""

    def __init__(self):
        self.budget = 0  # of both suites, when both are to run
        self.tally = Tally()
        self.done = None

    def begin(self, runner):
        if self.budget:
            build(runner, "tests")
            self.done = concurrent.futures.ThreadPoolExecutor(1).submit(simulate, Runner(self.budget), self.tally, IDLE)


early_sim = EarlySim()


def sim(runner, tally):
    if not early_sim.done:
        build(runner, "tests")
        return simulate(runner, tally)
    early_sim.done.result()
    tally.passed, tally.failed, tally.skipped = early_sim.tally.passed, early_sim.tally.failed, early_sim.tally.skipped
    if time.monotonic() > runner.end:
        raise OutOfTime("the simulator")


def rdma(runner, tally):
    build(runner, "tests")
    if not BRIEF:
        make_base_image(runner)
    start = time.monotonic()
    code, output = Runner(BUILD_BUDGET).run(["./tools/rdma-vm", "--", "true"])  # makes the VM where there is none
    runner.end += time.monotonic() - start
    if code != 0:
        raise RuntimeError(f"tools/rdma-vm does not start: {tail(output)}")
    python_tests(runner, tally, "rdma", {"FR_BRIEF": "1" if BRIEF else ""},
                 without=["test_image.py", "test_vm.py"] if BRIEF else [])


def fuzz(runner, tally):
    build(runner, "fuzz")
    names = sorted(os.path.basename(path).removesuffix("_fuzz.cc")
                   for path in glob.glob(f"{tree.ROOT}/tests/fuzz/*_fuzz.cc"))
    if not names:
        tally.bad("tests/fuzz holds no target")
    runs = 1_000_000 if FULL else 30_000
    jobs = []
    for name in names:
        corpus = f"{tree.ROOT}/tests/fuzz/corpus/{name}"
        if not glob.glob(f"{corpus}/*"):
            tally.bad(f"{name} has no seeds in tests/fuzz/corpus")
        found = f"{tree.ROOT}/build/fuzz/found-{name}"
        os.makedirs(found, exist_ok=True)
        jobs.append(([f"{tree.ROOT}/build/fuzz/tests/fuzz/{name}_fuzz", found, corpus, f"-runs={runs}",
                      "-timeout=10", "-rss_limit_mb=2048", f"-artifact_prefix={found}-",
                      "-max_total_time=" + ("0" if FULL else "8"), "-verbosity=0", "-print_final_stats=1"], None))
    fewest = []
    for name, (code, output) in zip(names, runner.run_all(jobs)):
        tried = re.search(r"number_of_executed_units: *(\d+)", output)
        few = tried is None or int(tried[1]) < FUZZ_INPUTS_MIN
        if code != 0:
            tally.bad(f"{name}_fuzz: exit {code}")
        elif few:
            tally.bad(f"{name}_fuzz: {tried[1] if tried else 'no'} inputs, fewer than {FUZZ_INPUTS_MIN}")
        else:
            tally.ok()
            fewest.append((int(tried[1]), name))
    print("   fewest inputs: " + ", ".join(f"{name} {count:,}" for count, name in sorted(fewest)[:3]), flush=True)


# Tests whose nodes have a real disk under them. For the others it is slow: to delete the 512 folders of a store that is
# used no more takes longer than most cases.
ON_DISK = {"test_kills.py", "test_crash.py", "test_faults.py"}
# Long, and with a fifth of a processor at most.
WAITING = {"test_cuts.py", "test_dns_seeds.py", "test_gc.py", "test_mirror.py", "test_owners_lost.py", "test_preheat.py"}
LONGEST = {"test_mesh_rig.py"}  # twelve minutes: begun in its turn, it ended minutes after all others


def in_memory():
    """Where there is room for it: containers often have 64 MiB."""
    room = os.statvfs("/dev/shm") if os.path.isdir("/dev/shm") else None
    return {"TMPDIR": "/dev/shm"} if room and room.f_bavail * room.f_frsize >= 6 << 30 else {}


def integration(runner, tally):
    build(runner, "release")
    early_sim.begin(runner)

    def env(path):
        return {"FASTREG": f"{tree.ROOT}/build/release/fastreg", **({"FR_KILLS": "1000"} if FULL else {}),
                **({} if os.path.basename(path) in ON_DISK else in_memory())}
    # Two at a time: nodes wait more than they work.
    python_tests(runner, tally, "integration", env, at_once=2, beside=WAITING, first=LONGEST)
    code, _ = runner.run(["./tools/demo"])
    tally.ok() if code == 0 else tally.bad("tools/demo")


def clients(runner, tally):
    build(runner, "release")
    python_tests(runner, tally, "clients", {"FASTREG": f"{tree.ROOT}/build/release/fastreg",
                                            **({"FR_FULL": "1"} if FULL else {})}, at_once=2)


def containers(runner, tally):
    build(runner, "release")
    make_base_image(runner)
    python_tests(runner, tally, "containers", {"FASTREG": f"{tree.ROOT}/build/release/fastreg",
                                               **({"FR_FULL": "1"} if FULL else {})})


def bench(runner, tally):
    build(runner, "release")
    build(runner, "bench")
    python_tests(runner, tally, "bench", {"FASTREG": f"{tree.ROOT}/build/release/fastreg",
                                          "BENCH_PROGRAMS": f"{tree.ROOT}/build/bench/bench"})


ASAN = {"ASAN_OPTIONS": "detect_leaks=1:abort_on_error=0:halt_on_error=1",
        "UBSAN_OPTIONS": "halt_on_error=1:print_stacktrace=1"}
ASAN_KIND = "address" if BRIEF else "asan"
TSAN = {"TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1"}


def without_long_stories(jobs):
    """Hours of virtual time and crowds of nodes take a sanitizer a minute each, in code that short stories run, too."""
    print('   stories of the test suite "long" run here with --full only; unit and sim run them always', flush=True)
    return [(program, env, [*args, "-tse=long"]) for program, env, args in jobs]


def asan(runner, tally):
    build(runner, ASAN_KIND)
    ahead.end()  # these programs fill the processors by themselves
    stories, *seeds = sim_jobs(ASAN_KIND, 200 if FULL else 10, 2, ASAN)
    jobs = ([] if BRIEF else [stories]) + seeds + room_jobs(tally, ASAN_KIND, ROOMS, ASAN)
    doctests(runner, tally, jobs if FULL else without_long_stories(jobs))
    python_tests(runner, tally, "sanitized", {**ASAN, "FASTREG": f"{tree.ROOT}/build/{ASAN_KIND}/fastreg"})


def test_files(tally, room, wanted):
    """The patterns of the test files of a room whose text is `wanted`."""
    found = []
    for path in sorted(glob.glob(f"{tree.ROOT}/tests/{room}/**/*_test.cc", recursive=True)):
        with open(path) as f:
            if wanted(f.read()):
                found.append("*/" + os.path.relpath(path, f"{tree.ROOT}/tests"))
    if not found:
        tally.bad(f"tests/{room} has no such test file")
    return found


def tsan(runner, tally):
    build(runner, "tsan")
    # Stories on one thread would take ten minutes here and race with nobody: the store's campaigns, the cores of
    # nodes that hear of each other by calls, RDMA engines that their test turns step by step.
    has_threads = re.compile(r"ThreadedExecutor|std::j?thread").search
    alone = test_files(tally, "node", lambda text: "SilentNet" in text and not re.search(r"LiveNode|std::thread", text))
    stepped = test_files(tally, "transport", lambda text: "RdmaWorld" in text and not has_threads(text))
    timed = "fifty thousand blobs are known well within five seconds"  # which would be the sanitizer's
    filters = {"node_test": ["-sfe=" + ",".join(alone)],
               "store_test": ["-sf=" + ",".join(test_files(tally, "store", has_threads)), f"-tce={timed}"]}
    if not FULL:
        filters["transport_test"] = ["-sfe=" + ",".join(stepped)]
        filters["base_test"] = ["-sf=" + ",".join(test_files(tally, "base", has_threads))]
    jobs = room_jobs(tally, "tsan", ["node", "transport", "base", "uv", "store"], TSAN)  # the longest first
    doctests(runner, tally, [(program, env, filters.get(os.path.basename(program), [])) for program, env, _ in jobs
                             if "/store/" not in program or program.endswith("store_test")])
    python_tests(runner, tally, "sanitized", {**TSAN, "FASTREG": f"{tree.ROOT}/build/tsan/fastreg"})


# name, budget in seconds (ten times that with --full), what runs, in words
SUITES = [
    (unit, 540, "every room's unit tests and the include table"),
    (integration, 1200, "real nodes: bad input, 100 kills, cuts in network namespaces, restarts, and tools/demo"),
    (sim, 1200, "the mesh in virtual time, 1,000 seeds, and the planted mutants"),
    (fuzz, 150, "each parser under libFuzzer with sanitizers"),
    (asan, 840, "unit tests, simulator and a real mesh under AddressSanitizer and UBSan"),
    (tsan, 540, "the threaded rooms and a real mesh under ThreadSanitizer"),
    # Behind the last build: with compilers beside them, however idle their class, these went over their budgets.
    (rdma, 1800, "chunks by RDMA in a VM: Soft-RoCE, Soft-iWARP, two machines on a cable, the image"),
    (clients, 720, "skopeo, buildah, podman, containerd and docker against a three-node mesh"),
    (containers, 300, "both images with a dockerd of its own: the run line, a volume, three nodes by Compose"),
    (bench, 180, "the programs of bench/ build; small simulations, their picture, a crowd at a real node, a void run"),
]

# What --brief does not run (docs/decisions/0041). It is said at the end of every such check.
ALL_OF_IT = "all of it"  # unless the suite is named
LEFT_OUT = {
    sim: "seeds 251 to 1,000, and so the proof that a liar withheld links; the search of seeds for the mutants",
    fuzz: ALL_OF_IT,
    asan: "UBSan; the simulator's stories, which sim runs without a sanitizer",
    tsan: ALL_OF_IT,
    rdma: "the image; two machines on Soft-iWARP; all but six cases of real nodes; 1,800 of 2,000 connections; "
          "the test of a machine that hangs",
    bench: ALL_OF_IT,
}

# The lists of tools/packages that a suite needs besides those of a build, and what is built for it while others run.
PACKAGES = {"integration": ["demo", "mirror", "bench"], "rdma": ["containers"], "clients": ["clients", "mirror"],
            "containers": ["containers"], "fuzz": ["sanitizers"], "asan": ["sanitizers"], "tsan": ["sanitizers"],
            "sim": ["simulator"], "bench": ["bench"]}
KINDS = {"integration": "release", "clients": "release", "containers": "release", "fuzz": "fuzz",
         "asan": ASAN_KIND, "tsan": "tsan"}
