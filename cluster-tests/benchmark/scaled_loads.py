"""The loads of the scale-out benchmark, and one measurement of a running load."""

import time
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from statistics import mean

from growing_cluster import GrowingCluster
from processes import BenchmarkError, idle_cpu_seconds
from saturation import BusyLoad, LoadGenerator, Run

BODY_BYTES = 100
BATCH = 10
# The longest life of a load generator.
LOAD_SECONDS_MAX = 1_800

POLL_SECONDS = 5
# Longer than the cluster needs to notice load and to act on it, and than a new cluster waits before it balances its leaders.
STEADY_AFTER_SECONDS = 35
STEADY_TIMEOUT_SECONDS = 300

# The nodes are the limit if the busiest one uses this much of its quota, while the machine has time left.
QUOTA_USED_MIN = 0.9
MACHINE_BUSY_MAX = 0.9


@dataclass(frozen=True)
class ScaledLoad:
    flags: str
    # Whether the cluster chooses its placement by the load.
    follows_load: bool
    # The load of a new cluster that it is compared with, after its queue was switched to high throughput.
    switches_to: str = ""


LOADS = {
    "standard": ScaledLoad("", follows_load=False),
    "fifo": ScaledLoad("--fifo --high-throughput --groups 10000", follows_load=False),
    "switched": ScaledLoad("--fifo --groups 10000", follows_load=True, switches_to="fifo"),
    "automatic": ScaledLoad("", follows_load=True),
    "queues": ScaledLoad("--queues 64", follows_load=True),
    "topic": ScaledLoad("--topic raw", follows_load=True),
}


@dataclass(frozen=True)
class Sample:
    # Messages that were deleted per second. The next three figures are per such message.
    rate: float
    node_cpu_us: float
    router_cpu_us: float
    peer_requests: float
    mean_quota_used: float
    placement_changes: int
    # Empty for a valid sample.
    invalid_because: str


@dataclass(frozen=True)
class Reading:
    metrics: Counter[str]
    time: float
    idle_seconds: float
    node_seconds: list[float]
    router_seconds: float


def read(cluster: GrowingCluster) -> Reading:
    return Reading(
        metrics=cluster.metrics(cluster.router_admin_port),
        time=time.monotonic(),
        idle_seconds=idle_cpu_seconds(),
        node_seconds=[node.cpu_seconds() for node in cluster.nodes],
        router_seconds=cluster.router.cpu_seconds(),
    )


class RunningLoad:
    """Sends, receives and deletes as fast as the cluster allows, until `stack` is closed."""

    def __init__(self, stack: ExitStack, cluster: GrowingCluster, load: ScaledLoad, connections: int) -> None:
        self.cluster = cluster
        busy = BusyLoad("round trip", body_bytes=BODY_BYTES, batch=BATCH, flags=load.flags)
        run = Run(busy, connections, json_bodies=False, warm_up_seconds=0, seconds=LOAD_SECONDS_MAX, generators=1)
        self.generator = LoadGenerator(stack, [cluster.tools.hikyaku, "bench", *cluster.client_flags()], run)
        self.generator.await_stage("measuring")

    def sample(self, seconds: int) -> Sample:
        changes = self.cluster.placement_changes()
        before = read(self.cluster)
        time.sleep(seconds)
        after = read(self.cluster)
        for server in self.cluster.servers:
            server.check_running()
        counts = after.metrics - before.metrics
        messages = counts["hikyaku_messages_deleted_total"]
        if messages == 0 or self.generator.process.poll() is not None:
            raise BenchmarkError(f"the load generator has stopped:\n{''.join(self.generator.lines)}")
        elapsed = after.time - before.time
        node_seconds = [end - start for start, end in zip(before.node_seconds, after.node_seconds, strict=True)]
        quotas_used = [used / elapsed / self.cluster.node_cores for used in node_seconds]
        machine_busy = 1 - (after.idle_seconds - before.idle_seconds) / elapsed
        return Sample(
            rate=messages / elapsed,
            node_cpu_us=sum(node_seconds) / messages * 1e6,
            router_cpu_us=(after.router_seconds - before.router_seconds) / messages * 1e6,
            peer_requests=counts["hikyaku_peer_requests_total"] / messages,
            mean_quota_used=mean(quotas_used),
            placement_changes=self.cluster.placement_changes() - changes,
            invalid_because=other_limit(machine_busy, max(quotas_used)),
        )


def await_steady_placement(loads: Sequence[RunningLoad]) -> None:
    deadline = time.monotonic() + STEADY_TIMEOUT_SECONDS
    changes = [load.cluster.placement_changes() for load in loads]
    changed_at = time.monotonic()
    while time.monotonic() < changed_at + STEADY_AFTER_SECONDS:
        if time.monotonic() > deadline:
            raise BenchmarkError(f"the placement still changes after {STEADY_TIMEOUT_SECONDS} s of a steady load")
        time.sleep(POLL_SECONDS)
        if (latest := [load.cluster.placement_changes() for load in loads]) != changes:
            changes = latest
            changed_at = time.monotonic()


def other_limit(machine_busy: float, highest_quota_used: float) -> str:
    """Why the load generator or the router may have been the limit. Empty if a node was."""
    if machine_busy > MACHINE_BUSY_MAX:
        return f"the machine was {machine_busy:.0%} busy, so lower --node-cores"
    if highest_quota_used < QUOTA_USED_MIN:
        return f"no node used over {highest_quota_used:.0%} of its quota, so raise --connections"
    return ""
