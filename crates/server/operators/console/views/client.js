// One client: where it is, its queue, subscriptions and open handshakes.

import { operator, queryText, read } from "../api.js";
import { h, update } from "../dom.js";
import { PAGE, live } from "../live.js";
import { ask, button, card, empty, facts, link, table } from "../parts.js";
import { planned } from "../plan.js";
import { bytes, count, date, escapedName, name, number, queueLimits, span } from "../words.js";
import { lineTable, room } from "./backlog.js";
import { limitRate, subscribe, unsubscribe, withdraw } from "./client_changes.js";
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
    const listed = session && some(session.subscriptions, session.subscriptions_left_out, (shown) => subscriptionTable(shown, id));
    const adding = operator.mayChangeOwn && h("div.row.pager", button("Add a subscription", () => subscribe(id)));
    update(subscriptions, session && card("Subscriptions", listed, adding));
    const tracing = !operator.isTenant && [link("trace", { id }, "Trace it"), " to see it connect."];
    if (!session) return card(name(id), empty("This client has no session. ", tracing));
    const { connection } = session;
    if (connection && known.since !== connection.since) {
      const found = (await read("connections", query, request)).connections.find(({ node }) => node === connection.node);
      known = found ? { since: connection.since, address: found.address } : {};
    }
    return card(name(id, 1000), summary(session, connection && known.address), lineTable(session.keeps_waiting), !operator.isTenant && actions(session, query));
  }
  const region = live(signal, render, 1000);
  // The explanation comes before the lists, which are long just when a client hangs.
  const explanation = id && !operator.isTenant && [whyCard(asked, signal), handshakeCard(id, signal)];
  const queue = id && queueCard("sessions/-/queue", query, signal, { withdraw: operator.mayChangeOwn && ((one) => withdraw(id, one)) });
  return [region, explanation, queue, subscriptions];
}

const byReason = (counts) =>
  Object.entries(counts)
    .map(([reason, messages]) => `${reason.replaceAll("_", " ")}: ${number(messages)}`)
    .join(", ");

const SECRETS = { current: "its user's newest", old: "its user's older one", ended: "one that has ended" };

const sinceWhen = ({ since, for_milliseconds: age, earlier }) => since && [earlier && "before ", date(since), h("small", span(age), " ago")];

const volume = (messages, size) => `${count(messages, "message")}, ${bytes(size)}`;

function summary(session, address) {
  const { presence = {}, traffic, rate } = session;
  const { queue, wait, will, session_expiry: expiry, expires_in_milliseconds: left } = session;
  const afterConnection = { 0: "with its connection", [NEVER]: "never" }[expiry] ?? `${span(expiry * 1000)} after its connection`;
  return facts({
    Node: session.kind && !session.connection ? session.kind : whereabouts(session.connection?.node),
    [session.connection ? "Connected since" : "Offline since"]: sinceWhen(presence),
    "Left because": presence.why,
    Address: address || presence.address,
    User: session.user ? name(session.user) : "anonymous",
    Secret: presence.secret && h(presence.secret === "current" ? "span" : "span.warning", SECRETS[presence.secret]),
    Certificate: presence.certificate && h("code", presence.certificate),
    "From the client": traffic && volume(traffic.messages_in, traffic.bytes_in),
    "To the client": traffic && volume(traffic.messages_out, traffic.bytes_out),
    "May publish": rate && `${rate} messages a second`,
    MQTT: VERSIONS[session.protocol_level],
    "Session ends": left == null ? afterConnection : `in ${span(left)}`,
    Queue: volume(queue.messages, queue.bytes),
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
    operator.mayChange && button("Limit its rate", () => limitRate("session", id)),
    connection && remove("Close the connection", "clients/-", "The session is kept, and the client may reconnect."),
    remove("End the session", "sessions/-", "Its subscriptions, queued messages and open handshakes are deleted permanently."),
  );
}

export const shareText = ({ members, messages, undelivered }) =>
  `one of ${count(members, "member")}; ${number(messages)} waiting${undelivered ? `; never delivered (${byReason(undelivered)})` : ""}`;

/** The filter of a subscription. That of a shared one leads to its queue. */
export const filterLink = ({ filter, share }) => (share && filter.startsWith("$share/") ? link("shared", { filter }, name(filter)) : name(filter));

function subscriptionTable(subscriptions, id) {
  const options = ({ no_local, retain_as_published, identifier, share }) => [
    no_local && "no local",
    retain_as_published && "retain as published",
    identifier && `identifier ${identifier}`,
    share && shareText(share),
  ];
  const removal = ({ filter }) =>
    h("div.row", button("Remove", () => unsubscribe(id, filter), { "aria-label": `Remove ${escapedName(filter.slice(0, 1000))}` }));
  const columns = {
    Filter: operator.isTenant ? ({ filter }) => name(filter) : filterLink,
    QoS: ({ qos }) => qos,
    Options: (subscription) => options(subscription).filter(Boolean).join(", ") || "–",
    Actions: operator.mayChangeOwn && removal,
  };
  return table(subscriptions, ({ filter }) => filter, columns, "The client has no subscriptions.");
}
