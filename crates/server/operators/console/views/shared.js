// One shared subscription: the messages that wait for a free member.

import { find } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { card, empty, link } from "../parts.js";
import { name } from "../words.js";
import { queueCard } from "./client_messages.js";

const PATH = "subscriptions/queue";
const ABOUT = "Messages wait here until a connected member has room. Those that were sent are on the page of their member.";

/**
 * @param {{ filter?: string }} query
 * @param {AbortSignal} signal
 */
export default function shared({ filter = "" }, signal) {
  // The members are among the receivers of any topic that the filter matches.
  const topic = filter.split("/").slice(2).join("/").replace(/[+#]/g, "any");
  const summary = live(signal, async (/** @type {AbortSignal} */ request) => {
    const exists = await find(PATH, { filter, limit: 1 }, request);
    const members = link("receivers", { topic }, "Show its members");
    return card(name(filter, 1000), exists ? h("p", ABOUT, " ", members) : empty("It has no members."));
  });
  const returned = queueCard(PATH, { filter, returned: true }, signal, { noun: "returned message", isOptional: true });
  return [summary, returned, queueCard(PATH, { filter }, signal)];
}
