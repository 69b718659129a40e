"""Ports, polling and child processes for the Python suites.

helm/image/pgo imports this module in the image's build stage, so it has to run on Debian 12's Python 3.11.
"""

import collections
import contextlib
import http.client
import os
import random
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypeVar

DEADLINE_SECONDS = 60
# Below the ephemeral range, so that no outgoing connection takes a port while its server is down, and above the ports
# of the Rust tests and clients/run. Vault also listens on the port after its own.
PORTS = range(25_000, 30_000, 2)
# Each costs a file descriptor.
KEPT_RESERVATIONS = 256

T = TypeVar("T")
_reservations: collections.deque[int] = collections.deque()


def free_port() -> int:
    """A port on loopback. Later calls in any process skip it, because this one holds the UDP port of that number."""
    for port in random.sample(PORTS, len(PORTS)):
        with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as udp, socket.socket() as tcp:
            udp.bind(("127.0.0.1", port))
            tcp.bind(("127.0.0.1", port))
            _reservations.append(udp.detach())
            if len(_reservations) > KEPT_RESERVATIONS:
                os.close(_reservations.popleft())
            return port
    message = f"no port in {PORTS} is free"
    raise OSError(message)


def free_ports(count: int) -> list[int]:
    """Distinct ports on loopback."""
    return [free_port() for _ in range(count)]


def wait_until(
    what: str,
    condition: Callable[[], T],
    seconds: float = DEADLINE_SECONDS,
    *,
    interval: float = 0.03,
    retry_on: tuple[type[Exception], ...] = (),
    log: Callable[[], str] = str,
) -> T:
    """Returns the first true result. A timeout shows the last result or retried error, and the end of `log`."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := condition():
                return result
            last = repr(result)
        except retry_on as error:
            last = str(error)
        assert time.monotonic() < deadline, f"timed out waiting for {what}: {last}\n{log()[-3000:]}"
        time.sleep(interval)


def http_status(port: int, path: str) -> int:
    """The status of a GET on loopback."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE_SECONDS)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def cpu_seconds(task: Path) -> float:
    """The CPU time of the process or thread with this directory in /proc."""
    # The name of the program, in parentheses, may contain spaces.
    fields = (task / "stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Workspace(contextlib.ExitStack):
    """The temporary directory, environment and deadline of child processes. Closing it stops them."""

    def __init__(self, name: str, deadline_seconds: float = DEADLINE_SECONDS) -> None:
        super().__init__()
        # The children have their own sessions, so only unwinding stops them.
        for number in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, signal.default_int_handler)
        self.deadline_seconds = deadline_seconds
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix=f"hikyaku-{name}-")))
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.directory)}

    def run(
        self, *command: str, text: str = "", code: int = 0, user: str | None = None, seconds: float = 600, **env: str
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command with `text` as its input, and checks its exit code."""
        done = subprocess.run(
            command,
            input=text,
            capture_output=True,
            encoding="utf-8",
            cwd=self.directory,
            env=self.environment | env,
            user=user,
            timeout=seconds,
            check=False,
        )
        assert done.returncode == code, f"{command} exited with {done.returncode}: {done.stdout}{done.stderr}"
        return done


class Process:
    """A child process with its output in a log file."""

    stop_signal = signal.SIGKILL
    # Otherwise the log has only standard error.
    logs_stdout = True

    def __init__(self, workspace: Workspace, command: Sequence[str], user: str | None = None, **env: str) -> None:
        self.workspace, self.command, self.user, self.environment = (
            workspace,
            command,
            user,
            workspace.environment | env,
        )
        self.log_path = Path(tempfile.mkdtemp(dir=workspace.directory)) / "log"
        self.stdout_path = self.log_path if self.logs_stdout else self.log_path.with_name("stdout")
        self.start()
        workspace.callback(self.stop)

    def start(self) -> None:
        """Also restarts a stopped process, which appends to the same log."""
        with self.stdout_path.open("a") as stdout, self.log_path.open("a") as log:
            self.child = subprocess.Popen(
                self.command,
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=log,
                cwd=self.workspace.directory,
                env=self.environment,
                user=self.user,
                start_new_session=True,
            )

    def log(self) -> str:
        """The log so far."""
        return self.log_path.read_text()

    def is_running(self) -> bool:
        """Whether the process has not exited."""
        return self.child.poll() is None

    def wait_for(self, text: str) -> None:
        """Waits for a text in the log, which may be the last before an exit."""
        self._wait_until_exit_or(f"{text!r} in the log", lambda: text in self.log())
        assert text in self.log(), self.log()

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        """Waits for a condition, and fails if the process exits."""
        self._wait_until_exit_or(what, condition)
        assert self.is_running(), self.log()

    def _wait_until_exit_or(self, what: str, condition: Callable[[], object]) -> None:
        wait_until(what, lambda: not self.is_running() or condition(), self.workspace.deadline_seconds, log=self.log)

    def wait(self) -> int:
        """Waits for the exit code."""
        return self.child.wait(self.workspace.deadline_seconds)

    def stop(self, number: int | None = None) -> int:
        """Sends a signal, `stop_signal` by default, and waits for the exit code."""
        self.child.send_signal(number or self.stop_signal)
        return self.child.wait(self.workspace.deadline_seconds)


class Node:
    """The volume and ports of a Hikyaku node."""

    def __init__(self, volume: Path) -> None:
        self.volume = volume
        self.port, self.peer_port, self.admin_port = free_ports(3)

    def flags(self, cluster: Sequence["Node"]) -> list[str]:
        """The flags of `hikyaku server` that make it one of these nodes."""
        flags = [f"--listen=127.0.0.1:{self.port}", f"--admin-listen=127.0.0.1:{self.admin_port}"]
        if len(cluster) > 1:
            peers = ",".join(f"127.0.0.1:{node.peer_port}" for node in cluster)
            flags += [f"--cluster-peer-listen=127.0.0.1:{self.peer_port}", f"--cluster-peers={peers}"]
        return [*flags, f"--data-dir={self.volume}", "--storage-first-segment-bytes=1MiB"]

    def is_ready(self) -> bool:
        """False also while nothing listens."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            return http_status(self.port, "/readyz") == http.HTTPStatus.OK
        return False
