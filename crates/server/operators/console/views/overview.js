// Is the cluster well?

import { read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { card, facts, link, state, table } from "../parts.js";
import { bytes, number, span } from "../words.js";
import { activeAlarms, pastAlarms } from "./alarms.js";
import liveBacklog from "./backlog.js";

/** The chart has the last hour, in milliseconds: what the nodes have kept, and then what this view sees. */
const CHART_SPAN = 3_600_000;
const DIRECTIONS = { received: "━━ Received", sent: "╍╍ Sent" };

export default function overview(_, signal) {
  let [samples, before, now] = [[], null, null];
  let showAll = () => {
    showAll = null;
    region.refresh();
  };
  const region = live(signal, async (request) => {
    // The verdict does not depend on the others.
    const optional = (path) => read(path, {}, request).catch(() => ({}));
    const asked = [read("nodes", {}, request), optional("links"), optional("alarms"), before || optional("rates")];
    const [cluster, { links = [] }, alarms, past] = await Promise.all(asked);
    // If the alarms cannot be read, the lines of the status stand for them, with the notices last.
    const advice = alarms.advice ?? cluster.advice.toSorted((one, other) => one.startsWith("notice") - other.startsWith("notice"));
    const at = performance.now();
    if (before) samples.push((now = { at, received: rate(before, cluster, "messages_received"), sent: rate(before, cluster, "messages_sent") }));
    else samples = (past.samples ?? []).map((sample) => ({ ...sample, at: at - sample.milliseconds_ago }));
    samples = samples.filter((sample) => at - sample.at < CHART_SPAN);
    before = cluster;
    const level = { healthy: "good", degraded: "warning" }[cluster.health] ?? "bad";
    return [
      h(
        `section.verdict.${level}`,
        { role: "status" },
        h("h2", cluster.sentence),
        advice.map((line) => h("p", line)),
      ),
      alarms.active && activeAlarms(alarms, links),
      totals(cluster.nodes),
      drops(cluster.nodes),
      card("Messages a second", h("div.beside", chart(samples, at), averages(cluster, now))),
      card("Nodes", nodesBySite(cluster), h("small", "Lag: committed log entries that a node has not applied yet.")),
      alarms.ended && pastAlarms(alarms, showAll),
    ];
  });
  return [region, liveBacklog(signal, true)];
}

/** The sum over the nodes that have run all the time between two answers. */
function rate(before, now, counter) {
  return now.nodes.reduce((sum, node) => {
    const old = before.nodes.find(({ name, boot }) => name === node.name && boot === node.boot);
    const elapsed = node.uptime_milliseconds - old?.uptime_milliseconds;
    return elapsed > 0 ? sum + ((node[counter] - old[counter]) * 1000) / elapsed : sum;
  }, 0);
}

const newestOf = (nodes) => nodes.filter((node) => node.answers).sort((one, other) => one.lag - other.lag)[0] ?? {};

/** A row for each reason for which the cluster or its nodes have dropped messages. */
function dropRows(nodes) {
  const ofNodes = {};
  for (const [reason, count] of nodes.flatMap((node) => Object.entries(node.drops?.of_node ?? {}))) {
    ofNodes[reason] = (ofNodes[reason] ?? 0) + count;
  }
  const rows = (counts, since) => Object.entries(counts).map(([reason, count]) => ({ reason, count, since }));
  return [...rows(newestOf(nodes).drops?.of_cluster ?? {}, "the cluster was formed"), ...rows(ofNodes, "the nodes started")];
}

function drops(nodes) {
  const rows = dropRows(nodes);
  const columns = { Reason: (row) => h("code", row.reason), "#Messages": (row) => number(row.count), Since: (row) => row.since };
  const help = h("small", "A client's page says what that client has missed, and why.");
  return rows.length > 0 && card("Not delivered", table(rows, (row) => `${row.reason} ${row.since}`, columns), help);
}

function totals(nodes) {
  const newest = newestOf(nodes);
  return h(
    "section.large",
    facts({
      Connections: number(nodes.reduce((sum, node) => sum + (node.connections ?? 0), 0)),
      Sessions: [link("clients", {}, number(newest.sessions)), h("small", "with links, streams and work queues")],
      Subscriptions: number(newest.subscriptions),
      "Queued messages": link("lagging", {}, number(newest.queued_messages)),
      "Dropped by full queues": link("lagging", { sort: "dropped" }, number(newest.overflowed_messages)),
    }),
  );
}

function chart(samples, now) {
  const highest = Math.max(1, ...samples.flatMap(({ received, sent }) => [received, sent]));
  const top = [1, 2, 5, 10, 20].map((step) => step * 10 ** Math.floor(Math.log10(highest))).find((round) => round >= highest * 1.1);
  const width = Math.max(10_000, now - (samples[0]?.at ?? now));
  const points = (direction) =>
    samples.map((sample) => `${100 - ((now - sample.at) / width) * 100},${99 - (sample[direction] / top) * 99}`);
  const lines = Object.keys(DIRECTIONS).map((direction) => h(`polyline.${direction}`, { points: points(direction).join(" ") }));
  return h(
    "div",
    h("small", number(top)),
    h(
      "svg.chart",
      { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": "Rates of up to an hour" },
      lines,
    ),
    h("small", "0"),
    h("small.axis", h("span", `${span(Math.round(width / 1000) * 1000)} ago`), h("span", "now")),
  );
}

function averages(cluster, now) {
  const average = (place) => (direction) => number(cluster[`${direction}_per_second`][place]);
  return table(Object.keys(DIRECTIONS), String, {
    Average: (direction) => h(`span.${direction}`, DIRECTIONS[direction]),
    "#Now": (direction) => number(now?.[direction]),
    "#1 min": average(0),
    "#5 min": average(1),
    "#15 min": average(2),
  });
}

export function nodeState(node) {
  if (!node.answers) return [state("bad", "down"), h("small", node.error)];
  if (node.standing_by) return state("good", "stands by");
  if (node.serving && node.witness) return state("good", "witness");
  if (node.serving && node.full) return [state("warning", "full"), h("small", "The node accepts no new clients.")];
  return node.serving ? state("good", "serves") : [state("warning", "does not serve"), h("small", node.not_serving_reason)];
}

function nodesBySite({ nodes, sites }) {
  if (!sites) return nodeTable(nodes);
  const siteOf = (node) => sites.find((site) => site.nodes.includes(node.name));
  return [...sites, undefined].map((site) => {
    const own = nodes.filter((node) => siteOf(node) === site);
    return own.length > 0 && h("div", h("h3", site ? siteTitle(site) : "No members"), nodeTable(own));
  });
}

function siteTitle({ name, standby, empty, preferred, may_be_lost, lag_milliseconds: lag }) {
  const title = name ? `Site ${name}` : "No site";
  if (empty) return `${title}: standby, without a copy yet`;
  if (standby) return `${title}: standby${lag == null ? "" : `, ${(lag / 1000).toFixed(1)} s behind`}`;
  return `${title}: ${preferred ? "preferred; " : ""}${may_be_lost ? "may be lost" : "the cluster stops without it"}`;
}

function nodeTable(nodes) {
  return table(nodes, (node) => node.name, {
    Node: (node) => h("b", node.name),
    State: nodeState,
    Role: (node) => (node.answers ? node.role : "–"),
    "#Lag": (node) => number(node.lag),
    "#Connections": (node) => number(node.connections),
    "#Memory": ({ machine }) => (machine ? `${bytes(machine.memory_bytes)} of ${bytes(machine.memory_mark_bytes)}` : "–"),
    "#Free disk": ({ machine }) => (machine?.free_disk_bytes == null ? "–" : bytes(machine.free_disk_bytes)),
    "#Up for": (node) => span(node.uptime_milliseconds),
    "#Version": (node) => node.version ?? "–",
  });
}
