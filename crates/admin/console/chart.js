// A line chart over time, with axes, gaps, event markers, and a cursor for pointer and keyboard.

import { valueTicks } from "./bar_chart.js";
import { drawing, element, setText } from "./dom.js";
import { HOUR_MS, moment } from "./format.js";

/**
 * @typedef {object} Unit
 * @property {(value: number) => string} format
 * @property {[number, string][]} scales the divisors and suffixes of the axis, ascending
 * @property {number} stepMin the least distance between two ticks
 */

/**
 * @typedef {object} ChartOptions
 * @property {string} title
 * @property {Unit} unit
 * @property {[name: string, label: string, colour: string][]} lines
 * @property {string} [gapsOf] the series whose nulls are lost samples; by default the first line
 */

/** @typedef {{ at: number, kind: string, text: string }} Marker */
/** @typedef {import("./responses.js").TimeSeries & { markers: Marker[] }} ChartData */

const MARGIN = { top: 16, right: 4, bottom: 22, left: 54 };

/** The least distance between two time labels, and how near the cursor must be to a marker, in pixels. */
const TICK_GAP = 48;
const MARKER_REACH = 6;
const TIP_MARKERS_MAX = 3;
const TICK_STEPS_MS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360].map((minutes) => minutes * 60_000);

/** By how many points each key moves the cursor. @type {Record<string, number>} */
const KEYS = {
  ArrowLeft: -1,
  ArrowDown: -1,
  ArrowRight: 1,
  ArrowUp: 1,
  PageDown: -30,
  PageUp: 30,
  Home: -Infinity,
  End: Infinity,
};

/** @type {Record<string, string>} */
const SYMBOLS = { failover: "M0,-5l5,5l-5,5l-5,-5z", start: "M0,-5l5,9h-10z" };
const STOP_SYMBOL = "M-4,-4h8v8h-8z";

/**
 * @param {string} kind
 * @param {number} x
 */
export const markerSymbol = (kind, x, y = 6) =>
  drawing("path", {
    class: `marker ${kind}`,
    d: SYMBOLS[kind] ?? STOP_SYMBOL,
    transform: `translate(${x},${y})`,
  });

/**
 * @param {ChartOptions} options
 * @param {(at: number | null) => void} onCursor the user selected a time, or left the chart
 */
export function lineChart(options, onCursor) {
  const { title, unit, lines, gapsOf = lines[0][0] } = options;
  const picture = drawing("svg", { "aria-hidden": "true" });
  const cursor = element("div", { class: "cursor", hidden: true });
  const tip = element("div", { class: "tip", hidden: true });
  const plot = element(
    "div",
    { class: "plot", role: "slider", tabindex: 0, "aria-label": title },
    picture,
    cursor,
    tip,
  );
  const values = lines.map(() => element("dd", {}, "–"));
  const legend = lines.map(([, label, colour], line) =>
    element("div", { class: colour }, element("dt", {}, label), values[line]),
  );
  /** @type {ChartData | null} */
  let data = null;
  /** A time, not an index, so that the cursor stays on its sample when the chart advances. @type {number | null} */
  let selected = null;
  let pointWidth = 1;

  const lastIndex = () => (data?.series[gapsOf].length ?? 1) - 1;
  const clamp = (/** @type {number} */ index) =>
    Math.max(0, Math.min(lastIndex(), Math.floor(index)));

  function cursorIndex() {
    if (data && selected !== null) return clamp((selected - data.start_ms) / data.step_ms);
    return lastIndex();
  }

  function showValues() {
    if (!data) return;
    const { series, markers, start_ms: start, step_ms: step } = data;
    const index = cursorIndex();
    const at = start + index * step;
    const readings = lines.map(([name, label], line) => {
      const value = series[name][index];
      setText(values[line], value === null ? "–" : unit.format(value));
      return `${label}: ${values[line].textContent}`;
    });
    const reach = step * Math.max(0.5, MARKER_REACH / pointWidth);
    const near = markers.filter((marker) => Math.abs(marker.at - at - step / 2) <= reach);
    const rows = [
      moment(at),
      ...(series[gapsOf][index] === null ? ["No data"] : readings),
      ...near.slice(0, TIP_MARKERS_MAX).map(({ text }) => text),
    ];
    if (near.length > TIP_MARKERS_MAX) rows.push(`and ${near.length - TIP_MARKERS_MAX} more`);
    plot.setAttribute("aria-valuemax", String(lastIndex()));
    plot.setAttribute("aria-valuenow", String(index));
    plot.setAttribute("aria-valuetext", rows.join(", "));
    cursor.hidden = selected === null;
    const x = MARGIN.left + (index + 0.5) * pointWidth;
    cursor.style.left = `${x}px`;
    if (tip.hidden) return;
    tip.replaceChildren(...rows.map((row) => element("p", {}, row)));
    const fitsRight = x + 8 + tip.offsetWidth <= plot.clientWidth;
    tip.style.left = `${fitsRight ? x + 8 : Math.max(0, x - 8 - tip.offsetWidth)}px`;
  }

  function render() {
    const { clientWidth: width, clientHeight: height } = plot;
    if (!data || width === 0) return;
    pointWidth = (width - MARGIN.left - MARGIN.right) / (lastIndex() + 1);
    picture.replaceChildren(...shapes(options, data, pointWidth, height));
    showValues();
  }

  /** @param {number} index */
  function select(index) {
    if (!data) return;
    onCursor(data.start_ms + clamp(index) * data.step_ms);
    tip.hidden = false;
    showValues();
  }

  const follow = (/** @type {MouseEvent} */ { clientX }) =>
    select((clientX - plot.getBoundingClientRect().left - MARGIN.left) / pointWidth);
  plot.addEventListener("pointerdown", follow);
  plot.addEventListener("pointermove", follow);
  // A lifted finger also leaves, but its values must stay readable.
  plot.addEventListener("pointerleave", (event) => event.pointerType !== "touch" && onCursor(null));
  plot.addEventListener("pointercancel", () => onCursor(null));
  plot.addEventListener("focus", () => select(cursorIndex()));
  plot.addEventListener("blur", () => !tip.hidden && onCursor(null));
  plot.addEventListener("keydown", (event) => {
    if (event.key === "Escape") onCursor(null);
    if (!(event.key in KEYS) || event.altKey || event.metaKey || event.ctrlKey) return;
    event.preventDefault();
    select(cursorIndex() + KEYS[event.key]);
  });
  const resized = new ResizeObserver(render);
  resized.observe(plot);

  return {
    element: element(
      "figure",
      { class: "line-chart" },
      element("figcaption", {}, title),
      element("dl", {}, ...legend),
      plot,
    ),
    show: (/** @type {ChartData} */ shown) => {
      data = shown;
      render();
    },
    setCursor: (/** @type {number | null} */ at) => {
      selected = at;
      tip.hidden = true;
      showValues();
    },
    close: () => resized.disconnect(),
  };
}

/**
 * @param {ChartOptions} options
 * @param {ChartData} data
 * @param {number} pointWidth
 * @param {number} height
 */
function shapes({ unit, lines, gapsOf = lines[0][0] }, data, pointWidth, height) {
  const { series, markers, start_ms: start, step_ms: step } = data;
  const points = series[gapsOf].length;
  const x = (/** @type {number} */ index) => MARGIN.left + index * pointWidth;
  const [top, bottom] = [MARGIN.top, height - MARGIN.bottom];
  const highest = Math.max(...lines.flatMap(([name]) => series[name].map(Number))) || 1;
  const [scale, suffix] =
    unit.scales.findLast(([divisor]) => highest >= 2 * divisor) ?? unit.scales[0];
  const ticks = valueTicks(highest / scale, unit.stepMin);
  const y = (/** @type {number} */ value) =>
    bottom - ((bottom - top) * value) / scale / ticks[ticks.length - 1];

  const gaps = runs(series[gapsOf], true).flatMap(([from, to]) => {
    const width = x(to) - x(from);
    const middle = { x: x(from) + width / 2, y: top - 5, "text-anchor": "middle" };
    const area = drawing("rect", { class: "gap", x: x(from), y: top, width, height: bottom - top });
    return width > 1.5 * TICK_GAP ? [area, drawing("text", middle, "no data")] : [area];
  });
  const valueAxis = ticks.flatMap((tick) => {
    const label = tick === 0 ? "0" : `${Number(tick.toPrecision(6))}${suffix}`;
    return [
      drawing("path", {
        class: tick ? "rule" : "axis",
        d: `M${x(0)},${y(tick * scale)}H${x(points)}`,
      }),
      drawing("text", { x: x(0) - 6, y: y(tick * scale) + 4, "text-anchor": "end" }, label),
    ];
  });
  const tickMs = TICK_STEPS_MS.find((ms) => (ms / step) * pointWidth >= TICK_GAP) ?? 12 * HOUR_MS;
  const timeAxis = series[gapsOf].flatMap((_, index) => {
    const at = start + index * step;
    const local = at - new Date(at).getTimezoneOffset() * 60_000;
    if (local % tickMs >= step || x(points) - x(index) < TICK_GAP / 4) return [];
    return [
      drawing("path", { class: "axis", d: `M${x(index)},${bottom}v4` }),
      drawing(
        "text",
        { x: x(index), y: bottom + 17, "text-anchor": "middle" },
        moment(at).slice(11, 16),
      ),
    ];
  });
  const events = markers.flatMap(({ at, kind }) => {
    const position = x(Math.max(0, Math.min(points, (at - start) / step)));
    // A failover usually coincides with a stop, so their symbols have separate rows.
    return [
      drawing("path", { class: "event", d: `M${position},10V${bottom}` }),
      markerSymbol(kind, position, kind === "failover" ? top : undefined),
    ];
  });
  const paths = lines.map(([name, , colour]) => {
    const coordinates = series[name].map((value, index) => `${x(index + 0.5)},${y(value ?? 0)}`);
    // `h0` makes a single sample between two gaps a dot.
    const parts = runs(series[name], false).map(
      (run) => `M${coordinates.slice(...run).join("L")}h0`,
    );
    return drawing("path", { class: `line ${colour}`, d: parts.join("") });
  });
  return [...gaps, ...valueAxis, ...timeAxis, ...events, ...paths.reverse()];
}

/**
 * The half-open index ranges of consecutive nulls, or of consecutive numbers.
 *
 * @param {(number | null)[]} values
 * @param {boolean} ofNulls
 */
function runs(values, ofNulls) {
  /** @type {[number, number][]} */
  const found = [];
  for (const [index, value] of values.entries()) {
    if ((value === null) !== ofNulls) continue;
    const last = found.at(-1);
    if (last?.[1] === index) last[1] += 1;
    else found.push([index, index + 1]);
  }
  return found;
}
