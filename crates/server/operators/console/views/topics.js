// The topics that clients publish to, one level at a time, and the busiest branches of all.

import { read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { card, link, table } from "../parts.js";
import { bytes, excerpt, name, number, span } from "../words.js";

/**
 * @typedef {{ milliseconds_ago: number, payload_bytes: number, text: string | null }} LastValue
 * @typedef {{ path: string, messages_per_second: number, bytes_per_second: number, has_branches: boolean, last: LastValue | null }} Branch
 */

/** Characters of a value in a row. */
const SHOWN = 80;

/** @param {string} level */
const levelName = (level) => (level ? name(level) : "(empty)");

/** @param {Branch} branch */
function lastValue({ last }) {
  if (!last) return "–";
  return [last.text ? excerpt(last.text, SHOWN) : "", h("small", `${bytes(last.payload_bytes)}, ${span(last.milliseconds_ago)} ago`)];
}

/**
 * @param {Branch[]} branches
 * @param {string} prefix
 * @param {string} whenEmpty
 */
function branchTable(branches, prefix, whenEmpty) {
  /** @type {Record<string, (branch: Branch) => unknown>} */
  const columns = {
    Topic: ({ path, has_branches: isParent }) => {
      const level = levelName(path.slice(prefix.length));
      return isParent ? link("topics", { prefix: `${path}/` }, level, "/") : level;
    },
    "#Messages/s": (branch) => number(branch.messages_per_second),
    "#Size/s": (branch) => bytes(Math.round(branch.bytes_per_second)),
    "Last value": lastValue,
    Live: ({ path, has_branches: isParent }) => link("watch", { filter: isParent ? `${path}/#` : path }, "Watch it"),
  };
  return table(branches, (/** @type {Branch} */ branch) => branch.path, columns, whenEmpty);
}

/** @param {string} prefix */
function trail(prefix) {
  const levels = prefix.split("/").slice(0, -1);
  const above = levels.map((level, depth) => [" / ", link("topics", { prefix: `${levels.slice(0, depth + 1).join("/")}/` }, levelName(level))]);
  return levels.length ? [link("topics", {}, "All topics"), above] : "All topics";
}

/**
 * @param {{ prefix?: string }} query
 * @param {AbortSignal} signal
 */
export default function topics({ prefix = "" }, signal) {
  return live(signal, async (/** @type {AbortSignal} */ request) => {
    const level = await read("topics", { prefix }, request);
    const nothing = "No client has published here since the nodes started. Retained messages have their own view.";
    return [
      level.silent_nodes.length > 0 && h("p.warning", `No answer from ${level.silent_nodes.join(", ")}.`),
      !prefix && level.busiest.length > 0 && card("Busiest branches", branchTable(level.busiest, "", "")),
      card(trail(prefix), branchTable(level.branches, prefix, nothing), level.has_more && h("small", "Quieter topics may be missing.")),
    ];
  });
}
