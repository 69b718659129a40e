// The dialog that publishes a message to a topic.

import { run } from "./api.js";
import { attributeFields } from "./attribute_fields.js";
import { commandLine } from "./command_line.js";
import { ask, field, input, note } from "./dialog.js";
import { element } from "./dom.js";

/**
 * @param {string} tenant
 * @param {string} topic
 */
export function publishMessage(tenant, topic) {
  const isFifo = topic.endsWith(".fifo");
  const message = element("textarea", { rows: 8, required: true, spellcheck: "false" });
  const subject = input();
  const group = input({ required: isFifo });
  const deduplication = input();
  const attributes = attributeFields();
  return ask({
    title: `Publish a message to ${topic}`,
    content: [
      field("Message", message, "Every subscriber whose filter policy matches will get it."),
      element(
        "div",
        { class: "field-row" },
        field("Subject", subject),
        field("Message group", group),
      ),
      isFifo &&
        field("Deduplication ID", deduplication, "Optional with content-based deduplication."),
      attributes.element,
    ],
    action: "Publish",
    command: () =>
      commandLine(tenant, "publish", [topic, message.value], {
        subject: subject.value,
        group: group.value,
        "deduplication-id": deduplication.value,
        attribute: attributes.asFlags(),
      }),
    act: async () => {
      const published = await run(tenant, "Publish", {
        Topic: topic,
        Message: message.value,
        Subject: subject.value || undefined,
        MessageGroupId: group.value || undefined,
        MessageDeduplicationId: deduplication.value || undefined,
        MessageAttributes: attributes.read(),
      });
      note(`Message ${published.MessageId} published.`);
    },
  });
}
