// The queue attributes that can be edited, as in `crates/sqs/src/queue_attributes/table.rs`.

import {
  BACKOFF,
  DAY,
  DEBOUNCE,
  HOUR,
  JSON_DOCUMENT,
  RATE,
  REDRIVE,
  bytes,
  integer,
  oneOf,
  time,
} from "./setting_types.js";

/**
 * @typedef {object} Setting
 * @property {string} name in the API
 * @property {string} title
 * @property {string} hint
 * @property {import("./setting_types.js").SettingType} type
 * @property {boolean} [isOptional] whether an empty value turns it off
 * @property {"fifo" | "standard"} [only]
 * @property {string} [fifoDefault] what applies to a FIFO queue while it is not set
 * @property {string} [loss] what the user must confirm to lower it
 */

const SWITCH = oneOf({ false: "off", true: "on" });
const IN_FLIGHT = integer("message", 1, 120_000);

/** By section. @type {Record<string, Setting[]>} */
export const SETTINGS = {
  Messages: [
    {
      name: "VisibilityTimeout",
      title: "Visibility timeout",
      hint: "A received message is delivered again unless it is deleted within this time.",
      type: time(0, 12 * HOUR),
    },
    {
      name: "MessageRetentionPeriod",
      title: "Retention period",
      hint: "Older messages are deleted.",
      type: time(60, 14 * DAY),
      loss: "Permanently delete older messages now",
    },
    {
      name: "DelaySeconds",
      title: "Delivery delay",
      hint: "A new message stays hidden for this time.",
      type: time(0, 900),
    },
    {
      name: "Hikyaku.MaximumDelaySeconds",
      title: "Long delays",
      hint: "Senders can delay a message by up to this time, instead of 15 minutes.",
      type: time(1, 366 * DAY),
      isOptional: true,
    },
    {
      name: "ReceiveMessageWaitTimeSeconds",
      title: "Receive wait time",
      hint: "How long a receive waits for a message by default.",
      type: time(0, 20),
    },
    {
      name: "MaximumMessageSize",
      title: "Maximum message size",
      hint: "Larger messages are rejected.",
      type: bytes(2 ** 10, 2 ** 20),
    },
    {
      name: "Hikyaku.MaximumBatchSize",
      title: "Large batches",
      hint: "The most messages in a batch or a receive, instead of ten.",
      type: integer("message", 10, 1_000),
      isOptional: true,
    },
    {
      name: "Hikyaku.Priorities",
      title: "Priorities",
      hint: "Messages with a higher Hikyaku.Priority attribute are delivered first.",
      type: SWITCH,
      only: "standard",
    },
  ],
  "Flow control": [
    {
      name: "Hikyaku.MaxInFlight",
      title: "In-flight limit",
      hint: "The most messages that consumers hold at once.",
      type: IN_FLIGHT,
      isOptional: true,
    },
    {
      name: "Hikyaku.MaxInFlightPerGroup",
      title: "In-flight limit per group",
      hint: "The most messages of one group that consumers hold at once.",
      type: IN_FLIGHT,
      isOptional: true,
      only: "standard",
    },
    {
      name: "Hikyaku.Rate",
      title: "Rate limit",
      hint: "Limits the deliveries of the queue.",
      type: RATE,
      isOptional: true,
    },
    {
      name: "Hikyaku.RatePerGroup",
      title: "Rate limit per group",
      hint: "Limits the deliveries of each message group.",
      type: RATE,
      isOptional: true,
    },
    {
      name: "Hikyaku.Spread",
      title: "Fixed partition count",
      hint: "Without it, the cluster chooses the number of partitions.",
      type: integer("partition", 1, 32),
      isOptional: true,
      only: "standard",
    },
    {
      name: "FifoThroughputLimit",
      title: "Throughput quota",
      hint: "Not enforced. A quota per message group requires that deduplication scope.",
      type: oneOf({ perQueue: "per queue", perMessageGroupId: "per message group" }),
      only: "fifo",
    },
  ],
  "Failures and recovery": [
    {
      name: "RedrivePolicy",
      title: "Dead-letter queue",
      hint: "Takes the messages that exceed the maximum receive count.",
      type: REDRIVE,
      isOptional: true,
    },
    {
      name: "Hikyaku.Backoff",
      title: "Retry backoff",
      hint: "The wait before a redelivery doubles with each receive.",
      type: BACKOFF,
      isOptional: true,
    },
    {
      name: "Hikyaku.OnExpiry",
      title: "Message expiry",
      hint: "What happens to a message after the time in its Hikyaku.TtlSeconds attribute.",
      type: oneOf({ Drop: "drop", DeadLetter: "move to the dead-letter queue" }),
      isOptional: true,
    },
    {
      name: "Hikyaku.HistorySeconds",
      title: "Replay history",
      hint: "Keeps messages for a replay, even after their deletion. It counts as stored bytes.",
      type: time(1, 366 * DAY),
      isOptional: true,
      loss: "Permanently delete the history that no longer fits",
    },
  ],
  Duplicates: [
    {
      name: "Hikyaku.DeduplicationSeconds",
      title: "Deduplication window",
      hint: "A send that repeats a deduplication ID within this time adds no message.",
      type: time(1, DAY),
      isOptional: true,
      fifoDefault: "300",
    },
    {
      name: "Hikyaku.DebounceSeconds",
      title: "Debouncing",
      hint: "Only the last of a series of messages with one deduplication ID is delivered.",
      type: DEBOUNCE,
      isOptional: true,
      only: "standard",
    },
    {
      name: "ContentBasedDeduplication",
      title: "Content-based deduplication",
      hint: "A message without a deduplication ID gets the hash of its body.",
      type: SWITCH,
      only: "fifo",
    },
    {
      name: "DeduplicationScope",
      title: "Deduplication scope",
      hint: "Where a deduplication ID must be unique.",
      type: oneOf({ queue: "queue", messageGroup: "message group" }),
      only: "fifo",
    },
  ],
  Access: [
    {
      name: "Policy",
      title: "Access policy",
      hint: "Allows or denies actions on this queue, also for other tenants and topics.",
      type: JSON_DOCUMENT,
      isOptional: true,
    },
    {
      name: "RedriveAllowPolicy",
      title: "Dead-letter source policy",
      hint: "Restricts the queues that may use this one as their dead-letter queue.",
      type: JSON_DOCUMENT,
      isOptional: true,
    },
  ],
};
