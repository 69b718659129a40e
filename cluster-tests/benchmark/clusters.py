"""What a system under test provides, and how Hikyaku and RabbitMQ and their load generators run on loopback."""

import http.client
import json
import os
import secrets
import subprocess
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Generator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

from loads import Load
from processes import (
    BenchmarkError,
    Command,
    Server,
    are_listening,
    flush_environment,
    free_ports,
    read_lines,
    require,
    run_tool,
    spawn,
    wait_until,
)

RABBITMQ_VERSION = "4.2.5"
ERLANG_VERSION = "27.3.4"
ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
DEFAULT_CACHE = TARGET / "benchmark"
NODES = 3
SYSTEM_PATH = "/usr/bin:/bin"
# Hikyaku spreads its leaders over the nodes after it becomes ready.
LEADER_BALANCING_SECONDS = 4


@dataclass(frozen=True)
class Tools:
    hikyaku: Path
    rabbitmq_prefix: Path
    amqp_client: Path
    flush_library: Path
    kafka_class_path: str = ""


def build_flush_library(library: Path) -> None:
    source = Path(__file__).with_name("flushes.c")
    compiler = require("cc", "build flushes.c")
    run_tool([compiler, "-std=gnu23", "-O2", "-Wall", "-shared", "-fPIC", "-o", library, source, "-ldl"])


def install_rabbitmq(cache: Path, client: Path) -> Path:
    """Builds the load generator, downloads RabbitMQ unless it is in the cache, and returns its prefix."""
    sources = Path(__file__).resolve().with_name("amqp")
    run_tool([require("go", "build the AMQP client"), "build", "-buildvcs=false", "-o", client], sources)
    prefix = cache / f"rabbitmq-{RABBITMQ_VERSION}"
    installed = prefix / f"installed-with-erlang-{ERLANG_VERSION}"
    if not installed.exists():
        print(f"installing RabbitMQ in {prefix}", file=sys.stderr)
        create = [require("micromamba", "install RabbitMQ"), "create", "--quiet", "--yes", "--override-channels"]
        packages = [f"rabbitmq-server={RABBITMQ_VERSION}", f"erlang={ERLANG_VERSION}"]
        run_tool([*create, "--channel", "conda-forge", "--prefix", prefix, *packages])
        installed.touch()
    return prefix


class Cluster(ABC):
    """Servers that run until `stack` is closed. The first `NODES` of them store messages."""

    name: str
    speaks_sqs: bool
    waits_for_flush = True

    def __init__(self, stack: ExitStack, tools: Tools, directory: Path, flush_delay_ms: int) -> None:
        self.stack = stack
        self.tools = tools
        self.directory = directory
        self.flush_delay_ms = flush_delay_ms
        self.servers: list[Server] = []

    @abstractmethod
    def start(self) -> str:
        """Starts the servers, waits until they are ready, and returns their version."""

    @abstractmethod
    def generate(self, load: Load, flags: str, timeout_seconds: int) -> Generator[str]:
        """Runs the load generator with the flags that all generators share, and yields its output."""

    @abstractmethod
    def delete_queues(self) -> None:
        """Deletes the queues that the load generator left."""

    def start_server(self, name: str, command: Command, environment: dict[str, str]) -> None:
        log, counter = self.directory / f"{name}.log", self.directory / f"{name}.flushes"
        preload = flush_environment(self.tools.flush_library, counter, self.flush_delay_ms)
        with log.open("wb") as output:
            process = self.stack.enter_context(spawn(command, output, environment | preload, self.directory))
        self.servers.append(Server(process, log, counter))

    def flushes(self) -> list[int]:
        """How often each node has flushed."""
        return [server.flushes() for server in self.servers[:NODES]]


def reported_flushes(port: int) -> int:
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    return sum(int(line.split()[-1]) for line in lines if line.startswith("hikyaku_log_syncs_total "))


class Hikyaku(Cluster):
    name = "Hikyaku"
    speaks_sqs = True

    def start(self) -> str:
        self.router_port, admin_port, *ports = free_ports(2 + 2 * NODES)
        self.admin = admin = f"127.0.0.1:{admin_port}"
        peers = [f"127.0.0.1:{port}" for port in self.advertised_ports(ports[NODES:])]
        self.node_ports = ports[:NODES]
        self.server_command: Command = [self.tools.hikyaku, "server", "--cluster-peers", ",".join(peers)]
        for node, peer in enumerate(peers):
            flags = [
                "--listen",
                f"127.0.0.1:{ports[node]}",
                "--cluster-peer-listen",
                f"127.0.0.1:{ports[NODES + node]}",
                "--cluster-advertise",
                peer,
                *self.security_flags(is_router=False),
            ]
            flags += ["--admin-listen", admin] if node == 0 else []
            flags += ["--data-dir", self.directory / f"node{node}"]
            self.start_server(f"node{node}", [*self.server_command, *flags], {})
        self.start_router("router", self.router_port)
        wait_until(self.is_ready, self.servers)
        time.sleep(LEADER_BALANCING_SECONDS)
        build = json.loads(self.administer("version", "--output", "json"))
        return f"{build['version']} (commit `{build['commit'] or 'unknown'}`)"

    def flushes(self) -> list[int]:
        """A static binary ignores flushes.c, so its own count is used, unless flushes.c has to delay the flushes."""
        counted = super().flushes()
        if any(counted) or self.flush_delay_ms:
            return counted
        return [reported_flushes(port) for port in self.node_ports]

    def advertised_ports(self, peer_ports: list[int]) -> list[int]:
        """The ports through which other servers reach these ports of the nodes."""
        return peer_ports

    def start_server(self, name: str, command: Command, environment: dict[str, str]) -> None:
        """The server inherits the environment, so that a run can change any setting that has no flag here."""
        super().start_server(name, command, environment | dict(os.environ))

    def start_router(self, name: str, port: int) -> None:
        flags = ["--roles", "router", "--listen", f"127.0.0.1:{port}", *self.security_flags(is_router=True)]
        self.start_server(name, [*self.server_command, *flags], {})

    def security_flags(self, is_router: bool) -> Command:
        return ["--auth-accept-any-credentials", "true"]

    def client_flags(self) -> Command:
        return f"--endpoint http://127.0.0.1:{self.router_port} --access-key-id any --secret-access-key any".split()

    def administer(self, *arguments: str) -> str:
        command: Command = [self.tools.hikyaku, *arguments, "--admin", self.admin]
        return subprocess.check_output(command, env={"HOME": str(self.directory)}, text=True)

    def generate(self, load: Load, flags: str, timeout_seconds: int) -> Generator[str]:
        flags += f" --fifo --groups {load.fifo_groups}" if load.fifo_groups else ""
        flags += f" --topic {load.topic}" if load.topic else ""
        flags += " --body-format json" if load.json_bodies else ""
        # With --keep, deleting the queues is not part of the measurement.
        command: Command = [self.tools.hikyaku, "bench", "--json", "--keep", *self.client_flags(), *flags.split()]
        with spawn(command, subprocess.PIPE, {}) as generator:
            yield from read_lines(generator, timeout_seconds)

    def delete_queues(self) -> None:
        for url in json.loads(self.call("ListQueues", {})).get("QueueUrls", []):
            self.call("DeleteQueue", {"QueueUrl": url})

    def is_ready(self) -> bool:
        try:
            return self.request("GET", "/readyz", None, {})[0] == 200
        except OSError:
            return False

    def call(self, action: str, parameters: dict[str, str | list[str] | dict[str, str]]) -> str:
        headers = {"content-type": "application/x-amz-json-1.0", "x-amz-target": f"AmazonSQS.{action}"}
        status, body = self.request("POST", "/", json.dumps(parameters), headers)
        if status != 200:
            raise BenchmarkError(f"{action} returned status {status}: {body}")
        return body

    def connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection("127.0.0.1", self.router_port, timeout=30)

    def request(self, method: str, path: str, body: str | None, headers: dict[str, str]) -> tuple[int, str]:
        connection = self.connect()
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()


class RabbitMQ(Cluster):
    name = "RabbitMQ"
    speaks_sqs = False

    def start(self) -> str:
        prefix = self.tools.rabbitmq_prefix
        epmd_port, *ports = free_ports(1 + 2 * NODES)
        self.amqp_ports, self.distribution_ports = ports[:NODES], ports[NODES:]
        cookie = self.directory / ".erlang.cookie"
        cookie.touch(mode=0o600)
        cookie.write_text(secrets.token_hex(16))
        self.environment = {
            "PATH": f"{prefix}/bin:{SYSTEM_PATH}",
            "HOME": str(self.directory),
            "LANG": "C.UTF-8",
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(epmd_port),
            # Also applies to the temporary Erlang nodes that RabbitMQ starts, and keeps them from starting an epmd.
            "ERL_AFLAGS": "-kernel inet_dist_use_interface {127,0,0,1} -start_epmd false",
        }
        self.stack.enter_context(spawn([prefix / "bin/epmd"], subprocess.DEVNULL, self.environment))
        for node in range(NODES):
            self.start_node(node)
        wait_until(self.is_ready, self.servers)
        erlang = self.evaluate(0, "erlang system_info [otp_release]")
        flavor = self.evaluate(0, "erlang system_info [emu_flavor]")
        return f"{self.evaluate(0, 'rabbit_misc version')} on Erlang {erlang} ({flavor})"

    def start_node(self, node: int) -> None:
        home = self.directory / f"rabbit{node}"
        home.mkdir()
        settings = [
            f"listeners.tcp.1 = 127.0.0.1:{self.amqp_ports[node]}",
            "distribution.listener.interface = 127.0.0.1",
            "cluster_formation.peer_discovery_backend = classic_config",
            *(f"cluster_formation.classic_config.nodes.{peer + 1} = rabbit{peer}@localhost" for peer in range(NODES)),
            "log.console = true",
            "log.console.level = warning",
            "log.file = false",
        ]
        (home / "rabbitmq.conf").write_text("\n".join(settings) + "\n")
        environment = {
            "RABBITMQ_NODENAME": f"rabbit{node}@localhost",
            "RABBITMQ_DIST_PORT": str(self.distribution_ports[node]),
            "RABBITMQ_CONFIG_FILE": str(home / "rabbitmq.conf"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(home / "enabled_plugins"),
            "RABBITMQ_MNESIA_BASE": str(home / "data"),
            "RABBITMQ_LOG_BASE": str(home / "log"),
            # By default each node binds its schedulers to CPUs, which costs throughput when nodes share a machine.
            "RABBITMQ_SCHEDULER_BIND_TYPE": "u",
            # The start script then replaces itself with the Erlang VM, whose process id the measurements need.
            "RUNNING_UNDER_SYSTEMD": "true",
        }
        script = self.tools.rabbitmq_prefix / "lib/rabbitmq/sbin/rabbitmq-server"
        self.start_server(f"rabbit{node}", [script], self.environment | environment)

    def generate(self, load: Load, flags: str, timeout_seconds: int) -> Generator[str]:
        nodes = ",".join(f"127.0.0.1:{port}" for port in self.amqp_ports)
        command: Command = [self.tools.amqp_client, "--nodes", nodes, "--prefetch", str(load.prefetch), *flags.split()]
        with spawn(command, subprocess.PIPE, {}) as generator:
            yield from read_lines(generator, timeout_seconds)

    def delete_queues(self) -> None:
        """The load generator deletes them itself, to verify that they are empty."""

    def is_ready(self) -> bool:
        if not are_listening(self.amqp_ports):
            return False
        return all(self.evaluate(node, "rabbit_nodes list_serving").count("@") == NODES for node in range(NODES))

    def evaluate(self, node: int, call: str) -> str:
        """The result of `MODULE FUNCTION [ARGUMENTS]` on a node. Unlike rabbitmqctl, this starts no Erlang VM."""
        program = self.tools.rabbitmq_prefix / "lib/erlang/bin/erl_call"
        address = f"127.0.0.1:{self.distribution_ports[node]}"
        command: Command = [program, "-address", address, "-R", "-timeout", "10", "-a", call]
        result = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)
        return result.stdout.strip().strip('"')
