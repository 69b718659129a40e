"""Hikyaku as it is deployed: with verified signatures, TLS from clients and between servers, and encryption at rest."""

import http.client
import json
import secrets
import ssl
import subprocess
from pathlib import Path

from clusters import Hikyaku
from processes import BenchmarkError, Command, require

CLUSTER_NAME = "benchmark.hikyaku"
ACCESS_KEY_ID = "AKIDBENCHMARK"


def issue(directory: Path, name: str, flags: str) -> None:
    request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN={name} {flags}"
    files = ["-keyout", f"{name}.key", "-out", f"{name}.crt"]
    command = [require("openssl", "issue certificates"), *request.split(), *files]
    subprocess.run(command, cwd=directory, capture_output=True, check=True)


def issue_certificates(directory: Path) -> Path:
    """Writes the files that `tls_flags` names, and returns the CA's certificate."""
    issue(directory, "ca", "-addext keyUsage=keyCertSign")
    names = f"subjectAltName=DNS:{CLUSTER_NAME},IP:127.0.0.1"
    issue(directory, "server", f"-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext {names}")
    return directory / "ca.crt"


def tls_flags(is_router: bool) -> list[str]:
    flags = f"--cluster-tls-name {CLUSTER_NAME} --cluster-tls-ca-file ca.crt"
    flags += " --cluster-tls-cert-file server.crt --cluster-tls-key-file server.key"
    flags += " --tls-cert-file server.crt --tls-key-file server.key" if is_router else ""
    return flags.split()


class DeployedHikyaku(Hikyaku):
    name = "Hikyaku as deployed"

    def start(self) -> str:
        self.secret = secrets.token_hex(20)
        self.ca_file = issue_certificates(self.directory)
        (self.directory / "sealing.key").write_text(secrets.token_hex(64))
        version = super().start()
        status = self.administer("encryption", "status", "--output", "json")
        if not json.loads(status)["enabled"]:
            raise BenchmarkError(f"the cluster does not encrypt: {status}")
        return version

    def security_flags(self, is_router: bool) -> Command:
        flags = f"--auth-keys 000000000000:{ACCESS_KEY_ID}:{self.secret} --auth-sealing-key-file sealing.key"
        return [*flags.split(), *tls_flags(is_router)]

    def client_flags(self) -> Command:
        credentials = ["--access-key-id", ACCESS_KEY_ID, "--secret-access-key", self.secret]
        return ["--endpoint", f"https://127.0.0.1:{self.router_port}", "--ca", self.ca_file, *credentials]

    def connect(self) -> http.client.HTTPConnection:
        context = ssl.create_default_context(cafile=self.ca_file)
        return http.client.HTTPSConnection("127.0.0.1", self.router_port, timeout=30, context=context)

    def delete_queues(self) -> None:
        """Through the admin port, which needs no signature."""
        for queue in self.administer("queue", "list", "--columns", "queue", "--output", "csv").split()[1:]:
            self.administer("queue", "delete", queue, "--yes")
