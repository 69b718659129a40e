// Sends and consumes with the JavaScript SDK, and prints a line of JSON for each call: client.js load | timeout ENDPOINT
//
// `load` has the SDK's default settings, so only the balancer can end a request to a lost host. It stops sending on SIGUSR2.
// `timeout` repeats one call with the manual's timeouts.
import { setTimeout as sleep } from "node:timers/promises";
import { SQS } from "@aws-sdk/client-sqs";
import { requestHandler } from "./manual.js";

// Enough that each of three nodes always has some requests.
const LOOPS = 9;
const SEND_PAUSE_MS = 100;

const [mode, endpoint] = process.argv.slice(2);
const credentials = { accessKeyId: "AKIDHIKYAKU", secretAccessKey: process.env.SECRET };
const settings = { endpoint, credentials, region: "us-east-1" };
let isSending = true;

// Reports a call, including its retries. Returns its output, or nothing if it failed.
async function call(loop, action, details = () => ({})) {
  const start = performance.now();
  const report = (fields) =>
    console.log(JSON.stringify({ loop, ms: performance.now() - start, ...fields }));
  try {
    const output = await action();
    report({ attempts: output.$metadata.attempts, ...details(output) });
    return output;
  } catch (error) {
    report({ error: error.name });
    await sleep(SEND_PAUSE_MS);
  }
}

async function send(sqs, QueueUrl, loop) {
  for (let number = 0; isSending; number++) {
    const sent = `${loop}-${number}`;
    await call(
      loop,
      () => sqs.sendMessage({ QueueUrl, MessageBody: sent }),
      () => ({ sent }),
    );
    await sleep(SEND_PAUSE_MS);
  }
}

async function consume(sqs, QueueUrl, loop) {
  const receive = () =>
    sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 20, MaxNumberOfMessages: 10 });
  const details = ({ Messages = [] }) => ({ received: Messages.map(({ Body }) => Body) });
  for (;;) {
    const { Messages = [] } = (await call(loop, receive, details)) ?? {};
    const Entries = Messages.map(({ ReceiptHandle }, index) => ({ Id: `${index}`, ReceiptHandle }));
    if (Entries.length > 0) await call(loop, () => sqs.deleteMessageBatch({ QueueUrl, Entries }));
  }
}

if (mode === "timeout") {
  const sqs = new SQS({ ...settings, requestHandler, maxAttempts: 1 });
  for (;;) {
    await call("timeout", () => sqs.listQueues({}));
    await sleep(SEND_PAUSE_MS);
  }
}

process.on("SIGUSR2", () => (isSending = false));
const sqs = new SQS(settings);
const { QueueUrl } = await sqs.createQueue({
  QueueName: "orders",
  Attributes: { VisibilityTimeout: "5" },
});
for (let number = 0; number < LOOPS; number++) {
  send(sqs, QueueUrl, `sender-${number}`);
  consume(sqs, QueueUrl, `consumer-${number}`);
}
