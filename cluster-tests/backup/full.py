"""A backup and its restores at full size, with measurements. Start it with `run BINARY --full [MESSAGES]`."""

import gc
import sys
import time
from pathlib import Path

from servers import Cluster, Command, Servers, Store
from workload import BODY_BYTES, THREADS, Workload, body, depth, in_parallel

MIB = 1 << 20
SENDS_PER_SECOND = 120
BASELINE_SECONDS = 20
# Lets the checkpoints that the fill caused finish.
SETTLE_SECONDS = 10
SECOND_BACKUP_RATIO_MAX = 0.1
P99_RATIO_MAX = 2
# A store needs a device of its own. On the nodes' disk, the write-back of its page cache delays their flushes.
STORE_DEVICE = Path("/dev/shm")
# The same number of messages is backed up at each of these sizes.
BODY_SIZES = (1 << 10, 64 << 10, 256 << 10)


def report(text: str) -> None:
    print(text, flush=True)


def cost(command: Command) -> str:
    return f"{command.seconds:.1f} s, peak RSS {command.peak_bytes / MIB:.0f} MiB"


def p99(workload: Workload, start: float, end: float) -> float:
    latencies = sorted(latency for due, latency in workload.latencies if start <= due < end)
    return latencies[len(latencies) * 99 // 100]


def measure_latency(workload: Workload, location: str) -> float:
    """Takes the first backup, and returns the send p99 during it as a ratio to before it."""
    # A collection would visit the record of every message, and pause the senders.
    gc.freeze()
    with workload.load(SENDS_PER_SECOND):
        time.sleep(SETTLE_SECONDS + BASELINE_SECONDS)
        backup = workload.cluster.command("backup", "create", location).succeed()
    before = p99(workload, backup.started - BASELINE_SECONDS, backup.started)
    during = p99(workload, backup.started, backup.started + backup.seconds)
    report(f"first backup: {cost(backup)}")
    report(f"send p99: {before * 1000:.1f} ms before, {during * 1000:.1f} ms during, ratio {during / before:.2f}")
    return during / before


def measure_second_backup(cluster: Cluster, store: Store, prefix: str) -> float:
    """Returns the bytes that a backup of an unchanged backlog writes, as a ratio to those of the first backup."""
    first = sum(store.objects(prefix).values())
    # This one adds what the load sent after the first.
    cluster.command("backup", "create", store.location(prefix)).succeed()
    before = store.objects(prefix)
    backup = cluster.command("backup", "create", store.location(prefix)).succeed()
    second = sum(size for version, size in store.objects(prefix).items() if version not in before)
    report(f"backup of an unchanged backlog: {cost(backup)}")
    report(
        f"written: {first / MIB:.1f} MiB by the first, {second / MIB:.2f} MiB by this one, ratio {second / first:.3f}"
    )
    return second / first


def measure_memory(servers: Servers, store: Store, messages: int, size: int) -> None:
    location = store.location(f"bodies-{size}")
    with Cluster(servers, 1) as cluster:
        url = cluster.client().sqs("CreateQueue", QueueName="bodies")["QueueUrl"]

        def send(thread: int) -> None:
            client = cluster.client()
            for number in range(thread, messages, THREADS):
                client.sqs("SendMessage", QueueUrl=url, MessageBody=body(str(number), size))

        in_parallel(THREADS, send)
        backup = cluster.command("backup", "create", location, "--rate=0").succeed()
    with Cluster(servers, 1) as cluster:
        restore = cluster.command("backup", "restore", location).succeed()
        assert depth(cluster.client(), cluster.client().url("bodies")) == messages
    report(f"{messages:,} bodies of {size >> 10} KiB: create {cost(backup)}; restore {cost(restore)}")


def main(messages: int = 1_000_000) -> int:
    with Servers() as servers:
        store = Store(servers, STORE_DEVICE)
        with Cluster(servers, 3) as cluster:
            start = time.monotonic()
            workload = Workload(cluster)
            workload.fill(messages)
            backlog = len(workload.acknowledged) - len(workload.deleted)
            report(f"filled three nodes with {backlog:,} messages in {time.monotonic() - start:.0f} s")
            p99_ratio = measure_latency(workload, store.location("measured"))
            second_ratio = measure_second_backup(cluster, store, "measured")
            # At least five seconds, so that the kill is half-way at any size.
            rate = max(1, messages * BODY_BYTES // MIB // 5)
            backup = workload.back_up_and_kill_a_leader(store, "killed", f"--rate={rate}")
            report(f"backup at up to {rate} MiB/s with a leader killed: {cost(backup)}")
        for size in (1, 5):
            with Cluster(servers, size) as cluster:
                restore = cluster.command("backup", "restore", store.location("killed")).succeed()
                report(f"restore into a cluster of {size}: {cost(restore)}")
                report(f"  {workload.check_restored(cluster):,} messages: complete, in order, none deleted earlier")
        for size in BODY_SIZES:
            measure_memory(servers, store, max(1, messages * BODY_BYTES // max(BODY_SIZES)), size)
    report(f"targets: bytes written below {SECOND_BACKUP_RATIO_MAX}, p99 at most {P99_RATIO_MAX}")
    return int(second_ratio >= SECOND_BACKUP_RATIO_MAX or p99_ratio > P99_RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
