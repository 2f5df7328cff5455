"""Certificates and passwords for the tests, made by the programs that operators use."""
import base64
import json
import os
import ssl
import subprocess


def run(*words, data=None):
    return subprocess.run(words, input=data, capture_output=True, check=True, timeout=60).stdout


class Papers:
    """An authority in a folder of its own, and what it signs."""

    def __init__(self, folder):
        self.folder = folder
        os.makedirs(folder, exist_ok=True)
        self.serial = 0
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30",
            "-addext", "keyUsage=critical,keyCertSign,cRLSign",  # RFC 5280, 4.2.1.3; Python's clients insist
            "-subj", "/CN=an authority", "-keyout", self.at("ca.key"), "-out", self.at("ca.pem"))

    def at(self, name):
        return os.path.join(self.folder, name)

    def sign(self, name, days=30, common=None):
        """NAME.pem and NAME.key: for this machine's loopback, or the certificate of a client."""
        self.serial += 1
        run("openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
            f"/CN={common or name}", "-keyout", self.at(f"{name}.key"), "-out", self.at(f"{name}.csr"))
        with open(self.at("names"), "w") as f:
            f.write("subjectAltName=IP:127.0.0.1,DNS:localhost,DNS:registry.test\n")
        run("openssl", "x509", "-req", "-in", self.at(f"{name}.csr"), "-CA", self.at("ca.pem"), "-CAkey",
            self.at("ca.key"), "-set_serial", str(self.serial), "-days", str(days), "-extfile", self.at("names"),
            "-out", self.at(f"{name}.pem"))
        return self.at(f"{name}.pem"), self.at(f"{name}.key")

    def trust(self, client=None):
        """What a client needs to believe this authority; `client`: the name of its own certificate."""
        context = ssl.create_default_context(cafile=self.at("ca.pem"))
        if client:
            context.load_cert_chain(self.at(f"{client}.pem"), self.at(f"{client}.key"))
        return context


def htpasswd(path, cost=5, **users):
    """By htpasswd -B; a low cost, since many tests log in."""
    with open(path, "w") as f:
        for name, password in users.items():
            print(run("htpasswd", "-niB", "-C", str(cost), name, data=password.encode()).decode().strip(), file=f)
    return path


def basic(user, password):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def bearer(token):
    return {"Authorization": "Bearer " + token}


def jwt(key, claims):
    """A token as a token server signs it, by RS256."""
    def text(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")
    said = text(b'{"typ":"JWT","alg":"RS256"}') + b"." + text(json.dumps(claims).encode())
    return (said + b"." + text(run("openssl", "dgst", "-sha256", "-sign", key, data=said))).decode()
