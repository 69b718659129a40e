"""Temporary servers on loopback for the tests of backups: Hikyaku clusters, SeaweedFS and Vault."""

import contextlib
import functools
import json
import mmap
import os
import re
import secrets
import shutil
import signal
import tempfile
import time
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Self
from xml.etree import ElementTree

from client import REGION, AccessKey, Client, ResponseError
from harness import Node, Process, Workspace, free_port, wait_until

BINARY = os.environ["HIKYAKU_BIN"]
COMMAND_SECONDS = 3600
TENANT = "000000000000"
ROOT_KEY = AccessKey("AKIDBACKUPTEST", secrets.token_hex(20))
STORE_KEY = AccessKey("store", secrets.token_hex(20))
BUCKET = "backups"
# 127.0.0.1 in /proc/net/tcp, and mapped to IPv6.
LOOPBACK = {"0100007F", "0000000000000000FFFF00000100007F"}

retry_until = functools.partial(wait_until, interval=0.05, retry_on=(ConnectionError, ResponseError))


def files_with(text: str, directory: Path) -> list[Path]:
    paths = []
    for path in directory.rglob("*"):
        if path.is_file() and path.stat().st_size:
            with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
                if content.find(text.encode()) >= 0:
                    paths.append(path)
    return paths


class Servers(Workspace):
    """A workspace with a sealing key and an admin token."""

    def __init__(self) -> None:
        super().__init__("backup")
        self.environment["TMPDIR"] = str(self.directory)
        self.sealing_key = self.file("sealing.key", secrets.token_hex(64))
        self.admin_token = self.file("admin.token", secrets.token_hex(24))

    def file(self, name: str, text: str) -> Path:
        path = self.directory / name
        path.touch(0o600)
        path.write_text(text)
        return path


class Command(Process):
    """A command with its standard output apart from its log, its duration and its peak memory."""

    logs_stdout = False

    def start(self) -> None:
        self.started, self.seconds, self.peak_bytes = time.monotonic(), 0.0, 0
        super().start()

    def output(self) -> str:
        return self.stdout_path.read_text()

    def is_running(self) -> bool:
        """Also samples the peak RSS: that of `wait4` would include this process's memory from before the exec."""
        if not super().is_running():
            return False
        self.seconds = time.monotonic() - self.started
        if peak := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{self.child.pid}/status").read_text()):
            self.peak_bytes = int(peak[1]) * 1024
        return True

    def wait(self) -> int:
        wait_until(
            f"{self.command} to exit", lambda: not self.is_running(), COMMAND_SECONDS, interval=0.01, log=self.log
        )
        return self.child.returncode

    def succeed(self) -> Self:
        assert self.wait() == 0, f"{self.command}: {self.output()}{self.log()[-3000:]}"
        return self

    def json(self) -> Any:
        return json.loads(self.succeed().output())


def assert_listens_on_loopback(process: Process) -> None:
    sockets = set()
    for descriptor in Path(f"/proc/{process.child.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            sockets.add(os.readlink(descriptor))
    rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()[1:]]
    addresses = {row[1].partition(":")[0] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets}
    assert addresses and addresses <= LOOPBACK, f"{process.command[0]} listens on {addresses}"


class Store:
    """SeaweedFS with one bucket, whose data is below `parent`. Commands that start later are configured for it."""

    def __init__(self, servers: Servers, parent: Path | None = None) -> None:
        self.port = free_port()
        credentials = [{"accessKey": STORE_KEY.id, "secretKey": STORE_KEY.secret}]
        identity = {"name": "test", "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
        flags: dict[str, object] = {
            "dir": servers.enter_context(tempfile.TemporaryDirectory(dir=parent or servers.directory)),
            "ip": "127.0.0.1",
            "ip.bind": "127.0.0.1",
            "master.telemetry": "false",
            "master.volumeSizeLimitMB": 4096,
            "master.electionTimeout": "500ms",
            "volume.max": 64,
            "volume.minFreeSpace": "100MiB",
            "filer.localSocket": "filer.sock",
            "s3": "true",
            "s3.config": servers.file("s3.json", json.dumps({"identities": [identity]})),
            "s3.localSocket": "s3.sock",
            "s3.port.iceberg": 0,
        }
        for part in ("master", "volume", "filer", "s3"):
            grpc_port = free_port()
            flags |= {f"{part}.port": self.port if part == "s3" else free_port(), f"{part}.port.grpc": grpc_port}
            # No flag moves these sockets.
            servers.callback(Path(f"/tmp/seaweedfs-{part}-grpc-{grpc_port}.sock").unlink, missing_ok=True)
        self.process = Process(servers, ["weed", "server", *(f"-{name}={value}" for name, value in flags.items())])
        self.client = Client(self.port, STORE_KEY)
        servers.environment |= {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.port}",
            "AWS_ACCESS_KEY_ID": STORE_KEY.id,
            "AWS_SECRET_ACCESS_KEY": STORE_KEY.secret,
            "AWS_REGION": REGION,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        self.has_bucket = False

    def location(self, prefix: str) -> str:
        """Waits for the server, which takes seconds to start, on first use."""
        if not self.has_bucket:
            self.has_bucket = retry_until("SeaweedFS", lambda: self.client.s3("PUT", f"/{BUCKET}") is not None)
            assert_listens_on_loopback(self.process)
        return f"s3://{BUCKET}/{prefix}"

    def versioned_bucket(self, name: str, is_locked: bool) -> str:
        """Creates a bucket, optionally with a default retention of Object Lock, and returns its location."""
        self.location("")
        client = Client(self.port, STORE_KEY)
        client.s3("PUT", f"/{name}", headers={"x-amz-bucket-object-lock-enabled": str(is_locked).lower()})
        versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        client.s3("PUT", f"/{name}?versioning=", versioning)
        if is_locked:
            lock = (
                b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                b"<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
            )
            client.s3("PUT", f"/{name}?object-lock=", lock)
        return f"s3://{name}"

    def noncurrent_bytes(self, bucket: str, prefix: str) -> int:
        page = ElementTree.fromstring(Client(self.port, STORE_KEY).s3("GET", f"/{bucket}?prefix={prefix}&versions="))
        versions = [version for version in page.iterfind("{*}Version") if version.findtext("{*}IsLatest") != "true"]
        return sum(int(version.findtext("{*}Size", "")) for version in versions)

    def objects(self, prefix: str) -> dict[tuple[str, str, str], int]:
        """Sizes by key, ETag and time of the last write."""
        sizes = {}
        query = {"list-type": "2", "prefix": f"{prefix}/"}
        # The server closes idle connections.
        client = Client(self.port, STORE_KEY)
        while True:
            page = ElementTree.fromstring(
                client.s3("GET", f"/{BUCKET}?{urllib.parse.urlencode(sorted(query.items()))}")
            )
            for entry in page.iterfind("{*}Contents"):
                key, tag, written, size = (
                    entry.findtext("{*}" + it, "") for it in ("Key", "ETag", "LastModified", "Size")
                )
                sizes[key, tag, written] = int(size)
            if page.findtext("{*}IsTruncated") != "true":
                return sizes
            query["continuation-token"] = page.findtext("{*}NextContinuationToken", "")

    def objects_with(self, text: str, prefix: str) -> list[str]:
        client = Client(self.port, STORE_KEY)
        keys = [key for key, _, _ in self.objects(prefix)]
        assert keys, f"no objects below {prefix}"
        return [key for key in keys if text.encode() in client.s3("GET", f"/{BUCKET}/{urllib.parse.quote(key)}")]


class Vault:
    """Vault's development server with the Transit engine."""

    def __init__(self, servers: Servers) -> None:
        self.port, self.root_token = free_port(), secrets.token_hex(16)
        flags = ["-dev", "-dev-no-store-token", f"-dev-listen-address=127.0.0.1:{self.port}"]
        self.process = Process(
            servers,
            ["vault", "server", *flags],
            VAULT_DEV_ROOT_TOKEN_ID=self.root_token,
            CHECKPOINT_DISABLE="1",
            OPTOUT_LICENSE_REPORTING="true",
            # A library in Vault would otherwise start a D-Bus daemon that outlives it.
            DBUS_SESSION_BUS_ADDRESS="disabled:",
        )
        retry_until("Vault", lambda: self.call("POST", "sys/mounts/transit", type="transit") is not None)
        assert_listens_on_loopback(self.process)

    def call(self, method: str, path: str, /, **members: Any) -> Any:
        client = Client(self.port, ROOT_KEY)
        body = json.dumps(members).encode() if members else b""
        return json.loads(client.request(method, f"/v1/{path}", body, {"x-vault-token": self.root_token}) or "{}")

    @contextlib.contextmanager
    def sealed(self) -> Iterator[None]:
        (key,) = retry_until("the unseal key", lambda: re.findall(r"Unseal Key: (\S+)", self.process.log()))
        self.call("POST", "sys/seal")
        try:
            yield
        finally:
            self.call("POST", "sys/unseal", key=key)

    @contextlib.contextmanager
    def unreachable(self) -> Iterator[None]:
        """Freezes the server, whose keys would not survive a restart."""
        self.process.child.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.child.send_signal(signal.SIGCONT)


class Cluster:
    """Nodes with two partitions each. Leaving the `with` block kills them and deletes their volumes."""

    def __init__(self, servers: Servers, size: int, *flags: str) -> None:
        self.servers, self.flags = servers, flags
        self.directory = Path(tempfile.mkdtemp(dir=servers.directory))
        self.nodes = [Node(self.directory / str(number)) for number in range(size)]
        self.processes: dict[Node, Process] = {}

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        for number, process in enumerate(self.processes.values() if error else []):
            print(f"--- node {number}\n{process.log()[-1500:]}")
        self.kill()
        shutil.rmtree(self.directory)

    def start(self) -> None:
        flags = [
            f"--admin-token-file={self.servers.admin_token}",
            f"--auth-keys={TENANT}:{ROOT_KEY.id}:{ROOT_KEY.secret}",
            f"--auth-sealing-key-file={self.servers.sealing_key}",
            f"--cluster-partitions={2 * len(self.nodes)}",
        ]
        for node in self.nodes:
            self.processes[node] = Process(
                self.servers, [BINARY, "server", *node.flags(self.nodes), *flags, *self.flags]
            )
        for node in self.nodes:
            self.processes[node].wait_until("a ready node", node.is_ready)

    def kill(self) -> None:
        for process in self.processes.values():
            process.stop()

    def client(self, key: AccessKey = ROOT_KEY) -> Client:
        """A client of a random running node."""
        running = [node for node, process in self.processes.items() if process.child.returncode is None]
        return Client(secrets.choice(running).port, key)

    def leader_of(self, partition: int) -> Node:
        leader = next(it["leader"] for it in self.command("partition", "list").json() if it["partition"] == partition)
        address = next(it["address"] for it in self.command("node", "list").json() if it["node"] == leader)
        return next(node for node in self.nodes if address == f"127.0.0.1:{node.peer_port}")

    def command(self, *arguments: str) -> Command:
        """Starts an admin command with JSON output. It tries the nodes in the order of `nodes`."""
        addresses = ",".join(f"127.0.0.1:{node.admin_port}" for node in self.nodes)
        flags = [f"--admin={addresses}", f"--token-file={self.servers.admin_token}", "--output=json"]
        return Command(self.servers, [BINARY, *arguments, *flags])
