"""The clients of a fan-out: all of them in one thread, which compares each byte as it comes and keeps none.

A curl for each host took an eighth of this machine's processors to write the bodies down, and began 10 ms after the one
before.
"""
import contextlib
import re
import selectors
import socket
import time
import urllib.parse

import rig

IDLE = 5  # seconds that a connection is made ahead at most: a node closes one on which nothing is asked
WHY_MAX = 400  # bytes of a refusal's body that are shown


class Get:
    """One blob on one connection."""

    def __init__(self, ns, blob):
        self.blob, self.url, self.data = blob, urllib.parse.urlsplit(blob.url), blob.data
        self.wrong = None  # behind which byte
        self.head, self.got = b"", None  # bytes of the body, once the head is over
        with rig.inside(ns):
            self.socket = socket.create_connection((self.url.hostname, self.url.port), 10)

    @property
    def true_bytes(self):
        return (self.got or 0) if self.wrong is None else self.wrong

    def ask(self):
        self.socket.sendall(f"GET {self.url.path} HTTP/1.1\r\nHost: {self.url.netloc}\r\n\r\n".encode())

    def refusal(self, body):
        """The status line, and the body that says why: that may come in a packet of its own."""
        with contextlib.suppress(OSError):
            self.socket.settimeout(0.5)
            body = body or self.socket.recv(WHY_MAX)
        return (self.head.partition(b"\r\n")[0] + b": " + body[:WHY_MAX]).decode(errors="replace")

    def read(self, room):
        """True after the last byte. Raises ConnectionError for a body that is cut, OSError for all else that is not the blob."""
        piece = room[:self.socket.recv_into(room)]
        if not piece:
            raise ConnectionError(f"the connection ended after {self.got or 0} bytes")
        if self.got is None:
            head, end, piece = (self.head + piece).partition(b"\r\n\r\n")
            self.head = head
            if not end:
                return False
            if not re.match(rb"HTTP/1.1 200 .*\ncontent-length: %d(\r|$)" % len(self.data), head, re.I | re.S):
                raise OSError(f"{self.url.path} was answered {self.refusal(piece)}")
            self.got = 0
        if self.wrong is None and not self.data.startswith(piece, self.got):
            self.wrong = self.got
        self.got += len(piece)
        if self.got >= len(self.data) and self.wrong is not None:
            raise OSError(f"a whole body with wrong bytes behind byte {self.wrong}")
        return self.got == len(self.data)


class Reader:
    """The client of one host, which asks for all its blobs `after` seconds from the start, and `retries` times
    anew for one whose body was cut. With `at_once` it asks for so many, and for the next when one has ended."""

    def __init__(self, ns, blobs, after, retries=0, at_once=None):
        self.blobs, self.first = blobs, blobs[:at_once]
        self.later = blobs[len(self.first):]
        self.gets = {Get(ns, blob) for blob in self.first if after <= IDLE}
        self.ns, self.after, self.retries, self.retried = ns, after, retries, 0
        self.begin = self.end = self.error = None  # seconds from the start; why it did not get all
        self.given_up = False
        self.given = {blob.digest: 0 for blob in blobs}  # true bytes, of the last try

    @property
    def over(self):
        return self.end is not None or self.error is not None or self.given_up


def read_all(readers, patience=900):
    """Until all are over."""
    room, start = memoryview(bytearray(rig.MIB)), time.monotonic()

    def ask(reader, get):
        reader.gets.add(get)
        selector.register(get.socket, selectors.EVENT_READ, (reader, get))
        with contextlib.suppress(OSError):  # read() meets it, too
            get.ask()
    with selectors.DefaultSelector() as selector:
        while not all(reader.over for reader in readers) and time.monotonic() < start + patience:
            for reader in readers:
                if reader.begin is None and time.monotonic() >= start + reader.after:
                    reader.begin = time.monotonic() - start
                    try:
                        for get in reader.gets or {Get(reader.ns, blob) for blob in reader.first}:
                            ask(reader, get)
                    except OSError as error:  # its node was killed meanwhile
                        reader.error = str(error)
            for key, _ in selector.select(0.005):
                reader, get = key.data
                try:
                    whole = get.read(room)
                    reader.given[get.blob.digest] = get.true_bytes
                    if not whole:
                        continue
                    if reader.later:
                        ask(reader, Get(reader.ns, reader.later.pop(0)))
                except OSError as error:
                    if isinstance(error, ConnectionError) and reader.retried < reader.retries:
                        reader.retried += 1
                        ask(reader, Get(reader.ns, get.blob))
                    else:
                        reader.error = str(error)
                selector.unregister(get.socket)
                get.socket.close()
                reader.gets.remove(get)
                if not reader.gets:
                    reader.end = time.monotonic() - start
    for reader in readers:
        for get in reader.gets:
            get.socket.close()
            reader.error = reader.error or f"no end after {patience} s"
