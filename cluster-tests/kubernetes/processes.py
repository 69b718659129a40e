"""Child processes of a test, and waiting for their effects."""

import contextlib
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import boto3

# These scripts are run directly, so nothing else puts the shared module on the path.
sys.path.append(str(Path(__file__).parents[1]))
from harness import free_ports as free_ports  # noqa: PLC0414
from harness import wait_until as wait_until  # noqa: PLC0414

WAIT_SECONDS = 90


def run(*command: str | Path) -> str:
    """Runs a command that has to succeed, and returns its output."""
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False
    )
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


@contextlib.contextmanager
def running(
    command: Sequence[str | Path], log: Path, env: Mapping[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """A process that is killed at the end of the block. A failure prints the end of its log."""
    with log.open("w") as file, subprocess.Popen(command, env=env, stdout=file, stderr=file) as process:
        try:
            yield process
        except Exception:
            print(f"--- {log.name}\n{log.read_text()[-1000:]}")
            raise
        finally:
            process.kill()


def expect(what: str, observe: Callable[[], object], wanted: object = True) -> None:
    """Waits until `observe` returns `wanted`. Failed connections and commands are retried."""

    def is_as_wanted() -> bool:
        seen = observe()
        assert seen == wanted, f"expected {wanted}, got {seen}"
        return True

    wait_until(what, is_as_wanted, WAIT_SECONDS, interval=0.25, retry_on=(OSError, AssertionError))
    print(f"ok    {what}", flush=True)


def aws_client(service: str, endpoint: str) -> Any:
    """A client for a server that accepts any credentials."""
    return boto3.client(
        service, endpoint_url=endpoint, region_name="us-east-1", aws_access_key_id="any", aws_secret_access_key="any"
    )


def sqs(endpoint: str) -> Any:
    """The SQS client of `aws_client`."""
    return aws_client("sqs", endpoint)
