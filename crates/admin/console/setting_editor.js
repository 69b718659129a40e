// The dialog that edits one attribute of a queue, and sends no other.

import { run } from "./api.js";
import { commandLine } from "./command_line.js";
import { ask, note } from "./dialog.js";
import { element } from "./dom.js";
import { checkbox, conflictCheck } from "./form.js";

/** @typedef {import("./setting_table.js").Setting} Setting */

/**
 * @param {string} tenant
 * @param {string} queue
 * @param {AbortSignal} [signal]
 * @returns {Promise<Record<string, string>>}
 */
export async function readAttributes(tenant, queue, signal) {
  const request = { QueueUrl: queue, AttributeNames: ["All"] };
  return (await run(tenant, "GetQueueAttributes", request, signal)).Attributes;
}

/**
 * @param {string} queue
 * @param {Setting} setting
 * @param {string} value empty if it is not set
 */
export function settingInWords(queue, { type, fifoDefault }, value) {
  const effective = value || (queue.endsWith(".fifo") && fifoDefault);
  return effective ? type.inWords(effective) : "off";
}

/**
 * @param {string} tenant
 * @param {string} queue
 * @param {Setting} setting
 */
export async function editSetting(tenant, queue, setting) {
  const { name, title, hint, type, isOptional, loss } = setting;
  const { [name]: initial = "", QueueArn: arn } = await readAttributes(tenant, queue);
  const editor = type.editor(title, initial, arn);
  const unchanged = isOptional && !initial ? "" : editor.read();
  const fields = element("fieldset", {}, editor.element);
  const unset = settingInWords(queue, setting, "");
  const enabled = checkbox(unset === "off" ? "Enabled" : `Override the default of ${unset}`, true);
  const consent = checkbox(loss);
  consent.element.classList.add("warning");
  const wanted = () => (enabled.box.checked ? editor.read() : "");
  const checkConflict = conflictCheck(initial, (value) => settingInWords(queue, setting, value));
  let current = initial;

  function update() {
    fields.disabled = !enabled.box.checked;
    consent.box.required = Boolean(loss) && Number(wanted()) < Number(current);
    consent.element.hidden = !consent.box.required;
  }
  for (const part of [fields, enabled.box]) part.addEventListener("input", update);
  update();

  return ask({
    title: `${title} of ${queue}`,
    content: [element("p", {}, hint), isOptional && enabled.element, fields, consent.element],
    action: "Save",
    command: () => {
      // The command for an empty field would turn the setting off.
      if (fields.matches(":invalid")) throw new Error("Enter a valid value first.");
      return commandLine(tenant, "queue set", [queue, `${name}=${wanted()}`]);
    },
    isUnchanged: () => wanted() === unchanged,
    act: async () => {
      const value = wanted();
      current = (await readAttributes(tenant, queue))[name] ?? "";
      update();
      checkConflict(current, value);
      await run(tenant, "SetQueueAttributes", { QueueUrl: queue, Attributes: { [name]: value } });
      note(`${title} saved.`);
    },
  });
}
