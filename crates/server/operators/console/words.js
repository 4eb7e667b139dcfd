// Numbers, times and the text of users, for people.

import { h } from "./dom.js";

/** Characters that are invisible, or that change how their neighbours are shown. */
const HIDDEN = /([\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/gu;
/**
 * Those, and what else makes two names look alike: spaces at an end or of another kind, accents apart from their letter, letters without
 * ink, and what looks like an escape. The command line does the same (`escape.rs`).
 */
const ALIKE = /([\p{Cc}\p{Cf}\p{DI}\u0300-\u036f\u2800]|(?! )\p{Z}|(?<=^ *) | (?= *$)|\\(?=u\{))/gu;
/** Characters at the end of a long name that are shown. */
const NAME_END = 30;
const SHORT_ESCAPES = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };
const NUMBERS = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });

const escape = (character) => SHORT_ESCAPES[character] ?? `\\u{${character.codePointAt(0).toString(16)}}`;

/** One line, with hidden characters written out. */
export const escaped = (text) => text.replace(HIDDEN, escape);

/** The same for a name. */
export const escapedName = (text) => text.replace(ALIKE, escape);

/** The same for a text whose line breaks and tabs stay. */
export const escapedLines = (text) => text.replace(HIDDEN, (found) => ("\n\t".includes(found) ? found : escape(found)));

/** The text with the characters that `pattern` captures written out and marked. */
const marked = (text, pattern) => text.split(pattern).map((part, place) => (place % 2 ? h("span.escape", escape(part)) : part));

/** The beginning of a text, in one line. */
export const excerpt = (text, longest) => h("bdi", marked(text.slice(0, longest).replace(/[\ud800-\udbff]$/, ""), HIDDEN), text.length > longest && "…");

/** A client id, topic or other name that a user has chosen. It may have 65,535 bytes, so its middle is left out: names often differ last. */
export function name(text, longest = 200) {
  const ends = text.length > longest ? [text.slice(0, longest - NAME_END), text.slice(-NAME_END)] : [text];
  return h(
    "bdi",
    ends.map((end, place) => [place > 0 && "…", marked(end, ALIKE)]),
  );
}

export const number = (value) => (value == null ? "–" : NUMBERS.format(value < 100 ? value : Math.round(value)));

export const count = (value, one) => `${number(value)} ${one}${value === 1 ? "" : "s"}`;

function inUnits(value, units) {
  if (value == null) return "–";
  const [unit, size] = Object.entries(units).findLast(([, size]) => value >= size || size === 1);
  return `${number(value / size)} ${unit}`;
}

export const bytes = (value) => inUnits(value, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });

export const span = (milliseconds) => inUnits(milliseconds, { ms: 1, s: 1e3, min: 6e4, h: 36e5, d: 864e5 });

/** The limits in force for a queue, and its rule. */
export function queueLimits({ messages, bytes: size, age_seconds: age, when_full: rule }) {
  const set = [messages && count(messages, "message"), size && bytes(size), age && `${span(age * 1000)} old`].filter(Boolean);
  return `${set.join(", ") || "only the budget"}; when full: ${rule}`;
}

const CLOCK = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3 });

export const timeOfDay = (milliseconds) => h("time", CLOCK.format(milliseconds));

/** A time in RFC 3339 and UTC, as the API writes it. */
export const date = (time, without) => (time ? h("time", time.replace("T", " ").replace("Z", " UTC")) : without);
