// The queue attributes that can be edited, with their wording. The server generates `ranges.js`.

import { QUEUE_ATTRIBUTES } from "./ranges.js";
import {
  backoff,
  bytes,
  debounce,
  integer,
  jsonDocument,
  oneOf,
  rate,
  redrive,
  time,
} from "./setting_types.js";

/**
 * @typedef {object} Wording
 * @property {string} title
 * @property {string} hint
 * @property {boolean} [isOptional] whether an empty value turns it off; by default, if it has no default
 * @property {string} [fifoDefault] what applies to a FIFO queue while it is not set
 * @property {string} [loss] what the user must confirm to lower it
 */
/** @typedef {ReturnType<typeof setting>} Setting */

/**
 * @template {keyof typeof QUEUE_ATTRIBUTES} Name
 * @param {Name} name
 * @param {(attribute: (typeof QUEUE_ATTRIBUTES)[Name]) => import("./setting_types.js").SettingType} typeOf
 * @param {Wording} wording
 */
function setting(name, typeOf, wording) {
  const attribute = QUEUE_ATTRIBUTES[name];
  const { fifo, standard, default: initial } = attribute;
  return { name, type: typeOf(attribute), fifo, standard, isOptional: !initial, ...wording };
}

const onOff = oneOf({ false: "off", true: "on" });

/** By section. @type {Record<string, Setting[]>} */
export const SETTINGS = {
  Messages: [
    setting("VisibilityTimeout", time, {
      title: "Visibility timeout",
      hint: "A received message is delivered again unless it is deleted within this time.",
    }),
    setting("MessageRetentionPeriod", time, {
      title: "Retention period",
      hint: "Older messages are deleted.",
      loss: "Permanently delete older messages now",
    }),
    setting("DelaySeconds", time, {
      title: "Delivery delay",
      hint: "A new message stays hidden for this time.",
    }),
    setting("Hikyaku.MaximumDelaySeconds", time, {
      title: "Long delays",
      hint: "Senders can delay a message by up to this time, instead of 15 minutes.",
    }),
    setting("ReceiveMessageWaitTimeSeconds", time, {
      title: "Receive wait time",
      hint: "How long a receive waits for a message by default.",
    }),
    setting("MaximumMessageSize", bytes, {
      title: "Maximum message size",
      hint: "Larger messages are rejected.",
    }),
    setting("Hikyaku.MaxMessages", integer("message"), {
      title: "Message limit",
      hint: "The queue rejects sends while it holds this many messages.",
    }),
    setting("Hikyaku.MaxBytes", bytes, {
      title: "Size limit",
      hint: "The queue rejects a send that would take its messages beyond this size.",
    }),
    setting("Hikyaku.MaximumBatchSize", integer("message"), {
      title: "Large batches",
      hint: "The most messages in a batch or a receive, instead of ten.",
    }),
    setting("Hikyaku.Priorities", onOff, {
      title: "Priorities",
      hint: "Messages with a higher Hikyaku.Priority attribute are delivered first.",
      isOptional: false,
    }),
  ],
  "Flow control": [
    setting("Hikyaku.MaxInFlight", integer("message"), {
      title: "In-flight limit",
      hint: "The most messages that consumers hold at once.",
    }),
    setting("Hikyaku.MaxInFlightPerGroup", integer("message"), {
      title: "In-flight limit per group",
      hint: "The most messages of one group that consumers hold at once.",
    }),
    setting("Hikyaku.Rate", rate, {
      title: "Rate limit",
      hint: "Limits the deliveries of the queue.",
    }),
    setting("Hikyaku.RatePerGroup", rate, {
      title: "Rate limit per group",
      hint: "Limits the deliveries of each message group.",
    }),
    setting("Hikyaku.Spread", integer("partition"), {
      title: "Fixed partition count",
      hint: "Without it, the cluster chooses the number of partitions.",
    }),
    setting(
      "FifoThroughputLimit",
      oneOf({ perQueue: "per queue", perMessageGroupId: "per message group" }),
      {
        title: "Throughput quota",
        hint: "Not enforced. A quota per message group requires that deduplication scope.",
      },
    ),
  ],
  "Failures and recovery": [
    setting("RedrivePolicy", redrive, {
      title: "Dead-letter queue",
      hint: "Takes the messages that exceed the maximum receive count.",
    }),
    setting("Hikyaku.Backoff", backoff, {
      title: "Retry backoff",
      hint: "The wait before a redelivery doubles with each receive.",
    }),
    setting(
      "Hikyaku.OnExpiry",
      oneOf({ Drop: "drop", DeadLetter: "move to the dead-letter queue" }),
      {
        title: "Message expiry",
        hint: "What happens to a message after the time in its Hikyaku.TtlSeconds attribute.",
      },
    ),
    setting("Hikyaku.HistorySeconds", time, {
      title: "Replay history",
      hint: "Keeps messages for a replay, even after their deletion. It counts as stored bytes.",
      loss: "Permanently delete the history that no longer fits",
    }),
  ],
  Duplicates: [
    setting("Hikyaku.DeduplicationSeconds", time, {
      title: "Deduplication window",
      hint: "A send that repeats a deduplication ID within this time adds no message.",
      fifoDefault: "300",
    }),
    setting("Hikyaku.DebounceSeconds", debounce, {
      title: "Debouncing",
      hint: "Only the last of a series of messages with one deduplication ID is delivered.",
    }),
    setting("ContentBasedDeduplication", onOff, {
      title: "Content-based deduplication",
      hint: "A message without a deduplication ID gets the hash of its body.",
    }),
    setting("DeduplicationScope", oneOf({ queue: "queue", messageGroup: "message group" }), {
      title: "Deduplication scope",
      hint: "Where a deduplication ID must be unique.",
    }),
  ],
  Access: [
    setting("Policy", jsonDocument, {
      title: "Access policy",
      hint: "Allows or denies actions on this queue, also for other tenants and topics.",
    }),
    setting("RedriveAllowPolicy", jsonDocument, {
      title: "Dead-letter source policy",
      hint: "Restricts the queues that may use this one as their dead-letter queue.",
    }),
  ],
};
