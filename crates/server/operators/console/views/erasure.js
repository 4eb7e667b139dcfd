// How far the nodes have come in erasing deleted messages from their disks.

import { change, operator, read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { ask, button, card, link, state, table } from "../parts.js";

/** @typedef {{ node: string, step: string }} Lagging */

const ABOUT = "After a tenant is removed or a stream is purged, each node erases the deleted messages from its log, checkpoints and message files.";

export const erasureNote = () => ["The nodes now ", link("erasure", {}, "erase them from their disks"), "."];

/**
 * @param {unknown} _
 * @param {AbortSignal} signal
 */
export default function erasure(_, signal) {
  const progress = live(signal, async (/** @type {AbortSignal} */ request) => {
    /** @type {{ number: number | null, finished: boolean, lagging: Lagging[] }} */
    const { number, finished, lagging } = await read("erasure", {}, request);
    if (number === 0) return h("h2", state("faint", "No erasure has been asked for"));
    if (finished) return h("h2", state("good", "Every node has finished"));
    const columns = { Node: (/** @type {Lagging} */ one) => one.node, Step: (/** @type {Lagging} */ one) => one.step };
    return [h("h2", state("warning", "Deleted messages may still be on disk")), table(lagging, columns.Node, columns, "")];
  });
  const older = h("p.faint", "Backups that were made earlier keep them, and so do the targets of links.");
  return card(null, progress, h("p", ABOUT), older, operator.mayChange && h("p", button("Erase now", start)));
}

function start() {
  const about = "Each node erases all messages that have been deleted, delivered or withdrawn. It may have to rewrite all its message files.";
  ask({ title: "Erase deleted messages", about, fields: null, verb: "Erase", act: () => change("POST", "erasure") });
}
