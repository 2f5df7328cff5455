"""Every client pulls images of every kind by their names at docker.io, through a mesh in front of a registry that is
behind TLS and wants tokens: first from a node that has nothing, then from another one and from the first again while
the registry is away. 40 layers, OCI's and Docker's format, each for several machines, zstd, eStargz, and a large layer
(1 GiB with tools/check --full)."""
import hashlib
import json
import os
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from debian13 import newer_dockerd  # noqa: E402
from kinds import hub  # noqa: E402
from test_clients import containerd, dockerd, run, settings  # noqa: E402
from harness import Failure, check, equal, run_cases, until  # noqa: E402
from test_metrics import count  # noqa: E402


def turns(mesh):
    """Which node is asked, and what the turn is called."""
    yield mesh[1], "cold"
    with HUB.upstream.lock:
        asked = {path for _, path in HUB.upstream.asked if "/blobs/" in path}
        sent = HUB.upstream.bytes
    size = sum(int(HUB.upstream.head(path).header("Content-Length")) for path in asked)
    check(size < sent < size * 1.01 + 100_000, f"blobs of {size} bytes took {sent} from the registry")
    HUB.upstream.away = 503
    time.sleep(1.1)  # no tag is fresh any more
    yield mesh[2], "from another node"
    check(count(mesh[2], 'fastreg_tag_resolve_total{result="stale"}') > 0, "tags were given as they were")
    yield mesh[1], "warm"


def digest_of_file(path):
    with open(path, "rb") as f:
        return hashlib.file_digest(f, "sha256").hexdigest()


def test_skopeo():
    """It unpacks nothing: all of it, for all machines, is what the registry has."""
    with HUB.mirrored() as mesh:
        def copy(place, name, to):
            folder = os.path.join(mesh.root, to, name.replace("/", "-").replace(":", "-"))
            os.makedirs(folder)
            run("skopeo", "copy", "--all", "--preserve-digests", "--src-tls-verify=false", f"docker://{place}/{name}",
                f"dir:{folder}")
            return {file: digest_of_file(os.path.join(folder, file)) for file in sorted(os.listdir(folder))}

        wanted = {name: copy(HUB.place, name, "wanted") for name in HUB.images}
        for node, turn in turns(mesh):
            for name in HUB.images:
                equal(copy(f"{node.ready['http']}/docker.io", name, turn), wanted[name], f"{name}, {turn}")


def test_podman_and_buildah():
    """By registries.conf, each time into an empty store."""
    with HUB.mirrored() as mesh:
        for (node, turn), program in zip(turns(mesh), ("podman", "buildah", "podman")):
            place = os.path.join(mesh.root, turn.replace(" ", ""))
            os.mkdir(place)
            with open(f"{place}/registries.conf", "w") as f:
                f.write(settings("podman-mirrors.conf", node))
            env = {"TMPDIR": place, "CONTAINERS_REGISTRIES_CONF": f"{place}/registries.conf"}
            store = ["--root", f"{place}/s", "--runroot", f"{place}/r", "--storage-driver", "vfs"]
            for name, digest in HUB.images.items():
                run(program, *store, "pull", f"docker.io/{name}", env=env)
                shown = json.loads(run("podman", *store, "inspect", "--type", "image", f"docker.io/{name}"))[0]
                check(any(digest in one for one in shown["RepoDigests"]), f"{name}, {turn}: {shown}")
            shutil.rmtree(place)


def test_containerd():
    """By one hosts.toml for all registries; it unpacks what it pulls."""
    with HUB.mirrored() as mesh, containerd(mesh) as ctr:
        for node, turn in turns(mesh):
            hosts = os.path.join(mesh.root, turn, "_default")
            os.makedirs(hosts)
            with open(f"{hosts}/hosts.toml", "w") as f:
                f.write(settings("containerd-default-hosts.toml", node))
            for name, digest in HUB.images.items():
                run(*ctr, "images", "pull", "--hosts-dir", os.path.dirname(hosts), f"docker.io/{name}")
                listed = run(*ctr, "images", "ls", f"name==docker.io/{name}")
                check(digest in listed, f"{name}, {turn}: {listed}")
                run(*ctr, "images", "rm", "--sync", f"docker.io/{name}")  # and all that it brought


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def protobuf(number, value):
    """One field of bytes."""
    return varint(number << 3 | 2) + varint(len(value)) + value


def ask_cri(address, method, message=b""):
    """One call of a runtime's image service, as a kubelet makes it; the answer's bytes."""
    answer = subprocess.run(
        ["curl", "-sS", "--http2-prior-knowledge", "--unix-socket", address, "--data-binary", "@-", "-D", "/dev/stderr",
         "-H", "content-type: application/grpc", "-H", "te: trailers",
         f"http://localhost/runtime.v1.ImageService/{method}"],
        input=b"\0" + len(message).to_bytes(4, "big") + message, capture_output=True, timeout=180, check=False)
    said = answer.stderr.decode()
    check("grpc-status: 0" in said.lower(), f"{method}: {said}")
    return answer.stdout[5:]


def cri_answers(address):
    try:
        return ask_cri(address, "ListImages") is not None
    except Failure:
        return False


def test_kubernetes():
    """A kubelet has containerd pull by its CRI service, which finds hosts.toml by config_path."""
    with HUB.mirrored() as mesh:
        hosts, address = os.path.join(mesh.root, "certs.d"), os.path.join(mesh.root, "containerd.sock")
        os.makedirs(f"{hosts}/_default")
        config = os.path.join(mesh.root, "containerd.toml")
        with open(config, "w") as f:
            f.write(f'version = 2\nroot = "{mesh.root}/croot"\nstate = "{mesh.root}/cstate"\n'
                    f'[grpc]\naddress = "{address}"\n'
                    '[plugins."io.containerd.grpc.v1.cri".containerd]\nsnapshotter = "native"\n'
                    f'[plugins."io.containerd.grpc.v1.cri".registry]\nconfig_path = "{hosts}"\n')
        with open(f"{mesh.root}/containerd.log", "w") as log:
            daemon = subprocess.Popen(["containerd", "--config", config], stdout=log, stderr=log)
        mesh.processes.append(daemon)
        until(lambda: cri_answers(address), "containerd answers", 30)
        for node, turn in turns(mesh):
            with open(f"{hosts}/_default/hosts.toml", "w") as f:
                f.write(settings("containerd-default-hosts.toml", node))
            for name, digest in HUB.images.items():
                image = protobuf(1, protobuf(1, f"docker.io/{name}".encode()))  # ImageSpec.image
                ask_cri(address, "PullImage", image)
                shown = ask_cri(address, "ImageStatus", image)
                check(f"docker.io/{name.split(':')[0]}@{digest}".encode() in shown, f"{name}, {turn}: {shown}")
                ask_cri(address, "RemoveImage", image)
        daemon.terminate()
        daemon.wait(30)


def test_docker():
    """By registry-mirrors, and from the other node by its address. It knows no zstd before version 23."""
    with HUB.mirrored() as mesh, dockerd(mesh, **json.loads(settings("docker-daemon.json", mesh[1]))) as docker:
        for node, turn in turns(mesh):
            for name, digest in HUB.images.items():
                if "zstd" in name:
                    continue
                place = name if node is mesh[1] else f"{node.ready['http']}/docker.io/{name}"
                run(*docker, "pull", place)
                shown = json.loads(run(*docker, "image", "inspect", place))[0]
                check(any(digest in one for one in shown["RepoDigests"]), f"{name}, {turn}: {shown}")
                run(*docker, "rmi", place)


def test_docker_with_containerds_store():
    """By registry-mirrors as well. It keeps what the registry sent, zstd, too."""
    with HUB.mirrored() as mesh, newer_dockerd(mesh, **json.loads(settings("docker-daemon.json", mesh[1]))) as docker:
        for node, turn in turns(mesh):
            for name, digest in HUB.images.items():
                place = name if node is mesh[1] else f"{node.ready['http']}/docker.io/{name}"
                run(*docker, "pull", place)
                equal(json.loads(run(*docker, "image", "inspect", place))[0]["Id"], digest, f"{name}, {turn}")
                run(*docker, "rmi", place)


def test_buildkit():
    """It takes the files of a build from images that it pulls by the mirrors of Docker's daemon.json."""
    with HUB.mirrored() as mesh, newer_dockerd(mesh, **json.loads(settings("docker-daemon.json", mesh[1]))) as docker:
        for node, turn in turns(mesh):
            folder = os.path.join(mesh.root, turn.replace(" ", ""))
            os.mkdir(folder)
            with open(f"{folder}/Dockerfile", "w") as f:
                f.write("FROM scratch\n")
                for name in HUB.files:
                    place = name if node is mesh[1] else f"{node.ready['http']}/docker.io/{name}"
                    f.write(f"COPY --from={place} /data /{name.replace(':', '/')}\n")
            run(*docker, "build", "--output", f"type=local,dest={folder}/out", folder)
            for name, files in HUB.files.items():
                got = [digest_of_file(f"{folder}/out/{name.replace(':', '/')}/{i}") for i in range(len(files))]
                equal([f"sha256:{one}" for one in got], files, f"{name}, {turn}")
            run(*docker, "builder", "prune", "--all", "--force")


if __name__ == "__main__":
    with hub() as HUB:
        run_cases(sys.modules[__name__])
