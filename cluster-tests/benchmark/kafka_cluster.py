"""Three Kafka nodes with share groups. One cluster is measured with and without fsync, so its JVMs warm up once."""

import os
import secrets
import shutil
import subprocess
from collections.abc import Generator
from contextlib import suppress
from pathlib import Path

from clusters import NODES, Cluster
from loads import Load
from processes import (
    START_TIMEOUT_SECONDS,
    BenchmarkError,
    Command,
    are_listening,
    cpu_seconds,
    free_ports,
    read_lines,
    require,
    run_tool,
    spawn,
    wait_until,
)

KAFKA_VERSION = "4.4.0"
SOURCES = Path(__file__).resolve().with_name("kafka")
JVM_FLAGS = [
    "-Xms1g",
    "-Xmx1g",
    "-XX:+UseG1GC",
    # A compiler thread that ended would take its CPU time with it.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    # A killed JVM would leave its statistics file behind.
    "-XX:-UsePerfData",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
]
SETTINGS = {
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "min.insync.replicas": 2,
    "auto.create.topics.enable": "false",
    # The default of 2,000 unacknowledged messages would make consumers of large batches wait.
    "group.share.partition.max.record.locks": 10_000,
    "group.share.max.partition.max.record.locks": 10_000,
    # The same warm node coordinates all groups, and followers fetch no idle partitions. The default is 50.
    "offsets.topic.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    # A consumer learns of its partition from a heartbeat.
    "group.share.heartbeat.interval.ms": 1000,
    "group.share.min.heartbeat.interval.ms": 1000,
    # Otherwise the files of one load would be deleted during a later one.
    "log.segment.delete.delay.ms": 0,
    "log.initial.task.delay.ms": 0,
}


def install_kafka(cache: Path, classes: Path) -> str:
    """Downloads Kafka unless it is in the cache, compiles the load generator, and returns the class path of both."""
    libraries = cache / f"kafka-{KAFKA_VERSION}"
    if not (libraries / "installed").exists():
        goal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
        properties = [f"-Dkafka.version={KAFKA_VERSION}", f"-DoutputDirectory={libraries}"]
        run_tool([require("mvn", "download Kafka"), "--batch-mode", "--quiet", *properties, goal], SOURCES)
        (libraries / "installed").touch()
    javac = require("javac", "build the Kafka client")
    run_tool([javac, "-proc:none", "-cp", libraries / "*", "-d", classes, *SOURCES.glob("*.java")])
    return f"{libraries}/*:{classes}"


class Kafka(Cluster):
    name = "Kafka"
    speaks_sqs = False

    def start(self) -> str:
        program = shutil.which("java") or require("java", "run Kafka")
        self.java: Command = [program, *JVM_FLAGS, "-cp", self.tools.kafka_class_path]
        ports = free_ports(2 * NODES)
        self.broker_ports, self.controller_ports = ports[:NODES], ports[NODES:]
        cluster_id = secrets.token_urlsafe(16)
        for node in range(NODES):
            self.start_node(node, cluster_id)
        wait_until(lambda: are_listening(self.broker_ports), self.servers)
        nodes = ",".join(f"127.0.0.1:{port}" for port in self.broker_ports)
        log = f"-Dorg.slf4j.simpleLogger.logFile={self.directory}/generator.log"
        command = [*self.java, log, "Generator", nodes]
        self.client = self.stack.enter_context(spawn(command, subprocess.PIPE, {}, stdin=subprocess.PIPE))
        return f"{KAFKA_VERSION} on Java {subprocess.check_output([program, '--version'], text=True).split()[1]}"

    def start_node(self, node: int, cluster_id: str) -> None:
        voters = (f"{peer}@127.0.0.1:{port}" for peer, port in enumerate(self.controller_ports))
        broker, controller = self.broker_ports[node], self.controller_ports[node]
        settings = SETTINGS | {
            "node.id": node,
            "controller.quorum.voters": ",".join(voters),
            "listeners": f"PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}",
            "log.dirs": self.directory / f"kafka{node}",
        }
        config = self.directory / f"kafka{node}.properties"
        config.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        storage = [*self.java, "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool"]
        subprocess.check_output([*storage, "format", f"--cluster-id={cluster_id}", "--config", config])
        self.start_server(f"kafka{node}", [*self.java, "kafka.Kafka", config], {})

    def set_fsync(self, enabled: bool) -> None:
        """Applies to all topics, and so also to the one that stores acknowledgements."""
        self.name = "Kafka with fsync" if enabled else "Kafka without fsync"
        self.waits_for_flush = enabled
        list(self.execute(f"set log.flush.interval.messages {1 if enabled else 2**63 - 1}"))

    def generate(self, load: Load, flags: str, timeout_seconds: int) -> Generator[str]:
        return self.execute(f"run --prefetch {load.prefetch} {flags}", timeout_seconds)

    def delete_queues(self) -> None:
        """The load generator deletes them when the load changes. Their unwritten pages must not slow the next phase."""
        os.sync()

    def close_clients(self) -> None:
        list(self.execute("close"))

    def compiler_seconds(self) -> float:
        """The CPU time of the JIT compilers of the nodes and the load generator."""
        total = 0.0
        for process in (self.client, *(server.process for server in self.servers)):
            for thread in Path(f"/proc/{process.pid}/task").iterdir():
                # Other threads may end meanwhile.
                with suppress(FileNotFoundError, ProcessLookupError):
                    if "Compiler" in (thread / "comm").read_text():
                        total += cpu_seconds(thread)
        return total

    def execute(self, command: str, timeout_seconds: int = START_TIMEOUT_SECONDS) -> Generator[str]:
        if self.client.poll() is not None:
            raise BenchmarkError(f"the load generator of Kafka has exited:\n{self.client.communicate()[0]}")
        print(command, file=self.client.stdin, flush=True)
        yield from read_lines(self.client, timeout_seconds, last="done\n")
