// The fields for a filter policy, and for a sample message that the node tests it against.

import { run } from "./api.js";
import { attributeFields } from "./attribute_fields.js";
import { field, messageOf } from "./dialog.js";
import { button, element, setText } from "./dom.js";
import { select } from "./form.js";

const SCOPES = [
  ["MessageAttributes", "Message attributes"],
  ["MessageBody", "Message body"],
];

/** @param {Record<string, string>} attributes of a subscription */
export const filterOf = ({ FilterPolicy = "", FilterPolicyScope = "MessageAttributes" }) => ({
  FilterPolicy,
  FilterPolicyScope,
});

/**
 * @param {string} tenant
 * @param {string} topic
 * @param {ReturnType<typeof filterOf>} initial
 */
export function filterFields(tenant, topic, initial) {
  const policy = element("textarea", { rows: 3, spellcheck: "false" }, initial.FilterPolicy);
  const scope = select(SCOPES, initial.FilterPolicyScope);
  const body = element("textarea", { rows: 3, spellcheck: "false", "aria-label": "Sample body" });
  const attributes = attributeFields();
  const verdict = element("p", { role: "status" });
  const read = () => ({ FilterPolicy: policy.value.trim(), FilterPolicyScope: scope.value });
  let testing = new AbortController();

  /** @type {(style: string, text: string) => void} */
  const show = (style, text) => {
    verdict.className = style;
    setText(verdict, text);
  };

  /** A result is shown only beside the input that it is for. */
  function reset() {
    testing.abort();
    testing = new AbortController();
    body.hidden = scope.value !== "MessageBody";
    attributes.element.hidden = !body.hidden;
    show("zero", "Nothing is published.");
  }

  async function test() {
    reset();
    const { signal } = testing;
    const sample = body.hidden
      ? { Message: "sample", MessageAttributes: attributes.read() }
      : { Message: body.value };
    try {
      const request = { Topic: topic, Attributes: read(), ...sample };
      const { Matches } = await run(tenant, "TestFilter", request, signal);
      if (Matches) show("success", "The message passes the filter.");
      else show("warning", "The message is filtered out.");
    } catch (error) {
      if (!signal.aborted) show("failure", messageOf(error));
    }
  }

  // Enter would otherwise submit the dialog, and save a filter that is still being tested.
  attributes.element.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.target instanceof HTMLButtonElement) return;
    event.preventDefault();
    test();
  });
  // Removing a row is not an input event.
  attributes.element.addEventListener("click", reset);
  reset();
  const fields = element(
    "fieldset",
    { oninput: reset },
    field(
      "Filter policy",
      policy,
      'JSON, such as {"region": ["eu"]}. If empty, every message passes.',
    ),
    field("Filter scope", scope),
    element(
      "fieldset",
      { class: "sample" },
      element("legend", { class: "field-name" }, "Sample message"),
      body,
      attributes.element,
      element("div", { class: "tools" }, button("Test filter", test), verdict),
    ),
  );
  return { element: fields, read };
}
