"""Builds the executables that the command line does not give."""

import argparse
import hashlib
import json
import shutil
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def build_with_cargo(target: str, arguments: str) -> str:
    command = ["cargo", *arguments.split(), "--locked", "--message-format", "json-render-diagnostics"]
    messages = map(json.loads, subprocess.check_output(command, cwd=ROOT).splitlines())
    built = {message["target"]["name"]: message["executable"] for message in messages if message.get("executable")}
    return str(built[target])


def build_with_script(script: str) -> str:
    return subprocess.check_output([ROOT / script], cwd=ROOT, text=True).strip()


# Each returns the path of what it built.
BUILDS: dict[str, Callable[[], str]] = {
    "hikyaku": partial(build_with_cargo, "hikyaku", "build --profile dist -p hikyaku"),
    "previous": partial(build_with_script, "helm/image/previous"),
    "hikyaku-fuzz": partial(build_with_script, "cluster-tests/fuzz/build"),
    "simulation": partial(
        build_with_cargo, "simulation", "test --profile fuzz -p hikyaku-cluster-tests --test simulation --no-run"
    ),
    "suite": partial(build_with_cargo, "suite", "test --workspace --no-run"),
}


def executable(options: argparse.Namespace, name: str) -> Path:
    """Returns a private copy, so that a build in the checkout cannot change a run that is in progress."""
    copy = Path(options.scratch, name)
    if not copy.exists():
        shutil.copyfile(getattr(options, name.replace("-", "_")) or ROOT / BUILDS[name](), copy)
        copy.chmod(0o755)
    return copy


def digest(*programs: Path) -> str:
    """The first digits of the SHA-256 of these files."""
    return hashlib.sha256(b"".join(program.read_bytes() for program in programs)).hexdigest()[:12]
