"""An OpenID Connect issuer on loopback, whose tokens are like those of Kubernetes. The client suites use it too."""

import base64
import json
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

KEY_ID = "first"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*arguments: str | Path, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


class Issuer(ThreadingHTTPServer):
    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), Documents)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.key_file = directory / "issuer.key"
        self.key_fetches = 0
        openssl("genrsa", "-out", self.key_file, "2048")
        modulus = openssl("rsa", "-in", self.key_file, "-noout", "-modulus").decode().partition("=")[2]
        key = {"kty": "RSA", "alg": "RS256", "kid": KEY_ID, "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}
        self.documents = {
            "/.well-known/openid-configuration": {"issuer": self.url, "jwks_uri": f"{self.url}/keys"},
            "/keys": {"keys": [key]},
        }

    def token(self, subject: str, audience: str = "hikyaku", key_id: str = KEY_ID) -> str:
        """Valid for an hour."""
        now = int(time.time())
        claims = {"iss": self.url, "sub": subject, "aud": [audience], "iat": now, "nbf": now, "exp": now + 3600}
        signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": key_id}, claims))
        return f"{signed}.{encode(openssl('dgst', '-sha256', '-sign', self.key_file, data=signed.encode()))}"


class Documents(BaseHTTPRequestHandler):
    server: Issuer

    def do_GET(self) -> None:
        self.server.key_fetches += self.path == "/keys"
        document = self.server.documents.get(self.path)
        self.send_response(200 if document else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(document).encode())

    def log_message(self, *_: object, **__: object) -> None:
        pass


@contextmanager
def serve_issuer(directory: Path) -> Iterator[Issuer]:
    with Issuer(directory) as issuer:
        Thread(target=issuer.serve_forever, daemon=True).start()
        try:
            yield issuer
        finally:
            issuer.shutdown()
