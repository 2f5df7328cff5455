"""What becomes of a guest that does not end: a machine that hangs is started once more, a program is not."""
import contextlib
import io
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(os.path.dirname(sys.path[0]), "integration"))
from harness import check, equal, run_cases  # noqa: E402
from vm import OUT, Counts, count, guest  # noqa: E402

SILENCE = 20  # seconds; a machine has to start in that time, too


def test_a_machine_that_hangs_is_started_once_more_and_a_program_that_hangs_is_named():
    """A check waited ten minutes for a machine, and then told only that it had said nothing."""
    scripts = ["echo step: first; busybox halt -f", "echo step: second; echo the last case; sleep 600"]

    def bring_script(out):
        with open(f"{out}/script", "w") as f:
            f.write(scripts.pop(0))

    counts = Counts()
    with contextlib.redirect_stdout(io.StringIO()) as told:
        code, output = guest("vm", f"sh {OUT}/script", SILENCE + 20, bring_more=bring_script, silence=SILENCE)
        count(counts, "vm", code, output)
    check("AGAIN vm: " in told.getvalue() and "no sign of life" in told.getvalue(), told.getvalue())
    equal((code, scripts), (124, []), "the second machine lives until its time is over")
    check(len(counts.failed) == 1 and "the last case" in counts.failed[0], f"the failure says where: {counts.failed}")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
