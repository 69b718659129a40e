// The frame of the page: it shows the view that the address names, the state of the cluster, and asks for the token.

import { DEFAULT_TENANT, queuesAddress, readAddress } from "./address.js";
import { onTokenWanted, readCluster, readTenants } from "./api.js";
import { clusterView, verdict } from "./cluster.js";
import { ask, field } from "./dialog.js";
import { element, setText } from "./dom.js";
import { onPollingError, pause, poll } from "./polling.js";
import { queueView } from "./queue.js";
import { queuesView } from "./queues.js";
import { tenantsView } from "./tenants.js";

/** @typedef {import("./types.js").Route} Route */
/** @typedef {import("./types.js").View} View */

const STATUS_INTERVAL_MS = 5_000;
const TENANTS_INTERVAL_MS = 30_000;

/** @type {Record<Route["view"], (route: Route) => View>} */
const VIEWS = { queues: queuesView, queue: queueView, cluster: clusterView, tenants: tenantsView };

const main = byId("main");
const state = byId("state");
const trouble = byId("trouble");
const live = byId("live");
const tenants = /** @type {HTMLSelectElement} */ (byId("tenant"));

/** @param {string} id */
function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** @type {View | null} */
let view = null;

/** What the view was made for. Its options change the address, and not the view. */
let shown = "";

function showAddress() {
  const route = readAddress();
  const wanted = [route.view, route.tenant, route.queue].join("/");
  if (wanted === shown) return;
  const isFirst = view === null;
  shown = wanted;
  view?.close();
  view = VIEWS[route.view](route);
  main.replaceChildren(view.element);
  document.title = `${view.title} · Hikyaku`;
  for (const link of document.querySelectorAll("nav a")) {
    const isCurrent =
      link.getAttribute("data-view") === (route.view === "queue" ? "queues" : route.view);
    if (isCurrent) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  byId("to-queues").setAttribute("href", queuesAddress(route.tenant));
  tenants.value = route.tenant;
  // The focus was in the view that is gone. A screen reader reads on at the new one.
  if (!isFirst) main.focus();
}

/** @param {string} reason why the last token was refused */
async function askForToken(reason) {
  const token = element("input", { type: "password", required: true, autocomplete: "off" });
  for (;;) {
    const isGiven = await ask({
      title: "Admin token",
      content: [
        reason ? element("p", { class: "failure", role: "alert" }, reason) : null,
        field(
          "Token",
          token,
          "The contents of admin.token_file. The token is kept until you close this tab.",
        ),
      ],
      action: "Continue",
      act: async () => {},
    });
    if (isGiven) return token.value.trim();
  }
}

function followTenants() {
  poll(async (signal) => {
    const known = (await readTenants(signal)).filter((tenant) => tenant.state !== "deleted");
    const current = readAddress().tenant;
    const isSame =
      known.map((it) => it.tenant).join() === [...tenants.options].map((it) => it.value).join();
    if (!isSame) {
      tenants.replaceChildren(
        ...known.map(({ tenant, name }) => element("option", { value: tenant }, name || tenant)),
      );
      tenants.value = current;
    }
    byId("tenant-part").hidden = known.length < 2 && current === DEFAULT_TENANT;
  }, TENANTS_INTERVAL_MS);
}

function followCluster() {
  poll(async (signal) => {
    const { state: kind, text } = verdict(await readCluster(signal));
    state.className = `state ${kind}`;
    setText(state, text);
  }, STATUS_INTERVAL_MS);
}

// An address of its own would lead to another view.
byId("skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});
onTokenWanted(askForToken);
onPollingError((error) => {
  trouble.hidden = error === null;
  setText(trouble, error ? `${error.message} The data shown may be stale.` : "");
});
tenants.addEventListener("change", () => (location.hash = queuesAddress(tenants.value)));
live.addEventListener("click", () => {
  const isLive = live.getAttribute("aria-pressed") !== "true";
  live.setAttribute("aria-pressed", String(isLive));
  setText(live, isLive ? "Live" : "Paused");
  pause(!isLive);
});
document.addEventListener("keydown", (event) => {
  const isTyping =
    event.target instanceof Element && event.target.matches("input, textarea, select");
  if (
    isTyping ||
    event.ctrlKey ||
    event.metaKey ||
    event.altKey ||
    document.querySelector("dialog")
  )
    return;
  if (event.key === "/") {
    event.preventDefault();
    /** @type {HTMLElement | null} */ (main.querySelector("input[type=search]"))?.focus();
  }
  if (event.key === "r")
    /** @type {HTMLElement | null} */ (
      main.querySelector("[role=tabpanel]:not([hidden]) .refresh")
    )?.click();
});
addEventListener("hashchange", showAddress);
showAddress();
followCluster();
followTenants();
