"""What a suite needs first and its budget does not pay for: packages, builds (also ahead), the base image."""
import subprocess
import sys
import threading
import time

from . import sessions, tree
from .runner import Runner


def install(lists):
    """Whether the packages of these lists of tools/packages are there now."""
    script = f". tools/packages && install_packages {' '.join(f'$packages_{name}' for name in lists)}"
    return subprocess.run(["bash", "-c", script], cwd=tree.ROOT, check=False).returncode == 0


BUILD_BUDGET = 1500
# Runs a command in a session of the idle class, so that a test that wakes up has the processor at once.
IDLE = ["bash", "-c", 'echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 chrt --idle 0 "$@"', "idle"]


class Ahead:
    """Builds what later suites want with the processor time that earlier ones, whose nodes often wait, leave over."""

    def __init__(self):
        self.kinds = []
        self.built = {}  # kind: an event
        self.process = None
        self.ended = False

    def begin(self):
        """Call when a first kind is built: what it compiled is in ccache then."""
        if self.kinds and not self.built:
            self.built = {kind: threading.Event() for kind in self.kinds}
            threading.Thread(target=self.work, daemon=True).start()

    def work(self):
        for kind, event in self.built.items():
            if self.ended:
                return
            # What it says does not matter: the suite that wants this kind builds it again, which is soon done.
            self.process = sessions.start([*IDLE, "./tools/build", kind], cwd=tree.ROOT,
                                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            self.process.wait()
            sessions.forget(self.process)
            event.set()

    def wait_for(self, kind):
        if kind in self.built and not self.ended and not self.built[kind].wait(BUILD_BUDGET):
            self.end()  # two builds of one kind would be in each other's way

    def end(self):
        self.ended = True
        if self.process and self.process.poll() is None:
            sessions.end(self.process)


ahead = Ahead()


def build(runner, kind):
    start = time.monotonic()
    ahead.wait_for(kind)
    code, _ = Runner(BUILD_BUDGET).run(["./tools/build", kind])
    took = time.monotonic() - start
    runner.end += took
    if code != 0:
        raise RuntimeError(f"tools/build {kind} failed")
    print(f"   built {kind} in {took:.0f} s", flush=True)
    ahead.begin()


def make_base_image(runner):
    """It is made of packages, as an installation is; without it the tests say why."""
    start = time.monotonic()
    Runner(BUILD_BUDGET).run([sys.executable, "tests/containers/engine.py"])
    runner.end += time.monotonic() - start
