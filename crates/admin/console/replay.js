// The history of a queue, and its latest replay.

import { may } from "./access.js";
import { run } from "./api.js";
import { messageOf, note } from "./dialog.js";
import { button, element, setText } from "./dom.js";
import { count, counted, moment } from "./format.js";
import { poll } from "./polling.js";

/** @typedef {import("./types.js").Replay} Replay */

const INTERVAL_MS = 2_000;

/**
 * @param {string} tenant
 * @param {string} queue
 */
export function replayStatus(tenant, queue) {
  const text = element("span");
  const bar = element("progress", { "aria-label": "Messages copied" });
  const cancel = () => run(tenant, "CancelReplay", { QueueUrl: queue }).then(polling.now);
  const stop = button("Cancel replay", () => cancel().catch((error) => note(messageOf(error))), {
    class: "quiet",
  });
  const shown = element("div", { class: "replay", hidden: true }, text, bar, stop);
  let hasHistory = false;

  const polling = poll(async (signal) => {
    if (!hasHistory) return;
    /** @type {{ HistoryStartMs?: number, Replay?: Replay }} */
    const description = await run(tenant, "DescribeReplay", { QueueUrl: queue }, signal);
    const { HistoryStartMs: startMs, Replay: replay } = description;
    shown.hidden = startMs === undefined || !hasHistory;
    setText(text, `History since ${moment(startMs ?? 0)}. ${replay ? summary(replay) : ""}`);
    bar.hidden = replay?.Status !== "Running";
    stop.hidden = bar.hidden || !may("ManageQueues");
    bar.max = Math.max(1, replay ? replay.Copied + replay.Remaining : 0);
    bar.value = replay?.Copied ?? 0;
  }, INTERVAL_MS);

  return {
    element: shown,
    /**
     * Nothing is requested or shown for a queue without a history.
     *
     * @param {boolean} isEnabled
     */
    enable: (isEnabled) => {
      hasHistory = isEnabled;
      if (isEnabled) polling.now();
      else shown.hidden = true;
    },
    close: polling.stop,
  };
}

/** @param {Replay} replay */
function summary({ Status, Destination, StartedMs, Copied, Remaining, DelayReason }) {
  const amount =
    Status === "Running"
      ? `${count(Copied)} of about ${counted(Copied + Remaining, "message")}`
      : counted(Copied, "message");
  const copied = `${amount} copied to ${Destination ?? "a deleted queue"}`;
  const delay = DelayReason ? `; delayed: ${DelayReason}` : "";
  return `Replay of ${moment(StartedMs)}: ${Status.toLowerCase()}, ${copied}${delay}.`;
}
