"""Runs suites one after the other, judges their skips, and prints the table and the closing line."""
import resource
import time

from . import tree
from .runner import FULL, OutOfTime, Runner, Tally


def expected_skips():
    with open(f"{tree.ROOT}/tests/expected_skips") as f:
        return [line.split("#")[0].strip() for line in f if line.split("#")[0].strip()]


def processor_time():
    """Seconds of all cores, of everything that ran and was waited for; building is in it."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def run_suites(suites, left_out=()):
    """The exit code: 0 only when something ran and nothing went wrong. `left_out` has, by suite, the words for what
    does not run of it."""
    total, rows = Tally(), []
    for suite, budget, words in suites:
        budget *= 10 if FULL else 1
        print(f"== {suite.__name__}: {words} (budget {budget} s)", flush=True)
        if suite in left_out:
            print(f"   but not {left_out[suite]}", flush=True)
        tally, start, runner = Tally(), time.monotonic(), Runner(budget)
        end, cpu = runner.end, processor_time()
        try:
            suite(runner, tally)
        except OutOfTime as late:
            tally.bad(f"{suite.__name__} is over its budget of {budget} s in: {late}")
        except Exception as error:  # pylint: disable=broad-except
            tally.bad(f"{suite.__name__}: {error!r}")
        if not tally.passed and not tally.failed:
            tally.bad(f"{suite.__name__} ran nothing")
        expected = expected_skips()
        for skip in tally.skipped:
            if not any(skip.startswith(e) for e in expected):
                tally.bad(f"unexpected skip: {skip}")
            else:
                print(f"  skipped {skip}")
        building = runner.end - end  # what a build and an installation took is no part of the budget
        took = time.monotonic() - start - building
        print(f"   {suite.__name__}: {tally.passed} passed, {len(tally.failed)} failed in "
              f"{took:.0f} of {budget} s", flush=True)
        rows.append((suite.__name__, tally.passed, len(tally.failed), len(tally.skipped),
                     f"{took:.0f}", budget, f"{building:.0f}", f"{processor_time() - cpu:.0f}"))
        total.passed += tally.passed
        total.failed += tally.failed
        total.skipped += tally.skipped
    for suite in left_out:
        print(f"not run of {suite.__name__}: {left_out[suite]}")
    for name in total.failed:
        print(f"FAILED {name}")
    for row in [("suite", "passed", "failed", "skipped", "seconds", "budget", "building", "cpu"), *rows]:
        print(f"{row[0]:12}" + "".join(f"{cell:>9}" for cell in row[1:]))
    skipped = f", {len(total.skipped)} skipped" if total.skipped else ""
    print(f"{total.passed} passed, {len(total.failed)} failed{skipped}")
    return 1 if total.failed or not total.passed else 0
