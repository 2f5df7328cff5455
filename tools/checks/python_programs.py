"""Runs the Python tests of a folder, and counts what they printed."""
import concurrent.futures
import glob
import os
import re
import sys
import time

from . import tree
from .runner import OutOfTime

LAST_LINES = 2


def python_tests(runner, tally, folder, env=None, at_once=1, without=(), beside=(), first=()):
    """Every tests/<folder>/test_*.py, a program that ends with 'N passed, N failed'; `at_once` of them at a time. `env`
    may be a function of the path; `without` names files. So does `beside`: those run one by one beside the others;
    and `first`: those begin before the others."""
    files = sorted(path for path in glob.glob(f"{tree.ROOT}/tests/{folder}/test_*.py")
                   if os.path.basename(path) not in without)
    files.sort(key=lambda path: os.path.basename(path) not in first)
    if not files:
        tally.bad(f"tests/{folder} holds no test")

    def run(path):
        start = time.monotonic()
        try:
            return *runner.run([sys.executable, path], env(path) if callable(env) else env), time.monotonic() - start
        except OutOfTime as late:
            return late

    late = None
    pool, side = concurrent.futures.ThreadPoolExecutor(at_once), concurrent.futures.ThreadPoolExecutor(1)
    try:
        begun = [(side if os.path.basename(path) in beside else pool).submit(run, path) for path in files]
        for path, answer in zip(files, map(concurrent.futures.Future.result, begun)):
            if isinstance(answer, OutOfTime):
                late = answer
            else:
                count_python(tally, os.path.relpath(path, tree.ROOT), *answer)
    finally:
        for lane in (pool, side):
            lane.shutdown(wait=False, cancel_futures=True)  # when interrupted, neither begins another file
        for lane in (pool, side):
            lane.shutdown()
    if late:
        raise late


def failures(output):
    """[(case, the exception that ended it)] of what a python test printed: a log may keep the closing lines alone.
    Of an exception with many lines the first and the last ones: it may quote a program, which ends with its error."""
    found, said = [], []
    for line in filter(None, map(str.strip, output.splitlines())):
        if end := re.match(r"FAILED ([^(]+)", line):
            found.append((end[1].strip(), " ... ".join(f"{one:.400}" for one in said[:1] + said[1:][-LAST_LINES:])))
            said = []
        elif re.match(r"[\w.]*(Failure|Error|Expired|Exception)\b.*:", line):
            said = [line]
        elif said:
            said.append(line)
    return found


def count_python(tally, name, code, output, took):
    found = re.findall(r"^(\d+) passed, (\d+) failed$", output, re.M)
    for reason in re.findall(r"^SKIPPED (.*)$", output, re.M):
        tally.skipped.append(f"{name}: {reason}")
    if not found:
        tally.bad(f"{name}: no closing line (exit {code})")
        return
    passed, failed = int(found[-1][0]), int(found[-1][1])
    print(f"   {name}: {passed} passed, {failed} failed in {took:.0f} s", flush=True)
    tally.ok(passed)
    cases = [(float(took), case) for case, took in re.findall(r"^(?:\w+: )?ok\s+(\S+) \(([\d.]+) s\)", output, re.M)]
    if slow := [f"{case} {took:.0f} s" for took, case in sorted(cases, reverse=True)[:3] if took >= 30]:
        print(f"      the longest: {', '.join(slow)}", flush=True)
    for case, before in failures(output) or [("?", "")] * failed:
        tally.bad(f"{name} {case}" + (f": {before}" if before else ""))
    if passed + failed == 0:
        tally.bad(f"{name}: ran no test (exit {code})")
    elif code != 0 and failed == 0:
        tally.bad(f"{name}: exit {code}")
