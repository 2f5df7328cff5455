"""Makes a liar of a real node, for bench/faults.py: stands at its port for chunks, and changes what passes.

    /usr/bin/python3 liar.py KIND ADDRESS PORT [BLOB]

The node listens at PORT of its loopback. It proves the cluster key itself, and tells truly what it has. KIND:

    mute       takes requests for chunks, and sends nothing
    deaf       takes connections, and says nothing at all
    trickle    sends a byte every 300 ms
    withhold   gives all but the last chunk
    forge      changes a byte of each chunk, and gives the chain that fits them; BLOB is a file of the true bytes

Says "ready", and "lied to ADDRESS" each time it does. Frames and keys: docs/PROTOCOL.md.
"""
import asyncio
import contextlib
import ctypes
import struct
import sys

import msgpack

from partials import chunk_size

KIND, ADDRESS, PORT = sys.argv[1], sys.argv[2], int(sys.argv[3])
GET_CHUNK, DATA, CHAIN_PAGE = 0x40, 0x41, 0x49
SIZE, CHUNK, OFFSET, LENGTH, LINKS = 1, 2, 4, 5, 16


def forged(piece):
    return bytes([piece[0] ^ 1]) + piece[1:]


def forged_chain(path):
    """The states of SHA-256 behind each chunk but the last; hashlib does not show them."""
    with open(path, "rb") as f:
        blob = f.read()
    crypto, state, step, links = ctypes.CDLL("libcrypto.so.3"), ctypes.create_string_buffer(128), chunk_size(len(blob)), b""
    crypto.SHA256_Init(state)
    for at in range(0, len(blob) - step, step):
        crypto.SHA256_Update(state, forged(blob[at:at + step]), ctypes.c_size_t(step))
        links += struct.pack(">8I", *struct.unpack_from("=8I", state))
    return links


async def relay(source, sink, peer):
    def lied():
        print("lied to", peer, flush=True)

    try:
        while True:
            head = await source.readexactly(16)
            body = await source.readexactly(struct.unpack_from("<I", head)[0] - 12)
            kind, raw = head[4], b""
            keys = msgpack.unpackb(body, strict_map_key=False) if kind in (GET_CHUNK, DATA, CHAIN_PAGE) else {}
            if kind == GET_CHUNK:
                last = (keys[CHUNK] + 1) * chunk_size(keys[SIZE]) >= keys[SIZE]
                if KIND == "mute" or (KIND == "withhold" and last):
                    lied()
                    continue
            elif kind == DATA:
                raw = await source.readexactly(keys[LENGTH])
                if KIND == "forge" and keys[OFFSET] == 0:
                    lied()
                    raw = forged(raw)
            elif kind == CHAIN_PAGE and KIND == "forge":
                lied()
                body = msgpack.packb({**keys, LINKS: CHAIN[keys[OFFSET]:][:len(keys[LINKS])]})
            sink.write(struct.pack("<I", len(body) + 12) + head[4:] + body)
            while raw and KIND == "trickle":
                lied()
                sink.write(raw[:1])
                raw = raw[1:]
                await sink.drain()
                await asyncio.sleep(0.3)
            sink.write(raw)
            await sink.drain()
    except (OSError, asyncio.IncompleteReadError):
        sink.close()


async def on_peer(from_peer, to_peer):
    peer = to_peer.get_extra_info("peername")[0]
    if KIND == "deaf":
        print("lied to", peer, flush=True)
        with contextlib.suppress(OSError):
            await from_peer.read()
        return to_peer.close()
    from_node, to_node = await asyncio.open_connection("127.0.0.1", PORT)
    await asyncio.gather(relay(from_peer, to_node, peer), relay(from_node, to_peer, peer))


async def main():
    server = await asyncio.start_server(on_peer, ADDRESS, PORT)
    print("ready", flush=True)
    await server.serve_forever()


CHAIN = forged_chain(sys.argv[4]) if KIND == "forge" else b""
asyncio.run(main())
