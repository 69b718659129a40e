// The queues of one tenant or of all, with what is in them and their advice.

import { identity, may } from "./access.js";
import { DEFAULT_TENANT, queueAddress, setOption, tenantAddress } from "./address.js";
import { commandLine } from "./command_line.js";
import { followDeadLetterQueues } from "./dead_letter_queues.js";
import { copy } from "./dialog.js";
import { button, element, setChildren, setText } from "./dom.js";
import { count, counted, duration, rate } from "./format.js";
import { Grid, compare } from "./grid.js";
import { listSearch } from "./list_search.js";
import { incompleteness } from "./listing.js";
import { createQueue } from "./queue_actions.js";
import { followAdvice, hasProblem } from "./queue_advice.js";
import { followQueues } from "./queue_source.js";
import { record, sparkline } from "./sparkline.js";

/** @typedef {import("./queue_source.js").ListedQueue} ListedQueue */
/** @typedef {import("./queue_advice.js").Advice} Advice */
/** @typedef {import("./types.js").Route} Route */

/** @param {Pick<ListedQueue, "Visible" | "InFlight" | "Delayed">} queue */
export const messagesIn = (queue) => queue.Visible + queue.InFlight + queue.Delayed;

/** @param {ListedQueue} queue */
const keyOf = (queue) => `${queue.Tenant}/${queue.Name}`;

/** @type {Record<string, (one: ListedQueue, other: ListedQueue) => number>} */
const ORDERS = {
  name: (one, other) => compare(one.Name, other.Name),
  tenant: (one, other) => compare(one.TenantName, other.TenantName),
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
  { title: "Tenant", name: "owner", sort: "tenant" },
  { title: "Visible", name: "waiting", sort: "waiting" },
  { title: "In flight", name: "flight", sort: "flight" },
  { title: "Delayed", name: "delayed", sort: "delayed" },
  { title: "Oldest", name: "oldest", sort: "oldest" },
  { title: "Sent/s", name: "in", sort: "in" },
  { title: "Deleted/s", name: "out", sort: "out" },
  { title: "Trend", name: "trend" },
  { title: "Advice", name: "sentences" },
];

/**
 * What is known about the queues besides their own numbers.
 *
 * @typedef {object} Facts
 * @property {Set<string>} targets the keys of the dead-letter queues
 * @property {(queue: ListedQueue) => Advice[]} adviceAbout
 */

/** What the buttons above the table select. */
/** @type {Record<string, { title: string, has: (queue: ListedQueue, facts: Facts) => boolean }>} */
const SELECTIONS = {
  "": { title: "All", has: () => true },
  problems: { title: "Problems", has: (queue, facts) => hasProblem(facts.adviceAbout(queue)) },
  filled: { title: "Not empty", has: (queue) => messagesIn(queue) > 0 },
  growing: { title: "Growing", has: (queue) => queue.Growing },
  dead: { title: "Dead-letter queues", has: (queue, facts) => facts.targets.has(keyOf(queue)) },
};

/**
 * @param {Route} route
 * @returns {import("./types.js").View}
 */
export function queuesView({ tenant, options }) {
  /** @type {import("./queue_source.js").QueueListing | null} */
  let list = null;
  /** @type {import("./queue_advice.js").AdviceListing | null} */
  let advice = null;
  /** @param {ListedQueue} queue */
  const adviceAbout = (queue) => advice?.byQueue.get(keyOf(queue)) ?? [];
  let order = options.get("sort") ?? "name";
  let selection = options.get("show") ?? "";
  if (!(order in ORDERS)) order = "name";
  if (!(selection in SELECTIONS)) selection = "";

  const grid = new Grid({
    label: "Queues",
    name: "queues",
    columns: COLUMNS,
    row: () => queueRow(adviceAbout),
    open: (queue) => (location.hash = queueAddress(queue.Tenant, queue.Name)),
    sort: (wanted) => {
      order = wanted;
      setOption("sort", wanted === "name" ? "" : wanted);
      show();
    },
  });
  grid.setItems([], "Loading…");
  const totals = totalsLine();
  const warning = element("p", { class: "warning", hidden: true });
  const search = listSearch("Search queues", options, grid, show);
  /** Whether the list has queues of other tenants than the default one. */
  let isShared = false;
  const tabs = Object.entries(SELECTIONS).map(([key, { title }]) => {
    const number = element("span", { class: "number" });
    const onclick = () => {
      selection = key;
      setOption("show", key);
      followSelection();
      show();
    };
    return { key, number, tab: element("button", { type: "button", onclick }, title, number) };
  });

  /** The dead-letter queues of subscriptions, rules and schedules. @type {{ queues: Set<string>, warnings: string[] } | null} */
  let others = null;
  /** @type {import("./polling.js").Poll | null} */
  let othersPolling = null;

  function followSelection() {
    othersPolling?.stop();
    others = othersPolling = null;
    if (selection !== "dead") return;
    othersPolling = followDeadLetterQueues(tenant, (queues, warnings) => {
      others = { queues, warnings };
      show();
    });
  }

  function show() {
    if (!list) return;
    const { queues, isTruncated, isComplete, isLoading } = list;
    const sources = queues.filter((queue) => queue.DeadLetterQueue);
    const targets = new Set(sources.map((queue) => `${queue.Tenant}/${queue.DeadLetterQueue}`));
    for (const queue of others?.queues ?? []) targets.add(queue);
    const found = search.filter(queues, (queue) =>
      isShared ? `${queue.Name} ${queue.TenantName} ${queue.Tenant}` : queue.Name,
    );
    const facts = { targets, adviceAbout };
    /** @param {string} key of a selection */
    const isPending = (key) => (key === "dead" && !others) || (key === "problems" && !advice);
    for (const { key, number, tab } of tabs) {
      const { has } = SELECTIONS[key];
      setText(number, count(found.filter((queue) => has(queue, facts)).length));
      number.hidden = isPending(key);
      tab.setAttribute("aria-pressed", String(key === selection));
    }
    const { has } = SELECTIONS[selection];
    const shown = found.filter((queue) => has(queue, facts)).sort(ORDERS[order]);
    const hint = may("ManageQueues") ? " Create one here or with an SQS client." : "";
    const empty = `${tenant ? "This tenant has" : "There are"} no queues yet.${hint}`;
    let none = queues.length === 0 ? empty : "No queues match.";
    if (isLoading || isPending(selection)) none = "Loading queues…";
    grid.element.classList.toggle("explained", selection === "problems");
    grid.showOrder(order);
    grid.setItems(shown, none);
    totals.show(queues);
    const warnings = [
      isComplete ? "" : "A partition is unavailable, so message counts may be too low.",
      isTruncated ? `Only the first ${count(queues.length)} queues are shown.` : "",
      incompleteness(others?.warnings ?? []),
      advice?.warning ?? "",
    ];
    setText(warning, warnings.join(" ").trim());
    warning.hidden = !warnings.some(Boolean);
  }

  const create = async () => {
    const owner = tenant || DEFAULT_TENANT;
    const name = await createQueue(owner);
    if (name) location.hash = queueAddress(owner, name);
  };
  const creator = button("Create queue", create, { hidden: !may("ManageQueues") });
  const command = () =>
    commandLine(tenant, "queue list", [], {
      ...(!tenant && { "all-tenants": true }),
      ...(selection === "problems" && { problems: true }),
    });

  const source = followQueues(tenant, (listing) => {
    list = listing;
    const { queues, isLoading } = listing;
    isShared = !tenant && queues.some((queue) => queue.Tenant !== DEFAULT_TENANT);
    grid.element.classList.toggle("shared", isShared);
    // Among several tenants it would be unclear whose queue it creates.
    creator.hidden = isShared || !may("ManageQueues");
    search.element.placeholder = isShared ? "Search by queue or tenant" : "Search queues";
    const now = Date.now();
    if (!isLoading) for (const queue of queues) record(keyOf(queue), messagesIn(queue), now);
    show();
  });

  const advising = followAdvice(tenant, (listing) => {
    advice = listing;
    show();
  });

  followSelection();

  return {
    title: "Queues",
    element: element(
      "section",
      { class: "view view-queues" },
      tenant &&
        !identity.tenant &&
        element("a", { class: "back", href: "#/queues" }, "Queues of all tenants"),
      element(
        "header",
        { class: "view-head" },
        element("h1", {}, "Queues"),
        totals.element,
        creator,
      ),
      element(
        "div",
        { class: "tools" },
        search.element,
        element(
          "div",
          { class: "choices", role: "group", "aria-label": "Show" },
          ...tabs.map(({ tab }) => tab),
        ),
        button("Copy as command", () => copy(command(), "Command"), { class: "quiet" }),
        source.status,
      ),
      warning,
      grid.element,
    ),
    close: () => {
      source.stop();
      advising.stop();
      othersPolling?.stop();
      grid.close();
    },
  };
}

/** The sums over all queues. */
function totalsLine() {
  const line = element("p", { class: "totals" });
  /** @param {ListedQueue[]} queues */
  const show = (queues) => {
    const sum = (/** @type {(queue: ListedQueue) => number} */ of) =>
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

/** @param {Advice} advice */
const adviceBadge = ({ summary, text, is_problem: isProblem }) =>
  element("span", { class: isProblem ? "badge blocked" : "badge", title: text }, summary);

/** @param {Advice} advice */
const adviceSentence = ({ text }) => element("p", { title: text }, `Advice: ${text}.`);

/** @param {Facts["adviceAbout"]} adviceAbout */
function queueRow(adviceAbout) {
  const owner = element("a", { tabindex: -1 });
  const link = element("a", { tabindex: -1 });
  const tag = element("span", { class: "tag", hidden: true }, "FIFO");
  const paused = element("span", { class: "badge blocked", hidden: true }, "paused");
  const marks = element("span", { class: "marks" });
  const sentences = element("div");
  const cells = COLUMNS.slice(2, -2).map(() => element("span"));
  const [waiting, flight, delayed, oldest, sent, deleted] = cells;
  const trend = sparkline(120, 24);
  /** @param {ListedQueue} queue */
  const show = (queue) => {
    setText(link, queue.Name);
    link.href = queueAddress(queue.Tenant, queue.Name);
    setText(owner, queue.TenantName);
    owner.href = tenantAddress(queue.Tenant);
    link.title = queue.Name;
    tag.hidden = !queue.Fifo;
    paused.hidden = !queue.HasPause;
    const advice = adviceAbout(queue);
    const badges = advice.map(adviceBadge);
    if (queue.Growing) badges.push(element("span", { class: "badge delayed" }, "growing"));
    setChildren(marks, badges);
    setChildren(sentences, advice.map(adviceSentence));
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
    const isEmpty = messagesIn(queue) === 0;
    setText(oldest, isEmpty ? "–" : duration(queue.OldestSeconds));
    oldest.classList.toggle("zero", isEmpty);
    trend.show(keyOf(queue), Date.now());
  };
  return {
    cells: [
      element("span", {}, element("span", {}, link, tag, paused), marks),
      element("span", {}, owner),
      ...cells,
      element("span", {}, trend.picture),
      sentences,
    ],
    show,
  };
}
