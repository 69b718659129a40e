// The rows of a dialog for the attributes of a message.

import { input } from "./dialog.js";
import { element } from "./dom.js";

export function attributeFields() {
  const rows = element("div", { class: "attribute-rows" });
  const add = () => {
    const name = input({ "aria-label": "Attribute name", placeholder: "name" });
    const type = element(
      "select",
      { "aria-label": "Attribute type" },
      ...["String", "Number", "String.Array"].map((it) => element("option", {}, it)),
    );
    const value = input({ "aria-label": "Attribute value", placeholder: "value" });
    const remove = element(
      "button",
      { type: "button", onclick: () => row.remove(), "aria-label": "Remove" },
      "×",
    );
    const row = element("div", { class: "attribute-row" }, name, type, value, remove);
    rows.append(row);
    name.focus();
  };
  const read = () => {
    const entries = [...rows.children].map((row) => {
      const [name, type, value] = /** @type {HTMLInputElement[]} */ ([...row.children]);
      return [name.value, { DataType: type.value, StringValue: value.value }];
    });
    return Object.fromEntries(entries.filter(([name]) => name));
  };
  /** The values of `--attribute`. */
  const asFlags = () =>
    Object.entries(read()).map(([name, it]) => `${name}:${it.DataType}=${it.StringValue}`);
  const more = element("button", { type: "button", class: "quiet", onclick: add }, "Add attribute");
  return { element: element("div", {}, rows, more), read, asFlags };
}
