// Questions in a dialog, and short notes.

import { button, element, setText } from "./dom.js";

/** How long a note stays. */
const NOTE_MS = 6_000;

/**
 * Says what happened, also to screen readers.
 *
 * @param {string} text
 */
export function note(text) {
  const notes = /** @type {HTMLElement} */ (document.getElementById("notes"));
  const shown = element("p", { class: "note" }, text);
  notes.append(shown);
  setTimeout(() => shown.remove(), NOTE_MS);
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {Record<string, unknown>} [attributes] */
export const input = (attributes) =>
  element("input", { autocomplete: "off", spellcheck: "false", ...attributes });

/**
 * A field with its label, and a hint below.
 *
 * @param {string} label
 * @param {HTMLElement} control
 * @param {string} [hint]
 */
export function field(label, control, hint) {
  return element(
    "label",
    { class: "field" },
    element("span", { class: "field-name" }, label),
    control,
    hint ? element("small", {}, hint) : null,
  );
}

/**
 * Opens a dialog that does something. It stays open, and says why, while that fails.
 *
 * @param {object} options
 * @param {string} options.title
 * @param {import("./dom.js").Child[]} options.content
 * @param {string} options.action what the button says
 * @param {boolean} [options.dangerous]
 * @param {string} [options.typed] what must be typed before the button works
 * @param {() => string} [options.command] the same as a command
 * @param {() => Promise<unknown>} options.act
 * @returns {Promise<boolean>} whether it was done
 */
export function ask({ title, content, action, dangerous = false, typed, command, act }) {
  const failure = element("p", { class: "failure", role: "alert", hidden: true });
  const submit = element("button", { class: dangerous ? "danger" : "primary" }, action);
  const confirmation = typed
    ? element("input", { autocomplete: "off", spellcheck: "false" })
    : null;
  const heading = element("h2", { id: "dialog-title" }, title);
  const form = element(
    "form",
    {},
    heading,
    ...content,
    confirmation && field(`Type ${typed} to confirm`, confirmation),
    failure,
    element(
      "div",
      { class: "dialog-actions" },
      command ? button("Copy as command", () => copy(command(), "Command")) : null,
      element("span", { class: "stretch" }),
      button("Cancel", () => dialog.close()),
      submit,
    ),
  );
  const dialog = element("dialog", { "aria-labelledby": "dialog-title" }, form);
  const check = () => (submit.disabled = confirmation !== null && confirmation.value !== typed);
  confirmation?.addEventListener("input", check);
  check();
  return new Promise((resolve) => {
    let isDone = false;
    form.addEventListener("submit", async (event) => {
      event.preventDefault();
      submit.disabled = true;
      failure.hidden = true;
      try {
        await act();
        isDone = true;
        dialog.close();
      } catch (error) {
        setText(failure, messageOf(error));
        failure.hidden = false;
        check();
      }
    });
    // Closing gives the focus back to the element that had it.
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(isDone);
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}

/**
 * @param {string} text
 * @param {string} what names it in the note
 */
export async function copy(text, what) {
  try {
    await navigator.clipboard.writeText(text);
    note(`${what} copied.`);
  } catch {
    // Browsers refuse the clipboard to pages without TLS that are not on loopback.
    note(`The browser denied access to the clipboard. ${what}: ${text}`);
  }
}
