// The trend in the list of queues: each queue's depth while the list was open.

import { drawing } from "./dom.js";

/** How far back a line goes at most, and at least: the first samples are not pressed into the edge. */
const SPAN_MS = 5 * 60_000;
const FIRST_SPAN_MS = 20_000;

/** @typedef {{ at: number, messages: number }} Sample */

/** By tenant and queue, while the page is open. Queues that never had a message have none. */
/** @type {Map<string, Sample[]>} */
const samples = new Map();

/**
 * Adds what a queue has now.
 *
 * @param {string} key
 * @param {number} messages
 * @param {number} now
 */
export function record(key, messages, now) {
  const line = samples.get(key);
  if (!line) {
    if (messages > 0) samples.set(key, [{ at: now, messages }]);
    return;
  }
  while (line.length > 0 && line[0].at < now - SPAN_MS) line.shift();
  line.push({ at: now, messages });
}

/**
 * The line of a queue, and the area below it, in a box of `width` by `height`.
 *
 * @param {string} key
 * @param {number} width
 * @param {number} height
 * @param {number} now
 */
function paths(key, width, height, now) {
  const line = samples.get(key) ?? [];
  if (line.length < 2) return { line: "", area: "" };
  const highest = line.reduce((most, { messages }) => Math.max(most, messages), 1);
  const span = Math.max(FIRST_SPAN_MS, now - line[0].at);
  const x = (/** @type {number} */ at) => (width * (1 - (now - at) / span)).toFixed(1);
  const y = (/** @type {number} */ messages) =>
    (height - 1 - (height - 2) * (messages / highest)).toFixed(1);
  const points = line.map(({ at, messages }) => `${x(at)},${y(messages)}`).join("L");
  return {
    line: `M${points}`,
    area: `M${x(line[0].at)},${height}L${points}V${height}Z`,
  };
}

/**
 * A drawing with one line, which `show` replaces.
 *
 * @param {number} width
 * @param {number} height
 */
export function sparkline(width, height) {
  const area = drawing("path", { class: "area" });
  const line = drawing("path", { class: "line" });
  const attributes = { class: "chart", viewBox: `0 0 ${width} ${height}`, "aria-hidden": "true" };
  const picture = drawing("svg", { ...attributes, preserveAspectRatio: "none" }, area, line);
  const show = (/** @type {string} */ key, /** @type {number} */ now) => {
    const made = paths(key, width, height, now);
    area.setAttribute("d", made.area);
    line.setAttribute("d", made.line);
  };
  return { picture, show };
}
