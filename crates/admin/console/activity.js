// The charts of a queue, a tenant or the cluster over the last ten minutes, hour or day. They share one cursor.

import { readSeries } from "./api.js";
import { lineChart, markerSymbol } from "./chart.js";
import { drawing, element, setChildren, setText } from "./dom.js";
import { count, counted, duration, latency, moment, rate } from "./format.js";
import { choice, panel } from "./panel.js";
import { poll } from "./polling.js";

/** @typedef {import("./chart.js").ChartOptions} ChartOptions */
/** @typedef {import("./chart.js").Unit} Unit */

const INTERVAL_MS = 10_000;

/**
 * Each period shows the node's series of a `range`, or only its last `lengthMs`.
 *
 * @type {Record<string, { title: string, range: string, lengthMs?: number, isDefault?: boolean }>}
 */
const PERIODS = {
  minutes: { title: "Last 10 minutes", range: "hour", lengthMs: 10 * 60_000 },
  hour: { title: "Last hour", range: "hour", isDefault: true },
  day: { title: "Last 24 hours", range: "day" },
};

/** One error in five minutes must not be rounded to zero. @param {number} value */
const fineRate = (value) => (value < 1 ? String(Number(value.toPrecision(2))) : rate(value));

/** @type {Unit} */
const COUNT = {
  format: count,
  stepMin: 1,
  scales: [
    [1, ""],
    [1e3, "K"],
    [1e6, "M"],
  ],
};
/** @type {Unit} */
const RATE = { ...COUNT, format: fineRate, stepMin: 0.01 };
/** @type {Unit} */
const AGE = {
  format: duration,
  stepMin: 1,
  scales: [
    [1, " s"],
    [60, " min"],
    [3_600, " h"],
    [86_400, " d"],
  ],
};
/** @type {Unit} */
const PROCESSING = {
  ...AGE,
  format: (seconds) =>
    seconds > 0 && seconds < 120 ? latency(seconds * 1_000) : duration(seconds),
  stepMin: 0.01,
};
/** @type {Unit} */
const LATENCY = {
  format: latency,
  stepMin: 0.1,
  scales: [
    [1, " ms"],
    [1_000, " s"],
  ],
};

/** @type {ChartOptions[]} */
export const QUEUE_CHARTS = [
  { title: "Depth", unit: COUNT, lines: [["depth", "All messages", "indigo"]] },
  { title: "Oldest message", unit: AGE, lines: [["oldest_seconds", "Age", "indigo"]] },
  {
    title: "Messages per second",
    unit: RATE,
    lines: [
      ["sent", "Sent", "indigo"],
      ["deleted", "Deleted", "teal"],
    ],
  },
  {
    title: "Problems per second",
    unit: RATE,
    lines: [
      ["redelivered", "Redelivered", "indigo"],
      ["late_deletes", "Late deletes", "amber"],
      ["dead_lettered", "Dead-lettered", "vermilion"],
      ["expired", "Expired", "teal"],
    ],
  },
  {
    title: "Receive to delete",
    unit: PROCESSING,
    lines: [
      ["processing_p50_seconds", "Median", "indigo"],
      ["processing_p99_seconds", "p99", "amber"],
    ],
  },
];

/** @type {ChartOptions[]} */
export const TRAFFIC_CHARTS = [
  { title: "Requests per second", unit: RATE, lines: [["requests", "All requests", "indigo"]] },
  {
    title: "Messages per second",
    unit: RATE,
    lines: [
      ["sent", "Sent", "indigo"],
      ["received", "Received", "amber"],
      ["deleted", "Deleted", "teal"],
    ],
  },
  {
    title: "Errors per second",
    unit: RATE,
    lines: [
      ["server_errors", "Server", "vermilion"],
      ["client_errors", "Client", "indigo"],
      ["throttled", "Throttled", "amber"],
    ],
  },
  {
    title: "Latency, without receives",
    unit: LATENCY,
    gapsOf: "requests",
    lines: [
      ["latency_mean_ms", "Mean", "indigo"],
      ["latency_p99_ms", "p99", "amber"],
    ],
  },
];

/** What precedes the name of the node or router. @type {Record<string, string>} */
const EVENTS = {
  failover: "Failover to",
  start: "Start of",
  stop: "Shutdown of",
  down: "Lost contact with",
};

/**
 * @param {object} source
 * @param {string[]} source.path of the series, after the period
 * @param {import("./access.js").Permission} source.permission
 * @param {ChartOptions[]} source.charts
 * @param {URLSearchParams} options
 */
export function activityPanel({ path, permission, charts: chartOptions }, options) {
  const period = choice("Activity period", "period", options, PERIODS, load);
  const zone = element(
    "small",
    {},
    `Time zone: ${Intl.DateTimeFormat().resolvedOptions().timeZone}`,
  );
  const section = panel({ title: "Activity", permission, controls: [zone, period] });
  const charts = chartOptions.map((chart) => lineChart(chart, setCursor));
  const [summary, list] = [element("summary"), element("ul", { tabindex: 0 })];
  const events = element("details", { class: "events", hidden: true }, summary, list);
  const figures = charts.map((chart) => chart.element);
  section.body.append(element("div", { class: "line-charts" }, ...figures), events);
  section.element.classList.add("activity");

  /** @param {number | null} at */
  function setCursor(at) {
    for (const chart of charts) chart.setCursor(at);
  }

  /** @param {import("./responses.js").TimeSeries} data */
  function show(data) {
    const markers = data.events
      .map(({ at_ms: at, kind, node }) => ({
        at,
        kind,
        text: `${EVENTS[kind] ?? kind} ${node.slice(0, 8)}`,
      }))
      .sort((one, other) => other.at - one.at);
    for (const chart of charts) chart.show({ ...data, markers });
    events.hidden = markers.length === 0;
    if (events.hidden) return;
    setText(
      summary,
      `${counted(markers.length, "cluster event")}, the last at ${moment(markers[0].at).slice(11)}`,
    );
    setChildren(list, markers.map(eventRow));
  }

  /** @returns {Promise<void>} */
  function load() {
    const { range, lengthMs } = PERIODS[period.value];
    return section.load(
      (signal) => readSeries([range, ...path], signal),
      (data) => show(lengthMs ? lastPart(data, lengthMs) : data),
    );
  }

  const polling = poll(load, INTERVAL_MS);
  const close = () => {
    polling.stop();
    for (const part of [section, ...charts]) part.close();
  };
  return { element: section.element, close };
}

/**
 * @param {import("./responses.js").TimeSeries} data
 * @param {number} lengthMs
 * @returns {import("./responses.js").TimeSeries}
 */
function lastPart(data, lengthMs) {
  const all = Object.entries(data.series);
  const points = Math.max(...all.map(([, values]) => values.length));
  const skipped = Math.max(0, points - Math.ceil(lengthMs / data.step_ms));
  const startMs = data.start_ms + skipped * data.step_ms;
  return {
    start_ms: startMs,
    step_ms: data.step_ms,
    series: Object.fromEntries(all.map(([name, values]) => [name, values.slice(skipped)])),
    events: data.events.filter(({ at_ms: atMs }) => atMs >= startMs),
  };
}

/** @param {import("./chart.js").Marker} marker */
function eventRow({ at, kind, text }) {
  const symbol = drawing(
    "svg",
    { width: 12, height: 12, "aria-hidden": "true" },
    markerSymbol(kind, 6),
  );
  return element("li", {}, symbol, element("small", {}, moment(at)), text);
}
