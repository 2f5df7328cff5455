"""The node that serves a pull is killed in the middle of it, under every client. Each has two nodes in its list.

containerd pulls the images of every kind so, the others the large one; with FR_EVERY_KIND=1 or tools/check --full all
pull all of them.
"""
import contextlib
import json
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from debian13 import newer_dockerd  # noqa: E402
from kinds import hub  # noqa: E402
from test_clients import containerd, dockerd, run, settings  # noqa: E402
from harness import check, digest_of, equal, run_cases, until  # noqa: E402

LARGE = "kinds/large:v1"


@contextlib.contextmanager
def three_nodes():
    """(the mesh, the addresses of the node that dies and of the next one); two owners are left then."""
    with HUB.mirrored() as mesh:
        mesh.add()
        mesh.settle()
        yield mesh, [node.ready["http"] for node in (mesh[2], mesh[1])]


def images():
    every = os.environ.get("FR_EVERY_KIND") or os.environ.get("FR_FULL")
    return [(name, digest) for name, digest in HUB.images.items() if every or name == LARGE]


def pull_while_the_node_dies(mesh, name, *command, env=None, may_give_up=False):
    """Node 2 dies in the middle of the large layer, or at the first request for a blob of another image; it is back
    afterwards. A client that `may_give_up` has a second try before that."""
    upstream = HUB.upstream
    upstream.forget()
    upstream.rate, upstream.holds_back = 8_000_000, lambda path: name != LARGE and "/blobs/" in path
    pull = subprocess.Popen(command, env={**os.environ, **(env or {})}, stdout=subprocess.DEVNULL,
                            stderr=subprocess.PIPE, text=True)
    mesh.processes.append(pull)
    try:
        until(lambda: upstream.bytes > 10_000_000 if name == LARGE else upstream.count("GET", "/blobs/"),
              f"{name} is under way")
        mesh[2].kill()
    finally:
        upstream.rate, upstream.holds_back = 0, lambda path: False
    _, said = pull.communicate(timeout=180)
    if pull.returncode != 0:
        check(may_give_up and re.search("EOF|connection re(fused|set)", said), f"{name}: {said[-600:]}")
        run(*command, env=env)
    mesh.restart(mesh[2])
    mesh.settle()


def test_containerd():
    """It goes on at the next host of its list, where it was."""
    with three_nodes() as (mesh, (_, second)), containerd(mesh) as ctr:
        hosts = os.path.join(mesh.root, "certs.d")
        os.makedirs(f"{hosts}/_default")
        with open(f"{hosts}/_default/hosts.toml", "w") as f:
            f.write(settings("containerd-default-hosts.toml", mesh[2]))
            f.write(f'[host."http://{second}"]\n  capabilities = ["pull", "resolve"]\n')
        for name, digest in HUB.images.items():
            pull_while_the_node_dies(mesh, name, *ctr, "images", "pull", "--hosts-dir", hosts, f"docker.io/{name}")
            check(digest in run(*ctr, "images", "ls", f"name==docker.io/{name}"), name)
            run(*ctr, "images", "rm", "--sync", f"docker.io/{name}")


def registries_conf(mesh, mirrors):
    config = os.path.join(mesh.root, "registries.conf")
    with open(config, "w") as f:
        f.write('[[registry]]\nprefix = "docker.io"\nlocation = "docker.io"\n')
        for mirror in mirrors:
            f.write(f'[[registry.mirror]]\nlocation = "{mirror}/docker.io"\ninsecure = true\n')
    return config


def test_skopeo():
    """It gives up, as podman and buildah do. The next try goes to the next mirror."""
    with three_nodes() as (mesh, mirrors):
        out = os.path.join(mesh.root, "out")
        copy = ["skopeo", "--registries-conf", registries_conf(mesh, mirrors), "copy", "--all", "--preserve-digests"]
        for name, digest in images():
            pull_while_the_node_dies(mesh, name, *copy, f"docker://docker.io/{name}", f"dir:{out}", may_give_up=True)
            with open(f"{out}/manifest.json", "rb") as f:
                equal(digest_of(f.read()), digest, name)
            run("rm", "-r", out)


def dies_under(program):
    with three_nodes() as (mesh, mirrors):
        store = ["--root", f"{mesh.root}/s", "--runroot", f"{mesh.root}/r", "--storage-driver", "vfs"]
        env = {"TMPDIR": mesh.root, "CONTAINERS_REGISTRIES_CONF": registries_conf(mesh, mirrors)}
        for name, digest in images():
            pull_while_the_node_dies(mesh, name, program, *store, "pull", f"docker.io/{name}", env=env,
                                     may_give_up=True)
            shown = json.loads(run("podman", *store, "inspect", "--type", "image", f"docker.io/{name}"))[0]
            check(any(digest in one for one in shown["RepoDigests"]), f"{name}: {shown}")


def test_podman():
    dies_under("podman")


def test_buildah():
    dies_under("buildah")


def dies_under_docker(daemon, wanted, **more):
    with three_nodes() as (mesh, mirrors):
        with daemon(mesh, **{"registry-mirrors": [f"http://{mirror}" for mirror in mirrors], **more}) as docker:
            for name, digest in wanted:
                pull_while_the_node_dies(mesh, name, *docker, "pull", name)
                shown = json.loads(run(*docker, "image", "inspect", name))[0]
                check(any(digest in one for one in shown["RepoDigests"]), f"{name}: {shown}")
                run(*docker, "rmi", name)


def test_docker():
    """It goes on at the next of its registry-mirrors, after as many tries as it is told to make. It knows no zstd
    before version 23."""
    dies_under_docker(dockerd, [image for image in images() if "zstd" not in image[0]], **{"max-download-attempts": 1})


def test_docker_with_containerds_store():
    """It goes on at the next of its registry-mirrors."""
    dies_under_docker(newer_dockerd, images())


if __name__ == "__main__":
    with hub() as HUB:
        run_cases(sys.modules[__name__])
