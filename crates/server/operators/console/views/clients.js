// Finds clients by a part of their id, user or address, by their time offline, and by their traffic.

import { read } from "../api.js";
import { h } from "../dom.js";
import { PAGE, live, paged, searchForm } from "../live.js";
import { card, checkbox, choice, clientLink, field, nothingOn, state, table } from "../parts.js";
import { bytes, name, number, span } from "../words.js";

/** A part of an address has a dot or a colon. */
const ADDRESS = /^(?=.*[.:])[\da-f.:[\]]+$/i;

const ORDERS = { "": "Client id", in: "Messages in", out: "Messages out", "bytes-in": "Bytes in", "bytes-out": "Bytes out" };

export default function clients(query, signal) {
  const isByPresence = () => Boolean(query.offline_for || query.old_secret);
  const none = () => {
    if (isByPresence()) return "No client matches.";
    return query.search ? "No id or user has this text." : "No client is here yet. Try: quartet sub -i alice -t 'demo/#'";
  };
  async function load(page, request) {
    if (query.sort) return {};
    const criteria = { search: query.search, offline_for: query.offline_for, old_secret: Boolean(query.old_secret) };
    const found = await read(query.connected ? "clients" : "sessions", { ...page, ...criteria }, request);
    // Both lists are sorted by client id, so the same page of connections has every address. The results of a search are scattered.
    const { connections = [] } = query.search || isByPresence() ? {} : await read("connections", page, request);
    for (const session of found.sessions)
      session.address = connections.find(({ client_id, node }) => client_id === session.client_id && node === session.node)?.address;
    return found;
  }
  const sessions = paged(signal, load, (page) => page.sessions && sessionTable(page.sessions, nothingOn(page, none())));
  const busiest = live(signal, async (request) => query.sort && trafficTable(await read("connections", { sort: query.sort, limit: PAGE }, request)));
  const connections = paged(
    signal,
    async (page, request) => (ADDRESS.test(query.search ?? "") ? read("connections", { ...page, address: query.search }, request) : {}),
    (page) => page.connections && card("By address", connectionTable(page, "No client is connected from such an address.")),
  );
  const search = searchForm(
    query,
    () => [sessions.restart(), connections.restart(), busiest.refresh()],
    field("Part of an id, user or address", "search", { type: "search", value: query.search, maxlength: 256 }),
    field("Offline for at least (1h, 7d)", "offline_for", { value: query.offline_for }),
    choice("Sort by", "sort", ORDERS, query.sort),
    checkbox("Only connected", "connected", query.connected),
    checkbox("Only with an old secret", "old_secret", query.old_secret),
  );
  return [card(null, search, sessions, busiest), connections];
}

export const whereabouts = (node) => (node ? state("good", node) : state("faint", "offline"));

const forHowLong = ({ for_milliseconds: age, earlier, reason } = {}) =>
  age != null && h("small", `for ${earlier ? "over " : ""}${span(age)}`, reason && `: ${reason}`);

export function sessionTable(sessions, whenEmpty) {
  const addressOf = (session) => session.address ?? session.presence?.address;
  const columns = {
    Client: (session) => clientLink(session.client_id),
    User: (session) => (session.user ? name(session.user) : "–"),
    Node: (session) => [whereabouts(session.node), forHowLong(session.presence)],
    Address: sessions.some(addressOf) && ((session) => addressOf(session) && h("code", addressOf(session))),
    "#Subscriptions": (session) => number(session.subscriptions),
    "#Handshakes": (session) => number(session.inflight + session.unreleased),
    "#Queued": (session) => number(session.queued_messages),
    "#Bytes": (session) => bytes(session.queued_bytes),
    "#Dropped": (session) => number(session.overflowed),
  };
  return table(sessions, (session) => session.client_id, columns, whenEmpty);
}

const connectionKey = ({ node, address, client_id }) => `${node} ${address} ${client_id}`;

const silence = (nodes) => nodes.length > 0 && h("p.warning", `No answer from ${nodes.join(", ")}: connections there are missing.`);

function trafficTable({ connections, silent_nodes }) {
  const columns = {
    Client: (connection) => clientLink(connection.client_id),
    Address: (connection) => h("code", connection.address),
    Node: (connection) => connection.node,
    "#Messages in": ({ per_second }) => number(per_second.messages_in),
    "#Bytes in": ({ per_second }) => bytes(per_second.bytes_in),
    "#Messages out": ({ per_second }) => number(per_second.messages_out),
    "#Bytes out": ({ per_second }) => bytes(per_second.bytes_out),
  };
  return [
    table(connections, connectionKey, columns, "No client is connected."),
    h("small", "The busiest of all connections, with their traffic in one second. The other fields of the search do not apply."),
    silence(silent_nodes),
  ];
}

export function connectionTable(page, whenEmpty) {
  const { connections, silent_nodes } = page;
  const columns = {
    Client: (connection) => clientLink(connection.client_id),
    Address: (connection) => h("code", connection.address),
    Node: (connection) => connection.node,
    Socket: (connection) => (connection.blocked ? state("warning", "full") : "takes data"),
    "#Unsent packets": (connection) => number(connection.unsent_packets),
    "#QoS 0 dropped": (connection) => number(connection.dropped),
  };
  return [table(connections, connectionKey, columns, nothingOn(page, whenEmpty)), silence(silent_nodes)];
}
