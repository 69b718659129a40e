// What an operator does to chosen messages, and how a queue or a message group is paused.

import { run } from "./api.js";
import { commandLine } from "./command_line.js";
import { ask, field, note } from "./dialog.js";
import { element } from "./dom.js";
import { counted } from "./format.js";

/** @typedef {import("./types.js").Message} Message */

/**
 * Runs an action for chosen messages. One answer looks only at some thousands of the queue, so it is repeated until all are
 * found or the queue ends. Gives the lists of all answers together.
 *
 * @param {string} tenant
 * @param {string} action
 * @param {object} input
 * @param {Message[]} messages
 * @returns {Promise<Record<string, any[]>>}
 */
async function runForAll(tenant, action, input, messages) {
  const ids = idsOf(messages);
  /** @type {Record<string, any[]>} */
  const all = {};
  let [found, position] = [0, undefined];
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
  return ask({
    title: `Delete ${nameOf(messages)}`,
    content: [
      element("p", {}, `This deletes ${nameOf(messages)} from ${queue}. It cannot be undone.`),
    ],
    action: `Delete ${counted(messages.length, "message")}`,
    dangerous: true,
    typed: messages.length > 1 ? queue : undefined,
    command: () =>
      commandLine(tenant, "message delete", [queue, ...idsOf(messages)], { yes: true }),
    act: async () => {
      const input = { QueueUrl: queue };
      const { Removed: removed } = await runForAll(tenant, "RemoveMessages", input, messages);
      const isAll = removed.length === messages.length;
      note(
        `${counted(removed.length, "message")} deleted${isAll ? "" : "; the others were no longer in the queue"}.`,
      );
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
  return ask({
    title: `Move ${nameOf(messages)}`,
    content: [
      element(
        "p",
        {},
        "Moved messages get a new ID, and their receive counts are reset. Messages in flight are skipped.",
      ),
      field("Destination queue", target),
    ],
    action: `Move ${counted(messages.length, "message")}`,
    command: () =>
      commandLine(tenant, "message move", [queue, ...idsOf(messages)], { to: target.value }),
    act: async () => {
      const input = { QueueUrl: queue, DestinationQueueUrl: target.value || undefined };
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
        "No messages are delivered until you resume it. Sends are still accepted, and messages in flight can still be deleted.",
      ),
    ],
    action: "Pause",
    command: () => commandLine(tenant, "queue pause", [queue], { group }),
    act,
  });
}
