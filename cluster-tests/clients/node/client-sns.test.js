// @aws-sdk/client-sns against a running server, and AWS's sns-validator against the server's signatures.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { on, once } from "node:events";
import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { promisify } from "node:util";
import { NotFoundException, SNS } from "@aws-sdk/client-sns";
import { SQS } from "@aws-sdk/client-sqs";
import MessageValidator from "sns-validator";

const endpoint = process.env.HIKYAKU_ENDPOINT;
const sns = new SNS({ endpoint, maxAttempts: 1 });
const sqs = new SQS({ endpoint, maxAttempts: 1 });

const TEXT = '"飛脚" <&> a+b/c\n';

async function freshTopic(Attributes, suffix = "") {
  return (await sns.createTopic({ Name: `node-${randomUUID()}${suffix}`, Attributes })).TopicArn;
}

// Subscribes a new queue of the topic's kind, and returns its URL.
async function subscribedQueue(TopicArn, Attributes) {
  const isFifo = TopicArn.endsWith(".fifo");
  const { QueueUrl } = await sqs.createQueue({
    QueueName: `node-${randomUUID()}${isFifo ? ".fifo" : ""}`,
    Attributes: isFifo ? { FifoQueue: "true" } : undefined,
  });
  const queue = await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ["QueueArn"] });
  await sns.subscribe({ TopicArn, Protocol: "sqs", Endpoint: queue.Attributes.QueueArn, Attributes });
  return QueueUrl;
}

// Under `dev`, a publish returns once its messages are in the queues.
async function receive(QueueUrl) {
  const request = { QueueUrl, MaxNumberOfMessages: 10, WaitTimeSeconds: 10, MessageAttributeNames: ["All"] };
  return (await sqs.receiveMessage(request)).Messages ?? [];
}

// Listens on a free loopback port until the test ends, and returns HOST:PORT.
async function listen(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `127.0.0.1:${server.address().port}`;
}

// The validator accepts only HTTPS, so it fetches SigningCertURL through a proxy that terminates TLS.
async function validator(t) {
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=proxy";
  const flags = [...request.split(" "), "-addext", "subjectAltName=IP:127.0.0.1"];
  const pem = execFileSync("openssl", flags, { stdio: "pipe" });
  https.globalAgent.options.ca = pem;
  const forward = ({ url }, response) =>
    http.get(endpoint + url, (origin) => origin.pipe(response.writeHead(origin.statusCode)));
  const proxy = await listen(t, https.createServer({ key: pem, cert: pem }, forward));
  const aws = new MessageValidator(/^127\.0\.0\.1:\d+$/);
  return async (message) => {
    const { origin, pathname } = new URL(message.SigningCertURL);
    assert.equal(origin, endpoint);
    await promisify(aws.validate).call(aws, { ...message, SigningCertURL: `https://${proxy}${pathname}` });
    return message;
  };
}

test("a filter selects the entries of a batch for raw delivery", async () => {
  const TopicArn = await freshTopic();
  const FilterPolicy = JSON.stringify({ weight: [{ numeric: [">", 5] }] });
  const queue = await subscribedQueue(TopicArn, { FilterPolicy, RawMessageDelivery: "true" });
  const PublishBatchRequestEntries = ["3", "7"].map((Id) => ({
    Id,
    Message: TEXT + Id,
    MessageAttributes: { weight: { DataType: "Number", StringValue: Id } },
  }));
  const { Successful, Failed } = await sns.publishBatch({ TopicArn, PublishBatchRequestEntries });
  assert.deepEqual([Successful.map(({ Id }) => Id), Failed], [["3", "7"], []]);
  const received = (await receive(queue)).map((it) => [it.Body, it.MessageAttributes.weight.StringValue]);
  assert.deepEqual(received, [[`${TEXT}7`, "7"]]);
});

test("a FIFO topic keeps the order and drops duplicates", async () => {
  const TopicArn = await freshTopic({ FifoTopic: "true", ContentBasedDeduplication: "true" }, ".fifo");
  const queue = await subscribedQueue(TopicArn, { RawMessageDelivery: "true" });
  for (const Message of ["1", "2", "1", "3"]) {
    const { SequenceNumber } = await sns.publish({ TopicArn, Message, MessageGroupId: "g" });
    assert.match(SequenceNumber, /^\d{20}$/);
  }
  assert.deepEqual((await receive(queue)).map(({ Body }) => Body), ["1", "2", "3"]);
});

test("a deleted topic is a NotFoundException", async () => {
  const TopicArn = await freshTopic();
  await sns.deleteTopic({ TopicArn });
  await assert.rejects(sns.publish({ TopicArn, Message: "m" }), NotFoundException);
});

for (const SignatureVersion of ["1", "2"]) {
  test(`an envelope has a valid signature of version ${SignatureVersion}`, async (t) => {
    const validate = await validator(t);
    const TopicArn = await freshTopic({ SignatureVersion });
    const queue = await subscribedQueue(TopicArn);
    for (const Subject of [undefined, "From Edo"]) {
      const { MessageId } = await sns.publish({ TopicArn, Message: TEXT, Subject });
      const envelope = await validate(JSON.parse((await receive(queue))[0].Body));
      assert.deepEqual(
        [envelope.SignatureVersion, envelope.MessageId, envelope.Subject, envelope.Message],
        [SignatureVersion, MessageId, Subject, TEXT],
      );
      await assert.rejects(validate({ ...envelope, Message: "altered" }), /signature is invalid/);
    }
  });
}

test("a webhook validates its confirmation and its notification", async (t) => {
  const validate = await validator(t);
  const webhook = http.createServer();
  const requests = on(webhook, "request");
  const next = async () => {
    const [request, response] = (await requests.next()).value;
    const body = await text(request);
    response.end();
    return validate(JSON.parse(body));
  };
  const TopicArn = await freshTopic();
  await sns.subscribe({ TopicArn, Protocol: "http", Endpoint: `http://${await listen(t, webhook)}/` });
  await sns.confirmSubscription({ TopicArn, Token: (await next()).Token });
  const [notification] = await Promise.all([next(), sns.publish({ TopicArn, Message: TEXT })]);
  assert.equal(notification.Message, TEXT);
});
