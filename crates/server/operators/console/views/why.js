// Why a client is not connected, or does not get a message.

import { read } from "../api.js";
import { h } from "../dom.js";
import { live, searchForm } from "../live.js";
import { card, field, state } from "../parts.js";
import { escaped } from "../words.js";

/** @typedef {{ level: "fine" | "note" | "problem", text: string }} Finding */

const LEVELS = { fine: "good", note: "warning", problem: "bad" };

/** @param {Finding} finding */
const line = ({ level, text }) => h("p.finding", state(LEVELS[level], level), h("span", escaped(text)));

/**
 * @param {{ id?: string, topic?: string }} query
 * @param {AbortSignal} signal
 */
export default function whyCard(query, signal) {
  const ask = (/** @type {AbortSignal} */ request) => read("why", { client_id: query.id ?? "", topic: query.topic }, request);
  const findings = live(signal, async (/** @type {AbortSignal} */ request) => (await ask(request)).findings.map(line));
  const topic = field("A topic whose messages are missing", "topic", { type: "search", value: query.topic });
  return card("Where is my message?", searchForm(query, findings.refresh, topic), findings);
}
