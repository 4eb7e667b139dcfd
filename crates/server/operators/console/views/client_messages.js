// The messages of one client: its open handshakes, and its queue.

import { read } from "../api.js";
import { h } from "../dom.js";
import { paged } from "../live.js";
import { fromJson, preview, showMessage } from "../message.js";
import { button, card, facts, nothingOn, table, tell } from "../parts.js";
import { bytes, count, name, number, span } from "../words.js";

/**
 * @typedef {keyof typeof OMITTED | null} Omitted
 * @typedef {{ packet_id: number, direction: string, step: keyof typeof STEPS, topic?: string, omitted?: Omitted, age_milliseconds?: number,
 *   age_is_minimum?: boolean, message?: object }} Handshake
 * @typedef {{ position: number, qos: number, bytes: number, on_disk: boolean, expires_in_milliseconds: number | null,
 *   message: { topic: string } | null, omitted: Omitted }} Queued
 */

/** Rows of a page. With more, the handshakes of a hanging client would push its queue far down. */
const ROWS = 20;

/** For each step: the QoS, what has happened, and what the client has to send next. */
const STEPS = {
  "awaiting-puback": [1, "PUBLISH sent", "PUBACK"],
  "awaiting-pubrec": [2, "PUBLISH sent", "PUBREC"],
  "awaiting-pubcomp": [2, "PUBREL sent", "PUBCOMP"],
  "awaiting-pubrel": [2, "PUBREC sent", "PUBREL"],
};

const OMITTED = { denied: "hidden by the ACL", "too-large": "too large to show", unavailable: "unknown" };
const WHY_UNKNOWN = "Only the connection that carried a PUBLISH knows its time, and its topic after PUBREC. One that waits for a slow network has no age yet.";

/** @param {Omitted} [why] */
const omitted = (why) => h("span.faint", OMITTED[why ?? "unavailable"]);

/** @param {Handshake} handshake */
const ageOf = ({ age_milliseconds: age, age_is_minimum }) => (age == null ? omitted() : [age_is_minimum && "at least ", span(age)]);

/** @type {Record<string, (handshake: Handshake) => unknown>} */
const HANDSHAKE_COLUMNS = {
  Message: ({ direction, packet_id }) => `${direction === "to-client" ? "to" : "from"} the client, id ${packet_id}`,
  Topic: (handshake) => (handshake.topic ? name(handshake.topic) : omitted(handshake.omitted)),
  Payload: ({ message }) => (message ? preview(fromJson(message).payload) : "–"),
  QoS: ({ step }) => STEPS[step][0],
  Step: ({ step }) => STEPS[step][1],
  "Waits for": ({ step }) => h("b", STEPS[step][2]),
  "#Age": ageOf,
};

/**
 * A page of a list. It is empty if its owner does not exist.
 * @param {string} path
 * @param {object} query
 * @param {AbortSignal} request
 */
const pageOf = (path, query, request) =>
  read(path, { ...query, limit: ROWS }, request).catch((error) => (error.status === 404 ? {} : Promise.reject(error)));

/**
 * @param {string} client_id
 * @param {AbortSignal} signal
 */
export function handshakeCard(client_id, signal) {
  /** @type {(place: object, request: AbortSignal) => Promise<object>} */
  const load = (place, request) => pageOf("sessions/-/handshakes", { ...place, client_id }, request);
  /** @param {Handshake} one */
  function actions(one) {
    const isKept = one.topic && (one.step === "awaiting-puback" || one.step === "awaiting-pubrec");
    return isKept && h("div.row", button("Show", () => showInFlight(client_id, one), { "aria-label": `Show message ${one.packet_id}` }));
  }
  /** @param {{ total: number, handshakes?: Handshake[], connection?: Record<string, number> }} page */
  function render(page) {
    const { handshakes, connection } = page;
    if (!handshakes) return null;
    const key = (/** @type {Handshake} */ one) => one.direction + one.packet_id;
    const hasUnknown = handshakes.some((one) => one.age_milliseconds == null || one.omitted === "unavailable");
    const keepAlive = connection?.keep_alive_seconds ? `${connection.keep_alive_seconds} s` : "off";
    return card(
      count(page.total, "open handshake"),
      connection && facts({ "Connected for": span(connection.age_milliseconds), "Keep alive": keepAlive }),
      table(handshakes, key, { ...HANDSHAKE_COLUMNS, Actions: actions }, nothingOn(page, "No handshake is open.")),
      hasUnknown && h("small", WHY_UNKNOWN),
    );
  }
  return paged(signal, load, render);
}

/**
 * The messages of a queue, in pages.
 * @param {string} path
 * @param {object} query
 * @param {AbortSignal} signal
 * @param {{ noun?: string, isOptional?: boolean, withdraw?: false | ((one?: { position: number, seen: number }) => void) }} [options]
 *   An optional card is left out while it is empty.
 */
export function queueCard(path, query, signal, { noun = "queued message", isOptional = false, withdraw } = {}) {
  /** @param {number} position */
  const show = (position) =>
    read(path, { ...query, from: position, limit: 1, whole: true }, null, SHOW_TIMEOUT)
      .then(({ messages: [found] }) => {
        if (found?.position !== position || !found.message) throw new Error("This message has left the queue.");
        showMessage({ ...fromJson(found.message), size: found.payload_bytes });
      })
      .catch((error) => tell(`Position ${position}`, error.message));
  /** @type {Record<string, (queued: Queued) => unknown>} */
  const columns = {
    Topic: (queued) => (queued.message ? name(queued.message.topic) : omitted(queued.omitted)),
    Payload: ({ message }) => (message ? preview(fromJson(message).payload) : "–"),
    "#QoS": ({ qos }) => qos,
    "#Size": (queued) => bytes(queued.bytes),
    "#Position": ({ position, on_disk }) => [number(position), on_disk && ", on disk"],
    "#Expires in": ({ expires_in_milliseconds: left }) => (left === 0 ? "expired" : span(left)),
  };
  /** @type {(queued: Queued, seen: number) => unknown} */
  const actions = ({ message, position }, seen) =>
    h(
      "div.row",
      message && button("Show", () => show(position), { "aria-label": `Show position ${position}` }),
      withdraw && button("Withdraw", () => withdraw({ position, seen }), { "aria-label": `Withdraw position ${position}` }),
    );
  /** @param {{ total: number, seen: number, replays: number, messages?: Queued[] }} page */
  function render(page) {
    if (isOptional && !page.total) return null;
    if (!page.messages) return null;
    const key = (/** @type {Queued} */ queued) => queued.position;
    return card(
      count(page.total, noun),
      table(page.messages, key, { ...columns, Actions: (/** @type {Queued} */ queued) => actions(queued, page.seen) }, nothingOn(page, "No message waits.")),
      withdraw && page.total > 0 && h("div.row.pager", button("Withdraw all", () => withdraw(), { class: "danger" })),
      page.replays > 0 && h("small", `Retained or stream messages are still to come for ${count(page.replays, "subscription")}.`),
    );
  }
  return paged(signal, (/** @type {object} */ place, /** @type {AbortSignal} */ request) => pageOf(path, { ...place, ...query }, request), render);
}

/** Milliseconds. The largest message that is shown, of 1 MiB, arrives in this time at 10 kB/s. */
const SHOW_TIMEOUT = 180_000;

/**
 * @param {string} client_id
 * @param {Handshake} handshake
 */
function showInFlight(client_id, handshake) {
  const { packet_id, step } = handshake;
  read("sessions/-/in-flight", { client_id, packet_id }, null, SHOW_TIMEOUT)
    .then((found) => {
      if (!found.message) throw new Error(`This message is ${OMITTED[/** @type {keyof typeof OMITTED} */ (found.omitted)]}.`);
      const message = fromJson(found.message);
      showMessage({ ...message, size: message.payload.length }, { "Waits for": STEPS[step][2], Age: ageOf(handshake) });
    })
    .catch((error) => tell(`Message ${packet_id}`, error.message));
}
