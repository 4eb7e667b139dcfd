// One client: where it is, its queue, subscriptions and open handshakes.

import { operator, queryText, read } from "../api.js";
import { h, update } from "../dom.js";
import { PAGE, live } from "../live.js";
import { ask, button, card, empty, facts, link, table } from "../parts.js";
import { planned } from "../plan.js";
import { bytes, count, name, number, queueLimits, span } from "../words.js";
import { lineTable, room } from "./backlog.js";
import { handshakeCard, queueCard } from "./client_messages.js";
import { whereabouts } from "./clients.js";
import whyCard from "./why.js";

const VERSIONS = { 3: "3.1", 4: "3.1.1", 5: "5.0" };
const NEVER = 2 ** 32 - 1;

export default function client(asked, signal) {
  const { id = "" } = asked;
  // The id is in the query, since browsers remove `.` and `..` from paths.
  const query = { client_id: id };
  let [rows, known] = [PAGE, {}];
  const subscriptions = h("div");
  const showMore = () => {
    rows *= 5;
    region.refresh();
  };
  const some = (items, leftOut, render) => [
    render(items.slice(0, rows)),
    items.length > rows ? h("p", button("Show more", showMore)) : leftOut > 0 && h("small", `${number(leftOut)} more are not listed.`),
  ];

  async function render(request) {
    const session = await read("sessions/-", query, request).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
    update(subscriptions, session && card("Subscriptions", some(session.subscriptions, session.subscriptions_left_out, subscriptionTable)));
    if (!session) return card(name(id), empty("This client has no session. ", link("trace", { id }, "Trace it"), " to see it connect."));
    const { connection } = session;
    if (connection && known.since !== connection.since) {
      const found = (await read("connections", query, request)).connections.find(({ node }) => node === connection.node);
      known = found ? { since: connection.since, address: found.address } : {};
    }
    return card(name(id, 1000), summary(session, connection && known.address), lineTable(session.keeps_waiting), actions(session, query));
  }
  const region = live(signal, render, 1000);
  // The explanation comes before the lists, which are long just when a client hangs.
  return [region, id && [whyCard(asked, signal), handshakeCard(id, signal), queueCard("sessions/-/queue", query, signal)], subscriptions];
}

const byReason = (counts) =>
  Object.entries(counts)
    .map(([reason, messages]) => `${reason.replaceAll("_", " ")}: ${number(messages)}`)
    .join(", ");

function summary(session, address) {
  const { queue, wait, will, session_expiry: expiry, expires_in_milliseconds: left } = session;
  const afterConnection = { 0: "with its connection", [NEVER]: "never" }[expiry] ?? `${span(expiry * 1000)} after its connection`;
  return facts({
    Node: whereabouts(session.connection?.node, session.kind),
    Address: address,
    User: session.user ? name(session.user) : "anonymous",
    MQTT: VERSIONS[session.protocol_level],
    "Session ends": left == null ? afterConnection : `in ${span(left)}`,
    Queue: `${count(queue.messages, "message")}, ${bytes(queue.bytes)}`,
    "On disk": queue.messages_on_disk && count(queue.messages_on_disk, "message"),
    Limits: queue.limits && queueLimits(queue.limits),
    "Held as a publisher": wait && [wait.held && `${count(wait.held.messages, "message")} `, `for ${span(wait.waited_milliseconds)}`],
    "Waits for": wait?.waits_for && room(wait.waits_for),
    "Dropped by its full queue": number(queue.overflowed),
    "Never delivered": queue.undelivered && byReason(queue.undelivered),
    Will: will && [name(will.topic), will.due_in_milliseconds != null && ` in ${span(will.due_in_milliseconds)}`],
  });
}

function actions({ client_id: id, connection }, query) {
  const remove = (verb, path, about) => {
    const onclick = () => ask({ title: [verb, " of ", name(id)], about, verb, act: () => planned("DELETE", path, { query }) });
    return operator.mayChange && button(verb, onclick, { class: "danger" });
  };
  return h(
    "div.row.pager",
    h("a.button", { href: `#trace${queryText({ id })}` }, "Trace this client"),
    connection && remove("Close the connection", "clients/-", "The session is kept, and the client may reconnect."),
    remove("End the session", "sessions/-", "Its subscriptions, queued messages and open handshakes are deleted permanently."),
  );
}

export const shareText = ({ members, messages, undelivered }) =>
  `one of ${count(members, "member")}; ${number(messages)} waiting${undelivered ? `; never delivered (${byReason(undelivered)})` : ""}`;

/** The filter of a subscription. That of a shared one leads to its queue. */
export const filterLink = ({ filter, share }) => (share && filter.startsWith("$share/") ? link("shared", { filter }, name(filter)) : name(filter));

function subscriptionTable(subscriptions) {
  const options = ({ no_local, retain_as_published, identifier, share }) => [
    no_local && "no local",
    retain_as_published && "retain as published",
    identifier && `identifier ${identifier}`,
    share && shareText(share),
  ];
  const columns = {
    Filter: filterLink,
    QoS: ({ qos }) => qos,
    Options: (subscription) => options(subscription).filter(Boolean).join(", ") || "–",
  };
  return table(subscriptions, ({ filter }) => filter, columns, "The client has no subscriptions.");
}
