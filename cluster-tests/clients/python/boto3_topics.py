"""boto3's SNS client against a running server. Under `dev`, a publish returns once its messages are in the queues."""

import json

import boto3
from boto3_support import ENDPOINT, Suite, attributes_of, fresh_fifo_queue, fresh_name, fresh_queue, receive
from botocore.config import Config

sns = boto3.client("sns", endpoint_url=ENDPOINT, config=Config(retries={"total_max_attempts": 1}))

TEXT = '"飛脚" <&> a+b/c\r\n'


def fresh_topic(suffix="", **attributes):
    return sns.create_topic(Name=fresh_name(suffix), Attributes=attributes)["TopicArn"]


def subscribe(topic, url, **attributes):
    queue = attributes_of(url, "QueueArn")["QueueArn"]
    return sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue, Attributes=attributes)["SubscriptionArn"]


def bodies(url):
    return [message["Body"] for message in receive(url, WaitTimeSeconds=10)]


class Topics(Suite):
    def test_a_topic_is_listed_with_its_tags_and_subscriptions(self):
        tags = [{"Key": "team", "Value": "mail"}]
        topic = sns.create_topic(Name=fresh_name(), Tags=tags)["TopicArn"]
        subscription = subscribe(topic, fresh_queue())
        self.assertIn({"TopicArn": topic}, sns.list_topics()["Topics"])
        self.assertEqual(sns.list_tags_for_resource(ResourceArn=topic)["Tags"], tags)
        listed = sns.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"]
        self.assertEqual([each["SubscriptionArn"] for each in listed], [subscription])
        sns.unsubscribe(SubscriptionArn=subscription)
        self.assertEqual(sns.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"], [])

    def test_the_error_for_a_bad_condition_names_its_place_and_form(self):
        statement = {"Effect": "Allow", "Principal": "*", "Resource": "*"}
        condition = {"DateLessThan": {"aws:CurrentTime": "2026-01-31T12:00:00+0000"}}
        for action, code, call in [
            ("sqs:SendMessage", "InvalidAttributeValue", fresh_queue),
            ("sns:Publish", "InvalidParameter", fresh_topic),
        ]:
            valid = {**statement, "Action": action}
            policy = json.dumps({"Statement": [valid, {**valid, "Condition": condition}]})
            error = str(self.refused(code, 400, call, Policy=policy))
            self.assertIn("in statement 2 at DateLessThan.aws:CurrentTime: expected a time such as", error)

    def test_one_publish_is_delivered_raw_and_in_an_envelope(self):
        topic, raw, wrapped = fresh_topic(), fresh_queue(), fresh_queue()
        subscribe(topic, raw, RawMessageDelivery="true")
        subscribe(topic, wrapped)
        attributes = {"b": {"DataType": "Binary", "BinaryValue": b"\x00\x01\xff"}}
        published = sns.publish(TopicArn=topic, Message=TEXT, MessageAttributes=attributes)
        [message] = receive(raw, WaitTimeSeconds=10, MessageAttributeNames=["All"])
        self.assertEqual((message["Body"], message["MessageAttributes"]), (TEXT, attributes))
        [envelope] = map(json.loads, bodies(wrapped))
        self.assertEqual((envelope["MessageId"], envelope["Message"]), (published["MessageId"], TEXT))
        self.assertEqual(envelope["MessageAttributes"], {"b": {"Type": "Binary", "Value": "AAH/"}})

    def test_a_body_filter_selects_the_entries_of_a_batch(self):
        topic, url = fresh_topic(), fresh_queue()
        policy = json.dumps({"to": {"city": [{"prefix": "Osa"}]}})
        subscribe(topic, url, RawMessageDelivery="true", FilterPolicyScope="MessageBody", FilterPolicy=policy)
        entries = [{"Id": city, "Message": json.dumps({"to": {"city": city}})} for city in ("Edo", "Osaka")]
        response = sns.publish_batch(TopicArn=topic, PublishBatchRequestEntries=entries)
        self.assertEqual(([each["Id"] for each in response["Successful"]], response["Failed"]), (["Edo", "Osaka"], []))
        self.assertEqual(bodies(url), [entries[1]["Message"]])

    def test_a_fifo_topic_keeps_the_order_and_drops_duplicates(self):
        topic, url = fresh_topic(".fifo", FifoTopic="true"), fresh_fifo_queue()
        subscribe(topic, url, RawMessageDelivery="true")
        for text in "1213":
            sns.publish(TopicArn=topic, Message=text, MessageGroupId="g", MessageDeduplicationId=text)
        self.assertEqual(bodies(url), ["1", "2", "3"])

    def test_errors_have_their_types(self):
        topic = fresh_topic()
        error = self.refused("InvalidParameter", 400, sns.publish, TopicArn=topic, Message="")
        self.assertIsInstance(error, sns.exceptions.InvalidParameterException)
        sns.delete_topic(TopicArn=topic)
        error = self.refused("NotFound", 404, sns.publish, TopicArn=topic, Message="m")
        self.assertIsInstance(error, sns.exceptions.NotFoundException)
