"""Compares the relay with `hikyaku bench`: batches of 1,000-byte bodies to a FIFO queue with 1,000 groups.

Both use the same number of connections, in alternating rounds. Start it with `run BINARY --benchmark`.
"""

import argparse
import json
import signal
import statistics
import sys
import time

from clusters import build_flush_library
from harness import wait_until
from processes import flush_environment, idle_cpu_seconds, read_flushes
from servers import BINARY, Relay, Servers

GROUPS = 1_000
BODY_BYTES = 1_000
TARGET = 0.5


def bench_rate(servers: Servers, arguments: argparse.Namespace) -> float:
    load = ["--phase=sends", "--fifo", f"--groups={GROUPS}", "--batch=10", f"--body-bytes={BODY_BYTES}"]
    load += [f"--producers={arguments.connections}", f"--consumers={2 * arguments.connections}"]
    timing = [f"--seconds={arguments.seconds}", "--warm-up=1"]
    report = servers.run(BINARY, "bench", "--endpoint", servers.endpoint, *load, *timing, "--json")
    return float(json.loads(report.stdout)["send"]["messages_per_second"])


def relay_rate(servers: Servers, table: str, rows: int, connections: int) -> tuple[float, float]:
    """The rate from becoming active until the last row is deleted, and the busy share of the CPUs meanwhile."""
    servers.create_table(table)
    queue = servers.create_queue(f"{table}.fifo")
    servers.sql(f"""CHECKPOINT;
        INSERT INTO {table} (destination, group_id, body)
        SELECT '{table}.fifo', n % {GROUPS}, rpad(n::text, {BODY_BYTES}, 'x') FROM generate_series(1, {rows}) n""")
    relay = Relay(servers, table, f"--concurrency={connections}")
    relay.wait_for("became the active relay")
    start = time.monotonic()
    idle_before = idle_cpu_seconds()
    wait_until("all sends", lambda: (relay.metric("sent_total") or 0) >= rows)
    relay.stop(signal.SIGTERM)
    seconds = time.monotonic() - start
    cpu_busy = 1 - (idle_cpu_seconds() - idle_before) / seconds
    assert (servers.sql(f"SELECT count(*) FROM {table}"), servers.depth(queue)) == ("0", rows)
    servers.sql(f"DROP TABLE {table}")
    servers.sqs("DeleteQueue", QueueUrl=queue)
    return rows / seconds, cpu_busy


def median_ratio(flush_ms: int, arguments: argparse.Namespace) -> float:
    ratios = []
    with Servers() as servers:
        preload = {}
        if flush_ms:
            library = servers.directory / "flushes.so"
            build_flush_library(library)
            preload = flush_environment(library, servers.directory / "flushes", flush_ms)
        servers.start(durable=True, **preload)
        if flush_ms:
            assert read_flushes(servers.directory / "flushes") > 0, "delaying flushes needs a dynamically linked binary"
        for number in range(arguments.rounds):
            bench = bench_rate(servers, arguments)
            rows = int(bench * arguments.seconds)
            relay, cpu_busy = relay_rate(servers, f"round{number}", rows, arguments.connections)
            ratios.append(relay / bench)
            rates = f"bench {bench:,.0f} messages/s, relay {relay:,.0f} rows/s"
            print(f"{rates}, ratio {ratios[-1]:.2f}, CPUs {cpu_busy:.0%} busy", flush=True)
    print(f"{flush_ms} ms added to each flush: median ratio {statistics.median(ratios):.2f}, target {TARGET}")
    return statistics.median(ratios)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("--flush-ms", type=int, nargs="+", default=[0], help="added to each flush of Hikyaku; needs a C compiler")
    add("--connections", type=int, default=8, help="of the relay, and of the load generator")
    add("--seconds", type=int, default=5, help="of each measurement")
    add("--rounds", type=int, default=3, help="the result is their median")
    arguments = parser.parse_args()
    return int(min(median_ratio(flush_ms, arguments) for flush_ms in arguments.flush_ms) < TARGET)


if __name__ == "__main__":
    sys.exit(main())
