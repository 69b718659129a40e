"""The parts that run `hikyaku chaos`."""

import argparse
import json
import re
import shutil
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from long_runs.command import Command, run_logged
from long_runs.executables import executable
from long_runs.results import record

FAILOVER_FAULTS = ["kill", "pause", "partition"]
# An upper bound for a fault and the recovery from it.
SECONDS_PER_FAILOVER = 60


def copy_evidence(kept: list[str], folder: Path) -> None:
    """Copies the histories and the servers' logs, but not the volumes, that a run left in temporary files."""
    for path in map(Path, kept):
        folder.mkdir(exist_ok=True)
        for file in path.glob("*.log") if path.is_dir() else [path]:
            shutil.copyfile(file, folder / file.name)


def run_chaos(
    options: argparse.Namespace,
    part: str,
    flags: Command,
    planned_seconds: int,
    is_enough: Callable[[str], bool] = lambda _: False,
) -> None:
    """Runs `hikyaku chaos` until it ends, or until its progress notes are enough."""
    log = options.results / f"{part}-{options.seed}.log"
    output, page = log.with_suffix(".json"), log.with_suffix(".html")
    common = f"--rate {options.rate} --seed {options.seed} --output json".split()
    command: Command = [executable(options, "hikyaku"), "chaos", *flags, *common, "--report", page]
    limit_seconds = planned_seconds + options.hang_seconds
    passed, _ = run_logged(
        command, log, limit_seconds, until=lambda: is_enough(log.read_text(errors="replace")), stdout=output
    )
    report = json.loads(output.read_text() or "null")
    least = options.failovers if part == "failover" else 0
    passed = passed and report is not None and all(gaps["effective"] >= least for gaps in report["gaps"])
    record(log, passed, seed=options.seed, report=report)
    if report:
        copy_evidence(report["files"], log.with_suffix(""))


def failover(options: argparse.Namespace) -> None:
    def is_enough(notes: str) -> bool:
        effective = Counter(re.findall(r"(\w+): recovered; gap", notes))
        least = min(effective[fault] for fault in FAILOVER_FAULTS)
        return bool(least >= options.failovers or notes.count(": recovered; no effect") > options.failovers)

    planned_seconds = options.failovers * len(FAILOVER_FAULTS) * SECONDS_PER_FAILOVER
    run_chaos(options, "failover", ["--seconds=0", f"--faults={','.join(FAILOVER_FAULTS)}"], planned_seconds, is_enough)


def chaos(options: argparse.Namespace) -> None:
    run_chaos(options, "chaos", [f"--seconds={options.chaos_seconds}", "--faults=all"], options.chaos_seconds)


def upgrade(options: argparse.Namespace) -> None:
    previous, seconds = executable(options, "previous"), options.upgrade_seconds
    run_chaos(options, "upgrade", [f"--seconds={seconds}", "--faults=all", f"--upgrade-from={previous}"], seconds)
