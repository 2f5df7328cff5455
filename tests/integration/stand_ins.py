"""Thousands of members in one process, for what a real node does among so many: two processors carry 150 real ones.

    /usr/bin/python3 stand_ins.py COUNT ID@HOST:PORT ID@HOST:PORT ID@HOST:PORT

Each has an address of the loopback and real connections. They join these three nodes, which have no cluster key, answer
probes, and take orders to pull, on which they report. They move no blob. Frames and keys: docs/PROTOCOL.md.
Says a repository that the three nodes own. Then each line that it reads is answered by one of JSON, with the counts in
`seen`: "join", "done", which ends all pulls, or "count".
"""
import asyncio
import collections
import contextlib
import itertools
import json
import os
import resource
import socket
import struct
import sys

import msgpack
import xxhash

HELLO, CLOSE, PING, ACK, UPDATES, JOIN, PULL_ORDER, PULL_REPORT = 0x01, 0x03, 0x10, 0x11, 0x14, 0x17, 0x64, 0x65
GOSSIP, DIRECTORY = 1, 2
RUNNING, DONE = 0, 1
BROKEN = (OSError, asyncio.IncompleteReadError)

seen = collections.Counter(pulling=0, orders=0, refused=0)
dials = asyncio.Semaphore(128)  # this process would be too late for the handshakes of more
tasks = set()


def spawn(work):
    task = asyncio.create_task(work)
    tasks.add(task)
    task.add_done_callback(tasks.discard)
    return task


def frame(kind, keys, request=0):
    body = msgpack.packb(keys)
    return struct.pack("<IB3xQ", len(body) + 12, kind, request) + body


async def next_frame(reader):
    length, kind, request = struct.unpack("<IB3xQ", await reader.readexactly(16))
    body = await reader.readexactly(length - 12)
    return kind, request, msgpack.unpackb(body, strict_map_key=False) if kind in (HELLO, PULL_ORDER) else {}


def weight(repository, node):
    shard = xxhash.xxh3_64_intdigest(b"\0" + repository.encode()) >> 52
    return xxhash.xxh3_64_intdigest(struct.pack("<H", shard) + node, 0x46524547)


class Member:
    def __init__(self, node, host, port):
        self.node, self.host, self.address = node, host, f"{host}:{port}"
        self.links = {}  # by address and purpose
        self.order = self.reporting = None
        self.state = RUNNING

    def claim(self):
        return {1: self.node, 2: 1, 4: 1, 6: self.host, 8: self.address}

    def hello(self, purpose):
        return frame(HELLO, {1: "FRG1", 2: 1, 3: 1, 5: xxhash.xxh3_64_intdigest(b"default"), 6: self.node, 7: 1,
                             8: os.urandom(32), 9: purpose, 11: self.address})

    async def send(self, address, purpose, data):
        if (address, purpose) in self.links:
            return self.links[address, purpose].write(data)
        try:
            async with dials:
                reader, writer = await asyncio.open_connection(*address.split(":"), local_addr=(self.host, 0))
                writer.write(self.hello(purpose))
                if (await next_frame(reader))[0] != HELLO:
                    writer.close()
                    raise ConnectionRefusedError
            writer.write(data)
            spawn(self.hear(address, purpose, reader, writer))
        except BROKEN:
            seen["refused"] += 1

    async def hear(self, address, purpose, reader, writer):
        self.links[address, purpose] = writer
        with contextlib.suppress(*BROKEN):
            while (heard := await next_frame(reader))[0] != CLOSE:
                kind, request, keys = heard
                if kind == PING:
                    writer.write(frame(ACK, {}, request))
                elif kind == PULL_ORDER:
                    await self.on_order((address, request), keys)
        if self.links.get((address, purpose)) is writer:
            del self.links[address, purpose]
        writer.close()

    async def on_order(self, order, keys):
        if not keys.get(2):
            return self.stop()
        seen["orders"] += 1
        if order != self.order:
            self.order, self.state, self.reporting = order, RUNNING, spawn(self.report_every(keys[3] / 1000))
            seen["pulling"] += 1
        await self.report()

    async def report(self):
        left = int(self.state == RUNNING)
        keys = {1: self.state, 2: 1, 3: left, 4: 1, 5: left, 6: ""}
        await self.send(self.order[0], DIRECTORY, frame(PULL_REPORT, keys, self.order[1]))

    async def report_every(self, seconds):
        while True:
            await asyncio.sleep(seconds)
            await self.report()

    def stop(self):
        if self.reporting:
            self.reporting.cancel()
            self.reporting = None
            seen["pulling"] -= 1

    async def finish(self):
        if self.reporting:
            self.stop()
            self.state = DONE
            await self.report()


async def main(count, nodes):
    def lightest(repository):
        return min(weight(repository, bytes.fromhex(node)) for node in nodes)

    async def on_dialled(reader, writer):
        member = members[writer.get_extra_info("sockname")[0]]
        with contextlib.suppress(*BROKEN):
            hello = (await next_frame(reader))[2]
            writer.write(member.hello(hello[9]))
            await member.hear(nodes[hello[6].hex()], hello[9], reader, writer)

    door = socket.socket()
    door.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
    door.bind(("", 0))
    repository = max((f"team/app{n}" for n in range(100)), key=lightest)
    ids = (node for node in map(os.urandom, itertools.repeat(16)) if weight(repository, node) < lightest(repository))
    hosts = [f"127.77.{n // 250}.{1 + n % 250}" for n in range(count)]
    members = {host: Member(node, host, door.getsockname()[1]) for host, node in zip(hosts, ids)}
    print(repository, flush=True)
    async with await asyncio.start_server(on_dialled, sock=door, backlog=4096):
        while line := (await asyncio.to_thread(sys.stdin.readline)).strip():
            if line == "join":
                claims = [member.claim() for member in members.values()]
                news = b"".join(frame(UPDATES, {16: claims[at:at + 500]}) for at in range(0, count, 500))
                for address in nodes.values():
                    await members[hosts[0]].send(address, GOSSIP, frame(JOIN, {1: claims[0], 8: 0}) + news)
            elif line == "done":
                await asyncio.gather(*(member.finish() for member in members.values()))
            print(json.dumps(seen), flush=True)


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
asyncio.run(main(int(sys.argv[1]), dict(word.split("@") for word in sys.argv[2:])))
