"""A cluster behind one router, whose nodes each have the same CPU quota, and which can grow while it runs."""

import json
import subprocess
import urllib.request
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from clusters import Hikyaku, Tools
from cpu_quotas import cpu_quota
from processes import Command, Server, free_ports, wait_until

METRICS_TIMEOUT_SECONDS = 30


class GrowingCluster(Hikyaku):
    def __init__(self, stack: ExitStack, tools: Tools, directory: Path, node_cores: float) -> None:
        super().__init__(stack, tools, directory, flush_delay_ms=0)
        self.node_cores = node_cores
        self.nodes: list[Server] = []
        # Of the nodes and the router.
        self.admin_ports: list[int] = []

    def bootstrap(self, nodes: int) -> None:
        """Starts a new cluster, and waits until it is ready."""
        peer_ports = free_ports(nodes)
        peers = ",".join(f"127.0.0.1:{port}" for port in peer_ports)
        self.server_command = [self.tools.hikyaku, "server", "--cluster-peers", peers]
        for peer_port in peer_ports:
            self.start_node(peer_port)
        [self.router_port] = free_ports(1)
        flags = ["--roles", "router", *self.listener_flags(self.router_port)]
        self.start_server("router", [*self.server_command, *flags], {})
        self.router = self.servers[-1]
        self.router_admin_port = self.admin_ports[-1]
        self.admin = f"127.0.0.1:{self.router_admin_port}"
        wait_until(self.is_ready, self.servers)
        wait_until(self.has_latest_format, self.servers)

    def has_latest_format(self) -> bool:
        """A new cluster is ready a moment earlier, and would place queues by the rules of its first format level."""
        command: Command = [self.tools.hikyaku, "cluster", "status", "--output", "json", "--admin", self.admin]
        status = subprocess.run(command, env={"HOME": str(self.directory)}, capture_output=True, check=False)
        return status.returncode == 0 and json.loads(status.stdout)["finalize_pending"] is False

    def grow_to(self, nodes: int) -> None:
        """Starts further nodes, which join by themselves."""
        for peer_port in free_ports(nodes - len(self.nodes)):
            self.start_node(peer_port)

    def start_node(self, peer_port: int) -> None:
        name = f"node{len(self.nodes)}"
        [client_port] = free_ports(1)
        flags = [*self.listener_flags(client_port), "--cluster-peer-listen", f"127.0.0.1:{peer_port}"]
        flags += ["--data-dir", self.directory / name]
        within_quota = self.stack.enter_context(cpu_quota(f"{self.directory.name}-{name}", self.node_cores))
        self.start_server(name, [*within_quota, *self.server_command, *flags], {})
        self.nodes.append(self.servers[-1])

    def listener_flags(self, client_port: int) -> Command:
        [admin_port] = free_ports(1)
        self.admin_ports.append(admin_port)
        flags = ["--listen", f"127.0.0.1:{client_port}", "--admin-listen", f"127.0.0.1:{admin_port}"]
        return [*flags, *self.security_flags(is_router=False)]

    def metrics(self, admin_port: int) -> Counter[str]:
        """Each metric of a server, summed over its labels and rounded."""
        url = f"http://127.0.0.1:{admin_port}/metrics"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(url, timeout=METRICS_TIMEOUT_SECONDS) as response:
            lines = response.read().decode().splitlines()
        sums: Counter[str] = Counter()
        for line in lines:
            if line.startswith("hikyaku_"):
                series, value = line.rsplit(" ", 1)
                sums[series.split("{")[0]] += round(float(value))
        return sums

    def queue_urls(self) -> list[str]:
        urls: list[str] = json.loads(self.call("ListQueues", {})).get("QueueUrls", [])
        return urls

    def set_spread(self, partitions: int) -> None:
        self.set_attributes({"Hikyaku.Spread": str(partitions)})

    def switch_to_high_throughput(self) -> None:
        self.set_attributes({"DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId"})

    def set_attributes(self, attributes: dict[str, str]) -> None:
        for url in self.queue_urls():
            self.call("SetQueueAttributes", {"QueueUrl": url, "Attributes": attributes})

    def placement_changes(self) -> int:
        """The metadata leader counts them. A release before 0.27.0 reports none."""
        return sum(self.metrics(port)["hikyaku_placement_changes_total"] for port in self.admin_ports)
