// Plots a number in the payloads of messages, with a line for each topic. For Sparkplug it plots a metric, with a line for each device.

import { h, update } from "../dom.js";
import { name } from "../words.js";

/** More lines cannot be told apart. Each has a class in the style sheet. */
const LINES = 4;
/** Points of a line. Beyond them four neighbours become their lowest and their highest, so that no peak is lost. */
const POINTS = 1024;
/** A line is broken at a pause of this many usual intervals, if that is also longer than `SHORTEST_GAP` milliseconds. */
const [GAP_INTERVALS, SHORTEST_GAP] = [10, 10_000];
/** Larger payloads are not parsed. */
const LONGEST = 16_384;

/** Most metrics to choose from. Any other can be typed as the field. */
const CHOICES = 500;
/** The last millisecond that has a date. */
const LATEST = 8.64e15;

/** Fields that are seldom what somebody wants to see. */
const NO_MEASUREMENT = /^(ts|tst|time|timestamp|epoch|id|seq|bdSeq|Node Control\/.*|sequence|.*_(at|ts|id))$/i;

const MOMENT = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

/** @typedef {{ at: number, value: number }} Point */
/** @typedef {{ points: Point[], group: Point[], groupSize: number }} Line */
/** @typedef {import("../sparkplug.js").Metric} Metric */
/** @typedef {{ topic: string, payload: Uint8Array, at: number, source?: string, metrics?: Metric[], isCommand?: boolean }} Shown */

/**
 * The payload as a number, or the field of JSON with this path. Without a path it is the first number that is no time or id.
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
    const fields = named instanceof Object && !path ? Object.entries(named) : [["", named]];
    const numbers = fields.filter(([, value]) => Number.isFinite(value));
    return (numbers.find(([key]) => !NO_MEASUREMENT.test(key)) ?? numbers[0])?.[1];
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

/**
 * The parts of a line between its pauses. Each starts with its first point twice, so that a single point is drawn as a dot.
 * @param {Point[]} points
 */
function segments(points) {
  const intervals = points.slice(1).map((point, before) => point.at - points[before].at);
  // Thinning leaves pairs of close points, so the median would be too short.
  const usual = [...intervals].sort((one, other) => one - other)[Math.floor((intervals.length - 1) * 0.75)];
  /** @type {Point[][]} */
  const parts = [];
  for (const [index, point] of points.entries()) {
    if (index === 0 || intervals[index - 1] > Math.max(GAP_INTERVALS * usual, SHORTEST_GAP)) parts.push([point]);
    parts[parts.length - 1].push(point);
  }
  return parts;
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
      shown.map((points, at) => segments(points).map((part) => h(`polyline.line-${at}`, { points: part.map(place).join(" ") }))),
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
  const [chart, chooser] = [h("div"), h("select")];
  const [picker, region] = [h("label", "Metric to plot", chooser), h("div", chart)];
  /** @type {Set<string>} */
  const offered = new Set();
  let metric = "";
  /** @type {Map<string, Line>} */
  const lines = new Map();
  let [path, isDue] = ["", false];
  const hasRoom = (/** @type {string} */ topic) => lines.has(topic) || lines.size < LINES;
  const draw = () => {
    isDue = false;
    update(chart, drawn(lines));
  };
  const put = (/** @type {string} */ topic, /** @type {number} */ at, /** @type {number | undefined} */ value) => {
    if (value === undefined || !hasRoom(topic)) return;
    const line = lines.get(topic) ?? { points: [], group: [], groupSize: 1 };
    lines.set(topic, line);
    extend(line, { at, value });
    if (!isDue) setTimeout(draw, 250);
    isDue = true;
  };
  const offer = (/** @type {string} */ found) => {
    if (offered.has(found) || offered.size >= CHOICES) return;
    if (!metric && !NO_MEASUREMENT.test(found)) metric = found;
    if (offered.add(found).size === 1) region.prepend(picker);
    chooser.append(new Option(found, found, false, found === metric));
  };
  const add = (/** @type {Shown} */ { topic, payload, at, source = topic, metrics, isCommand }) => {
    if (!metrics) return put(topic, at, hasRoom(topic) ? numberIn(payload, path) : undefined);
    for (const found of metrics) {
      if (isCommand || found.value === null || !Number.isFinite(Number(found.value))) continue;
      offer(found.name);
      if (found.name === metric) put(source, found.time && found.time < LATEST ? found.time : at, Number(found.value));
    }
  };
  chooser.onchange = (/** @type {any} */ event) => {
    metric = event.target.value;
    lines.clear();
    draw();
  };
  const begin = (/** @type {string} */ field) => {
    path = metric = field;
    offered.clear();
    chooser.replaceChildren();
    picker.remove();
    lines.clear();
    draw();
  };
  return Object.assign(region, { add, begin });
}
