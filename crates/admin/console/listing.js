// Keeps a copy of a paged list of the admin API, so that the page can search and sort all of it.

import { read } from "./api.js";
import { button, element, setText } from "./dom.js";
import { count, counted, moment } from "./format.js";
import { poll } from "./polling.js";

/** The largest page that the API returns. */
export const PAGE_SIZE = 1_000;

/** The most pages that are loaded into the tab. */
export const PAGES_MAX = 250;

/**
 * @template Item
 * @typedef {object} Listed
 * @property {Item[]} items
 * @property {boolean} isLoading whether the first load is still in progress
 * @property {boolean} isTruncated
 */

/**
 * Loads the list again and again. The interval grows with the number of pages, so a long list causes no more load than
 * a short one; its status line then shows its age.
 *
 * @template Item
 * @param {string} path
 * @param {number} pageIntervalMs
 * @param {(listed: Listed<Item>) => void} show
 */
export function followList(path, pageIntervalMs, show) {
  let pages = 0;
  const status = freshness(() => polling.now());
  const intervalMs = () => Math.max(1, pages) * pageIntervalMs;

  const polling = poll(async (signal) => {
    /** @type {Item[]} */
    const items = [];
    /** @type {string | null} */
    let cursor = null;
    let loaded = 0;
    do {
      /** @type {import("./types.js").Page<Item>} */
      const page = await read(path, { limit: PAGE_SIZE, cursor }, signal);
      items.push(...page.items);
      cursor = page.next_cursor;
      loaded += 1;
      if (!cursor) break;
      status.showProgress(`Loading: ${count(items.length)} so far…`);
      // Only when the list has doubled, because each time all of it is sorted.
      if (pages === 0 && Number.isInteger(Math.log2(loaded)))
        show({ items, isLoading: true, isTruncated: false });
    } while (loaded < PAGES_MAX);
    pages = loaded;
    status.showLoaded(pages);
    show({ items, isLoading: false, isTruncated: Boolean(cursor) });
  }, intervalMs);

  return { status: status.element, stop: polling.stop };
}

/**
 * The status line of a list that takes several requests: its progress, and then its age.
 *
 * @param {() => void} reload
 */
export function freshness(reload) {
  const text = element("span");
  const refresh = button("Refresh", reload, { class: "quiet" });
  const line = element("p", { class: "freshness", hidden: true }, text, refresh);
  return {
    element: line,
    showProgress: (/** @type {string} */ progress) => {
      line.hidden = false;
      setText(text, progress);
    },
    showLoaded: (/** @type {number} */ pages) => {
      line.hidden = pages === 1;
      setText(text, `As of ${moment(Date.now()).slice(-8)}`);
    },
  };
}

/**
 * What a list lacks, in one sentence; empty if nothing.
 *
 * @param {string[]} warnings of its pages
 */
export function incompleteness([first, ...others]) {
  if (!first) return "";
  const more = others.length > 0 ? ` (and ${counted(others.length, "more warning")})` : "";
  return `The list is incomplete: ${first}${more}`;
}

/** @param {Pick<import("./v1.js").Queue, "tenant" | "tenant_name">} item */
export const ownerName = (item) => item.tenant_name ?? item.tenant;
