"""The conditions of production, and a cluster that has any selection of them."""

import http.client
import json
import ssl
import subprocess
import sys
from contextlib import ExitStack, closing
from functools import cached_property
from pathlib import Path
from typing import Any

from clusters import Tools
from deployed import issue_certificates, tls_flags
from processes import BenchmarkError, Command, cpu_seconds, free_ports, require, run_tool, spawn, wait_until
from signed import Connection, Tenant, send_all
from tenancy import CONNECTIONS, ManyTenants

FLUSH_MS = 2
ROUND_TRIP_MS = 1
LIGHT_TENANTS = 20
IDLE_POLLS = 1_000
IDLE_QUEUES = 200
# Half the CPU limits in helm/hikyaku/values.yaml. The chart's memory limits give the default budgets.
NODE_THREADS = 4
ROUTER_THREADS = 2

CONDITIONS = {
    "flushes": f"{FLUSH_MS} ms added to each flush",
    "json": "JSON bodies with two attributes",
    "chart": "the chart's threads, zones and log format",
    "routers": "two routers",
    "tls": "TLS on all links",
    "encryption": "encryption at rest",
    "network": f"a round trip of {ROUND_TRIP_MS} ms between servers",
    "polls": f"{IDLE_POLLS:,} idle long polls on {IDLE_QUEUES} queues",
    "signatures": "verified signatures",
    "tenants": f"{LIGHT_TENANTS} tenants with light traffic",
}


# In place of `tenants`: the busy tenant makes the requests of the light tenants, on as many queues.
OWN_LIGHT_TRAFFIC = "own light traffic"


def client_context(ca_file: Path) -> ssl.SSLContext:
    """Selects the key exchange, because the system's first choice can make 10,000 handshakes take minutes."""
    context = ssl.create_default_context(cafile=ca_file)
    context.set_ecdh_curve("prime256v1")
    return context


class Production(ManyTenants):
    """The conditions `flushes` and `json` are not fixed: each measurement chooses them."""

    def __init__(self, stack: ExitStack, tools: Tools, directory: Path, conditions: frozenset[str]) -> None:
        super().__init__(stack, tools, directory, flush_delay_ms=0)
        self.conditions = conditions
        self.ca_file = issue_certificates(directory) if "tls" in conditions else None
        self.tls = client_context(self.ca_file) if self.ca_file else None
        self.router_ports: list[int] = []
        self.proxy: subprocess.Popen[str] | None = None

    def start(self) -> str:
        version = super().start()
        status = self.administer("encryption", "status", "--output", "json")
        if json.loads(status)["enabled"] != ("encryption" in self.conditions):
            raise BenchmarkError(f"the cluster's encryption is not as selected: {status}")
        self.busy_tenant = self.create_tenant("busy") if "signatures" in self.conditions else Tenant("000000000000")
        has_tenants = "tenants" in self.conditions
        owners = self.create_tenants(LIGHT_TENANTS, queues=0) if has_tenants else [self.busy_tenant]
        count = LIGHT_TENANTS if has_tenants or OWN_LIGHT_TRAFFIC in self.conditions else 0
        self.light_queues = [(owners[number % len(owners)], f"light-{number}") for number in range(count)]
        count = IDLE_QUEUES if "polls" in self.conditions else 0
        self.idle_queues = [(owners[number % len(owners)], f"idle-{number}") for number in range(count)]
        requests = (owner.sqs("CreateQueue", QueueName=name) for owner, name in self.light_queues + self.idle_queues)
        send_all(self.node_ports, requests, CONNECTIONS)
        self.await_routers(owners[-1])
        return version

    @cached_property
    def weighted_tenants(self) -> list[Tenant]:
        """Two more tenants, with the weights 3 and 1."""
        tenants = [self.create_tenant(f"weight-{weight}", weight=weight) for weight in (3, 1)]
        self.await_routers(tenants[-1])
        return tenants

    def await_routers(self, newest: Tenant) -> None:
        def know_key() -> bool:
            try:
                for number in range(len(self.router_ports)):
                    with closing(self.connection(number)) as connection:
                        connection.call(newest.sqs("ListQueues"))
            except BenchmarkError, OSError:
                return False
            return True

        wait_until(know_key, self.servers)

    def advertised_ports(self, peer_ports: list[int]) -> list[int]:
        if "network" not in self.conditions:
            return peer_ports
        program = self.directory / "delay"
        source = Path(__file__).with_name("delay.c")
        run_tool([require("cc", "build delay.c"), "-std=gnu23", "-O2", "-Wall", "-o", program, source])
        proxy_ports = free_ports(len(peer_ports))
        pairs = [str(port) for pair in zip(proxy_ports, peer_ports, strict=True) for port in pair]
        command: Command = [program, str(ROUND_TRIP_MS * 1_000_000), *pairs]
        self.proxy = self.stack.enter_context(spawn(command, sys.stderr.fileno(), {}))
        return proxy_ports

    def proxy_cpu_seconds(self) -> float:
        return cpu_seconds(Path(f"/proc/{self.proxy.pid}")) if self.proxy else 0.0

    def start_server(self, name: str, command: Command, environment: dict[str, str]) -> None:
        if "chart" in self.conditions:
            node = {"HIKYAKU_LIMITS_THREADS": str(NODE_THREADS), "HIKYAKU_CLUSTER_ZONE": name}
            router = {"HIKYAKU_LIMITS_THREADS": str(ROUTER_THREADS)}
            environment = environment | {"HIKYAKU_LOG_FORMAT": "json"} | (node if name.startswith("node") else router)
        super().start_server(name, command, environment)

    def start_router(self, name: str, port: int) -> None:
        self.router_ports = [port, *free_ports(1)] if "routers" in self.conditions else [port]
        for number, router_port in enumerate(self.router_ports):
            super().start_router(f"{name}{number}", router_port)

    def security_flags(self, is_router: bool) -> Command:
        flags = [*super().security_flags(is_router), "--topics-allowed-networks", "127.0.0.1/32"]
        flags += ["--auth-accept-any-credentials", json.dumps("signatures" not in self.conditions)]
        flags += ["--encryption-on-bootstrap", json.dumps("encryption" in self.conditions)]
        return [*flags, *tls_flags(is_router)] if self.tls else flags

    def connect(self) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection("127.0.0.1", self.router_port, timeout=30, context=self.tls)
        return super().connect()

    def port_for(self, client: int) -> int:
        """Numbered clients use the routers in turn."""
        return self.router_ports[client % len(self.router_ports)]

    def connection(self, client: int) -> Connection:
        return Connection(self.port_for(client), self.tls)

    def generator_flags(self, tenant: Tenant, client: int) -> Command:
        scheme = "https" if self.tls else "http"
        flags = [f"--endpoint={scheme}://127.0.0.1:{self.port_for(client)}"]
        flags += [f"--access-key-id={tenant.key_id}", f"--secret-access-key={tenant.secret}"]
        return [*flags, "--ca", self.ca_file] if self.ca_file else flags

    def sqs(self, action: str, **members: Any) -> Any:
        """A call of the busy tenant. It goes to a node, so that it does not wait behind the load in a router."""
        with closing(Connection(self.node_ports[0])) as connection:
            return connection.call(self.busy_tenant.sqs(action, **members))
