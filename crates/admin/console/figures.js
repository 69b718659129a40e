// A row of numbers with their titles.

import { element, setText } from "./dom.js";

/**
 * A title, and the function that formats its value.
 *
 * @template Data
 * @typedef {[string, (data: Data) => string]} Figure
 */

/**
 * @template Data
 * @param {Figure<Data>[]} figures
 */
export function figureList(figures) {
  const values = figures.map(() => element("dd", {}, "–"));
  const pairs = figures.map(([name], index) =>
    element("div", {}, element("dt", {}, name), values[index]),
  );
  return {
    element: element("dl", { class: "figures" }, ...pairs),
    values,
    setShown: (/** @type {string} */ title, /** @type {boolean} */ isShown) => {
      pairs[figures.findIndex(([name]) => name === title)].hidden = !isShown;
    },
    show: (/** @type {Data} */ data) =>
      figures.forEach(([, read], index) => setText(values[index], read(data))),
  };
}
