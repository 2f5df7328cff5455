"""Registries that say what no docker-registry would: names for what they do not have, addresses that have run out,
manifests of unknown types, ways out of TLS."""
import gzip
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, Mesh, check, digest_of, equal, run_cases, until  # noqa: E402
from papers import Papers, basic, htpasswd  # noqa: E402
from scripted import image_of, scripted  # noqa: E402


def test_a_public_name_for_a_layer_that_was_pushed_for_few():
    """Who knew its digest could name it in a manifest there, and pull it here past the rules of its repository."""
    with scripted() as lax, Mesh(0) as mesh:
        config = os.path.join(mesh.root, "fastreg.toml")
        with open(config, "w") as f:
            f.write(f'[auth]\nhtpasswd = "{htpasswd(os.path.join(mesh.root, "users"), alice="a")}"\n'
                    f'anonymous-pull = "allow"\n[[upstream]]\nurl = "{lax.url}"\n'
                    '[[access]]\nrepositories = "team/*"\npull = ["alice"]\n')
        mesh.flags = ("--config", config)
        for _ in range(2):
            mesh.add()
        mesh.settle()
        mesh[1].always = basic("alice", "a")
        _, manifest = mesh[1].push_manifest("team/app", "v1", [b"a secret"])
        mesh[1].push_manifest("open/app", "v1", [b"for all"])
        mesh[1].always = {}
        lax.has_manifest("evil/x", image_of(b"a secret", manifest, b"for all"))
        for node in mesh.nodes:
            there = f"/v2/{lax.name}/evil/x"
            equal(node.get(f"{there}/manifests/v1").status, 200, "a manifest that names what its registry has not")
            for data, status in ((b"a secret", 404), (manifest, 404), (b"for all", 200)):
                equal(node.get(f"{there}/blobs/{digest_of(data)}").status, status, f"{data[:9]} at node {node.number}")


def test_a_signed_address_that_has_run_out():
    """The storage behind a registry refuses it; the registry gives a new one. podman would not ask again."""
    layer = os.urandom(5000)
    with scripted() as hub, scripted() as storage, Mesh(1, "--upstream-url", hub.url) as mesh:
        storage.answers.update({"/old": (403, b"expired", {}), "/new": (200, layer, {})})
        hub.has_manifest("a/b", image_of(layer, b"never"))
        places = iter(["old", "new"])
        for data, place in ((layer, lambda: next(places)), (b"never", lambda: "old")):
            hub.answers[f"/v2/a/b/blobs/{digest_of(data)}"] = \
                lambda place=place: (307, b"", {"Location": f"{storage.url}/{place()}?signature=secret"})
        equal(mesh[1].get("/v2/a/b/manifests/v1").status, 200, "the manifest")
        equal(mesh[1].get(f"/v2/a/b/blobs/{digest_of(layer)}").body, layer, "the layer")
        storage.asked.clear()
        equal(mesh[1].get(f"/v2/a/b/blobs/{digest_of(b'never')}").status, 503, "what is refused at each address")
        equal(len(storage.asked), 2, "once more, and no more")
        check("signature" not in mesh[1].log_text(), "no signature is in the log")


def test_a_token_server_that_is_out_of_order_withdraws_no_tag():
    """Its 404 was taken for the registry's word that the image is no longer public."""
    with scripted() as hub, Mesh(1, "--upstream-url", hub.url, "--upstream-tag-ttl", "0s") as mesh:
        hub.has_manifest("a/b", image_of(b"layer"))
        equal(mesh[1].get("/v2/a/b/manifests/v1").status, 200, "the manifest")
        hub.answers["/v2/a/b/manifests/v1"] = (401, b"", {"WWW-Authenticate": f'Bearer realm="{hub.url}/nowhere"'})
        until(lambda: mesh[1].get("/v2/a/b/manifests/v1").header("Warning"), "the tag is served as it was")
        hub.answers["/nowhere"] = (403, b"", {})
        until(lambda: mesh[1].get("/v2/a/b/manifests/v1").status == 404, "a refusal does withdraw it")


def test_all_media_types_pass_and_nothing_is_encoded():
    """What a registry has is not ours to judge, nor to unpack."""
    packed = gzip.compress(b"layer" * 1000)
    odd = {"application/vnd.example.thing.v1+json": {"schemaVersion": 2, "thing": digest_of(packed)},
           MANIFEST: {**image_of(), "layers": [{"mediaType": "a/b", "digest": "blake3:" + "a" * 64, "size": 3}]}}
    with scripted() as hub, Mesh(2, "--upstream-url", hub.url) as mesh:
        for number, (kind, content) in enumerate(odd.items()):
            text = hub.has_manifest(f"a/n{number}", content, kind)
            for node in mesh.nodes:
                got = node.get(f"/v2/a/n{number}/manifests/v1", Accept_Encoding="gzip, zstd")
                equal((got.body, got.header("Content-Type"), got.header("Content-Encoding")), (text, kind, None), kind)
        hub.answers[f"/v2/a/n0/blobs/{digest_of(packed)}"] = (200, packed, {"Content-Encoding": "gzip"})
        for node in mesh.nodes:
            got = node.get(f"/v2/a/n0/blobs/{digest_of(packed)}", Accept_Encoding="gzip, zstd")
            equal((got.body, got.header("Content-Encoding")), (packed, None), "a blob that only such a manifest names")
        for number, (kind, text) in enumerate((("text/html", b"<html>log in</html>"),
                                               ("application/problem+json", b'{"title": "out of order"}'),
                                               (MANIFEST, b'{"schemaVersion": 2, "layers": 1, "manifests": []}'))):
            hub.answers[f"/v2/a/none{number}/manifests/v1"] = (200, text, {"Content-Type": kind})
            equal(mesh[1].get(f"/v2/a/none{number}/manifests/v1").status, 503, f"{text} is no manifest")


def test_a_tag_is_not_followed_out_of_tls():
    """Nothing but TLS vouches for what a tag names. A blob has its digest, and may be in storage without TLS."""
    with scripted() as plain, Mesh(0) as mesh:
        papers = Papers(os.path.join(mesh.root, "papers"))
        with scripted(papers.sign("registry")) as hub:
            config = os.path.join(mesh.root, "fastreg.toml")
            with open(config, "w") as f:
                f.write(f'upstream-url = "{hub.url}"\n[[upstream]]\nurl = "{hub.url}"\n'
                        f'ca-file = "{papers.at("ca.pem")}"\n')
            node = mesh.add("--config", config)
            hub.has_manifest("a/b", image_of(b"layer"))
            plain.has_manifest("a/c", image_of(b"layer"))
            blob, tag = f"/v2/a/b/blobs/{digest_of(b'layer')}", "/v2/a/c/manifests/v1"
            plain.answers[blob] = (200, b"layer", {})
            hub.answers.update({path: (307, b"", {"Location": plain.url + path}) for path in (blob, tag)})
            equal(node.get("/v2/a/b/manifests/v1").status, 200, "by TLS, without tokens")
            equal(node.get(blob).body, b"layer", "the blob")
            equal(node.get(tag).status, 503, "the tag")
            equal(plain.asked, [blob], "what was asked in clear")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
