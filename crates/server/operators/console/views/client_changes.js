// What an operator can change in the session of one client: its queue, its subscriptions and its rate.

import { ask, choice, field } from "../parts.js";
import { planned } from "../plan.js";
import { count, name, number } from "../words.js";

/** @typedef {Record<string, string>} Values */

const TOO_LATE = "A message that has been sent cannot be withdrawn.";

/**
 * @param {string} client_id
 * @param {{ position: number, seen: number }} [one] Without it, all messages that wait are withdrawn.
 */
export function withdraw(client_id, one) {
  async function act() {
    const { withdrawn, too_late } = await planned("DELETE", "sessions/-/queue", { query: { client_id, ...(one ?? { all: true }) } });
    const late = too_late > 0 ? ` It was too late for ${count(too_late, "message")}.` : "";
    return (late || !one) && `Withdrew ${count(withdrawn, "message")}.${late}`;
  }
  const which = one ? `the message at position ${number(one.position)}` : "all waiting messages";
  const title = [`Withdraw ${which} of `, name(client_id)];
  ask({ title, about: `The client never gets what is withdrawn. ${TOO_LATE}`, fields: null, verb: "Withdraw", act });
}

/** @param {string} client_id */
export function subscribe(client_id) {
  const fields = [field("Topic filter", "filter", { required: true }), choice("QoS", "qos", { 0: "0", 1: "1", 2: "2" }, "2")];
  /** @param {Values} values */
  const act = ({ filter, qos }) => planned("POST", "sessions/-/subscriptions", { query: { client_id }, body: { filter, qos: Number(qos) } });
  const about = "It is as if the client had asked, so it gets the matching retained messages. A Clean Start undoes it.";
  ask({ title: ["Add a subscription of ", name(client_id)], about, fields, verb: "Subscribe", act });
}

/**
 * @param {string} client_id
 * @param {string} filter
 */
export function unsubscribe(client_id, filter) {
  const act = () => planned("DELETE", "sessions/-/subscriptions", { query: { client_id, filter } });
  const about = "The client's queue stays. It is not told, and can subscribe again.";
  ask({ title: ["Remove the subscription ", name(filter)], about, fields: null, verb: "Unsubscribe", act });
}

/**
 * @param {"session" | "user"} holder
 * @param {string} whose A client id, or the name of a user.
 */
export function limitRate(holder, whose) {
  const fields = field("Messages a second (10, unlimited, default)", "rate", { required: true });
  /** @param {Values} body */
  const act = (body) => planned("PATCH", `backlog/limits/${holder}/-`, { query: { name: whose }, body });
  const about = "It applies at once, to each connection. A faster client is read more slowly.";
  ask({ title: ["Limit the rate of ", name(whose)], about, fields, verb: "Limit", act });
}
