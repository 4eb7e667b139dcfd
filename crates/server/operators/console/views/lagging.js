// Who lags: sessions with long queues, and connections that read slowly.

import { read } from "../api.js";
import { PAGE, live, paged, searchForm } from "../live.js";
import { card, choice } from "../parts.js";
import liveBacklog from "./backlog.js";
import { connectionTable, sessionTable } from "./clients.js";

const ORDERS = { queued: "Queued messages", bytes: "Queued bytes", dropped: "Dropped messages", unanswered: "Unanswered messages" };
const FIELDS = { queued: "queued_messages", bytes: "queued_bytes", dropped: "overflowed", unanswered: "inflight" };

async function furthestBehind(sort, request) {
  let sessions = [];
  // A busy node answers for a part of the sessions at a time.
  for (let page = { next: "" }; page.next != null;) {
    page = await read("sessions", { sort, from: page.next, limit: PAGE }, request);
    sessions = [...sessions, ...page.sessions].sort((one, other) => other[FIELDS[sort]] - one[FIELDS[sort]]).slice(0, PAGE);
  }
  return sessions;
}

export default function lagging(query, signal) {
  const ranking = live(signal, async (request) => {
    const sort = query.sort ?? "queued";
    const sessions = await furthestBehind(sort, request);
    if (sort === "dropped") return sessionTable(sessions, "No full queue has dropped a message.");
    // A client that answers nothing has no queue until its window is full.
    const silent = sort === "queued" && sessions.length < PAGE ? await furthestBehind("unanswered", request) : [];
    const others = silent.filter((one) => !sessions.some(({ client_id }) => client_id === one.client_id));
    return sessionTable([...sessions, ...others].slice(0, PAGE), "No message waits for any session.");
  });
  const readers = paged(
    signal,
    (page, request) => read("connections", { ...page, slow: true }, request),
    (page) => connectionTable(page, "No client leaves data unread in its socket."),
  );
  return [
    card("Sessions that are furthest behind", searchForm(query, ranking.refresh, choice("Sort by", "sort", ORDERS, query.sort)), ranking),
    // It also has shared subscriptions and work queues.
    liveBacklog(signal),
    card("Slow readers", readers),
  ];
}
