"""Somebody owns the network between two real nodes: every connection of gossip and directory goes through him, he has
recorded all that was ever said, and he may say it again, change it, turn it around, hold it back, or say things of his
own. What he may gain is nothing: no member, no row, no word; links end and are counted, and the mesh goes on."""
import contextlib
import http.client
import json
import os
import select
import socket
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, Mesh, check, digest_of, equal, own_address, run_cases, until  # noqa: E402

HELLO, PROOF = 1, 2


def records(buffer):
    """Cuts whole TLS records off the front of a bytearray."""
    while len(buffer) >= 5:
        size = 5 + int.from_bytes(buffer[3:5], "big")
        if len(buffer) < size:
            return
        yield bytes(buffer[:size])
        del buffer[:size]


def frame(kind, body=b"\x80", request=0):
    return (12 + len(body)).to_bytes(4, "little") + bytes([kind, 0, 0, 0]) + request.to_bytes(8, "little") + body


def without_tls_bit(data):
    """The Hello at the front of `data`, if there is one, with feature bits (key 4) of 0."""
    if len(data) > 16 and data[4] == HELLO:
        at = data.find(b"\x04\x01\x05", 16)
        if at > 0:
            return data[:at + 1] + b"\x00" + data[at + 2:]
    return data


class Attacker:
    """Listens at the address that a node advertises, and passes on to where it really is. `meddle(connection, there,
    data)` says what is passed on in place of `data`; an empty answer swallows it, None cuts both ends."""

    def __init__(self):
        self.meddle = lambda connection, there, data: data
        self.listeners, self.recorded, self.open = [], [], []
        self.stopped = False
        self.lock = threading.Lock()

    def sit_at(self, host, port, real):
        listener = socket.create_server((host, port))
        self.listeners.append(listener)
        threading.Thread(target=self.accept, args=(listener, real), daemon=True).start()

    def accept(self, listener, real):
        while not self.stopped:
            try:
                dialled, _ = listener.accept()
                onward = socket.create_connection(real, 5)
                onward.settimeout(None)
            except OSError:
                continue
            connection = {"to": real, True: bytearray(), False: bytearray(), "ends": {True: onward, False: dialled},
                          "since": time.monotonic(), "held": {True: bytearray(), False: bytearray()}}
            with self.lock:
                self.recorded.append(connection)
                self.open.append(connection)
            for there in (True, False):
                threading.Thread(target=self.carry, args=(connection, there), daemon=True).start()

    def carry(self, connection, there):
        source, target = connection["ends"][not there], connection["ends"][there]
        try:
            while data := source.recv(65536):
                connection[there] += data
                data = self.meddle(connection, there, data)
                if data is None:
                    break
                target.sendall(data)
        except OSError:
            pass
        self.cut(connection)

    def cut(self, connection):
        with self.lock:
            if connection in self.open:
                self.open.remove(connection)
        for end in connection["ends"].values():
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def cut_all(self):
        for connection in list(self.open):
            self.cut(connection)

    def stop(self):
        self.stopped = True
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)  # accept() would keep it listening, on a port that a later node may get
            listener.close()
        self.cut_all()


class Rig:
    """Two nodes that know each other only by addresses at which the attacker sits."""

    def __init__(self, *flags):
        self.mesh = Mesh(0)
        self.attacker = Attacker()
        try:
            for number in (1, 2):
                node = self.mesh.make()
                host = f"127.0.0.{10 + number}"  # as it is advertised; it listens on 127.0.0.1
                join = ["--join", f"127.0.0.11:{self.port(self.mesh[1], 'gossip')}"] if number == 2 else []
                key = ["--cluster-key-file", os.path.join(self.mesh[1].data_dir, "cluster.key")] if join else []
                node.start("--advertise-addr", host, *join, *key, *flags)
                self.attacker.sit_at(host, self.port(node, "gossip"), ("127.0.0.1", self.port(node, "gossip")))
                plain = Attacker()  # chunks are not under attack here
                plain.sit_at(host, self.port(node, "transfer"), ("127.0.0.1", self.port(node, "transfer")))
                self.plain = getattr(self, "plain", []) + [plain]
            self.settle()
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        self.mesh.__enter__()
        return self

    def __exit__(self, *error):
        self.mesh.__exit__(*error)
        self.close()

    def close(self):
        for attacker in [self.attacker, *getattr(self, "plain", [])]:
            attacker.stop()
        self.mesh.close()

    @staticmethod
    def port(node, which):
        return int(node.ready[which].rsplit(":", 1)[1])

    def gossip(self, number):
        return ("127.0.0.1", self.port(self.mesh[number], "gossip"))

    def settle(self):
        self.mesh.settle(2)

    def tag(self, name, content, at=1):
        """Pushes a tag at one node, so that its row must cross to the other one."""
        config = digest_of(b"{}")
        text = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST, "layers": [],
                           "config": {"mediaType": "a/b", "digest": config, "size": 2},
                           "annotations": {"c": content}}).encode()
        self.mesh[at].push_blob("verysecret/project", b"{}")
        put = self.mesh[at].request("PUT", f"/v2/verysecret/project/manifests/{name}", text,
                                    {"Content-Type": MANIFEST})
        equal(put.status, 201, f"push of {name}: {put.body!r}")
        return digest_of(text)

    def tag_at(self, number, name):
        return self.mesh[number].head(f"/v2/verysecret/project/manifests/{name}").header("Docker-Content-Digest")

    def links(self, number):
        return self.mesh[number].status()["links"]

    def goes_on(self, words):
        """Once he leaves them alone: two members, no more, and a push at each that the other one has."""
        self.attacker.meddle = lambda connection, there, data: data
        # Nodes that took each other for dead meet again by themselves in a minute; the test does not wait for it.
        for number, other in ((1, 2), (2, 1)):
            self.mesh[number].cli("join", f"127.0.0.{10 + other}:{self.port(self.mesh[other], 'gossip')}", code=None)
        self.settle()
        for node in self.mesh.nodes:
            check(node.process.poll() is None, f"{words}: node {node.number} runs")
            equal(len(node.peers()), 2, f"{words}: members that node {node.number} knows")
        for at, other in ((1, 2), (2, 1)):
            digest = self.tag(f"after-{at}", words, at)
            until(lambda n=other, t=f"after-{at}", d=digest: self.tag_at(n, t) == d, f"{words}: the mesh works", 20)


def test_nothing_that_crosses_can_be_read():
    """Names of repositories and tags are what members tell each other; without TLS he reads them (else this proves
    nothing), with it he does not."""
    for flags, readable in (((), False), (("--gossip-tls", "off"), True)):
        with Rig(*flags) as rig:
            rig.tag("undisclosed-tag", "x")
            rig.goes_on("listened to")
            crossed = b"".join(bytes(c[True] + c[False]) for c in rig.attacker.recorded)
            check(len(crossed) > 2000, "he has heard something")
            for secret in (b"verysecret", b"undisclosed-tag"):
                equal(secret in crossed, readable, f"{secret} was heard, with {flags}")


def replay(address, data, patience=4.0):
    """Says it all to a node; the bytes of the answer, when the node has hung up. Fails if it does not hang up."""
    answer = bytearray()
    with socket.create_connection(address, 5) as s:
        s.settimeout(patience)
        try:
            s.sendall(data)
            while piece := s.recv(65536):
                answer += piece
        except (ConnectionResetError, BrokenPipeError):
            pass
        except TimeoutError:
            check(False, f"the node still listens to a replay of {len(data)} bytes")
    return bytes(answer)


def test_recorded_links_said_again_write_nothing():
    """A link that once wrote a row, said again from its first byte, would bring back what was since overwritten."""
    for flags in ((), ("--gossip-tls", "off")):  # under TLS, and as a node of the release before
        with Rig(*flags) as rig:
            rig.tag("v", "first")
            now = rig.tag("v", "second")
            refused = {n: rig.links(n)["refused"] for n in (1, 2)}
            recorded = [c for c in list(rig.attacker.recorded) if len(c[True]) > 300]
            check(len(recorded) >= 2, "links were recorded")
            said = 0
            for number in (1, 2):
                for connection in recorded:
                    answer = replay(rig.gossip(number), bytes(connection[True]))
                    check(b"verysecret" not in answer, "no word of the mesh in the answer")
                    replay(rig.gossip(number), bytes(connection[False]))
                    said += 2
                check(rig.links(number)["refused"] >= refused[number] + 2 * len(recorded), "each was counted")
                equal(rig.tag_at(number, "v"), now, "the tag")
            check(said >= 4, "something was said")
            rig.goes_on("replayed")


def test_answers_said_again_to_who_dials():
    """He answers in a node's place with what that node once said; the dialling node must not take him for it."""
    with Rig() as rig:
        rig.tag("v", "first")
        old = max((bytes(c[False]) for c in rig.attacker.recorded), key=len)
        ups = rig.links(1)["sealed"] + rig.links(2)["sealed"]
        check(ups > 0, "they were linked")

        def meddle(connection, there, data):
            if there:
                try:
                    connection["ends"][False].sendall(old)  # in place of the node behind him
                except OSError:
                    return None
            return b""

        rig.attacker.meddle = meddle
        rig.attacker.cut_all()
        time.sleep(3)
        for number in (1, 2):
            links = rig.links(number)
            equal((links["sealed"], links["clear"]), (0, 0), f"node {number} took nobody for the other one")
        rig.attacker.cut_all()
        rig.goes_on("answered falsely")


def test_a_node_hears_itself():
    """Its own Hello, and later its own sealed frames, sent back: proofs name who makes them, records which way they
    go."""
    with Rig() as rig:
        def echo(connection, there, data):
            try:
                connection["ends"][not there].sendall(data)
            except OSError:
                return None
            return b""

        rig.attacker.meddle = echo
        until(lambda: rig.links(1)["tampered"] + rig.links(2)["tampered"] >= 1, "sealed frames sent back are seen", 20)
        rig.attacker.cut_all()
        time.sleep(2)
        for number in (1, 2):
            links = rig.links(number)
            equal((links["sealed"], links["clear"]), (0, 0), "no link with oneself")
        rig.attacker.cut_all()
        rig.goes_on("reflected")


@contextlib.contextmanager
def traffic(rig):
    """Both nodes ask each other all the while, so that records follow one another closely."""
    over = threading.Event()

    def ask(number):
        while not over.wait(0.05):
            with contextlib.suppress(OSError, http.client.HTTPException):
                rig.mesh[number].get("/v2/verysecret/project/tags/list")

    # Several at once: one that waits for the other node must not end it.
    asking = [threading.Thread(target=ask, args=(number,)) for number in (1, 2) for _ in range(3)]
    for each in asking:
        each.start()
    try:
        yield
    finally:
        over.set()
        for each in asking:
            each.join()


def meddled(rig, words, meddle):
    """Lets him do it to links that are up until both nodes are hit, and see it."""
    before = sum(rig.links(n)["tampered"] for n in (1, 2))
    rows = {n: rig.mesh[n].get("/v2/verysecret/project/tags/list").json()["tags"] for n in (1, 2)}
    rig.attacker.meddle = meddle
    with traffic(rig):
        until(lambda: sum(rig.links(n)["tampered"] for n in (1, 2)) > before, f"{words}: seen and counted", 20)
        rig.attacker.meddle = lambda connection, there, data: data
    rig.attacker.cut_all()
    rig.settle()
    for number in (1, 2):
        now = rig.mesh[number].get("/v2/verysecret/project/tags/list").json()["tags"]
        equal(now, rows[number], f"{words}: rows of node {number}")
        equal(len(rig.mesh[number].peers()), 2, f"{words}: members")


def sealed(connection):
    """The handshake of this link, which takes milliseconds, is through. Bytes would not tell: of two nodes that dialled
    each other at the same moment each speaks on its own link only."""
    return time.monotonic() - connection["since"] > 0.5


def test_changes_on_sealed_links_end_them():
    """Bytes changed, frames put in, records swapped, repeated and cut, on links that are up."""
    with Rig() as rig:
        rig.tag("v", "x")

        def change(connection, there, data):
            return data[:-1] + bytes([data[-1] ^ 1]) if sealed(connection) else data

        def put_in(connection, there, data):
            # A whole frame in the clear, that would write a row if it were taken.
            return frame(0x32) + data if sealed(connection) else data

        def put_in_record(connection, there, data):
            return b"\x17\x03\x03\x00\x20" + bytes(32) + data if sealed(connection) else data

        def repeat(connection, there, data):
            return data + data if sealed(connection) else data

        def swap(connection, there, data):
            if not sealed(connection):
                return data
            held = connection["held"][there]
            held += data
            whole = list(records(held))
            if len(whole) < 2:
                held[:0] = b"".join(whole)
                return b""
            return b"".join(reversed(whole))

        def drop_a_record(connection, there, data):
            if not sealed(connection) or connection.setdefault(("dropped", there), False):
                return data
            connection["dropped", there] = True
            return b""

        for words, meddle in (("changed", change), ("put in", put_in), ("a record put in", put_in_record),
                              ("repeated", repeat), ("swapped", swap), ("left out", drop_a_record)):
            meddled(rig, words, meddle)
        tampered = [line for node in rig.mesh.nodes for line in node.log_text().splitlines() if "link.tampered" in line]
        check(tampered, "the operator is told")

        def cut_short(connection, there, data):
            if not sealed(connection):
                return data
            connection["ends"][there].sendall(data[:len(data) // 2])
            return None

        rig.attacker.meddle = cut_short
        time.sleep(3)
        rig.goes_on("cut short")


def test_the_bit_for_tls_cannot_be_taken_out():
    """Two nodes that can both use TLS must never be talked into the clear; in 4 s of trying no link comes up."""
    for which in ("there", "back", "both"):
        with Rig() as rig:
            def strip(connection, there, data, which=which):
                if which == "both" or (which == "there") == there:
                    return without_tls_bit(data)
                return data

            check(without_tls_bit(bytes(rig.attacker.recorded[0][True])) != bytes(rig.attacker.recorded[0][True]),
                  "he finds the bit")
            refused = sum(rig.links(n)["refused"] for n in (1, 2))
            rig.attacker.meddle = strip
            rig.attacker.cut_all()
            end = time.monotonic() + 4
            while time.monotonic() < end:
                for number in (1, 2):
                    links = rig.links(number)
                    equal((links["sealed"], links["clear"]), (0, 0), f"{which}: links of node {number}")
                time.sleep(0.2)
            check(sum(rig.links(n)["refused"] for n in (1, 2)) > refused, f"{which}: counted")
            rig.attacker.cut_all()
            rig.goes_on(f"stripped, {which}")


def test_a_flood_from_one_host_pushes_out_only_its_own():
    """After 200 of them the oldest handshake yielded, whoever's it was."""
    with Mesh(1) as mesh, contextlib.ExitStack() as sockets:
        host, port = mesh[1].ready["gossip"].rsplit(":", 1)

        def dial(source):
            return sockets.enter_context(socket.create_connection((host, int(port)), 30, (source, 0)))

        def flood(count):
            """Returns when the node has taken all of them."""
            dialled = [dial(stranger) for _ in range(count)]
            dialled[-260].recv(1)
        stranger = own_address()

        def keeps_its_place():
            """False, too, where the machine was so slow that the two seconds of a handshake are over."""
            with sockets:
                flood(500)
                watch = select.poll()
                watch.register(dial("127.0.0.2"), select.POLLIN)
                flood(300)
                return not watch.poll(0)
        check(any(keeps_its_place() for _ in range(3)), "a member's handshake outlives 300 younger ones of a stranger")


def test_words_of_his_own():
    """Without a recording either: frames of every kind without a handshake, and a handshake without a key."""
    with Rig() as rig:
        refused = rig.links(1)["refused"]
        hello = next(bytes(c[True]) for c in rig.attacker.recorded)
        size = 4 + int.from_bytes(hello[:4], "little")
        said = [frame(kind) for kind in (0x10, 0x12, 0x24, 0x30, 0x32, 0x60)]
        said += [hello[:size] + frame(kind) for kind in (PROOF, 0x10, 0x32)]
        said += [hello[:size] + b"\x16\x03\x01\x40\x00" + os.urandom(20_000), hello[:size] + os.urandom(300),
                 os.urandom(300), b"\x16\x03\x01\x02\x00" + os.urandom(512)]
        for words in said:
            check(b"verysecret" not in replay(rig.gossip(1), words), "no word of the mesh")
        check(rig.links(1)["refused"] >= refused + len(said), "each was counted")
        rig.goes_on("spoken to")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
