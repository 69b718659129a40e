"""SQS calls, for the loads that `hikyaku bench` cannot generate, and metrics."""

import http.client
import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any

from clusters import NODES, Hikyaku
from processes import BenchmarkError

CONNECTIONS = 16

Call = Callable[[str, dict[str, Any]], dict[str, Any]]


@contextmanager
def connect(port: int) -> Iterator[Call]:
    """A persistent connection to a local port."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:

        def call(action: str, parameters: dict[str, Any]) -> dict[str, Any]:
            headers = {"content-type": "application/x-amz-json-1.0", "x-amz-target": f"AmazonSQS.{action}"}
            connection.request("POST", "/", json.dumps(parameters).encode(), headers)
            response = connection.getresponse()
            result = dict(json.loads(response.read() or "{}"))
            if response.status != 200 or result.get("Failed"):
                raise BenchmarkError(f"{action} returned status {response.status}: {result}")
            return result

        yield call


def in_parallel(cluster: Hikyaku, count: int, work: Callable[[Call, int], None]) -> None:
    """Runs `work` for each number below `count`, on persistent connections."""

    def share(first: int) -> None:
        with connect(cluster.router_port) as call:
            for number in range(first, count, CONNECTIONS):
                work(call, number)

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        list(pool.map(share, range(CONNECTIONS)))


def once(cluster: Hikyaku, action: str, parameters: dict[str, Any]) -> dict[str, Any]:
    return dict(json.loads(cluster.call(action, parameters) or "{}"))


def create(cluster: Hikyaku, name: str, attributes: dict[str, str]) -> str:
    parameters = {"QueueName": name, "Attributes": {"Hikyaku.Spread": "1", **attributes}}
    return str(once(cluster, "CreateQueue", parameters)["QueueUrl"])


def count(cluster: Hikyaku, url: str, attribute: str) -> int:
    response = once(cluster, "GetQueueAttributes", {"QueueUrl": url, "AttributeNames": [attribute]})
    return int(response["Attributes"][attribute])


def get(port: int, path: str) -> str | None:
    """The body of a successful response."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        try:
            connection.request("GET", path)
        except ConnectionRefusedError:
            return None
        response = connection.getresponse()
        return response.read().decode() if response.status == 200 else None


def applied_entries(cluster: Hikyaku) -> float:
    """The entries of all groups. Each node has a replica of each."""
    lines = [line for port in cluster.node_ports for line in (get(port, "/metrics") or "").splitlines()]
    return sum(float(line.split()[-1]) for line in lines if line.startswith("hikyaku_raft_applied_index")) / NODES


def gauge_mb(cluster: Hikyaku, name: str) -> float:
    """The largest value on any node."""
    lines = [line for port in cluster.node_ports for line in (get(port, "/metrics") or "").splitlines()]
    return max(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{"))) / 1e6
