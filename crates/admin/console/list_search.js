// The search box above a list.

import { setOption } from "./address.js";
import { element } from "./dom.js";

/**
 * @param {string} label
 * @param {URLSearchParams} options of the address
 * @param {import("./grid.js").Grid<any> | null} grid the list, if it is one
 * @param {() => void} onChange
 */
export function listSearch(label, options, grid, onChange) {
  const input = element("input", {
    type: "search",
    value: options.get("find"),
    placeholder: label,
    "aria-label": label,
    "aria-keyshortcuts": "/",
    oninput: () => {
      setOption("find", input.value);
      if (grid) [grid.element.scrollTop, grid.current] = [0, 0];
      onChange();
    },
  });
  input.addEventListener("keydown", (event) => {
    if (!grid || (event.key !== "ArrowDown" && event.key !== "Enter")) return;
    event.preventDefault();
    grid.element.focus();
  });

  /**
   * The items whose text contains every word of the search, ignoring case.
   *
   * @template Item
   * @param {Item[]} items
   * @param {(item: Item) => string} textOf
   */
  function filter(items, textOf) {
    const words = input.value.toLowerCase().split(" ").filter(Boolean);
    if (words.length === 0) return [...items];
    return items.filter((item) => {
      const text = textOf(item).toLowerCase();
      return words.every((word) => text.includes(word));
    });
  }

  return { element: input, filter };
}
