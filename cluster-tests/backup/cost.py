"""The CPU time that encryption adds to a message of 1 KiB. Start it with `run BINARY --cost [MESSAGES [NODES]]`.

Two clusters, one of them encrypted, take turns at the same load from `hikyaku bench`: batches of ten
are sent, received and deleted. The rate is fixed and below saturation, so that both clusters batch their log alike.
"""

import statistics
import sys
from pathlib import Path

from harness import cpu_seconds
from servers import BINARY, ROOT_KEY, Cluster, Command, Servers
from workload import BODY_BYTES

ROUNDS = 7
SECONDS = 5
RATIO_MAX = 1.1


def microseconds_per_message(cluster: Cluster, messages: int) -> float:
    def cluster_cpu_seconds() -> float:
        return sum(cpu_seconds(Path(f"/proc/{process.child.pid}")) for process in cluster.processes.values())

    load = [f"--body-bytes={BODY_BYTES}", f"--rate={messages // SECONDS}", f"--seconds={SECONDS}", "--warm-up=0"]
    command = [BINARY, "bench", f"--endpoint=http://127.0.0.1:{cluster.nodes[0].port}", "--queues=3", *load, "--json"]
    before = cluster_cpu_seconds()
    bench = Command(cluster.servers, command, AWS_ACCESS_KEY_ID=ROOT_KEY.id, AWS_SECRET_ACCESS_KEY=ROOT_KEY.secret)
    sent = int(bench.json()["send"]["messages"])
    return (cluster_cpu_seconds() - before) / sent * 1e6


def main(messages: int = 50_000, size: int = 3) -> int:
    ratios = []
    with (
        Servers() as servers,
        Cluster(servers, size, "--encryption-on-bootstrap=false") as plain,
        Cluster(servers, size) as encrypted,
    ):
        for cluster in (plain, encrypted):
            microseconds_per_message(cluster, messages)
            assert cluster.command("encryption", "status").json()["enabled"] == (cluster is encrypted)
        for number in range(ROUNDS):
            order = (plain, encrypted) if number % 2 else (encrypted, plain)
            costs = {cluster: microseconds_per_message(cluster, messages) for cluster in order}
            ratios.append(costs[encrypted] / costs[plain])
            print(
                f"{costs[plain]:.1f} µs plain, {costs[encrypted]:.1f} µs encrypted, ratio {ratios[-1]:.3f}", flush=True
            )
    print(f"median ratio {statistics.median(ratios):.3f}, target at most {RATIO_MAX}")
    return int(statistics.median(ratios) > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
