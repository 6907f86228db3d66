#!/usr/bin/env python3
"""An identity provider for tests. It serves its documents over HTTPS and signs tokens with `openssl`."""

import base64
import functools
import http.server
import json
import ssl
import subprocess
import sys
import time
from pathlib import Path
from typing import Any


def text(content: bytes) -> str:
    return base64.urlsafe_b64encode(content).rstrip(b"=").decode()

POSTS = "posts"


def openssl(*words: str | Path, given: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *words], input=given, capture_output=True, check=True).stdout


class Provider:
    """A provider with one key. Its published documents are stored in a directory, under their request paths."""

    def __init__(self, directory: Path, issuer: str) -> None:
        self.issuer = issuer
        self.key = directory / "tokens.key"
        openssl("genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048", "-out", self.key)
        modulus = openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().strip().partition("=")[2]
        key = {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": "1", "e": "AQAB", "n": text(bytes.fromhex(modulus))}
        path = issuer.removeprefix("https://").partition("/")[2]
        self.published = directory / "published"
        for name, document in {
            ".well-known/openid-configuration": {"issuer": issuer, "jwks_uri": f"{issuer}/keys"},
            "keys": {"keys": [key]},
        }.items():
            file = self.published / path / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(json.dumps(document))

    def token(self, **claims: Any) -> str:
        now = int(time.time())
        head = {"alg": "RS256", "typ": "JWT", "kid": "1"}
        body = {"iss": self.issuer, "iat": now, "exp": now + 3600, **claims}
        signed = ".".join(text(json.dumps(part).encode()) for part in (head, body))
        return f"{signed}.{text(openssl('dgst', '-sha256', '-sign', self.key, given=signed.encode()))}"


class Documents(http.server.SimpleHTTPRequestHandler):
    def guess_type(self, path: Any) -> str:
        return "application/json"

    def do_POST(self) -> None:
        """Also acts as a chat provider, and keeps what is posted to it."""
        body = self.rfile.read(int(self.headers["Content-Length"]))
        with (Path(self.directory) / POSTS).open("ab") as posts:
            posts.write(body + b"\n")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"ok": true}')

    def log_message(self, format: str, *args: Any) -> None:
        pass


def main(directory: str, address: str, certificate: str, key: str) -> None:
    """Serves the directory until it is killed."""
    server = http.server.ThreadingHTTPServer((address, 443), functools.partial(Documents, directory=directory))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
