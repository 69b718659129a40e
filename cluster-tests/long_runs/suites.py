"""The parts that run another suite once."""

import argparse
import json
import re
import subprocess

from long_runs.command import Command, run_logged
from long_runs.executables import ROOT, executable
from long_runs.results import record


def counts(options: argparse.Namespace) -> None:
    log = options.results / f"counts-{options.seed}.log"
    command = [ROOT / "cluster-tests/benchmark/counts", executable(options, "hikyaku")]
    passed, output = run_logged(command, log, options.hang_seconds)
    loads = len(re.findall(r"^\| .*\)", output, re.MULTILINE))
    record(log, passed, seed=options.seed, extent=f"{loads} loads against their recorded counts")


def fuzz(options: argparse.Namespace) -> None:
    program, log = executable(options, "hikyaku-fuzz"), options.results / f"fuzz-{options.seed}.log"
    targets = subprocess.check_output([program, "--list", *options.fuzz_target]).splitlines()
    flags = f"--seconds {options.fuzz_seconds} --seed {options.seed} --jobs {options.jobs}".split()
    folders: Command = ["--corpus", options.corpus, "--keep", options.results / "fuzz-failures"]
    limit_seconds = len(targets) * options.fuzz_seconds + options.hang_seconds
    passed, output = run_logged([program, *flags, *folders, *options.fuzz_target], log, limit_seconds)
    inputs = [int(count) for count in re.findall(r"(\d+) executions", output)]
    extent = f"{len(inputs)} targets for {options.fuzz_seconds} s each, {sum(inputs):,} inputs"
    record(log, passed, seed=options.seed, extent=extent)


def soak(options: argparse.Namespace) -> None:
    log = options.results / f"soak-{options.seed}.log"
    flags: Command = ["--seconds", str(options.soak_seconds), "--json", log.with_suffix(".json")]
    command: Command = [ROOT / "cluster-tests/soak/run", executable(options, "hikyaku"), *flags]
    passed, _ = run_logged(command, log, options.soak_seconds + options.hang_seconds)
    extent = f"{options.soak_seconds / 60:.0f} min"
    if passed and not json.loads(log.with_suffix(".json").read_text())["judged"]:
        extent += ", too short to judge growth"
    record(log, passed, seed=options.seed, extent=extent)
