// The topics of one tenant.

import { identity, may } from "./access.js";
import { setOption, topicAddress } from "./address.js";
import { commandLine } from "./command_line.js";
import { copy } from "./dialog.js";
import { button, element, setText } from "./dom.js";
import { count, counted } from "./format.js";
import { Grid, compare } from "./grid.js";
import { listSearch } from "./list_search.js";
import { allPages } from "./paging.js";
import { poll } from "./polling.js";

/** @typedef {import("./types.js").TopicSummary} TopicSummary */

/** For each page of the list. */
const INTERVAL_MS = 5_000;

/** @type {import("./grid.js").Column[]} */
const COLUMNS = [
  { title: "Topic", name: "name", sort: "name" },
  { title: "ARN", name: "arn" },
  { title: "Subscriptions", name: "subscription-count", sort: "subscriptions" },
];

/** @type {Record<string, (one: TopicSummary, other: TopicSummary) => number>} */
const ORDERS = {
  name: (one, other) => compare(one.Name, other.Name),
  subscriptions: (one, other) => other.Subscriptions - one.Subscriptions,
};

/**
 * @param {import("./types.js").Route} route
 * @returns {import("./types.js").View}
 */
export function topicsView({ tenant, options }) {
  /** Empty until the first response. @type {{ Topics: TopicSummary[] }[]} */
  let pages = [];
  let order = Object.keys(ORDERS).find((it) => it === options.get("sort")) ?? "name";

  const totals = element("p", { class: "totals" });
  const grid = new Grid({
    label: "Topics",
    name: "topics",
    columns: COLUMNS,
    row: () => topicRow(tenant),
    open: (topic) => (location.hash = topicAddress(tenant, topic.Name)),
    sort: (wanted) => {
      order = wanted;
      setOption("sort", wanted === "name" ? "" : wanted);
      show();
    },
  });
  const search = listSearch("Search topics", options, grid, show);

  function show() {
    if (pages.length === 0) return;
    const topics = pages.flatMap((page) => page.Topics);
    const hint = may("ManageQueues") ? " Create one with the CLI or an SNS client." : "";
    grid.showOrder(order);
    grid.setItems(
      search.filter(topics, (it) => it.Name).sort(ORDERS[order]),
      topics.length === 0 ? `This tenant has no topics yet.${hint}` : "No topics match.",
    );
    const subscriptions = topics.reduce((sum, it) => sum + it.Subscriptions, 0);
    const parts = [counted(topics.length, "topic"), counted(subscriptions, "subscription")];
    setText(totals, parts.join(", "));
  }

  const polling = poll(
    async (signal) => {
      pages = await allPages(tenant, "ListTopics", {}, signal);
      show();
    },
    () => Math.max(1, pages.length) * INTERVAL_MS,
  );
  const copyCommand = () => copy(commandLine(tenant, "topic list", []), "Command");

  return {
    title: "Topics",
    element: element(
      "section",
      { class: "view view-topics" },
      !identity.tenant && element("a", { class: "back", href: "#/tenants" }, "Other tenants"),
      element("header", { class: "view-head" }, element("h1", {}, "Topics"), totals),
      element(
        "div",
        { class: "tools" },
        search.element,
        button("Copy as command", copyCommand, { class: "quiet" }),
      ),
      grid.element,
    ),
    close: () => {
      polling.stop();
      grid.close();
    },
  };
}

/** @param {string} tenant */
function topicRow(tenant) {
  const link = element("a", { tabindex: -1 });
  const tag = element("span", { class: "tag", hidden: true }, "FIFO");
  const [arn, subscriptions] = [element("span"), element("span")];
  /** @param {TopicSummary} topic */
  const show = (topic) => {
    setText(link, topic.Name);
    link.href = topicAddress(tenant, topic.Name);
    link.title = topic.Name;
    tag.hidden = !topic.Name.endsWith(".fifo");
    setText(arn, topic.Arn);
    setText(subscriptions, count(topic.Subscriptions));
    subscriptions.classList.toggle("zero", topic.Subscriptions === 0);
  };
  return { cells: [element("span", {}, link, tag), arn, subscriptions], show };
}
