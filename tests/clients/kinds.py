"""A registry with images as people have them, behind TLS and a token server, and nodes that mirror it as docker.io."""
import contextlib
import gzip
import io
import json
import os
import subprocess
import sys
import tarfile

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from test_clients import containerd, run  # noqa: E402
from harness import Mesh, check, digest_of, equal  # noqa: E402
from papers import Papers  # noqa: E402
from upstream import Upstream  # noqa: E402

# The types of a manifest, a config, a layer, and a list of manifests.
OCI = [f"application/vnd.oci.image.{part}" for part in ("manifest.v1+json", "config.v1+json", "layer.v1.tar+gzip",
                                                        "index.v1+json")]
ZSTD = [*OCI[:2], OCI[2].replace("gzip", "zstd"), OCI[3]]
DOCKER = [f"application/vnd.docker.{part}" for part in (
    "distribution.manifest.v2+json", "container.image.v1+json", "image.rootfs.diff.tar.gzip",
    "distribution.manifest.list.v2+json")]


class Hub:
    """`place`: where it answers without a gate; `images`: {name below docker.io: the digest of its manifest}."""

    def __init__(self, home):
        self.home = home
        self.papers = Papers(os.path.join(home.root, "papers"))
        self.upstream = Upstream(home, self.papers.sign("registry"))
        self.place = self.upstream.ready["http"]
        self.images = {}
        self.files = {}  # of an image for amd64: the digests of the only file of each layer
        try:
            self.push_all()
        except BaseException:
            self.upstream.close()
            raise
        self.upstream.token = "for-everybody"

    def push_all(self):
        self.push("forty", "v1", [i * 1000 for i in range(40)])
        self.push("large", "v1", [(1024 if os.environ.get("FR_FULL") else 32) << 20])
        for name, types in (("index", OCI), ("docker", DOCKER)):
            self.join(name, types, [self.push(name, machine, [3000, 100_000], types, machine)
                                    for machine in ("amd64", "arm64")])
        self.push("zstd", "v1", [3000, 100_000], ZSTD)
        self.push("packed", "v1", [2_000_000, 3000])
        there = f"{self.place}/kinds"
        with containerd(self.home) as ctr:
            run(*ctr, "content", "fetch", "--plain-http", f"{there}/packed:v1")
            run("ctr-remote", *ctr[1:], "images", "convert", "--estargz", "--oci", f"{there}/packed:v1",
                f"{there}/estargz:v1")
            run(*ctr, "images", "push", "--plain-http", f"{there}/estargz:v1")
        for name, words in (("forty", OCI[0]), ("large", OCI[0]), ("index", OCI[3]), ("docker", DOCKER[3]),
                            ("zstd", "tar+zstd"), ("estargz", "stargz/toc.digest")):
            text = self.upstream.get(f"/v2/kinds/{name}/manifests/v1", Accept=f"{OCI[0]}, {OCI[3]}, {DOCKER[3]}").body
            check(words.encode() in text, f"{name} is no such image: {text[:900]}")
            self.images[f"kinds/{name}:v1"] = digest_of(text)

    def push(self, name, tag, sizes, types=OCI, machine="amd64"):
        """An image of random files of these sizes, a layer each; its descriptor."""
        layers, plain, files = [], [], []
        for i, size in enumerate(sizes):
            layer = io.BytesIO()
            with tarfile.open(fileobj=layer, mode="w") as tar:
                info = tarfile.TarInfo(f"data/{i}")
                info.size = size
                with open("/dev/urandom", "rb") as noise:
                    tar.addfile(info, noise)
            plain.append(digest_of(layer.getbuffer()))
            files.append(digest_of(layer.getbuffer()[tarfile.BLOCKSIZE:][:size]))
            packed = (subprocess.run(["zstd", "-c"], input=layer.getbuffer(), capture_output=True, check=True).stdout
                      if types is ZSTD else gzip.compress(layer.getbuffer(), 0))
            layers.append(self.add(name, types[2], packed))
        if machine == "amd64":
            self.files[f"kinds/{name}:v1"] = files
        config = {"architecture": machine, "os": "linux", "rootfs": {"type": "layers", "diff_ids": plain}}
        manifest = {"schemaVersion": 2, "mediaType": types[0], "layers": layers,
                    "config": self.add(name, types[1], json.dumps(config).encode())}
        return {**self.put(name, tag, manifest), "platform": {"architecture": machine, "os": "linux"}}

    def join(self, name, types, images):
        self.put(name, "v1", {"schemaVersion": 2, "mediaType": types[3], "manifests": images})

    def add(self, name, type_, data):
        return {"mediaType": type_, "digest": self.upstream.push_blob(f"kinds/{name}", data), "size": len(data)}

    def put(self, name, tag, manifest):
        text = json.dumps(manifest).encode()
        type_ = manifest["mediaType"]
        put = self.upstream.request("PUT", f"/v2/kinds/{name}/manifests/{tag}", text, {"Content-Type": type_})
        equal(put.status, 201, f"{name}:{tag}: {put.body!r}")
        return {"mediaType": type_, "digest": digest_of(text), "size": len(text)}

    @contextlib.contextmanager
    def mirrored(self):
        """Two nodes that have nothing yet."""
        self.upstream.away = 0
        self.upstream.forget()
        with Mesh(0) as mesh:
            config = os.path.join(mesh.root, "fastreg.toml")
            with open(config, "w") as f:
                f.write(f'upstream-url = "{self.upstream.url}"\nupstream-tag-ttl = "1s"\n'
                        f'[[upstream]]\nurl = "{self.upstream.url}"\n'
                        f'registry = "docker.io"\nca-file = "{self.papers.at("ca.pem")}"\n')
            mesh.flags = ("--config", config)
            for _ in range(2):
                mesh.add()
            mesh.settle()
            yield mesh


@contextlib.contextmanager
def hub():
    with Mesh(0) as home:
        made = Hub(home)
        try:
            yield made
        finally:
            made.upstream.close()
