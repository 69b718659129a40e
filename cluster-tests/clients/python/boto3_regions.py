"""The ARNs that `hikyaku dev` returns to a client of another region than the one that created the resources."""

import json
import os
import re
import subprocess
import tempfile

from boto3_dev_support import ACCOUNT, DevSuite, any_client
from boto3_support import fresh_name

# The server is configured for a third region, us-east-1.
WRITER = "ap-south-1"
READER = "eu-west-2"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/any"


def arn(service, name, region="elasticmq"):
    return f"arn:aws:{service}:{region}:{ACCOUNT}:{name}"


def policy(action, resource, source):
    statement = {"Effect": "Allow", "Principal": "*", "Action": action, "Resource": resource}
    return json.dumps({"Statement": [statement | {"Condition": {"ArnEquals": {"aws:SourceArn": source}}}]})


class Regions(DevSuite):
    def clients(self, service):
        return any_client(service, self.endpoint, WRITER), any_client(service, self.endpoint, READER)

    def assert_in_readers_region(self, response):
        self.assertEqual(set(re.findall(r"arn:aws:(?:sqs|sns|events|scheduler):([^:]*):", str(response))), {READER})

    def test_the_attributes_of_a_queue(self):
        writer, reader = self.clients("sqs")
        name = fresh_name()
        dead = fresh_name()
        allow = {"redrivePermission": "byQueue", "sourceQueueArns": [arn("sqs", name, WRITER)]}
        redrive = {"deadLetterTargetArn": arn("sqs", dead), "maxReceiveCount": 1}
        access = policy("sqs:SendMessage", arn("sqs", name, WRITER), arn("sns", "t"))
        for queue, written in [
            (dead, {"RedriveAllowPolicy": json.dumps(allow)}),
            (name, {"RedrivePolicy": json.dumps(redrive), "Policy": access}),
        ]:
            url = writer.create_queue(QueueName=queue, Attributes=written)["QueueUrl"]
            shown = reader.get_queue_attributes(QueueUrl=url, AttributeNames=list(written))["Attributes"]
            self.assert_in_readers_region(shown)
            for attributes in [shown, written]:
                self.assertEqual(reader.create_queue(QueueName=queue, Attributes=attributes)["QueueUrl"], url)
            reader.set_queue_attributes(QueueUrl=url, Attributes=shown)
        other = {"Policy": policy("sqs:SendMessage", arn("sqs", name), arn("sns", "other"))}
        self.refused("QueueAlreadyExists", 400, reader.create_queue, QueueName=name, Attributes=other)

    def test_dead_letters_and_move_tasks_of_queues_from_a_file(self):
        with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
            file.write('[dead]\n[jobs]\nDeadLetterQueue = "dead"\nMaxReceiveCount = 1\nVisibilityTimeout = 0\n')
            file.flush()
            command = [os.environ["HIKYAKU_BIN"], "apply", "--file", file.name, "--endpoint-url", self.endpoint]
            subprocess.run(command, check=True, capture_output=True, timeout=50)
        _, reader = self.clients("sqs")
        attributes = reader.get_queue_attributes(QueueUrl="jobs", AttributeNames=["All"])["Attributes"]
        self.assert_in_readers_region(attributes)
        body = json.dumps({"queue": arn("sqs", "jobs")})
        reader.send_message(QueueUrl="jobs", MessageBody=body)
        for _ in range(2):
            reader.receive_message(QueueUrl="jobs")
        dead = reader.receive_message(QueueUrl="dead", AttributeNames=["All"], VisibilityTimeout=0, WaitTimeSeconds=20)
        self.assertEqual(dead["Messages"][0]["Body"], body)
        self.assert_in_readers_region(dead["Messages"][0]["Attributes"])
        source = json.loads(attributes["RedrivePolicy"])["deadLetterTargetArn"]
        reader.start_message_move_task(SourceArn=source, DestinationArn=arn("sqs", "jobs"))
        self.assert_in_readers_region(reader.list_message_move_tasks(SourceArn=source))

    def test_topics_and_subscriptions(self):
        writer, reader = self.clients("sns")
        name = fresh_name()
        access = policy("sqs:SendMessage", arn("sqs", name), arn("sns", name, WRITER))
        url = self.sqs.create_queue(QueueName=name, Attributes={"Policy": access})["QueueUrl"]
        written = {"Policy": policy("sns:Publish", arn("sns", name, WRITER), arn("events", "rule/r"))}
        topic = writer.create_topic(Name=name, Attributes=written)["TopicArn"]
        filter_policy = json.dumps({"queue": [arn("sqs", name)]}, separators=(",", ":"))
        redrive = json.dumps({"deadLetterTargetArn": arn("sqs", "dead")})
        attributes = {"RedrivePolicy": redrive, "FilterPolicy": filter_policy, "RawMessageDelivery": "true"}
        writer.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn("sqs", name), Attributes=attributes)

        shown = reader.get_topic_attributes(TopicArn=topic)["Attributes"]
        [listed] = reader.list_subscriptions_by_topic(TopicArn=shown["TopicArn"])["Subscriptions"]
        described = reader.get_subscription_attributes(SubscriptionArn=listed["SubscriptionArn"])["Attributes"]
        self.assertEqual(described.pop("FilterPolicy"), filter_policy)
        self.assert_in_readers_region([shown, listed, described, reader.list_topics(), reader.list_subscriptions()])

        topic = reader.create_topic(Name=name, Attributes={"Policy": shown["Policy"]})["TopicArn"]
        attributes = {"RedrivePolicy": described["RedrivePolicy"]}
        repeated = reader.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=listed["Endpoint"], Attributes=attributes)
        self.assertEqual(repeated["SubscriptionArn"], listed["SubscriptionArn"])
        matching = {"queue": {"DataType": "String", "StringValue": arn("sqs", name)}}
        reader.publish(TopicArn=topic, Message=arn("sns", name), MessageAttributes=matching)
        [message] = self.sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"]
        self.assertEqual(message["Body"], arn("sns", name))

    def test_buses_rules_and_targets(self):
        writer, reader = self.clients("events")
        name = fresh_name()
        url = self.sqs.create_queue(QueueName=name)["QueueUrl"]
        dead_letters = {"DeadLetterConfig": {"Arn": arn("sqs", "dead")}}
        writer.create_event_bus(Name=name, **dead_letters)
        pattern = json.dumps({"resources": [arn("sqs", name)]})
        writer.put_rule(Name="r", EventBusName=name, EventPattern=pattern)
        payload = json.dumps(arn("sqs", name))
        target = {"Id": "t", "Arn": arn("sqs", name), "Input": payload, **dead_letters}
        writer.put_targets(Rule="r", EventBusName=name, Targets=[target])

        bus = reader.describe_event_bus(Name=name)
        rule = reader.describe_rule(Name="r", EventBusName=bus["Arn"])
        [target] = reader.list_targets_by_rule(Rule="r", EventBusName=bus["Arn"])["Targets"]
        self.assertEqual([rule.pop("EventPattern"), target.pop("Input")], [pattern, payload])
        self.assert_in_readers_region([bus, rule, target, reader.list_event_buses()])

        names = reader.list_rule_names_by_target(TargetArn=target["Arn"], EventBusName=name)["RuleNames"]
        self.assertEqual(names, ["r"])
        reader.put_targets(Rule="r", EventBusName=name, Targets=[target | {"Input": payload}])
        event = {"Source": "s", "DetailType": "d", "Detail": "{}", "Resources": [arn("sqs", name)]}
        reader.put_events(Entries=[event | {"EventBusName": bus["Arn"]}])
        [message] = self.sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"]
        self.assertEqual(message["Body"], payload)

    def test_schedules(self):
        writer, reader = self.clients("scheduler")
        target = {"Arn": arn("sqs", "jobs"), "RoleArn": ROLE, "DeadLetterConfig": {"Arn": arn("sqs", "dead")}}
        schedule = {"Name": "s", "ScheduleExpression": "at(2100-01-01T00:00:00)", "FlexibleTimeWindow": {"Mode": "OFF"}}
        writer.create_schedule(Target=target, **schedule)
        shown = reader.get_schedule(Name="s")
        self.assert_in_readers_region([shown, reader.list_schedules(), reader.list_schedule_groups()])
        self.assertEqual(reader.update_schedule(Target=shown["Target"], **schedule)["ScheduleArn"], shown["Arn"])
