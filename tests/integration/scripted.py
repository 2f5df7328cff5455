"""A registry that answers from a table, for what a real one cannot be brought to say."""
import contextlib
import http.server
import json
import os
import ssl
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import MANIFEST, digest_of  # noqa: E402
from upstream import Quiet  # noqa: E402


def image_of(*layers):
    def descriptor(data):
        return {"mediaType": "a/b", "digest": digest_of(data), "size": len(data)}
    return {"schemaVersion": 2, "mediaType": MANIFEST, "config": descriptor(b"{}"),
            "layers": [descriptor(one) for one in layers]}


class Answering(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def do_GET(self):  # pylint: disable=invalid-name
        path = self.path.split("?")[0]
        self.server.asked.append(path)
        answer = self.server.answers.get(path, (404, b"", {}))
        status, body, fields = answer() if callable(answer) else answer
        self.send_response_only(status)
        for name, value in {"Content-Length": str(len(body)), **fields}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    do_HEAD = do_GET


class Scripted(Quiet):
    """`answers`: {path: (status, body, fields), or a function that gives them}; all else is 404. `asked`: the paths."""

    def __init__(self, papers):
        super().__init__(("127.0.0.1", 0), Answering)
        if papers:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*papers)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.answers, self.asked = {}, []
        self.name = f"127.0.0.1:{self.server_port}"
        self.url = f"{'https' if papers else 'http'}://{self.name}"

    def has_manifest(self, repository, content, kind=MANIFEST):
        """As v1, and by its digest; its bytes."""
        text = json.dumps(content).encode()
        for reference in ("v1", digest_of(text)):
            self.answers[f"/v2/{repository}/manifests/{reference}"] = (
                200, text, {"Content-Type": kind, "Docker-Content-Digest": digest_of(text)})
        return text


@contextlib.contextmanager
def scripted(papers=None):
    """`papers`: (certificate, key), with which it speaks TLS."""
    with Scripted(papers) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
