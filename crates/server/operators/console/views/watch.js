// Watches a topic, also in the past of a stream, and publishes to it, as an MQTT client.

import { find, operator, read } from "../api.js";
import { h, update } from "../dom.js";
import { feed, remember, sleep } from "../live.js";
import { preview, showMessage } from "../message.js";
import { MqttConnection } from "../mqtt.js";
import { button, card, checkbox, choice, field, form, state, submit, table, textArea } from "../parts.js";
import { certificatesOf, decoder, isCertificate, metricLines } from "../sparkplug.js";
import { count, date, escaped, excerpt, name, timeOfDay } from "../words.js";
import { plot } from "./plot.js";

/** The newest messages that the page keeps, and their bytes. */
const [KEPT, KEPT_BYTES] = [100, 32 * 2 ** 20];
const DAY = 864e5;
const QOS = { 0: "0", 1: "1", 2: "2" };
const [NO_SUBSCRIBERS, NOT_AUTHORIZED] = [0x10, 0x87];

/** Refusals that pass: the server is unavailable or busy, or a quota or rate is exceeded. */
const PASSING = [0x88, 0x89, 0x97, 0x9f];

const COLUMNS = {
  Topic: ({ topic }) => name(topic),
  Payload: ({ payload, metrics }) => (metrics ? excerpt(metricLines(metrics.slice(0, 20)).join(", "), 100) : preview(payload)),
  QoS: ({ qos, retain }) => [qos, retain && ", retained"],
  Time: ({ at }) => (Date.now() - at < DAY ? timeOfDay(at) : date(new Date(at).toISOString())),
  Actions: (message) =>
    h(
      "div.row",
      button("Show", () => showMessage(message)),
    ),
};

export default function watch(query, signal) {
  const none = "No message yet. Press Watch; # matches every topic that does not begin with $.";
  const render = (messages, total) => [
    h("small", total > 0 && `${count(total, "message")}, the newest first`),
    table(messages, ({ number }) => number, COLUMNS, none),
  ];
  const [status, messages, numbers] = [h("p", { role: "status" }), feed(render, KEPT, KEPT_BYTES), plot()];
  let watching;
  const stop = () => {
    watching?.abort();
    update(status, state("faint", "Stopped"));
  };
  function start({ filter, qos = 0, stream, since, plotted }, element) {
    if (since && !stream) throw new Error("Only streams keep history. Name one, or leave Since empty.");
    stop();
    remember(query, element);
    messages.clear();
    watching = new AbortController();
    numbers.begin(plotted);
    const { signal: stopped } = watching;
    const add = decoding(filter, (message) => stopped.aborted || [messages, numbers].forEach((shown) => shown.add(message)));
    follow({ filter, qos: Number(qos), stream, since }, AbortSignal.any([signal, watching.signal]), add, status);
  }
  const fields = [
    field("Topic filter", "filter", { value: query.filter ?? "#", required: true }),
    operator.mayChange && choice("Highest QoS", "qos", QOS, query.qos),
    field("Stream", "stream", { value: query.stream }),
    field("Since (1h, earliest, last:1)", "since", { value: query.since }),
    field("Field to plot", "plotted", { value: query.plotted, placeholder: "the first number" }),
  ];
  const watcher = form(start, fields, submit("Watch"), button("Stop", stop));
  // A form can be submitted only once it is part of the page.
  if (query.start) queueMicrotask(() => watcher.requestSubmit());
  return [
    operator.mayChange && publisher(signal),
    card("Messages", watcher, status, numbers, messages),
  ];
}

/** Most names of which one watch knows whether they are tenants. Publishers choose them, and each costs a request. */
const ASKED_NAMES = 10_000;

/** A function that says whether a name is a tenant's. It asks once for each. */
function tenantFinder() {
  const answers = new Map();
  return async (name) => {
    if (!answers.has(name) && answers.size < ASKED_NAMES) answers.set(name, Boolean(await find(`tenants/${name}`)));
    return answers.get(name) ?? false;
  };
}

/** Passes messages on in their order, with their metrics. A certificate that the filter has not asked for only gives names. */
function decoding(filter, show) {
  const decode = decoder(tenantFinder());
  let [turn, waiting] = [Promise.resolve(), 0];
  return (message) => {
    // Decompression takes time, and messages must not pile up behind it.
    if (waiting > KEPT_BYTES && !message.topic.includes("BIRTH/")) return;
    waiting += message.payload.length;
    turn = turn.then(async () => {
      const decoded = await decode(message);
      waiting -= message.payload.length;
      if (filter.startsWith("$") || !isCertificate(message.topic)) show({ ...message, ...decoded });
    });
  };
}

const isSparkplugAware = async (signal) =>
  (await read("settings", {}, signal)).settings.some(({ key, value }) => key === "sparkplug_aware" && String(value) === "true");

const user = () => `console:${operator.name}`;
const isPerson = () => operator.name.startsWith("sso:");
/** A wildcard at the start of a rule does not match a topic that begins with `$`. */
const rule = (action, topic = "") => `allow ${isPerson() ? `group console:${operator.role}` : `user ${user()}`} ${action} ${topic.match(/^\$[^/]*\//)?.[0] ?? ""}#`;

const explained = (error, action, topic) =>
  error.code === NOT_AUTHORIZED ? `The ACL does not allow this. Unless a rule denies it, a line like this one would: ${rule(action, topic)}` : error.message;

/** A filter is granted even if only a part of its topics may be received. The others are left out without a word. */
async function accessHint(filter, signal) {
  if (!(await read("access", {}, signal)).text) return null;
  // No rule names this level, so the decision is that for most topics of the filter.
  const topic = filter.replace(/[+#]/g, "any-level-at-all");
  // The client id gives a person the group of the role.
  const client_id = isPerson() ? `console:${operator.role}-` : "console-";
  const { allowed, reason } = await read("access/decision", { user: user(), client_id, action: "receive", topic }, signal);
  if (allowed) return topic !== filter && h("small", `Topics that the ACL denies to ${user()} are not shown.`);
  if (reason.startsWith("by line")) return h("small.warning", `The ACL hides topics of this filter from you: they are denied ${escaped(reason)}.`);
  return h(
    "small.warning",
    `The ACL hides topics of this filter from you. A line like this one would show them: ${rule("receive", filter)}`,
  );
}

/** Subscribes until the signal, and again after each lost connection. In a stream it goes on where it was. */
async function follow({ filter, qos, stream, since }, signal, add, status) {
  // A message comes at the lower of its own QoS and that of the subscription.
  const published = (got) => (got === qos && qos < 2 ? `${qos} or higher` : got);
  let start = since || "latest";
  function onMessage(message) {
    if (!stream) return add({ ...message, qos: published(message.qos), at: Date.now() });
    const { "stream-position": position, ts } = Object.fromEntries(message.properties.user ?? []);
    if (!position) return update(status, state("warning", "Watching"), " · the stream has deleted some of these messages");
    start = `position:${Number(position) + 1}`;
    add({ ...message, qos: "–", at: ts / 1000 });
  }
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const error = await MqttConnection.use(signal, onMessage, async (connection) => {
      const hint = await accessHint(filter, signal).catch(() => null);
      const hasGap = !isFirst && (!stream || start === "latest");
      // Without the right to certificates, aliases get their names at the next birth.
      const certificates = stream ? [] : certificatesOf(filter);
      if (certificates.length > 0 && (await isSparkplugAware(signal)))
        for (const one of certificates) await connection.subscribe(one, 0).catch(() => {});
      await connection.subscribe(stream ? `$stream/${stream}@${start}/${filter}` : filter, qos);
      if (!signal.aborted) update(status, state("good", "Watching"), hasGap && " again; messages in between are missing", hint);
      return connection.ended;
    }).catch((error) => error);
    if (signal.aborted) return;
    const isFinal = error.code && !PASSING.includes(error.code);
    update(status, h("span.bad", explained(error, "receive", filter), !isFinal && " Trying again…"));
    if (isFinal) return;
    // A WebSocket does not say why it was refused. This finds a sign-in that has ended.
    await read("sign-in", {}, signal).catch(() => {});
    await sleep(1000);
  }
}

function publisher(signal) {
  async function publish({ topic, payload, qos, retain, user: lines, ...others }) {
    if (/[+#]/.test(topic)) throw new Error("A topic has no + or #.");
    const pairs = lines
      .split("\n")
      .filter(Boolean)
      .map((line) => line.match(/^(.*?)=(.*)$/s)?.slice(1));
    if (pairs.includes(undefined)) throw new Error("Write each user property as NAME=VALUE.");
    const message = { topic, payload, qos: Number(qos), retain: Boolean(retain), properties: { ...others, user: pairs } };
    const code = await MqttConnection.use(signal, null, (connection) => connection.publish(message)).catch((error) => {
      throw new Error(explained(error, "publish", topic));
    });
    return state(
      "good",
      { 0: "Sent; QoS 0 has no answer" }[qos] ?? (code === NO_SUBSCRIBERS ? "Published; nobody subscribes" : "Published"),
    );
  }
  const properties = h(
    "div.row",
    field("Content type", "content_type"),
    field("Response topic", "response_topic"),
    field("Correlation data", "correlation_data"),
    field("Expiry in seconds", "message_expiry", { type: "number", min: 1, max: 2 ** 32 - 1 }),
    textArea("User properties: NAME=VALUE in each line", "user", 2),
  );
  const fields = [field("Topic", "topic", { required: true }), choice("QoS", "qos", QOS, "2"), checkbox("Retain", "retain")];
  const more = h("details.wide", h("summary", "Properties"), properties);
  return card("Publish", form(publish, fields, textArea("Payload", "payload", 2), more, submit("Publish")));
}
