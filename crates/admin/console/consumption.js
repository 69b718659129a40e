// Who consumes a queue, what recently became of its messages, and the advice that follows.

import { run } from "./api.js";
import { messageOf } from "./dialog.js";
import { element, setChildren, setText } from "./dom.js";
import { figureList } from "./figures.js";
import { count, duration, latency, rate } from "./format.js";
import { table, tableRow } from "./panel.js";
import { poll } from "./polling.js";

/** @typedef {import("./responses.js").Consumption} Consumption */

const INTERVAL_MS = 5_000;

const COLUMNS = ["Key or role", "Address", "Messages/s", "Waiting polls", "Idle", "User agent"];

/** @param {number | null} [ms] */
const time = (ms) => (ms == null ? "–" : ms < 120_000 ? latency(ms) : duration(ms / 1_000));

/** @type {import("./figures.js").Figure<Consumption>[]} */
const FIGURES = [
  ["Deletes", (consumption) => count(consumption.Deletes)],
  ["Late deletes", (consumption) => count(consumption.LateDeletes)],
  ["Redeliveries", (consumption) => count(consumption.Redelivered)],
  ["Dead-lettered", (consumption) => count(consumption.DeadLettered)],
  ["Expired", (consumption) => count(consumption.Expired)],
  ["Receive to delete, median", (consumption) => time(consumption.ProcessingP50Ms)],
  ["p99", (consumption) => time(consumption.ProcessingP99Ms)],
];

/**
 * @param {string} tenant
 * @param {string} queue
 */
export function consumptionOf(tenant, queue) {
  const advice = element("div", { class: "advice", role: "status", hidden: true });
  const figures = figureList(FIGURES);
  const summary = element("p", { class: "summary", role: "status" });
  const consumers = table("Consumers", COLUMNS);

  /** @param {Consumption} consumption */
  function show(consumption) {
    const { Advice: all, Consumers: recent, Complete: isComplete } = consumption;
    advice.hidden = all.length === 0;
    setChildren(
      advice,
      all.map(({ Text: text }) => element("p", { class: "warning" }, `Advice: ${text}.`)),
    );
    figures.show(consumption);
    consumers.element.hidden = recent.length === 0;
    setChildren(consumers.rows, recent.map(consumerRow));
    const found =
      recent.length === 0
        ? "No client has tried to receive in the last five minutes."
        : "Consumers are those of the last five minutes.";
    setText(
      summary,
      isComplete
        ? `Counts cover the last 30 to 60 minutes. ${found}`
        : "A node that stores this queue is unavailable or runs an older release, so counts and consumers may be missing.",
    );
  }

  const polling = poll(async (signal) => {
    try {
      show(await run(tenant, "DescribeConsumption", { QueueUrl: queue }, signal));
    } catch (error) {
      if (signal.aborted) return;
      advice.hidden = consumers.element.hidden = true;
      for (const value of figures.values) setText(value, "–");
      setText(summary, messageOf(error));
    }
  }, INTERVAL_MS);

  return {
    advice,
    element: element(
      "div",
      { class: "panel consumption" },
      figures.element,
      summary,
      consumers.element,
    ),
    refresh: () => polling.now(),
    close: () => polling.stop(),
  };
}

/** @param {import("./responses.js").RecentConsumer} consumer */
const consumerRow = (consumer) =>
  tableRow([
    consumer.Role ? `role ${consumer.Role}` : consumer.AccessKeyId || "anonymous",
    consumer.Address,
    rate(consumer.ReceivedPerSecond),
    count(consumer.WaitingPolls),
    consumer.WaitingPolls > 0 ? "–" : duration(consumer.IdleSeconds),
    consumer.UserAgent,
  ]);
