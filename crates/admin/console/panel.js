// A section of a page. Each loads its own data and shows its own error, so that one cannot break the others.

import { denial, may } from "./access.js";
import { setOption } from "./address.js";
import { copy, messageOf } from "./dialog.js";
import { button, element, setText, withCode } from "./dom.js";

/** @typedef {import("./dom.js").Child} Child */

/**
 * @param {object} options
 * @param {string} options.title
 * @param {import("./access.js").Permission} options.permission
 * @param {HTMLElement[]} [options.controls]
 * @param {() => string} [options.command] the equivalent command
 */
export function panel({ title, permission, controls = [], command }) {
  const isAllowed = may(permission);
  const status = element("p", { class: "panel-status", role: "status" });
  setText(status, isAllowed ? "Loading…" : denial("this section"));
  const body = element("div", { class: "panel-body" });
  const copier =
    command && button("Copy as command", () => copy(command(), "Command"), { class: "quiet" });
  const tools = isAllowed ? [...controls, copier] : [];
  const head = element("header", { class: "tools" }, element("h2", {}, title), ...tools);
  let loading = new AbortController();

  /**
   * Cancels the previous load. After a failure the body is hidden, because it may not match the controls.
   *
   * @template Data
   * @param {(signal: AbortSignal) => Promise<Data>} read
   * @param {(data: Data) => void} show
   */
  async function load(read, show) {
    if (!isAllowed) return;
    loading.abort();
    loading = new AbortController();
    const { signal } = loading;
    try {
      const data = await read(signal);
      signal.throwIfAborted();
      [status.hidden, body.hidden] = [true, false];
      show(data);
    } catch (error) {
      if (signal.aborted) return;
      [status.hidden, body.hidden] = [false, true];
      status.className = "warning";
      status.replaceChildren(...withCode(messageOf(error)));
    }
  }

  return {
    element: element("section", { class: "panel", "aria-label": title }, head, status, body),
    body,
    load,
    close: () => loading.abort(),
  };
}

/**
 * A drop-down list whose value is an option of the address. The default is the choice that says so, or the first.
 *
 * @param {string} label
 * @param {string} name of the option
 * @param {URLSearchParams} options
 * @param {Record<string, { title: string, isDefault?: boolean }>} choices
 * @param {() => void} onChange
 */
export function choice(label, name, options, choices, onChange) {
  const values = Object.keys(choices);
  const byDefault = values.find((value) => choices[value].isDefault) ?? values[0];
  const initial = values.find((value) => value === options.get(name)) ?? byDefault;
  const onchange = () => {
    setOption(name, select.value === byDefault ? "" : select.value);
    onChange();
  };
  const select = element(
    "select",
    { "aria-label": label, onchange },
    ...Object.entries(choices).map(([value, { title }]) =>
      element("option", { value, selected: value === initial }, title),
    ),
  );
  return select;
}

/**
 * A table that scrolls sideways on a narrow screen.
 *
 * @param {string} label
 * @param {string[]} titles
 */
export function table(label, titles) {
  const rows = element("tbody");
  const head = element("tr", {}, ...titles.map((title) => element("th", { scope: "col" }, title)));
  const frame = element(
    "div",
    { class: "table-frame", tabindex: 0 },
    element("table", { "aria-label": label }, element("thead", {}, head), rows),
  );
  return { element: frame, rows };
}

/** @param {Child[]} cells */
export const tableRow = (cells) => element("tr", {}, ...cells.map((it) => element("td", {}, it)));
