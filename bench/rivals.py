"""Other ways of bringing one blob to every host of a Swarm, for tools/mesh-rig and bench/fanout.

Each takes the swarm and (path, digest, size) of a file at the source, and gives back each host's end in seconds since the
first began, and the share of the processors in use.
"""
import os
import shutil
import subprocess
import time

import rig
import swarm

PORT = 6881
RETRIES = 4  # of a cache's client: 16 caches have 32 connections on the source's one link, and it resets some


def direct(mesh, path, digest, size):
    """Every host from one docker-registry at the source: no sharing."""
    url = mesh.rig.docker_registry(mesh.hosts[0], mesh.address(0))
    rig.push(url, "bench/direct", path, digest, mesh.hosts[0])
    blob = swarm.Blob.of_file(url, "bench/direct", path, digest)
    times, busy = mesh.pull_everywhere([[blob]] * mesh.count)
    return [end for _, end in times], busy


def pull_through(mesh, path, digest, size):
    """A docker-registry on every host, as a cache of the one at the source."""
    url = mesh.rig.docker_registry(mesh.hosts[0], mesh.address(0))
    rig.push(url, "bench/cached", path, digest, mesh.hosts[0])
    caches = [mesh.rig.docker_registry(host, mesh.address(number), mirror_of=url)
              for number, host in enumerate(mesh.hosts[1:], 1)]
    blob = swarm.Blob.of_file(url, "bench/cached", path, digest)
    times, busy = mesh.pull_everywhere([[blob._replace(url=blob.url.replace(url, cache))] for cache in caches], retries=RETRIES)
    return [end for _, end in times], busy


def libtorrent(mesh, path, digest, size):
    """libtorrent with one seed; its settings stand in bench/torrent.py."""
    script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "torrent.py")
    meta = mesh.rig.path("blob.torrent")
    subprocess.run(["/usr/bin/python3", "-c", """
import libtorrent as lt, sys
files = lt.file_storage()
lt.add_files(files, sys.argv[1])
made = lt.create_torrent(files, 256 * 1024)
lt.set_piece_hashes(made, sys.argv[2])
open(sys.argv[3], "wb").write(lt.bencode(made.generate()))
""", path, os.path.dirname(path), meta], check=True)
    peers = [f"{mesh.address(number)}:{PORT}" for number in range(mesh.count + 1)]
    sides = []
    for number, host in enumerate(mesh.hosts):
        folder = os.path.dirname(path) if number == 0 else os.path.join(mesh.rig.fast, f"torrent{number}")
        os.makedirs(folder, exist_ok=True)
        words = ["/usr/bin/python3", script, folder, meta, mesh.address(number), str(PORT),
                 *(peer for peer in peers[:number])]  # each pair meets once
        sides.append(subprocess.Popen(["ip", "netns", "exec", host, *words], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, text=True))
        mesh.rig.processes.append(sides[-1])
    for side in sides:
        if side.stdout.readline() != "ready\n":
            raise RuntimeError("libtorrent did not start; is python3-libtorrent installed?")
    busy, begin = swarm.processors(), time.monotonic()
    for side in sides:
        side.stdin.write("go\n")
        side.stdin.flush()
    ends = [None] * mesh.count
    waits = []
    for i, side in enumerate(sides[1:]):
        waits.append(swarm.in_background(lambda i=i, side=side: (side.stdout.readline(),
                                                                 ends.__setitem__(i, time.monotonic() - begin))))
    for wait in waits:
        wait.join()
    busy = swarm.processors(busy)
    for number, side in enumerate(sides):
        side.stdin.close()
        side.wait()
        got = os.path.join(mesh.rig.fast, f"torrent{number}", os.path.basename(path))
        if number > 0 and rig.digest_of_file(got) != digest:
            raise RuntimeError(f"libtorrent gave host {number} wrong bytes")
        if number > 0:
            os.unlink(got)
    return ends, busy


def whole_blobs(mesh, path, digest, size):
    """FastReg nodes without chunks from many: each takes the whole blob from one that is finished, which serves one at a
    time. Who is next is known to all beforehand, which no real system has: a binomial tree."""
    nodes = [mesh.rig.node("whole0", mesh.hosts[0], mesh.address(0))]
    rig.push(nodes[0].url, "bench/whole", path, digest, nodes[0].ns)
    takers = {number: [] for number in range(mesh.count + 1)}
    for number in range(1, mesh.count + 1):
        holder = number - (1 << number.bit_length() - 1)
        takers[holder].append(number)
        nodes.append(mesh.rig.node(f"whole{number}", mesh.hosts[number], mesh.address(number),
                                   flags=("--upstream-url", nodes[holder].url)))
    ends = {}
    busy, begin = swarm.processors(), time.monotonic()

    def pass_on(holder):
        threads = []
        for number in takers[holder]:
            rig.run("curl", "-sS", "--fail-with-body", "-o", mesh.body(number, 0),
                    f"{nodes[number].url}/v2/bench/whole/blobs/{digest}", ns=nodes[number].ns)
            ends[number] = time.monotonic() - begin
            threads.append(swarm.in_background(lambda taker=number: pass_on(taker)))
        for thread in threads:
            thread.join()
    pass_on(0)
    busy = swarm.processors(busy)
    for number in range(1, mesh.count + 1):
        if number not in ends or rig.digest_of_file(mesh.body(number, 0)) != digest:
            raise RuntimeError(f"host {number} did not get the right bytes")
        os.unlink(mesh.body(number, 0))
    for node in nodes:
        node.stop()
        shutil.rmtree(node.dir)
    return [ends[number] for number in range(1, mesh.count + 1)], busy


ALL = {"libtorrent": libtorrent, "whole blobs": whole_blobs, "docker-registry": direct, "pull-through": pull_through}
