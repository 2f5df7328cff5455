"""How long nodes stood still in a fan-out, from looks at them every 50 ms. No I/O: faults.py does the looking."""
MOVES = 4096  # bytes of chunks between two looks
CHAIN = 32 << 10  # bytes that come before the first chunk and look like one: the links of 1,024 chunks
CHUNK = 128 << 10  # the least


class Stalls:
    """`received`, here and below: bytes of chunks so far, by node. Times are seconds.

    longest   by node, without a byte of a chunk, whether or not there was one to be had
    behind    the same while another node had a chunk that this one had not: at its client, or behind a gap
    first     until the last node had its first byte, which is no stall
    """

    def __init__(self, begin, received):
        self.begin, self.first, self._looked = begin, 0.0, begin
        self.longest, self.behind = dict.fromkeys(received, 0.0), dict.fromkeys(received, 0.0)
        self._before, self._received = dict(received), dict(received)
        self._moved, self._behind_since, self._ended = {}, {}, set()

    def resume(self, now, received):
        """After a time in which nobody was looked at. Who got nothing meanwhile still stands."""
        for node in received.keys() & self._moved.keys() - self._ended:
            if received[node] - self._received[node] >= MOVES:
                self._on_move(self._looked, node)
                self._moved[node] = now
        self._received = dict(received)

    def look(self, now, received, given, over, lacks):
        """`given`: by node and blob, the true bytes that its client has. `over`: the nodes whose clients have ended.
        `lacks(node)`: whether another has more behind a gap. That takes long, and is asked only of one that stands."""
        furthest = {}
        for blobs in given.values():
            for blob, size in blobs.items():
                furthest[blob] = max(size, furthest.get(blob, 0))
        for node in received.keys() - self._ended:
            got = received[node]
            if node in over or (got - self._received[node] >= MOVES and got > self._before[node] + CHAIN):
                self._on_move(now, node)
            if any(size + CHUNK <= furthest[blob] for blob, size in given[node].items()):
                self._behind_since.setdefault(node, now)
            elif self._moved.get(node, now) < now and lacks(node):
                was_asked = self._moved[node] < self._looked
                self._behind_since.setdefault(node, now if was_asked else self._looked)
            else:
                self._count_behind(now, node)
                self._behind_since.pop(node, None)
        self._received, self._looked = dict(received), now
        self._ended |= over

    def _on_move(self, now, node):
        if node in self._moved:
            self.longest[node] = max(self.longest[node], now - self._moved[node])
        else:
            self.first = max(self.first, now - self.begin)
        self._count_behind(now, node)
        self._moved[node] = now

    def _count_behind(self, now, node):
        if node in self._moved and node in self._behind_since:
            self.behind[node] = max(self.behind[node], now - max(self._moved[node], self._behind_since[node]))
