// One queue: its numbers, its messages, its settings, and what can be done to it.

import { denial, may } from "./access.js";
import { QUEUE_CHARTS, activityPanel } from "./activity.js";
import { queueAddress, queuesAddress, setOption } from "./address.js";
import { run } from "./api.js";
import { blockedGroupList } from "./blocked_groups.js";
import { consumptionOf } from "./consumption.js";
import { button, element, setText } from "./dom.js";
import { INCOMPLETE } from "./event_parts.js";
import { figureList } from "./figures.js";
import { count, duration, rate, size } from "./format.js";
import { largestGroupList } from "./largest_groups.js";
import { setPaused } from "./message_actions.js";
import { messageList } from "./messages.js";
import { allPages } from "./paging.js";
import { poll } from "./polling.js";
import { deleteQueue, purgeQueue, redrive, sendMessage } from "./queue_actions.js";
import { messagesIn } from "./queues.js";
import { moveProgress } from "./redrive.js";
import { replayStatus } from "./replay.js";
import { hasLimit, optionsInWords, settingsList } from "./settings.js";

/** @typedef {import("./responses.js").QueueStats} QueueNumbers */
/** @typedef {import("./types.js").Route} Route */

const INTERVAL_MS = 2_000;

/** How often the queue's settings and its sources are read again. */
const SETTINGS_INTERVAL_MS = 15_000;

/** The titles of the tabs, by their names in the address. @type {Record<string, string>} */
const TABS = {
  messages: "Messages",
  groups: "Largest groups",
  blocked: "Blocked groups",
  consumers: "Consumers",
  settings: "Settings",
};

/** @type {import("./figures.js").Figure<QueueNumbers>[]} */
const FIGURES = [
  ["Visible", (it) => count(it.Visible)],
  ["Held", (numbers) => count(numbers.Held ?? 0)],
  ["In flight", (it) => count(it.InFlight)],
  ["Delayed", (it) => count(it.Delayed)],
  ["Oldest", (it) => (messagesIn(it) > 0 ? duration(it.OldestSeconds) : "–")],
  ["Sent/s", (it) => rate(it.SentPerSecond)],
  ["Deleted/s", (it) => rate(it.DeletedPerSecond)],
  ["Stored", (it) => size(it.Bytes)],
  ["Limit used", (numbers) => `${count(numbers.LimitUsedPercent ?? 0)} %`],
];

/**
 * @param {Route} route
 * @returns {import("./types.js").View}
 */
export function queueView({ tenant, queue, options }) {
  /** @type {string[]} */
  let sources = [];
  /** @type {QueueNumbers | undefined} */
  let numbers;
  /** @type {Record<string, string>} */
  let queueAttributes = {};

  const figures = figureList(FIGURES);
  figures.setShown("Held", false);
  figures.setShown("Limit used", false);
  const activity = activityPanel(
    { path: ["queues", tenant, queue], permission: "View", charts: QUEUE_CHARTS },
    options,
  );
  const lineage = element("p", { class: "lineage" });
  const messages = may("ReadMessages") ? messageList(tenant, queue) : null;
  const largest = messages && largestGroupList(tenant, queue);
  const blocked = messages && queue.endsWith(".fifo") ? blockedGroupList(tenant, queue) : null;
  const replay = replayStatus(tenant, queue);
  const enabled = element("p", { class: "queue-options", hidden: true });
  const settings = settingsList(tenant, queue, (attributes) => {
    queueAttributes = attributes;
    const words = optionsInWords(attributes);
    enabled.hidden = words.length === 0;
    setText(enabled, `Options: ${words.join("; ")}.`);
    figures.setShown("Held", hasLimit(attributes));
    replay.enable("Hikyaku.HistorySeconds" in attributes);
  });
  const moving = moveProgress(tenant, queue);
  const consumption = consumptionOf(tenant, queue);
  const missing = element(
    "p",
    { class: "warning", role: "status", hidden: true },
    `Queue ${queue} does not exist.`,
  );

  const incomplete = element("p", { class: "warning", role: "status", hidden: true }, INCOMPLETE);
  const paused = element("p", { class: "warning", role: "status", hidden: true });
  const width = element("p", { class: "queue-width", role: "status", hidden: true });

  const amount = () => (numbers ? messagesIn(numbers) : 0);
  const refreshAfter = async (/** @type {Promise<boolean>} */ action) => {
    if (await action) {
      messages?.refresh();
      for (const list of [largest, blocked]) if (list && !list.element.hidden) list.refresh();
      polling.now();
    }
  };
  const send = () => refreshAfter(sendMessage(tenant, queue, queueAttributes));
  const move = button("Redrive", async () => {
    if (await redrive(tenant, queue, sources, amount())) moving.begun();
  });
  const pause = button("Pause", async () => {
    if (await setPaused(tenant, queue, !numbers?.Paused)) polling.now();
  });
  const remove = async () => {
    if (await deleteQueue(tenant, queue, amount())) location.hash = queuesAddress(tenant);
  };
  const actions = element(
    "div",
    { class: "actions", hidden: !may("ManageQueues") },
    button("Send message", send, { class: "primary" }),
    move,
    pause,
    button("Purge", () => refreshAfter(purgeQueue(tenant, queue, amount())), {
      class: "danger-quiet",
    }),
    button("Delete", remove, { class: "danger-quiet" }),
  );

  const polling = poll(async (signal) => {
    const answer = await run(tenant, "ListQueueNumbers", { QueueNamePrefix: queue }, signal);
    numbers = answer.Queues.find(({ Name }) => Name === queue);
    missing.hidden = numbers !== undefined;
    activity.element.hidden = !numbers;
    if (!numbers) return;
    figures.show(numbers);
    figures.setShown("Limit used", typeof numbers.LimitUsedPercent === "number");
    messages?.setTotal(messagesIn(numbers));
    incomplete.hidden = answer.Complete;
    setText(pause, numbers.Paused ? "Resume" : "Pause");
    showPaused(numbers);
    showWidth(numbers);
    showLineage();
  }, INTERVAL_MS);

  const reading = poll(async (signal) => {
    // Without MaxResults the list is truncated and has no token.
    const input = { QueueUrl: queue, MaxResults: 1_000 };
    const pages = await allPages(tenant, "ListDeadLetterSourceQueues", input, signal);
    // The list is missing when it is empty.
    const urls = pages.flatMap((page) => page.queueUrls ?? []);
    sources = urls.map((/** @type {string} */ url) => url.slice(url.lastIndexOf("/") + 1));
    await settings.refresh(signal);
    showLineage();
  }, SETTINGS_INTERVAL_MS);

  /** @param {QueueNumbers} numbers */
  function showPaused({ Paused: isPaused, PausedMessageGroups: groups, RestoringFrom: backup }) {
    const text = JSON.stringify([isPaused, groups, backup]);
    if (paused.dataset.shown === text) return;
    paused.dataset.shown = text;
    paused.hidden = !isPaused && groups.length === 0;
    const resume = async (/** @type {string} */ group) => {
      await setPaused(tenant, queue, false, group);
      polling.now();
    };
    paused.replaceChildren(
      isPaused ? "The queue is paused: no messages are delivered. " : "",
      backup ? `Its restore from backup ${backup} is unfinished. ` : "",
      groups.length > 0 ? "Paused message groups: " : "",
      ...groups.map((group) =>
        may("ManageQueues") ? button(`Resume ${group}`, () => resume(group)) : `${group} `,
      ),
    );
  }

  /** @param {QueueNumbers} numbers */
  function showWidth({ Handovers: handovers, KeepsWidth: reason }) {
    const sentences = (handovers ?? []).map(
      (handover) =>
        `Changing from ${handover.FromPartitions} to ${handover.ToPartitions} partitions, waiting for ${handover.WaitsFor}.`,
    );
    if (reason) sentences.push(`The queue keeps its number of partitions, because ${reason}.`);
    width.hidden = sentences.length === 0;
    setText(width, sentences.join(" "));
  }

  function showLineage() {
    const link = (/** @type {string} */ name) =>
      element("a", { href: queueAddress(tenant, name) }, name);
    const target = numbers?.DeadLetterQueue;
    const text = `${target ?? ""} ${sources.join(" ")}`;
    if (lineage.dataset.shown === text) return;
    lineage.dataset.shown = text;
    lineage.replaceChildren();
    if (target) lineage.append("Dead-letter queue: ", link(target), ". ");
    sources.forEach((name, index) =>
      lineage.append(index === 0 ? "Dead-letter queue of " : ", ", link(name)),
    );
    if (sources.length > 0) lineage.append(".");
  }

  /** @type {Record<string, HTMLElement>} */
  const parts = {
    ...(messages && { messages: messages.element }),
    ...(largest && { groups: largest.element }),
    ...(blocked && { blocked: blocked.element }),
    consumers: consumption.element,
    settings: settings.element,
  };
  const tabs = Object.keys(parts).map((name) =>
    button(TABS[name], () => open(name), {
      role: "tab",
      id: `tab-${name}`,
    }),
  );
  /** @param {string} name */
  function open(name) {
    setOption("tab", name === "messages" ? "" : name);
    for (const [index, [part, shown]] of Object.entries(parts).entries()) {
      shown.hidden = part !== name;
      tabs[index].setAttribute("aria-selected", String(part === name));
      tabs[index].tabIndex = part === name ? 0 : -1;
    }
    if (name === "groups") largest?.refresh();
    if (name === "blocked") blocked?.refresh();
    if (name === "consumers") consumption.refresh();
  }
  for (const [name, part] of Object.entries(parts)) {
    part.setAttribute("role", "tabpanel");
    part.setAttribute("aria-labelledby", `tab-${name}`);
  }
  const tabList = element(
    "div",
    { class: "choices", role: "tablist", "aria-label": "Queue sections" },
    ...tabs,
  );
  tabList.addEventListener("keydown", (event) => {
    if (event.key !== "ArrowLeft" && event.key !== "ArrowRight") return;
    const step = event.key === "ArrowLeft" ? -1 : 1;
    const other = tabs.at((tabs.findIndex((tab) => tab.tabIndex === 0) + step) % tabs.length);
    other?.click();
    other?.focus();
  });
  open(Object.keys(parts).find((name) => name === options.get("tab")) ?? Object.keys(parts)[0]);

  return {
    title: queue,
    element: element(
      "section",
      { class: "view view-queue" },
      element("a", { class: "back", href: queuesAddress(tenant) }, "All queues"),
      element("header", { class: "view-head" }, element("h1", {}, queue), actions),
      missing,
      incomplete,
      paused,
      width,
      element("div", { class: "overview" }, figures.element),
      consumption.advice,
      activity.element,
      enabled,
      replay.element,
      moving.element,
      element(
        "div",
        { class: "tools" },
        tabList,
        lineage,
        !messages && element("small", {}, denial("messages")),
      ),
      ...Object.values(parts),
    ),
    close: () => {
      for (const part of [messages, largest, blocked, moving, replay, activity, consumption])
        part?.close();
      for (const it of [polling, reading]) it.stop();
    },
  };
}
