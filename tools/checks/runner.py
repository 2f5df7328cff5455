"""What every suite is given: a Tally of its tests, and a Runner that keeps its commands inside its budget."""
import concurrent.futures
import os
import re
import subprocess
import sys
import time

from . import sessions, tree

FULL = "--full" in sys.argv
BRIEF = "--brief" in sys.argv


class Tally:
    def __init__(self):
        self.passed = 0
        self.failed = []
        self.skipped = []

    def ok(self, count=1):
        self.passed += count

    def bad(self, name):
        self.failed.append(name)
        print(f"  FAILED {name}", flush=True)


class OutOfTime(Exception):
    pass


class Runner:
    """Runs the commands of one suite inside its budget."""

    def __init__(self, budget):
        self.end = time.monotonic() + budget

    def run(self, command, env=None):
        """The exit code (negative: the signal; 127: no such program) and all that was printed."""
        left = self.end - time.monotonic()
        if left <= 0:
            raise OutOfTime(command[0])
        try:
            process = sessions.start(command, cwd=tree.ROOT, env={**os.environ, **(env or {})}, text=True,
                                     errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        except OSError as error:
            return 127, str(error)
        try:
            output, _ = process.communicate(timeout=left)
        except subprocess.TimeoutExpired:
            sessions.end(process)
            output, _ = process.communicate()
            print(tail(output))
            raise OutOfTime(" ".join(command)) from None
        sessions.forget(process)
        if process.returncode != 0:
            print(tail(output), *re.findall(r"^.*: (?:FATAL )?ERROR: .*", output, re.M)[:10], sep="\n", flush=True)
        return process.returncode, output

    def run_all(self, jobs):
        """Every (command, env), as many at a time as there are cores; the answers in order."""
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count() or 1) as pool:
            return list(pool.map(lambda job: self.run(*job), jobs))


def tail(text, lines=60):
    return "\n".join(text.splitlines()[-lines:])
