"""One trace leads from an instrumented producer, this process, through a queue, topic or bus to each consumer."""

import os
import re
import unittest
from collections.abc import Callable
from typing import Any

import boto3
from botocore.config import Config
from harness import Workspace, wait_until
from opentelemetry import trace
from opentelemetry.instrumentation.boto3sqs import Boto3SQSInstrumentor
from opentelemetry.instrumentation.botocore import BotocoreInstrumentor
from servers import ACCOUNT, KEY, REGION, SECRET, Cluster, Collector, Consumer, Span
from telemetry import export_spans

BODY = "a private body"
SNS = {"messaging.system": "aws.sns", "hikyaku.tenant": ACCOUNT}
EVENTBRIDGE = {"messaging.system": "aws.eventbridge", "hikyaku.tenant": ACCOUNT}


class Traces(unittest.TestCase):
    """The tests share the servers. Each has its own consumer, and resources with its own name."""

    collector: Collector
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        workspace = cls.enterClassContext(Workspace("traces"))
        cls.collector = Collector(workspace)
        cls.cluster = Cluster(workspace, cls.collector)
        os.environ["NO_PROXY"] = os.environ["no_proxy"] = "127.0.0.1"
        export_spans("producer", cls.collector.http_url)
        BotocoreInstrumentor().instrument()

    def setUp(self) -> None:
        self.workspace = self.enterContext(Workspace("traces"))
        self.consumer = Consumer(self.workspace, self.collector)
        self.name = self.id().rpartition(".")[2]
        self.sqs = self.client("sqs")
        self.sns = self.client("sns")
        self.events = self.client("events")
        self.topic = self.sns.create_topic(Name=self.name)["TopicArn"]
        self.queue_url = self.sqs.create_queue(QueueName=self.name)["QueueUrl"]
        self.queue = f"arn:aws:sqs:{REGION}:{ACCOUNT}:{self.name}"

    def tearDown(self) -> None:
        exported = str([span for span in self.collector.spans() if span.service in {"router", "node"}])
        subscriptions = self.sns.list_subscriptions_by_topic(TopicArn=self.topic)["Subscriptions"]
        ids = [subscription["SubscriptionArn"].rpartition(":")[2] for subscription in subscriptions]
        for secret in (BODY, SECRET, "token=", *ids):
            self.assertNotIn(secret, exported)

    def client(self, service: str) -> Any:
        keys = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET}
        return boto3.client(service, REGION, endpoint_url=self.cluster.url, config=Config(proxies={}), **keys)

    def produce(self, name: str, call: Callable[[], object]) -> Span:
        """Makes a call in a new trace, and returns the span with this name that the instrumentation gave it."""
        with trace.get_tracer(__name__).start_as_current_span("checkout") as checkout:
            call()
        return self.collector.child(f"{checkout.get_span_context().span_id:016x}", name)

    def publish(self) -> Span:
        return self.produce(f"{self.name} send", lambda: self.sns.publish(TopicArn=self.topic, Message=BODY))

    def put_event(self, target: str) -> Span:
        self.events.create_event_bus(Name=self.name)
        self.events.put_rule(Name="all", EventBusName=self.name, EventPattern='{"source": ["shop"]}')
        self.events.put_targets(Rule="all", EventBusName=self.name, Targets=[{"Id": "1", "Arn": target}])
        entry = {"EventBusName": self.name, "Source": "shop", "DetailType": BODY, "Detail": "{}"}
        return self.produce("EventBridge.PutEvents", lambda: self.events.put_events(Entries=[entry]))

    def subscribe_queue(self, **attributes: str) -> None:
        self.sns.subscribe(TopicArn=self.topic, Protocol="sqs", Endpoint=self.queue, Attributes=attributes)

    def subscribe_consumer(self, **attributes: str) -> None:
        url = f"{self.consumer.url}/hook?token=private"
        self.sns.subscribe(TopicArn=self.topic, Protocol="http", Endpoint=url, Attributes=attributes)
        self.consumer.wait_for('"Token"')
        [token] = set(re.findall(r'"Token" : "(.*?)"', self.consumer.log()))
        self.sns.confirm_subscription(TopicArn=self.topic, Token=token)

    def assert_worker_continues(self, producer: Span) -> None:
        self.cluster.start_worker(self.workspace, self.name, f"{self.consumer.url}/jobs")
        handler = self.collector.child(producer.id, "POST /jobs")
        self.assertEqual((handler.service, handler.trace), ("consumer", producer.trace))

    def assert_queue_gets(self, producer: Span, system: dict[str, str]) -> None:
        names = {"messaging.destination.name": self.name, "hikyaku.queue": self.name}
        delivery = self.collector.child(producer.id, "deliver to queue", system | names)
        self.assertEqual((delivery.service, delivery.trace), ("node", producer.trace))

    def assert_endpoint_continues(self, producer: Span) -> None:
        delivery = self.collector.child(producer.id, "deliver to endpoint", SNS | {"http.response.status_code": "200"})
        handler = self.collector.child(delivery.id, "POST /hook")
        self.assertEqual((handler.service, handler.trace), ("consumer", producer.trace))

    def test_router_and_leader(self) -> None:
        self.subscribe_queue()
        request = self.collector.child(self.publish().id, "Publish", SNS)
        self.assertEqual(request.service, "router")
        attempt = self.collector.child(request.id, "call leader")
        self.assertEqual(self.collector.child(attempt.id, "answer as leader").service, "node")

    def test_queue_to_worker(self) -> None:
        send = self.produce("SQS.SendMessage", lambda: self.sqs.send_message(QueueUrl=self.queue_url, MessageBody=BODY))
        self.collector.child(send.id, "SendMessage", {"messaging.system": "aws_sqs"})
        self.assert_worker_continues(send)

    def test_topic_to_worker(self) -> None:
        self.subscribe_queue()
        producer = self.publish()
        self.assert_queue_gets(producer, SNS)
        self.assert_worker_continues(producer)

    def test_batch_to_worker(self) -> None:
        self.subscribe_queue(RawMessageDelivery="true")
        entries = [{"Id": str(number), "Message": BODY} for number in range(3)]
        producer = self.produce(
            f"{self.name} send",
            lambda: self.sns.publish_batch(TopicArn=self.topic, PublishBatchRequestEntries=entries),
        )
        self.collector.child(producer.id, "PublishBatch", SNS | {"messaging.batch.message_count": "3"})
        for message in self.receive(len(entries)):
            self.collector.child(producer.id, "deliver to queue", {"messaging.message.id": message})
        self.assert_worker_continues(producer)

    def receive(self, count: int) -> set[str]:
        """The ids of so many messages, which stay visible."""
        ids: set[str] = set()

        def has_all() -> bool:
            response = self.sqs.receive_message(QueueUrl=self.queue_url, MaxNumberOfMessages=10, VisibilityTimeout=0)
            ids.update(message["MessageId"] for message in response.get("Messages", []))
            return len(ids) == count

        wait_until(f"{count} messages", has_all)
        return ids

    def test_topic_to_polling_consumer(self) -> None:
        self.subscribe_queue(RawMessageDelivery="true")
        producer = self.publish()
        Boto3SQSInstrumentor().instrument()
        self.addCleanup(Boto3SQSInstrumentor().uninstrument)
        sqs = self.client("sqs")
        [message] = sqs.receive_message(QueueUrl=self.queue_url, WaitTimeSeconds=20)["Messages"]
        sqs.delete_message(QueueUrl=self.queue_url, ReceiptHandle=message["ReceiptHandle"])
        links = wait_until("a link", lambda: [span for span in self.collector.spans() if producer.id in span.linked])
        self.assertEqual([span.name for span in links], [f"{self.name} process"])

    def test_topic_to_endpoint(self) -> None:
        self.subscribe_consumer()
        self.assert_endpoint_continues(self.publish())

    def test_topic_to_raw_endpoint(self) -> None:
        self.subscribe_consumer(RawMessageDelivery="true")
        self.assert_endpoint_continues(self.publish())

    def test_bus_to_worker(self) -> None:
        producer = self.put_event(self.queue)
        self.collector.child(producer.id, "events:PutEvents", EVENTBRIDGE)
        self.assert_queue_gets(producer, EVENTBRIDGE)
        self.assert_worker_continues(producer)

    def test_bus_through_topic(self) -> None:
        self.subscribe_queue()
        self.subscribe_consumer()
        producer = self.put_event(self.topic)
        self.assert_queue_gets(producer, EVENTBRIDGE)
        self.assert_endpoint_continues(producer)
        self.assert_worker_continues(producer)


if __name__ == "__main__":
    unittest.main(verbosity=2)
