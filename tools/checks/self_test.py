"""tools/check --self-test: proves with fake suites that nothing that went wrong counts as passed."""
import contextlib
import io
import json
import os
import re
import signal
import subprocess
import sys
import tempfile

from . import sessions, tree
from .doctest_programs import doctests, room_jobs
from .python_programs import failures, python_tests
from .verdict import run_suites

DOCTEST = "[doctest] test cases: {} | {} passed | {} failed | {} skipped"


def left_behind_by(number, root):
    """The processes that live on when a check gets this signal while its command has one in another group."""
    check = """if True:
        from checks import runner, sessions
        import signal, sys
        signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell has its background jobs ignore it
        sessions.end_with_this_process()
        runner.Runner(60).run(["sh", "-c", "timeout 60 sh -c 'echo $0 >$1; exec sleep 60' $$ $0; :", sys.argv[1]])"""
    begun = f"{root}/begun-{number}"
    os.mkfifo(begun)
    with subprocess.Popen([sys.executable, "-c", check, begun], cwd=os.path.dirname(os.path.dirname(__file__))) as it:
        with open(begun) as f:
            session = int(f.read())
        it.send_signal(number)
    return sessions.members({session})


def self_test():
    """Each story is a suite that went wrong in one way; all but the sound ones must fail."""
    with tempfile.TemporaryDirectory() as root:
        tree.ROOT = root
        tests = []

        def fake(path, text):
            """A program that does what a shell does with `text`."""
            path = f"{root}/{path}"
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "w") as f:
                f.write(f"#!/bin/sh\n{text}\n")
            os.chmod(path, 0o755)
            return path

        def room(name, text):
            """A room `name` with one test program in the build `fake`; None: it was not built."""
            path = f"{root}/build/fake/tests/{name}/{name}_test"
            if text is not None:
                fake(os.path.relpath(path, root), text)
            tests.append({"cmd": [path], "suite": ["fastreg:unit"], "name": name})
            return lambda runner, tally: doctests(runner, tally, room_jobs(tally, "fake", [name]))

        def python(name, text):
            os.makedirs(f"{root}/tests/{name}")
            with open(f"{root}/tests/{name}/test_it.py", "w") as f:
                f.write(text)
            return lambda runner, tally: python_tests(runner, tally, name)

        def printed(counts, then="exit 0"):
            return f"echo '{DOCTEST.format(*counts)}'; {then}"

        def raises(_runner, tally):
            tally.ok()
            raise KeyError("a mistake in tools/check itself")

        os.makedirs(f"{root}/tests")
        with open(f"{root}/tests/expected_skips", "w") as f:
            f.write("# a comment\n\ntests/listed_skip/test_it.py: no such  # and its reason\n")
        stories = [
            ("a sound program", True, room("sound", printed((3, 3, 0, 0)))),
            ("a failing test", False, room("failing", printed((3, 2, 1, 0), "exit 1"))),
            ("a failing test, exit 0", False, room("polite", printed((3, 2, 1, 0)))),
            ("an exit code without a failing test", False, room("exits", printed((3, 3, 0, 0), "exit 3"))),
            ("a crash after the last test", False, room("late", printed((3, 3, 0, 0), "kill -SEGV $$"))),
            ("a crash before the count", False, room("early", "kill -SEGV $$")),
            ("no output at all", False, room("mute", "exit 0")),
            ("no test case", False, room("empty", printed((0, 0, 0, 0)))),
            ("a program that was not built", False, room("unbuilt", None)),
            ("a room without a program", False,
             lambda runner, tally: doctests(runner, tally, room_jobs(tally, "fake", ["nowhere"]))),
            ("a test case that is skipped", False, room("skips", printed((2, 2, 0, 1)))),
            ("a build that was never made", False,
             lambda runner, tally: doctests(runner, tally, room_jobs(tally, "absent", ["sound"]))),
            ("a sound Python test", True, python("good", "print('2 passed, 0 failed')")),
            ("a failing Python test", False, python("bad", "print('FAILED it\\n1 passed, 1 failed')")),
            ("a Python test that crashes", False, python("raises", "raise SystemExit(1)")),
            ("a Python test that crashes after it counted", False,
             python("late_exit", "print('2 passed, 0 failed'); raise SystemExit(1)")),
            ("a Python test that ran nothing", False, python("nothing", "print('0 passed, 0 failed')")),
            ("a folder without Python tests", False,
             lambda runner, tally: python_tests(runner, tally, "no_such_folder")),
            ("a skip that is listed", True,
             python("listed_skip", "print('SKIPPED no such machine\\n1 passed, 0 failed')")),
            ("a skip that is not listed", False,
             python("unlisted_skip", "print('SKIPPED no such machine\\n1 passed, 0 failed')")),
            ("a suite over its budget", False, room("slow", "sleep 60")),
            ("a suite that ran nothing", False, lambda runner, tally: None),
            ("a mistake in a suite", False, raises),
        ]
        os.makedirs(f"{root}/build/fake/meson-info")
        with open(f"{root}/build/fake/meson-info/intro-tests.json", "w") as f:
            json.dump(tests, f)
        wrong = 0
        for story, sound, suite in stories:
            def fake_suite(runner, tally, story=story, suite=suite):
                if story != "a suite that ran nothing":
                    tally.ok()  # what went well beside it makes up for nothing
                suite(runner, tally)

            said = io.StringIO()
            with contextlib.redirect_stdout(said):
                code = run_suites([(fake_suite, 0.5 if "budget" in story else 20, story)])
            closing = re.search(r"^(\d+) passed, (\d+) failed(, \d+ skipped)?$", said.getvalue().splitlines()[-1])
            if (code == 0) != sound or not closing or (closing[2] == "0") != sound:
                wrong += 1
                print(f"{story}: exit {code} with\n{said.getvalue()}")
        told = failures("Traceback\nharness.Failure: head\na\nb\nwhy\n\nFAILED it (1 s)\nFAILED mute (1 s)\n")
        if told != [("it", "harness.Failure: head ... b ... why"), ("mute", "")]:
            wrong += 1
            print(f"a failure of many lines was told as {told}")
        signals = (signal.SIGTERM, signal.SIGINT)
        for number in signals:
            if left := left_behind_by(number, root):
                wrong += 1
                print(f"a check that was ended by {number.name} left the processes {left} behind")
        print(f"{len(stories) + len(signals) + 1 - wrong} stories told right, {wrong} wrong")
        return 1 if wrong else 0
