"""The part `polls` of `production`: what waiting consumers cost, while they are idle and while messages arrive."""

import argparse
import json
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

from background import background_traffic
from calls import applied_entries
from clusters import Tools
from conditions import FLUSH_MS, IDLE_QUEUES, Production
from idle_polls import IdlePolls, idle_polls
from measure import OVERRUN_SECONDS, describe_ratios, read_counters
from peer_calls import CountingCluster
from processes import BenchmarkError, Command, read_lines, spawn, wait_until
from rounds import describe_rounds, is_undecided
from saturation import BusyLoad, Meter, Run, Sample, saturate
from signed import send_all
from tenancy import CONNECTIONS

ROWS = ["memory", "throughput", "calls", "latency"]
NEIGHBOUR_LOAD = BusyLoad("round trip", 96)
PACED_RATE = 200
# Long enough for all servers to learn the queue's new spread.
PACED_WARM_UP_SECONDS = 2
# For the servers to finish the work of the previous step.
SETTLE_SECONDS = 2

MEMORY_TARGET_KIB = 40
THROUGHPUT_TARGET = 0.95
CALLS_TARGET = 2


@dataclass(frozen=True)
class Figure:
    name: str
    spread: int
    measured: str
    target: str = ""
    is_met: bool = True


@dataclass(frozen=True)
class PacedSample:
    # The increase of a counter per message, beyond its increase in an idle cluster.
    per_message: float
    # From the send to the receive, by percentile.
    latency_ms: dict[str, float]


def add_poll_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--poll-rows", nargs="+", choices=ROWS, default=ROWS, help="only these rows of `polls`")
    add("--spreads", nargs="+", type=positive, default=[1, 32], help="the partitions of each queue in `polls`")
    add("--idle-polls", type=positive, default=10_000, help="the number of idle polls in `polls`")
    add("--idle-queues", type=positive, default=IDLE_QUEUES, help="the number of queues on which they wait")


def positive(text: str) -> int:
    if int(text) <= 0:
        raise argparse.ArgumentTypeError(f"{text} is not positive")
    return int(text)


def memory_bytes(cluster: Production) -> int:
    return sum(server.memory_bytes() for server in cluster.servers)


def rate_of(counter: Callable[[], float], seconds: float) -> float:
    before = counter()
    start = time.monotonic()
    time.sleep(seconds)
    return (counter() - before) / (time.monotonic() - start)


def spread_generator_queue(cluster: Production, spread: int) -> None:
    def queues() -> list[str]:
        return list(cluster.sqs("ListQueues", QueueNamePrefix="hikyaku-bench-").get("QueueUrls", []))

    wait_until(lambda: len(queues()) == 1, cluster.servers)
    cluster.sqs("SetQueueAttributes", QueueUrl=queues()[0], Attributes={"Hikyaku.Spread": str(spread)})


@dataclass(frozen=True)
class PollBenchmark:
    arguments: argparse.Namespace
    tools: Tools
    work: Path
    conditions: frozenset[str]

    def figures(self) -> Iterator[Figure]:
        rows = set(self.arguments.poll_rows)
        if rows & {"memory", "throughput"}:
            for spread in self.arguments.spreads:
                # A new cluster, because a server reuses the memory of earlier polls.
                with self.cluster(Production, without=set()) as cluster:
                    yield from self.measure_idle(cluster, spread)
        if "calls" in rows:
            yield from self.measure_calls()
        if "latency" in rows:
            yield from self.measure_latency()

    @contextmanager
    def cluster[T: Production](self, kind: type[T], without: set[str]) -> Iterator[T]:
        with ExitStack() as stack:
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=self.work)))
            cluster = kind(stack, self.tools, directory, self.conditions - without - {"polls"})
            cluster.start()
            for server in cluster.servers:
                server.set_flush_delay((self.arguments.flush_ms or [FLUSH_MS])[0])
            yield cluster
            for server in cluster.servers:
                server.check_running()

    def measure_idle(self, cluster: Production, spread: int) -> Iterator[Figure]:
        arguments = self.arguments
        tenant = cluster.create_tenant("polling")
        cluster.await_routers(tenant)
        queues = [f"idle-{number}" for number in range(arguments.idle_queues)]
        attributes = {"Hikyaku.Spread": str(spread)}
        requests = (tenant.sqs("CreateQueue", QueueName=queue, Attributes=attributes) for queue in queues)
        send_all(cluster.node_ports, requests, CONNECTIONS)
        time.sleep(SETTLE_SECONDS)
        bytes_before = memory_bytes(cluster)
        idle_cores = rate_of(lambda: read_counters(cluster).cpu_seconds, SETTLE_SECONDS)
        yield Figure("CPU time without polls, cores", spread, f"servers {idle_cores:.3f}")
        has_neighbour = "throughput" in arguments.poll_rows
        failures = 0
        ratios: list[float] = []
        shares = []
        while len(ratios) < arguments.rounds or is_undecided(ratios, THROUGHPUT_TARGET, arguments.lead):
            with idle_polls(cluster, tenant, queues, arguments.idle_polls) as polls:
                time.sleep(SETTLE_SECONDS)
                if not ratios:
                    yield Figure("CPU time with only idle polls, cores", spread, self.describe_cpu(cluster, polls))
                    kib = (memory_bytes(cluster) - bytes_before) / arguments.idle_polls / 1024
                    target = f"at most {MEMORY_TARGET_KIB}"
                    yield Figure("memory per idle poll, KiB", spread, f"{kib:.1f}", target, kib <= MEMORY_TARGET_KIB)
                beside_polls = self.run_neighbour(cluster) if has_neighbour else None
            failures += polls.failures
            if not beside_polls:
                break
            time.sleep(SETTLE_SECONDS)
            baseline = self.run_neighbour(cluster)
            ratios.append(beside_polls.rate / baseline.rate)
            shares.append(beside_polls.generator_cores / baseline.generator_cores)
        yield Figure("failed idle polls", spread, f"{failures:,}", "0", failures == 0)
        if ratios:
            is_met = median(ratios) > THROUGHPUT_TARGET
            target = f"above {THROUGHPUT_TARGET}"
            yield Figure("another tenant's throughput", spread, describe_ratios(ratios), target, is_met)
            yield Figure("its rounds on target", spread, describe_rounds(ratios, THROUGHPUT_TARGET))
            yield Figure("its load generators' share of the CPUs", spread, describe_ratios(shares))

    def describe_cpu(self, cluster: Production, polls: IdlePolls) -> str:
        meter = Meter(cluster)
        client_cores = rate_of(lambda: polls.cpu_seconds, self.arguments.seconds)
        return f"servers {meter.usage().server_cores:.3f}, polling client {client_cores:.3f}"

    def run_neighbour(self, cluster: Production) -> Sample:
        arguments = self.arguments
        has_json = "json" in self.conditions
        run = Run(NEIGHBOUR_LOAD, NEIGHBOUR_LOAD.connections, has_json, arguments.warm_up, arguments.seconds)
        with background_traffic(cluster):
            # A warm-up, so that neither side has the first load of a new cluster.
            saturate(cluster, replace(run, seconds=1), [cluster.busy_tenant])
            return saturate(cluster, run, [cluster.busy_tenant])

    def measure_calls(self) -> Iterator[Figure]:
        name = "peer calls per message"
        with self.cluster(CountingCluster, without={"tls", "network", "tenants"}) as cluster:
            baseline = self.run_paced(cluster, 1, lambda: cluster.calls).per_message
            yield Figure(name, 1, f"{baseline:.2f}")
            most = CALLS_TARGET * baseline
            for spread in sorted(set(self.arguments.spreads) - {1}):
                calls = self.run_paced(cluster, spread, lambda: cluster.calls).per_message
                yield Figure(name, spread, f"{calls:.2f}", f"at most {most:.2f}", calls <= most)

    def measure_latency(self) -> Iterator[Figure]:
        with self.cluster(Production, without={"tenants"}) as cluster:
            for spread in self.arguments.spreads:
                sample = self.run_paced(cluster, spread, lambda: applied_entries(cluster))
                yield Figure("log entries per message", spread, f"{sample.per_message:.2f}")
                latencies = [f"{name} {sample.latency_ms[name]:.1f}" for name in ("p50", "p99", "max")]
                yield Figure("end-to-end latency, ms", spread, ", ".join(latencies))

    def run_paced(self, cluster: Production, spread: int, counter: Callable[[], float]) -> PacedSample:
        """Sends single messages to waiting consumers. The load generator fails unless every message arrives."""
        idle_rate = rate_of(counter, SETTLE_SECONDS)
        seconds = self.arguments.seconds
        flags = f"--json --batch 1 --rate {PACED_RATE} --warm-up {PACED_WARM_UP_SECONDS} --seconds {seconds}"
        client_flags = cluster.generator_flags(cluster.busy_tenant, 0)
        command: Command = [self.tools.hikyaku, "bench", *client_flags, *flags.split()]
        with (
            spawn(command, subprocess.PIPE, {}) as generator,
            closing(read_lines(generator, seconds + OVERRUN_SECONDS)) as lines,
        ):
            spread_generator_queue(cluster, spread)
            if not any(line.startswith("bench: measuring") for line in lines):
                raise BenchmarkError("the load generator ended before measuring")
            rate = rate_of(counter, seconds)
            report = json.loads("".join(line for line in lines if not line.startswith("bench: ")))
        delivered = report["delete"]["messages_per_second"]
        if not delivered:
            raise BenchmarkError(f"no message was delivered during the measurement: {report}")
        return PacedSample((rate - idle_rate) / delivered, report["end_to_end"]["latency_ms"])
