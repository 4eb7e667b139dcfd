// All subscriptions, or who receives a topic and which access rule decides.

import { read } from "../api.js";
import { h } from "../dom.js";
import { paged, searchForm } from "../live.js";
import { card, clientLink, field, link, nothingOn, table } from "../parts.js";
import { decision } from "./access.js";
import { filterLink, shareText } from "./client.js";
import { whereabouts } from "./clients.js";

const COLUMNS = {
  Client: ({ client_id }) => clientLink(client_id),
  Node: ({ node, kind }) => (kind && !node ? kind : whereabouts(node)),
  Filter: ({ filter, share }) => [filterLink({ filter, share }), share && h("small", `Shared: ${shareText(share)}`)],
  QoS: ({ qos }) => qos,
  Access: ({ access }) => decision(access),
};

export default function receivers(query, signal) {
  function render(page) {
    const nobody = [
      "No subscription matches this topic. ",
      link("watch", { filter: query.topic }, "Watch it"),
      " to see what is published.",
    ];
    const none = query.topic ? nobody : query.stream ? "Nobody reads this stream." : "There are no subscriptions.";
    const rows = page.subscriptions;
    const columns = { ...COLUMNS, Access: rows[0]?.access && COLUMNS.Access };
    return table(rows, ({ client_id, filter }) => JSON.stringify([client_id, filter]), columns, nothingOn(page, none));
  }
  const list = paged(signal, (page, request) => read("subscriptions", { ...page, topic: query.topic, stream: query.stream }, request), render);
  const fields = [
    field("Topic", "topic", { type: "search", value: query.topic, placeholder: "all subscriptions" }),
    field("Only readers of the stream", "stream", { type: "search", value: query.stream }),
  ];
  return card(null, searchForm(query, list.restart, fields), list);
}
