"""What a running server exports: its metrics, and the names of its settings."""

import contextlib
import re
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import boto3

START_SECONDS = 30


def settings(binary: Path) -> list[str]:
    """Names of all settings, in order."""
    command = [str(binary), "server", "--print-config"]
    shown = subprocess.run(command, env={}, capture_output=True, text=True, check=True).stdout
    return sorted(re.findall(r"^([a-z][a-z_.]*) = ", shown, re.MULTILINE))


def metrics(binary: Path) -> set[str]:
    """Names of all metrics of a node that speaks TLS and has had a message and a backup."""
    with tempfile.TemporaryDirectory() as folder, serving(binary, Path(folder)) as (port, admin):
        authority = str(Path(folder, "tls.crt"))
        client = boto3.client(
            "sqs",
            endpoint_url=f"https://localhost:{port}",
            verify=authority,
            region_name="us-east-1",
            aws_access_key_id="any",
            aws_secret_access_key="any",
        )
        queue = client.create_queue(QueueName="one")["QueueUrl"]
        client.send_message(QueueUrl=queue, MessageBody="a letter")
        connection = [f"--admin=localhost:{admin}", f"--ca-file={authority}"]
        line = [str(binary), "backup", "create", f"{folder}/backups", *connection]
        subprocess.run(line, env={}, stdout=subprocess.DEVNULL, check=True, timeout=60)
        context = ssl.create_default_context(cafile=authority)
        pages = [f"https://localhost:{port}/metrics"]
        pages += [f"https://localhost:{admin}/metrics/{name}" for name in ("queues", "tenants")]
        text = ""
        for page in pages:
            with urllib.request.urlopen(page, timeout=10, context=context) as answer:
                text += answer.read().decode()
        return set(re.findall(r"^(?:# TYPE )?(hikyaku_[a-z_]+)", text, re.MULTILINE))


@contextlib.contextmanager
def serving(binary: Path, folder: Path) -> Iterator[tuple[int, int]]:
    """A node alone on the loopback, with the ports of clients and operators."""
    pair = ["-keyout", str(folder / "tls.key"), "-out", str(folder / "tls.crt")]
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "1"]
    names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost,DNS:metrics.hikyaku"]
    # The CLI rejects a CA's certificate as that of a server.
    names += ["-addext", "basicConstraints=critical,CA:FALSE"]
    subprocess.run(["openssl", "req", "-x509", *key, *names, *pair], capture_output=True, check=True)
    port, peers, admin = free_ports(3)
    flags = {
        "listen": f"127.0.0.1:{port}",
        "admin-listen": f"127.0.0.1:{admin}",
        "data-dir": folder / "data",
        "auth-accept-any-credentials": "true",
        "tls-cert-file": folder / "tls.crt",
        "tls-key-file": folder / "tls.key",
        "cluster-peer-listen": f"127.0.0.1:{peers}",
        "cluster-advertise": f"localhost:{peers}",
        "cluster-tls-name": "metrics.hikyaku",
        "cluster-tls-cert-file": folder / "tls.crt",
        "cluster-tls-key-file": folder / "tls.key",
        "cluster-tls-ca-file": folder / "tls.crt",
    }
    command = [str(binary), "server", *(f"--{name}={value}" for name, value in flags.items())]
    with (folder / "log").open("w") as log:
        server = subprocess.Popen(command, env={}, stdout=log, stderr=log)
    try:
        context = ssl.create_default_context(cafile=str(folder / "tls.crt"))
        end = time.monotonic() + START_SECONDS
        while True:
            try:
                urllib.request.urlopen(f"https://localhost:{port}/readyz", timeout=2, context=context).close()
                break
            except OSError as error:
                if server.poll() is not None or time.monotonic() > end:
                    raise RuntimeError((folder / "log").read_text()) from error
                time.sleep(0.1)
        yield port, admin
    finally:
        server.kill()
        server.wait()


def free_ports(count: int) -> list[int]:
    """Ports of the loopback that nothing listens on."""
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for one in sockets:
            one.bind(("127.0.0.1", 0))
        return [one.getsockname()[1] for one in sockets]
