// The frame of the page: it shows the view that the address names, as far as the token's role permits.

import { denial, identity, may } from "./access.js";
import { DEFAULT_TENANT, readAddress, tenantAddress } from "./address.js";
import { read } from "./api.js";
import { startBanner } from "./banner.js";
import { busView } from "./bus.js";
import { busesView } from "./buses.js";
import { clusterView } from "./cluster.js";
import { followStatus } from "./cluster_status.js";
import { byId, element, setText } from "./dom.js";
import { poll } from "./polling.js";
import { queueView } from "./queue.js";
import { followProblems } from "./queue_advice.js";
import { queuesView } from "./queues.js";
import { scheduleView } from "./schedule.js";
import { schedulesView } from "./schedules.js";
import { tenantView } from "./tenant.js";
import { tenantsView } from "./tenants.js";
import { startTokenControls } from "./token.js";
import { topicView } from "./topic.js";
import { topicsView } from "./topics.js";

/** @typedef {import("./types.js").Route} Route */
/** @typedef {import("./types.js").View} View */

const IDENTITY_INTERVAL_MS = 60_000;
const IDENTITY_RETRY_MS = 3_000;

/**
 * Each view with its entry in the navigation, and the permission that it needs.
 *
 * @type {Record<Route["view"], [(route: Route) => View, string, import("./access.js").Permission]>}
 */
const VIEWS = {
  queues: [queuesView, "queues", "View"],
  queue: [queueView, "queues", "View"],
  topics: [topicsView, "topics", "View"],
  topic: [topicView, "topics", "View"],
  buses: [busesView, "buses", "View"],
  bus: [busView, "buses", "View"],
  schedules: [schedulesView, "schedules", "View"],
  schedule: [scheduleView, "schedules", "View"],
  cluster: [clusterView, "cluster", "ViewCluster"],
  tenants: [tenantsView, "tenants", "ViewTenants"],
  tenant: [tenantView, "tenants", "ViewTenants"],
};

/** The sections whose links keep the current tenant. */
const TENANT_SECTIONS = ["topics", "buses", "schedules"];

const main = byId("main");
const state = byId("state");
const scope = byId("scope");

/** @type {View | null} */
let view = null;

/** What the view was made for. Its options change the address, and not the view. */
let shown = "";

/** @type {import("./polling.js").Poll | null} */
let clusterPolling = null;

/** @type {{ stop: () => void } | null} */
let problemPolling = null;

/** Where the role begins. */
function homeAddress() {
  if (identity.tenant) return tenantAddress(identity.tenant);
  return may("View") ? "#/queues" : "#/tenants";
}

/**
 * @param {string} section
 * @returns {View}
 */
function deniedView(section) {
  const title = "Access denied";
  const content = [element("h1", {}, title), element("p", {}, denial(`the ${section}`))];
  return { title, element: element("section", { class: "view" }, ...content), close: () => {} };
}

function showAddress() {
  if (["", "#/"].includes(location.hash)) history.replaceState(null, "", homeAddress());
  const route = readAddress();
  const [create, section, permission] = VIEWS[route.view];
  for (const name of TENANT_SECTIONS)
    byId(`to-${name}`).setAttribute("href", `#/${name}/${encodeURIComponent(route.tenant)}`);
  if (["queues", ...TENANT_SECTIONS].includes(route.view)) route.tenant ||= identity.tenant ?? "";
  else if (TENANT_SECTIONS.includes(section)) route.tenant ||= identity.tenant ?? DEFAULT_TENANT;
  const wanted = [route.view, route.tenant, route.name].join("/");
  if (wanted === shown) return;
  const isFirst = view === null;
  shown = wanted;
  view?.close();
  view = may(permission) ? create(route) : deniedView(section);
  main.replaceChildren(view.element);
  document.title = `${view.title} · Hikyaku`;
  for (const link of document.querySelectorAll("nav a")) {
    if (link.getAttribute("data-view") === section) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  showScope(["queues", ...TENANT_SECTIONS].includes(section) ? route.tenant : "");
  // The focus was in the view that is gone. A screen reader reads on at the new one.
  if (!isFirst) main.focus();
}

/**
 * Names the tenant whose resources are shown.
 *
 * @param {string} tenant empty for none
 */
async function showScope(tenant) {
  scope.hidden = !tenant;
  const address = tenantAddress(tenant);
  if (!tenant || scope.getAttribute("href") === address) return;
  scope.setAttribute("href", address);
  setText(scope, `Tenant ${tenant}`);
  // The id stays if the name is unknown, as for a tenant that exists only in a node's configuration.
  const found = await read(`tenants/${encodeURIComponent(tenant)}`, {}).catch(() => null);
  if (found?.name && scope.getAttribute("href") === address) setText(scope, `Tenant ${found.name}`);
}

/** Adapts the frame to the role, and creates the view again. */
function showIdentity() {
  for (const link of document.querySelectorAll("nav a")) {
    const [, , permission] = VIEWS[/** @type {Route["view"]} */ (link.getAttribute("data-view"))];
    link.toggleAttribute("hidden", !may(permission));
  }
  byId("to-tenants").setAttribute("href", identity.tenant ? homeAddress() : "#/tenants");
  setText(byId("to-tenants"), identity.tenant ? "Tenant" : "Tenants");
  byId("role").hidden = !identity.token;
  setText(byId("role"), `Token ${identity.token} (${identity.role})`);
  state.hidden = !may("ViewCluster");
  clusterPolling?.stop();
  clusterPolling = may("ViewCluster") ? followStatus() : null;
  problemPolling?.stop();
  problemPolling = may("View") ? followProblems() : null;
  shown = "";
  showAddress();
}

function followIdentity() {
  let isKnown = false;
  /** @param {AbortSignal} signal */
  async function load(signal) {
    const before = JSON.stringify(identity);
    // An older node has no such route. The views report any other failure themselves.
    const found = await read("identity", {}, signal).catch((error) =>
      error.status === 404 ? {} : null,
    );
    isKnown = found !== null;
    Object.assign(identity, found);
    if (!view || JSON.stringify(identity) !== before) showIdentity();
  }
  return poll(load, () => (isKnown ? IDENTITY_INTERVAL_MS : IDENTITY_RETRY_MS));
}

// An address of its own would lead to another view.
byId("skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});
// On the list of queues, this link changes only the options of the address, which would keep the view as it is.
byId("problems").addEventListener("click", () => (shown = ""));
// A new token may have another role.
startTokenControls(() => identifying.now());
startBanner();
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
addEventListener("hashchange", () => view && showAddress());
const identifying = followIdentity();
