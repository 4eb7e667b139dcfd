// The room for waiting messages, and who uses it.

import { read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { card, clientLink, facts, link, state, table } from "../parts.js";
import { bytes, escaped, name, number, span } from "../words.js";

/**
 * @typedef {{ bytes_per_second: number, lasts_milliseconds: number | null }} Outlook
 * @typedef {Outlook & { kind: string, name: string, messages: number, bytes: number, limits: { when_full: string } }} Queue
 * @typedef {Outlook & { used_bytes: number, budget_bytes: number | null, messages_on_disk: number, queues: Queue[],
 *   others?: Queue[], waiting_lines?: Line[] }} Backlog
 * @typedef {{ text: string, queue?: { kind: string, name: string } }} Obstacle
 * @typedef {{ waits_for: Obstacle, publishers: number, first: string[], waited_milliseconds: number }} Line
 */

/** With less time left, in milliseconds, the cluster has a trouble. */
const SOON = 3_600_000;

/** @param {Outlook} outlook */
const growth = ({ bytes_per_second: rate }) => `${rate < 0 ? "−" : ""}${bytes(Math.abs(rate))}/s`;

/** @param {Outlook} outlook */
function timeLeft({ lasts_milliseconds: left }) {
  if (left === null) return "–";
  if (left === 0) return state("bad", "full");
  return left < SOON ? state("warning", span(left)) : span(left);
}

/** @param {{ kind: string, name: string }} queue */
function receiver(queue) {
  if (queue.kind === "session") return clientLink(queue.name);
  if (queue.kind === "stream") return ["Stream ", link("streams", {}, name(queue.name))];
  if (queue.kind === "work-queue") return ["Work queue ", link("queues", {}, name(queue.name))];
  if (queue.kind === "delayed") return queue.name ? ["Delayed messages of ", name(queue.name)] : "Delayed messages";
  if (queue.kind === "shared-subscription") return link("shared", { filter: queue.name }, name(queue.name));
  // The dead letters and side queues of a link are named LINK/….
  return queue.kind === "link" ? ["Link ", link("link", { name: queue.name.split("/")[0] }, name(queue.name))] : name(queue.name);
}

/** @param {Obstacle} obstacle */
export const room = ({ text, queue }) => (queue ? [receiver(queue), h("small", escaped(text))] : escaped(text));

/** @param {Line[] | undefined} lines */
export function lineTable(lines) {
  /** @type {Record<string, (line: Line) => unknown>} */
  const columns = {
    "Publishers wait for": (line) => room(line.waits_for),
    "#Publishers": (line) => number(line.publishers),
    "#Longest wait": (line) => span(line.waited_milliseconds),
    "First in line": (line) => line.first.map((id, place) => [place > 0 && ", ", clientLink(id)]),
  };
  const key = (/** @type {Line} */ line) => line.first[0];
  return lines && h("div.pager", table(lines, key, columns, ""));
}

/** @param {Backlog} backlog */
function backlogCard(backlog) {
  /** @type {Record<string, (queue: Queue) => unknown>} */
  const columns = {
    "Longest queues": receiver,
    "#Messages": (queue) => number(queue.messages),
    "#Size": (queue) => bytes(queue.bytes),
    "#Growth": growth,
    "#Full in": timeLeft,
    "When full": (queue) => queue.limits.when_full,
  };
  const key = (/** @type {Queue} */ queue) => `${queue.kind} ${queue.name}`;
  const owners = [...backlog.queues, ...(backlog.others ?? [])].sort((one, other) => other.bytes - one.bytes);
  return card(
    "Waiting messages",
    facts({
      Used: bytes(backlog.used_bytes),
      Budget: backlog.budget_bytes === null ? "none" : bytes(backlog.budget_bytes),
      "On disk": number(backlog.messages_on_disk),
      Growth: growth(backlog),
      "Full in": timeLeft(backlog),
    }),
    lineTable(backlog.waiting_lines),
    owners.length > 0 && h("div.pager", table(owners, key, columns, "")),
  );
}

/**
 * The card in a region of its own, since a large cluster may search a second for its queues.
 * @param {AbortSignal} signal
 * @param {boolean} [isQuiet] Whether to leave it to another region to report errors.
 */
export default function liveBacklog(signal, isQuiet) {
  const failed = (/** @type {Error} */ error) => (isQuiet ? null : Promise.reject(error));
  return live(signal, (/** @type {AbortSignal} */ request) => read("backlog", {}, request).then(backlogCard, failed));
}
