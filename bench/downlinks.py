"""Where the time above the bound went: the profile of a fan-out, from the byte counters of the bridge's ports.

At any moment a node's downlink carries bytes or is idle. So the node's time is the bound, and the time of the bytes beyond
those that one bare TCP stream would have needed (messages, acknowledgements, chunks that came twice), and the idle time.
"""
import bisect
import statistics
import time

import rig

EVERY = 0.05  # seconds between two looks
PARTS = ("more bytes", "idle in the first tenth", "idle in between", "idle in the last tenth")


class Downlinks:
    """Of a swarm.Swarm, through one pull_everywhere()."""

    def __init__(self, mesh):
        self.mesh, self.wire = mesh, mesh.mbit * 1e6 / 8
        self.moments, self.counters = [], []  # seconds from the start; bytes towards each host until then

    def watch(self, running):
        """From the clients' start, while `running()`."""
        with rig.inside(self.mesh.bridge):
            devices = open("/proc/thread-self/net/dev")
        with devices:
            start = time.monotonic()
            while True:
                goes_on = running()
                devices.seek(0)
                rows = [line.replace(":", " ").split() for line in devices.read().splitlines()[2:]]
                self.moments.append(time.monotonic() - start)
                self.counters.append({row[0]: int(row[9]) for row in rows})
                if not goes_on:
                    return
                time.sleep(EVERY)

    def losses(self, times, bound):
        """PARTS as shares of the bound, the nodes' mean; together their mean time / bound, less 1. `times`: of
        pull_everywhere(), without a fault."""
        of_nodes = []
        for number, (begin, end) in enumerate(times, 1):
            marks = [begin + share * (end - begin) for share in (0, 0.1, 0.9, 1)]
            busy = [self._bytes_until(number, mark) / self.wire for mark in marks]
            idle = [(marks[i + 1] - marks[i]) - (busy[i + 1] - busy[i]) for i in range(3)]
            of_nodes.append([busy[3] - busy[0] - bound, *idle])
        return {part: statistics.mean(seconds) / bound for part, seconds in zip(PARTS, zip(*of_nodes))}

    def _bytes_until(self, number, moment):
        later = min(max(bisect.bisect(self.moments, moment), 1), len(self.moments) - 1)
        (t0, t1), (c0, c1) = self.moments[later - 1:later + 1], self.counters[later - 1:later + 1]
        port = f"p{number}"
        return c0[port] + (c1[port] - c0[port]) * min(max((moment - t0) / (t1 - t0), 0), 1)
