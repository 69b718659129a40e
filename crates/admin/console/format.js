// Numbers, times and sizes as the console shows them.

const WHOLE = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const TENTHS = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1 });

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

/** @param {number} number */
export const count = (number) => WHOLE.format(number);

/**
 * A number with its noun: `1 message`, `2 messages`.
 *
 * @param {number} number
 * @param {string} noun
 */
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/**
 * Messages in a second.
 *
 * @param {number} perSecond
 */
export const rate = (perSecond) => (perSecond < 10 ? TENTHS : WHOLE).format(perSecond);

/** @param {number} ms */
export function latency(ms) {
  if (ms < 1) return `${ms.toFixed(2)} ms`;
  return ms < 1_000 ? `${rate(ms)} ms` : `${rate(ms / 1_000)} s`;
}

/**
 * A duration in its two largest units.
 *
 * @param {number} seconds
 */
export function duration(seconds) {
  const whole = Math.floor(seconds);
  if (whole < 60) return `${whole} s`;
  const minutes = Math.floor(whole / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  const [large, unit, rest, smaller] =
    hours < 24 ? [hours, "h", minutes % 60, "min"] : [Math.floor(hours / 24), "d", hours % 24, "h"];
  return rest === 0 ? `${large} ${unit}` : `${large} ${unit} ${rest} ${smaller}`;
}

/** @param {number} bytes */
export function size(bytes) {
  const units = ["KiB", "MiB", "GiB", "TiB"];
  if (bytes < 1024) return `${Math.round(bytes)} B`;
  const power = Math.min(Math.floor(Math.log2(bytes) / 10), units.length);
  return `${TENTHS.format(bytes / 1024 ** power)} ${units[power - 1]}`;
}

/**
 * A moment in local time, to the second.
 *
 * @param {number} ms since the epoch
 */
export function moment(ms) {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return local.toISOString().slice(0, 19).replace("T", " ");
}

/**
 * A moment in RFC 3339, to the second, as the API and the CLI take it.
 *
 * @param {number} ms since the epoch
 */
export const timestamp = (ms) => `${new Date(ms).toISOString().slice(0, 19)}Z`;

/**
 * The time since a moment.
 *
 * @param {number} ms since the epoch
 */
export const age = (ms) => `${duration(Math.max(0, Date.now() - ms) / 1_000)} ago`;
