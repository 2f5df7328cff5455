"""Garbage: what no repository links any more goes from all its homes, and nothing else does, whatever happens."""
import json
import os
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, Mesh, check, digest_of, equal, file_of, run_cases, until  # noqa: E402

ROUNDS = int(os.environ.get("FR_ROUNDS", "3"))
FLAGS = ("--deletes", "allow", "--gc-grace", "2s")
INDEX = "application/vnd.oci.image.index.v1+json"


def on_disk(mesh, digest):
    """The nodes that have the bytes, by number."""
    return [node.number for node in mesh.nodes if os.path.exists(file_of(node, digest))]


def delete(node, repo, reference):
    equal(node.request("DELETE", f"/v2/{repo}/manifests/{reference}").status, 202, f"delete {repo} {reference}")


def gc_everywhere(mesh):
    """Looks now on all nodes; one that is looking by itself says so, and that is as good."""
    for node in mesh.nodes:
        if node.process.poll() is None:
            node.cli("gc", code=None)
    return True


def dry_run(node):
    done = until(lambda: (lambda ran: ran.returncode == 0 and ran)(node.cli("gc", "--dry-run", "--json", code=None)),
                 "no other look is under way")
    return json.loads(done.stdout)


def test_an_image_is_deleted_and_its_bytes_go_from_every_home():
    """The one promise that frees space; what another repository shares, and what was only pushed, stays."""
    with Mesh(3, *FLAGS) as mesh:
        own, shared, loose = os.urandom(300_000), os.urandom(200_000), os.urandom(100_000)
        gone, _ = mesh[1].push_manifest("team/app", "v1", [own, shared])
        kept, text = mesh[2].push_manifest("team/other", "v1", [shared])
        mesh[1].push_blob("team/app", loose)
        until(lambda: len(on_disk(mesh, digest_of(own))) >= 2, "two homes have it")
        delete(mesh[3], "team/app", gone)
        equal(mesh[2].head(f"/v2/team/app/blobs/{digest_of(own)}").status, 404, "its link went with it")
        until(lambda: gc_everywhere(mesh) and not on_disk(mesh, digest_of(own)), "the layer is gone everywhere", 30)
        until(lambda: gc_everywhere(mesh) and not on_disk(mesh, gone), "the manifest is gone everywhere", 30)
        told = [json.loads(node.cli("why", digest_of(own), "--json", code=None).stdout) for node in mesh.nodes]
        texts = [cause["text"] for causes in told for cause in causes if cause["cause"] == "collected"]
        check(texts and all("collected as garbage" in text for text in texts), f"`why` tells of it: {told}")
        time.sleep(5)  # two more graces: what stays, stays
        gc_everywhere(mesh)
        for node in mesh.nodes:
            for repo, data in (("team/other", shared), ("team/app", loose)):
                got = node.get(f"/v2/{repo}/blobs/{digest_of(data)}")
                equal((got.status, digest_of(got.body)), (200, digest_of(data)), f"node {node.number}, {repo}")
            got = node.get("/v2/team/other/manifests/v1", Accept="*/*")
            equal((got.status, got.body), (200, text), f"the other image on node {node.number}: {kept}")
        check(sum(n.status()["gc"]["collected"]["blobs"] for n in mesh.nodes) >= 4, "both, from two homes each")


def test_a_tag_is_deleted_and_the_manifest_stays():
    """A tag is a name; who has the digest can still pull."""
    with Mesh(1, *FLAGS) as mesh:
        layer = os.urandom(100_000)
        digest, _ = mesh[1].push_manifest("team/app", "v1", [layer])
        delete(mesh[1], "team/app", "v1")
        for _ in range(4):
            mesh[1].cli("gc")
            time.sleep(1)
        equal(mesh[1].get(f"/v2/team/app/manifests/{digest}", Accept="*/*").status, 200, "by its digest")
        equal(len(mesh[1].get(f"/v2/team/app/blobs/{digest_of(layer)}").body), 100_000, "its layer")


def test_layers_go_with_the_last_manifest_that_names_them():
    """Versions of one image share their base; each delete takes only what nobody else needs."""
    with Mesh(2, *FLAGS) as mesh:
        base, first, second = os.urandom(50_000), os.urandom(50_000), os.urandom(50_000)
        one, _ = mesh[1].push_manifest("team/app", "v1", [base, first])
        two, _ = mesh[2].push_manifest("team/app", "v2", [base, second])
        delete(mesh[2], "team/app", two)  # the one that was pushed last: its links are the other's again
        equal([mesh[1].head(f"/v2/team/app/blobs/{digest_of(d)}").status for d in (base, first, second)],
              [200, 200, 404], "after the second went")
        delete(mesh[1], "team/app", one)
        until(lambda: [mesh[2].head(f"/v2/team/app/blobs/{digest_of(d)}").status for d in (base, first)] == [404, 404],
              "the links are gone; one that is seconds old is looked at once more", 30)
        until(lambda: gc_everywhere(mesh) and not any(on_disk(mesh, digest_of(d)) for d in (base, first, second)),
              "the bytes are gone", 30)


def test_versions_deleted_at_once_leave_nothing_of_their_base():
    """As retention tools do it. Each delete left the base to another version that was going: it stayed for ever."""
    with Mesh(3, *FLAGS) as mesh:
        bases = []
        for turn in range(5 * ROUNDS):
            repo, base = f"team/app{turn}", os.urandom(20_000)
            bases.append(f"/v2/{repo}/blobs/{digest_of(base)}")
            versions = [mesh.nodes[n % 3].push_manifest(repo, f"v{n}", [base], extra={"annotations": {"n": str(n)}})[0]
                        for n in range(6)]
            with ThreadPoolExecutor(6) as pool:
                list(pool.map(lambda entry: delete(mesh.nodes[entry[0] % 3], repo, entry[1]), enumerate(versions)))
        until(lambda: all(mesh[2].head(base).status == 404 for base in bases), "no base is linked any more", 60)


def test_a_dry_run_deletes_nothing():
    with Mesh(2, *FLAGS) as mesh:
        layer, pinned = os.urandom(100_000), os.urandom(70_000)
        digest, _ = mesh[1].push_manifest("team/app", "v1", [layer, pinned])
        for blob in (layer, pinned):  # its own looks collect, too: they may take nothing before this one is done
            mesh[1].cli("pin", digest_of(blob))
        delete(mesh[1], "team/app", digest)
        for _ in range(5):
            look = dry_run(mesh[1])
            check(look["dry_run"] and look["state"] == "done", look)
            time.sleep(1)
        found = {item["digest"]: item for item in look["items"]}
        equal(found[digest_of(pinned)]["what"], "pinned", found)
        equal(found[digest_of(pinned)]["size"], 70_000, found)
        mesh[1].cli("unpin", digest_of(layer))
        look = dry_run(mesh[1])
        found = {item["digest"]: item for item in look["items"]}
        check(found[digest_of(layer)]["what"] in ("waits", "collected"), found)
        check(os.path.exists(file_of(mesh[1], digest_of(layer))), "a dry run deleted it")
        check(os.path.exists(file_of(mesh[1], digest_of(pinned))), "a pinned blob went")


def test_two_members_that_are_away_hold_everything_back():
    """What only they know of would be garbage to the others. Three nodes own every repository: a fourth would become
    a former owner when they return, and its rows count as links for ten minutes more."""
    with Mesh(3, *FLAGS) as mesh:
        layer = os.urandom(100_000)
        digest, _ = mesh[1].push_manifest("team/app", "v1", [layer])
        until(lambda: len(on_disk(mesh, digest_of(layer))) >= 2, "two homes have it")
        homes = on_disk(mesh, digest_of(layer))
        stays = mesh[homes[0]]
        away = [node for node in mesh.nodes if node is not stays]
        loose = os.urandom(90_000)
        gone, _ = stays.push_manifest("team/gone", "v1", [loose])
        delete(stays, "team/gone", gone)
        for node in away:
            node.kill()
        until(lambda: mesh[homes[0]].status()["members"]["dead"] == 2, "they are dead", 40)
        for _ in range(4):
            done = until(lambda: (lambda ran: ran.stdout and ran)(mesh[homes[0]].cli("gc", "--json", code=None)),
                         "no other look is under way")
            time.sleep(1)
        look = json.loads(done.stdout)
        equal((done.returncode, look["state"]), (5, "not_whole"), look)
        check("away" in look["why"], look["why"])
        check(os.path.exists(file_of(stays, digest_of(loose))), "nobody here links it, and somebody else may")
        check(os.path.exists(file_of(mesh[homes[0]], digest_of(layer))), "it is linked, and went")
        for node in away:
            mesh.restart(node)
        mesh.settle()
        delete(mesh[homes[0]], "team/app", digest)
        until(lambda: gc_everywhere(mesh) and not on_disk(mesh, digest_of(layer)), "they are back: it goes", 90)


def test_what_is_lost_for_good_goes_like_garbage_and_is_waited_for_while_it_is_linked():
    """A disk damaged the only copy. It was asked for, warned of, and waited for by `leave`, though nobody missed it."""
    with Mesh(2, "--replicas", "1", *FLAGS) as mesh:
        node, layers = mesh[1], [os.urandom(100_000) for _ in range(2)]
        images = [node.push_manifest(f"team/app{n}", "v1", [layer])[0] for n, layer in enumerate(layers)]
        node.cli("pin", digest_of(layers[0]))

        def lost():
            return [w for w in node.status()["warnings"] if "damaged or gone here" in w]

        for layer in layers:
            os.unlink(file_of(node, digest_of(layer)))
            node.cli("verify", digest_of(layer), code=5)
        until(lambda: "home.not_healed" in node.log_text(), "it is said", 60)
        check(lost()[0].startswith("2 blobs"), lost())
        delete(node, "team/app0", images[0])
        for _ in range(6):  # three graces: what is pinned stays pinned without its bytes
            gc_everywhere(mesh)
            time.sleep(1)
        check(lost()[0].startswith("2 blobs"), lost())
        node.cli("unpin", digest_of(layers[0]))
        until(lambda: gc_everywhere(mesh) and lost()[0].startswith("1 blobs"), "what nobody links is given up", 30)
        time.sleep(5)  # two more graces: what is linked is asked for still
        check(lost()[0].startswith("1 blobs"), lost())
        done = node.cli("leave", "--timeout", "8s", code=5)
        check("1 blob" in done.stderr and "not handed off" in done.stderr, done.stderr)
        equal(node.process.wait(20), 0, "exit code")
        mesh.restart(node)
        mesh.settle()
        delete(mesh[2], "team/app1", images[1])
        node.cli("leave")
        equal(node.process.wait(20), 0, "exit code")


def test_kill_in_the_middle_of_gc():
    """Half a removal is finished by the next start; what is linked is whole."""
    rng = random.Random(5)
    with Mesh(2, *FLAGS) as mesh:
        keep = {}
        for n in range(6):
            layer = os.urandom(60_000)
            keep[f"keep/app{n}"] = (mesh[1].push_manifest(f"keep/app{n}", "v1", [layer])[0], layer)
        for turn in range(ROUNDS):
            garbage = []
            for n in range(12):
                layer = os.urandom(30_000)
                digest, _ = mesh[1].push_manifest(f"gone/app{n}", f"v{turn}", [layer])
                garbage.append((f"gone/app{n}", digest, digest_of(layer)))
            for repo, digest, _ in garbage:
                delete(mesh[1], repo, digest)
            mesh[1].cli("gc", "--no-wait")
            time.sleep(2.1)
            mesh[1].cli("gc", "--no-wait", code=None)
            time.sleep(rng.uniform(0, 0.15))
            mesh[1].kill()
            mesh.restart(mesh[1])
            mesh.settle()
            until(lambda g=garbage: gc_everywhere(mesh) and not any(on_disk(mesh, d) for _, _, d in g),
                  "all garbage goes in the end", 40)
        for node in mesh.nodes:
            for repo, (digest, layer) in keep.items():
                got = node.get(f"/v2/{repo}/manifests/v1", Accept="*/*")
                equal((got.status, digest_of(got.body)), (200, digest), f"{repo} on node {node.number}")
                equal(node.get(f"/v2/{repo}/blobs/{digest_of(layer)}").body, layer, f"{repo} on node {node.number}")


def test_pushes_and_deletes_of_one_layer_while_everybody_collects():
    """HEAD 200, then the push of a manifest, against a look that is about to collect the layer."""
    rng = random.Random(7)
    with Mesh(3, "--deletes", "allow", "--gc-grace", "1s") as mesh:
        layer = os.urandom(40_000)
        last = None
        for turn in range(8 * ROUNDS):
            digest, text = rng.choice(mesh.nodes).push_manifest("race/app", f"v{turn}", [layer],
                                                                extra={"annotations": {"n": str(turn)}})
            if last:
                delete(rng.choice(mesh.nodes), "race/app", last)
            last = digest
            if turn % 4 == 3:
                delete(rng.choice(mesh.nodes), "race/app", last)
                last = None
                time.sleep(rng.uniform(0.5, 1.6))
            for node in mesh.nodes:
                node.cli("gc", "--no-wait", code=None)
            if last:
                node = rng.choice(mesh.nodes)
                equal(node.get(f"/v2/race/app/manifests/{digest}", Accept="*/*").body, text, "what was acknowledged")
                equal(node.get(f"/v2/race/app/blobs/{digest_of(layer)}").body, layer, "its layer")


def test_an_index_is_pinned_with_all_that_it_names():
    with Mesh(1, *FLAGS) as mesh:
        node, layers = mesh[1], [os.urandom(40_000) for _ in range(3)]
        children = [node.push_manifest("team/app", f"arch{n}", [layer]) for n, layer in enumerate(layers)]
        index = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": [
            {"mediaType": MANIFEST, "digest": digest, "size": len(text)} for digest, text in children]}).encode()
        equal(node.request("PUT", "/v2/team/app/manifests/all", index, {"Content-Type": INDEX}).status, 201, "index")
        result = node.json("pin", "team/app:all")
        equal((result["failed"], result["done"]["blobs"]), (0, 1 + 3 + 3 + 1), result)  # one config for all
        pinned = {blob["digest"] for blob in node.json("blobs") if blob["pinned"]}
        equal(pinned, {blob["digest"] for blob in result["blobs"]}, "what the list says")
        for reference in ("all", "arch0", "arch1", "arch2"):
            digest = node.head(f"/v2/team/app/manifests/{reference}").header("Docker-Content-Digest")
            if reference == "all":
                whole = digest
            delete(node, "team/app", digest)
        for _ in range(5):
            node.cli("gc")
            time.sleep(1)
        for layer in layers:
            check(os.path.exists(file_of(node, digest_of(layer))), "a pinned layer was collected")
        equal(node.cli("unpin", f"team/app@{whole}", code=None).returncode, 4, "there is no such manifest any more")
        node.cli("unpin", "team/app:all")  # nor such a tag, but such a pin
        until(lambda: gc_everywhere(mesh) and not any(on_disk(mesh, digest_of(one)) for one in layers), "gone", 30)
        equal(node.cli("pin", "team/none:v1", code=None).returncode, 4, "no such tag")
        equal(node.cli("pin", "Team/App", code=None).returncode, 2, "no repository's name")


def test_images_that_share_a_layer_are_unpinned_each_for_itself():
    with Mesh(1, *FLAGS) as mesh:
        node, (base, one, two, three) = mesh[1], [os.urandom(40_000) for _ in range(4)]

        def pinned():
            flags = {blob["digest"]: blob["pinned"] for blob in node.json("blobs")}
            return [flags[digest_of(layer)] for layer in (base, one, two, three)]

        for tag, layer in (("v1", one), ("v2", two)):
            node.push_manifest("team/app", tag, [base, layer])
            node.cli("pin", f"team/app:{tag}")
        node.push_manifest("team/app", "v1", [three])  # the tag moves, the pin does not
        node.stop()
        mesh.restart(node)
        equal(node.json("blob", digest_of(base))["pinned_as"], ["team/app:v1", "team/app:v2"], "who keeps the base")
        check("team/app:v1, team/app:v2" in node.cli("unpin", digest_of(base), code=5).stdout, "and it is said")
        check("still pinned as team/app:v2: 2 blobs" in node.cli("unpin", "team/app:v1").stdout, "base and config")
        equal(pinned(), [True, False, True, False], "v2 is whole")
        node.cli("unpin", "team/app:v2")
        equal(pinned(), [False] * 4, "nothing is left")


def test_an_image_that_is_here_in_part_is_pinned_in_part():
    with Mesh(2, "--replicas", "1", *FLAGS) as mesh:
        layers = [os.urandom(40_000), os.urandom(50_000)]
        mesh[1].push_manifest("team/app", "v1", layers)
        mesh[2].get(f"/v2/team/app/blobs/{digest_of(layers[0])}")
        until(lambda: any(b["digest"] == digest_of(layers[0]) and b["complete"] for b in mesh[2].json("blobs")), "here")
        done = mesh[2].cli("pin", "team/app:v1", "--json", code=5)
        failed = {blob["digest"] for blob in json.loads(done.stdout)["blobs"] if not blob["done"]}
        equal(failed, {digest_of(layers[1]), digest_of(b"{}")}, "what is not here")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
