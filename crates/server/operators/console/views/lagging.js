// Who lags: sessions with long queues, and connections that read slowly.

import { read } from "../api.js";
import { PAGE, live, paged, searchForm } from "../live.js";
import { card, choice } from "../parts.js";
import liveBacklog from "./backlog.js";
import { connectionTable, sessionTable } from "./clients.js";

const ORDERS = { queued: "Queued messages", bytes: "Queued bytes", dropped: "Dropped messages" };
const FIELDS = { queued: "queued_messages", bytes: "queued_bytes", dropped: "overflowed" };

export default function lagging(query, signal) {
  const ranking = live(signal, async (request) => {
    const sort = query.sort ?? "queued";
    let sessions = [];
    // A busy node answers for a part of the sessions at a time.
    for (let page = { next: "" }; page.next != null;) {
      page = await read("sessions", { sort, from: page.next, limit: PAGE }, request);
      // The session of a work queue holds only some of its jobs. The next card counts them all.
      const whole = page.sessions.filter(({ kind }) => sort === "dropped" || kind !== "work queue");
      sessions = [...sessions, ...whole].sort((one, other) => other[FIELDS[sort]] - one[FIELDS[sort]]).slice(0, PAGE);
    }
    return sessionTable(sessions, sort === "dropped" ? "No full queue has dropped a message." : "No message waits for any session.");
  });
  const readers = paged(
    signal,
    (page, request) => read("connections", { ...page, slow: true }, request),
    (page) => connectionTable(page, "Every connected client reads as fast as its messages come."),
  );
  return [
    card("Sessions that are furthest behind", searchForm(query, ranking.refresh, choice("Sort by", "sort", ORDERS, query.sort)), ranking),
    // It also has shared subscriptions and work queues.
    liveBacklog(signal),
    card("Slow readers", readers),
  ];
}
