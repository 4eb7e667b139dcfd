// The cluster's dead letters: messages that it has acknowledged and could not deliver.

import { change, operator, read } from "../api.js";
import { h } from "../dom.js";
import { paged } from "../live.js";
import { ask, button, card, clientLink, nothingOn, table } from "../parts.js";
import { planned } from "../plan.js";
import { bytes, count, date, name } from "../words.js";

/**
 * @typedef {{ number: number, time: string, reason: string, client_id: string, payload_bytes: number,
 *   message: { topic: string, payload?: string } }} Letter
 */

const RETRY = "Each is published with the rights of its client, or goes back to the receiver from which it was taken.";

/**
 * @param {unknown} _
 * @param {AbortSignal} signal
 */
export default function deadLetters(_, signal) {
  /** @type {Record<string, false | ((one: Letter) => unknown)>} */
  const columns = {
    Time: (one) => date(one.time),
    Reason: (one) => one.reason,
    Client: (one) => clientLink(one.client_id),
    Topic: (one) => [name(one.message.topic), h("small", one.message.payload ? name(one.message.payload) : bytes(one.payload_bytes))],
    Actions: operator.mayChangeOwn && ((one) => buttons(one.number)),
  };
  const none = "There are none. A message that is acknowledged but denied is kept here.";
  const list = paged(
    signal,
    (/** @type {object} */ page, /** @type {AbortSignal} */ request) => read("dead-letters", page, request),
    (/** @type {{ messages: Letter[] }} */ page) =>
      table(page.messages, (/** @type {Letter} */ one) => one.number, columns, nothingOn(page, none)),
  );
  return [operator.mayChangeOwn && buttons(), card(null, list)];
}

/** @param {number} [number] Without one, the buttons are for all dead letters. */
function buttons(number) {
  const which = number ? `dead letter ${number}` : "all dead letters";
  const selection = number ? { numbers: [number] } : {};
  const actions = [
    { verb: "Retry", about: number ? RETRY : `${RETRY} Repetitions and wills are left out.`, act: () => retry(selection) },
    { verb: "Delete", about: "Nobody will get what is deleted.", act: () => clear(selection) },
  ];
  const all = actions.map(({ verb, about, act }) => {
    const title = `${verb} ${which}`;
    return button(number ? verb : title, () => ask({ title, about, fields: null, verb, act }), { "aria-label": title });
  });
  return h("div.row", all);
}

/** @param {object} selection */
async function retry(selection) {
  let stay = 0;
  for (let from = ""; from != null; ) {
    const page = await change("POST", "dead-letters/retry", { body: { ...selection, from } });
    if (page.stopped) return page.stopped;
    stay += page.denied + page.without_receiver;
    from = page.next;
  }
  return stay ? `Still denied, or without a receiver: ${count(stay, "dead letter")}.` : null;
}

/** @param {object} selection */
async function clear(selection) {
  const { next } = await planned("POST", "dead-letters/clear", { body: selection });
  return next ? "There are more. Do it again for those." : null;
}
