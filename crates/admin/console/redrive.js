// How far the move of a queue's dead letters is.

import { may } from "./access.js";
import { run } from "./api.js";
import { messageOf, note } from "./dialog.js";
import { button, element, setText } from "./dom.js";
import { count } from "./format.js";
import { poll } from "./polling.js";
import { arnOf } from "./queue_actions.js";

/** The reasons of a redrive that has skipped messages. */
const SOURCE_FAILURES = [
  "CouldNotDetermineMessageSource",
  "AWS.SimpleQueueService.NonExistentQueue",
];

/** @typedef {import("./types.js").MoveTask} MoveTask */

const INTERVAL_MS = 1_500;

/**
 * @param {string} tenant
 * @param {string} queue
 */
export function moveProgress(tenant, queue) {
  const text = element("span");
  const bar = element("progress", { "aria-label": "Messages moved" });
  const stop = button("Cancel redrive", () => cancel().catch((error) => note(messageOf(error))), {
    class: "quiet",
  });
  const shown = element("div", { class: "moving", role: "status", hidden: true }, text, bar, stop);
  /** @type {MoveTask | undefined} */
  let task;
  /** Whether a task has run while the view was open. An older one is not shown. */
  let hasRun = false;
  let arn = "";

  const cancel = () => run(tenant, "CancelMessageMoveTask", { TaskHandle: task?.TaskHandle });

  const polling = poll(async (signal) => {
    arn ||= await arnOf(tenant, queue);
    const answer = await run(
      tenant,
      "ListMessageMoveTasks",
      { SourceArn: arn, MaxResults: 1 },
      signal,
    );
    task = answer.Results?.[0];
    const isRunning = task?.Status === "RUNNING" || task?.Status === "CANCELLING";
    hasRun ||= isRunning;
    shown.hidden = !task || !hasRun;
    if (task) show(task, isRunning);
  }, INTERVAL_MS);

  /**
   * @param {MoveTask} task
   * @param {boolean} isRunning
   */
  function show(task, isRunning) {
    const moved = task.ApproximateNumberOfMessagesMoved ?? 0;
    const all = Math.max(moved, task.ApproximateNumberOfMessagesToMove ?? moved);
    const progress = `${count(moved)} of ${count(all)} messages moved`;
    const hasSkipped = !task.DestinationArn && SOURCE_FAILURES.includes(task.FailureReason ?? "");
    const remedy = hasSkipped
      ? `. The ${count(all - moved)} left have no source queue: redrive them to a chosen queue`
      : "";
    const endings = {
      RUNNING: progress,
      CANCELLING: `${progress}; cancelling`,
      COMPLETED: progress,
      CANCELLED: `${progress}; cancelled`,
      FAILED: `${progress}; failed: ${task.FailureReason ?? "unknown reason"}${remedy}`,
    };
    setText(text, endings[task.Status]);
    bar.max = Math.max(1, all);
    bar.value = moved;
    bar.hidden = !isRunning;
    stop.hidden = !isRunning || !may("ManageQueues");
  }

  return {
    element: shown,
    /** Shows the task that was just begun, even if it has ended already. */
    begun: () => {
      hasRun = true;
      polling.now();
    },
    close: polling.stop,
  };
}
