"""Runs one command with a log and a time limit."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

POLL_SECONDS = 0.1
# After SIGTERM, `hikyaku chaos` still drains its queues and checks its backup.
STOP_SECONDS = 600

Command = Sequence[str | Path]


def stop(process: subprocess.Popen[bytes]) -> None:
    """Signals the whole process group, because the simulation and the fuzzer work in child processes."""
    if process.poll() is not None:
        return
    os.killpg(process.pid, signal.SIGTERM)
    try:
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECONDS)
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def run_logged(
    command: Command,
    log: Path,
    limit_seconds: int,
    *,
    until: Callable[[], bool] = lambda: False,
    stdout: Path | None = None,
    variables: Mapping[str, str] | None = None,
) -> tuple[bool, str]:
    """Returns whether the command exited with 0 within the limit, and its log. It is stopped once `until` is true."""
    deadline = time.monotonic() + limit_seconds
    with log.open("wb") as errors, contextlib.ExitStack() as files:
        process = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=files.enter_context(stdout.open("wb")) if stdout else errors,
            stderr=errors,
            env={**os.environ, **(variables or {})},
            start_new_session=True,
        )
        try:
            while process.poll() is None and not until() and time.monotonic() < deadline:
                time.sleep(POLL_SECONDS)
            has_hung = process.poll() is None and not until()
        finally:
            stop(process)
        if has_hung:
            errors.write(f"\nerror: stopped after {limit_seconds} s: {' '.join(map(str, command))}\n".encode())
    return process.returncode == 0 and not has_hung, log.read_text(errors="replace")
