// The message groups of a FIFO queue that deliver nothing, and the consumers that hold them.

import { run } from "./api.js";
import { commandLine } from "./command_line.js";
import { copy, messageOf, note } from "./dialog.js";
import { button, element, setText } from "./dom.js";
import { age, count, counted, duration } from "./format.js";
import { Grid } from "./grid.js";
import { messageButtons } from "./message_actions.js";
import { messageDetail } from "./message_detail.js";

/** @typedef {import("./responses.js").BlockedGroup} BlockedGroup */

/** The most groups that are loaded into the tab. */
const GROUPS_MAX = 1_000;

/** @type {import("./grid.js").Column[]} */
const COLUMNS = [
  { title: "Blocked by", name: "state" },
  { title: "Group", name: "id" },
  { title: "Consumer", name: "consumer" },
  { title: "Waiting", name: "waiting" },
  { title: "Receives", name: "receives" },
  { title: "Oldest", name: "sent" },
];

/**
 * @param {string} tenant
 * @param {string} queue
 */
export function blockedGroupList(tenant, queue) {
  let loading = new AbortController();
  let opening = new AbortController();
  const summary = element("p", { class: "summary", role: "status" });
  const detail = element("aside", {
    class: "detail",
    "aria-label": "Oldest message of the group",
    tabindex: -1,
    hidden: true,
  });
  const grid = new Grid({
    label: "Blocked groups",
    name: "blocked-groups",
    columns: COLUMNS,
    row: groupRow,
    open: openDetail,
  });

  async function refresh() {
    loading.abort();
    loading = new AbortController();
    const { signal } = loading;
    try {
      const { groups, hasMore } = await loadGroups(tenant, queue, signal);
      grid.setItems(groups, "No message group is blocked.");
      const shown = counted(groups.length, "blocked group");
      setText(summary, hasMore ? `the oldest ${shown}; there may be more` : shown);
    } catch (error) {
      if (signal.aborted) return;
      grid.setItems([], "The blocked groups could not be listed.");
      setText(summary, messageOf(error));
    }
  }

  /**
   * Shows the current oldest message of a group.
   *
   * @param {BlockedGroup} group
   */
  async function openDetail({ MessageGroupId: group, Paused: isPaused }) {
    opening.abort();
    opening = new AbortController();
    const { signal } = opening;
    const input = { QueueUrl: queue, MessageGroupId: group, MaxNumberOfMessages: 1, LookAt: 1 };
    try {
      const [message] = (await run(tenant, "PeekMessages", input, signal)).Messages;
      if (!message) {
        note(`Message group ${group} is now empty.`);
        return refresh();
      }
      const actions = messageButtons(tenant, queue, message, afterChange, isPaused);
      detail.replaceChildren(...messageDetail(message, actions, closeDetail));
      detail.hidden = false;
      detail.focus();
    } catch (error) {
      if (!signal.aborted) note(messageOf(error));
    }
  }

  function afterChange() {
    closeDetail();
    refresh();
  }

  function closeDetail() {
    detail.hidden = true;
    grid.element.focus();
  }

  detail.addEventListener("keydown", (event) => {
    if (event.key === "Escape") closeDetail();
  });

  const command = () => commandLine(tenant, "queue blocked", [queue], { max: String(GROUPS_MAX) });
  return {
    element: element(
      "div",
      { class: "group-list" },
      element(
        "div",
        { class: "tools" },
        button("Refresh", refresh, { "aria-keyshortcuts": "r", class: "refresh" }),
        summary,
        button("Copy as command", () => copy(command(), "Command"), { class: "quiet" }),
      ),
      element("div", { class: "split" }, grid.element, detail),
    ),
    refresh,
    close: () => {
      loading.abort();
      opening.abort();
      grid.close();
    },
  };
}

/**
 * @param {string} tenant
 * @param {string} queue
 * @param {AbortSignal} signal
 */
async function loadGroups(tenant, queue, signal) {
  // A group is listed again if its oldest message is deleted between two pages.
  /** @type {Map<string, BlockedGroup>} */
  const byId = new Map();
  let position;
  do {
    /** @type {object} */
    const input = { QueueUrl: queue, MaxResults: GROUPS_MAX - byId.size, Position: position };
    const page = await run(tenant, "ListBlockedGroups", input, signal);
    signal.throwIfAborted();
    for (const group of page.Groups) byId.set(group.MessageGroupId, group);
    position = page.Position;
  } while (position && byId.size < GROUPS_MAX);
  return { groups: [...byId.values()], hasMore: Boolean(position) };
}

function groupRow() {
  const badge = element("span", { class: "badge" });
  const [id, consumer, waiting, receives, sent] = COLUMNS.slice(1).map(() => element("span"));
  /** @param {BlockedGroup} group */
  const show = ({ MessageGroupId, Paused, Waiting, OldestMessage: oldest }) => {
    const client = oldest?.Consumer;
    const isInFlight = oldest ? oldest.InFlight : !Paused;
    const visibleIn = oldest ? `, ${duration(oldest.VisibleInSeconds)}` : "";
    badge.className = `badge ${Paused ? "blocked" : isInFlight ? "flight" : "delayed"}`;
    setText(badge, Paused ? "paused" : `${isInFlight ? "in flight" : "backoff"}${visibleIn}`);
    setText(id, MessageGroupId);
    const known =
      client && [client.Address, client.AccessKeyId, client.UserAgent].filter(Boolean).join(" ");
    setText(consumer, isInFlight ? (known ?? "unknown") : "");
    setText(waiting, count(Waiting));
    setText(receives, oldest ? count(oldest.ReceiveCount) : "");
    setText(sent, oldest?.SentTimestamp ? age(oldest.SentTimestamp) : "");
  };
  return { cells: [element("span", {}, badge), id, consumer, waiting, receives, sent], show };
}
