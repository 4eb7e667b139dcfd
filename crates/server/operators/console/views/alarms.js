// The alarms of the cluster as tables: those that hold now, and those of the last days.

import { h } from "../dom.js";
import { button, clientLink, link, state, table } from "../parts.js";
import { date, escaped, excerpt, name, span } from "../words.js";

/**
 * @typedef {{ kind: string, severity: keyof typeof LEVELS, node: string | null, subject: string, cause: string, remedy: string,
 *   since_milliseconds: number, until_milliseconds: number }} Alarm
 * @typedef {Alarm & { nodes: string[] }} Row
 * @typedef {{ active: Alarm[], ended: Alarm[], advice: string[], kept_since_milliseconds: number, now_milliseconds: number }} Alarms
 * @typedef {{ name: string, last_error: string | null }} Link
 */

const LEVELS = { critical: "bad", warning: "warning", notice: "faint" };

/** Rows of the history until all are asked for. More would push the queues out of sight. */
const RECENT = 5;

/** Milliseconds within which the same alarm of several nodes is one event. */
const TOGETHER = 60_000;

/**
 * The commands in remedies that a page can do: each with the words of its link, its view, and the parameter for the name in it.
 * @type {[RegExp, string, string, string?][]}
 */
const PAGES = [
  [/^quartet link (?:show|refused) (\S+)$/, "the link's page", "link", "name"],
  [/^run quartet link resume (\S+)$/, "resume the link", "link", "name"],
  [/^run quartet link dismiss (\S+)$/, "dismiss the loss", "link", "name"],
  [/^quartet queue jobs (\S+) --failed$/, "the queue's page", "jobs", "queue"],
  [/^quartet queue retry (\S+) \S+$/, "Repeat", "jobs", "queue"],
  [/^quartet queue purge (\S+) \S+$/, "Delete", "jobs", "queue"],
  [/^quartet link show$/, "Links", "links"],
  [/^quartet (?:backlog show|client connections --slow)$/, "Lagging", "lagging"],
  [/^quartet settings$/, "Settings", "settings"],
  [/^quartet audit$/, "the audit trail", "audit"],
  [/^quartet tenant list$/, "Tenants", "tenants"],
  [/^quartet tenant change$/, "a tenant's page", "tenants"],
];
const COMMAND = new RegExp(`(${PAGES.map(([{ source }]) => source.slice(1, -1).replace("(\\S+)", "\\S+").replaceAll("\\S", "[^\\s;]")).join("|")})(?! set)`);

/** @param {string} text */
function withLinks(text) {
  return text.split(COMMAND).map((part, place) => {
    const page = place % 2 ? PAGES.find(([pattern]) => pattern.test(part)) : undefined;
    if (!page) return escaped(part);
    const [pattern, words, view, parameter] = page;
    return link(view, parameter ? { [parameter]: part.match(pattern)?.[1] } : {}, words);
  });
}

/**
 * A link to what the alarm is about.
 * @param {Row} row
 */
function thing({ kind, subject, nodes, remedy }) {
  if (/^link-|^secret-missing$/.test(kind) || remedy.startsWith("quartet link refused")) return link("link", { name: subject }, name(subject));
  if (kind === "queue-stalled" || kind === "jobs-failed") return link("jobs", { queue: subject }, name(subject));
  if (kind === "client-stuck" && subject) return clientLink(subject);
  if (kind.startsWith("tenant-")) return link("tenants", { fullest: true }, "Tenants");
  if (/^(backlog-room|publishers-wait|queue-full|session-abandoned)$/.test(kind) || subject === "queue_full") return link("lagging", { sort: kind === "messages-dropped" && "dropped" }, "Queues");
  if (kind === "dead-letters") return link("dead_letters", {}, "Dead letters");
  if (kind.startsWith("messages-") || kind === "clients-closed") return link("clients", {}, "Clients");
  return link("members", {}, nodes.join(", ") || "Cluster");
}

/**
 * One row for an alarm that several nodes have at the same time.
 * @param {Alarm[]} alarms
 */
function rowsOf(alarms) {
  /** @type {Row[]} */
  const rows = [];
  for (const alarm of alarms) {
    const nodes = alarm.node ? [alarm.node] : [];
    const isSame = (/** @type {Row} */ row) =>
      row.cause === alarm.cause && row.subject === alarm.subject && Math.abs(row.until_milliseconds - alarm.until_milliseconds) < TOGETHER;
    const same = rows.find(isSame);
    if (!same) rows.push({ ...alarm, nodes });
    else Object.assign(same, { nodes: [...same.nodes, ...nodes], since_milliseconds: Math.min(same.since_milliseconds, alarm.since_milliseconds) });
  }
  return rows;
}

const time = (/** @type {number} */ milliseconds) => date(new Date(milliseconds).toISOString().replace(/\.\d+/, ""), null);
const seconds = (/** @type {number} */ milliseconds) => span(Math.max(1000, Math.round(milliseconds / 1000) * 1000));
const key = (/** @type {Row} */ row) => JSON.stringify([row.kind, row.node, row.subject, row.since_milliseconds]);
const severity = (/** @type {Row} */ row) => state(LEVELS[row.severity] ?? "warning", row.severity);

/**
 * @param {Alarms} alarms
 * @param {Link[]} links
 */
export function activeAlarms({ active, now_milliseconds: now }, links) {
  /** @param {Row} row */
  function what({ kind, subject, cause }) {
    const error = kind === "link-fails" && links.find((one) => one.name === subject)?.last_error;
    return [escaped(cause), error && h("small", excerpt(error, 200))];
  }
  const columns = {
    Severity: severity,
    What: what,
    Where: thing,
    Since: (/** @type {Row} */ row) => [time(row.since_milliseconds), h("small", `for ${seconds(now - row.since_milliseconds)}`)],
    "What to do": (/** @type {Row} */ row) => withLinks(row.remedy),
  };
  return active.length > 0 && h("section.alarms", { "data-key": "alarms" }, h("h2", "Alarms"), table(rowsOf(active), key, columns, ""));
}

/**
 * @param {Alarms} alarms
 * @param {(() => void) | null} showAll Without it, all rows are shown.
 */
export function pastAlarms({ ended, kept_since_milliseconds: since }, showAll) {
  const columns = {
    Severity: severity,
    What: (/** @type {Row} */ row) => escaped(row.cause),
    Where: thing,
    Began: (/** @type {Row} */ row) => time(row.since_milliseconds),
    "#Lasted": (/** @type {Row} */ { since_milliseconds: from, until_milliseconds: to }) => (to > from ? seconds(to - from) : "–"),
  };
  const rows = rowsOf(ended);
  const kept = "The nodes keep up to 7 days in memory, 200 alarms of each severity, and lose them if all stop together.";
  return h(
    "section.alarms",
    { "data-key": "past" },
    h("h2", "Past alarms"),
    table(showAll ? rows.slice(0, RECENT) : rows, key, columns, "No alarm has ended in this time."),
    showAll && rows.length > RECENT && h("p", button(`Show all ${rows.length}`, showAll, {})),
    h("small", "Nothing is known before ", time(since), `. ${kept}`),
  );
}
