"""Child processes that never outlive the benchmark, and the resources that servers use."""

import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from types import FrameType
from typing import IO

# These scripts are run directly, so nothing else puts the shared module on the path.
sys.path.append(str(Path(__file__).parents[1]))
from harness import cpu_seconds as cpu_seconds  # noqa: PLC0414
from harness import free_ports as free_ports  # noqa: PLC0414

Command = Sequence[str | Path]

START_TIMEOUT_SECONDS = 180
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class BenchmarkError(Exception):
    """A failure that is reported without a traceback."""


def stop(number: int, _frame: FrameType | None) -> None:
    """Unwinds the stack, which kills the servers and deletes their files. Further signals do not interrupt that."""
    for each in STOP_SIGNALS:
        signal.signal(each, signal.SIG_IGN)
    sys.exit(128 + number)


def exit_on_signals() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, stop)


def require(program: str, purpose: str) -> str:
    if not shutil.which(program):
        raise BenchmarkError(f"{program} is not in PATH; it is needed to {purpose}")
    return program


@contextmanager
def spawn(
    command: Command,
    output: IO[bytes] | int,
    environment: Mapping[str, str] | None,
    directory: Path | None = None,
    stdin: int = subprocess.DEVNULL,
) -> Iterator[subprocess.Popen[str]]:
    """Runs a command in its own process group, which Ctrl-C does not reach, and kills the group afterwards."""
    with subprocess.Popen(
        command,
        stdin=stdin,
        stdout=output,
        stderr=subprocess.STDOUT,
        env=environment,
        cwd=directory,
        text=True,
        start_new_session=True,
    ) as process:
        try:
            yield process
        finally:
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()


def read_lines(process: subprocess.Popen[str], timeout_seconds: int, last: str = "") -> Generator[str]:
    """Yields a load generator's output until the line `last` or a successful exit. Kills it after the timeout."""
    assert process.stdout is not None
    watchdog = threading.Timer(timeout_seconds, process.kill)
    watchdog.daemon = True
    watchdog.start()
    output = ""
    try:
        for line in process.stdout:
            if line == last:
                return
            output += line
            yield line
        if process.wait() != 0:
            raise BenchmarkError(f"the load generator failed with status {process.returncode}:\n{output}")
    finally:
        watchdog.cancel()


def run_tool(command: Command, directory: Path | None = None) -> None:
    """Runs a build or installation step, with its output on standard error."""
    with spawn(command, sys.stderr.fileno(), None, directory) as process:
        if process.wait() != 0:
            raise BenchmarkError(f"{command[0]} failed with status {process.returncode}")


def are_listening(ports: Sequence[int]) -> bool:
    try:
        for port in ports:
            socket.create_connection(("127.0.0.1", port), timeout=1).close()
    except OSError:
        return False
    return True


@dataclass(frozen=True)
class Server:
    """A server process, with its log and the counter that flushes.c maintains."""

    process: subprocess.Popen[str]
    log: Path
    flush_counter: Path

    def check_running(self) -> None:
        if self.process.poll() is not None:
            raise BenchmarkError(f"{self.log.stem} exited with status {self.process.returncode}:\n{self.log_tail()}")

    def log_tail(self) -> str:
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-20:])

    def cpu_seconds(self) -> float:
        return cpu_seconds(Path(f"/proc/{self.process.pid}"))

    def memory_bytes(self) -> int:
        """The proportional set size, whose sum over processes counts shared pages once."""
        rollup = Path(f"/proc/{self.process.pid}/smaps_rollup").read_text()
        return int(rollup.split("\nPss:")[1].split()[0]) * 1024

    def flushes(self) -> int:
        return read_flushes(self.flush_counter)

    def set_flush_delay(self, delay_ms: int) -> None:
        with self.flush_counter.open("r+b") as counter:
            counter.seek(8)
            counter.write((delay_ms * 1_000_000).to_bytes(8, sys.byteorder))


def flush_environment(library: Path, counter: Path, delay_ms: int) -> dict[str, str]:
    """Creates the counter, and returns the variables that preload flushes.c."""
    counter.write_bytes(bytes(16))
    return {"LD_PRELOAD": str(library), "FLUSH_COUNT_FILE": str(counter), "FLUSH_DELAY_NS": str(delay_ms * 1_000_000)}


def read_flushes(counter: Path) -> int:
    return int.from_bytes(counter.read_bytes()[:8], sys.byteorder)


def idle_cpu_seconds() -> float:
    """How long the CPUs that this process may use have been idle or waiting for a disk, on average."""
    names = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    rows = [line.split() for line in Path("/proc/stat").read_text().splitlines()]
    ticks = sum(int(row[4]) + int(row[5]) for row in rows if row[0] in names)
    return ticks / os.sysconf("SC_CLK_TCK") / len(names)


def wait_until(is_ready: Callable[[], bool], servers: Sequence[Server]) -> None:
    deadline = time.monotonic() + START_TIMEOUT_SECONDS
    while not is_ready():
        for server in servers:
            server.check_running()
        if time.monotonic() > deadline:
            raise BenchmarkError(f"the cluster is not ready after {START_TIMEOUT_SECONDS} s:\n{servers[-1].log_tail()}")
        time.sleep(0.2)
