// Streams: the history of topics.

import { inPath, operator, read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { ask, button, card, empty, facts, field, filledIn, link, textArea } from "../parts.js";
import { planned, plannedDeletion } from "../plan.js";
import { bytes, count, date, name, number, span } from "../words.js";
import { erasureNote } from "./erasure.js";

/**
 * @typedef {{ name: string, filters: string[], keep_seconds: number | null, maximum_bytes: number | null, messages: number, bytes: number,
 *   first_position: number, next_position: number, first_time: string | null, last_time: string | null, given_way: number }} Stream
 */

/**
 * @param {unknown} _
 * @param {AbortSignal} signal
 */
export default function streams(_, signal) {
  const all = live(signal, async (/** @type {AbortSignal} */ request) => {
    const { streams } = await read("streams", {}, request);
    return streams.length
      ? streams.map(describe)
      : card(null, empty("There are no streams. A stream keeps messages for clients to replay."));
  });
  return [
    operator.mayChange &&
      h(
        "div.row",
        button("Add a stream", () => edit()),
      ),
    all,
  ];
}

/** @param {Stream} stream */
function describe(stream) {
  const keeps = stream.keep_seconds == null ? "for ever" : span(stream.keep_seconds * 1000);
  const lastHour = link("watch", { stream: stream.name, since: "1h", start: true }, "Watch its last hour");
  // A filter can have a comma.
  const filters = stream.filters.map((filter, place) => [place > 0 && " and ", name(filter)]);
  return h(
    "section",
    { "data-key": stream.name, "aria-label": stream.name },
    h("h2", stream.name),
    h("p", filters, !operator.isTenant && [" · ", lastHour, " · ", link("receivers", { stream: stream.name }, "Its readers")]),
    facts({
      Messages: `${number(stream.messages)} (${bytes(stream.bytes)})`,
      Positions: stream.messages ? `${number(stream.first_position)} to ${number(stream.next_position - 1)}` : "–",
      Oldest: date(stream.first_time, "–"),
      Newest: date(stream.last_time, "–"),
      Keeps: stream.maximum_bytes == null ? keeps : `${keeps}, ${bytes(stream.maximum_bytes)} at most`,
      "Deleted early, for the budget": stream.given_way > 0 && h("span.warning", count(stream.given_way, "message")),
    }),
    operator.mayChangeOwn &&
      h(
        "div.row.pager",
        operator.mayChange && button("Change", () => edit(stream)),
        button("Purge", () => purge(stream), { class: "danger" }),
        operator.mayChange && button("Remove", () => remove(stream), { class: "danger" }),
      ),
  );
}

const NEW_STREAM = "The stream keeps all matching messages from now on. Say how long it keeps them, or how large it may grow.";

/** @param {Stream} [stream] Without one, a stream is added. */
function edit(stream) {
  const fields = [
    !stream && field("Name (for a tenant: TENANT:NAME)", "name", { required: true }),
    textArea("Topic filters, one in each line", "filters", 2, stream?.filters.join("\n")),
    field("Keep (7d, 12h, forever)", "keep", { placeholder: stream ? "as it is" : "" }),
    field("Maximum (50GiB, unlimited)", "maximum", { placeholder: stream ? "as it is" : "unlimited" }),
  ];
  /** @type {(values: Record<string, string>, edited: Record<string, string>) => Promise<unknown>} */
  const act = (_, { name, filters, ...limits }) => {
    const body = { filters: filters?.split(/\r?\n/).filter(Boolean), ...filledIn(limits) };
    return planned(stream ? "PATCH" : "PUT", `streams/${inPath(stream?.name ?? name)}`, { body });
  };
  const about = stream ? "Messages beyond the new limits are deleted at once." : NEW_STREAM;
  ask({ title: stream ? `Change the stream ${stream.name}` : "Add a stream", about, fields, verb: stream ? "Change" : "Add", act });
}

/** @param {Stream} stream */
function purge(stream) {
  /** @param {Record<string, string>} query */
  async function act(query) {
    const removed = await plannedDeletion(`streams/${inPath(stream.name)}/messages`, query, "message");
    return h("span", `Deleted ${count(removed, "message")}. `, erasureNote());
  }
  const about = "The messages that match are deleted, and erased from the disks. The others keep their positions.";
  ask({ title: `Purge the stream ${stream.name}`, about, fields: field("Topic filter", "filter", { required: true }), verb: "Purge", act });
}

/** @param {Stream} stream */
function remove({ name, messages }) {
  const act = () => planned("DELETE", `streams/${name}`, { query: { force: true } });
  ask({ title: `Remove the stream ${name}`, about: `This deletes ${count(messages, "message")}.`, fields: null, verb: "Remove", act });
}
