"""`fastreg why`: each case brings real nodes into a situation, asks, and holds the words against what was done."""
import http.client
import json
import os
import secrets
import signal
import socket
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import (MANIFEST, SLOW_HOMES, Mesh, check, digest_of, equal, file_of, flip, rotten_home,  # noqa: E402
                     run_cases, until)
from upstream import mirrored, pull  # noqa: E402

MIB = 1 << 20


class Trail:
    """The causes of one answer, by code."""

    def __init__(self, causes):
        self.causes = causes
        for cause in causes:
            check(cause["text"].endswith("."), f"a sentence: {cause}")
            check(cause["weight"] in ("good", "plain", "problem"), cause)
            check(cause["weight"] != "problem" or cause["do"], f"a problem says what to do: {cause}")

    def codes(self):
        return [cause["cause"] for cause in self.causes]

    def says(self, code, *parts):
        """The first cause of that code, whose text has all the parts."""
        found = [cause for cause in self.causes if cause["cause"] == code]
        check(found, f"no {code} among {json.dumps(self.causes, indent=1)}")
        for part in parts:
            check(any(part in cause["text"] for cause in found), f"'{part}' in {found}")
        return found[0]

    def lacks(self, *codes):
        for code in codes:
            check(code not in self.codes(), f"{code} should not be there: {json.dumps(self.causes, indent=1)}")


def why(node, what, code=0):
    return Trail(json.loads(node.cli("why", what, "--json", code=code).stdout))


def until_why(node, what, cause, words, seconds=15.0, code=0):
    """The trail, as soon as it has that cause."""
    def look():
        trail = why(node, what, code)
        return trail if cause in trail.codes() else None
    return until(look, words, seconds)


def part_of(node, digest):
    return os.path.join(node.data_dir, "partial", digest.replace(":", "-"))


def slow_reader(node, path):
    """A client that asks for a blob and takes nothing of it; close() ends it."""
    connection = socket.create_connection(node.address(), 30)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: node\r\n\r\n".encode())
    check(connection.recv(12) == b"HTTP/1.1 200", "the answer begins")
    return connection


def test_a_push_is_here_since_when_from_whom_and_stays():
    """The question most asked, answered for the node that was pushed to and for the other home."""
    with Mesh(2) as mesh:
        layer = os.urandom(3_000_000)
        digest = mesh[1].push_blob("a/b", layer)
        trail = until_why(mesh[2], digest, "home_here", "the second copy counts")
        trail.says("whole_here", "here on node2, whole: 2.9 MiB in 23 chunks")
        pulled = trail.says("pulled_from_peers", "It came from node1 (23 chunks, 2.9 MiB by tcp) on 20", "ago)")
        equal(pulled["from"], [mesh[1].status()["node_id"]], "who sent it")
        trail.says("home_here", "one of its homes, since 20")
        trail.lacks("too_few_copies", "cached_copy", "pushed_by_client", "node_alone", "members_away")
        trail = until_why(mesh[1], digest, "home_here", "the first copy counts")
        equal(trail.says("whole_here")["size"], len(layer), "its size")
        trail.says("pushed_by_client", "A client at 127.0.0.1", "pushed it here on 20")
        trail.lacks("pulled_from_peers", "source_not_known")
        # The same for people, each line with its code.
        text = mesh[1].cli("why", digest).stdout
        check(text.startswith(digest + "\nok  It is here on node1, whole"), text)
        check("[pushed_by_client]" in text and "[home_here]" in text, text)
        # Who sent it is remembered for as long as the process runs.
        for node in mesh.nodes:
            node.stop()
        for node in mesh.nodes:
            mesh.restart(node)
        mesh.settle()
        why(mesh[1], digest).says("pushed_by_client", "before the last start of this node, on 20")
        why(mesh[2], digest).says("source_not_known", "before the last start")


def test_a_cached_copy_is_pinned_evicted_and_fetched_again():
    """Will it stay? Why has it gone? A node with room for three of six blobs."""
    with Mesh(1, "--replicas", "1") as mesh:
        small = mesh.add("--store-max-bytes", "7MiB", "--store-min-free", "0")
        mesh.settle()
        digests = [mesh[1].push_blob("a/b", os.urandom(2 * MIB)) for _ in range(6)]

        def pull(n):
            equal(small.get(f"/v2/a/b/blobs/{digests[n]}").status, 200, f"blob {n}")

        pull(0)
        time.sleep(0.01)
        pull(1)
        cached = until_why(small, digests[1], "whole_here", "it is in its place").says(
            "cached_copy", "may make room for others: the store has 4.0 MiB of 7.0 MiB", "1 other would go before this")
        equal(cached["used_bytes"], 4 * MIB, "used")
        small.cli("pin", digests[0])
        trail = why(small, digests[0])
        trail.says("pinned", "it stays, whatever else needs room")
        trail.lacks("cached_copy")
        for n in range(2, 6):
            pull(n)
        trail = why(small, digests[1])
        trail.says("evicted", "made room for others on 20", "of 7.0 MiB now")
        trail.says("held_elsewhere", "node1 (home) has it")
        trail.lacks("whole_here")
        pull(1)  # a client has the last byte before the file is in its place
        until_why(small, digests[1], "whole_here", "it is here again").says("pulled_from_peers")


def test_a_reader_keeps_it_from_going():
    with Mesh(1) as mesh:
        node = mesh[1]
        digest = node.push_blob("a/b", os.urandom(64 * MIB))
        why(node, digest).lacks("in_use")
        client = slow_reader(node, f"/v2/a/b/blobs/{digest}")
        in_use = until_why(node, digest, "in_use", "the client holds it").says("in_use", "1 open file")
        equal(in_use["readers"], 1, "readers")
        client.close()
        until(lambda: "in_use" not in why(node, digest).codes(), "it is let go")


def test_what_is_mirrored_came_from_its_registry_or_from_who_fetched_it():
    with mirrored(2) as (mesh, upstream):
        layer = os.urandom(MIB)
        manifest, _ = upstream.push_manifest("library/app", "v1", [layer])
        for node in (mesh[1], mesh[2]):
            pull(node, "library/app", "v1")
        for digest in (manifest, digest_of(layer)):
            trail = until_why(mesh[1], digest, "fetched_from_registry", "who fetched it says so")
            trail.says("fetched_from_registry", "This node fetched it from its registry on ")
            trail.lacks("pulled_from_peers", "source_not_known")
        trail = until_why(mesh[2], digest_of(layer), "pulled_from_peers", "the other one names it")
        trail.says("pulled_from_peers", "It came from node1 (")
        trail.lacks("fetched_from_registry")


def test_what_nobody_knows():
    """Exit code 4, with what was asked; misspelt words are exit code 2."""
    with Mesh(1) as mesh:
        node = mesh[1]
        nothing = "sha256:" + "0" * 64
        trail = why(node, nothing, code=4)
        trail.says("nobody_holds_it", "no member that can be reached is known to have it")
        trail.says("node_alone", "node1 is a mesh of one")
        why(node, "md5:" + "0" * 32, code=4).says("digest_not_supported", "sha256 and sha512", "md5:0000")
        trail = why(node, "no/such:v1", code=4)
        trail.says("repository_unknown", "No member knows a repository no/such: its owners node1 have nothing")
        node.push_manifest("team/app", "v1", [b"layer"])
        trail = why(node, "team/app:v2", code=4)
        equal(trail.says("tag_unknown", "team/app has no tag v2; it has v1")["tags"], ["v1"], "its tags")
        for wrong in ("sha256:12", "UPPER/case:1", "a b", "team/app@sha256:12", "x" * 2000):
            node.cli("why", wrong, code=2)
        node.cli("why", code=2)
        node.stop()
        node.cli("why", nothing, code=3)


def test_a_registry_that_is_down_is_named():
    """Who pulls through the mesh was told to compare the name, letter by letter."""
    with Mesh(0) as mesh, socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))  # and does not listen
        node = mesh.add("--upstream-url", f"http://127.0.0.1:{taken.getsockname()[1]}")
        check(node.get("/v2/team/app/manifests/v1").status >= 500, "the registry is away")
        trail = why(node, "team/app:v1", code=4)
        trail.says("repository_unknown", "its registry did not give it", "connect")


def test_one_node_has_too_few_copies():
    with Mesh(1) as mesh:
        digest = mesh[1].push_blob("a/b", b"a layer")
        short = until_why(mesh[1], digest, "too_few_copies", "one of two")
        cause = short.says("too_few_copies", "1 of the 2 copies that should count (node1)")
        check("start another" in cause["do"], cause)
        mesh.add()
        mesh.settle()
        until(lambda: "too_few_copies" not in why(mesh[1], digest).codes(), "a copy is made", 30)


def test_a_copy_waits_for_a_node_that_hangs():
    with Mesh(2) as mesh:
        digest = digest_of(b"a layer")
        place = mesh[1].request("POST", "/v2/a/b/blobs/uploads/").header("Location")
        mesh[2].process.send_signal(signal.SIGSTOP)
        try:
            # Its row waits for node 2 as well, and so does the client.
            push = threading.Thread(target=mesh[1].request, args=("PUT", f"{place}?digest={digest}", b"a layer"))
            push.start()
            cause = until_why(mesh[1], digest, "copies_wait", "it waits", 5, code=None).says(
                "copies_wait", "1 of 2 copies are made; it waits for node2")
            equal(cause["waits_for"], ["node2"], "who")
        finally:
            mesh[2].process.send_signal(signal.SIGCONT)
        push.join(30)
        until(lambda: "copies_wait" not in why(mesh[1], digest).codes(), "it is made", 30)


def test_an_image_and_its_parts():
    """Of a name: what its owners say, which manifest, and which parts are here or elsewhere."""
    with Mesh(3) as mesh:
        layer = os.urandom(300_000)
        manifest, _ = mesh[1].push_manifest("team/app", "v1", [layer])
        trail = why(mesh[1], "team/app:v1")
        names = trail.says("tag_names_manifest", f"team/app:v1 names {manifest}", "node1", "node2", "node3",
                           "through node1")
        equal(names["manifest"], manifest, "the manifest")
        equal(trail.says("whole_here")["digest"], manifest, "whose bytes are meant")
        equal(trail.says("image_whole_here", "All 2 parts that it names are here")["parts"], 2, "config and layer")
        # A client's whole reference, with the node as its host, and the tag that is not said.
        why(mesh[1], f"{mesh[1].ready['http']}/team/app:v1").says("tag_names_manifest")
        why(mesh[1], "team/app", code=4).says("tag_unknown", "no tag latest")
        without = [node for node in mesh.nodes if not os.path.exists(file_of(node, digest_of(layer)))]
        equal(len(without), 1, "one node has no copy of the layer")
        trail = why(without[0], "team/app:v1")
        trail.says("tag_names_manifest")
        trail.says("parts_elsewhere", "fetched from other members when asked for:", "that it names")
        trail.lacks("part_missing", "image_whole_here")
        # By digest: a right of the repository, whoever holds the bytes.
        linked = why(mesh[2], f"team/app@{digest_of(layer)}").says("linked_here", "has it as a blob of 293 KiB")
        equal(linked["kind"], "blob", "kind")
        why(mesh[2], f"team/app@{manifest}").says("linked_here", "as a manifest of")
        other = mesh[1].push_blob("other/app", b"not of team/app")
        why(mesh[1], f"team/app@{other}", code=4).says("not_linked", "team/app does not have sha256:", "answered 404")


def test_a_slow_image_for_several_platforms():
    """As most are. No layer was named, and the platforms that nobody had wanted were told as lost."""
    with mirrored(1, "--download-limit", "1MiB") as (mesh, upstream):
        layer, children = os.urandom(16 * MIB), []
        for processor, layers in (("amd64", [layer]), ("arm64", [b"other"])):
            digest, text = upstream.push_manifest("library/app", processor, layers)
            children.append({"mediaType": MANIFEST, "digest": digest, "size": len(text),
                             "platform": {"os": "linux", "architecture": processor}})
        kind = "application/vnd.oci.image.index.v1+json"
        index = json.dumps({"schemaVersion": 2, "mediaType": kind, "manifests": children}).encode()
        equal(upstream.request("PUT", "/v2/library/app/manifests/v1", index, {"Content-Type": kind}).status, 201, "PUT")
        mesh[1].cli("pull", "library/app:v1", "--platform", "linux/amd64", "--no-wait")
        until(lambda: os.path.exists(part_of(mesh[1], digest_of(layer))), "the layer is on its way")
        trail = why(mesh[1], "library/app:v1")
        trail.lacks("image_whole_here", "part_missing", "part_not_linked")
        trail.says("parts_elsewhere", "or its registry")
        trail.says("downloading", f"{digest_of(layer)[:19]}: It is on its way")
        trail.says("held_to_rate", "1.0 MiB a second")


def test_what_was_deleted_says_when_and_through_whom():
    with Mesh(2, "--deletes", "allow") as mesh:
        image, _ = mesh[1].push_manifest("team/old", "v1", [b"an old layer"])
        equal(mesh[2].request("DELETE", f"/v2/team/old/manifests/{image}").status, 202, "an image")
        why(mesh[1], f"team/old@{digest_of(b'an old layer')}").says("link_deleted", "with the last manifest")
        layer = b"a layer"
        mesh[1].push_manifest("team/app", "v1", [layer])
        mesh[1].push_manifest("team/app", "v2", [layer], config=b"{ }")
        equal(mesh[2].request("DELETE", "/v2/team/app/manifests/v1").status, 202, "the tag")
        trail = why(mesh[1], "team/app:v1")
        trail.says("tag_deleted", "team/app:v1 was deleted on 20", "through node2")
        equal(mesh[2].request("DELETE", f"/v2/team/app/blobs/{digest_of(layer)}").status, 202, "the layer")
        why(mesh[1], f"team/app@{digest_of(layer)}").says("link_deleted", "was deleted from team/app on 20",
                                                          "through node2")
        part = why(mesh[1], "team/app:v2").says("part_not_linked", "does not have the blob sha256:",
                                                "was deleted on 20", "answered 404")
        equal(part["part"], digest_of(layer), "which part")


def test_members_that_are_gone_and_owners_out_of_reach():
    """With one of three away everything is answered; with two, nothing is told of repositories."""
    with Mesh(3) as mesh:
        mesh[1].push_manifest("team/app", "v1", [b"a layer"])
        mesh[3].kill()
        trail = until_why(mesh[1], "team/app:v1", "members_away", "node 3 is missed", 30)
        trail.says("members_away", "Out of reach: node3 (dead for")
        trail.says("tag_names_manifest", "node3 (dead for")
        mesh[2].kill()
        trail = until_why(mesh[1], "team/app:v1", "node_cut_off", "node 2, too", 30)
        trail.says("node_cut_off", "reaches none of the 2 other members it knows", "node2 (dead for")
        trail.says("owners_unreachable", "cannot be told", "2 of its 3 owners must answer", "node2", "answered 503")


def test_the_only_holder_is_down():
    """Not "nobody has it": who has it, and since when it is away."""
    with Mesh(2, "--replicas", "1") as mesh:
        digest = mesh[2].push_blob("a/b", b"a layer")
        until_why(mesh[1], digest, "held_elsewhere", "the directory knows").says("held_elsewhere", "node2 (home) has")
        mesh[2].kill()
        trail = until_why(mesh[1], digest, "holders_away", "node 2 is missed", 30)
        trail.says("holders_away", "all that had it, as this node last heard, are out of reach: node2 (dead")
        trail.lacks("nobody_holds_it")


def test_files_that_are_lost_damaged_and_healed():
    with Mesh(2) as mesh:
        node = mesh[1]
        layer = os.urandom(300_000)
        digest = node.push_blob("a/b", layer)
        until_why(mesh[2], digest, "home_here", "two homes")
        os.unlink(file_of(node, digest))
        equal(node.get(f"/v2/a/b/blobs/{digest}").body, layer, "from the other copy")
        healed = until_why(node, digest, "healed", "it is fetched anew", 40)
        healed.says("healed", "was lost on 20", "since its file was gone; this one came later")
        healed.says("pulled_from_peers", "node2")
        healed.says("home_here")


def test_the_only_copy_is_lost():
    """Nothing here can mend it: each sentence says who must do what. First the file goes, then a bit flips."""
    with Mesh(1) as mesh:
        node = mesh[1]
        layer = os.urandom(300_000)
        node.push_manifest("team/app", "v1", [layer])
        digest = digest_of(layer)
        os.unlink(file_of(node, digest))
        equal(node.get(f"/v2/team/app/blobs/{digest}").status, 503, "GET")
        trail = why(node, digest)
        trail.says("file_missing", "was withdrawn on 20", "since its file was gone")
        trail.says("nobody_holds_it")
        lost = trail.says("home_without_bytes", "looks for another copy every 30 s")
        check("push the image again" in lost["do"], lost)
        missing = why(node, "team/app:v1").says("part_missing", "The blob sha256:",
                                                "293 KiB) of the image cannot be had")
        equal(missing["part"], digest, "which part")
        node.push_blob("team/app", layer)
        trail = why(node, digest)
        trail.says("whole_here")
        trail.lacks("file_missing", "home_without_bytes")
        flip(file_of(node, digest), 5)
        node.cli("verify", digest, code=5)
        why(node, digest).says("bad_bytes", "since its bytes had changed on the disk")


def test_a_pull_whose_source_hangs():
    """How far it is, who is silent since when, when it is given up; and afterwards what is left of it."""
    with Mesh(2, "--replicas", "1") as mesh:
        source, puller = mesh.nodes
        digest = source.push_blob("a/b", os.urandom(400 * MIB))
        answer = []

        def pull():
            try:
                answer.append(puller.get(f"/v2/a/b/blobs/{digest}").status)
            except (http.client.HTTPException, OSError) as broken:
                answer.append(broken)

        client = threading.Thread(target=pull, daemon=True)
        client.start()
        path = part_of(puller, digest)
        until(lambda: os.path.exists(path) and os.stat(path).st_blocks * 512 > 4 * MIB, "it has begun")
        source.process.send_signal(signal.SIGSTOP)
        try:
            silent = until_why(puller, digest, "peer_silent", "its silence is noticed", 5)
            silent.says("peer_silent", "node1", "has sent no byte for")
            way = silent.says("downloading", "It is on its way here, for", "of 400 MiB", "Asked of node1")
            check(0 < way["have"] < way["chunks"], way)
            until(lambda: "Who reads it waits for chunk" in why(puller, digest).says("downloading")["text"],
                  "the chunk that is late is named", 5)
            trail = until_why(puller, digest, "no_source_answers", "nobody else has it", 10)
            trail.says("no_source_answers", "No member that has a missing chunk has answered for",
                       "at 10 s it is given up")
            client.join(60)
            check(answer, "the client was told")
            trail = until_why(puller, digest, "last_pull_failed", "it is given up", 20)
            trail.says("last_pull_failed", "The last pull of it failed on 20", "no member that has the missing chunks",
                       "node1")
            left = trail.says("part_left", "chunks are here from a pull that ended early")
            check(0 < left["have"] < left["chunks"], left)
            # What is left outlives the death of the process.
            puller.kill()
            puller.start("--join", source.ready["gossip"], "--cluster-key-file", mesh.key_file(), "--replicas", "1")
            why(puller, digest).says("part_left")
        finally:
            source.process.send_signal(signal.SIGCONT)
        mesh.settle()
        equal(puller.get(f"/v2/a/b/blobs/{digest}").status, 200, "the next pull")
        why(puller, digest).says("whole_here")


def test_a_peer_that_sent_bad_bytes_is_named():
    with Mesh(3, *SLOW_HOMES) as mesh:
        layer, digest, puller, rotten = rotten_home(mesh, "a/b")
        equal(puller.get(f"/v2/a/b/blobs/{digest}").body, layer, "the layer")
        trail = why(puller, digest)
        named = trail.says("peer_quarantined", f"node{rotten.number} is asked for nothing for another",
                           "what it sent did not hold: chunk")
        equal(named["node_id"], rotten.status()["node_id"], "who")
        check("alive, quarantined" in puller.cli("peers").stdout, "the table of peers names it, too")
        trail.says("pulled_from_peers", "node1")


def test_no_room_for_it():
    with Mesh(1, "--replicas", "1") as mesh:
        small = mesh.add("--store-max-bytes", "4MiB", "--store-min-free", "0")
        mesh.settle()
        digest = mesh[1].push_blob("a/b", os.urandom(8 * MIB))
        equal(small.get(f"/v2/a/b/blobs/{digest}").status, 200, "it passes through")
        trail = why(small, digest)
        cause = trail.says("no_room", "for lack of room", "of 4.0 MiB in use, and it takes 8.0 MiB")
        check("store.max-bytes" in cause["do"], cause)
        trail.says("held_elsewhere", "node1")


def test_a_node_that_is_not_ready_says_why():
    """Its seed is not there; and, of another: the seed has another key."""
    with Mesh(start=False) as mesh:
        node = mesh.make()
        key = os.path.join(mesh.root, "some.key")
        with open(key, "w", encoding="utf-8") as f:
            f.write(secrets.token_hex(16))
        os.chmod(key, 0o600)
        node.start("--join", "127.0.0.1:1", "--cluster-key-file", key)
        nothing = "sha256:" + "0" * 64
        why(node, nothing, code=None).says("node_not_ready", "node1 does not answer for repositories", "seeds", "503")
        why(node, "a/b:v").says("owners_unreachable", "cannot be told")
        other = mesh.make()
        with open(key, "w", encoding="utf-8") as f:
            f.write(secrets.token_hex(16))
        other.start("--join", node.ready["gossip"], "--cluster-key-file", key)
        trail = until_why(other, nothing, "node_warning", "its seed refuses it", 15, code=None)
        trail.says("node_warning", "refused this node", "key")


def test_a_node_that_drains_and_one_that_stops():
    with Mesh(1, "--replicas", "1") as mesh:
        node = mesh[1]
        mesh.add("--store-max-bytes", "1MiB", "--store-min-free", "0")
        mesh.settle()
        digest = node.push_blob("a/b", os.urandom(64 * MIB))
        node.cli("drain", "--no-wait")
        trail = until(lambda: (t := why(node, digest)) and "it waits for node2" in json.dumps(t.causes) and t,
                      "it waits for node2", 30)
        trail.says("node_draining", "hands off what it keeps and takes no pushes", "it waits for node2")
        client = slow_reader(node, f"/v2/a/b/blobs/{digest}")
        node.process.send_signal(signal.SIGTERM)
        until_why(node, digest, "node_stopping", "it ends what is in flight", 5).says(
            "node_stopping", "node1 is stopping: it ends what is in flight")
        client.close()


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
