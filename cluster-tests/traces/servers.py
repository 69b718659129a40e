"""Temporary servers on loopback: the OpenTelemetry Collector, a cluster behind a router, and an instrumented service."""

import json
import os
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness import Node, Process, Workspace, free_port, free_ports, wait_until

BINARY = os.environ["HIKYAKU_BIN"]
ACCOUNT = "123456789012"
KEY = "AKIDTRACES"
SECRET = "a-secret-for-the-tests-of-traces-000000"
REGION = "us-east-1"


@dataclass
class Span:
    """A span as the collector wrote it. Ids are hexadecimal."""

    service: str
    name: str
    trace: str
    id: str
    parent: str
    attributes: dict[str, str]
    linked: list[str]


def texts(attributes: list[dict[str, Any]]) -> dict[str, str]:
    """Attributes of OTLP's JSON, with their values as text."""
    return {attribute["key"]: str(*attribute["value"].values()) for attribute in attributes}


def spans_of(batch: dict[str, Any]) -> Iterator[Span]:
    """The spans in one line of the collector's file."""
    for process in batch["resourceSpans"]:
        for scope in process["scopeSpans"]:
            for span in scope["spans"]:
                yield Span(
                    service=texts(process["resource"]["attributes"])["service.name"],
                    name=span["name"],
                    trace=span["traceId"],
                    id=span["spanId"],
                    parent=span.get("parentSpanId", ""),
                    attributes=texts(span.get("attributes", [])),
                    linked=[link["spanId"] for link in span.get("links", [])],
                )


class Collector:
    """Takes OTLP over gRPC and HTTP, and writes the spans to a file."""

    def __init__(self, workspace: Workspace) -> None:
        grpc, http = (f"127.0.0.1:{port}" for port in free_ports(2))
        self.grpc_url = f"http://{grpc}"
        self.http_url = f"http://{http}/v1/traces"
        self.file = workspace.directory / "spans.json"
        config = {
            "receivers": {"otlp": {"protocols": {"grpc": {"endpoint": grpc}, "http": {"endpoint": http}}}},
            "exporters": {"file": {"path": str(self.file), "flush_interval": "100ms"}},
            "service": {"pipelines": {"traces": {"receivers": ["otlp"], "exporters": ["file"]}}},
        }
        path = workspace.directory / "collector.yaml"
        path.write_text(json.dumps(config))
        process = Process(workspace, [os.environ["COLLECTOR_BIN"], f"--config=file:{path}"])
        process.wait_until("the collector", self.file.exists)

    def spans(self) -> list[Span]:
        """All spans so far."""
        whole_lines = self.file.read_text().split("\n")[:-1]
        return [span for line in whole_lines for span in spans_of(json.loads(line))]

    def child(self, parent: str, name: str, attributes: dict[str, str] | None = None) -> Span:
        """Waits for a span with this parent and name, and at least these attributes."""

        def children() -> list[Span]:
            return [span for span in self.spans() if span.parent == parent]

        def matches() -> list[Span]:
            wanted = (attributes or {}).items()
            return [span for span in children() if span.name == name and wanted <= span.attributes.items()]

        return wait_until(f"the span {name} with {attributes}", matches, log=lambda: str(children()))[0]


class Cluster:
    """Three nodes and a router, which begin no traces of their own."""

    def __init__(self, workspace: Workspace, collector: Collector) -> None:
        nodes = [Node(workspace.directory / f"node-{number}") for number in range(3)]
        router = Node(workspace.directory / "router")
        self.url = f"http://127.0.0.1:{router.port}"
        token = workspace.directory / "token"
        token.write_text(SECRET)
        command = [
            BINARY,
            "server",
            f"--admin-token-file={token}",
            f"--auth-keys={ACCOUNT}:{KEY}:{SECRET}",
            "--cluster-partitions=3",
            "--topics-allowed-networks=127.0.0.0/8",
            f"--traces-endpoint={collector.grpc_url}",
            "--traces-sample-ratio=0",
        ]
        for node in nodes:
            Process(workspace, command + node.flags(nodes), OTEL_RESOURCE_ATTRIBUTES="service.name=node")
        process = Process(
            workspace,
            [*command, *router.flags(nodes), "--roles=router"],
            OTEL_RESOURCE_ATTRIBUTES="service.name=overridden",
            OTEL_SERVICE_NAME="router",
        )
        process.wait_until("a ready router", router.is_ready)

    def start_worker(self, workspace: Workspace, queue: str, url: str) -> Process:
        """Runs `hikyaku worker --url`."""
        command = [BINARY, "worker", queue, f"--endpoint-url={self.url}", f"--url={url}"]
        return Process(workspace, command, AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET, AWS_REGION=REGION)


class Consumer(Process):
    """Runs consumer.py."""

    def __init__(self, workspace: Workspace, collector: Collector) -> None:
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        script = Path(__file__).resolve().with_name("consumer.py")
        super().__init__(workspace, [sys.executable, "-Bu", str(script), str(port), collector.http_url])
        self.wait_for("listening")
