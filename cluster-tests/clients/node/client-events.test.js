// @aws-sdk/client-eventbridge and @aws-sdk/client-scheduler against a running server.

import assert from "node:assert/strict";
import { test } from "node:test";
import { EventBridge, InvalidEventPatternException } from "@aws-sdk/client-eventbridge";
import { ConflictException, ResourceNotFoundException, Scheduler } from "@aws-sdk/client-scheduler";
import { SQS } from "@aws-sdk/client-sqs";

const options = { endpoint: process.env.HIKYAKU_ENDPOINT, maxAttempts: 1 };
const [events, scheduler, sqs] = [EventBridge, Scheduler, SQS].map((Client) => new Client(options));

const TEXT = '"飛脚" <&> a+b/c\n';
const FUTURE = new Date("2150-01-02T03:04:05Z");

async function createQueue(QueueName) {
  const { QueueUrl } = await sqs.createQueue({ QueueName });
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ["QueueArn"] });
  return { QueueUrl, Arn: Attributes.QueueArn };
}

async function bodies(QueueUrl) {
  const { Messages = [] } = await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10, WaitTimeSeconds: 20 });
  return Messages.map((message) => message.Body);
}

test("a schedule fires once an update makes it due", async () => {
  const { QueueUrl, Arn } = await createQueue("reminders");
  const Name = "reminder";
  const Target = { Arn, RoleArn: "arn:aws:iam::000000000000:role/unused", Input: TEXT };
  const schedule = { Name, Target, ScheduleExpression: "rate(1 day)", FlexibleTimeWindow: { Mode: "OFF" } };
  const { ScheduleArn } = await scheduler.createSchedule({ ...schedule, StartDate: FUTURE });
  await assert.rejects(scheduler.createSchedule(schedule), ConflictException);
  assert.deepEqual((await scheduler.getSchedule({ Name })).StartDate, FUTURE);
  assert.equal((await scheduler.listSchedules({ NamePrefix: Name })).Schedules[0].Arn, ScheduleArn);
  await scheduler.updateSchedule({ ...schedule, StartDate: new Date() });
  assert.deepEqual(await bodies(QueueUrl), [TEXT]);
  await scheduler.deleteSchedule({ Name });
  await assert.rejects(scheduler.getSchedule({ Name }), ResourceNotFoundException);
});

test("an ARN in the path and repeated keys in the query are signed", async () => {
  const Tags = ["team", "cost center/a+b", "kept"].map((Key) => ({ Key, Value: "7" }));
  const { ScheduleGroupArn: ResourceArn } = await scheduler.createScheduleGroup({ Name: "tagged", Tags });
  await scheduler.untagResource({ ResourceArn, TagKeys: [Tags[0].Key, Tags[1].Key] });
  assert.deepEqual((await scheduler.listTagsForResource({ ResourceArn })).Tags, [Tags[2]]);
});

test("a rule selects the entries of a request", async () => {
  const { QueueUrl, Arn } = await createQueue("orders");
  const [EventBusName, Name] = ["shop", "paid"];
  await events.createEventBus({ Name: EventBusName });
  assert.ok((await events.describeEventBus({ Name: EventBusName })).CreationTime instanceof Date);
  await assert.rejects(events.putRule({ EventBusName, Name, EventPattern: '{"a":1}' }), InvalidEventPatternException);
  await events.putRule({ EventBusName, Name, EventPattern: '{"detail-type":["paid"]}' });
  await events.putTargets({ EventBusName, Rule: Name, Targets: [{ Id: "queue", Arn }] });
  const entry = { EventBusName, Source: "shop", Detail: JSON.stringify({ note: TEXT }), Time: new Date(+FUTURE + 250) };
  const { Entries } = await events.putEvents({ Entries: ["placed", "paid"].map((DetailType) => ({ ...entry, DetailType })) });
  const received = (await bodies(QueueUrl)).map((body) => JSON.parse(body));
  assert.deepEqual(
    received.map(({ id, time, detail }) => [id, time, detail.note]),
    [[Entries[1].EventId, "2150-01-02T03:04:05Z", TEXT]],
  );
});
