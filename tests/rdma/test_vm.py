"""What becomes of a guest that does not end: it fails, and the failure says why and where."""
import contextlib
import io
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(os.path.dirname(sys.path[0]), "integration"))
from harness import check, run_cases  # noqa: E402
from vm import Counts, count, guest  # noqa: E402

SILENCE = 20  # seconds; a machine has to start in that time, too


def failures_of(script):
    counts = Counts()
    with contextlib.redirect_stdout(io.StringIO()):
        count(counts, "vm", *guest("vm", script, SILENCE + 20, silence=SILENCE))
    return str(counts.failed)


def test_a_machine_that_hangs_is_told_from_a_program_that_does():
    """A check waited ten minutes for a machine, and then told only that it had said nothing."""
    said = failures_of("busybox halt -f")
    check("exit 125" in said and "no sign of life" in said, said)
    said = failures_of("echo the last case; sleep 600")
    check("exit 124" in said and "the last case" in said, said)


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
