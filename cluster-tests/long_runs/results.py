"""The results directory, in which each run has a log and a result, and the tables that summarise it."""

import json
import sys
from collections import Counter
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

# With fewer seeds of the simulation, a path or a fault may be missing by chance.
SEEDS_FOR_COVERAGE = 500
# The first words of the simulation's lines that count its clusters' shapes, its rare paths and its faults.
COUNTED_KINDS = ("shape", "reached", "fired")
# A chaos report lists these among the faults.
UPGRADE_STEPS = ("upgrade", "rollback", "finalize")

Result = dict[str, Any]


def record(log: Path, passed: bool, **details: object) -> None:
    unfinished = log.with_suffix(".tmp")
    unfinished.write_text(json.dumps({"passed": passed, "log": log.name, **details}))
    unfinished.replace(log.with_suffix(".result"))
    # In one write, because several threads record at once.
    sys.stderr.write(f"{'passed' if passed else 'FAILED'}: {log}\n")


def read_results(directory: Path, part: str) -> list[Result]:
    return [json.loads(path.read_text()) for path in sorted(directory.glob(f"{part}-*.result"))]


def print_table(heading: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    if rows:
        lines: list[Sequence[object]] = [heading, ["---"] * len(heading), *rows]
        print(*(f"| {' | '.join(map(str, line))} |" for line in lines), sep="\n", end="\n\n")


def describe_run(result: Result) -> str:
    if report := result.get("report"):
        faults = sum(gaps["effective"] for gaps in report["gaps"] if gaps["fault"] not in UPGRADE_STEPS)
        extent = f"{report['duration_ms'] / 60_000:.0f} min, {faults} faults, {report['traffic']['sent']:,} messages"
        return extent + (", without power cuts" if report["power_cut_skipped"] else "")
    return str(result.get("extent", "no report"))


def describe_seeds(results: list[Result]) -> str:
    seeds = [result["seed"] for result in results]
    cases = len({result["case"] for result in results})
    digests = sorted({result.get("digest", "unknown") for result in results})
    order = "consecutive" if max(seeds) - min(seeds) + 1 == len(seeds) else "NOT consecutive"
    builds = "one executable" if len(digests) == 1 else "NOT one executable"
    extent = f"{len(seeds):,} seeds" + (f" over {cases} cases" if cases > 1 else "")
    return f"{extent}, {order}, {builds} ({', '.join(digests)})"


def summary_row(part: str, results: list[Result]) -> list[object]:
    first, last = min(result["seed"] for result in results), max(result["seed"] for result in results)
    extent = describe_seeds(results) if "case" in results[0] else "; ".join(map(describe_run, results))
    failures = ", ".join(result["log"] for result in results if not result["passed"])
    seeds = f"{first} to {last}" if first < last else first
    return [f"`{part}`", seeds, extent, f"FAILED: {failures}" if failures else "passed"]


def gap_rows(part: str, results: list[Result]) -> list[list[object]]:
    rows: list[list[object]] = []
    for result in results:
        for gaps in (result.get("report") or {}).get("gaps", []):
            times = [f"{gaps['gap_ms'][key]:,}" if gaps["gap_ms"] else "none" for key in ("p50", "max")]
            rows.append([f"`{part}`", f"`{gaps['fault']}`", gaps["effective"], *times])
    return rows


def print_coverage(results: list[Result], kind: str) -> str | None:
    """Prints how often each name of one of the COUNTED_KINDS occurred. Returns the failure, if any."""
    totals: Counter[str] = Counter()
    seeds: Counter[str] = Counter()
    for result in results:
        counts = result.get(kind, {})
        totals.update(counts)
        seeds.update(name for name, count in counts.items() if count)
    rows = [[f"`{name}`", f"{seeds[name]:,}", f"{totals[name]:,}"] for name in sorted(totals)]
    print_table([kind, "seeds", "times"], rows)
    missing = ", ".join(name for name in sorted(totals) if not seeds[name])
    if len(results) < SEEDS_FOR_COVERAGE or (totals and not missing):
        return None
    return f"missing from the table '{kind}' after {len(results):,} seeds: {missing or 'no run printed such a line'}"


def print_tables(directory: Path, parts: Iterable[str]) -> bool:
    """Returns whether every run passed, and the simulation covered all of its shapes, paths and faults."""
    by_part = {part: results for part in parts if (results := read_results(directory, part))}
    if not by_part:
        print(f"error: {directory} has no results", file=sys.stderr)
        return False
    uncovered = [print_coverage(by_part.get("simulation", []), kind) for kind in COUNTED_KINDS]
    gaps = [row for part, results in by_part.items() for row in gap_rows(part, results)]
    print_table(["part", "fault", "count", "gap p50, ms", "maximum, ms"], gaps)
    summary = [summary_row(part, results) for part, results in by_part.items()]
    print_table(["part", "seeds", "extent", "result"], summary)
    for failure in filter(None, uncovered):
        print(f"FAILED: {failure}")
    return not any(uncovered) and all(result["passed"] for results in by_part.values() for result in results)
