// Controls and checks that several dialogs share.

import { messageOf, note } from "./dialog.js";
import { button, element } from "./dom.js";

/**
 * A button that runs one task at a time, and reports its failure. It is not disabled meanwhile, so it keeps the focus.
 *
 * @param {string} text
 * @param {() => Promise<unknown>} task
 * @param {Record<string, unknown>} [attributes]
 */
export function taskButton(text, task, attributes) {
  let isRunning = false;
  /** @param {MouseEvent} click */
  const start = async (click) => {
    if (isRunning || click.detail > 1) return;
    isRunning = true;
    await task().catch((error) => note(messageOf(error)));
    isRunning = false;
  };
  return button(text, start, attributes);
}

/**
 * @param {string[][]} choices the value and the title of each
 * @param {string} [selected] by default the first
 */
export const select = (choices, selected) =>
  element(
    "select",
    {},
    ...choices.map(([value, title]) =>
      element("option", { value, selected: value === selected }, title),
    ),
  );

/**
 * @param {import("./dom.js").Child} text
 * @param {boolean} [checked]
 */
export function checkbox(text, checked = false) {
  const box = element("input", { type: "checkbox", checked });
  return { box, element: element("label", { class: "option" }, box, text) };
}

/** @param {import("./dom.js").Child[]} fields */
export const fieldRow = (...fields) => element("div", { class: "field-row" }, ...fields);

/**
 * Detects that a value has changed on the server since the user saw it.
 *
 * @param {string} seen the value that the dialog opened with
 * @param {(value: string) => string} inWords
 * @returns {(current: string, wanted: string) => void} throws once for each such change
 */
export function conflictCheck(seen, inWords) {
  return (current, wanted) => {
    // The wanted value may be the result of an attempt whose response was lost.
    if (current === seen || current === wanted) return;
    seen = current;
    throw new Error(
      `This has meanwhile been changed to: ${inWords(current)}. Save again to replace that.`,
    );
  };
}

/**
 * An id that makes a retry safe. `crypto.randomUUID` is unavailable to pages without TLS.
 *
 * @param {number} length
 */
export const randomDigits = (length) =>
  crypto
    .getRandomValues(new Uint32Array(length))
    .map((number) => number % 10)
    .join("");
