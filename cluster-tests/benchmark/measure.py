"""Measures a running cluster. The same code times all load generators, by their progress notes."""

import json
import os
import platform
import re
import subprocess
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

from clusters import Cluster
from loads import LOADS, Load
from processes import BenchmarkError

# A load generator is killed if it runs this much longer than planned.
OVERRUN_SECONDS = 180
# A fixed rate was sustained if at least this part of its sends was made, and the run ended at most this late.
SUSTAINED_PART = 0.98
SUSTAINED_DELAY_SECONDS = 0.5


@dataclass(frozen=True)
class Idle:
    cores: float
    memory_mib: float


@dataclass(frozen=True)
class Figures:
    """One load on one system: first at maximum throughput, then the latencies at the fixed rate."""

    messages_per_second: float
    # The throughput of each round. The other figures are those of the median round.
    rounds: list[float]
    cpu_seconds_per_100k: float
    flushes_per_message: float
    memory_mib: float
    sustained: bool
    send_p50_ms: float
    send_p99_ms: float
    end_to_end_p50_ms: float
    end_to_end_p99_ms: float


@dataclass(frozen=True)
class Counters:
    time: float
    cpu_seconds: float
    flushes: list[int]


@dataclass(frozen=True)
class Phase:
    """One run of a load generator, from the start of its measurement until its queues are drained."""

    report: dict[str, Any]
    seconds: float
    cpu_seconds: float
    flushes: int
    memory_mib: float

    @property
    def messages_per_second(self) -> float:
        return float(self.report["check"]["deleted"] / self.seconds)


def describe_machine(work: Path) -> str:
    file_system = subprocess.check_output(["df", "--output=fstype", work], text=True).split()[-1]
    if file_system in ("tmpfs", "ramfs"):
        raise BenchmarkError(f"{work.parent} is in memory, where a flush does nothing; pass --data-dir")
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    cpus = f"{len(os.sched_getaffinity(0))} CPUs ({model[1] if model else platform.machine()})"
    return f"{cpus}, {memory_gib:.0f} GiB, Linux {platform.release().split('-')[0]}, {file_system}"


def read_counters(cluster: Cluster) -> Counters:
    cpu_seconds = sum(server.cpu_seconds() for server in cluster.servers)
    return Counters(time.monotonic(), cpu_seconds, cluster.flushes())


def memory_mib(cluster: Cluster) -> float:
    return sum(server.memory_bytes() for server in cluster.servers) / 2**20


def run_phase(cluster: Cluster, load: Load, seconds: int, rate: int | None = None) -> Phase:
    flags = f"--queues {load.queues} --producers {load.producers} --consumers {load.consumers} --batch {load.batch}"
    flags += f" --body-bytes {load.body_bytes} --seconds {seconds}"
    # At maximum throughput there is no warm-up, so that the CPU time and the messages cover the same interval.
    flags += f" --rate {rate} --warm-up 1" if rate else " --warm-up 0"
    lines: list[str] = []
    marks: dict[str, Counters] = {}
    memory = 0.0
    with closing(cluster.generate(load, flags, 2 * seconds + OVERRUN_SECONDS)) as output:
        for line in output:
            lines.append(line)
            for server in cluster.servers:
                server.check_running()
            if line.startswith("bench: measuring"):
                marks["measuring"] = read_counters(cluster)
            elif line.startswith("bench: draining"):
                marks["draining"] = read_counters(cluster)
                memory = memory_mib(cluster)
            elif line.startswith("{"):
                marks["report"] = read_counters(cluster)
    if len(marks) != 3:
        raise BenchmarkError(f"{load.name} on {cluster.name} has incomplete output:\n{''.join(lines)}")
    cluster.delete_queues()

    report = json.loads("".join(line for line in lines if not line.startswith("bench: ")))
    errors = {
        call: report[call]["errors"] for call in ("send", "receive", "delete") if report.get(call, {}).get("errors")
    }
    if errors:
        raise BenchmarkError(f"{load.name} on {cluster.name} had failed calls: {errors}")
    first, last = marks["measuring"], marks["report"]
    flushes = [after - before for before, after in zip(first.flushes, last.flushes, strict=True)]
    if cluster.waits_for_flush and not all(flushes):
        raise BenchmarkError(f"{load.name} on {cluster.name}: not every node flushed through flushes.c: {flushes}")
    elapsed = marks["draining"].time - first.time + report["drain_seconds"]
    return Phase(report, elapsed, last.cpu_seconds - first.cpu_seconds, sum(flushes), memory)


def warm_up(cluster: Cluster) -> None:
    """Makes the servers load their code and open their connections to each other."""
    run_phase(cluster, LOADS[0], seconds=1)


def measure_idle(cluster: Cluster, seconds: int) -> Idle:
    before = read_counters(cluster)
    time.sleep(seconds)
    after = read_counters(cluster)
    return Idle((after.cpu_seconds - before.cpu_seconds) / (after.time - before.time), memory_mib(cluster))


def measure_load(clusters: Sequence[Cluster], load: Load, seconds: int, rounds: int) -> list[Figures]:
    """The clusters take turns in each round, so that a change in the machine's speed affects them alike."""
    paced = [run_phase(cluster, load, seconds, load.rate) for cluster in clusters]
    turns = [[run_phase(cluster, load, seconds) for cluster in clusters] for _ in range(rounds)]
    return [
        summarise(cluster, load, seconds, paced[number], [turn[number] for turn in turns])
        for number, cluster in enumerate(clusters)
    ]


def summarise(cluster: Cluster, load: Load, seconds: int, paced: Phase, phases: Sequence[Phase]) -> Figures:
    send, end_to_end = paced.report["send"]["latency_ms"], paced.report["end_to_end"]["latency_ms"]
    if not send or not end_to_end:
        raise BenchmarkError(f"{load.name} on {cluster.name} completed no send at the fixed rate")
    if cluster.waits_for_flush and send["p50"] < cluster.flush_delay_ms:
        raise BenchmarkError(f"{cluster.name} confirms sends in {send['p50']} ms, so it does not wait for the flush")
    sustained = (
        end_to_end["samples"] >= SUSTAINED_PART * load.rate * seconds - load.batch
        and paced.seconds <= seconds + SUSTAINED_DELAY_SECONDS
    )
    saturated = sorted(phases, key=lambda phase: phase.messages_per_second)[len(phases) // 2]
    messages = saturated.report["check"]["deleted"]
    return Figures(
        messages_per_second=saturated.messages_per_second,
        rounds=[phase.messages_per_second for phase in phases],
        cpu_seconds_per_100k=saturated.cpu_seconds / messages * 100_000,
        flushes_per_message=saturated.flushes / messages,
        memory_mib=saturated.memory_mib,
        sustained=sustained,
        send_p50_ms=send["p50"],
        send_p99_ms=send["p99"],
        end_to_end_p50_ms=end_to_end["p50"],
        end_to_end_p99_ms=end_to_end["p99"],
    )


def describe_ratios(ratios: list[float]) -> str:
    spread = f" ({min(ratios):.2f} to {max(ratios):.2f})" if min(ratios) < max(ratios) else ""
    return f"{median(ratios):.2f}{spread}"
