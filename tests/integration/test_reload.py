"""SIGHUP: what changes at once, what is named as waiting for a restart, and that no stream notices."""
import json
import os
import secrets
import select
import shutil
import signal
import socket
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, Mesh, check, digest_of, equal, run_cases, until  # noqa: E402


def write(path, text):
    """The whole file at once, as an operator's tools do."""
    with open(path + ".new", "w") as f:
        f.write(text)
    os.rename(path + ".new", path)


def lines(node, event):
    return [line for line in node.log_text().splitlines() if f" {event} " in line + " "]


def hangup(node):
    """Sends SIGHUP and waits for its one line; returns that line."""
    def told():  # in the order of the log: two may have the same millisecond
        return [line for line in node.log_text().splitlines()
                if " config.reloaded " in line + " " or " config.not_reloaded " in line + " "]
    before = len(told())
    node.process.send_signal(signal.SIGHUP)
    until(lambda: len(told()) > before, f"node {node.number} took SIGHUP")
    new = told()[before:]
    equal(len(new), 1, "lines of one SIGHUP")
    return new[0]


def configured(mesh, text=""):
    """A node alone that reads a file of its own."""
    node = mesh.make()
    node.config = os.path.join(mesh.root, f"node{node.number}.toml")
    write(node.config, text)
    node.start("--config", node.config, level="info")
    return node


def slow_pull(node, repo, digest, done, seconds):
    """Reads a blob slowly over `seconds` at least; the digest of what came goes into `done`."""
    body = b""
    with node.connect(60) as s:
        s.sendall(f"GET /v2/{repo}/blobs/{digest} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n".encode())
        received = bytearray()
        begin = time.monotonic()
        while piece := s.recv(1 << 16):
            received += piece
            if time.monotonic() - begin < seconds:
                time.sleep(0.01)
        body = bytes(received).partition(b"\r\n\r\n")[2]
    done.append(digest_of(body))


def test_gates_and_limits_change_at_once():
    """An operator opens the gate for deletes for an hour, and makes the pages shorter, without a restart."""
    with Mesh(0) as mesh:
        node = configured(mesh)
        _, text = node.push_manifest("a/a", "v1", [b"x"])
        put = node.request("PUT", "/v2/a/a/manifests/v2", text, {"Content-Type": MANIFEST})
        equal(put.status, 201, "a second tag")
        equal(node.request("DELETE", "/v2/a/a/manifests/v1").status, 405, "deletes are off")
        equal(len(node.get("/v2/a/a/tags/list").json()["tags"]), 2, "both tags in a page")
        write(node.config, 'deletes = "allow"\n[limits]\ntags-page = 1\nmanifest-bytes = "64KiB"\n')
        line = hangup(node)
        for key in ("deletes", "limits.tags-page", "limits.manifest-bytes"):
            check(key in line, f"the line names {key}: {line}")
        equal(len(node.get("/v2/a/a/tags/list").json()["tags"]), 1, "one tag in a page")
        large = json.dumps({**json.loads(text), "annotations": {"a": "x" * 70_000}}).encode()
        put = node.request("PUT", "/v2/a/a/manifests/large", large, {"Content-Type": MANIFEST})
        equal(put.status, 413, "a manifest over the new limit")
        equal(node.request("DELETE", "/v2/a/a/manifests/v1").status, 202, "deletes are on")
        write(node.config, "")
        hangup(node)
        equal(node.request("DELETE", "/v2/a/a/manifests/v2").status, 405, "deletes are off again")
        put = node.request("PUT", "/v2/a/a/manifests/large", large, {"Content-Type": MANIFEST})
        equal(put.status, 201, "the limit is what it was")


def test_http_limits_change_and_open_connections_stay():
    """Too many connections are opened by somebody: the limit is lowered, and who is connected keeps working."""
    with Mesh(0) as mesh:
        node = configured(mesh)
        with node.connect() as kept:
            def ask(connection):
                connection.sendall(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n")
                return connection.recv(4096).split(b"\r\n")[0]
            check(b"200" in ask(kept), "before")
            write(node.config, '[limits]\nconnections = 1\nhead-timeout = "1s"\n')
            hangup(node)
            check(b"200" in ask(kept), "the connection from before")
            with node.connect() as other:
                check(b"503" in other.recv(4096), "one more is over the limit")
            write(node.config, '[limits]\nhead-timeout = "1s"\n')
            hangup(node)
            check(b"200" in ask(kept), "still the connection from before")
            with node.connect() as slow:
                check(b"200" in ask(slow), "room again")
                slow.sendall(b"GET /livez HTTP/1.1\r\n")
                slow.settimeout(8)
                check(b"408" in slow.recv(4096), "a head that takes longer than the new second")


def test_room_in_the_store_changes_at_once():
    """A store that may take more is given more before it refuses the next push."""
    with Mesh(0) as mesh:
        node = configured(mesh, '[store]\nmax-bytes = "1MiB"\n')
        start = node.request("POST", "/v2/s/s/blobs/uploads/")
        data = os.urandom(2_000_000)
        place = start.header("Location")
        refused = node.request("PUT", f"{place}?digest={digest_of(data)}", data)
        check(refused.status in (503, 507, 413, 429), f"too large for the store: {refused.status}")
        write(node.config, '[store]\nmax-bytes = "64MiB"\n')
        hangup(node)
        node.push_blob("s/s", data)
        check(node.status()["store"]["limit_bytes"] > 2_000_000, "what status says")


def test_the_watermarks_change_at_once():
    """Who lowers them wants the room now."""
    with Mesh(1, "--replicas", "1") as mesh:
        limits = '[store]\nmax-bytes = "10MB"\nmin-free = "0"\n'
        node = mesh.make()
        node.config = os.path.join(mesh.root, "small.toml")
        write(node.config, limits)
        mesh.restart(node, "--config", node.config)
        mesh.settle()
        for _ in range(8):
            digest = mesh[1].push_blob("w/w", os.urandom(1_000_000))
            equal(node.get(f"/v2/w/w/blobs/{digest}").status, 200, "a pull")
        until(lambda: node.status()["store"]["blobs"] == 8, "all are kept")
        write(node.config, limits + "high-watermark = 70\nlow-watermark = 35\n")
        hangup(node)
        until(lambda: node.status()["store"]["blobs"] == 3, "copies go until the low one is reached")


def test_what_cannot_change_is_named_every_time():
    """A port in the file that is not the one in use must not look as if it were."""
    with Mesh(0) as mesh:
        node = configured(mesh)
        write(node.config, 'zone = "rack-7"\nreplicas = 3\n[log]\nlevel = "debug"\n')
        hangup(node)
        hangup(node)
        said = lines(node, "config.needs_restart")
        equal(len([line for line in said if "needs a restart: zone" in line]), 2, "zone, each time")
        equal(len([line for line in said if "needs a restart: replicas" in line]), 2, "replicas, each time")
        check(not any("log.level" in line for line in said), "what did change is not named")
        equal([p["zone"] for p in node.peers()], [""], "the zone is the old one")


def test_a_reload_during_the_start():
    """It ended the node, in an orderly way by the service manager's lights, which left it down."""
    with Mesh(0) as mesh:
        node = mesh.make()
        node.start(wait=False)
        until(lambda: os.path.exists(os.path.join(node.data_dir, "lock")), "it starts")
        for _ in range(20):
            node.process.send_signal(signal.SIGHUP)
            time.sleep(0.005)
        until(lambda: os.path.exists(os.path.join(node.data_dir, "ready.json")), f"it goes on: {node.log_tail()}")
        until(lambda: lines(node, "config.reloaded"), "and reads its configuration again")


def test_a_bad_file_changes_nothing():
    """A slip in an editor must not open a gate, nor take the node down."""
    with Mesh(0) as mesh:
        node = configured(mesh, '[limits]\ntags-page = 100\n')
        node.push_manifest("b/b", "v", [b"x"])
        for text, words in (('deletes = "allow"\n[limits]\ntags-page = 1\nheaders = "many"\n', ":4:"),
                            ('deletes = "allow"\nthis is no toml\n', ":2:"),
                            ('deletes = "allow"\ndeltes = "deny"\n', "unknown key 'deltes'"),
                            ('deletes = "allow"\ncluster-key-file = "/nowhere/key"\n', "/nowhere/key")):
            write(node.config, text)
            line = hangup(node)
            check("config.not_reloaded" in line, f"refused: {line}")
            check(words in line, f"the place, {words}: {line}")
            if "/nowhere" not in text:
                check(os.path.basename(node.config) in line, f"the file: {line}")
            equal(node.request("DELETE", "/v2/b/b/manifests/v").status, 405, "deletes are still off")
        os.unlink(node.config)
        check("config.not_reloaded" in hangup(node), "a file that is gone")
        check(any("not taken at the last SIGHUP" in w for w in node.status()["warnings"]), "status tells of it")
        write(node.config, 'deletes = "allow"\n')
        check("config.reloaded" in hangup(node), "mended")
        check(not any("SIGHUP" in w for w in node.status()["warnings"]), "and no longer")
        equal(node.request("DELETE", "/v2/b/b/manifests/v").status, 202, "deletes are on")


def test_the_default_file_that_is_gone_changes_nothing():
    """Nobody had named it, so its absence was no error: users, rights and TLS fell to their defaults."""
    with Mesh(0) as mesh:
        etc = os.path.join(mesh.root, "etc")
        path = os.path.join(etc, "fastreg", "fastreg.toml")
        os.makedirs(os.path.dirname(path))
        write(path, 'read-only = true\n')
        node = mesh.make()
        node.start(under=["unshare", "--mount", "--propagation", "private", "sh", "-c",
                          f'mount --bind {etc} /etc && exec "$@"', "sh"])
        refused = node.request("POST", "/v2/a/blobs/uploads/").status
        check(refused in (403, 405), f"the file is read: {refused}")
        os.unlink(path)
        check("config.not_reloaded" in hangup(node), "SIGHUP without it")
        equal(node.request("POST", "/v2/a/blobs/uploads/").status, refused, "a push")


def test_seeds_are_joined_and_forgotten():
    """A seed that is taken off the list is dialled no more; one that is put on it is joined at once. A node that is
    alone dials all its seeds in each turn, so turns are counted by a seed that stays."""
    with Mesh(1) as mesh, socket.create_server(("127.0.0.1", 0)) as stays, \
            socket.create_server(("127.0.0.1", 0)) as goes:
        lone = mesh.make()
        lone.config = os.path.join(mesh.root, "lone.toml")

        def name(*seeds):
            write(lone.config, "join = " + json.dumps([f"127.0.0.1:{seed.getsockname()[1]}" for seed in seeds]) + "\n")

        def dialled(seed, within):
            return bool(select.select([seed], [], [], within)[0]) and seed.accept()[0].close() is None

        name(stays, goes)
        lone.start("--config", lone.config, "--cluster-key-file", mesh.key_file())
        check(dialled(stays, 30) and dialled(goes, 30), "both are dialled")
        name(stays)
        hangup(lone)
        while dialled(stays, 0.3) | dialled(goes, 0):  # what was under way
            pass
        check(dialled(stays, 60), "the next turn")
        check(not dialled(goes, 0.5), "the old seed is forgotten")
        write(lone.config, f'join = ["{mesh[1].ready["gossip"]}"]\n')
        hangup(lone)
        until(lambda: lone.status()["members"]["alive"] == 2, "joined")


def test_a_seed_that_was_joined_by_hand_stays():
    """It is in no file, so no file takes it away. Its node leaves, for a dead member would be dialled as such."""
    with Mesh(1) as mesh:
        lone = mesh.make()
        lone.start("--cluster-key-file", mesh.key_file())
        address = mesh[1].ready["gossip"]
        lone.cli("join", address)
        check("config.reloaded" in hangup(lone), "reloaded")
        mesh[1].cli("leave")
        mesh[1].process.wait(20)
        until(lambda: lone.status()["members"]["left"] == 1, "seen as left")
        time.sleep(3)  # what was under way
        with socket.create_server(("127.0.0.1", int(address.split(":")[1]))) as there:
            check(select.select([there], [], [], 60)[0], "the seed is dialled")


def test_no_stream_is_dropped():
    """SIGHUP after SIGHUP while a blob streams to a slow client and another one is pushed."""
    with Mesh(2) as mesh:
        data = os.urandom(30_000_000)
        digest = mesh[1].push_blob("n/n", data)
        done = []
        pulls = [threading.Thread(target=slow_pull, args=(mesh[n], "n/n", digest, done, 4)) for n in (1, 2)]
        for pull in pulls:
            pull.start()
        start = mesh[1].request("POST", "/v2/n/n/blobs/uploads/")
        place = start.header("Location")
        sent = 0
        while any(pull.is_alive() for pull in pulls):
            patch = mesh[1].request("PATCH", place, data[sent:sent + 1_000_000],
                                    {"Content-Type": "application/octet-stream"})
            equal(patch.status, 202, "a part of an upload")
            place = patch.header("Location")
            sent += 1_000_000
            for node in mesh.nodes:
                hangup(node)
            time.sleep(0.1)
            if sent >= len(data):
                break
        for pull in pulls:
            pull.join(60)
        equal(done, [digest, digest], "both pulls")
        equal(mesh[1].request("PUT", f"{place}?digest={digest_of(data[:sent])}").status, 201, "the upload")


def keys_of(node):
    """{fingerprint: (use, links)} as status says."""
    return {key["fingerprint"]: (key["use"], key["links"]) for key in node.status()["links"]["keys"]}


def test_the_key_is_replaced_while_a_pull_streams():
    """The whole of a rotation as docs/OPERATIONS.md has it: no member is seen dead, no stream is dropped, `status`
    says when the old key may go, and then it opens nothing any more."""
    with Mesh(0, "--replicas", "1") as mesh:
        old, new = secrets.token_hex(32), secrets.token_hex(32)
        for number in (1, 2, 3):
            node = mesh.make()
            node.key = os.path.join(mesh.root, f"key{number}")
            write(node.key, old + "\n")
            seeds = ["--join", mesh[1].ready["gossip"]] if number > 1 else []
            node.start(*seeds, "--cluster-key-file", node.key, "--replicas", "1", "--gossip-tls", "require")
        mesh.settle()
        shutil.copy(mesh[1].key, os.path.join(mesh.root, "stale.key"))
        [(old_print, _)] = keys_of(mesh[1]).items()
        data = os.urandom(60_000_000)
        digest = mesh[1].push_blob("r/r", data)
        upload = mesh[1].request("POST", "/v2/r/r/blobs/uploads/").header("Location")
        done = []
        pulls = [threading.Thread(target=slow_pull, args=(mesh[n], "r/r", digest, done, 12)) for n in (2, 3)]
        for pull in pulls:
            pull.start()
        seen = set()
        stop = threading.Event()

        def watch():
            while not stop.is_set():
                for node in mesh.nodes:
                    try:
                        seen.update(p["state"] for p in node.peers())
                    except Exception as why:  # pylint: disable=broad-except
                        seen.add(repr(why))
                time.sleep(0.2)

        watcher = threading.Thread(target=watch)
        watcher.start()
        try:
            for content in (f"{old}\n---\n{new}\n", f"{new}\n---\n{old}\n", f"{new}\n"):
                if content.startswith(new) and "---" not in content:
                    until(lambda: all(keys_of(n)[old_print][1] == 0 for n in mesh.nodes),
                          "no link of the old key is left", 30)
                for node in mesh.nodes:
                    write(node.key, content)
                    check("cluster_key=changed" in hangup(node), "the key was taken")
                    for other in mesh.nodes:
                        equal(other.get(f"/v2/r/r/blobs/{digest}").status if other is mesh[1]
                              else other.head(f"/v2/r/r/blobs/{digest}").status, 200, "asked across the mesh")
                    time.sleep(0.5)
            for pull in pulls:
                pull.join(90)
        finally:
            stop.set()
            watcher.join()
        equal(done, [digest, digest], "the streams")
        equal(seen, {"alive"}, "the states that members were seen in")
        for node in mesh.nodes:
            keys = keys_of(node)
            check(old_print not in keys, f"the old key is gone: {keys}")
            equal([use for use, _ in keys.values()], ["first"], "the new one is the first")
            status = node.status()["links"]
            check(status["sealed"] > 0 and status["clear"] == 0, f"all links are sealed: {status}")
            equal(status["tampered"], 0, "nothing broke")
            equal(node.cli("key", "show").stdout.strip().splitlines()[-1].split()[-1], new, "key show")
        put = mesh[1].request("PUT", f"{upload}?digest={digest_of(b'late')}", b"late")
        equal(put.status, 201, f"the upload that began with the old key ends: {put.body!r}")
        stale = mesh.make()
        stale.start("--join", mesh[1].ready["gossip"], "--cluster-key-file", os.path.join(mesh.root, "stale.key"))
        until(lambda: "has another cluster key: copy the key of its mesh to this node" in stale.log_text(),
              "the old key is refused, in words")
        equal(mesh[1].status()["members"]["alive"], 3, "and nobody joined by it")


def test_a_key_file_with_a_slip_changes_nothing():
    """Half a file at the moment of the signal must not lock the node out of its mesh."""
    with Mesh(2) as mesh:
        node = mesh[2]
        whole = open(mesh.key_file()).read()
        for text, words in (("", "is empty"), ("short\n", "at least 16"), (whole + "---\n", "behind its line ---"),
                            (whole + "---\n" + whole, "the same key twice"),
                            (whole + "---\n" + "k" * 20 + "\n---\n" + "l" * 20, "holds 3 keys")):
            write(mesh.key_file(), text)
            line = hangup(node)
            check("config.not_reloaded" in line and words in line, f"{words}: {line}")
            check(mesh.key_file() in line, f"names the file: {line}")
        write(mesh.key_file(), whole)
        check("cluster_key=\"the same\"" in hangup(node), "mended")
        equal(node.status()["members"]["alive"], 2, "still a member")
        for mode in (0o644, 0o600):
            os.chmod(mesh.key_file(), mode)
            hangup(node)
            told = any("everybody on this machine may read" in w for w in node.status()["warnings"])
            equal(told, mode == 0o644, f"status warns of a key of mode {mode:o}")


def test_links_are_sealed_between_new_nodes_and_clear_with_old_ones():
    """A rolling upgrade: a node that has no TLS is a member like the others, until it is required."""
    with Mesh(2) as mesh:
        links = mesh[1].status()["links"]
        check(links["sealed"] > 0 and links["clear"] == 0, f"sealed by default: {links}")
        old = mesh.add("--gossip-tls", "off")
        mesh.settle(3)
        check(old.status()["links"]["sealed"] == 0, "the old node has no TLS")
        check(mesh[1].status()["links"]["clear"] > 0 or mesh[2].status()["links"]["clear"] > 0, "links without")
        digest = old.push_blob("u/u", b"data of the old node")
        equal(mesh[2].get(f"/v2/u/u/blobs/{digest}").body, b"data of the old node", "pulled by a new one")
        strict = mesh.make()
        strict.start("--join", old.ready["gossip"], "--cluster-key-file", mesh.key_file(), "--gossip-tls", "require")
        until(lambda: "has no TLS for its gossip links" in strict.log_text(), "the seed is refused, in words")
        until(lambda: "takes gossip links under TLS only" in old.log_text(), "and the refused one knows why")
        equal(strict.status()["members"]["alive"], 1, "no link was made")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
