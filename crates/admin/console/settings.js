// The attributes and tags of a queue.

import { may } from "./access.js";
import { run } from "./api.js";
import { element } from "./dom.js";
import { taskButton } from "./form.js";
import { counted, duration, moment, size } from "./format.js";
import { readable } from "./json_text.js";
import { editSetting, readAttributes, settingInWords } from "./setting_editor.js";
import { SETTINGS } from "./setting_table.js";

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
  "Hikyaku.MaxMessages": (value) => `at most ${counted(Number(value), "message")}`,
  "Hikyaku.MaxBytes": (value) => `at most ${size(Number(value))}`,
  ...LIMITS,
};

/** The titles of attributes that are not edited here. @type {Record<string, string>} */
const DETAILS = {
  FifoQueue: "FIFO queue",
  SqsManagedSseEnabled: "SQS-managed SSE",
  QueueArn: "ARN",
  CreatedTimestamp: "Created",
  LastModifiedTimestamp: "Last modified",
};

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
  const kind = queue.endsWith(".fifo") ? "fifo" : "standard";
  const sections = Object.entries(SETTINGS).map(([title, settings]) => ({
    title,
    rows: settings.filter((setting) => setting[kind]).map(settingRow),
  }));
  const rows = sections.flatMap((section) => section.rows);
  const details = element("dl");
  const list = element(
    "div",
    { class: "setting-sections", hidden: true },
    ...sections.map(({ title, rows }) =>
      section(title, element("dl", {}, ...rows.map((row) => row.element))),
    ),
    section("Details", details),
  );
  /** What is shown: the list is left alone while it stays, so that nothing is lost that is selected. */
  let shown = "";

  /** @param {AbortSignal} [signal] */
  async function refresh(signal) {
    const [attributes, { Tags: tags = {} }] = await Promise.all([
      readAttributes(tenant, queue, signal),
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
    list.hidden = false;
    for (const { name, show } of rows)
      show(attributes[name] ?? "", name.startsWith("Hikyaku.") && name in tags);
    const others = settings.filter(([name]) => !rows.some((row) => row.name === name));
    details.replaceChildren(
      ...others.map(([name, value]) =>
        definition(
          DETAILS[name] ?? name,
          "",
          name.endsWith("Timestamp") ? moment(Number(value) * 1_000) : value,
        ),
      ),
      ...Object.entries(tags).map(([name, value]) => definition(`Tag ${name}`, "", value)),
    );
  }

  /**
   * It is updated in place, so that its button keeps the focus.
   *
   * @param {import("./setting_table.js").Setting} setting
   */
  function settingRow(setting) {
    const { name, title } = setting;
    const text = element("div");
    const edit = taskButton(
      "Edit",
      () => editSetting(tenant, queue, setting).then(() => refresh()),
      { class: "quiet", "aria-label": `Edit ${title}` },
    );
    const tagged = element("span", { class: "tag" }, "set by tag");
    /** @type {(value: string, hasTag: boolean) => void} */
    const show = (value, hasTag) => {
      const words = settingInWords(queue, setting, value);
      text.replaceChildren(
        words.trimStart().startsWith("{") ? element("pre", {}, ...readable(words)) : words,
      );
      text.classList.toggle("zero", !value);
      tagged.hidden = !(hasTag && value);
      edit.hidden = !tagged.hidden || !may("ManageQueues");
    };
    return { name, show, element: definition(title, name, text, tagged, edit) };
  }

  return { element: element("div", { class: "settings-part" }, list), refresh };
}

/** @type {(title: string, list: HTMLElement) => HTMLElement} */
const section = (title, list) => element("section", {}, element("h2", {}, title), list);

/** @type {(title: string, name: string, ...value: import("./dom.js").Child[]) => HTMLElement} */
const definition = (title, name, ...value) =>
  element(
    "div",
    { class: "setting" },
    element("dt", {}, title, element("small", {}, name)),
    element("dd", { class: "row-actions" }, ...value),
  );
