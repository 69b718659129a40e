// What an operator does to chosen messages, and how a queue or a message group is paused.

import { run } from "./api.js";
import { commandLine } from "./command_line.js";
import { ask, field, messageOf, note } from "./dialog.js";
import { button, element } from "./dom.js";
import { counted } from "./format.js";

/** @typedef {import("./responses.js").Message} Message */

/** The attributes of a button that deletes something. */
export const DANGER = { class: "danger-quiet" };

/**
 * A button that runs an action, and calls `onChange` if it was confirmed.
 *
 * @param {string} text
 * @param {() => Promise<boolean>} act
 * @param {() => void} onChange
 * @param {Record<string, unknown>} [attributes]
 */
export function actionButton(text, act, onChange, attributes) {
  const onclick = () =>
    act().then(
      (isDone) => isDone && onChange(),
      (error) => note(messageOf(error)),
    );
  return button(text, onclick, attributes);
}

/**
 * The buttons for one message.
 *
 * @param {string} tenant
 * @param {string} queue
 * @param {Message} message
 * @param {() => void} onChange
 * @param {boolean} [isPaused] whether its group is paused
 */
export function messageButtons(
  tenant,
  queue,
  message,
  onChange,
  isPaused = message.WaitsFor === "Resume",
) {
  const buttons = [
    actionButton("Move", () => moveMessages(tenant, queue, [message]), onChange),
    actionButton("Delete", () => removeMessages(tenant, queue, [message]), onChange, DANGER),
  ];
  if (isInFlight(message)) {
    buttons.unshift(
      actionButton("Release", () => releaseMessage(tenant, queue, message), onChange),
    );
  }
  const group = fifoGroupOf(queue, [message]);
  if (group) {
    const toggle = () => setPaused(tenant, queue, !isPaused, group);
    buttons.push(actionButton(isPaused ? "Resume group" : "Pause group", toggle, onChange));
  }
  return buttons;
}

/**
 * Runs an action for chosen messages. One answer looks only at some thousands of the queue, so it is repeated until all are
 * found or the queue ends. Gives the lists of all answers together.
 *
 * @template {"MoveMessages" | "ReleaseMessages" | "RemoveMessages"} Action
 * @param {string} tenant
 * @param {Action} action
 * @param {object} input
 * @param {Message[]} messages
 * @returns {Promise<Omit<import("./types.js").ResponseOf<Action>, "LookedAt" | "Position">>}
 */
async function runForAll(tenant, action, input, messages) {
  const ids = idsOf(messages);
  /** @type {any} */
  const all = {};
  let found = 0;
  /** @type {string | null | undefined} */
  let position;
  do {
    const chosen = { MessageIds: ids, MaxNumberOfMessages: ids.length, Position: position };
    const answer = await run(tenant, action, { ...input, ...chosen });
    position = answer.Position;
    for (const [name, list] of Object.entries(answer)) {
      if (!Array.isArray(list)) continue;
      all[name] = [...(all[name] ?? []), ...list];
      found += list.length;
    }
  } while (position && found < ids.length);
  return all;
}

/** @param {Message[]} messages */
const idsOf = (messages) => messages.map(({ MessageId }) => MessageId);

/** @param {Message} message */
const isInFlight = ({ WaitsFor }) => WaitsFor === "Deletion";

/**
 * The FIFO group that all these messages share, if there is one. With it the node need not scan other groups.
 *
 * @param {string} queue
 * @param {Message[]} messages
 */
function fifoGroupOf(queue, messages) {
  const groups = new Set(messages.map(({ Attributes }) => Attributes.MessageGroupId));
  return queue.endsWith(".fifo") && groups.size === 1 ? [...groups][0] : undefined;
}

/** @param {Message[]} messages */
const nameOf = (messages) =>
  messages.length === 1 ? `message ${messages[0].MessageId}` : counted(messages.length, "message");

/**
 * Deletes messages, those in flight included.
 *
 * @param {string} tenant
 * @param {string} queue
 * @param {Message[]} messages
 */
export function removeMessages(tenant, queue, messages) {
  const group = fifoGroupOf(queue, messages);
  return ask({
    title: `Delete ${nameOf(messages)}`,
    content: [
      element("p", {}, `This deletes ${nameOf(messages)} from ${queue}. It cannot be undone.`),
    ],
    action: `Delete ${counted(messages.length, "message")}`,
    dangerous: true,
    typed: messages.length > 1 ? queue : undefined,
    command: () =>
      commandLine(tenant, "message delete", [queue, ...idsOf(messages)], { group, yes: true }),
    act: async () => {
      const input = { QueueUrl: queue, MessageGroupId: group };
      const { Removed: removed } = await runForAll(tenant, "RemoveMessages", input, messages);
      const isAll = removed.length === messages.length;
      note(
        `${counted(removed.length, "message")} deleted${isAll ? "" : "; the others were no longer in the queue"}.`,
      );
    },
  });
}

/**
 * Ends the delivery that the page shows. A later delivery is not affected.
 *
 * @param {string} tenant
 * @param {string} queue
 * @param {Message} message
 */
function releaseMessage(tenant, queue, message) {
  const { MessageId: id, ReceiveNumber: number = 0 } = message;
  return ask({
    title: `Release message ${id}`,
    content: [
      element(
        "p",
        {},
        "The message becomes visible at once. Its consumer is not stopped, so it may be processed twice.",
      ),
    ],
    action: "Release message",
    command: () =>
      commandLine(tenant, "message release", [queue, id], {
        "receive-number": String(number),
        yes: true,
      }),
    act: async () => {
      const input = { QueueUrl: queue, ReceiveNumbers: { [id]: number } };
      const { Released: released, Left: left } = await runForAll(tenant, "ReleaseMessages", input, [
        message,
      ]);
      const reason = left[0]?.Reason ?? "it is no longer in flight";
      note(released.length > 0 ? "Message released." : `The message was not released: ${reason}.`);
    },
  });
}

/**
 * Moves messages to another queue, or dead letters back to where they came from.
 *
 * @param {string} tenant
 * @param {string} queue
 * @param {Message[]} messages
 */
export function moveMessages(tenant, queue, messages) {
  const areDeadLetters = messages.every(({ Attributes }) => Attributes.DeadLetterQueueSourceArn);
  const target = element("input", {
    autocomplete: "off",
    spellcheck: "false",
    required: !areDeadLetters,
    placeholder: areDeadLetters ? "the source queue of each message" : "",
  });
  const group = fifoGroupOf(queue, messages);
  const force = element("input", { type: "checkbox" });
  return ask({
    title: `Move ${nameOf(messages)}`,
    content: [
      element("p", {}, "Moved messages get a new ID, and their receive counts are reset."),
      field("Destination queue", target),
      element(
        "label",
        { class: "option" },
        force,
        "Force: also move messages in flight. Their consumers are not stopped.",
      ),
    ],
    action: `Move ${counted(messages.length, "message")}`,
    command: () =>
      commandLine(tenant, "message move", [queue, ...idsOf(messages)], {
        group,
        to: target.value,
        force: force.checked || undefined,
        yes: force.checked || undefined,
      }),
    act: async () => {
      const input = {
        QueueUrl: queue,
        MessageGroupId: group,
        DestinationQueueUrl: target.value || undefined,
        Force: force.checked || undefined,
      };
      const answer = await runForAll(tenant, "MoveMessages", input, messages);
      const { Moved: moved, Left: left } = answer;
      const reason =
        left.length > 0 ? ` ${counted(left.length, "message")} skipped: ${left[0].Reason}.` : "";
      if (moved.length === 0 && reason) throw new Error(reason.trim());
      const gone = messages.length - moved.length - left.length;
      const missing = gone > 0 ? ` ${counted(gone, "message")} had already left the queue.` : "";
      note(`${counted(moved.length, "message")} moved.${reason}${missing}`);
    },
  });
}

/**
 * Stops or resumes receives of a queue or of one message group.
 *
 * @param {string} tenant
 * @param {string} queue
 * @param {boolean} isPaused what it is to be
 * @param {string} [group]
 */
export async function setPaused(tenant, queue, isPaused, group) {
  const what = group ? `message group ${group} of ${queue}` : queue;
  const act = () =>
    run(tenant, isPaused ? "PauseQueue" : "ResumeQueue", {
      QueueUrl: queue,
      MessageGroupId: group,
    });
  if (!isPaused) {
    await act();
    note(`Resumed ${what}.`);
    return true;
  }
  return ask({
    title: `Pause ${what}`,
    content: [
      element(
        "p",
        {},
        "No messages are delivered until you resume it, but they still expire. Sends are still accepted, and messages in flight can still be deleted.",
      ),
    ],
    action: "Pause",
    command: () => commandLine(tenant, "queue pause", [queue], { group }),
    act,
  });
}
