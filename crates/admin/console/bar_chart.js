// A bar chart over time, with axes. It is laid out in pixels, so that its text keeps its size on any screen.

import { drawing, element } from "./dom.js";
import { DAY_MS, HOUR_MS } from "./format.js";

/**
 * @typedef {object} Series
 * @property {{ at: number, value: number, time: string, text: string }[]} bars consecutive periods; the last is incomplete
 * @property {number} periodMs
 * @property {boolean} isBytes
 * @property {string} unit for bytes, what follows the size
 * @property {string} label the text alternative
 */

const HEIGHT = 240;
const MARGIN = { top: 28, right: 20, bottom: 44, left: 48 };

/** The least distance between two labels of the time axis, in pixels. */
const TICK_GAP = 64;
const TICK_STEPS_MS = [1, 2, 3, 6, 12, 24, 48, 96, 168, 336, 720].map((it) => it * HOUR_MS);

const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const COMPACT = new Intl.NumberFormat("en-US", { notation: "compact", maximumFractionDigits: 1 });
const DATE = new Intl.DateTimeFormat("en-US", { month: "short", day: "numeric", timeZone: "UTC" });

export function barChart() {
  const frame = element("div", { class: "bar-chart" });
  /** @type {Series | null} */
  let series = null;
  const render = () => {
    if (series && frame.clientWidth > 0) frame.replaceChildren(picture(series, frame.clientWidth));
  };
  const resized = new ResizeObserver(render);
  resized.observe(frame);
  const show = (/** @type {Series} */ shown) => {
    series = shown;
    render();
  };
  return { element: frame, show, close: () => resized.disconnect() };
}

/**
 * Round values from zero to at least `highest`.
 *
 * @param {number} highest
 * @param {number} stepMin
 */
export function valueTicks(highest, stepMin) {
  const rough = Math.max(highest / 4, stepMin);
  const magnitude = 10 ** Math.floor(Math.log10(rough));
  const step = magnitude * ([1, 2, 5].find((it) => it * magnitude >= rough) ?? 10);
  const steps = Math.max(1, Math.ceil(highest / step));
  return Array.from({ length: steps + 1 }, (_, index) => index * step);
}

/**
 * @param {Series} series
 * @param {number} width
 */
function picture({ bars, periodMs, isBytes, unit, label }, width) {
  const { top, left } = MARGIN;
  const [right, bottom] = [width - MARGIN.right, HEIGHT - MARGIN.bottom];
  const highest = Math.max(...bars.map(({ value }) => value));
  const power = isBytes ? Math.floor(Math.log2(Math.max(1, highest)) / 10) : 0;
  const scale = 1024 ** power;
  const ticks = valueTicks(highest / scale, power > 0 ? 0.1 : 1);
  const y = (/** @type {number} */ value) =>
    bottom - ((bottom - top) * value) / ticks[ticks.length - 1];
  const slot = (right - left) / bars.length;
  const gap = Math.min(slot / 5, 4);

  const valueAxis = ticks.flatMap((tick) => [
    drawing("path", { class: tick === 0 ? "axis" : "rule", d: `M${left},${y(tick)}H${right}` }),
    drawing("text", { x: left - 8, y: y(tick) + 4, "text-anchor": "end" }, COMPACT.format(tick)),
  ]);
  const stepMs =
    TICK_STEPS_MS.find((it) => it >= periodMs && (it / periodMs) * slot >= TICK_GAP) ?? 30 * DAY_MS;
  const timeAxis = bars.flatMap(({ at, time }, index) => {
    if (at % stepMs !== 0) return [];
    // An hour is labelled at its start, and a day at its middle.
    const x = left + (index + (periodMs === DAY_MS ? 0.5 : 0)) * slot;
    const text = at % DAY_MS === 0 ? DATE.format(at) : time.slice(-5);
    return [
      drawing("path", { class: "axis", d: `M${x},${bottom}v5` }),
      drawing("text", { x, y: bottom + 19, "text-anchor": "middle" }, text),
    ];
  });
  const columns = bars.map(({ value, time, text }, index) => {
    // The smallest value must still differ from zero.
    const height = value > 0 ? Math.max(1.5, bottom - y(value / scale)) : 0;
    const box = { x: left + index * slot + gap / 2, y: bottom - height, width: slot - gap, height };
    const kind = index === bars.length - 1 ? "bar incomplete" : "bar";
    return drawing("rect", { class: kind, ...box }, drawing("title", {}, `${time} UTC: ${text}`));
  });
  return drawing(
    "svg",
    { width, height: HEIGHT, role: "img", "aria-label": label },
    drawing("text", { x: 0, y: 12 }, `${isBytes ? BYTE_UNITS[power] : ""}${unit}`),
    ...valueAxis,
    ...columns,
    ...timeAxis,
    drawing(
      "text",
      { x: (left + right) / 2, y: HEIGHT - 4, "text-anchor": "middle" },
      "Time (UTC)",
    ),
  );
}
