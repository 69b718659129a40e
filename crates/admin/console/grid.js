// A table that stays quick with any number of rows: only those in sight are in the page.
//
// One stop of the tab key; arrows, Page Up and Down, Home and End move the current row, and Enter opens it.

import { element, setText } from "./dom.js";

/** Rows beyond the edges, so that none is missing while one scrolls. */
const SPARE_ROWS = 6;

/**
 * @typedef {object} Column
 * @property {string} title
 * @property {string} name its class, which places it
 * @property {string} [sort] the name of the order by this column
 */

/**
 * @template Item
 * @typedef {object} Row
 * @property {HTMLElement} element
 * @property {(item: Item) => void} show
 * @property {Item | null} item
 */

/**
 * Orders texts by code unit, as the node does.
 *
 * @param {string} one
 * @param {string} other
 */
export const compare = (one, other) => (one < other ? -1 : Number(one > other));

/** @template Item */
export class Grid {
  /**
   * @param {object} options
   * @param {string} options.label
   * @param {string} options.name its class
   * @param {Column[]} options.columns
   * @param {() => { cells: HTMLElement[], show: (item: Item) => void }} options.row makes an empty row
   * @param {(item: Item) => void} options.open
   * @param {(order: string) => void} [options.sort]
   */
  constructor({ label, name, columns, row, open, sort }) {
    this.columns = columns;
    this.makeRow = row;
    this.open = open;
    /** @type {Item[]} */
    this.items = [];
    /** @type {Row<Item>[]} */
    this.rows = [];
    this.current = 0;
    this.prefix = `${name}-row`;
    this.headers = columns.map((column) => this.header(column, sort));
    const head = element(
      "div",
      { class: "grid-row grid-head", role: "row", "aria-rowindex": 1 },
      ...this.headers,
    );
    this.space = element("div", { class: "grid-space", role: "presentation" });
    this.empty = element("p", { class: "grid-empty", hidden: true });
    this.element = element(
      "div",
      {
        class: `grid ${name}`,
        role: "grid",
        tabindex: 0,
        "aria-label": label,
        "aria-colcount": columns.length,
      },
      head,
      this.space,
      this.empty,
    );
    this.element.addEventListener("scroll", () => this.render(), { passive: true });
    this.element.addEventListener("keydown", (event) => this.onKey(event));
    this.resized = new ResizeObserver(() => this.render());
    this.resized.observe(this.element);
  }

  /**
   * @param {Column} column
   * @param {((order: string) => void) | undefined} sort
   */
  header({ title, name, sort: order }, sort) {
    const content =
      order && sort
        ? element("button", { type: "button", onclick: () => sort(order) }, title)
        : title;
    return element("span", { class: `cell ${name}`, role: "columnheader" }, content);
  }

  /** @param {string} order the name of the order that the items have */
  showOrder(order) {
    this.columns.forEach((column, index) => {
      if (!column.sort) return;
      const direction = ["name", "tenant"].includes(column.sort) ? "ascending" : "descending";
      this.headers[index].setAttribute("aria-sort", column.sort === order ? direction : "none");
    });
  }

  /**
   * Shows these items. The current row keeps its place.
   *
   * @param {Item[]} items
   * @param {string} emptyText said when there are none
   */
  setItems(items, emptyText) {
    this.items = items;
    this.current = Math.max(0, Math.min(this.current, items.length - 1));
    this.element.setAttribute("aria-rowcount", String(items.length + 1));
    this.empty.hidden = items.length > 0;
    setText(this.empty, emptyText);
    for (const row of this.rows) row.item = null;
    this.render();
  }

  get rowHeight() {
    return parseFloat(getComputedStyle(this.element).getPropertyValue("--row-height")) || 40;
  }

  /** Fills the rows in sight. Rows are used again: which one shows an item depends on its place. */
  render() {
    const height = this.rowHeight;
    this.space.style.height = `${this.items.length * height}px`;
    const first = Math.max(0, Math.floor(this.element.scrollTop / height) - SPARE_ROWS);
    const inSight = Math.ceil(this.element.clientHeight / height) + 2 * SPARE_ROWS;
    const end = Math.min(this.items.length, first + inSight);
    while (this.rows.length < Math.min(inSight, this.items.length)) this.addRow();
    const used = new Set();
    for (let index = first; index < end; index += 1) {
      const row = this.rows[index % this.rows.length];
      used.add(row);
      const item = this.items[index];
      if (row.item !== item) {
        row.show(item);
        row.item = item;
      }
      row.element.hidden = false;
      row.element.id = `${this.prefix}-${index}`;
      row.element.style.transform = `translateY(${index * height}px)`;
      row.element.classList.toggle("odd", index % 2 === 1);
      row.element.setAttribute("aria-rowindex", String(index + 2));
      row.element.setAttribute("aria-selected", String(index === this.current));
    }
    for (const row of this.rows) if (!used.has(row)) row.element.hidden = true;
    if (end > first)
      this.element.setAttribute("aria-activedescendant", `${this.prefix}-${this.current}`);
    else this.element.removeAttribute("aria-activedescendant");
  }

  addRow() {
    const { cells, show } = this.makeRow();
    cells.forEach((cell, index) => {
      cell.classList.add("cell", this.columns[index].name);
      cell.setAttribute("role", "gridcell");
    });
    /** @type {Row<Item>} */
    const row = {
      element: element("div", { class: "grid-row", role: "row" }, ...cells),
      show,
      item: null,
    };
    row.element.addEventListener("click", (event) => {
      // A link in a row is followed by the browser, so that it can be opened in another tab.
      if (!row.item || (event.target instanceof Element && event.target.closest("a"))) return;
      this.moveTo(this.items.indexOf(row.item));
      this.open(row.item);
    });
    this.rows.push(row);
    this.space.append(row.element);
  }

  /** @param {number} index */
  moveTo(index) {
    if (this.items.length === 0) return;
    this.current = Math.max(0, Math.min(index, this.items.length - 1));
    const height = this.rowHeight;
    const head = this.headers[0].parentElement?.offsetHeight ?? 0;
    const top = this.current * height;
    const visible = this.element.clientHeight - head;
    if (top < this.element.scrollTop) this.element.scrollTop = top;
    if (top + height > this.element.scrollTop + visible)
      this.element.scrollTop = top + height - visible;
    this.render();
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    if (event.target !== this.element || event.ctrlKey || event.metaKey || event.altKey) return;
    const page = Math.max(1, Math.floor(this.element.clientHeight / this.rowHeight) - 2);
    /** @type {Record<string, number>} */
    const targets = {
      ArrowDown: this.current + 1,
      ArrowUp: this.current - 1,
      PageDown: this.current + page,
      PageUp: this.current - page,
      Home: 0,
      End: this.items.length - 1,
    };
    if (event.key in targets) {
      this.moveTo(targets[event.key]);
    } else if (event.key === "Enter" && this.items.length > 0) {
      this.open(this.items[this.current]);
    } else {
      return;
    }
    event.preventDefault();
  }

  close() {
    this.resized.disconnect();
  }
}
