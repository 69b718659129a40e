// The resources that a node or router uses, each against its limit.

import { drawing, element } from "./dom.js";
import { count, duration, rate, size } from "./format.js";
import { levelOf } from "./tenant_limits.js";

/** @typedef {import("./types.js").Process} Process */

/** The age from which a report has missed two of its successors. */
const STALE_MS = 25_000;

/** @param {Process} process */
export const isStale = (process) => process.age_ms > STALE_MS;

/**
 * @param {Process} process
 * @param {boolean} isDown
 */
export function uptime({ age_ms: ageMs, uptime_ms: uptimeMs }, isDown) {
  return isDown ? `values from ${duration(ageMs / 1_000)} ago` : `up ${duration(uptimeMs / 1_000)}`;
}

/** @param {number} value */
const cores = (value) => (Number.isInteger(value) ? rate(value) : value.toFixed(2));

/** @param {Process} process */
export function resourceMeters(process) {
  const { disk_used_bytes: used, disk_free_bytes: free } = process;
  return element(
    "div",
    { class: "meters" },
    meter("CPU cores", cores, process.cpu_cores, process.cpu_cores_max),
    meter("Memory", size, process.resident_bytes, process.resident_bytes_max),
    meter("Connections", count, process.connections, process.connections_max),
    !process.router && meter("Memory budget", size, process.state_bytes, process.state_bytes_max),
    meter("Descriptors", count, process.descriptors, process.descriptors_max),
    !process.router &&
      meter("Disk", size, used, used === null || free === null ? null : used + free),
  );
}

/**
 * @param {string} title
 * @param {(value: number) => string} format
 * @param {number | null} used
 * @param {number | null} limit
 */
function meter(title, format, used, limit) {
  const share = used !== null && limit ? Math.min(1, used / limit) : 0;
  const level = levelOf(share);
  const percent = `${Math.floor(100 * share)}%`;
  return element(
    "div",
    { class: `meter ${level}`, role: "group", "aria-label": title },
    element(
      "p",
      { class: "meter-title" },
      title,
      level && element("span", { class: `badge ${level}` }, percent),
    ),
    element(
      "p",
      {},
      element("strong", {}, used === null ? "–" : format(used)),
      limit ? element("small", {}, ` of ${format(limit)}`) : null,
    ),
    drawing("svg", { "aria-hidden": "true" }, drawing("rect", { width: percent, height: "100%" })),
  );
}
