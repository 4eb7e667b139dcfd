// Links, with their lag and last error.

import { change, operator, read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { ask, button, card, empty, facts, link as linkTo, state } from "../parts.js";
import { planned } from "../plan.js";
import { bytes, count, escaped, name, number, queueLimits, span } from "../words.js";
import addLink, { editLink } from "./link_form.js";

const LEVELS = { running: "good", failing: "bad" };
const EXAMPLE = "quartet link add readings --filter 'plant/#' --to postgresql://app@db/plant";

export default function links(_, signal) {
  const list = live(signal, async (request) => {
    const { links } = await read("links", {}, request);
    const none = ["There are no links. A link carries messages to PostgreSQL, Kafka, HTTP or another broker: ", h("code", EXAMPLE)];
    return links.length ? links.map(describe) : card(null, empty(none));
  });
  return [operator.mayChange && h("div.row", button("Add a link", addLink)), list];
}

export function describe(link) {
  const { to, from, filters, remote_filters } = link.definition;
  const ago = span(link.last_error_milliseconds_ago);
  return h(
    "section",
    { "data-key": link.name, "aria-label": link.name },
    h("h2", linkTo("link", { name: link.name }, link.name), " ", state(LEVELS[link.state] ?? "warning", link.state)),
    h("p", filters && [name(filters.join(", ")), " goes to ", name(to)]),
    h("p", remote_filters && [name(remote_filters.join(", ")), " comes from ", name(to)]),
    h("p", from && ["Records come from ", name(from)]),
    facts({
      Node: link.node ?? "–",
      Position: number(link.position),
      Waiting: `${number(link.waiting_messages)} (${bytes(link.waiting_bytes)})`,
      "On disk": link.messages_on_disk && count(link.messages_on_disk, "message"),
      Limits: link.limits && queueLimits(link.limits),
      Lag: span(link.oldest_milliseconds),
      "Messages a second": number(link.messages_per_second),
      "Dropped, refused": `${number(link.dropped)}, ${number(link.refused)}`,
      "Filtered out": number(link.filtered),
      "Dead letters": link.set_aside && linkTo("link", { name: link.name }, count(link.set_aside, "message")),
      Terms: link.terms,
      Lost: link.lost && count(link.lost, "message"),
    }),
    (link.side_queues ?? []).map((side) =>
      h("p.bad", `${count(side.waiting_messages, "message")} of the tenant ${side.tenant} wait in a side queue. ${escaped(side.last_error ?? "")}`),
    ),
    h("p.bad", link.shortfall && escaped(link.shortfall)),
    h("p.bad", link.last_loss && `Last loss: ${escaped(link.last_loss)}`),
    h(link.state === "failing" ? "p.bad" : "p.faint", link.last_error && `Last error, ${ago} ago: ${escaped(link.last_error)}`),
    link.last_error?.endsWith("(hidden by the ACL)") &&
      h("small", "An error may quote a payload. With no deny rule for you, ", h("code", `allow user console:${operator.name} receive #`), " shows it."),
    operator.mayChange && actions(link),
  );
}

function actions(link) {
  const action = (verb, method, path, about, { send = change, what = verb } = {}) => {
    const force = method === "DELETE" && link.waiting_messages + link.set_aside > 0;
    const act = () => send(method, `links/${link.name}${path}`, { query: { force } });
    return button(verb, () => ask({ title: `${what} the link ${link.name}`, about, verb, act }), {
      class: method === "DELETE" && "danger",
    });
  };
  const waiting = count(link.waiting_messages, "waiting message");
  const dropped = link.set_aside > 0 ? `${waiting} and ${count(link.set_aside, "dead letter")}` : waiting;
  return h(
    "div.row.pager",
    button("Edit", () => editLink(link)),
    link.state === "paused"
      ? action("Resume", "POST", "/resume", `It continues with ${waiting}.`)
      : action("Pause", "POST", "/pause", "Its messages wait, within the limits of its queue."),
    link.state === "failing" && link.waiting_messages > 0 &&
      action("Skip", "POST", "/skip", "The oldest one becomes a dead letter.", { send: planned, what: "Skip a message of" }),
    link.last_loss &&
      action("Dismiss", "POST", "/dismiss", "The link's losses are cleared from the status. Nothing is sent again.", {
        what: "Dismiss the losses of",
      }),
    action("Remove", "DELETE", "", `This drops ${dropped}. Nothing at its target is changed.`, { send: planned }),
  );
}
