// Work queues with their workers, and delayed messages.

import { inPath, operator, read } from "../api.js";
import { h } from "../dom.js";
import { live, paged } from "../live.js";
import { ask, button, card, clientLink, empty, facts, field, filledIn, link, nothingOn, state, table } from "../parts.js";
import { planned } from "../plan.js";
import { bytes, count, date, name, number, span } from "../words.js";

/**
 * @typedef {{ client_id: string, open: number, timed_out?: number }} Worker
 * @typedef {{ name: string, filter: string, key: string, window: number,
 *   attempts: number | null, pause_seconds: number, timeout_seconds: number | null,
 *   dead_letters: string | null, waiting: number, open: number, paused: number, oldest_milliseconds: number | null, done: number,
 *   failed_attempts: number, dead: number, kept?: number, in_doubt?: number, stalled?: string | null, warnings?: string[],
 *   worker_count: number, workers: Worker[] }} Queue
 * @typedef {{ number: number, due: string, topic: string, key: string | null, payload_bytes: number }} Delayed
 */

/**
 * @param {unknown} _
 * @param {AbortSignal} signal
 */
export default function queues(_, signal) {
  const all = live(signal, async (/** @type {AbortSignal} */ request) => {
    const { queues } = await read("queues", {}, request);
    return queues.length ? queues.map(describe) : card(null, empty("There are no work queues. A queue hands each message to one worker."));
  });
  return [
    operator.mayChange &&
      h(
        "div.row",
        button("Add a work queue", () => edit()),
      ),
    all,
    card("Delayed messages", delayed(signal)),
  ];
}

/** @param {Queue} queue */
function describe(queue) {
  const workers = {
    Worker: (/** @type {Worker} */ one) => clientLink(one.client_id),
    "#Open jobs": (/** @type {Worker} */ one) => number(one.open),
    "#Timed out": (/** @type {Worker} */ one) => number(one.timed_out ?? 0),
  };
  const level = queue.worker_count ? "good" : queue.waiting ? "warning" : "faint";
  return h(
    "section",
    { "data-key": queue.name, "aria-label": queue.name },
    h("h2", queue.name, " ", state(level, count(queue.worker_count, "worker"))),
    queue.stalled && h("p", { role: "alert" }, `No progress: ${queue.stalled}`),
    ...(queue.warnings ?? []).map((warning) => h("p", { role: "note" }, `Warning: ${warning}`)),
    facts({
      Filter: name(queue.filter),
      Key: queue.key,
      Window: count(queue.window, "job"),
      Waiting: `${number(queue.waiting)}; ${number(queue.open)} at workers, ${number(queue.paused)} paused`,
      Oldest: span(queue.oldest_milliseconds),
      Done: number(queue.done),
      "Failed attempts": number(queue.failed_attempts),
      Dead: [number(queue.dead), queue.dead_letters && [", published to ", name(queue.dead_letters)]],
      Jobs: link("jobs", { queue: queue.name }, `The current and waiting jobs, and ${count(queue.kept ?? 0, "failed job")}`),
      "In doubt": link("jobs", { queue: queue.name, in_doubt: "true" }, count(queue.in_doubt ?? 0, "job")),
      Attempts: `${queue.attempts ?? "unlimited"}; the first retry comes after ${span(queue.pause_seconds * 1000)}`,
      Timeout: queue.timeout_seconds == null ? "never" : span(queue.timeout_seconds * 1000),
    }),
    table(queue.workers, (/** @type {Worker} */ one) => one.client_id, workers, [
      "Workers subscribe to ",
      h("code", `$queue/${queue.name}`),
      queue.name.includes(":") && [", those of its tenant to ", h("code", `$queue/${queue.name.split(":")[1]}`)],
    ]),
    operator.mayChange &&
      h(
        "div.row.pager",
        button("Change", () => edit(queue)),
        button("Remove", () => remove(queue), { class: "danger" }),
      ),
  );
}

/** @param {Queue} [queue] Without one, a queue is added. */
function edit(queue) {
  const usual = (/** @type {string} */ text) => ({ placeholder: queue ? "as it is" : text });
  const fields = [
    !queue && field("Name (for a tenant: TENANT:NAME)", "name", { required: true }),
    field("Topic filter", "filter", { required: true, value: queue?.filter }),
    field("Key (publisher, topic, topic.2, all)", "key", usual("none")),
    field("Most jobs per worker", "window", usual("20")),
    field("Attempts", "attempts", usual("5 with dead letters")),
    field("Pause", "pause", usual("1s")),
    field("Timeout", "timeout", usual("5min")),
    field("Topic of dead letters", "dead_letters", { value: queue?.dead_letters }),
  ];
  /** @type {(values: Record<string, string>, edited: Record<string, string>) => Promise<unknown>} */
  const act = (_, { name, dead_letters, ...rules }) =>
    planned(queue ? "PATCH" : "PUT", `queues/${inPath(queue?.name ?? name)}`, { body: { ...filledIn(rules), dead_letters } });
  const about = queue ? "Its jobs stay." : "The queue collects all matching messages from now on, with or without workers.";
  ask({ title: queue ? `Change the queue ${queue.name}` : "Add a work queue", about, fields, verb: queue ? "Change" : "Add", act });
}

/** @param {Queue} queue */
function remove({ name, waiting, kept = 0 }) {
  const act = () => planned("DELETE", `queues/${name}`, { query: { force: true } });
  ask({ title: `Remove the queue ${name}`, about: `This drops ${count(waiting + kept, "job")}.`, fields: null, verb: "Remove", act });
}

/** @param {AbortSignal} signal */
function delayed(signal) {
  /** @type {Record<string, false | ((one: Delayed) => unknown)>} */
  const columns = {
    Topic: (one) => name(one.topic),
    Due: (one) => date(one.due),
    Key: (one) => (one.key == null ? "–" : name(one.key)),
    "#Size": (one) => bytes(one.payload_bytes),
    Actions:
      operator.mayChange &&
      ((one) =>
        h(
          "div.row",
          button("Cancel", () => cancel(one), { "aria-label": `Cancel message ${one.number}` }),
        )),
  };
  const none = "No message waits. A PUBLISH to $delayed/60/TOPIC comes a minute later.";
  return paged(
    signal,
    (/** @type {object} */ page, /** @type {AbortSignal} */ request) => read("delayed", page, request),
    (/** @type {{ messages: Delayed[] }} */ page) =>
      table(page.messages, (/** @type {Delayed} */ one) => one.number, columns, nothingOn(page, none)),
  );
}

/** @param {Delayed} one */
function cancel(one) {
  async function act() {
    const { cancelled, due_meanwhile } = await planned("POST", "delayed/cancel", { body: { numbers: [one.number] } });
    return cancelled > due_meanwhile ? null : "It became due meanwhile, and may have been published.";
  }
  ask({
    title: ["Cancel the message to ", name(one.topic)],
    about: "It will not be published.",
    fields: null,
    verb: "Cancel the message",
    act,
  });
}
