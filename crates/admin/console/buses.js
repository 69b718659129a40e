// The event buses of one tenant.

import { identity } from "./access.js";
import { busAddress } from "./address.js";
import { run } from "./api.js";
import { element } from "./dom.js";
import { copier, liveTable } from "./event_parts.js";
import { count } from "./format.js";
import { poll } from "./polling.js";

const INTERVAL_MS = 5_000;

/**
 * @param {import("./types.js").Route} route
 * @returns {import("./types.js").View}
 */
export function busesView({ tenant }) {
  const list = liveTable("Buses", ["Bus", "Rules", "ARN"]);
  /** @param {{ Name: string, Arn: string, Rules: number }} bus */
  const cells = (bus) => [
    element("a", { href: busAddress(tenant, bus.Name) }, bus.Name),
    count(bus.Rules),
    bus.Arn,
  ];
  const polling = poll(async (signal) => {
    const { Buses } = await run(tenant, "ListBuses", {}, signal);
    list.show(Buses.map(cells), "");
  }, INTERVAL_MS);

  return {
    title: "Buses",
    element: element(
      "section",
      { class: "view view-topic" },
      !identity.tenant && element("a", { class: "back", href: "#/tenants" }, "Other tenants"),
      element(
        "header",
        { class: "view-head" },
        element("h1", {}, "Buses"),
        copier(tenant, "bus list"),
      ),
      element("div", { class: "panel" }, list.element),
    ),
    close: polling.stop,
  };
}
