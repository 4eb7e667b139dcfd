// The packets of one client, on whichever node it is.

import { respond } from "../api.js";
import { h, update } from "../dom.js";
import { feed, remember, sleep } from "../live.js";
import { button, card, download, field, form, state, submit, table } from "../parts.js";
import { count, escaped, excerpt, name, timeOfDay } from "../words.js";

/** The newest lines that the page keeps for a download, and those that it shows. */
const [KEPT, SHOWN] = [5000, 200];
/** A browser has six connections to a server of HTTP/1.1 for all its tabs. Each trace holds one, and the views need the rest. */
const MOST_TRACES = 4;

const leftOut = (line) => (line.left_out ? ` (${count(line.left_out, "line")} before it left out)` : "");
const COLUMNS = { Packet: (line) => [excerpt(line.text, 500), leftOut(line)], Node: ({ node }) => node, Time: ({ at }) => timeOfDay(at) };

function render(lines) {
  const text = (line) => `${new Date(line.at).toISOString()} ${escaped(`${line.node} ${line.text}`)}${leftOut(line)}\n`;
  const save = button("Download", () => download("trace.txt", lines.map(text).reverse().join("")));
  return [
    lines.length > 0 && h("div.row", save, h("p.faint", "← from the client, → to the client; the newest first")),
    table(lines.slice(0, SHOWN), ({ number }) => number, COLUMNS, "No packet yet. The client need not be connected when a trace begins."),
  ];
}

export default function trace(query, signal) {
  const [status, lines] = [h("p", { role: "status" }), feed(render, KEPT)];
  let tracing;
  const stop = () => {
    tracing?.abort();
    update(status, state("faint", "Stopped"));
  };
  function start() {
    stop();
    lines.clear();
    tracing = new AbortController();
    update(status, state("faint", "Starting… If this lasts, a proxy is buffering the response."));
    const [id, ended] = [query.id, AbortSignal.any([signal, tracing.signal])];
    inFreePlace(() => follow(id, ended, lines, status)).then((hasRun) => {
      if (!hasRun && !ended.aborted) update(status, h("span.bad", `This browser runs ${MOST_TRACES} traces already. Stop one, or use quartet trace.`));
    });
  }
  const controls = form(start, field("Client id", "id", { value: query.id, required: true }), submit("Trace"), button("Stop", stop));
  // Only typing changes the id: a field drops the line breaks that an id may have.
  controls.oninput = () => remember(query, controls);
  if (query.id) start();
  return card(null, controls, status, lines);
}

/** Runs a trace, unless the tabs of this browser have too many. Returns whether it has run. */
async function inFreePlace(run) {
  if (!navigator.locks) return run().then(() => true);
  for (let place = 0; place < MOST_TRACES; place++)
    if (await navigator.locks.request(`trace-${place}`, { ifAvailable: true }, (lock) => lock && run().then(() => true))) return true;
  return false;
}

/** Reads until the signal, and again after each lost connection. */
async function follow(id, signal, lines, status) {
  while (!signal.aborted) {
    try {
      const reader = (await respond("trace", { client_id: id }, { signal })).body.pipeThrough(new TextDecoderStream()).getReader();
      update(status, state("good", "Tracing"), " ", name(id));
      let rest = "";
      for (let part = await reader.read(); !part.done; part = await reader.read()) {
        const whole = (rest + part.value).split("\n");
        rest = whole.pop();
        whole.filter(Boolean).forEach((line) => lines.add(JSON.parse(line)));
      }
    } catch (error) {
      if (!signal.aborted) update(status, h("span.bad", `${error.message} Trying again…`));
    }
    if (!signal.aborted) await sleep(1000);
  }
}
