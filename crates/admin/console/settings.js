// The attributes and tags of a queue.

import { may } from "./access.js";
import { run } from "./api.js";
import { ask, field } from "./dialog.js";
import { button, element } from "./dom.js";
import { duration, moment } from "./format.js";
import { readable } from "./json_text.js";

/** The caps and rates, each with its value in words. @type {Record<string, (value: string) => string>} */
const LIMITS = {
  "Hikyaku.MaxInFlight": (value) => `at most ${value} in flight`,
  "Hikyaku.MaxInFlightPerGroup": (value) => `at most ${value} in flight per group`,
  "Hikyaku.Rate": rateInWords,
  "Hikyaku.RatePerGroup": (value) => `${rateInWords(value)} for each group`,
};

/** The queue options, each with its value in words. @type {Record<string, (value: string) => string>} */
const OPTIONS = {
  "Hikyaku.Priorities": () => "priorities",
  "Hikyaku.OnExpiry": (value) =>
    `expired messages are ${value === "Drop" ? "dropped" : "dead-lettered"}`,
  "Hikyaku.MaximumDelaySeconds": (value) => `delays of up to ${duration(Number(value))}`,
  "Hikyaku.Backoff": (value) => {
    const { minSeconds, maxSeconds } = JSON.parse(value);
    return `backoff of ${duration(minSeconds)} to ${duration(maxSeconds)}`;
  },
  "Hikyaku.MaximumBatchSize": (value) => `batches of up to ${value}`,
  "Hikyaku.HistorySeconds": (value) => `history of ${duration(Number(value))}`,
  "Hikyaku.DeduplicationSeconds": (value) => `deduplication for ${duration(Number(value))}`,
  "Hikyaku.DebounceSeconds": (value) => {
    const [quiet, longest] = value.split(":");
    return `debouncing for ${duration(Number(quiet))} to ${duration(Number(longest))}`;
  },
  ...LIMITS,
};

/** Attributes that can be changed, as SQS names them. */
const CHANGEABLE = [
  "VisibilityTimeout",
  "MessageRetentionPeriod",
  "DelaySeconds",
  "ReceiveMessageWaitTimeSeconds",
  "MaximumMessageSize",
  "RedrivePolicy",
  "RedriveAllowPolicy",
  "Policy",
  "ContentBasedDeduplication",
  "DeduplicationScope",
  "FifoThroughputLimit",
  ...Object.keys(OPTIONS),
];

const IN_SECONDS = [
  "VisibilityTimeout",
  "MessageRetentionPeriod",
  "DelaySeconds",
  "ReceiveMessageWaitTimeSeconds",
  "Hikyaku.MaximumDelaySeconds",
  "Hikyaku.HistorySeconds",
  "Hikyaku.DeduplicationSeconds",
];

/** @param {string} value `COUNT/SECONDS[:BURST]` */
function rateInWords(value) {
  const [deliveries, seconds, burst] = value.split(/[/:]/);
  return `rate of ${deliveries} per ${seconds} s${burst ? ` with a burst of ${burst}` : ""}`;
}

/** @param {Record<string, string>} attributes */
export const hasLimit = (attributes) => Object.keys(LIMITS).some((name) => name in attributes);

/**
 * The options that the attributes of a queue turn on.
 *
 * @param {Record<string, string>} attributes
 */
export const optionsInWords = (attributes) =>
  Object.entries(OPTIONS)
    .filter(([name]) => attributes[name] && attributes[name] !== "false")
    .map(([name, inWords]) => inWords(attributes[name]));

/**
 * @param {string} tenant
 * @param {string} queue
 * @param {(attributes: Record<string, string>) => void} onChange gets the first attributes, and each change
 */
export function settingsList(tenant, queue, onChange) {
  const list = element("dl", { class: "settings" });
  /** What is shown: the list is left alone while it stays, so that nothing is lost that is selected. */
  let shown = "";

  /** @param {AbortSignal} [signal] */
  async function refresh(signal) {
    const [{ Attributes: attributes }, { Tags: tags }] = await Promise.all([
      run(tenant, "GetQueueAttributes", { QueueUrl: queue, AttributeNames: ["All"] }, signal),
      run(tenant, "ListQueueTags", { QueueUrl: queue }, signal),
    ]);
    // The numbers of messages are above, and move.
    const settings = Object.entries(attributes).filter(
      ([name]) => !name.startsWith("ApproximateNumber"),
    );
    const all = JSON.stringify([settings, tags]);
    if (all === shown) return;
    shown = all;
    onChange(attributes);
    const rows = settings.map(([name, value]) => row(name, String(value)));
    const tagRows = Object.entries(tags ?? {}).map(([name, value]) => [
      element("dt", {}, name, element("small", {}, " tag")),
      element("dd", {}, String(value)),
    ]);
    list.replaceChildren(...rows.flat(), ...tagRows.flat());
  }

  /**
   * @param {string} name
   * @param {string} value
   */
  function row(name, value) {
    const change = button("Edit", () => edit(name, value), {
      class: "quiet",
      "aria-label": `Edit ${name}`,
    });
    const isJson = value.startsWith("{");
    const text = isJson
      ? element("pre", {}, ...readable(value))
      : element("span", {}, value, explained(name, value));
    return [
      element("dt", {}, name),
      element("dd", {}, text, CHANGEABLE.includes(name) && may("ManageQueues") && change),
    ];
  }

  /**
   * @param {string} name
   * @param {string} value
   */
  async function edit(name, value) {
    const input = element("textarea", { rows: value.length > 60 ? 8 : 1, spellcheck: "false" });
    input.value = value;
    const isDone = await ask({
      title: `Edit ${name}`,
      content: [
        field(`${name} of ${queue}`, input, "An empty value removes a policy or an option."),
      ],
      action: "Save",
      act: () =>
        run(tenant, "SetQueueAttributes", { QueueUrl: queue, Attributes: { [name]: input.value } }),
    });
    if (isDone) await refresh();
  }

  return { element: element("div", { class: "settings-part" }, list), refresh };
}

/**
 * A number in words that are easier to read; `null` if there are none.
 *
 * @param {string} name
 * @param {string} value
 */
function explained(name, value) {
  const number = Number(value);
  if (name.endsWith("Timestamp")) return element("small", {}, ` ${moment(number * 1_000)}`);
  if (IN_SECONDS.includes(name) && number >= 60)
    return element("small", {}, ` ${duration(number)}`);
  return null;
}
