"""The soak's paced activities, which create objects under new names and check that their messages arrive.

A round is a generator. It runs up to its `yield`, and ends `LIVE_ROUNDS` rounds later, which keeps the number of
objects constant. Rounds take turns over the processes, and every call has its own connection.
"""

import http.client
import json
import socket
import struct
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing
from functools import partial
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any, ClassVar
from xml.etree import ElementTree

from harness import DEADLINE_SECONDS, Node, wait_until
from processes import BenchmarkError
from signed import Connection, Tenant

LIVE_ROUNDS = 8

Round = Callable[[Node, int], Iterator[None]]


def call(node: Node, request: bytes) -> bytes:
    with closing(Connection(node.port)) as connection:
        connection.begin(request)
        return connection.finish(retry_seconds=0)


def administer(node: Node, method: str, path: str, **members: str) -> Any:
    with closing(http.client.HTTPConnection("127.0.0.1", node.admin_port, timeout=DEADLINE_SECONDS)) as connection:
        body = json.dumps(members) if method == "POST" else None
        connection.request(method, path, body, {"content-type": "application/json"})
        response = connection.getresponse()
        assert response.status in (200, 201), f"{method} {path} returned status {response.status}: {response.read()!r}"
        return json.load(response)


def create_schedule(node: Node, tenant: Tenant, name: str, queue: str, **members: str) -> None:
    """Its ticks send its name."""
    target = {"Arn": tenant.arn("sqs", queue), "RoleArn": f"arn:aws:iam::{tenant.account}:role/unused", "Input": name}
    body = json.dumps({"FlexibleTimeWindow": {"Mode": "OFF"}, "Target": target, **members})
    call(node, tenant.post("scheduler", f"/schedules/{name}", "json", body))


class Webhook(BaseHTTPRequestHandler):
    """Keeps, by path and type, each confirmation and each notification whose text is the path."""

    posts: ClassVar[dict[tuple[str, str], dict[str, str]]] = {}

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["content-length"])))
        if message["Type"] != "Notification" or message["Message"] == self.path:
            self.posts[self.path, message["Type"]] = message
        self.send_response_only(204)
        self.end_headers()

    @classmethod
    def expect(cls, path: str, kind: str) -> dict[str, str]:
        wait_until(f"a {kind} at {path}", lambda: (path, kind) in cls.posts)
        return cls.posts.pop((path, kind))


class Activity(threading.Thread):
    """Starts a round in every period, and catches up after a delay."""

    def __init__(self, start_round: Round, period: float, nodes: Sequence[Node], seconds: int) -> None:
        super().__init__(name=start_round.__name__, daemon=True)
        self.start_round, self.period, self.nodes, self.seconds = start_round, period, nodes, seconds
        self.planned, self.done, self.failure = int(seconds / period), 0, ""

    def run(self) -> None:
        started = time.monotonic()
        live: deque[Iterator[None]] = deque()
        try:
            while self.done < self.planned and time.monotonic() < started + self.seconds:
                time.sleep(max(0, started + self.done * self.period - time.monotonic()))
                live.append(self.start_round(self.nodes[self.done % len(self.nodes)], self.done))
                next(live[-1])
                self.done += 1
                if len(live) > LIVE_ROUNDS:
                    next(live.popleft(), None)
            for unfinished in live:
                next(unfinished, None)
        except Exception:  # noqa: BLE001
            self.failure = traceback.format_exc()


class Churn:
    """A permanent tenant with permanent queues, and the rounds that use them."""

    def __init__(self, stack: ExitStack, nodes: Sequence[Node]) -> None:
        self.nodes, node = nodes, nodes[0]
        self.received: set[str] = set()
        webhook = stack.enter_context(ThreadingTCPServer(("127.0.0.1", 0), Webhook))
        webhook.daemon_threads = True
        webhook.socket.listen(socket.SOMAXCONN)
        threading.Thread(target=webhook.serve_forever, daemon=True).start()
        stack.callback(webhook.shutdown)
        self.webhook_url = f"http://127.0.0.1:{webhook.server_address[1]}"
        self.tenant = tenant = self.create_tenant(node, "permanent")
        for queue in ("dead", "events", "ticks", "copies", "empty"):
            call(node, tenant.sqs("CreateQueue", QueueName=queue))
        redrive = json.dumps({"deadLetterTargetArn": tenant.arn("sqs", "dead"), "maxReceiveCount": 1})
        call(node, tenant.sqs("CreateQueue", QueueName="failing", Attributes={"RedrivePolicy": redrive}))
        call(node, tenant.sns("CreateTopic", Name="webhooks"))
        call(node, tenant.events("PutRule", Name="all", EventPattern='{"source":["soak"]}'))
        target = {"Id": "queue", "Arn": tenant.arn("sqs", "events"), "InputPath": "$.detail"}
        call(node, tenant.events("PutTargets", Rule="all", Targets=[target]))

    def activities(self, seconds: int) -> list[Activity]:
        periods: dict[Round, float] = {self.tenants: 5, self.queues: 1, self.topics: 2, self.webhooks: 3}
        periods |= {self.schedules: 1, self.events: 0.5, self.dead_letters: 5, self.dropped_connections: 0.5}
        return [Activity(start_round, period, self.nodes, seconds) for start_round, period in periods.items()]

    def create_tenant(self, node: Node, name: str) -> Tenant:
        administer(node, "POST", "/v1/tenants", name=name)
        key = administer(node, "POST", f"/v1/tenants/{name}/keys")
        tenant = Tenant(key["tenant"], key["id"], key["secret"])
        # A new key may take a second to reach a process.
        for other in self.nodes:
            wait_until(f"the key of {name}", partial(call, other, tenant.sqs("ListQueues")), retry_on=(BenchmarkError,))
        return tenant

    def expect(self, node: Node, tenant: Tenant, queue: str, body: str) -> None:
        """Consumes a queue until this body has arrived, and remembers those of later rounds."""

        def consume() -> bool:
            response = call(node, tenant.sqs("ReceiveMessage", QueueUrl=queue, WaitTimeSeconds=20))
            for message in json.loads(response).get("Messages", []):
                self.received.add(message["Body"])
                call(node, tenant.sqs("DeleteMessage", QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"]))
            return body in self.received

        wait_until(f"the message {body} in the queue {queue}", lambda: body in self.received or consume())
        self.received.remove(body)

    def tenants(self, node: Node, number: int) -> Iterator[None]:
        """Each is deleted with its key, a recurring schedule, and a queue that has a message."""
        name = f"tenant-{number}"
        tenant = self.create_tenant(node, name)
        call(node, tenant.sqs("CreateQueue", QueueName="inbox"))
        create_schedule(node, tenant, name, "inbox", ScheduleExpression="rate(1 minute)")
        yield
        self.expect(node, tenant, "inbox", name)
        call(node, tenant.sqs("SendMessage", QueueUrl="inbox", MessageBody="abandoned"))
        administer(node, "DELETE", f"/v1/tenants/{name}")

    def queues(self, node: Node, number: int) -> Iterator[None]:
        """A third are FIFO queues, and half are deleted with their message."""
        fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"} if number % 3 == 0 else {}
        name = f"queue-{number}.fifo" if fifo else f"queue-{number}"
        call(node, self.tenant.sqs("CreateQueue", QueueName=name, Attributes=fifo))
        call(node, self.tenant.sqs("SendMessage", QueueUrl=name, MessageBody=name, MessageGroupId=name))
        yield
        if number % 2 == 0:
            self.expect(node, self.tenant, name, name)
        call(node, self.tenant.sqs("DeleteQueue", QueueUrl=name))

    def topics(self, node: Node, number: int) -> Iterator[None]:
        """Each is deleted with its subscription."""
        tenant, name = self.tenant, f"topic-{number}"
        topic, queue = tenant.arn("sns", name), tenant.arn("sqs", "copies")
        raw = {"Attributes.entry.1.key": "RawMessageDelivery", "Attributes.entry.1.value": "true"}
        call(node, tenant.sns("CreateTopic", Name=name))
        call(node, tenant.sns("Subscribe", TopicArn=topic, Protocol="sqs", Endpoint=queue, **raw))
        call(node, tenant.sns("Publish", TopicArn=topic, Message=name))
        yield
        self.expect(node, tenant, "copies", name)
        call(node, tenant.sns("DeleteTopic", TopicArn=topic))

    def webhooks(self, node: Node, number: int) -> Iterator[None]:
        """Subscriptions to a permanent topic, each of which also gets the messages of later rounds."""
        tenant, path, topic = self.tenant, f"/{number}", self.tenant.arn("sns", "webhooks")
        call(node, tenant.sns("Subscribe", TopicArn=topic, Protocol="http", Endpoint=self.webhook_url + path))
        token = Webhook.expect(path, "SubscriptionConfirmation")["Token"]
        confirmed = ElementTree.fromstring(call(node, tenant.sns("ConfirmSubscription", TopicArn=topic, Token=token)))
        call(node, tenant.sns("Publish", TopicArn=topic, Message=path))
        yield
        Webhook.expect(path, "Notification")
        call(node, tenant.sns("Unsubscribe", SubscriptionArn=confirmed.findtext(".//{*}SubscriptionArn", "")))

    def schedules(self, node: Node, number: int) -> Iterator[None]:
        """Each fires once, and then deletes itself."""
        name, due = f"schedule-{number}", time.strftime("at(%Y-%m-%dT%H:%M:%S)", time.gmtime(time.time() + 3))
        create_schedule(node, self.tenant, name, "ticks", ScheduleExpression=due, ActionAfterCompletion="DELETE")
        yield
        self.expect(node, self.tenant, "ticks", name)

    def events(self, node: Node, number: int) -> Iterator[None]:
        detail = f'{{"event":{number}}}'
        call(node, self.tenant.events("PutEvents", Entries=[{"Source": "soak", "DetailType": "new", "Detail": detail}]))
        yield
        self.expect(node, self.tenant, "events", detail)

    def dead_letters(self, node: Node, number: int) -> Iterator[None]:
        """A long poll waits for a delayed message, and the next receive moves it to the dead-letter queue."""
        tenant, body = self.tenant, f"dead-letter-{number}"
        call(node, tenant.sqs("SendMessage", QueueUrl="failing", MessageBody=body, DelaySeconds=1))
        call(node, tenant.sqs("ReceiveMessage", QueueUrl="failing", WaitTimeSeconds=20, VisibilityTimeout=0))
        call(node, tenant.sqs("ReceiveMessage", QueueUrl="failing", WaitTimeSeconds=1))
        yield
        self.expect(node, tenant, "dead", body)

    def dropped_connections(self, node: Node, number: int) -> Iterator[None]:
        """Closed within the headers, within the body and during a long poll; a third of them with a reset."""
        request = self.tenant.sqs("ReceiveMessage", QueueUrl="empty", WaitTimeSeconds=20)
        with ExitStack() as stack:
            for part in (request[:40], request[:-10], request):
                connection = stack.enter_context(closing(Connection(node.port)))
                connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", number % 3 == 0, 0))
                connection.begin(part)
            yield
