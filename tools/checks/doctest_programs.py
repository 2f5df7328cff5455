"""Finds the C++ test programs of a build, runs them, and counts what doctest printed."""
import json
import os
import re

from . import tree
from .runner import FULL


def count_doctest(tally, name, code, output, filtered=False):
    found = re.search(r"test cases:\s+(\d+) \|\s+(\d+) passed \|\s+(\d+) failed \|\s+(\d+) skipped", output)
    if not found or int(found[1]) == 0:
        tally.bad(f"{name}: ran no test case (exit {code})")
        return
    tally.ok(int(found[2]))
    for _ in range(int(found[3])):
        tally.bad(name)
    if code != 0 and int(found[3]) == 0:
        tally.bad(f"{name}: exit {code}")
    if int(found[4]) > 0 and not filtered:
        tally.skipped.append(f"{name}: {found[4]} test cases")


def doctests(runner, tally, jobs, under=()):
    """Runs test programs, each (program, env, arguments), side by side; what they printed."""
    answers = runner.run_all([([*under, program, "--duration", *args], env) for program, env, args in jobs])
    for (program, _, args), (code, output) in zip(jobs, answers):
        count_doctest(tally, os.path.relpath(program, tree.ROOT), code, output, filtered=bool(args))
    printed = "".join(output for _, output in answers)
    stories = sorted(((float(took), story) for took, story in re.findall(r"^(\d+\.\d+) s: (.*)", printed, re.M)))
    for took, story in reversed(stories[-5:]):
        if took >= 20:
            print(f"      {took:3.0f} s: {story:.100}", flush=True)
    return printed


def programs(kind, suite):
    """The test programs of a suite as the build knows them, whether they are there or not."""
    with open(f"{tree.ROOT}/build/{kind}/meson-info/intro-tests.json") as f:
        tests = json.load(f)
    return sorted(test["cmd"][0] for test in tests
                  if any(s.split(":")[-1] == suite for s in test["suite"])
                  and test["cmd"][0].startswith(f"{tree.ROOT}/build/"))


def room_jobs(tally, kind, rooms, env=None):
    known = programs(kind, "unit")
    jobs = []
    for room in rooms:
        mine = [p for p in known if os.path.basename(os.path.dirname(p)) == room]
        if not mine:
            tally.bad(f"the room {room} has no test program")
        jobs += [(program, env, []) for program in mine]
    return jobs


def sim_jobs(kind, seeds, shards, env=None, without=()):
    """The simulator's stories but for those named in `without`; then its seeds in shards, so that they use every
    core."""
    [program] = [p for p in programs(kind, "sim") if os.path.basename(p) == "sim_test"]
    campaign, share = "meshes keep their promises*", seeds // shards
    jobs = [(program, {**(env or {}), "FR_SEEDS": str(share), "FR_FIRST": str(1 + i * share)},
             [f"-tc={campaign}"]) for i in range(shards)]
    rare = {"FR_RARE": "1"} if FULL else {}
    return [(program, {**(env or {}), **rare, "FR_SEEDS": str(seeds)}, ["-tce=" + ",".join([campaign, *without])]),
            *jobs]
