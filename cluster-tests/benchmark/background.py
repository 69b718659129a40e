"""The traffic beside a measured load: light tenants and idle long polls. A failed call fails the run."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from itertools import cycle
from threading import Event

from conditions import IDLE_POLLS, LIGHT_TENANTS, Production
from signed import Connection

LIGHT_PERIOD_SECONDS = 1
POLL_SECONDS = 20


def run_light_tenant(cluster: Production, number: int, stop: Event) -> None:
    """Sends, receives and deletes one message in each period. The tenants take turns."""
    tenant, queue = cluster.light_queues[number]
    due = time.monotonic() + LIGHT_PERIOD_SECONDS * number / LIGHT_TENANTS
    with closing(cluster.connection(number)) as connection:
        while not stop.wait(due - time.monotonic()):
            connection.call(tenant.sqs("SendMessage", QueueUrl=queue, MessageBody="x" * 1024))
            for message in connection.call(tenant.sqs("ReceiveMessage", QueueUrl=queue)).get("Messages", []):
                connection.call(tenant.sqs("DeleteMessage", QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"]))
            due += LIGHT_PERIOD_SECONDS


def poll_request(cluster: Production, number: int, seconds: int) -> bytes:
    owner, queue = cluster.idle_queues[number * len(cluster.idle_queues) // IDLE_POLLS]
    return owner.sqs("ReceiveMessage", QueueUrl=queue, WaitTimeSeconds=seconds)


def begin_polls(stack: ExitStack, cluster: Production) -> list[Connection]:
    """The first polls end one after another, so that even a short measurement sees the usual rate of renewals."""
    connections = []
    for number in range(IDLE_POLLS):
        connection = stack.enter_context(closing(cluster.connection(number)))
        connections.append(connection)
        connection.begin(poll_request(cluster, number, 1 + number * POLL_SECONDS // IDLE_POLLS))
    return connections


def renew_polls(cluster: Production, connections: list[Connection], stop: Event) -> None:
    for number, connection in cycle(enumerate(connections)):
        connection.finish(retry_seconds=0)
        if stop.is_set():
            return
        connection.begin(poll_request(cluster, number, POLL_SECONDS))


@contextmanager
def background_traffic(cluster: Production, light_tenants: int = LIGHT_TENANTS) -> Iterator[None]:
    stop = Event()
    with ExitStack() as stack:
        polls = begin_polls(stack, cluster) if cluster.idle_queues else []
        pool = stack.enter_context(ThreadPoolExecutor(LIGHT_TENANTS + 1))
        stack.callback(stop.set)
        active = min(light_tenants, len(cluster.light_queues))
        numbers = [index * LIGHT_TENANTS // active for index in range(active)]
        tasks = [pool.submit(run_light_tenant, cluster, number, stop) for number in numbers]
        tasks.append(pool.submit(renew_polls, cluster, polls, stop))
        yield
    for task in tasks:
        task.result()
