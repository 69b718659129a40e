// The list of tenants.

import { setOption, tenantAddress } from "./address.js";
import { readStoredBytes } from "./api.js";
import { element, setText } from "./dom.js";
import { count, counted, moment, size } from "./format.js";
import { Grid, compare } from "./grid.js";
import { listSearch } from "./list_search.js";
import { PAGE_SIZE, followList } from "./listing.js";
import { poll } from "./polling.js";

/** @typedef {import("./types.js").Tenant} Tenant */

/** For each page of the list. */
const INTERVAL_MS = 5_000;

/** @type {import("./grid.js").Column[]} */
const COLUMNS = [
  { title: "Tenant", name: "name", sort: "name" },
  { title: "ID", name: "id" },
  { title: "State", name: "state" },
  { title: "Plan", name: "plan" },
  { title: "Labels", name: "labels" },
  { title: "Queues", name: "queue-count", sort: "queues" },
  { title: "Keys", name: "keys" },
  { title: "Stored", name: "stored", sort: "stored" },
  { title: "Created", name: "created", sort: "created" },
];

/** @param {Tenant} tenant */
export const labelsOf = ({ labels }) =>
  Object.entries(labels).map(([key, value]) => `${key}=${value}`);

/** @param {Tenant} tenant */
export const stateClass = ({ state }) => `badge ${state === "active" ? "ready" : "blocked"}`;

/**
 * @param {import("./types.js").Route} route
 * @returns {import("./types.js").View}
 */
export function tenantsView({ options }) {
  /** @type {import("./listing.js").Listed<Tenant>} */
  let list = { items: [], isLoading: true, isTruncated: false };
  /** @type {Map<string, number>} */
  let stored = new Map();
  /** @type {Record<string, (one: Tenant, other: Tenant) => number>} */
  const orders = {
    name: (one, other) => compare(one.name, other.name),
    queues: (one, other) => other.queues - one.queues,
    stored: (one, other) => (stored.get(other.id) ?? 0) - (stored.get(one.id) ?? 0),
    created: (one, other) => compare(other.created_at ?? "", one.created_at ?? ""),
  };
  let order = Object.keys(orders).find((it) => it === options.get("sort")) ?? "name";

  const total = element("p", { class: "totals" });
  const grid = new Grid({
    label: "Tenants",
    name: "tenants",
    columns: COLUMNS,
    row: () => tenantRow((id) => stored.get(id)),
    open: (tenant) => (location.hash = tenantAddress(tenant.id)),
    sort: (wanted) => {
      order = wanted;
      setOption("sort", wanted === "name" ? "" : wanted);
      show();
    },
  });
  const search = listSearch("Search by name, ID, plan or label", options, grid, show);

  function show() {
    const { items, isLoading, isTruncated } = list;
    const found = search.filter(items, (it) =>
      [it.name, it.id, it.plan, ...labelsOf(it)].join(" "),
    );
    grid.showOrder(order);
    grid.setItems(found.sort(orders[order]), isLoading ? "Loading tenants…" : "No tenants match.");
    const all = `${isTruncated ? "the first " : ""}${counted(items.length, "tenant")}`;
    const part = found.length < items.length ? `${count(found.length)} of ` : "";
    setText(total, isLoading ? "" : `${part}${all}`);
  }

  const listing = followList("tenants", INTERVAL_MS, (/** @type {typeof list} */ listed) => {
    list = listed;
    show();
  });
  // Separate, because it needs the partitions: the list is shown even if one of them is unavailable.
  const measuring = poll(
    async (signal) => {
      stored = await readStoredBytes(signal);
      show();
    },
    () => Math.max(1, stored.size / PAGE_SIZE) * INTERVAL_MS,
  );

  return {
    title: "Tenants",
    element: element(
      "section",
      { class: "view view-tenants" },
      element("header", { class: "view-head" }, element("h1", {}, "Tenants"), total),
      element("div", { class: "tools" }, search.element, listing.status),
      grid.element,
    ),
    close: () => {
      listing.stop();
      measuring.stop();
      grid.close();
    },
  };
}

/** @param {(tenant: string) => number | undefined} storedBy */
function tenantRow(storedBy) {
  const link = element("a", { tabindex: -1 });
  const badge = element("span");
  const [id, plan, labels, queues, keys, stored, created] = COLUMNS.slice(2).map(() =>
    element("span"),
  );
  /** @param {Tenant} tenant */
  const show = (tenant) => {
    setText(link, tenant.name || tenant.id);
    link.href = tenantAddress(tenant.id);
    link.title = tenant.name;
    setText(id, tenant.id);
    badge.className = stateClass(tenant);
    setText(badge, tenant.state);
    setText(plan, tenant.plan ?? "–");
    setText(labels, labelsOf(tenant).join(", "));
    labels.title = labelsOf(tenant).join("\n");
    setText(queues, count(tenant.queues));
    setText(keys, count(tenant.keys));
    const bytes = storedBy(tenant.id);
    setText(stored, bytes === undefined ? "–" : size(bytes));
    setText(created, tenant.created_at ? moment(Date.parse(tenant.created_at)).slice(0, 10) : "–");
  };
  const [name, state] = [link, badge].map((it) => element("span", {}, it));
  return { cells: [name, id, state, plan, labels, queues, keys, stored, created], show };
}
