"""Compares the relay with `hikyaku bench`: batches of 1,000-byte bodies to a FIFO queue with 1,000 groups.

Both use eight connections, in alternating rounds. Start it with `run BINARY --benchmark`.
"""

import json
import signal
import statistics
import sys
import time

from harness import wait_until
from servers import BINARY, Relay, Servers

GROUPS = 1_000
BODY_BYTES = 1_000
SECONDS = 5
ROUNDS = 3
TARGET = 0.5


def bench_rate(servers: Servers) -> float:
    load = ["--phase=sends", "--fifo", f"--groups={GROUPS}", "--batch=10", f"--body-bytes={BODY_BYTES}"]
    timing = [f"--seconds={SECONDS}", "--warm-up=1"]
    report = servers.run(BINARY, "bench", "--endpoint", servers.endpoint, *load, *timing, "--json")
    return float(json.loads(report.stdout)["send"]["messages_per_second"])


def relay_rate(servers: Servers, table: str, rows: int) -> float:
    """The rate from becoming active until the last row is deleted."""
    servers.create_table(table)
    queue = servers.create_queue(f"{table}.fifo")
    servers.sql(f"""CHECKPOINT;
        INSERT INTO {table} (destination, group_id, body)
        SELECT '{table}.fifo', n % {GROUPS}, rpad(n::text, {BODY_BYTES}, 'x') FROM generate_series(1, {rows}) n""")
    relay = Relay(servers, table)
    relay.wait_for("became the active relay")
    start = time.monotonic()
    wait_until("all sends", lambda: (relay.metric("sent_total") or 0) >= rows)
    relay.stop(signal.SIGTERM)
    seconds = time.monotonic() - start
    assert (servers.sql(f"SELECT count(*) FROM {table}"), servers.depth(queue)) == ("0", rows)
    servers.sql(f"DROP TABLE {table}")
    servers.sqs("DeleteQueue", QueueUrl=queue)
    return rows / seconds


def main() -> int:
    ratios = []
    with Servers() as servers:
        servers.start(durable=True)
        for number in range(ROUNDS):
            bench = bench_rate(servers)
            relay = relay_rate(servers, f"round{number}", int(bench * SECONDS))
            ratios.append(relay / bench)
            print(f"bench {bench:,.0f} messages/s, relay {relay:,.0f} rows/s, ratio {ratios[-1]:.2f}", flush=True)
    print(f"median ratio {statistics.median(ratios):.2f}, target {TARGET}")
    return int(statistics.median(ratios) < TARGET)


if __name__ == "__main__":
    sys.exit(main())
