"""boto3's EventBridge and Scheduler clients against a running server."""

import json
from datetime import datetime

import boto3
from boto3_support import ENDPOINT, Suite, attributes_of, fresh_name, fresh_queue, receive
from botocore.config import Config

ONCE = Config(retries={"total_max_attempts": 1})
events = boto3.client("events", endpoint_url=ENDPOINT, config=ONCE)
scheduler = boto3.client("scheduler", endpoint_url=ENDPOINT, config=ONCE)

TEXT = '"飛脚" <&> a+b/c\n'
TAGS = [{"Key": "cost center/a+b", "Value": "7"}, {"Key": "team", "Value": "mail"}]
FUTURE = datetime.fromisoformat("2150-01-02T03:04:05+00:00")


def arn_of(url):
    return attributes_of(url, "QueueArn")["QueueArn"]


def bodies(url):
    return [message["Body"] for message in receive(url, WaitTimeSeconds=20)]


def definition(url, expression, text=TEXT, **members):
    target = {"Arn": arn_of(url), "RoleArn": "arn:aws:iam::000000000000:role/unused", "Input": text}
    return {"ScheduleExpression": expression, "FlexibleTimeWindow": {"Mode": "OFF"}, "Target": target, **members}


def paged(client, action, query, **members):
    return list(client.get_paginator(action).paginate(PaginationConfig={"PageSize": 1}, **members).search(query))


class Schedules(Suite):
    def test_an_overdue_schedule_fires_and_is_deleted(self):
        name, url = fresh_name(), fresh_queue()
        members = definition(url, "at(2020-01-01T09:00:00)", TEXT + "<aws.scheduler.scheduled-time>")
        scheduler.create_schedule(
            Name=name, ScheduleExpressionTimezone="Asia/Tokyo", ActionAfterCompletion="DELETE", **members
        )
        self.assertEqual(bodies(url), [TEXT + "2020-01-01T00:00:00Z"])
        self.assertRaises(scheduler.exceptions.ResourceNotFoundException, scheduler.get_schedule, Name=name)

    def test_schedules_are_updated_listed_and_deleted(self):
        group = fresh_name()
        scheduler.create_schedule_group(Name=group)
        members = definition(fresh_queue(), "cron(0 9 ? * TUE *)", GroupName=group, StartDate=FUTURE)
        for name in "abc":
            scheduler.create_schedule(Name=name, **members)
        scheduler.update_schedule(Name="a", State="DISABLED", **members)
        scheduler.delete_schedule(Name="b", GroupName=group)
        found = scheduler.get_schedule(Name="a", GroupName=group)
        self.assertEqual((found["StartDate"], found["Target"]["Input"]), (FUTURE, TEXT))
        listed = paged(scheduler, "list_schedules", "Schedules[].[Name, State]", GroupName=group)
        self.assertEqual(listed, [["a", "DISABLED"], ["c", "ENABLED"]])
        self.refused("ConflictException", 409, scheduler.create_schedule, Name="a", **members)
        members["ScheduleExpression"] = "daily"
        self.refused("ValidationException", 400, scheduler.update_schedule, Name="a", **members)

    def test_a_group_is_tagged_listed_and_deleted(self):
        name = fresh_name()
        arn = scheduler.create_schedule_group(Name=name)["ScheduleGroupArn"]
        scheduler.tag_resource(ResourceArn=arn, Tags=TAGS)
        scheduler.untag_resource(ResourceArn=arn, TagKeys=[TAGS[0]["Key"], "absent"])
        self.assertEqual(scheduler.list_tags_for_resource(ResourceArn=arn)["Tags"], TAGS[1:])
        self.assertIn(arn, paged(scheduler, "list_schedule_groups", "ScheduleGroups[].Arn"))
        self.assertEqual(scheduler.get_schedule_group(Name=name)["State"], "ACTIVE")
        scheduler.delete_schedule_group(Name=name)
        self.refused("ResourceNotFoundException", 404, scheduler.get_schedule_group, Name=name)


class Buses(Suite):
    def test_a_rule_selects_the_entries_of_a_request(self):
        name, url = fresh_name(), fresh_queue()
        pattern = json.dumps({"detail": {"total": [{"numeric": [">", 100]}]}})
        events.put_rule(Name=name, EventPattern=pattern)
        events.put_targets(Rule=name, Targets=[{"Id": "queue", "Arn": arn_of(url)}])
        details = ['{"total": 5}', json.dumps({"total": 250, "note": TEXT}), "{"]
        entries = [{"Source": "shop", "DetailType": "order", "Detail": detail, "Time": FUTURE} for detail in details]
        response = events.put_events(Entries=entries)
        self.assertEqual((response["FailedEntryCount"], response["Entries"][2]["ErrorCode"]), (1, "MalformedDetail"))
        [body] = bodies(url)
        event = json.loads(body)
        self.assertEqual(event["id"], response["Entries"][1]["EventId"])
        self.assertEqual((event["time"], event["detail"]["note"]), ("2150-01-02T03:04:05Z", TEXT))
        self.assertTrue(events.test_event_pattern(EventPattern=pattern, Event=body)["Result"])
        self.assertRaises(
            events.exceptions.InvalidEventPatternException, events.put_rule, Name=name, EventPattern='{"a":1}'
        )

    def test_a_rule_is_changed_listed_and_deleted(self):
        name, queue = fresh_name(), arn_of(fresh_queue())
        arn = events.put_rule(Name=name, ScheduleExpression="rate(1 day)")["RuleArn"]
        targets = [{"Id": "a", "Arn": queue, "Input": "{}"}, {"Id": "b", "Arn": queue, "InputPath": "$.time"}]
        events.put_targets(Rule=name, Targets=targets)
        for change, state in (events.disable_rule, "DISABLED"), (events.enable_rule, "ENABLED"):
            change(Name=name)
            self.assertEqual(events.describe_rule(Name=name)["State"], state)
        self.assertIn(arn, paged(events, "list_rules", "Rules[].Arn"))
        self.assertEqual(paged(events, "list_targets_by_rule", "Targets", Rule=name), targets)
        self.assertEqual(events.list_rule_names_by_target(TargetArn=queue)["RuleNames"], [name])
        self.refused("ValidationException", 400, events.delete_rule, Name=name)
        events.remove_targets(Rule=name, Ids=["a", "b"])
        events.delete_rule(Name=name)
        self.assertRaises(events.exceptions.ResourceNotFoundException, events.describe_rule, Name=name)

    def test_a_bus_is_tagged_listed_and_deleted(self):
        name = fresh_name()
        arn = events.create_event_bus(Name=name)["EventBusArn"]
        events.update_event_bus(Name=name, Description="orders")
        events.tag_resource(ResourceARN=arn, Tags=TAGS)
        events.untag_resource(ResourceARN=arn, TagKeys=["team"])
        self.assertEqual(events.list_tags_for_resource(ResourceARN=arn)["Tags"], TAGS[:1])
        self.assertEqual(events.describe_event_bus(Name=name)["Description"], "orders")
        self.assertEqual([bus["Arn"] for bus in events.list_event_buses(NamePrefix=name)["EventBuses"]], [arn])
        events.delete_event_bus(Name=name)
        self.refused("ResourceNotFoundException", 400, events.describe_event_bus, Name=name)
