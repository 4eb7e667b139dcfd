// Who receives a topic, and which access rule decides.

import { read } from "../api.js";
import { h } from "../dom.js";
import { paged, searchForm } from "../live.js";
import { card, clientLink, empty, field, link, nothingOn, table } from "../parts.js";
import { name } from "../words.js";
import { decision } from "./access.js";
import { shareText } from "./client.js";
import { whereabouts } from "./clients.js";

const COLUMNS = {
  Client: ({ client_id }) => clientLink(client_id),
  Node: ({ node, kind }) => whereabouts(node, kind),
  Filter: ({ filter, share }) => [name(filter), share && h("small", `Shared: ${shareText(share)}`)],
  QoS: ({ qos }) => qos,
  Access: ({ access }) => decision(access),
};

export default function receivers(query, signal) {
  function render(page) {
    if (!page.subscriptions) return empty("Type a topic without wildcards, such as plant/press-7/state.");
    const nobody = [
      "No subscription matches this topic. ",
      link("watch", { filter: query.topic }, "Watch it"),
      " to see what is published.",
    ];
    return table(page.subscriptions, ({ client_id, filter }) => JSON.stringify([client_id, filter]), COLUMNS, nothingOn(page, nobody));
  }
  const list = paged(
    signal,
    async (page, request) => (query.topic ? read("subscriptions", { ...page, topic: query.topic }, request) : {}),
    render,
  );
  return card(null, searchForm(query, list.restart, field("Topic", "topic", { type: "search", value: query.topic })), list);
}
