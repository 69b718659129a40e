"""Queue options, archives and replays through boto3."""

import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path

from boto3_support import ENDPOINT, Suite, attributes_of, fresh_fifo_queue, fresh_queue, receive, send, sqs
from boto3_topics import fresh_topic, sns, subscribe

DELAYED = "ApproximateNumberOfMessagesDelayed"


def options(**values):
    return {f"Hikyaku.{name}": str(value) for name, value in values.items()}


def numbers(**values):
    return {name: {"DataType": "Number", "StringValue": value} for name, value in options(**values).items()}


def take(url, count, **rest):
    """Receives and deletes this many messages."""
    taken = []
    while len(taken) < count:
        messages = receive(url, WaitTimeSeconds=20, **rest)
        assert messages, f"only {taken} arrived"
        for message in messages:
            sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
        taken += messages
    return taken


def bodies(messages):
    return [message["Body"] for message in messages]


def run_example(name):
    """The output of the Python example on a page of the manual."""
    page = (Path(__file__).resolve().parents[3] / name).read_text()
    [example] = re.findall(r"^```python\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    environment = {**os.environ, "AWS_ENDPOINT_URL": ENDPOINT}
    return subprocess.check_output([sys.executable, "-c", example], env=environment, text=True, timeout=50)


class Options(Suite):
    def test_the_examples_of_the_manual(self):
        self.assertEqual(run_example("docs/flow-control.md"), "6\n")

    def test_the_example_of_queue_limits_runs(self):
        self.assertEqual(run_example("docs/queue-limits.md"), "OverLimit\n")
        self.assertEqual(run_example("docs/schedules.md"), "invoice 42 is due\n")
        self.assertEqual(run_example("docs/options.md"), "urgent\n")
        self.assertEqual(attributes_of(sqs.get_queue_url(QueueName="jobs")["QueueUrl"], DELAYED), {DELAYED: "1"})

    def test_higher_priorities_come_first_with_their_attribute(self):
        url = fresh_queue(**options(Priorities="true"))
        entries = [{"Id": it, "MessageBody": it, "MessageAttributes": numbers(Priority=it)} for it in "0231"]
        sqs.send_message_batch(QueueUrl=url, Entries=entries)
        received = receive(url, MessageAttributeNames=["All"])
        self.assertEqual([it["MessageAttributes"] for it in received], [numbers(Priority=it) for it in "3210"])

    def test_an_expired_message_is_a_dead_letter_with_its_reason(self):
        dead = fresh_queue()
        policy = {"deadLetterTargetArn": attributes_of(dead, "QueueArn")["QueueArn"], "maxReceiveCount": 3}
        url = fresh_queue(RedrivePolicy=json.dumps(policy), **options(OnExpiry="DeadLetter"))
        send(url, "stays")
        send(url, "expires", MessageAttributes=numbers(TtlSeconds=1))
        [letter] = take(dead, 1, MessageSystemAttributeNames=["Hikyaku.DeadLetterReason"])
        self.assertEqual((letter["Body"], letter["Attributes"]), ("expires", options(DeadLetterReason="Expired")))
        self.assertEqual(bodies(receive(url)), ["stays"])

    def test_messages_of_a_fifo_queue_have_delays_of_up_to_a_year(self):
        url = fresh_fifo_queue(ContentBasedDeduplication="true", **options(MaximumDelaySeconds=31622400))
        delays = {"year": 31622400, "second": 1, "now": 0}
        entries = [{"Id": it, "MessageBody": it, "MessageGroupId": "g", "DelaySeconds": delays[it]} for it in delays]
        sqs.send_message_batch(QueueUrl=url, Entries=entries)
        self.assertEqual(bodies(take(url, 2)), ["now", "second"])
        self.assertEqual(attributes_of(url, DELAYED), {DELAYED: "1"})

    def test_a_returned_message_waits_out_its_backoff(self):
        url = fresh_queue(**options(Backoff='{"minSeconds": 1, "maxSeconds": 1}'))
        send(url, "m")
        [message] = receive(url)
        returned = time.monotonic()
        sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)
        [again] = take(url, 1, MessageSystemAttributeNames=["ApproximateReceiveCount"])
        self.assertGreater(time.monotonic() - returned, 0.45)
        self.assertEqual(again["Attributes"], {"ApproximateReceiveCount": "2"})

    def test_a_deleted_message_is_replayed_from_the_history(self):
        url = fresh_queue(**options(HistorySeconds=3600))
        first = send(url, "m")["MessageId"]
        take(url, 1)
        replay = [os.environ["HIKYAKU_BIN"], "queue", "replay", url.rsplit("/", 1)[1], "--from", "start"]
        subprocess.run([*replay, "--admin", os.environ["ADMIN_ADDRESS"]], check=True, timeout=50)
        [copy] = take(url, 1, MessageSystemAttributeNames=["Hikyaku.ReplayOf"])
        self.assertEqual((copy["Body"], copy["Attributes"]), ("m", options(ReplayOf=first)))

    def test_a_bad_value_gets_an_error_that_names_it(self):
        url = fresh_queue(**options(Priorities="true", OnExpiry="Drop", MaximumDelaySeconds=1000))
        for name in options(Priorities=0, OnExpiry=0, MaximumDelaySeconds=0, Backoff=0, HistorySeconds=0):
            change = {"QueueUrl": url, "Attributes": {name: "bad"}}
            error = self.refused("InvalidAttributeValue", 400, sqs.set_queue_attributes, **change)
            self.assertIn(f"{name}. Reason: expected", str(error))
        for name, members in {
            "Hikyaku.Priority": {"MessageAttributes": numbers(Priority=4)},
            "Hikyaku.TtlSeconds": {"MessageAttributes": numbers(TtlSeconds=0)},
            "Hikyaku.MaximumDelaySeconds": {"DelaySeconds": 1001},
        }.items():
            self.assertIn(name, str(self.refused("InvalidParameterValue", 400, send, url=url, body="m", **members)))

    def test_a_new_subscriber_replays_the_archive_of_a_topic(self):
        archive = '{"MessageRetentionPeriod": "30"}'
        topic = fresh_topic(".fifo", FifoTopic="true", ContentBasedDeduplication="true", ArchivePolicy=archive)
        ids = [sns.publish(TopicArn=topic, Message=text, MessageGroupId="g")["MessageId"] for text in "12"]
        start = sns.get_topic_attributes(TopicArn=topic)["Attributes"]["BeginningArchiveTime"]
        url = fresh_fifo_queue()
        arn = subscribe(topic, url, ReplayPolicy=json.dumps({"PointType": "Timestamp", "StartingPoint": start}))
        ids.append(sns.publish(TopicArn=topic, Message="3", MessageGroupId="g")["MessageId"])
        envelopes = [json.loads(body) for body in bodies(take(url, 3))]
        self.assertEqual([it["MessageId"] for it in envelopes], ids)
        self.assertEqual([it.get("Replayed") for it in envelopes], ["true", "true", None])
        attributes = sns.get_subscription_attributes(SubscriptionArn=arn)["Attributes"]
        self.assertEqual(attributes["ReplayStatus"], "Completed")
        error = self.refused("InvalidState", 400, sns.delete_topic, TopicArn=topic)
        self.assertIsInstance(error, sns.exceptions.InvalidStateException)

    def test_messages_that_were_published_during_a_removed_replay_arrive(self):
        archive = '{"MessageRetentionPeriod": "1"}'
        topic = fresh_topic(".fifo", FifoTopic="true", ContentBasedDeduplication="true", ArchivePolicy=archive)
        sns.publish(TopicArn=topic, Message="archived", MessageGroupId="g")
        url = fresh_fifo_queue()
        policy = json.dumps({"PointType": "Timestamp", "StartingPoint": "2020-01-01T00:00:00Z"})
        arn = subscribe(topic, url, RawMessageDelivery="true", ReplayPolicy=policy)
        sns.publish(TopicArn=topic, Message="during", MessageGroupId="g")
        sns.set_subscription_attributes(SubscriptionArn=arn, AttributeName="ReplayPolicy", AttributeValue="{}")
        sns.publish(TopicArn=topic, Message="after", MessageGroupId="g")
        arrived = bodies(take(url, 1))
        while "after" not in arrived:
            arrived += bodies(take(url, 1))
        # The replay may have copied the archived message before it was removed.
        self.assertIn(arrived, (["during", "after"], ["archived", "during", "after"]))
