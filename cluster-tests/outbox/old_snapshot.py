"""Compares the rate of one group in a fresh table and in one where a snapshot keeps a million deleted rows.

The rounds alternate. Start it with `run BINARY --old-snapshot`.
"""

import statistics
import sys
import time
from pathlib import Path

from harness import cpu_seconds, wait_until
from servers import Relay, Servers, Session

DEAD_ROWS = 1_000_000
ROWS = 1_000
ROUNDS = 5
IDLE_SECONDS = 30
TARGET = 0.5


def insert(table: str, rows: int) -> str:
    columns = f"{table} (destination, group_id, body)"
    return f"INSERT INTO {columns} SELECT 'queue.fifo', 'a', n FROM generate_series(1, {rows}) n"


def rate(servers: Servers, relay: Relay, table: str, url: str) -> float:
    """The rate from the insert until the last send."""
    before = relay.metric("sent_total")
    servers.sql(insert(table, ROWS), url)
    start = time.monotonic()
    for part in range(1, 11):
        wait_until("sends", lambda part=part: relay.metric("sent_total") >= before + ROWS * part / 10)
    return ROWS / (time.monotonic() - start)


def backend_cpu_seconds(servers: Servers, table: str) -> float:
    """Of the PostgreSQL processes that serve a table's relay."""
    pids = servers.sql(f"SELECT pid FROM pg_stat_activity WHERE application_name = '{table}'").split()
    return sum(cpu_seconds(Path("/proc", pid)) for pid in pids)


def main() -> int:
    with Servers() as servers:
        servers.start(durable=True)
        servers.create_queue("queue.fifo")
        # A snapshot hinders vacuum only in its own database.
        servers.sql("CREATE DATABASE usual")
        urls = {"usual": servers.url.replace("/postgres?", "/usual?"), "bloated": servers.url}
        relays = {}
        for table, url in urls.items():
            servers.create_table(table, url)
            relays[table] = Relay(servers, table, DATABASE_URL=f"{url}&application_name={table}")
            relays[table].wait_for("became the active relay")
        snapshot = Session(servers)
        servers.callback(snapshot.close)
        snapshot.sql("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        servers.sql(f"BEGIN; {insert('bloated', DEAD_ROWS)}; DELETE FROM bloated; COMMIT; CHECKPOINT")
        ratios = []
        for _ in range(ROUNDS):
            usual, bloated = (rate(servers, relays[table], table, url) for table, url in urls.items())
            ratios.append(bloated / usual)
            print(f"usual {usual:,.0f} rows/s, bloated {bloated:,.0f} rows/s, ratio {ratios[-1]:.2f}", flush=True)
        before = {table: backend_cpu_seconds(servers, table) for table in urls}
        time.sleep(IDLE_SECONDS)
        for table, seconds in before.items():
            print(f"polling, {table}: {(backend_cpu_seconds(servers, table) - seconds) / IDLE_SECONDS:.1%} of a core")
    print(f"median ratio {statistics.median(ratios):.2f}, target {TARGET}")
    return int(statistics.median(ratios) < TARGET)


if __name__ == "__main__":
    sys.exit(main())
