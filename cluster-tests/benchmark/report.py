"""The results as Markdown tables, from which docs/benchmarks.md takes its figures."""

from dataclasses import dataclass, field

from loads import Load
from measure import Figures, Idle

# Milliseconds added to each flush.
DISKS = {"plain": 0, "slow": 1}

# Heading, field of `Figures`, and format.
COLUMNS = [
    ("messages per second", "messages_per_second", ",.0f"),
    ("CPU, s", "cpu_seconds_per_100k", ".1f"),
    ("flushes", "flushes_per_message", ".2f"),
    ("memory, MiB", "memory_mib", ",.0f"),
    ("send p50, ms", "send_p50_ms", ".1f"),
    ("send p99, ms", "send_p99_ms", ".1f"),
    ("end-to-end p50, ms", "end_to_end_p50_ms", ".1f"),
    ("end-to-end p99, ms", "end_to_end_p99_ms", ".1f"),
]


@dataclass
class Results:
    machine: str
    seconds: int
    rounds: int
    loads: list[Load]
    # By disk and load: the part of the machine that JIT compilers used at the end of Kafka's warm-up.
    compiler_share: dict[str, dict[str, float]] = field(default_factory=dict)
    # By system.
    versions: dict[str, str] = field(default_factory=dict)
    idle: dict[str, Idle] = field(default_factory=dict)
    # By disk, load and system.
    figures: dict[str, dict[str, dict[str, Figures]]] = field(default_factory=dict)


def cell(figures: Figures, name: str, number_format: str) -> str:
    if name.endswith("_ms") and not figures.sustained:
        return "overloaded"
    return format(getattr(figures, name), number_format)


def table(by_load: dict[str, dict[str, Figures]]) -> list[str]:
    headings = ["load", "system", *(heading for heading, _, _ in COLUMNS)]
    lines = [f"| {' | '.join(headings)} |", "|---" * len(headings) + "|"]
    for load, by_system in by_load.items():
        for row, (system, figures) in enumerate(by_system.items()):
            cells = ["" if row else f"`{load}`", system, *(cell(figures, *column[1:]) for column in COLUMNS)]
            lines.append(f"| {' | '.join(cells)} |")
    return lines


def markdown(results: Results) -> str:
    versions = ", ".join(f"{system} {version}" for system, version in results.versions.items())
    rounds = f", with the median of {results.rounds} rounds" if results.rounds > 1 else ""
    lines = [f"{versions}, in phases of {results.seconds} s{rounds}.", f"Machine: {results.machine}."]
    for disk, by_load in results.figures.items():
        title = f"With {DISKS[disk]} ms added to each flush:" if DISKS[disk] else "On the plain disk:"
        lines += ["", title, "", *table(by_load)]
        if disk in results.compiler_share:
            percent = 100 * max(results.compiler_share[disk].values())
            lines += ["", f"At the end of Kafka's warm-ups, JIT compilers used up to {percent:.0f} % of the machine."]
    lines += ["", "| without queues or clients | cores | memory, MiB |", "|---|---|---|"]
    lines += [f"| {system} | {idle.cores:.3f} | {idle.memory_mib:,.0f} |" for system, idle in results.idle.items()]
    return "\n".join(lines)
