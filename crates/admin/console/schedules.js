// The schedules of one tenant. There may be millions, so the server searches, and one page is shown.

import { identity } from "./access.js";
import { scheduleAddress } from "./address.js";
import { ApiError, run } from "./api.js";
import { element } from "./dom.js";
import { copier, destinationLink, liveTable, stateBadge, tick } from "./event_parts.js";
import { listSearch } from "./list_search.js";
import { poll } from "./polling.js";

const INTERVAL_MS = 5_000;
const TITLES = ["Schedule", "State", "Expression", "Time zone", "Target", "Last tick", "Next tick"];

/**
 * @param {import("./types.js").Route} route
 * @returns {import("./types.js").View}
 */
export function schedulesView({ tenant, options }) {
  const list = liveTable("Schedules", TITLES);
  const search = listSearch("Search by prefix, or group/prefix", options, null, () =>
    polling.now(),
  );

  /** @param {import("./types.js").ScheduleSummary} schedule */
  const cells = (schedule) => [
    element("a", { href: scheduleAddress(tenant, schedule.Name) }, schedule.Name),
    stateBadge(schedule.State),
    element("code", {}, schedule.Expression),
    schedule.Timezone,
    destinationLink(tenant, schedule.Target),
    tick(schedule.LastTick),
    tick(schedule.NextTick),
  ];

  /**
   * @param {AbortSignal} signal
   * @returns {Promise<void>}
   */
  async function load(signal) {
    const Prefix = search.element.value.trim();
    const page = await run(tenant, "ListSchedules", { Prefix }, signal).catch((error) => {
      const isMistyped =
        error instanceof ApiError && /^(ResourceNotFound|InvalidParameter)/.test(error.code);
      if (Prefix && isMistyped) return { Schedules: [] };
      throw error;
    });
    if (Prefix !== search.element.value.trim()) return load(signal);
    const rows = page.Schedules.map(cells);
    const none = Prefix ? "No schedules match." : "This tenant has no schedules yet.";
    if (page.NextToken) list.show(rows, "There are more schedules. Search to find them.");
    else list.show(rows, rows.length === 0 ? none : "");
  }

  const polling = poll(load, INTERVAL_MS);

  return {
    title: "Schedules",
    element: element(
      "section",
      { class: "view" },
      !identity.tenant && element("a", { class: "back", href: "#/tenants" }, "Other tenants"),
      element("header", { class: "view-head" }, element("h1", {}, "Schedules")),
      element("div", { class: "tools" }, search.element, copier(tenant, "schedule list")),
      element("div", { class: "panel" }, list.element),
    ),
    close: polling.stop,
  };
}
