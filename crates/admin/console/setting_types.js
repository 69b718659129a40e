// The types of queue attributes: how a value reads, and the fields that edit it.

import { field, input } from "./dialog.js";
import { element } from "./dom.js";
import { fieldRow, select } from "./form.js";
import { count, counted } from "./format.js";
import { indent } from "./json_text.js";

/**
 * Values are in the format of the API. One that is not set is empty.
 *
 * @typedef {object} SettingType
 * @property {(value: string) => string} inWords
 * @property {(label: string, value: string, queueArn: string) => Editor} editor
 */
/** @typedef {{ element: HTMLElement, read: () => string }} Editor */
/** @typedef {{ min: number, max: number }} Range */

/**
 * A number with a unit. It is shown in the largest unit that divides it, so nothing is rounded.
 *
 * @param {Record<string, number>} units ascending
 * @returns {(range: Range) => SettingType}
 */
const quantity = (units) => (bounds) => {
  const { min, max } = bounds;
  const names = Object.keys(units).filter((name) => units[name] <= max);
  /** @param {number} amount */
  const unitOf = (amount) =>
    names.findLast((name) => amount > 0 && amount % units[name] === 0) ?? names[0];
  /** @param {string | number} value */
  const inWords = (value) => {
    const unit = unitOf(Number(value));
    const number = Number(value) / units[unit];
    return `${count(number)} ${number === 1 ? unit.replace(/s$/, "") : unit}`;
  };
  /** @type {SettingType["editor"]} */
  const editor = (label, value) => {
    const unit = select(
      names.map((name) => [name, name]),
      unitOf(Number(value)),
    );
    unit.ariaLabel = `Unit of ${label}`;
    const number = input({ type: "number", step: "any", required: true, "aria-label": label });
    number.value = value && String(Number(value) / units[unit.value]);
    // 1.1 hours are not exactly 3,960 seconds in floating point.
    const amount = () => Number((number.valueAsNumber * units[unit.value]).toFixed(6));
    const range = `${inWords(min)} to ${inWords(max)}`;
    const oninput = () => {
      const isValid = Number.isInteger(amount()) && amount() >= min && amount() <= max;
      number.setCustomValidity(isValid ? "" : `Enter ${range}, in whole ${names[0]}.`);
    };
    const control = element("span", { class: "joined", oninput }, number, unit);
    return { element: field(label, control, range), read: () => String(amount()) };
  };
  return { inWords, editor };
};

export const time = quantity({ seconds: 1, minutes: 60, hours: 3_600, days: 86_400 });
export const bytes = quantity({ bytes: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });

/**
 * @param {string} noun what is counted
 * @param {string} [placeholder] makes it optional
 * @returns {(range: Range) => SettingType}
 */
export const integer = (noun, placeholder) => (range) => ({
  inWords: (value) => counted(Number(value), noun),
  editor: (label, value) => {
    const { min, max } = range;
    const number = input({ type: "number", min, max, value, placeholder, required: !placeholder });
    return {
      element: field(label, number, `${count(min)} to ${counted(max, noun)}`),
      read: () => number.value && String(number.valueAsNumber),
    };
  },
});

/**
 * @param {Record<string, string>} titles by value
 * @returns {(attribute: { values: string[] }) => SettingType}
 */
export const oneOf = (titles) => (attribute) => ({
  inWords: (value) => titles[value] ?? value,
  editor: (label, value) => {
    const list = select(
      attribute.values.map((choice) => [choice, titles[choice] ?? choice]),
      value,
    );
    return { element: field(label, list), read: () => list.value };
  },
});

/** @returns {SettingType} */
export const jsonDocument = () => ({
  inWords: (value) => value,
  editor: (label, value) => {
    const text = element("textarea", { rows: 12, required: true, spellcheck: "false" });
    text.value = indent(value)?.join("") ?? value;
    return { element: field(`${label} (JSON)`, text), read: () => text.value };
  },
});

/** The ARN of another queue of the tenant, entered as its name. @type {SettingType} */
const QUEUE = {
  inWords: (arn) => arn.slice(arn.lastIndexOf(":") + 1),
  editor: (label, value, queueArn) => {
    const name = input({ required: true, value: QUEUE.inWords(value) });
    return {
      element: field(label, name, "The name of an existing queue"),
      read: () => queueArn.replace(/[^:]*$/, "") + name.value.trim(),
    };
  },
};

/**
 * A value with several parts.
 *
 * @param {Record<string, SettingType>} parts by label
 * @param {object} format
 * @param {(value: string) => (string | number)[]} format.split
 * @param {(parts: string[]) => string} format.join
 * @param {(parts: string[]) => string} format.phrase gets the parts in words
 * @returns {SettingType}
 */
const compound = (parts, { split, join, phrase }) => ({
  inWords: (value) =>
    phrase(split(value).map((part, index) => Object.values(parts)[index].inWords(String(part)))),
  editor: (_label, value, queueArn) => {
    const values = value ? split(value) : [];
    const editors = Object.entries(parts).map(([label, type], index) =>
      type.editor(label, String(values[index] ?? ""), queueArn),
    );
    return {
      element: fieldRow(...editors.map((editor) => editor.element)),
      read: () => join(editors.map((editor) => editor.read())),
    };
  },
});

/** @type {(...names: string[]) => (json: string) => (string | number)[]} */
const members =
  (...names) =>
  (json) =>
    names.map((name) => JSON.parse(json)[name]);

/** @param {{ receives: Range }} ranges */
export const redrive = ({ receives }) =>
  compound(
    { Queue: QUEUE, "Maximum receive count": integer("receive")(receives) },
    {
      split: members("deadLetterTargetArn", "maxReceiveCount"),
      join: ([arn, receives]) =>
        JSON.stringify({ deadLetterTargetArn: arn, maxReceiveCount: Number(receives) }),
      phrase: ([queue, receives]) => `${queue}, after ${receives}`,
    },
  );

/** @param {{ seconds: Range }} ranges */
export const backoff = ({ seconds }) =>
  compound(
    { "First wait": time(seconds), "Longest wait": time(seconds) },
    {
      split: members("minSeconds", "maxSeconds"),
      join: ([min, max]) => JSON.stringify({ minSeconds: Number(min), maxSeconds: Number(max) }),
      phrase: (waits) => waits.join(" to "),
    },
  );

/** @param {{ seconds: Range }} ranges */
export const debounce = ({ seconds }) =>
  compound(
    { "Quiet period": time(seconds), "Longest wait": time(seconds) },
    {
      split: (value) => value.split(":"),
      join: (waits) => waits.join(":"),
      phrase: (waits) => waits.join(", at most "),
    },
  );

/** @param {{ count: Range, seconds: Range }} ranges */
export const rate = (ranges) =>
  compound(
    {
      Deliveries: integer("message")(ranges.count),
      Period: time(ranges.seconds),
      Burst: integer("message", "one second's worth")(ranges.count),
    },
    {
      split: (value) => value.split(/[/:]/),
      join: ([messages, period, burst]) => `${messages}/${period}${burst && `:${burst}`}`,
      phrase: ([messages, period, burst]) =>
        `${messages} per ${period.replace(/^1 /, "")}${burst ? `, burst of ${burst}` : ""}`,
    },
  );
