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
import socket
import subprocess
import tempfile
import time
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar
from xml.etree import ElementTree

from client import REGION, AccessKey, Client, ResponseError

BINARY = os.environ["HIKYAKU_BIN"]
DEADLINE_SECONDS = 60
COMMAND_SECONDS = 3600
TENANT = "000000000000"
ROOT_KEY = AccessKey("AKIDBACKUPTEST", secrets.token_hex(20))
STORE_KEY = AccessKey("store", secrets.token_hex(20))
BUCKET = "backups"
# 127.0.0.1 in /proc/net/tcp, and mapped to IPv6.
LOOPBACK = {"0100007F", "0000000000000000FFFF00000100007F"}
# Below the ephemeral range, so that no outgoing connection takes a port before its server starts. Vault also
# listens on the port after its own. The client suites, which can run at the same time, use lower ports.
PORTS = iter(secrets.SystemRandom().sample(range(25_000, 30_000, 2), 2_500))

T = TypeVar("T")


def eventually(what: str, condition: Callable[[], T], seconds: float = DEADLINE_SECONDS) -> T:
    """Waits for a true result. Failed requests are retried."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := condition():
                return result
            last = repr(result)
        except (ConnectionError, ResponseError) as error:
            last = str(error)
        assert time.monotonic() < deadline, f"timed out waiting for {what}: {last}"
        time.sleep(0.05)


def free_port() -> int:
    for port in PORTS:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise AssertionError("no free port")


def files_with(text: str, directory: Path) -> list[Path]:
    paths = []
    for path in directory.rglob("*"):
        if path.is_file() and path.stat().st_size:
            with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
                if content.find(text.encode()) >= 0:
                    paths.append(path)
    return paths


class Servers(contextlib.ExitStack):
    """A directory, an environment and a sealing key. Closing it kills the processes that were started in it."""

    def __init__(self) -> None:
        super().__init__()
        signal.signal(signal.SIGTERM, lambda *_: os.kill(os.getpid(), signal.SIGINT))
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="hikyaku-backup-")))
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.directory), "TMPDIR": str(self.directory)}
        self.sealing_key = self.file("sealing.key", secrets.token_hex(64))
        self.admin_token = self.file("admin.token", secrets.token_hex(24))

    def file(self, name: str, text: str) -> Path:
        path = self.directory / name
        path.touch(0o600)
        path.write_text(text)
        return path


class Process:
    """A child process with its output in files."""

    def __init__(self, servers: Servers, command: list[str], **variables: str) -> None:
        self.command = command
        self.started = time.monotonic()
        self.seconds = 0.0
        self.peak_bytes = 0
        self.directory = Path(tempfile.mkdtemp(dir=servers.directory))
        with (self.directory / "output").open("w") as output, (self.directory / "log").open("w") as log:
            self.child = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=log,
                cwd=self.directory,
                env=servers.environment | variables,
                start_new_session=True,
            )
        servers.callback(self.kill)

    def output(self) -> str:
        return (self.directory / "output").read_text()

    def log(self) -> str:
        return (self.directory / "log").read_text()

    def is_running(self) -> bool:
        """Also samples the peak RSS: that of `wait4` would include this process's memory from before the exec."""
        if self.child.poll() is not None:
            return False
        if peak := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{self.child.pid}/status").read_text()):
            self.peak_bytes = int(peak[1]) * 1024
        return True

    def wait(self) -> int:
        while self.is_running():
            self.seconds = time.monotonic() - self.started
            assert self.seconds < COMMAND_SECONDS, f"{self.command} did not finish: {self.log()[-3000:]}"
            time.sleep(0.01)
        return self.child.returncode

    def succeed(self) -> "Process":
        assert self.wait() == 0, f"{self.command}: {self.output()}{self.log()[-3000:]}"
        return self

    def json(self) -> Any:
        return json.loads(self.succeed().output())

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.child.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def assert_listens_on_loopback(self) -> None:
        sockets = set()
        for descriptor in Path(f"/proc/{self.child.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                sockets.add(os.readlink(descriptor))
        rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()[1:]]
        addresses = {row[1].partition(":")[0] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets}
        assert addresses and addresses <= LOOPBACK, f"{self.command[0]} listens on {addresses}"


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
            self.has_bucket = eventually("SeaweedFS", lambda: self.client.s3("PUT", f"/{BUCKET}") is not None)
            self.process.assert_listens_on_loopback()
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
        eventually("Vault", lambda: self.call("POST", "sys/mounts/transit", type="transit") is not None)
        self.process.assert_listens_on_loopback()

    def call(self, method: str, path: str, /, **members: Any) -> Any:
        client = Client(self.port, ROOT_KEY)
        body = json.dumps(members).encode() if members else b""
        return json.loads(client.request(method, f"/v1/{path}", body, {"x-vault-token": self.root_token}) or "{}")

    @contextlib.contextmanager
    def sealed(self) -> Iterator[None]:
        (key,) = eventually("the unseal key", lambda: re.findall(r"Unseal Key: (\S+)", self.process.output()))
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


class Node:
    def __init__(self, volume: Path) -> None:
        self.volume = volume
        self.port, self.peer_port, self.admin_port = free_port(), free_port(), free_port()


class Cluster:
    """Nodes with two partitions each. Leaving the `with` block kills them and deletes their volumes."""

    def __init__(self, servers: Servers, size: int, *flags: str) -> None:
        self.servers, self.flags = servers, flags
        self.directory = Path(tempfile.mkdtemp(dir=servers.directory))
        self.nodes = [Node(self.directory / str(number)) for number in range(size)]
        self.processes: dict[Node, Process] = {}

    def __enter__(self) -> "Cluster":  # noqa: PYI034 (Self needs Python 3.11)
        self.start()
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        for number, process in enumerate(self.processes.values() if error else []):
            print(f"--- node {number}\n{(process.output() + process.log())[-1500:]}")
        self.kill()
        shutil.rmtree(self.directory)

    def start(self) -> None:
        for node in self.nodes:
            flags: dict[str, object] = {
                "listen": f"127.0.0.1:{node.port}",
                "data-dir": node.volume,
                "admin-listen": f"127.0.0.1:{node.admin_port}",
                "admin-token-file": self.servers.admin_token,
                "auth-keys": f"{TENANT}:{ROOT_KEY.id}:{ROOT_KEY.secret}",
                "auth-sealing-key-file": self.servers.sealing_key,
                "cluster-partitions": 2 * len(self.nodes),
                "storage-first-segment-bytes": "1MiB",
            }
            if len(self.nodes) > 1:
                flags["cluster-peer-listen"] = f"127.0.0.1:{node.peer_port}"
                flags["cluster-peers"] = ",".join(f"127.0.0.1:{it.peer_port}" for it in self.nodes)
            command = [BINARY, "server", *(f"--{name}={value}" for name, value in flags.items()), *self.flags]
            self.processes[node] = Process(self.servers, command)
        for node in self.nodes:
            eventually("a ready node", functools.partial(self.is_ready, node))

    def is_ready(self, node: Node) -> bool:
        assert self.processes[node].is_running(), self.processes[node].log()
        Client(node.port, ROOT_KEY).request("GET", "/readyz", b"", {})
        return True

    def kill(self) -> None:
        for process in self.processes.values():
            process.kill()

    def client(self, key: AccessKey = ROOT_KEY) -> Client:
        """A client of a random running node."""
        running = [node for node, process in self.processes.items() if process.child.returncode is None]
        return Client(secrets.choice(running).port, key)

    def leader_of(self, partition: int) -> Node:
        leader = next(it["leader"] for it in self.command("partition", "list").json() if it["partition"] == partition)
        address = next(it["address"] for it in self.command("node", "list").json() if it["node"] == leader)
        return next(node for node in self.nodes if address == f"127.0.0.1:{node.peer_port}")

    def command(self, *arguments: str) -> Process:
        """Starts an admin command with JSON output. It tries the nodes in the order of `nodes`."""
        addresses = ",".join(f"127.0.0.1:{node.admin_port}" for node in self.nodes)
        flags = [f"--admin={addresses}", f"--token-file={self.servers.admin_token}", "--output=json"]
        return Process(self.servers, [BINARY, *arguments, *flags])
