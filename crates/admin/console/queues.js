// All queues of a tenant, with what is in them.

import { queueAddress, setOption } from "./address.js";
import { chart, record } from "./chart.js";
import { button, element, setText } from "./dom.js";
import { count, counted, duration, rate } from "./format.js";
import { Grid } from "./grid.js";
import { allPages } from "./paging.js";
import { poll } from "./polling.js";
import { createQueue } from "./queue_actions.js";

/** @typedef {import("./types.js").QueueNumbers} QueueNumbers */
/** @typedef {import("./types.js").QueueList} QueueList */
/** @typedef {import("./types.js").Route} Route */

const INTERVAL_MS = 2_000;

/** @param {QueueNumbers} queue */
export const messagesIn = (queue) => queue.Visible + queue.InFlight + queue.Delayed;

/**
 * Whether more comes in than is deleted. Consumers that keep up are a little behind at times.
 *
 * @param {QueueNumbers} queue
 */
function isGrowing(queue) {
  return queue.SentPerSecond > 1.05 * queue.DeletedPerSecond;
}

/** @type {Record<string, (one: QueueNumbers, other: QueueNumbers) => number>} */
const ORDERS = {
  name: () => 0,
  waiting: (one, other) => other.Visible - one.Visible,
  flight: (one, other) => other.InFlight - one.InFlight,
  delayed: (one, other) => other.Delayed - one.Delayed,
  oldest: (one, other) => other.OldestSeconds - one.OldestSeconds,
  in: (one, other) => other.SentPerSecond - one.SentPerSecond,
  out: (one, other) => other.DeletedPerSecond - one.DeletedPerSecond,
};

/** @type {import("./grid.js").Column[]} */
const COLUMNS = [
  { title: "Queue", name: "name", sort: "name" },
  { title: "Visible", name: "waiting", sort: "waiting" },
  { title: "In flight", name: "flight", sort: "flight" },
  { title: "Delayed", name: "delayed", sort: "delayed" },
  { title: "Oldest", name: "oldest", sort: "oldest" },
  { title: "Sent/s", name: "in", sort: "in" },
  { title: "Deleted/s", name: "out", sort: "out" },
  { title: "Trend", name: "trend" },
];

/** What the buttons above the table select. */
/** @type {Record<string, { title: string, has: (queue: QueueNumbers, targets: Set<string>) => boolean }>} */
const SELECTIONS = {
  "": { title: "All", has: () => true },
  filled: { title: "Not empty", has: (queue) => messagesIn(queue) > 0 },
  growing: { title: "Growing", has: isGrowing },
  dead: { title: "Dead-letter queues", has: (queue, targets) => targets.has(queue.Name) },
};

/**
 * @param {Route} route
 * @returns {import("./types.js").View}
 */
export function queuesView({ tenant, options }) {
  /** @type {QueueList | null} */
  let list = null;
  let find = options.get("find") ?? "";
  let order = options.get("sort") ?? "name";
  let selection = options.get("show") ?? "";
  if (!(order in ORDERS)) order = "name";
  if (!(selection in SELECTIONS)) selection = "";

  const grid = new Grid({
    label: "Queues",
    name: "queues",
    columns: COLUMNS,
    row: () => queueRow(tenant),
    open: (queue) => (location.hash = queueAddress(tenant, queue.Name)),
    sort: (wanted) => {
      order = wanted;
      setOption("sort", wanted === "name" ? "" : wanted);
      show();
    },
  });
  const totals = totalsLine();
  const warning = element("p", { class: "warning", hidden: true });
  const search = element("input", {
    type: "search",
    value: find,
    placeholder: "Search queues",
    "aria-label": "Search queues",
    "aria-keyshortcuts": "/",
    oninput: () => {
      find = search.value;
      setOption("find", find);
      grid.element.scrollTop = 0;
      grid.current = 0;
      show();
    },
  });
  search.addEventListener("keydown", (event) => {
    if (event.key !== "ArrowDown" && event.key !== "Enter") return;
    event.preventDefault();
    grid.element.focus();
  });
  const tabs = Object.entries(SELECTIONS).map(([key, { title }]) => {
    const number = element("span", { class: "number" });
    const onclick = () => {
      selection = key;
      setOption("show", key);
      show();
    };
    return { key, number, tab: element("button", { type: "button", onclick }, title, number) };
  });

  function show() {
    if (!list) return;
    const { Queues: queues, Truncated: isTruncated, Complete: isComplete } = list;
    const targets = new Set(queues.map((queue) => queue.DeadLetterQueue ?? ""));
    const wanted = find.trim().toLowerCase();
    const found = wanted
      ? queues.filter((queue) => queue.Name.toLowerCase().includes(wanted))
      : queues;
    for (const { key, number, tab } of tabs) {
      const { has } = SELECTIONS[key];
      setText(number, count(found.filter((queue) => has(queue, targets)).length));
      tab.setAttribute("aria-pressed", String(key === selection));
    }
    const { has } = SELECTIONS[selection];
    const shown = found.filter((queue) => has(queue, targets)).sort(ORDERS[order]);
    const none =
      queues.length === 0
        ? "There are no queues yet. Create one here or with an SQS client."
        : "No queues match.";
    grid.showOrder(order);
    grid.setItems(shown, none);
    totals.show(queues);
    const warnings = [
      isComplete ? "" : "A partition is unavailable, so message counts may be too low.",
      isTruncated ? `Only the first ${count(queues.length)} queues are shown.` : "",
    ];
    setText(warning, warnings.join(" ").trim());
    warning.hidden = isComplete && !isTruncated;
  }

  const polling = poll(async (signal) => {
    /** @type {QueueList[]} */
    const pages = await allPages(tenant, "ListQueueNumbers", {}, signal);
    list = {
      Queues: pages.flatMap((page) => page.Queues),
      Truncated: pages.every((page) => page.Truncated),
      Complete: pages.every((page) => page.Complete),
    };
    const now = Date.now();
    for (const queue of list.Queues) record(`${tenant}/${queue.Name}`, messagesIn(queue), now);
    show();
  }, INTERVAL_MS);

  const create = async () => {
    const name = await createQueue(tenant);
    if (name) location.hash = queueAddress(tenant, name);
  };
  return {
    title: "Queues",
    element: element(
      "section",
      { class: "view view-queues" },
      element(
        "header",
        { class: "view-head" },
        element("h1", {}, "Queues"),
        totals.element,
        button("Create queue", create),
      ),
      element(
        "div",
        { class: "tools" },
        search,
        element(
          "div",
          { class: "choices", role: "group", "aria-label": "Show" },
          ...tabs.map(({ tab }) => tab),
        ),
      ),
      warning,
      grid.element,
    ),
    close: () => {
      polling.stop();
      grid.close();
    },
  };
}

/** The sums over all queues. */
function totalsLine() {
  const line = element("p", { class: "totals" });
  /** @param {QueueNumbers[]} queues */
  const show = (queues) => {
    const sum = (/** @type {(queue: QueueNumbers) => number} */ of) =>
      queues.reduce((total, queue) => total + of(queue), 0);
    const parts = [
      `${count(sum((it) => it.Visible))} visible`,
      `${count(sum((it) => it.InFlight))} in flight`,
      `${rate(sum((it) => it.SentPerSecond))} sent and ${rate(sum((it) => it.DeletedPerSecond))} deleted per second`,
    ];
    setText(line, `${counted(queues.length, "queue")}: ${parts.join(", ")}`);
  };
  return { element: line, show };
}

/** @param {string} tenant */
function queueRow(tenant) {
  const link = element("a", { tabindex: -1 });
  const tag = element("span", { class: "tag", hidden: true }, "FIFO");
  const paused = element("span", { class: "badge blocked", hidden: true }, "paused");
  const cells = COLUMNS.slice(1, -1).map(() => element("span"));
  const [waiting, flight, delayed, oldest, sent, deleted] = cells;
  const trend = chart(120, 24);
  /** @param {QueueNumbers} queue */
  const show = (queue) => {
    setText(link, queue.Name);
    link.href = queueAddress(tenant, queue.Name);
    link.title = queue.Name;
    tag.hidden = !queue.Fifo;
    paused.hidden = !queue.Paused && queue.PausedMessageGroups.length === 0;
    /** @type {[HTMLElement, number, (number: number) => string][]} */
    const numbers = [
      [waiting, queue.Visible, count],
      [flight, queue.InFlight, count],
      [delayed, queue.Delayed, count],
      [sent, queue.SentPerSecond, rate],
      [deleted, queue.DeletedPerSecond, rate],
    ];
    for (const [cell, number, format] of numbers) {
      setText(cell, format(number));
      cell.classList.toggle("zero", number === 0);
    }
    sent.classList.toggle("growing", isGrowing(queue));
    const isEmpty = messagesIn(queue) === 0;
    setText(oldest, isEmpty ? "–" : duration(queue.OldestSeconds));
    oldest.classList.toggle("zero", isEmpty);
    trend.show(`${tenant}/${queue.Name}`, Date.now());
  };
  return {
    cells: [element("span", {}, link, tag, paused), ...cells, element("span", {}, trend.picture)],
    show,
  };
}
