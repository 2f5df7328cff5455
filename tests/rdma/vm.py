"""Runs programs in the RDMA VM (tools/rdma-vm) and counts what they say of their tests.

What a guest runs is copied into its $OUT, which is /run/out there: the checkout may lie below /tmp, where the guest
has a disk of its own.
"""
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
VM = os.path.join(ROOT, "tools", "rdma-vm")
FASTREG = os.environ.get("FASTREG", f"{ROOT}/build/tests/fastreg")
RDMA_TEST = os.environ.get("FR_RDMA_TEST", f"{ROOT}/build/tests/tests/rdma/rdma_test")
OUT = "/run/out"
BRIEF = bool(os.environ.get("FR_BRIEF"))  # tools/check --brief
DEVICES = {"rxe0": ("10.77.0.1", "dummy0"), "siw0": ("10.78.0.1", "dummy1")}
signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))  # so that a guest's folder is removed


class Counts:
    def __init__(self):
        self.passed, self.failed = 0, []

    def end(self):
        """Says the closing line that tools/check reads."""
        for name in self.failed:
            print(f"FAILED {name}")
        print(f"{self.passed} passed, {len(self.failed)} failed")
        sys.exit(1 if self.failed or not self.passed else 0)


def bring(out):
    """What guests run, into the folder that is /run/out there."""
    shutil.copy(FASTREG, f"{out}/fastreg")
    shutil.copy(RDMA_TEST, f"{out}/rdma_test")
    for path in ("tests/rdma/guest_mesh.py", "tests/integration/harness.py"):
        os.makedirs(os.path.dirname(f"{out}/{path}"), exist_ok=True)
        shutil.copy(f"{ROOT}/{path}", f"{out}/{path}")


def last_words(output):
    """On one line, and without brackets, where tools/check would end it."""
    lines = [line.strip() for line in output.splitlines() if line.strip("= \r")]
    return " | ".join(line[:120] for line in lines[-4:]).replace("(", "[").replace(")", "]")


def guest(name, script, seconds, memory="3G", bring_more=lambda out: None, processors=2, silence=120):
    """Runs a shell script in a VM of its own; its exit code and all it printed. What it says of its steps and cases is
    shown as it comes, with `name` before it: one that hangs has said where."""
    with tempfile.TemporaryDirectory() as out:
        bring(out)
        bring_more(out)
        vm = [VM, "--out", out, "--mem", memory, "--cpus", str(processors), "--timeout", str(seconds),
              "--silence", str(silence)]
        print(f"{name}: step: a machine starts, for {seconds} s at most", flush=True)
        said = []
        with subprocess.Popen([*vm, "--", "bash", "-c", script], cwd=ROOT, text=True, errors="replace",
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            late = threading.Timer(seconds + 600, process.kill)  # the first one is made: see tools/rdma-vm
            late.start()
            try:
                for line in process.stdout:
                    said.append(line)
                    if line.startswith(("step: ", "ok ", "NOTE ", "FAILED ")):
                        print(f"{name}: {line.rstrip()}", flush=True)
            finally:
                late.cancel()
    return process.returncode, "".join(said)


def first_errors(output):
    """Of each doctest case that failed: its name, and where and how it did first."""
    errors = {}
    for part in output.split("TEST CASE:")[1:]:
        if error := re.search(r"(\w+\.\w+:\d+: (?:FATAL )?ERROR: .*(?:\n  values: .*)?)", part):
            errors.setdefault(part.splitlines()[0].strip(), " ".join(error[1].split()))
    return [f"{case}: {error}" for case, error in errors.items()]


def count(counts, name, code, output):
    """Both kinds of closing lines: doctest's and run_cases'. A guest without any of them has failed."""
    for what in re.findall(r"^SKIPPED (.*)$", output, re.M):
        print(f"SKIPPED {name} {what}")
    seen = False
    for passed, failed in re.findall(r"test cases:\s+\d+ \|\s+(\d+) passed \|\s+(\d+) failed", output):
        seen = True
        counts.passed += int(passed)
        words = first_errors(output) + ["?"] * int(failed)
        counts.failed += [f"{name} rdma_test: {what}" for what in words[:int(failed)]]
    for passed, failed in re.findall(r"^(\d+) passed, (\d+) failed\s*$", output, re.M):
        seen = True
        counts.passed += int(passed)
        names = re.findall(r"^FAILED (\S+)", output, re.M)
        counts.failed += [f"{name} {n}" for n in names] or [f"{name} ?"] * int(failed)
    if code != 0 or not seen:
        # Indented: its closing lines are counted above, and tools/check would count them again.
        print("".join(f"  {line}\n" for line in output[-6000:].splitlines()))
    if not seen:
        counts.failed.append(f"{name} did not get to its end, exit {code}: {last_words(output)}")
    elif code != 0 and not counts.failed:
        counts.failed.append(f"{name} exit {code}")
