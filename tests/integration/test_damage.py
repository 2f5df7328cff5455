"""What befalls the files of a node: gone, cut, grown, changed. No client sees more of it than a moment's wait."""
import os
import signal
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import (SLOW_HOMES, Mesh, check, digest_of, equal, file_of, flip, rotten_home, run_cases,  # noqa: E402
                     until)


def resize(node, digest, size):
    with open(file_of(node, digest), "r+b") as f:
        f.truncate(size)


def whole(node, digest, layer):
    path = file_of(node, digest)
    return os.path.exists(path) and os.path.getsize(path) == len(layer)


def kept(node, digest, layer):
    """And the node says so: a file has its name a moment before its row is on the disk."""
    return whole(node, digest, layer) and node.json("blob", digest)["complete"]


def pushed(mesh, layer, repo="d/d"):
    """On the first node, with its second copy on the other."""
    mesh[1].push_manifest(repo, "v", [layer])
    return f"/v2/{repo}/blobs/{digest_of(layer)}", digest_of(layer)


def test_a_file_that_is_not_whole_is_found_at_the_start():
    """After an orderly stop it was served cut short for ever; after a crash the honest peer was blamed for it."""
    with Mesh(2) as mesh:
        node = mesh[1]
        layer = os.urandom(3_000_000)
        url, digest = pushed(mesh, layer)
        for sig in (signal.SIGTERM, signal.SIGKILL):
            for size in (1000, 3_000_001):
                node.stop(sig)
                resize(node, digest, size)
                mesh.restart(node)
                mesh.settle()
                began = time.monotonic()
                answer = node.get(url)
                equal(answer.status, 200, f"{sig.name}, {size} bytes: {answer.body[:200]}")
                check(answer.body == layer, f"{sig.name}, {size} bytes: the layer, from the other copy")
                check(time.monotonic() - began < 5, "at once")
                until(lambda: whole(node, digest, layer), "a home has it again")
        check("peer.blamed" not in node.log_text(), "nobody is blamed for the size of a file here")


def test_a_rotten_cached_copy_is_not_taken_for_the_last_one():
    """Asked to take over from a node that left, its holder said yes without a look, and the good copy was gone."""
    with Mesh(2, "--replicas", "1") as mesh:
        layer = os.urandom(3_000_000)
        url, digest = pushed(mesh, layer)
        check(mesh[2].get(url).body == layer, "a cached copy")
        until(lambda: kept(mesh[2], digest, layer), "is kept")
        flip(file_of(mesh[2], digest), 5)
        mesh[1].cli("leave")
        check(mesh[2].get(url).body == layer, "it was fetched anew before the other one went")


def test_a_client_that_refuses_a_layer_and_asks_again_gets_a_good_one():
    """It got the same flipped bit at every try, until a peer asked for the blob or the scrub came to it."""
    with Mesh(2) as mesh:
        layer = os.urandom(3_000_000)
        url, digest = pushed(mesh, layer)
        flip(file_of(mesh[1], digest), 5)
        check(mesh[1].get(url).body != layer, "the file goes out as it is")
        mesh[1].get(url)
        until(lambda: "blob.withdrawn" in mesh[1].log_text(), "the second try has it read back", 5)
        check(mesh[1].get(url).body == layer, "the third is answered from the other copy")


def test_a_layer_that_is_pushed_again_replaces_its_rotten_copy():
    """That is what an operator does when clients complain of a digest; the upload was thrown away for the old file."""
    with Mesh(1) as mesh:
        layer = os.urandom(300_000)
        url, digest = pushed(mesh, layer)
        flip(file_of(mesh[1], digest), 5)
        equal(mesh[1].request("POST", f"/v2/d/d/blobs/uploads/?digest={digest}", layer).status, 201, "pushed again")
        check(mesh[1].get(url).body == layer, "the right bytes")


def test_a_file_that_goes_or_is_cut_under_a_running_node():
    """The request that meets it is answered from another copy; nobody is told that the blob is unknown."""
    with Mesh(2) as mesh:
        node = mesh[1]
        layer = os.urandom(3_000_000)
        url, digest = pushed(mesh, layer)
        for harm in (lambda: os.unlink(file_of(node, digest)), lambda: resize(node, digest, 1_000_000)):
            harm()
            equal(node.head(url).status, 200, "HEAD")
            answer = node.get(url)
            equal(answer.status, 200, f"GET: {answer.body[:200]}")
            check(answer.body == layer, "from the other copy")
            until(lambda: kept(node, digest, layer), "the file is there again")
            resize(node, digest, 1_000_000)
            part = node.get(url, Range="bytes=5-9,2000000-2000009")
            equal(part.status, 206, "several ranges")
            check(layer[2_000_000:2_000_010] in part.body, "of the right bytes")
            until(lambda: kept(node, digest, layer), "healed")
        # The other node asks this one for chunks of a cut file, and finds another way.
        third = mesh.add()
        mesh.settle()
        # A new owner that has not copied its rows yet needs both of the others.
        until(lambda: third.get("/readyz").status == 200, "the third node has its rows")
        resize(node, digest, 1_000_000)
        mesh[2].process.send_signal(signal.SIGSTOP)  # else it may give all of it, and nobody asks the other
        try:
            answers = []
            pull = threading.Thread(target=lambda: answers.append(mesh[3].get(url)))
            withdrawn = node.log_text().count("blob.withdrawn")
            pull.start()
            until(lambda: node.log_text().count("blob.withdrawn") > withdrawn, "it is asked, and finds its file cut", 9)
        finally:
            mesh[2].process.send_signal(signal.SIGCONT)
        pull.join(60)
        equal([answer.status for answer in answers], [200], "GET on a third node")
        check(answers[0].body == layer, "the right bytes")
        until(lambda: kept(node, digest, layer), "it was asked, found its file cut and has it again")


def test_a_damaged_manifest_is_answered_from_another_copy():
    """The first request was told that the digest is invalid, as if that were the client's doing."""
    with Mesh(3) as mesh:
        digest, text = mesh[1].push_manifest("d/m", "v", [b"layer"])
        holders = [node for node in mesh.nodes if os.path.exists(file_of(node, digest))]
        for node in holders:
            for harm in (lambda path: flip(path, 10), lambda path: os.truncate(path, 7), os.unlink):
                node.stop()  # it keeps what it has read in memory
                harm(file_of(node, digest))
                mesh.restart(node)
                mesh.settle()
                answer = node.get("/v2/d/m/manifests/v")
                equal((answer.status, answer.body), (200, text), "at the first request")
                until(lambda n=node: whole(n, digest, text), "healed")


def test_a_bit_flips_under_a_running_home():
    """It never spreads: the peer that is sent a bad chunk refuses it and says so, and the home reads its copy back,
    withdraws it and fetches a good one. Nobody called `verify`."""
    with Mesh(3, *SLOW_HOMES) as mesh:
        layer, digest, puller, rotten = rotten_home(mesh, "d/bits")
        equal(puller.get(f"/v2/d/bits/blobs/{digest}").body, layer, "what a third node makes of it")
        until(lambda: "blob.doubted" in rotten.log_text(), "the home is told", 10)
        until(lambda: "blob.withdrawn" in rotten.log_text(), "it found its copy bad", 10)
        until(lambda: whole(rotten, digest, layer), "healed", 40)
        check("peer.blamed" in puller.log_text(), "the puller knew whose it was")
        equal(sum(node.log_text().count("blob.withdrawn") for node in (mesh[1], puller)), 0, "nobody else's copy went")


def test_a_bit_flips_and_nobody_reads_the_blob():
    """It is found by reading back in the background, withdrawn at once, counted, and the home has a whole copy again
    from the other home. Nobody called `verify`, and no client or peer asked for it."""
    with Mesh(2, "--store-scrub-every", "2s") as mesh:
        node = mesh[2]
        layer = os.urandom(3_000_000)
        _, digest = pushed(mesh, layer)
        until(lambda: whole(node, digest, layer), "the second copy")
        flip(file_of(node, digest), 2_345_678)
        until(lambda: "blob.withdrawn" in node.log_text(), "it is found", 30)
        check("scrub.doubts" in node.log_text(), node.log_tail())

        def healed():
            if not whole(node, digest, layer):
                return False
            with open(file_of(node, digest), "rb") as f:
                return digest_of(f.read()) == digest

        until(healed, "it has the right bytes again", 40)
        store = node.status()["store"]
        check(store["scrub"]["bad"] == 1 and store["withdrawn"] == 1, store)
        check("damaged" in node.cli("status").stdout, "status says it to people")
        check("blob.withdrawn" not in mesh[1].log_text(), "the sound copy stays")


def test_the_last_copy_is_found_bad():
    """Nobody can heal it: the log says so in as many words, and the status warns until it is pushed again."""
    with Mesh(1, "--replicas", "1", "--store-scrub-every", "2s") as mesh:
        node = mesh[1]
        layer = os.urandom(200_000)
        url, digest = pushed(mesh, layer)
        flip(file_of(node, digest), 100_000)
        until(lambda: "home.not_healed" in node.log_text(), "it is said", 60)
        check("last whole copy" in node.log_text(), node.log_tail())
        check(any("damaged or gone" in w for w in node.status()["warnings"]), node.status()["warnings"])
        equal(node.get(url).status, 503, "it is not served")
        node.push_blob("d/d", layer)
        equal(node.get(url).body, layer, "and is again, once pushed")
        until(lambda: not any("damaged or gone" in w for w in node.status()["warnings"]), "nothing is wanted", 60)


def test_verify_counts_a_file_that_is_gone():
    """`verify` said that all was well, with exit code 0, while the log said that the blob was withdrawn."""
    with Mesh(2) as mesh:
        node = mesh[1]
        layer = os.urandom(300_000)
        _, digest = pushed(mesh, layer)
        os.unlink(file_of(node, digest))
        done = node.cli("verify", digest, code=5)
        check("1 damaged" in done.stdout and "its file is gone" in done.stdout, done.stdout)
        until(lambda: whole(node, digest, layer), "healed")
        node.cli("verify", digest, code=0)


def test_the_only_copy_goes():
    """It is unavailable, not unknown, and who asks learns nothing of this machine's directories."""
    with Mesh(1) as mesh:
        node = mesh[1]
        layer = os.urandom(300_000)
        url, digest = pushed(mesh, layer)
        os.unlink(file_of(node, digest))
        equal(node.head(url).status, 200, "HEAD")
        answer = node.get(url)
        equal((answer.status, answer.code()), (503, "UNAVAILABLE"), "GET")
        check(mesh.root not in answer.body.decode(), answer.body)


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
