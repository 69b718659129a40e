// Forwards its argument, or as a Lambda handler each message, to a queue and a topic; see python/pod_suite.py.

import { fileURLToPath } from "node:url";
import { PublishCommand, SNSClient } from "@aws-sdk/client-sns";
import { GetQueueUrlCommand, SQSClient, SendMessageCommand } from "@aws-sdk/client-sqs";

const sqs = new SQSClient();
const sns = new SNSClient();

async function forward(body) {
  const { QueueUrl } = await sqs.send(new GetQueueUrlCommand({ QueueName: process.env.OUTPUT_QUEUE }));
  await sqs.send(new SendMessageCommand({ QueueUrl, MessageBody: body }));
  await sns.send(new PublishCommand({ TopicArn: process.env.OUTPUT_TOPIC, Message: body }));
}

export async function handler(event) {
  const batchItemFailures = [];
  for (const { body, messageId } of event.Records) {
    if (body === "throw") throw new Error("thrown");
    if (body === "fail") batchItemFailures.push({ itemIdentifier: messageId });
    else await forward(body);
  }
  return { batchItemFailures };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await forward(process.argv[2]);
