"""Measures loads at maximum throughput on the production set-up.

Unlike `measure.run_phase`, this measures a steady state and skips the drain, which takes longer than the sends did.
So it detects altered messages, but not lost ones.
"""

import json
import math
import os
import secrets
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from conditions import Production
from endpoint import Endpoint
from measure import OVERRUN_SECONDS, read_counters
from processes import BenchmarkError, Command, cpu_seconds, idle_cpu_seconds, read_lines, spawn, wait_until
from signed import Tenant, send_all
from tenancy import CONNECTIONS

# Of each tenant, each with its own queues: one for each router. One router gets both, so that the load is the same.
GENERATORS = 2
# The messages that wait before a measurement.
QUEUE_BACKLOG = 20_000
WEBHOOK_BACKLOG = 20_000
BATCH_SIZE = 10


@dataclass(frozen=True)
class BusyLoad:
    # "send", "round trip", "fan-out", "redrive", "replay" or "webhook".
    kind: str
    # Of one tenant.
    connections: int = 0
    body_bytes: int = 1024
    batch: int = 1
    flags: str = ""
    # Of each topic of a fan-out.
    subscriptions: int = 10


BUSY_LOADS = {
    "small": BusyLoad("send", 256, body_bytes=100),
    "round-trips": BusyLoad("round trip", 384),
    "raw": BusyLoad("fan-out", 128, flags="--topic raw"),
    "signed": BusyLoad("fan-out", 64, flags="--topic envelope"),
    "batches": BusyLoad("round trip", 96, batch=10),
    "fifo": BusyLoad("round trip", 384, flags="--fifo --groups 10000"),
    "redrive": BusyLoad("redrive"),
    "replay": BusyLoad("replay"),
    "webhook": BusyLoad("webhook"),
    "raw-large": BusyLoad("fan-out", 16, body_bytes=64 * 1024, flags="--topic raw", subscriptions=1),
    "large": BusyLoad("send", 32, body_bytes=100 * 1024),
}


@dataclass(frozen=True)
class Run:
    load: BusyLoad
    connections: int
    json_bodies: bool
    warm_up_seconds: int
    seconds: int
    # They share the connections and the CPUs.
    generators: int = GENERATORS


@dataclass(frozen=True)
class Usage:
    """Seconds per second."""

    server_cores: float
    proxy_cores: float
    cpu_busy: float


@dataclass(frozen=True)
class Sample:
    # Messages per second of each tenant. A fan-out counts the copies that reach their queues.
    rates: list[float]
    usage: Usage
    send_p50_ms: float = math.nan
    failed_calls: int = 0
    # On saturated CPUs this follows the throughput, but not the changing speed of a shared machine.
    generator_cores: float = 0

    @property
    def rate(self) -> float:
        return sum(self.rates)

    @property
    def cpu_us(self) -> float:
        """The servers' CPU time per message."""
        return self.usage.server_cores / self.rate * 1e6


class Meter:
    """Measures the usage since its creation."""

    def __init__(self, cluster: Production) -> None:
        self.cluster = cluster
        self.counters = read_counters(cluster)
        self.proxy_seconds = cluster.proxy_cpu_seconds()
        self.idle_seconds = idle_cpu_seconds()

    def usage(self) -> Usage:
        now = Meter(self.cluster)
        seconds = now.counters.time - self.counters.time
        return Usage(
            server_cores=(now.counters.cpu_seconds - self.counters.cpu_seconds) / seconds,
            proxy_cores=(now.proxy_seconds - self.proxy_seconds) / seconds,
            cpu_busy=1 - (now.idle_seconds - self.idle_seconds) / seconds,
        )


class LoadGenerator:
    """A `hikyaku bench`. The first interrupt ends its measurement, and the second its drain."""

    def __init__(self, stack: ExitStack, command: Command, run: Run) -> None:
        limit_seconds = run.warm_up_seconds + run.seconds + OVERRUN_SECONDS
        command = [*command, *load_flags(run), "--warm-up", str(run.warm_up_seconds), "--seconds", str(limit_seconds)]
        threads = math.ceil(len(os.sched_getaffinity(0)) / run.generators)
        self.process = stack.enter_context(spawn(command, subprocess.PIPE, {"TOKIO_WORKER_THREADS": str(threads)}))
        self.lines = stack.enter_context(closing(read_lines(self.process, limit_seconds, last="}\n")))

    def await_stage(self, stage: str) -> None:
        if not any(line.startswith(f"bench: {stage}") for line in self.lines):
            raise BenchmarkError(f"the load generator ended before {stage}")

    def cpu_seconds(self) -> float:
        return cpu_seconds(Path(f"/proc/{self.process.pid}"))

    def interrupt(self) -> None:
        self.process.send_signal(signal.SIGINT)

    def report(self) -> Any:
        report = json.loads("".join(line for line in self.lines if not line.startswith("bench: ")) + "}")
        if report["wrong"] and not report["wrong"].startswith("interrupted"):
            raise BenchmarkError(f"the load generator failed: {report}")
        return report


def load_flags(run: Run) -> list[str]:
    load = run.load
    connections = math.ceil(run.connections / run.generators)
    flags = f"--json --body-bytes {load.body_bytes} --batch {load.batch} {load.flags}"
    flags += " --body-format json --attributes 2" if run.json_bodies else ""
    flags += f" --queues {load.subscriptions}" if load.kind == "fan-out" else ""
    if load.kind == "round trip":
        # A consumer makes two calls per message. The constant backlog keeps producers from outpacing consumers.
        producers = math.ceil(connections / 3)
        flags += f" --producers {producers} --consumers {2 * producers}"
        # The generator lets only a tenth of the backlog be in progress. It cannot keep the depth behind a topic.
        flags += "" if "--topic" in load.flags else f" --keep-depth --preload {10 * connections * load.batch}"
    else:
        flags += f" --phase sends --producers {connections} --consumers 1"
    return flags.split()


def depth(cluster: Production, queue: str) -> int:
    name = "ApproximateNumberOfMessages"
    return int(cluster.sqs("GetQueueAttributes", QueueUrl=queue, AttributeNames=[name])["Attributes"][name])


def arrival_rate(cluster: Production, seconds: int, queue: str) -> float:
    before = depth(cluster, queue)
    start = time.monotonic()
    time.sleep(seconds)
    return (depth(cluster, queue) - before) / (time.monotonic() - start)


def copy_rate(cluster: Production, seconds: int) -> float:
    """The rate of publishes would overstate a fan-out, because a topic can accept more than it delivers."""
    queues = cluster.sqs("ListQueues", QueueNamePrefix="hikyaku-bench-")["QueueUrls"]
    with ThreadPoolExecutor(len(queues)) as pool:
        return sum(pool.map(partial(arrival_rate, cluster, seconds), queues))


def stop_all(generators: Sequence[LoadGenerator]) -> list[Any]:
    for generator in generators:
        generator.interrupt()
    for generator in generators:
        generator.await_stage("draining")
        generator.interrupt()
    return [generator.report() for generator in generators]


def saturate(cluster: Production, run: Run, tenants: Sequence[Tenant]) -> Sample:
    """Each tenant runs the load. Only the cluster's busy tenant can run a fan-out or a backlog."""
    backlogs = {"redrive": redrive, "replay": replay, "webhook": webhook}
    if run.load.kind in backlogs:
        return backlogs[run.load.kind](cluster, run)
    rates = []
    with ExitStack() as stack:
        generators = [
            LoadGenerator(stack, [cluster.tools.hikyaku, "bench", *cluster.generator_flags(tenant, number)], run)
            for tenant in tenants
            for number in range(GENERATORS)
        ]
        for generator in generators:
            generator.await_stage("measuring")
        meter = Meter(cluster)
        generator_seconds = sum(generator.cpu_seconds() for generator in generators)
        if run.load.kind == "fan-out":
            rates = [copy_rate(cluster, run.seconds)]
        else:
            time.sleep(run.seconds)
        usage = meter.usage()
        generator_seconds = sum(generator.cpu_seconds() for generator in generators) - generator_seconds
        generator_cores = generator_seconds / (time.monotonic() - meter.counters.time)
        reports = stop_all(generators)
    if not rates:
        last_call = "send" if run.load.kind == "send" else "delete"
        by_generator = [report[last_call]["messages_per_second"] for report in reports]
        rates = [sum(by_generator[first : first + GENERATORS]) for first in range(0, len(reports), GENERATORS)]
    failed = sum(sum(report[call]["errors"].values()) for report in reports for call in ("send", "receive", "delete"))
    send_p50_ms = max(report["send"]["latency_ms"]["p50"] or math.inf for report in reports)
    return Sample(rates, usage, send_p50_ms, failed, generator_cores)


def redrive(cluster: Production, run: Run) -> Sample:
    """One move task."""
    tenant = cluster.busy_tenant
    source = f"source-{secrets.token_hex(4)}"
    dead_letters = f"{source}-dead"
    policy = json.dumps({"deadLetterTargetArn": tenant.arn("sqs", dead_letters), "maxReceiveCount": 1})
    cluster.sqs("CreateQueue", QueueName=dead_letters)
    cluster.sqs("CreateQueue", QueueName=source, Attributes={"RedrivePolicy": policy})
    fill(cluster, run, dead_letters)

    cluster.sqs(
        "StartMessageMoveTask", SourceArn=tenant.arn("sqs", dead_letters), DestinationArn=tenant.arn("sqs", source)
    )
    sample = measure_backlog(cluster, run, partial(depth, cluster, source), QUEUE_BACKLOG)
    for queue in (dead_letters, source):
        cluster.sqs("DeleteQueue", QueueUrl=queue)
    return sample


def replay(cluster: Production, run: Run) -> Sample:
    """One replay of a queue's history to another queue."""
    source = f"history-{secrets.token_hex(4)}"
    target = f"{source}-copies"
    cluster.sqs("CreateQueue", QueueName=source, Attributes={"Hikyaku.HistorySeconds": "3600"})
    cluster.sqs("CreateQueue", QueueName=target)
    fill(cluster, run, source)

    account = cluster.busy_tenant.account
    cluster.administer("queue", "replay", source, "--from", "start", "--to", target, "--detach", "--tenant", account)
    sample = measure_backlog(cluster, run, partial(depth, cluster, target), QUEUE_BACKLOG)
    for queue in (source, target):
        cluster.sqs("DeleteQueue", QueueUrl=queue)
    return sample


def webhook(cluster: Production, run: Run) -> Sample:
    """One HTTP subscription with raw messages."""
    tenant = cluster.busy_tenant
    name = f"webhook-{secrets.token_hex(4)}"
    topic = tenant.arn("sns", name)
    raw = {"Attributes.entry.1.key": "RawMessageDelivery", "Attributes.entry.1.value": "true"}
    entries = {}
    for number in range(1, BATCH_SIZE + 1):
        entries[f"PublishBatchRequestEntries.member.{number}.Id"] = str(number)
        entries[f"PublishBatchRequestEntries.member.{number}.Message"] = "x" * run.load.body_bytes

    with closing(Endpoint()) as endpoint:
        subscribe = tenant.sns("Subscribe", TopicArn=topic, Protocol="http", Endpoint=endpoint.url, **raw)
        send_all(cluster.node_ports, [tenant.sns("CreateTopic", Name=name), subscribe])
        wait_until(lambda: bool(endpoint.token), cluster.servers)
        send_all(cluster.node_ports, [tenant.sns("ConfirmSubscription", TopicArn=topic, Token=endpoint.token)])
        batch = tenant.sns("PublishBatch", TopicArn=topic, **entries)
        send_all(cluster.node_ports, [batch] * (WEBHOOK_BACKLOG // BATCH_SIZE), CONNECTIONS)

        endpoint.is_open = True
        sample = measure_backlog(cluster, run, lambda: endpoint.responses, WEBHOOK_BACKLOG)
        send_all(cluster.node_ports, [tenant.sns("DeleteTopic", TopicArn=topic)])
    return sample


def fill(cluster: Production, run: Run, queue: str) -> None:
    entries = [{"Id": str(number), "MessageBody": "x" * run.load.body_bytes} for number in range(BATCH_SIZE)]
    batch = cluster.busy_tenant.sqs("SendMessageBatch", QueueUrl=queue, Entries=entries)
    send_all(cluster.node_ports, [batch] * (QUEUE_BACKLOG // BATCH_SIZE), CONNECTIONS)


def measure_backlog(cluster: Production, run: Run, count_arrived: Callable[[], int], total: int) -> Sample:
    """Measures from the first message until the time is up or all have arrived."""
    before = await_count(count_arrived, 1, OVERRUN_SECONDS)
    meter = Meter(cluster)
    arrived = await_count(count_arrived, total, run.seconds) - before
    return Sample([arrived / (time.monotonic() - meter.counters.time)], meter.usage())


def await_count(count: Callable[[], int], wanted: int, seconds: int) -> int:
    """Returns the count once it is as wanted, or the time is up."""
    deadline = time.monotonic() + seconds
    while (messages := count()) < wanted and time.monotonic() < deadline:
        time.sleep(0.05)
    return messages
