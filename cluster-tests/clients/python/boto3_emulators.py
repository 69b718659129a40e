"""SQS requests that were written for LocalStack or ElasticMQ. `hikyaku dev` serves them, and other servers reject them."""

import json
import urllib.error
import urllib.parse
import urllib.request
from xml.etree import ElementTree

import boto3
import boto3_support as keyed
from boto3_dev_support import ACCOUNT, ONCE, DevSuite, any_client
from boto3_support import fresh_name

PEEK_PATH = "/_aws/sqs/messages"
UNSUPPORTED = "AWS.SimpleQueueService.UnsupportedOperation"


def bodies(response):
    return sorted(message["Body"] for message in response.get("Messages", []))


class Peeks(DevSuite):
    def queue_with(self, *sent, **attributes):
        url = self.sqs.create_queue(QueueName=fresh_name(), Attributes=attributes)["QueueUrl"]
        for body in sent:
            self.sqs.send_message(QueueUrl=url, MessageBody=body)
        return url

    def get(self, path="", accept="*/*", **parameters):
        url = f"{self.endpoint}{PEEK_PATH}{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.urlopen(urllib.request.Request(url, headers={"Accept": accept})) as response:
            return response.read()

    def bodies_in_xml(self, path="", **parameters):
        return sorted(body.text for body in ElementTree.fromstring(self.get(path, **parameters)).iterfind(".//{*}Body"))

    def test_an_sdk_sees_all_messages_and_hides_none(self):
        sent = [f"{number:02}" for number in range(12)]
        url = self.queue_with(*sent, **{"Hikyaku.Spread": "2"})
        for suffix in ["", "/"]:
            peeked = any_client("sqs", self.endpoint + PEEK_PATH + suffix).receive_message(QueueUrl=url)
            self.assertEqual(bodies(peeked), sent)
        self.assertEqual({message["Attributes"]["ApproximateReceiveCount"] for message in peeked["Messages"]}, {"0"})
        handle = peeked["Messages"][0]["ReceiptHandle"]
        self.refused("ReceiptHandleIsInvalid", 404, self.sqs.delete_message, QueueUrl=url, ReceiptHandle=handle)
        counts = self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["ApproximateNumberOfMessages"])
        self.assertEqual(counts["Attributes"], {"ApproximateNumberOfMessages": "12"})

    def test_a_peek_locks_no_message_group(self):
        url = self.sqs.create_queue(QueueName=fresh_name(".fifo"), Attributes={"FifoQueue": "true"})["QueueUrl"]
        attributes = {"colour": {"DataType": "String", "StringValue": "red"}}
        for body in "ab":
            self.sqs.send_message(
                QueueUrl=url,
                MessageBody=body,
                MessageGroupId="g",
                MessageDeduplicationId=body,
                MessageAttributes=attributes,
            )
        peeked = any_client("sqs", self.endpoint + PEEK_PATH).receive_message(QueueUrl=url)
        self.assertEqual([message["Body"] for message in peeked["Messages"]], ["a", "b"])
        self.assertEqual(peeked["Messages"][0]["MessageAttributes"], attributes)
        [received] = self.sqs.receive_message(QueueUrl=url)["Messages"]
        self.assertEqual(received["MessageId"], peeked["Messages"][0]["MessageId"])

    def test_a_plain_get_names_its_queue_by_url_or_by_path(self):
        url = self.queue_with("a")
        name = url.rsplit("/", 1)[1]
        self.assertEqual(self.bodies_in_xml(QueueUrl=url), ["a"])
        self.assertEqual(self.bodies_in_xml(QueueUrl=url, Action="ReceiveMessage"), ["a"])
        self.assertEqual(self.bodies_in_xml(f"/eu-west-1/{ACCOUNT}/{name}"), ["a"])
        response = json.loads(self.get(accept="application/json", QueueUrl=url))
        [message] = response["ReceiveMessageResponse"]["ReceiveMessageResult"]["Message"]
        self.assertEqual(message["Body"], "a")
        self.assertIn({"Name": "ApproximateReceiveCount", "Value": "0"}, message["Attribute"])

    def test_a_get_without_an_existing_queue_fails(self):
        for parameters, code in [({}, b"MissingParameter"), ({"QueueUrl": "absent"}, b"NonExistentQueue")]:
            with self.assertRaises(urllib.error.HTTPError) as caught:
                self.get(**parameters)
            with caught.exception as response:
                self.assertIn(code, response.read())

    def test_hidden_messages_are_shown_on_request(self):
        url = self.queue_with("in flight", VisibilityTimeout="900")
        self.sqs.receive_message(QueueUrl=url)
        self.sqs.send_message(QueueUrl=url, MessageBody="delayed", DelaySeconds=900)
        self.assertEqual(self.bodies_in_xml(QueueUrl=url), [])
        self.assertEqual(self.bodies_in_xml(QueueUrl=url, ShowInvisible="true"), ["in flight"])
        self.assertEqual(self.bodies_in_xml(QueueUrl=url, ShowDelayed="True"), ["delayed"])

    def test_a_queue_over_the_limit_gives_an_error_instead_of_a_part(self):
        mebibyte = "x" * (1 << 20)
        url = self.queue_with(*[mebibyte] * 3)
        peek = any_client("sqs", self.endpoint + PEEK_PATH).receive_message
        self.assertEqual(len(peek(QueueUrl=url)["Messages"]), 3)
        for _ in range(30):
            self.sqs.send_message(QueueUrl=url, MessageBody=mebibyte)
        self.assertIn("32 MiB", str(self.refused(UNSUPPORTED, 400, peek, QueueUrl=url)))

    def test_a_server_with_access_keys_says_how_to_peek(self):
        url = keyed.fresh_queue()
        keyed.send(url, "a")
        peek = boto3.client("sqs", endpoint_url=keyed.ENDPOINT + PEEK_PATH, config=ONCE).receive_message
        self.assertIn("hikyaku peek", str(self.refused(UNSUPPORTED, 400, peek, QueueUrl=url)))
        self.assertEqual([message["Body"] for message in keyed.receive(url)], ["a"])


class RepeatedName(DevSuite):
    def test_the_name_may_be_among_the_attributes(self):
        name = fresh_name(".fifo")
        attributes = {"QueueName": name, "FifoQueue": "true", "VisibilityTimeout": "7"}
        url = self.sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]
        self.assertEqual(self.sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"], url)
        stored = self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
        self.assertEqual(stored["VisibilityTimeout"], "7")
        self.assertNotIn("QueueName", stored)

    def test_another_name_is_rejected(self):
        attributes = {"QueueName": "other"}
        self.refused("InvalidAttributeName", 400, self.sqs.create_queue, QueueName="one", Attributes=attributes)

    def test_a_server_with_access_keys_rejects_it_as_aws_does(self):
        attributes = {"QueueName": "one"}
        self.refused("InvalidAttributeName", 400, keyed.sqs.create_queue, QueueName="one", Attributes=attributes)
