// The messages of a queue as they wait. Looking changes nothing: no receive count, no order, no visibility.

import { commandLine } from "./command_line.js";
import { copy, messageOf } from "./dialog.js";
import { button, element, setText } from "./dom.js";
import { age, count, counted } from "./format.js";
import { Grid } from "./grid.js";
import {
  DANGER,
  actionButton,
  messageButtons,
  moveMessages,
  removeMessages,
} from "./message_actions.js";
import { messageDetail, optionsOf, stateOf } from "./message_detail.js";
import { peek } from "./paging.js";
import { messageMatches } from "./text_search.js";

/** @typedef {import("./responses.js").Message} Message */

/** How many of the oldest messages can be looked at. */
const AMOUNTS = [100, 1_000];

/** The most messages that a search of the whole queue shows. */
const MOST_FOUND = 1_000;

/** The beginning of a body in a row, in characters. */
const PREVIEW_LENGTH = 200;

/** @type {import("./grid.js").Column[]} */
const COLUMNS = [
  { title: "State", name: "state" },
  { title: "Message", name: "body" },
  { title: "Group or source", name: "group" },
  { title: "Receives", name: "receives" },
  { title: "Sent", name: "sent" },
];

/**
 * @param {string} tenant
 * @param {string} queue
 */
export function messageList(tenant, queue) {
  /** @type {Message[]} */
  let messages = [];
  /** Those of them that have the text. @type {Message[]} */
  let found = [];
  let amount = AMOUNTS[0];
  /** Whether the queue continues after the loaded messages. */
  let hasMore = false;
  /** Whether the search box holds an exact message group instead of a text. */
  let isGroup = false;
  /** Whether `found` comes from a search of the whole queue. */
  let isWholeQueue = false;
  /** Whether the last load has found no message, although the queue may have some by now. */
  let isEmpty = false;
  /** The number of messages that the page shows above the list. */
  let total = 0;
  let loading = new AbortController();
  let searching = new AbortController();

  const detail = element("aside", {
    class: "detail",
    "aria-label": "Message",
    tabindex: -1,
    hidden: true,
  });
  const grid = new Grid({
    label: "Messages",
    name: "messages",
    columns: COLUMNS,
    row: messageRow,
    open: openDetail,
  });
  const summary = element("p", { class: "summary", role: "status" });
  const search = element("input", {
    type: "search",
    placeholder: "Search loaded messages",
    "aria-label": "Search loaded messages",
    "aria-keyshortcuts": "/",
    oninput: () => {
      isGroup = false;
      show();
    },
  });
  const amounts = element(
    "select",
    {
      "aria-label": "Number of messages",
      onchange: () => {
        amount = Number(amounts.value);
        refresh();
      },
    },
    ...AMOUNTS.map((value) => element("option", { value }, `Oldest ${count(value)}`)),
  );

  function afterChange() {
    closeDetail();
    refresh();
  }

  /**
   * Shows the messages of a group alone: the first one is what the others wait for.
   *
   * @param {string} group
   */
  function showGroup(group) {
    search.value = group;
    isGroup = true;
    show();
    closeDetail();
  }

  /** @param {Message} message */
  function openDetail(message) {
    const { MessageGroupId: group } = message.Attributes;
    const actions = messageButtons(tenant, queue, message, afterChange);
    if (group) actions.push(button("Show group", () => showGroup(group)));
    detail.replaceChildren(...messageDetail(message, actions, closeDetail));
    detail.hidden = false;
    detail.focus();
  }

  function closeDetail() {
    detail.hidden = true;
    grid.element.focus();
  }

  detail.addEventListener("keydown", (event) => {
    if (event.key === "Escape") closeDetail();
  });

  /** @param {Message} message */
  const isWanted = (message) =>
    isGroup
      ? message.Attributes.MessageGroupId === search.value
      : messageMatches(message, search.value);

  function show() {
    searching.abort();
    isWholeQueue = false;
    const wanted = search.value;
    found = messages.filter(isWanted);
    grid.setItems(
      found,
      messages.length === 0 && total === 0
        ? "The queue is empty."
        : messages.length === 0
          ? "No messages are loaded yet."
          : "No loaded messages match.",
    );
    const seen = `${hasMore ? "the oldest " : ""}${counted(messages.length, "message")}`;
    whenFound.hidden = !wanted || found.length === 0;
    searchAll.hidden = !wanted || !hasMore;
    setText(summary, `${wanted ? `${count(found.length)} of ` : ""}${seen}`);
  }

  async function refresh() {
    loading.abort();
    loading = new AbortController();
    isEmpty = false;
    const { signal } = loading;
    try {
      ({ messages, hasMore } = await peek(tenant, { QueueUrl: queue }, amount, signal));
      isEmpty = messages.length === 0;
      show();
    } catch (error) {
      if (!signal.aborted) setText(summary, messageOf(error));
    }
  }

  /** Searches all messages of the queue, and shows the first matches. */
  async function searchQueue() {
    searching.abort();
    searching = new AbortController();
    const { signal } = searching;
    const input = { QueueUrl: queue, [isGroup ? "MessageGroupId" : "Text"]: search.value };
    try {
      const result = await peek(tenant, input, MOST_FOUND, signal, ({ scanned }) =>
        setText(summary, `Searching: ${counted(scanned, "message")} scanned`),
      );
      // Behind a load balancer an older node may respond, which also matches parts of ids.
      found = result.messages.filter(isWanted);
      isWholeQueue = true;
      grid.setItems(found, "No messages in the queue match.");
      whenFound.hidden = found.length === 0;
      searchAll.hidden = true;
      const limit = result.hasMore ? "; limit reached, more may match" : "";
      setText(
        summary,
        `${count(found.length)} found in ${counted(result.scanned, "message")}${limit}`,
      );
    } catch (error) {
      if (!signal.aborted) setText(summary, messageOf(error));
    }
  }
  const searchAll = button("Search the whole queue", searchQueue, { hidden: true });
  const whenFound = element(
    "span",
    { class: "when-found", hidden: true },
    actionButton("Move matches", () => moveMessages(tenant, queue, found), afterChange),
    actionButton("Delete matches", () => removeMessages(tenant, queue, found), afterChange, DANGER),
  );

  const command = () =>
    commandLine(tenant, "peek", [queue], {
      max: String(isWholeQueue ? MOST_FOUND : amount),
      [isGroup ? "group" : "find"]: search.value,
    });
  refresh();
  return {
    element: element(
      "div",
      { class: "message-list" },
      element(
        "div",
        { class: "tools" },
        search,
        amounts,
        button("Refresh", refresh, { "aria-keyshortcuts": "r", class: "refresh" }),
        searchAll,
        whenFound,
        summary,
        button("Copy as command", () => copy(command(), "Command"), { class: "quiet" }),
      ),
      element("div", { class: "split" }, grid.element, detail),
    ),
    refresh,
    /** Keeps an empty list consistent with the count. @param {number} number */
    setTotal: (number) => {
      total = number;
      if (!isEmpty) return;
      show();
      if (total > 0) refresh();
    },
    close: () => {
      loading.abort();
      searching.abort();
      grid.close();
    },
  };
}

function messageRow() {
  const state = element("span");
  const badge = element("span", { class: "badge" });
  state.append(badge);
  const [body, group, receives, sent] = [0, 1, 2, 3].map(() => element("span"));
  const [options, preview] = [element("span", { class: "message-options" }), element("span")];
  body.append(options, preview);
  /** @param {Message} message */
  const show = (message) => {
    const { name, short } = stateOf(message);
    badge.className = `badge ${name}`;
    setText(badge, short);
    setText(options, optionsOf(message));
    setText(preview, message.Body.slice(0, PREVIEW_LENGTH));
    setText(group, originOf(message));
    setText(receives, count(Number(message.Attributes.ApproximateReceiveCount ?? 0)));
    const sentAt = Number(message.Attributes.SentTimestamp);
    setText(sent, sentAt ? age(sentAt) : "");
  };
  return { cells: [state, body, group, receives, sent], show };
}

/**
 * The queue whose dead letter a message is, or its message group.
 *
 * @param {Message} message
 */
function originOf({ Attributes: { DeadLetterQueueSourceArn: source, MessageGroupId: group } }) {
  return source ? `from ${source.slice(source.lastIndexOf(":") + 1)}` : (group ?? "");
}
