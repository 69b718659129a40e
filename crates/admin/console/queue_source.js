// Loads the queues of one tenant or of all, in one form.

import { followList } from "./listing.js";
import { allPages } from "./paging.js";
import { poll } from "./polling.js";

/** @typedef {import("./v1.js").Queue} Queue */

/**
 * `HasPause`: whether the queue or one of its groups is paused.
 *
 * @typedef {Omit<import("./responses.js").QueueStats, "Paused" | "PausedMessageGroups" | "Partitions">
 *   & { Tenant: string, TenantName: string, HasPause: boolean }} ListedQueue
 */

/**
 * @typedef {object} QueueListing
 * @property {ListedQueue[]} queues
 * @property {boolean} isLoading whether the first load is still in progress
 * @property {boolean} isTruncated
 * @property {boolean} isComplete whether every partition responded
 */

const INTERVAL_MS = 2_000;

/**
 * @param {string} tenant empty for all
 * @param {(listing: QueueListing) => void} show
 * @returns {{ status?: HTMLElement, stop: () => void }}
 */
export function followQueues(tenant, show) {
  if (!tenant) {
    /** @param {import("./listing.js").Listed<Queue>} listed */
    const convert = ({ items, ...rest }) =>
      show({ queues: items.map(listed), isComplete: items.every((it) => it.complete), ...rest });
    return followList("queues", INTERVAL_MS, convert);
  }
  return poll(async (signal) => {
    const pages = await allPages(tenant, "ListQueueNumbers", {}, signal);
    const queues = pages.flatMap((page) => page.Queues);
    show({
      queues: queues.map((it) => ({
        ...it,
        Tenant: tenant,
        TenantName: tenant,
        HasPause: it.Paused || it.PausedMessageGroups.length > 0,
      })),
      isLoading: false,
      isTruncated: pages.every((page) => page.Truncated),
      isComplete: pages.every((page) => page.Complete),
    });
  }, INTERVAL_MS);
}

/**
 * @param {Queue} queue
 * @returns {ListedQueue}
 */
const listed = (queue) => ({
  Tenant: queue.tenant,
  TenantName: queue.tenant_name || queue.tenant,
  Name: queue.name,
  Fifo: queue.fifo,
  Visible: queue.visible,
  InFlight: queue.in_flight,
  Delayed: queue.delayed,
  OldestSeconds: queue.oldest_seconds ?? 0,
  Bytes: queue.bytes,
  SentPerSecond: queue.sent_per_second,
  DeletedPerSecond: queue.deleted_per_second,
  Growing: queue.growing ?? false,
  DeadLetterQueue: queue.dead_letter_queue,
  HasPause: queue.paused || queue.paused_groups > 0,
});
