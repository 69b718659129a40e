// What an operator does to a queue, each with a dialog that asks first.

import { run } from "./api.js";
import { attributeFields } from "./attribute_fields.js";
import { commandLine } from "./command_line.js";
import { ask, field, input, note } from "./dialog.js";
import { element } from "./dom.js";
import { counted } from "./format.js";
import { QUEUE_ATTRIBUTES } from "./ranges.js";

/**
 * @param {string} tenant
 * @returns {Promise<string>} the name of the new queue; empty if there is none
 */
export async function createQueue(tenant) {
  const name = input({ required: true, maxlength: 80, pattern: "[A-Za-z0-9_\\-]+(\\.fifo)?" });
  const { min, max, default: value } = QUEUE_ATTRIBUTES.VisibilityTimeout;
  const timeout = input({ type: "number", min, max, value, required: true });
  const target = input({ placeholder: "none" });
  const range = QUEUE_ATTRIBUTES.RedrivePolicy.receives;
  const receives = input({ type: "number", ...range, value: 5, required: true });
  const isDone = await ask({
    title: "Create queue",
    content: [
      field("Name", name, "Letters, digits, - and _. The name of a FIFO queue ends with .fifo."),
      field(
        "Visibility timeout (seconds)",
        timeout,
        "A received message is delivered again unless it is deleted within this time.",
      ),
      field(
        "Dead-letter queue",
        target,
        "An existing queue for messages that exceed the maximum receive count.",
      ),
      field("Maximum receive count", receives),
    ],
    action: "Create",
    act: async () => {
      /** @type {Record<string, string>} */
      const attributes = { VisibilityTimeout: timeout.value };
      if (name.value.endsWith(".fifo")) attributes.FifoQueue = "true";
      if (target.value) {
        const deadLetterTargetArn = await arnOf(tenant, target.value);
        attributes.RedrivePolicy = JSON.stringify({
          deadLetterTargetArn,
          maxReceiveCount: receives.valueAsNumber,
        });
      }
      await run(tenant, "CreateQueue", { QueueName: name.value, Attributes: attributes });
    },
  });
  return isDone ? name.value : "";
}

/**
 * @param {string} tenant
 * @param {string} queue
 * @returns {Promise<string>}
 */
export async function arnOf(tenant, queue) {
  const answer = await run(tenant, "GetQueueAttributes", {
    QueueUrl: queue,
    AttributeNames: ["QueueArn"],
  });
  return answer.Attributes.QueueArn;
}

/**
 * @param {string} tenant
 * @param {string} queue
 * @param {Record<string, string>} settings the queue's attributes
 */
export function sendMessage(tenant, queue, settings) {
  const isFifo = queue.endsWith(".fifo");
  const acceptsId =
    isFifo || "Hikyaku.DeduplicationSeconds" in settings || "Hikyaku.DebounceSeconds" in settings;
  const idHint = isFifo ? "Optional with content-based deduplication." : "Optional.";
  const body = element("textarea", { rows: 8, required: true, spellcheck: "false" });
  const group = input({ required: isFifo });
  const deduplication = input();
  const delay = input({ type: "number", min: 0, max: QUEUE_ATTRIBUTES.DelaySeconds.max });
  const attributes = attributeFields();
  return ask({
    title: `Send a message to ${queue}`,
    content: [
      field("Body", body),
      element(
        "div",
        { class: "field-row" },
        field("Message group", group),
        acceptsId ? field("Deduplication ID", deduplication, idHint) : null,
        isFifo ? null : field("Delay (seconds)", delay),
      ),
      attributes.element,
    ],
    action: "Send",
    command: () =>
      commandLine(tenant, "send", [queue, body.value], {
        group: group.value,
        deduplication: deduplication.value,
        delay: delay.value,
        attribute: attributes.asFlags(),
      }),
    act: async () => {
      const sent = await run(tenant, "SendMessage", {
        QueueUrl: queue,
        MessageBody: body.value,
        MessageGroupId: group.value || undefined,
        MessageDeduplicationId: deduplication.value || undefined,
        DelaySeconds: delay.value ? delay.valueAsNumber : undefined,
        MessageAttributes: attributes.read(),
      });
      note(`Message ${sent.MessageId} sent.`);
    },
  });
}

/**
 * @param {string} tenant
 * @param {string} queue
 * @param {number} messages
 */
export async function purgeQueue(tenant, queue, messages) {
  const isDone = await ask({
    title: `Purge ${queue}`,
    content: [
      element(
        "p",
        {},
        "This deletes ",
        element("strong", {}, counted(messages, "message")),
        ", including those in flight, and any history. It cannot be undone.",
      ),
    ],
    action: `Delete ${counted(messages, "message")}`,
    dangerous: true,
    typed: queue,
    command: () => commandLine(tenant, "queue purge", [queue], { yes: true }),
    act: () => run(tenant, "PurgeQueue", { QueueUrl: queue }),
  });
  if (isDone) note(`Queue ${queue} purged.`);
  return isDone;
}

/**
 * @param {string} tenant
 * @param {string} queue
 * @param {number} messages
 */
export async function deleteQueue(tenant, queue, messages) {
  const isDone = await ask({
    title: `Delete ${queue}`,
    content: [
      element(
        "p",
        {},
        "This deletes the queue and its ",
        element("strong", {}, counted(messages, "message")),
        ". It cannot be undone.",
      ),
    ],
    action: "Delete queue",
    dangerous: true,
    typed: queue,
    command: () => commandLine(tenant, "queue delete", [queue], { yes: true }),
    act: () => run(tenant, "DeleteQueue", { QueueUrl: queue }),
  });
  if (isDone) note(`Queue ${queue} deleted.`);
  return isDone;
}

/**
 * Begins to move dead letters away.
 *
 * @param {string} tenant
 * @param {string} queue
 * @param {string[]} sources the queues whose dead letters it takes
 * @param {number} messages
 */
export function redrive(tenant, queue, sources, messages) {
  const target = input({
    placeholder: "the source queue of each message",
    list: "redrive-targets",
  });
  const targets = element(
    "datalist",
    { id: "redrive-targets" },
    ...sources.map((value) => element("option", { value })),
  );
  const rate = input({ type: "number", min: 1, max: 500, placeholder: "unlimited" });
  return ask({
    title: `Redrive ${queue}`,
    content: [
      element(
        "p",
        {},
        `${counted(messages, "message")} will be moved. Their receive counts are reset.`,
      ),
      field(
        "Destination queue",
        target,
        sources.length
          ? `Source queues: ${sources.join(", ")}.`
          : "No queue uses this one as its dead-letter queue.",
      ),
      targets,
      field("Rate limit (messages per second)", rate),
    ],
    action: "Start redrive",
    command: () =>
      commandLine(tenant, "queue redrive", [queue], { to: target.value, rate: rate.value }),
    act: async () => {
      const [source, destination] = await Promise.all([
        arnOf(tenant, queue),
        target.value ? arnOf(tenant, target.value) : undefined,
      ]);
      await run(tenant, "StartMessageMoveTask", {
        SourceArn: source,
        DestinationArn: destination,
        MaxNumberOfMessagesPerSecond: rate.value ? rate.valueAsNumber : undefined,
      });
    },
  });
}
