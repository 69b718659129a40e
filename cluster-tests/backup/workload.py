"""Clients of a standard queue, a FIFO queue and a topic, and the record of what a backup must and must not contain."""

import contextlib
import itertools
import math
import secrets
import threading
import time
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from client import REGION, Client, ResponseError
from servers import TENANT, Cluster, Command, Store, retry_until

STANDARD, FIFO, SUBSCRIBED = QUEUES = "orders", "steps.fifo", "copies"
TOPIC = f"arn:aws:sns:{REGION}:{TENANT}:events"
MARKER = "marker-c41d7e90b2"
ATTRIBUTES = {"note": {"DataType": "String", "StringValue": MARKER}}
BODY_BYTES = 1024
FILLER = secrets.token_urlsafe(1 << 20)
OBJECT_BYTES = 4 << 20
THREADS = 8
GROUPS_PER_SENDER = 5
# How long a drain waits for a missing message, which may be an undelivered publish.
PATIENCE_SECONDS = 20


def body(label: str, size: int = BODY_BYTES) -> str:
    start = zlib.crc32(label.encode()) % (1 << 20)
    return f"{label} {MARKER} {FILLER[start : start + size]}"[:size]


def label_of(message: Any) -> str:
    return str(message["Body"].partition(" ")[0])


def in_parallel(count: int, work: Callable[[int], object]) -> None:
    with ThreadPoolExecutor(count) as pool:
        list(pool.map(work, range(count)))


class Workload:
    """A message's label is QUEUE/GROUP/NUMBER. Each group has one sender, whose numbers increase."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.numbers = itertools.count()
        self.lock = threading.Lock()
        self.attempted: set[str] = set()
        self.acknowledged: set[str] = set()
        self.maybe_deleted: set[str] = set()
        self.deleted: set[str] = set()
        self.acknowledged_before: set[str] = set()
        self.deleted_before: set[str] = set()
        # The scheduled time and the latency of each send of `load`, in seconds.
        self.latencies: list[tuple[float, float]] = []
        client = cluster.client()
        self.urls = {}
        for queue in QUEUES:
            fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"} if queue == FIFO else {}
            created = client.sqs("CreateQueue", QueueName=queue, Attributes={"VisibilityTimeout": "43200"} | fifo)
            self.urls[queue] = created["QueueUrl"]
        client.sns("CreateTopic", {"Name": "events"})
        raw = {"Attributes.entry.1.key": "RawMessageDelivery", "Attributes.entry.1.value": "true"}
        endpoint = f"arn:aws:sqs:{REGION}:{TENANT}:{SUBSCRIBED}"
        client.sns("Subscribe", {"TopicArn": TOPIC, "Protocol": "sqs", "Endpoint": endpoint} | raw)

    def send(self, client: Client, queue: str, sender: str, count: int) -> None:
        with self.lock:
            numbers = list(itertools.islice(self.numbers, count))
            labels = [f"{queue}/{sender}-{number % GROUPS_PER_SENDER}/{number}" for number in numbers]
            self.attempted.update(labels)
        if queue == SUBSCRIBED:
            members = {"TopicArn": TOPIC}
            for number, label in enumerate(labels, 1):
                entry = f"PublishBatchRequestEntries.member.{number}"
                members |= {f"{entry}.Id": str(number), f"{entry}.Message": body(label)}
                attribute = {"Name": "note", "Value.DataType": "String", "Value.StringValue": MARKER}
                members |= {f"{entry}.MessageAttributes.entry.1.{name}": it for name, it in attribute.items()}
            if (response := client.sns("PublishBatch", members)).count("<MessageId>") != count:
                raise ResponseError(500, response)
        else:
            entries: list[dict[str, Any]] = [
                {"MessageBody": body(label), "MessageAttributes": ATTRIBUTES} for label in labels
            ]
            if queue == FIFO:
                entries = [it | {"MessageGroupId": label.split("/")[1]} for it, label in zip(entries, labels)]
            client.batch("SendMessageBatch", self.urls[queue], entries)
        with self.lock:
            self.acknowledged.update(labels)

    def consume(self, client: Client, queue: str) -> None:
        if messages := client.receive(self.urls[queue]):
            with self.lock:
                self.maybe_deleted.update(map(label_of, messages))
            client.delete(self.urls[queue], messages)
            with self.lock:
                self.deleted.update(map(label_of, messages))

    def fill(self, messages: int) -> None:
        """Leaves a backlog of at least this size, after deleting a tenth as many, and with some messages in flight."""
        rounds = math.ceil(messages / (10 * len(QUEUES) * THREADS))

        def work(thread: int) -> None:
            client = self.cluster.client()
            for number, queue in itertools.product(range(rounds), QUEUES):
                self.send(client, queue, f"fill{thread}", 10)
                if number % 10 == 5:
                    self.send(client, queue, f"fill{thread}", 10)
                    self.consume(client, queue)

        in_parallel(THREADS, work)
        for url in self.urls.values():
            assert self.cluster.client().receive(url, WaitTimeSeconds=20)

    @contextlib.contextmanager
    def load(self, sends_per_second: float) -> Iterator[None]:
        """Sends single messages on a fixed schedule, and deletes half as many. Server errors are expected."""
        end = math.inf
        senders = 4 * len(QUEUES)

        def repeat(per_second: float, action: Callable[[Client, float], None]) -> None:
            client = self.cluster.client()
            for due in itertools.count(time.monotonic() + secrets.randbelow(100) / 100 / per_second, 1 / per_second):
                time.sleep(max(0, due - time.monotonic()))
                # What is overdue is still sent, so that a stall at the end shows in the latencies.
                if due > end:
                    return
                try:
                    action(client, due)
                except (ConnectionError, ResponseError) as error:
                    if isinstance(error, ResponseError) and error.status < 500:
                        raise
                    client = self.cluster.client()

        def sender(number: int) -> None:
            def send(client: Client, due: float) -> None:
                self.send(client, QUEUES[number % len(QUEUES)], f"load{number}", 1)
                self.latencies.append((due, time.monotonic() - due))

            repeat(sends_per_second / senders, send)

        def consumer(queue: str) -> None:
            repeat(sends_per_second / 20 / len(QUEUES), lambda client, _: self.consume(client, queue))

        with ThreadPoolExecutor(senders + len(QUEUES)) as pool:
            threads = [pool.submit(sender, it) for it in range(senders)] + [pool.submit(consumer, it) for it in QUEUES]
            try:
                yield
            finally:
                end = time.monotonic()
        for thread in threads:
            thread.result()

    def back_up_and_kill_a_leader(self, store: Store, prefix: str, *flags: str) -> Command:
        """Takes a backup under load. Half-way, it kills the node that the command uses, which leads a queue."""
        location = store.location(prefix)
        with self.load(sends_per_second=40):
            sent = len(self.latencies)
            retry_until("the load", lambda: len(self.latencies) > sent + 20)
            # The three queues are on the first three partitions.
            leader = self.cluster.leader_of(2)
            self.cluster.nodes.sort(key=lambda node: node is not leader)
            with self.lock:
                self.acknowledged_before, self.deleted_before = set(self.acknowledged), set(self.deleted)
            size = (len(self.acknowledged_before) - len(self.deleted_before)) * BODY_BYTES
            # The object that crosses the middle may be the last one of a small backup.
            half = max(size / 4, size / 2 - OBJECT_BYTES)
            backup = self.cluster.command("backup", "create", location, *flags)
            retry_until(
                "half of the backup",
                lambda: not backup.is_running() or sum(store.objects(prefix).values()) >= half,
                seconds=3600,
            )
            assert backup.is_running(), f"the backup ended before the kill: {backup.log()}"
            self.cluster.processes[leader].stop()
            return backup.succeed()

    def check_restored(self, cluster: Cluster) -> int:
        """Drains the queues, compares them with the record, and returns the number of messages."""
        required = self.acknowledged_before - self.maybe_deleted
        assert required and self.deleted_before
        labels = [label for queue in QUEUES for label in drain(cluster, queue, required)]
        counts = Counter(labels)
        for problem, wrong in {
            "are missing": required - counts.keys(),
            "were deleted before the backup": self.deleted_before & counts.keys(),
            "were never sent": counts.keys() - self.attempted,
            "are duplicated": {label for label in required if counts[label] > 1},
        }.items():
            assert not wrong, f"{len(wrong)} messages {problem}, such as {sorted(wrong)[:5]}"
        latest: dict[str, int] = {}
        for queue, group, number in (label.split("/") for label in labels):
            if queue == FIFO:
                assert int(number) > latest.get(group, -1), f"in group {group}, {number} follows {latest[group]}"
                latest[group] = int(number)
        return len(labels)


def drain(cluster: Cluster, queue: str, required: set[str]) -> list[str]:
    """Receives and deletes every message, checks its content, and returns the labels in the order of delivery."""
    url = cluster.client().url(queue)
    missing = {label for label in required if label.startswith(f"{queue}/")}
    labels: list[str] = []

    def work(_: int) -> None:
        client = cluster.client()
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            if messages := client.receive(url):
                for message in messages:
                    assert message["Body"] == body(label_of(message)), message
                    assert message["MessageAttributes"]["note"]["StringValue"] == MARKER, message
                labels.extend(map(label_of, messages))
                missing.difference_update(map(label_of, messages))
                client.delete(url, messages)
                deadline = time.monotonic() + PATIENCE_SECONDS
            elif missing or depth(client, url):
                time.sleep(0.05)
            else:
                return

    in_parallel(THREADS, work)
    assert depth(cluster.client(), url) == 0, f"{queue} has messages that cannot be received"
    return labels


def depth(client: Client, url: str) -> int:
    names = [f"ApproximateNumberOfMessages{state}" for state in ("", "NotVisible", "Delayed")]
    return sum(map(int, client.sqs("GetQueueAttributes", QueueUrl=url, AttributeNames=names)["Attributes"].values()))
