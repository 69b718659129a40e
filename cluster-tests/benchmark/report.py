"""The results, and their tables for docs/benchmarks.md."""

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
    loads: list[Load]
    # By system.
    versions: dict[str, str] = field(default_factory=dict)
    idle: dict[str, Idle] = field(default_factory=dict)
    # By disk, load and system.
    figures: dict[str, dict[str, dict[str, Figures]]] = field(default_factory=dict)


def cell(figures: Figures | None, name: str, number_format: str) -> str:
    if figures is None:
        return "–"
    if name.endswith("_ms") and not figures.sustained:
        return "overloaded"
    return format(getattr(figures, name), number_format)


def table(by_load: dict[str, dict[str, Figures]], systems: list[str]) -> list[str]:
    lines = [f"| load | {' | '.join(heading for heading, _, _ in COLUMNS)} |", "|---" * (len(COLUMNS) + 1) + "|"]
    for load, by_system in by_load.items():
        cells = (" / ".join(cell(by_system.get(system), *column[1:]) for system in systems) for column in COLUMNS)
        lines.append(f"| `{load}` | {' | '.join(cells)} |")
    return lines


def markdown(results: Results) -> str:
    systems = list(results.versions)
    versions = " and ".join(f"{system} {version}" for system, version in results.versions.items())
    lines = [
        f"{versions}, in phases of {results.seconds} s.",
        f"Machine: {results.machine}.",
        "",
        f"Each cell is {' / '.join(systems)}.",
    ]
    for disk, by_load in results.figures.items():
        title = f"With {DISKS[disk]} ms added to each flush:" if DISKS[disk] else "On the plain disk:"
        lines += ["", title, "", *table(by_load, systems)]
    cores = " / ".join(f"{idle.cores:.3f}" for idle in results.idle.values())
    memory = " / ".join(f"{idle.memory_mib:,.0f}" for idle in results.idle.values())
    return "\n".join([*lines, "", f"Without queues or clients, the servers use {cores} of a core and {memory} MiB."])
