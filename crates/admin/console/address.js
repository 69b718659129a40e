// The part of the address after `#`: what is shown. It can be bookmarked and sent to a colleague.
//
// #/queues   #/queues/TENANT?find=orders&sort=waiting   #/queues/TENANT/QUEUE?tab=settings   #/cluster
// #/tenants   #/tenants/TENANT?metric=sent&range=7d   #/topics/TENANT   #/topics/TENANT/TOPIC?show=problems
// #/buses/TENANT   #/buses/TENANT/BUS   #/schedules/TENANT   #/schedules/TENANT/GROUP%2FNAME

/** @typedef {import("./types.js").Route} Route */

export const DEFAULT_TENANT = "000000000000";

/** @returns {Route} */
export function readAddress() {
  const [path, options] = location.hash.replace(/^#\/?/, "").split("?");
  const [view, tenant = "", name = ""] = path.split("/").map(decoded);
  const route = { tenant, queue: "", name, options: new URLSearchParams(options) };
  if (view === "cluster") return { ...route, view };
  if (view === "tenants") return { ...route, view: tenant ? "tenant" : view };
  if (view === "topics") return { ...route, view: name ? "topic" : view };
  if (view === "buses") return { ...route, view: name ? "bus" : view };
  if (view === "schedules") return { ...route, view: name ? "schedule" : view };
  if (!name) return { ...route, view: "queues" };
  return { ...route, view: "queue", tenant: tenant || DEFAULT_TENANT, queue: name };
}

/** @param {string} part */
function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** @param {string} tenant */
export const tenantAddress = (tenant) => `#/tenants/${encodeURIComponent(tenant)}`;

/** @param {string} tenant */
export const queuesAddress = (tenant) => `#/queues/${encodeURIComponent(tenant)}`;

/**
 * @param {string} tenant
 * @param {string} queue
 */
export const queueAddress = (tenant, queue) =>
  `${queuesAddress(tenant)}/${encodeURIComponent(queue)}`;

/** @param {string} tenant */
export const topicsAddress = (tenant) => `#/topics/${encodeURIComponent(tenant)}`;

/**
 * @param {string} tenant
 * @param {string} topic
 */
export const topicAddress = (tenant, topic) =>
  `${topicsAddress(tenant)}/${encodeURIComponent(topic)}`;

/** @param {string} tenant */
export const busesAddress = (tenant) => `#/buses/${encodeURIComponent(tenant)}`;

/**
 * @param {string} tenant
 * @param {string} bus
 */
export const busAddress = (tenant, bus) => `${busesAddress(tenant)}/${encodeURIComponent(bus)}`;

/** @param {string} tenant */
export const schedulesAddress = (tenant) => `#/schedules/${encodeURIComponent(tenant)}`;

/**
 * @param {string} tenant
 * @param {string} schedule
 */
export const scheduleAddress = (tenant, schedule) =>
  `${schedulesAddress(tenant)}/${encodeURIComponent(schedule)}`;

/**
 * Changes an option of the view without a new entry in the browser's history.
 *
 * @param {string} name
 * @param {string} value empty: the default, which is left out
 */
export function setOption(name, value) {
  const [path, options] = location.hash.split("?");
  const changed = new URLSearchParams(options);
  if (value) changed.set(name, value);
  else changed.delete(name);
  const text = changed.toString();
  history.replaceState(null, "", text ? `${path}?${text}` : path || "#/queues");
}
