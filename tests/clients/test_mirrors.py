"""The real clients, set up as docs/OPERATIONS.md says: an image of Docker Hub by its own name, through a mesh that
mirrors it. The hub is Debian's docker-registry; the mesh knows it as docker.io."""
import contextlib
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from test_clients import Image, containerd, content_is, dockerd, run, settings  # noqa: E402
from harness import Mesh, equal, run_cases  # noqa: E402
from papers import Papers  # noqa: E402
from upstream import Upstream, once  # noqa: E402

NAME = "docker.io/library/app:v1"


@contextlib.contextmanager
def mirrored(salt):
    """(nodes, the registry behind them, its image library/app:v1)"""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            config = os.path.join(mesh.root, "fastreg.toml")
            with open(config, "w") as f:
                f.write(f'upstream-url = "{upstream.url}"\n'
                        f'[[upstream]]\nurl = "{upstream.url}"\nregistry = "docker.io"\n')
            mesh.flags = ("--config", config)
            for _ in range(2):
                mesh.add()
            mesh.settle()
            image = Image(mesh.root, salt=salt)
            run("skopeo", "copy", "--dest-tls-verify=false", f"oci:{image.dir}:v1",
                f"docker://{upstream.ready['http']}/library/app:v1")
            upstream.forget()
            yield mesh, upstream, image
        finally:
            upstream.close()


def test_skopeo_by_a_mirror_in_registries_conf():
    """podman, buildah and CRI-O read the same file in the same way."""
    with mirrored("skopeo") as (mesh, upstream, image):
        for node in mesh.nodes:
            config = os.path.join(mesh.root, f"registries{node.number}.conf")
            with open(config, "w") as f:
                f.write(settings("podman-mirrors.conf", node))
            out = os.path.join(mesh.root, f"out{node.number}")
            run("skopeo", "--registries-conf", config, "copy", f"docker://{NAME}", f"oci:{out}:v1")
            image.same_as(out)
        once(upstream, [layer["digest"] for layer in image.content["layers"]])


def test_skopeo_before_a_registry_with_tokens_or_with_tls():
    """The two kinds between the plain one of this file and that of test_kinds.py, which has both."""
    for tls in (False, True):
        with Mesh(0) as mesh:
            papers = Papers(os.path.join(mesh.root, "papers"))
            upstream = Upstream(mesh, papers.sign("registry") if tls else None)
            try:
                image = Image(mesh.root, salt="between")
                run("skopeo", "copy", "--dest-tls-verify=false", f"oci:{image.dir}:v1",
                    f"docker://{upstream.ready['http']}/library/app:v1")
                upstream.token = "" if tls else "for-everybody"
                config = os.path.join(mesh.root, "fastreg.toml")
                with open(config, "w") as f:
                    f.write(f'[[upstream]]\nurl = "{upstream.url}"\nregistry = "docker.io"\n')
                    f.write(f'ca-file = "{papers.at("ca.pem")}"\n' if tls else "")
                node = mesh.add("--config", config)
                out = os.path.join(mesh.root, "out")
                run("skopeo", "copy", "--src-tls-verify=false", f"docker://{node.ready['http']}/{NAME}",
                    f"oci:{out}:v1")
                image.same_as(out)
                equal(upstream.tokens > 0, not tls, "tokens were asked for")
            finally:
                upstream.close()


def test_podman_and_buildah_by_a_mirror_in_registries_conf():
    """One pulls it cold, the other from another node while the registry is away."""
    with mirrored("podman") as (mesh, upstream, image):
        with open(image.blob(image.content["config"]["digest"])) as f:
            wanted = json.load(f)["rootfs"]["diff_ids"]
        for program, node in (("podman", mesh[1]), ("buildah", mesh[2])):
            config = os.path.join(mesh.root, f"{program}.conf")
            with open(config, "w") as f:
                f.write(settings("podman-mirrors.conf", node))
            env = {"TMPDIR": mesh.root, "CONTAINERS_REGISTRIES_CONF": config}
            store = ["--root", f"{mesh.root}/{program}", "--runroot", f"{mesh.root}/{program}-run",
                     "--storage-driver", "vfs"]
            run(program, *store, "pull", NAME, env=env)
            shown = json.loads(run("podman", *store, "inspect", "--type", "image", NAME))[0]
            equal(shown["RootFS"]["Layers"], wanted, f"the layers {program} unpacked")
            upstream.away = 503
        once(upstream, [layer["digest"] for layer in image.content["layers"]])


def test_containerd_by_hosts_toml():
    """One file for all registries; containerd says by ?ns= which one it means."""
    with mirrored("hosts") as (mesh, upstream, image), containerd(mesh) as ctr:
        hosts = os.path.join(mesh.root, "certs.d", "_default")
        os.makedirs(hosts)
        with open(os.path.join(hosts, "hosts.toml"), "w") as f:
            f.write(settings("containerd-default-hosts.toml", mesh[2]))
        run(*ctr, "content", "fetch", "--hosts-dir", os.path.dirname(hosts), NAME)
        content_is(ctr, image)
        once(upstream, [layer["digest"] for layer in image.content["layers"]])


def test_docker_by_registry_mirrors():
    """Docker names no registry to its mirrors: the mesh has to know whose images these are."""
    with Mesh(0) as mesh:
        upstream = Upstream(mesh)
        try:
            mesh.flags = ("--upstream-url", upstream.url)
            node = mesh.add()
            image = Image(mesh.root, salt="mirrors")
            run("skopeo", "copy", "--dest-tls-verify=false", f"oci:{image.dir}:v1",
                f"docker://{upstream.ready['http']}/library/app:v1")
            with dockerd(mesh, **json.loads(settings("docker-daemon.json", node))) as docker:
                run(*docker, "pull", "app:v1")
                shown = json.loads(run(*docker, "image", "inspect", "app:v1"))[0]
                equal(shown["Id"], image.content["config"]["digest"], "the image id is the config's digest")
                run(*docker, "rmi", "app:v1")
                upstream.away = 503
                run(*docker, "pull", "app:v1")  # while the registry is away
                run(*docker, "pull", f"{node.ready['http']}/library/app:v1")
        finally:
            upstream.close()


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
