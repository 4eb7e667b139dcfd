// Opens the last value of a topic, which need not be retained.

import { read } from "../api.js";
import { fromBase64, showMessage } from "../message.js";
import { link, tell } from "../parts.js";
import { name, span } from "../words.js";

/** @typedef {{ milliseconds_ago: number, payload_bytes: number, text: string | null, retain?: boolean, not_published?: string }} LastValue */

/**
 * @param {string} topic
 * @param {LastValue} listed The value in the tree. It is shown if its node does not answer.
 */
export async function showLast(topic, listed) {
  let [last, payload] = [listed, new TextEncoder().encode(listed.text ?? "")];
  try {
    const found = await read("topics/last", { topic }, null);
    const mayBeOlder = found.silent_nodes.length > 0 && found.last.text !== listed.text;
    if (!mayBeOlder) [last, payload] = [found.last, fromBase64(found.start_base64)];
  } catch (error) {
    if (listed.text == null) return void tell(name(topic), /** @type {Error} */ (error).message);
  }
  const whole = last.payload_bytes > payload.length && link("watch", { filter: topic, start: true }, "Watch the next one");
  const message = { topic, payload, size: last.payload_bytes, qos: null, retain: last.retain, properties: {}, metrics: null };
  showMessage(message, { Published: `${span(last.milliseconds_ago)} ago`, "Whole payload": whole });
}
