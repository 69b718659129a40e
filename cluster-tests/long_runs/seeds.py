"""The parts that run many seeds, each in a process of its own."""

import argparse
import random
import re
import subprocess
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from long_runs.command import Command, run_logged
from long_runs.executables import digest, executable
from long_runs.results import COUNTED_KINDS, read_results, record

# These cases test the checker against a model server, not a cluster.
CHECKER_CASES = re.compile(r"a_good_server_|_noticed$")


def take_turn[T](items: Sequence[T], turn: int) -> T:
    """Each item once per round. The order changes, because some cases select a variant by `seed % n`."""
    round_number, position = divmod(turn, len(items))
    return random.Random(round_number).sample(items, len(items))[position]


def count_lines(output: str, kind: str) -> Counter[str]:
    """Sums the lines `KIND NAME COUNT`. The runner repeats the output of a failed case below a line of dashes."""
    counts: Counter[str] = Counter()
    for name, count in re.findall(rf"^{kind} (.+) (\d+)$", output.partition("\n---- ")[0], re.MULTILINE):
        counts[name] += int(count)
    return counts


def run_seeds(
    options: argparse.Namespace, part: str, count: int, build: str, test_of: Callable[[int], Command], **variables: str
) -> None:
    """Runs consecutive seeds, except those that already have a result from the build with this digest."""
    done = {result["seed"] for result in read_results(options.results, part) if result.get("digest") == build}
    first = options.given_seed or min(done, default=options.seed)
    is_over = threading.Event()

    def run(seed: int) -> None:
        test, log = test_of(seed), options.results / f"{part}-{seed}.log"
        environment = {"HIKYAKU_SEED": str(seed), **variables}
        passed, output = run_logged(test, log, options.hang_seconds, until=is_over.is_set, variables=environment)
        if is_over.is_set():
            return
        counts = {kind: count_lines(output, kind) for kind in COUNTED_KINDS}
        record(log, passed and "ok. 0 passed" not in output, seed=seed, case=test[-1], digest=build, **counts)

    with ThreadPoolExecutor(options.jobs) as pool:
        try:
            list(pool.map(run, (seed for seed in range(first, first + count) if seed not in done)))
        finally:
            # Only this thread notices an interruption.
            is_over.set()


def simulation(options: argparse.Namespace) -> None:
    program = executable(options, "simulation")
    listed = re.findall(r"(\S+): test", subprocess.check_output([program, "--list"], text=True))
    cases = [case for case in listed if not CHECKER_CASES.search(case)]
    # The few cases with random faults explore most, so they get as many seeds as all scenarios together.
    groups = [[case for case in cases if "scenario_" not in case], [case for case in cases if "scenario_" in case]]
    if not all(groups):
        message = "the simulation lists no scenario, or no case with random faults"
        raise FileNotFoundError(message)

    def test_of(seed: int) -> Command:
        return [program, "--exact", take_turn(take_turn(groups, seed), seed // len(groups))]

    run_seeds(options, "simulation", options.simulation_seeds, digest(program), test_of)


def backup(options: argparse.Namespace) -> None:
    suite, server = executable(options, "suite"), executable(options, "hikyaku")
    test: Command = [suite, "backup::model::"]
    run_seeds(options, "backup", options.backup_seeds, digest(suite, server), lambda _: test, HIKYAKU_BIN=str(server))
