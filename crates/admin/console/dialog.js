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
 * @param {() => boolean} [options.isUnchanged] whether there is nothing to save
 * @param {() => Promise<unknown>} [options.act] absent if the dialog only shows something
 * @returns {Promise<boolean>} whether it was done, even if the dialog was closed meanwhile
 */
export function ask({
  title,
  content,
  action,
  dangerous = false,
  typed,
  command,
  isUnchanged,
  act,
}) {
  const failure = element("p", { class: "failure", role: "alert", hidden: true });
  const submit = element("button", { class: dangerous ? "danger" : "primary" }, action);
  const confirmation = typed
    ? element("input", { autocomplete: "off", spellcheck: "false" })
    : null;
  const heading = element("h2", { id: "dialog-title" }, title);
  /** @param {unknown} error */
  const fail = (error) => {
    if (!dialog.open) return note(messageOf(error));
    setText(failure, messageOf(error));
    failure.hidden = false;
  };
  const copyCommand = async () => command && copy(command(), "Command");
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
      command ? button("Copy as command", () => copyCommand().catch(fail)) : null,
      element("span", { class: "stretch" }),
      act && button("Cancel", () => dialog.close()),
      submit,
    ),
  );
  const dialog = element("dialog", { "aria-labelledby": "dialog-title" }, form);
  /** @type {Promise<void> | null} */
  let pending = null;
  const check = () =>
    (submit.disabled = pending !== null || (confirmation !== null && confirmation.value !== typed));
  confirmation?.addEventListener("input", check);
  check();
  form.lastElementChild?.addEventListener("click", ignoreRepeatedClick, { capture: true });
  return new Promise((resolve) => {
    let [isDone, attempts] = [false, 0];
    const attempt = async () => {
      // After a failed attempt, the server may no longer have the initial value.
      attempts += 1;
      if (attempts > 1 || !isUnchanged?.()) await act?.();
      isDone = true;
      dialog.close();
    };
    form.addEventListener("submit", async (event) => {
      event.preventDefault();
      const focused = /** @type {HTMLElement} */ (document.activeElement);
      failure.hidden = true;
      pending = attempt().catch(fail);
      check();
      await pending;
      pending = null;
      check();
      if (dialog.open) focused.focus();
    });
    // Closing gives the focus back to the element that had it.
    dialog.addEventListener("close", async () => {
      dialog.remove();
      await pending;
      resolve(isDone);
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}

/**
 * The second half of a double click would confirm or dismiss what the user has not read yet.
 *
 * @param {Event} click
 */
function ignoreRepeatedClick(click) {
  if (/** @type {MouseEvent} */ (click).detail < 2) return;
  click.preventDefault();
  click.stopPropagation();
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
