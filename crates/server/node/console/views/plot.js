// Plots a number in the payloads of messages, with a line for each topic.

import { h, update } from "../dom.js";
import { name } from "../words.js";

/** More lines cannot be told apart. Each has a class in the style sheet. */
const LINES = 4;
/** Points of a line. Beyond them four neighbours become their lowest and their highest, so that no peak is lost. */
const POINTS = 1024;
/** Larger payloads are not parsed. */
const LONGEST = 16_384;

const MOMENT = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

/** @typedef {{ at: number, value: number }} Point */
/** @typedef {{ points: Point[], group: Point[], groupSize: number }} Line */

/**
 * The payload as a number, or the field of JSON with this path. Without a path it is the first field that is a number.
 * @param {Uint8Array} payload
 * @param {string} path
 * @returns {number | undefined}
 */
function numberIn(payload, path) {
  try {
    const whole = payload.length <= LONGEST ? JSON.parse(new TextDecoder().decode(payload)) : null;
    const named = path
      .split(".")
      .filter(Boolean)
      .reduce((value, key) => value[key], whole);
    return (named instanceof Object && !path ? Object.values(named) : [named]).find(Number.isFinite);
  } catch {
    return undefined;
  }
}

/** @param {Point[]} points */
function extremes(points) {
  const sorted = [...points].sort((one, other) => one.value - other.value);
  return points.filter((point) => point === sorted[0] || point === sorted[sorted.length - 1]);
}

/**
 * @param {Line} line
 * @param {Point} point
 */
function extend(line, point) {
  if (line.group.push(point) < line.groupSize) return;
  line.points.push(...extremes(line.group.splice(0)));
  if (line.points.length < POINTS) return;
  const all = line.points;
  line.points = Array.from({ length: Math.ceil(all.length / 4) }, (_, at) => extremes(all.slice(4 * at, 4 * at + 4))).flat();
  line.groupSize = Math.max(4, line.groupSize * 2);
}

/** @param {Map<string, Line>} lines */
function drawn(lines) {
  const shown = [...lines.values()].map(({ points, group }) => [...points, ...extremes(group)]);
  const [values, times] = [shown.flat().map(({ value }) => value), shown.flat().map(({ at }) => at)];
  if (values.length < 2) return null;
  const [low, high, first, last] = [Math.min(...values), Math.max(...values), Math.min(...times), Math.max(...times)];
  const place = (/** @type {Point} */ { at, value }) =>
    `${((at - first) / (last - first || 1)) * 100},${97 - ((value - low) / (high - low || 1)) * 94}`;
  return [
    h("small", `highest: ${high}`),
    h(
      "svg.chart",
      { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": `Values from ${low} to ${high}` },
      shown.map((points, at) => h(`polyline.line-${at}`, { points: points.map(place).join(" ") })),
    ),
    h("small", `lowest: ${low}`),
    h("small.axis", h("span", MOMENT.format(first)), h("span", MOMENT.format(last))),
    h(
      "p.row",
      [...lines.keys()].map((topic, at) => h(`small.line-${at}`, "━ ", name(topic, 60))),
      lines.size === LINES && h("small", "(the first four topics)"),
    ),
  ];
}

/** A region that plots what is added to it. It is empty while there are no numbers. */
export function plot() {
  const region = h("div");
  /** @type {Map<string, Line>} */
  const lines = new Map();
  let [path, isDue] = ["", false];
  const draw = () => {
    isDue = false;
    update(region, drawn(lines));
  };
  const add = (/** @type {{ topic: string, payload: Uint8Array, at: number }} */ { topic, payload, at }) => {
    const value = lines.has(topic) || lines.size < LINES ? numberIn(payload, path) : undefined;
    if (value === undefined) return;
    const line = lines.get(topic) ?? { points: [], group: [], groupSize: 1 };
    lines.set(topic, line);
    extend(line, { at, value });
    if (!isDue) setTimeout(draw, 250);
    isDue = true;
  };
  const begin = (/** @type {string} */ field) => {
    path = field;
    lines.clear();
    draw();
  };
  return Object.assign(region, { add, begin });
}
