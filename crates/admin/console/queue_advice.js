// Follows the advice about many queues, for their list and for the frame of every page. The node decides what deserves it.

import { read } from "./api.js";
import { messageOf } from "./dialog.js";
import { byId, setText } from "./dom.js";
import { count } from "./format.js";
import { PAGES_MAX, PAGE_SIZE } from "./listing.js";
import { allPages } from "./paging.js";
import { poll } from "./polling.js";

/** @typedef {import("./v1.js").QueueAdvice} Advice */

/**
 * @typedef {object} AdviceListing
 * @property {Map<string, Advice[]>} byQueue by `TENANT/NAME`, without the queues that have none
 * @property {string} warning why advice may be missing or outdated; empty if it is complete
 */

/** @typedef {{ byQueue: Map<string, Advice[]>, isComplete: boolean, pages: number }} Loaded */

/** The pause for each page of queues, so that many queues cause no more load than a few. */
const PAGE_INTERVAL_MS = 3_000;

/** The advice about all queues that the token may see. @type {AdviceListing | null} */
let shared = null;

/** @type {Set<(listing: AdviceListing) => void>} */
const listeners = new Set();

/** @param {Advice[]} advice */
export const hasProblem = (advice) => advice.some(({ is_problem: isProblem }) => isProblem);

/** Counts the queues with problems in the frame, among all that the token may see. */
export function followProblems() {
  const link = byId("problems");
  const polling = pollAdvice(readAllTenants, (listing) => {
    shared = listing;
    const queues = [...listing.byQueue.values()].filter(hasProblem).length;
    const text = queues === 1 ? "1 queue has a problem" : `${count(queues)} queues have problems`;
    link.hidden = queues === 0 && !listing.warning;
    link.classList.toggle("found", queues > 0);
    link.title = listing.warning;
    setText(link, queues > 0 ? text : "Queue problems unknown");
    for (const show of listeners) show(listing);
  });
  const stop = () => {
    polling.stop();
    shared = null;
    link.hidden = true;
  };
  return { stop };
}

/**
 * @param {string} tenant empty for all, whose advice the frame has already loaded
 * @param {(listing: AdviceListing) => void} show
 * @returns {{ stop: () => void }}
 */
export function followAdvice(tenant, show) {
  if (tenant) return pollAdvice((signal) => readTenant(tenant, signal), show);
  listeners.add(show);
  if (shared) show(shared);
  return { stop: () => listeners.delete(show) };
}

/**
 * A failure keeps the last advice, and does not mark the page as stale: its own data may be current.
 *
 * @param {(signal: AbortSignal) => Promise<Loaded>} load
 * @param {(listing: AdviceListing) => void} show
 */
function pollAdvice(load, show) {
  /** @type {Loaded} */
  let loaded = { byQueue: new Map(), isComplete: true, pages: 1 };
  /** @param {AbortSignal} signal */
  async function refresh(signal) {
    let warning = "";
    try {
      loaded = await load(signal);
      if (!loaded.isComplete) warning = "Some queues could not be checked for problems.";
    } catch (error) {
      warning = `The queues could not be checked for problems: ${messageOf(error)}`;
    }
    if (!signal.aborted) show({ byQueue: loaded.byQueue, warning });
  }
  return poll(refresh, () => loaded.pages * PAGE_INTERVAL_MS, { waitsForTimeouts: true });
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Loaded>}
 */
async function readAllTenants(signal) {
  /** @type {Loaded} */
  const loaded = { byQueue: new Map(), isComplete: true, pages: 0 };
  /** @type {string | null} */
  let cursor = null;
  do {
    /** @type {import("./types.js").Page<import("./v1.js").AdvisedQueue>} */
    const page = await read("advice", { limit: PAGE_SIZE, cursor }, signal);
    for (const { tenant, name, advice } of page.items)
      loaded.byQueue.set(`${tenant}/${name}`, advice);
    if (page.warnings?.length) loaded.isComplete = false;
    loaded.pages += 1;
    cursor = page.next_cursor;
  } while (cursor && loaded.pages < PAGES_MAX);
  if (cursor) loaded.isComplete = false;
  return loaded;
}

/**
 * @param {string} tenant
 * @param {AbortSignal} signal
 * @returns {Promise<Loaded>}
 */
async function readTenant(tenant, signal) {
  const pages = await allPages(tenant, "ListAdvice", {}, signal);
  /** @type {Map<string, Advice[]>} */
  const byQueue = new Map();
  for (const found of pages.flatMap((page) => page.Advice)) {
    const key = `${tenant}/${found.Queue}`;
    // An older node sends neither `Summary` nor `IsProblem`.
    const advice = {
      code: found.Code,
      text: found.Text,
      summary: found.Summary ?? found.Code,
      is_problem: found.IsProblem ?? true,
    };
    byQueue.set(key, [...(byQueue.get(key) ?? []), advice]);
  }
  const isComplete = pages.every((page) => page.Complete !== false);
  return { byQueue, isComplete, pages: pages.length };
}
