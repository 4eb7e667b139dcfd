// The topic tree with its retained and last published values, and its busiest branches.

import { operator, read } from "../api.js";
import { h } from "../dom.js";
import { PAGE, live, searchForm } from "../live.js";
import { fromBase64, preview } from "../message.js";
import { button, card, field, link, table } from "../parts.js";
import { bytes, date, escapedName, excerpt, name, number, span } from "../words.js";
import { publisher, showRetained } from "./retained.js";
import { showLast } from "./topic_value.js";
import { followArrowKeys, keepPlace, keptPlace, returnTo } from "./tree_place.js";

/**
 * @typedef {import("./topic_value.js").LastValue} LastValue
 * @typedef {{ bytes: number, start_base64?: string, set_at?: string, set_by?: any }} Retained
 * @typedef {{ path: string, messages_per_second: number, bytes_per_second: number, has_branches: boolean, last: LastValue | null,
 *   retained?: Retained | null }} Branch
 * @typedef {{ prefix: string, branch?: Branch }} Row A row without a branch offers more of its level.
 * @typedef {{ branches: { path: string, topics: number }[], is_partial: boolean, has_denied: boolean }} Counts
 */

/** Characters of a value in a row. */
const SHOWN = 80;
/** Each open level costs a request in every refresh. Beyond this number, the one that was opened first is closed. */
const MAX_OPEN = 32;
/** The most rows of one level. A search finds the others. */
const MAX_ROWS = 1000;
/** A count reads a whole branch. So it is repeated only after this many milliseconds, or after `COUNT_REST` times as long as it took. */
const COUNT_INTERVAL = 6000;
const COUNT_REST = 100;

/** @type {(what: string, path: string, onclick: () => unknown) => Element} */
const showButton = (what, path, onclick) => button("Show", onclick, { "aria-label": `Show ${what}${escapedName(path.slice(0, 1000))}` });

/** @param {Branch} branch */
function lastValue({ path, last }) {
  if (!last) return null;
  return [
    last.text && excerpt(last.text, SHOWN),
    h("small", `${bytes(last.payload_bytes)}, ${span(last.milliseconds_ago)} ago `, showButton("the last value of ", path, () => showLast(path, last))),
    last.not_published && h("small.warning", `${last.not_published}, so not delivered`),
  ];
}

/** @param {Branch} branch */
function retainedValue({ path, retained }) {
  if (!retained) return null;
  const { start_base64: start, set_at, set_by } = retained;
  const about = [date(set_at, null), set_by && [" by ", publisher(set_by)], " ", showButton("", path, () => showRetained(path))];
  return [start ? preview(fromBase64(start)) : bytes(retained.bytes), h("small", about)];
}

/** @param {Branch} branch */
function actions({ path, has_branches: isParent }) {
  // Subscribers get a delayed message under its real topic.
  const filter = (isParent ? `${path}/#` : path).replace(/^\$delayed\/([^/]*\/)?/, "");
  return h("div.row", link("watch", { filter, start: true }, "Watch it"));
}

/** @type {Record<string, (branch: Branch) => unknown>} */
const RATES = {
  "#Messages/s": (branch) => branch.messages_per_second > 0 && number(branch.messages_per_second),
  "#Size/s": (branch) => branch.messages_per_second > 0 && bytes(Math.round(branch.bytes_per_second)),
};

/**
 * The first branches of a level or of a search. A busy node returns them a part at a time.
 * @param {{ prefix: string, search?: string }} query
 * @param {number} wanted
 * @param {Set<string>} notes Gets the reasons why topics may be missing.
 * @param {AbortSignal} request
 */
async function readLevel(query, wanted, notes, request) {
  /** @type {Map<string, Branch>} */
  const found = new Map();
  let from = "";
  while (from != null && found.size < wanted) {
    const page = await read("topics/tree", { ...query, from, limit: wanted - found.size }, request);
    for (const entry of page.entries) {
      const earlier = found.get(entry.path);
      found.set(entry.path, earlier ? { ...earlier, has_branches: true } : entry);
    }
    for (const node of page.silent_nodes) notes.add(`${node} does not answer: what is published there is missing.`);
    if (page.is_partial) notes.add("Topics are too many, too deep or too long to track: some may be missing, unless they are retained.");
    from = page.next;
  }
  return { branches: [...found.values()], hasMore: from != null };
}

function deniedNote() {
  const user = `console:${operator.name}`;
  const rule = h("code", `allow user ${escapedName(user)} receive #`);
  return ["The ", link("access", {}, "ACL"), " hides topics from you: here you are the user ", name(user), ". Unless a rule denies them, ", rule, " shows them. Those that begin with $ need a rule that names their first level."];
}

/**
 * @param {{ prefix?: string, search?: string }} query
 * @param {AbortSignal} signal
 */
function tree(query, signal) {
  /** The number of rows of each open level, by prefix. */
  const open = new Map(keptPlace()?.open ?? [["", PAGE]]);
  let place = keptPlace();
  const asked = place ? "" : (query.prefix ?? "");
  for (const { index } of [...asked.matchAll(/\//g)].slice(0, MAX_OPEN)) open.set(asked.slice(0, index + 1), PAGE);

  /** @type {(prefix: string, rows: number) => void} */
  const resize = (prefix, rows) => {
    if (rows) open.set(prefix, Math.min(rows, MAX_ROWS));
    else open.delete(prefix);
    if (open.size > MAX_OPEN) open.delete([...open.keys()].find((other) => !prefix.startsWith(other)) ?? prefix);
    region.refresh();
  };

  /**
   * The last counts of each open level.
   * @type {Map<string, { due: number, counts?: Counts }>}
   */
  const counted = new Map();

  /** @type {(prefix: string, request: AbortSignal) => Promise<void>} */
  const count = async (prefix, request) => {
    for (const known of counted.keys()) if (!open.has(known)) counted.delete(known);
    const began = performance.now();
    if (began < (counted.get(prefix)?.due ?? 0)) return;
    const counts = await read("topics/counts", { prefix }, request).catch(() => undefined);
    if (!request.aborted) counted.set(prefix, { counts, due: began + Math.max(COUNT_INTERVAL, COUNT_REST * (performance.now() - began)) });
  };

  /** @param {Row} row */
  function topicsBelow({ prefix, branch }) {
    const counts = counted.get(prefix)?.counts;
    const found = branch?.has_branches && counts?.branches.find(({ path }) => path === branch.path);
    return found && `${number(found.topics)}${counts?.is_partial ? "+" : ""}`;
  }

  /** @type {(prefix: string, notes: Set<string>, request: AbortSignal) => Promise<Row[]>} */
  const rowsOf = async (prefix, notes, request) => {
    const { branches, hasMore } = await readLevel({ prefix, search: query.search }, open.get(prefix) ?? PAGE, notes, request);
    if (branches.length === 0 || branches.some((branch) => branch.has_branches)) await count(prefix, request);
    const rows = [];
    // A topic whose retained message is deleted has nothing to show, unless it is busy.
    for (const branch of branches.filter((one) => one.has_branches || one.last || one.retained || one.messages_per_second >= 1)) {
      rows.push({ prefix, branch });
      if (branch.has_branches && open.has(`${branch.path}/`)) rows.push(...(await rowsOf(`${branch.path}/`, notes, request)));
    }
    return hasMore ? [...rows, { prefix }] : rows;
  };

  /** @param {Row} row */
  function label({ prefix, branch }) {
    const rows = open.get(prefix) ?? PAGE;
    if (!branch) return rows < MAX_ROWS ? button("Show more", () => resize(prefix, 4 * rows), {}) : h("small", "Search to find the others.");
    const [below, level] = [`${branch.path}/`, branch.path === prefix ? "(empty)" : name(branch.path.slice(prefix.length))];
    const show = () => (branch.last ? showLast(branch.path, branch.last) : showRetained(branch.path));
    if (!branch.has_branches) return h("button.leaf", { type: "button", onclick: show }, level);
    const onclick = () => resize(below, open.has(below) ? 0 : PAGE);
    return h("button.branch", { type: "button", "aria-expanded": String(open.has(below)), onclick }, level, "/");
  }

  const cells = Object.entries({ "Last published": lastValue, Retained: retainedValue, ...RATES, Actions: actions });
  const columns = {
    Topic: (/** @type {Row} */ row) => h("div.level", row.prefix.match(/\//g)?.map(() => h("span.indent")), label(row)),
    "#Topics": topicsBelow,
    ...Object.fromEntries(cells.map(([heading, cell]) => [heading, (/** @type {Row} */ { branch }) => branch && cell(branch)])),
  };
  const region = live(signal, async (/** @type {AbortSignal} */ request) => {
    const notes = new Set();
    const rows = await rowsOf("", notes, request);
    const none = query.search ? "No topic that you may see matches." : "No topic that you may see is retained or has been published to.";
    const denied = counted.get("")?.counts?.has_denied && deniedNote();
    // The rows are there once this function has returned.
    if (place) setTimeout(returnTo, 0, region, place);
    place = undefined;
    return [
      table(rows, (/** @type {Row} */ row) => row.branch?.path ?? `${row.prefix}#`, columns, denied || none),
      rows.length > 0 && denied && h("small", denied),
      [...notes].map((note) => h("small.warning", note)),
    ];
  });
  followArrowKeys(region);
  keepPlace(open, signal);
  const search = field("Part of a topic, or a filter", "search", { type: "search", value: query.search, maxlength: 256 });
  return card(null, searchForm(query, region.refresh, search), region);
}

/**
 * @param {{ prefix?: string, search?: string }} query
 * @param {AbortSignal} signal
 */
export default function topics(query, signal) {
  const path = (/** @type {Branch} */ branch) => branch.path;
  const columns = { Topic: (/** @type {Branch} */ branch) => name(branch.path), "Last published": lastValue, ...RATES, Actions: actions };
  const busy = live(signal, async (/** @type {AbortSignal} */ request) => {
    const { busiest } = await read("topics", {}, request);
    return busiest.length > 0 && card("Busiest branches", table(busiest, path, columns, ""));
  });
  return [tree(query, signal), busy];
}
