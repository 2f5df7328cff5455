"""fastreg pull: an image is brought to nodes before anybody asks for it there."""
import json
import os
import signal
import subprocess
import sys
import termios
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import FASTREG, MANIFEST, Mesh, check, digest_of, equal, file_of, flip, run_cases, until  # noqa: E402
from kills import admin  # noqa: E402
from upstream import Upstream, mirrored, once  # noqa: E402

INDEX = "application/vnd.oci.image.index.v1+json"


def nodes_with(mesh, digests):
    """The numbers of those that have all of it on their disk."""
    return [node.number for node in mesh.nodes if all(os.path.exists(file_of(node, d)) for d in digests)]


def parts_of(digest, text):
    manifest = json.loads(text)
    return [digest, manifest["config"]["digest"], *(layer["digest"] for layer in manifest["layers"])]


def test_an_image_comes_to_every_node():
    """The first pod of a thousand must not wait for its layers, and nobody loads them onto nodes by hand."""
    with Mesh(5) as mesh:
        parts = parts_of(*mesh[1].push_manifest("team/app", "v1", [os.urandom(9_000_000), os.urandom(70_000), b""]))
        said = mesh[3].json("pull", "team/app:v1", "--nodes", "all")
        equal((said["state"], said["nodes"]["done"], said["blobs"]), ("done", 5, 5), "what the command says")
        equal(nodes_with(mesh, parts), [1, 2, 3, 4, 5], "who has it")
        before = [node.status()["bytes"]["out"]["peer"]["tcp"] for node in mesh.nodes]
        shown = mesh[3].cli("pull", f"127.0.0.1:8080/team/app@{parts[0]}", "--nodes", "all").stdout
        check("on 5 of 5 nodes" in shown, f"again, as people read it: {shown}")
        equal([node.status()["bytes"]["out"]["peer"]["tcp"] for node in mesh.nodes], before, "nothing is sent twice")


def test_an_image_with_a_large_manifest():
    """Models of hundreds of files have one of over 64 KiB, and nodes that had it refused the pull."""
    with Mesh(3, "--replicas", "1") as mesh:
        parts = parts_of(*mesh[1].push_manifest("team/model", "v1", [os.urandom(300_000)],
                                                extra={"annotations": {"files": "x" * 200_000}}))
        for _ in range(2):  # the second time all have it
            equal(mesh[1].json("pull", "team/model:v1", "--nodes", "all")["nodes"]["done"], 3, "nodes")
        equal(nodes_with(mesh, parts), [1, 2, 3], "who has it")


def test_some_nodes_are_chosen():
    """A model for one rack, or a few spare copies: the same ones each time, so that a second run has nothing to do."""
    with Mesh(0) as mesh:
        for zone in ("a", "a", "b", "b", "b"):
            mesh.add("--zone", zone, "--replicas", "1")
        mesh.settle()
        layers = [os.urandom(300_000)]
        in_zone = parts_of(*mesh[1].push_manifest("team/zone", "v1", layers))
        equal(mesh[1].json("pull", "team/zone:v1", "--nodes", "zone:b")["nodes"]["all"], 3, "nodes of the zone")
        equal(nodes_with(mesh, in_zone), [1, 3, 4, 5], "node 1 took the push")
        few = parts_of(*mesh[1].push_manifest("team/few", "v1", [os.urandom(300_000)]))
        for node in (mesh[1], mesh[4]):
            equal(node.json("pull", "team/few:v1", "--nodes", "2")["nodes"]["done"], 2, "nodes")
        check(len(nodes_with(mesh, few)) <= 3, f"two, and the one that took the push: {nodes_with(mesh, few)}")
        own = parts_of(*mesh[1].push_manifest("team/own", "v1", [os.urandom(300_000)]))
        mesh[2].cli("pull", "team/own:v1")
        equal(nodes_with(mesh, own), [1, 2], "without --nodes it is the node that is asked")


def test_what_cannot_be_is_said():
    """Scripts branch on the exit code, and people read why."""
    with Mesh(2) as mesh:
        mesh[1].push_manifest("team/app", "v1", [os.urandom(1000)])
        for words, code, text in ((("team/app:v2",), 4, "no tag v2"),
                                  (("team/app:v1", "--nodes", "zone:x"), 4, "zone 'x'"),
                                  (("team/app:v1", "--nodes", "3"), 4, "not 3 nodes"),
                                  (("team/app:v2", "--nodes", "most"), 2, "'most' names no nodes; write all, a number"),
                                  (("team/app:v2", "--platform", "amd64"), 2, "'amd64' is no platform"),
                                  (("Team/App",), 2, "Team/App"), ((digest_of(b""),), 2, "a digest alone")):
            said = mesh[2].cli("pull", *words, code=code).stderr
            check(text in said, f"{words}: {said}")


def test_one_platform_of_an_image_for_many():
    """An index of ten platforms is ten images, of which a node runs one."""
    with Mesh(2) as mesh:
        children, kept = [], {}
        for platform in ("linux/amd64", "linux/arm64/v8", "windows/amd64"):
            digest, text = mesh[1].push_manifest("team/app", platform.replace("/", "-"), [os.urandom(50_000)])
            system, processor, *variant = platform.split("/")
            kept[platform] = parts_of(digest, text)
            children.append({"mediaType": MANIFEST, "digest": digest, "size": len(text),
                             "platform": {"os": system, "architecture": processor,
                                          **({"variant": variant[0]} if variant else {})}})
        text = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": children}).encode()
        pushed = mesh[1].request("PUT", "/v2/team/app/manifests/v1", text, {"Content-Type": INDEX})
        equal(pushed.status, 201, "the index")
        mesh.add("--replicas", "1")  # has nothing yet
        mesh.settle()
        mesh[3].cli("pull", "team/app:v1", "--platform", "linux/arm64")
        equal([3 in nodes_with(mesh, kept[p]) for p in kept], [False, True, False], "the one that was meant")
        mesh[3].cli("pull", "team/app:v1", "--platform", "linux/amd64/v1")  # indexes leave the first variant out
        equal([3 in nodes_with(mesh, kept[p]) for p in kept], [True, True, False], "and one by its full name")
        said = mesh[3].cli("pull", "team/app:v1", "--platform", "plan9/mips", code=4).stderr
        check("windows/amd64" in said, f"what there is: {said}")
        inner = {"mediaType": INDEX, "digest": digest_of(text), "size": len(text)}
        outer = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": [inner]}).encode()
        equal(mesh[1].request("PUT", "/v2/team/app/manifests/outer", outer, {"Content-Type": INDEX}).status, 201, "PUT")
        mesh[3].cli("pull", "team/app:outer", "--platform", "plan9/mips", code=4)  # it ended well, without a layer
        mesh[3].cli("pull", "team/app:outer", "--platform", "linux/arm64")
        equal(mesh[3].json("pull", "team/app:v1", "--platform", "all")["blobs"], 1 + 3 * 2 + 1, "all of it")
        equal(len(nodes_with(mesh, [d for parts in kept.values() for d in parts])), 3, "everywhere")


def test_a_single_image_is_for_one_platform():
    """No index says so: the pods of another kind of machine would find out, with `exec format error`."""
    with Mesh(2) as mesh:
        config = json.dumps({"os": "linux", "architecture": "amd64"}).encode()
        mesh[1].push_manifest("team/app", "v1", [os.urandom(50_000)], config=config)
        said = mesh[2].cli("pull", "team/app:v1", "--platform", "linux/arm64", code=4).stderr
        check("the image is not for linux/arm64; it is for linux/amd64" in said, said)
        for platform in ("linux/amd64", "linux/amd64/v2", "all"):
            mesh[2].cli("pull", "team/app:v1", "--platform", platform)
        mesh[1].push_manifest("team/chart", "v1", [os.urandom(50_000)])  # its configuration names none
        mesh[2].cli("pull", "team/chart:v1", "--platform", "linux/arm64")


def test_a_layer_that_cannot_be_had_is_told_while_it_is_tried():
    """Its only copy is damaged: the command was silent for a minute, as if it hung."""
    with Mesh(0) as mesh:
        for _ in range(2):
            mesh.add("--replicas", "1")
        mesh.settle()
        layer = os.urandom(300_000)
        mesh[1].push_manifest("team/app", "v1", [layer])
        holder = next(node for node in mesh.nodes if os.path.exists(file_of(node, digest_of(layer))))
        other = next(node for node in mesh.nodes if node is not holder)
        equal(other.get(f"/v2/team/app/blobs/{digest_of(b'{}')}").status, 200, "its configuration is there already")
        flip(file_of(holder, digest_of(layer)), 7)
        command = subprocess.Popen([FASTREG, "pull", "team/app:v1", "--data-dir", other.data_dir],
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        try:
            first = command.stderr.readline()
            command.send_signal(signal.SIGINT)
            said = command.communicate(timeout=60)
        finally:
            command.kill()
        begin = f"fastreg: node{other.number} tries again: node{holder.number} "  # and what is the matter there
        check(first.startswith(begin) and digest_of(layer) in first, f"{first} {said}")
        equal(command.returncode, 5, f"what was stopped: {said}")


def test_a_full_store_makes_room_from_other_images():
    """The image's own base layer went, being the oldest; and the command said "done" whatever was left."""
    with Mesh(1, "--replicas", "1") as mesh:
        small = mesh.add("--store-max-bytes", "12MiB", "--store-min-free", "0")
        mesh.settle()
        base = os.urandom(3_000_000)
        for tag, layers in (("v1", [base]), ("other", [os.urandom(6_000_000)]), ("v2", [base, os.urandom(5_000_000)])):
            parts = parts_of(*mesh[1].push_manifest("team/app", tag, layers))
            small.cli("pull", f"team/app:{tag}")
            equal(nodes_with(mesh, parts), [1, 2], f"who has all of {tag}")
        mesh[1].push_manifest("team/app", "large", [os.urandom(1_000_000) for _ in range(20)])
        said = small.cli("pull", "team/app:large", code=5).stdout
        check("has the store room for all 19" in said, said)


def test_an_image_of_another_registry_is_fetched_once_for_all():
    """What people preheat most; a hundred nodes would be a hundred fetches, and a ban."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            mesh.flags = ("--upstream-url", upstream.url)
            for _ in range(4):
                mesh.add()
            mesh.settle()
            parts = parts_of(*upstream.push_manifest("library/app", "v1", [os.urandom(6_000_000), os.urandom(90_000)]))
            upstream.forget()
            equal(mesh[2].json("pull", "library/app:v1", "--nodes", "all")["nodes"]["done"], 4, "nodes")
            equal(nodes_with(mesh, parts), [1, 2, 3, 4], "who has it")
            once(upstream, parts[1:])
        finally:
            upstream.close()


def test_owners_that_stand_still_for_a_moment_do_not_fail_it():
    """One 503 for the next layer ended a node's whole pull."""
    with Mesh(5, "--replicas", "1", "--download-limit", "2MiB", "--deletes", "allow") as mesh:
        causes = json.loads(mesh[1].cli("why", "team/app:v1", "--json", code=None).stdout)
        named = next(cause["owners"] for cause in causes if "owners" in cause)
        owners = [node for node in mesh.nodes if f"node{node.number}" in named]
        holder, puller = (node for node in mesh.nodes if node not in owners)
        parts = parts_of(*holder.push_manifest("team/app", "v1", [os.urandom(1_000_000) for _ in range(12)]))
        command = subprocess.Popen([FASTREG, "pull", "team/app:v1", "--data-dir", puller.data_dir],
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        try:
            until(lambda: puller.status()["bytes"]["in"]["peer"]["tcp"] > 500_000, "layers come")
            # Or it would go on by the manifest (docs/decisions/0088).
            equal(puller.request("DELETE", "/v2/team/app/manifests/v1").status, 202, "the tag is deleted")
            for owner in owners:
                owner.process.send_signal(signal.SIGSTOP)
            first = command.stderr.readline()
            for owner in owners:
                owner.process.send_signal(signal.SIGCONT)
            said = command.communicate(timeout=60)
        finally:
            command.kill()
        check("tries again" in first and "owners must answer" in first, f"{first} {said}")
        check(command.returncode == 0 and puller.number in nodes_with(mesh, parts), f"in the end: {said}")


def test_a_node_that_does_not_answer_holds_up_nobody():
    """One of a thousand is always broken: the others have the image, and this one is named."""
    with Mesh(4) as mesh:
        parts = parts_of(*mesh[1].push_manifest("team/app", "v1", [os.urandom(3_000_000)]))
        mesh[4].process.send_signal(signal.SIGSTOP)
        began = mesh[1].json("pull", "team/app:v1", "--nodes", "all", "--no-wait")
        equal(began["state"], "running", "the command does not wait")
        until(lambda: set(nodes_with(mesh, parts)) >= {1, 2, 3}, "the others have it", 10)
        done = mesh[2].cli("pull", "team/app:v1", "--nodes", "all", "--json", code=None)
        said = json.loads(done.stdout)
        if said["nodes"]["all"] == 4:  # else it was taken for dead before the question
            equal((done.returncode, said["state"], said["nodes"]["done"]), (5, "partly", 3), "three of four")
            equal([node["name"] for node in said["failed"]], ["node4"], "who is missing")


def test_a_node_that_dies_and_comes_back_meanwhile_gets_it_too():
    """It stayed among the failed; and what it had was taken from the rate of the others, which fell to 0."""
    with Mesh(2, "--replicas", "1") as mesh:
        mesh.add("--download-limit", "8MiB")
        mesh.add("--download-limit", "1MiB")  # it keeps the pull from ending
        mesh.settle()
        parts = parts_of(*mesh[1].push_manifest("team/app", "v1", [os.urandom(64_000_000)]))
        number = mesh[1].json("pull", "team/app:v1", "--nodes", "all", "--no-wait")["id"]

        def told():
            return admin(mesh[1], f"/v1/pull?id={number}")
        until(lambda: mesh[3].status()["bytes"]["in"]["peer"]["tcp"] > 10_000_000, "a part has come")
        until(lambda: [node["name"] for node in told()["slowest"]] == ["node4", "node3"], "the slowest is named first")
        until(lambda: 1 < (told()["left_s"] or 0) < 100, "the time left is told")
        mesh[3].kill()
        until(lambda: told()["nodes"]["failed"] == 1, "it is given up", 30)
        for _ in range(6):
            check(told()["bytes_per_second"] > 0, f"the others go on: {told()}")
            time.sleep(0.5)
        mesh.restart(mesh[3])
        until(lambda: told()["nodes"]["failed"] == 0 and told()["nodes"]["done"] >= 3, "it is done", 30)
        check(3 in nodes_with(mesh, parts), "and has the image")


def test_a_node_that_is_being_restarted_is_named_or_taken_in():
    """In a rolling restart one always is. The command said "on 3 of 3 nodes", and no word of the fourth."""
    with Mesh(3, "--replicas", "1") as mesh:
        mesh.add("--download-limit", "1MiB")  # it keeps the second pull from ending
        mesh.settle()
        mesh[1].push_manifest("team/app", "small", [os.urandom(1000)])
        parts = parts_of(*mesh[1].push_manifest("team/app", "large", [os.urandom(32_000_000)]))
        mesh[3].stop()
        mesh.settle(3)
        shown = mesh[1].cli("pull", "team/app:small", "--nodes", "all").stdout
        check("left out: 1 node, stopped or dead (node3)" in shown, shown)
        began = mesh[1].json("pull", "team/app:large", "--nodes", "all", "--no-wait")
        equal([node["name"] for node in began["away"]], ["node3"], "who is away")
        mesh.restart(mesh[3])
        until(lambda: 3 in nodes_with(mesh, parts), "it has the image", 30)
        counts = admin(mesh[1], f"/v1/pull?id={began['id']}")["nodes"]
        equal((counts["all"], counts["away"]), (4, 0), "it counts as one of all")


def test_ctrl_c_ends_it_everywhere_and_it_goes_on_from_there():
    """Who mistook the tag wants the wires back; who did not wants nothing sent twice."""
    with Mesh(0) as mesh:
        for _ in range(4):
            mesh.add("--replicas", "1", "--upload-limit", "2MiB")
        mesh.settle()
        layer = os.urandom(16_000_000)
        mesh[1].push_manifest("team/app", "v1", [layer])

        def came():
            return [node.status()["bytes"]["in"]["peer"]["tcp"] for node in mesh.nodes[1:]]

        def quiet():
            before = came()
            time.sleep(1)
            return came() == before
        command = subprocess.Popen([FASTREG, "pull", "team/app:v1", "--nodes", "all", "--json", "--data-dir",
                                    mesh[1].data_dir], stdout=subprocess.PIPE, text=True)
        until(lambda: min(came()) > 1_000_000, "each of them pulls")
        command.send_signal(signal.SIGINT)
        said = json.loads(command.communicate(timeout=20)[0])
        equal((command.returncode, said["state"]), (5, "stopped"), "what it says")
        check("image.preheat_stopped" in mesh[1].log_text(), "the node knows")
        until(quiet, "no byte moves any more", 10)
        check(max(came()) < len(layer), f"nobody went on until the end: {came()}")

        before, number = min(came()), mesh[1].json("pull", "team/app:v1", "--nodes", "all", "--no-wait")["id"]
        until(lambda: min(came()) > before + 2_000_000, "each of them pulls again")

        def why(subject, code):
            causes = json.loads(mesh[2].cli("why", subject, "--json", code=None).stdout)
            return next(cause for cause in causes if cause["cause"] == code)
        check(digest_of(layer) in why("team/app:v1", "parts_coming")["do"], "`why` names the layer")
        check("awaited_chunk" in why(digest_of(layer), "downloading"), "and the chunk")
        until(lambda: "`upload-limit`; SIGHUP" in mesh[1].cli("why", "team/app:v1").stdout, "and the limit at work", 5)
        equal(mesh[1].json("pull", "--stop", str(number))["state"], "stopped", "one that nobody waits for")
        until(quiet, "no byte moves any more", 10)
        mesh[1].cli("pull", "--stop", "team/app:v1", code=2)

        equal(mesh[1].json("pull", "team/app:v1", "--nodes", "all")["nodes"]["done"], 4, "nodes in the end")
        check(max(came()) < len(layer) + 3_000_000, f"what had come did not come again: {came()}")


def test_a_stop_also_ends_the_same_pull_that_nobody_waits_for():
    """The terminal was lost, the command repeated and stopped: it said so, and the first one went on everywhere."""
    with Mesh(2, "--replicas", "1", "--download-limit", "1MiB") as mesh:
        mesh[1].push_manifest("team/app", "v1", [os.urandom(24_000_000)])
        lost, waited_for, other, repeated = (mesh[1].json("pull", "team/app:v1", "--nodes", nodes, "--no-wait")["id"]
                                             for nodes in ("all", "all", "2", "all"))

        def states(*numbers):
            return [admin(mesh[1], f"/v1/pull?id={number}")["state"] for number in numbers]
        equal(states(waited_for), ["running"], "what a command that waits is told")
        mesh[1].cli("pull", "--stop", str(repeated))
        equal(states(lost, waited_for, other, repeated), ["stopped", "running", "running", "stopped"], "afterwards")


def test_ctrl_c_while_the_registry_hangs():
    """With --no-wait it was lost, and no number of them ended the command."""
    for twice in (False, True):
        with mirrored(1, "--download-limit", "1MiB") as (mesh, upstream):
            upstream.push_manifest("library/app", "v1", [os.urandom(8_000_000)])
            upstream.holds_back = lambda path: "/manifests/" in path
            command = subprocess.Popen([FASTREG, "pull", "library/app:v1", "--no-wait", "--data-dir", mesh[1].data_dir],
                                       stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
            try:
                until(lambda: any("/manifests/" in path for _, path in upstream.asked), "the registry is asked")
                command.send_signal(signal.SIGINT)
                if twice:
                    until(lambda: command.send_signal(signal.SIGINT) or command.poll() is not None, "it ends", 5)
                upstream.holds_back = lambda path: False
                said = command.communicate(timeout=60)
            finally:
                command.kill()
            equal(command.returncode, -signal.SIGINT if twice else 5, str(said))


def test_a_watch_follows_the_size_of_its_terminal():
    screen, terminal = os.openpty()
    termios.tcsetwinsize(terminal, (24, 200))
    with Mesh(3) as mesh, open(screen, errors="replace") as lines:
        watcher = subprocess.Popen([FASTREG, "peers", "--watch", "--data-dir", mesh[1].data_dir], stdout=terminal)
        os.close(terminal)
        try:
            check(any("node3" in lines.readline() for _ in range(4)), "all are shown")
            termios.tcsetwinsize(screen, (4, 200))
            check(any("and 2 more" in lines.readline() for _ in range(20)), "then one is")
        finally:
            watcher.terminate()
            watcher.wait()


def test_progress_is_shown_where_standard_error_is_a_terminal():
    """`pull | tee log` showed none, and `pull 2>log` wrote it there."""
    with Mesh(2, "--replicas", "1", "--download-limit", "4MiB") as mesh:
        for tag, seen in (("out", False), ("err", True)):
            mesh[1].push_manifest("team/app", tag, [os.urandom(3_000_000)])
            screen, terminal = os.openpty()
            words = [FASTREG, "pull", f"team/app:{tag}", "--nodes", "all", "--data-dir", mesh[1].data_dir]
            command = subprocess.run(words, stdout=subprocess.PIPE if seen else terminal,
                                     stderr=terminal if seen else subprocess.PIPE, timeout=60, check=True)
            os.write(terminal, b"end")
            on_standard_error = os.read(screen, 4096) if seen else command.stderr
            os.close(terminal)
            os.close(screen)
            equal(b"\r\033[K[" in on_standard_error, seen, f"a bar, with a terminal on standard {tag}")


def test_a_fan_out_is_watched_from_before_it_begins():
    """`blob --watch` and `peers --watch` on a node that has nothing yet."""
    with Mesh(3, "--replicas", "1", "--download-limit", "3MiB") as mesh:
        layer = os.urandom(12_000_000)
        watchers = [subprocess.Popen([FASTREG, *words, "--watch", "--json", "--data-dir", mesh[3].data_dir],
                                     stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
                    for words in (("blob", digest_of(layer)), ("peers",))]
        blob, peers = watchers
        try:
            check("waiting for it" in blob.stderr.readline(), "nobody has it yet")
            mesh[1].push_manifest("team/app", "v1", [layer])
            mesh[1].json("pull", "team/app:v1", "--nodes", "all")
            shares = []
            while 1 not in shares:
                check(len(shares) < 60, f"it is shown whole in the end: {shares}")
                shown = json.loads(blob.stdout.readline())
                shares.append(shown["have"] / shown["chunks"])
            came = []
            while not came or came[-1] < len(layer):
                check(len(came) < 60, f"all of it is shown to have come: {came}")
                came.append(sum(peer["bytes_in"] for peer in json.loads(peers.stdout.readline())))
        finally:
            for watcher in watchers:
                watcher.terminate()
                watcher.communicate()
        for seen in (shares, came):
            check(seen == sorted(seen) and len(set(seen)) >= 3, f"it grows before one's eyes: {seen}")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
