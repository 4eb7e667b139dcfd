// The current, failed and waiting jobs of one work queue, or its jobs in doubt.

import { change, operator, read } from "../api.js";
import { h } from "../dom.js";
import { paged } from "../live.js";
import { ask, button, card, clientLink, nothingOn, state, table } from "../parts.js";
import { planned } from "../plan.js";
import { bytes, count, name, number, span } from "../words.js";

/**
 * @typedef {{ id: string, state: string, reason: string | null, failed_attempts: number, topic: string, key: string | null,
 *   worker: string | null, worker_connected: boolean, age_milliseconds: number, payload: string | null, payload_bytes: number }} Job
 */

const IN_DOUBT = "Their workers have reconnected during the handshake. They count as done, but a worker that had restarted has lost them.";

const ACTIONS = {
  retry: { verb: "Repeat", about: "The job is delivered again. At QoS 2, a worker that was lost may have done it already." },
  purge: { verb: "Delete", about: "No worker will get the job." },
};

/**
 * @param {{ queue: string, in_doubt?: string }} query
 * @param {AbortSignal} signal
 */
export default function jobs({ queue, in_doubt }, signal) {
  const inDoubt = in_doubt === "true";
  const path = `queues/${encodeURIComponent(queue)}`;
  /** @type {Record<string, false | ((job: Job) => unknown)>} */
  const columns = {
    Job: (job) => job.id,
    State: (job) => (job.reason ? state("bad", `${job.state}: ${job.reason}`) : job.state),
    Topic: (job) => [name(job.topic), h("small", job.payload ? name(job.payload) : bytes(job.payload_bytes))],
    Key: (job) => (job.key == null ? "–" : name(job.key)),
    Worker: (job) => (job.worker == null ? "–" : [clientLink(job.worker), !job.worker_connected && " (offline)"]),
    "#Failed attempts": (job) => number(job.failed_attempts),
    "#Age": (job) => span(job.age_milliseconds),
    Actions: operator.mayChange && ((job) => (job.state === "waiting" || (job.state === "open" && job.worker_connected) ? "–" : buttons(path, job.id))),
  };
  const none = inDoubt ? "No job is in doubt." : "No job waits or is being worked on, and no failed one is kept.";
  const list = paged(
    signal,
    (/** @type {object} */ page, /** @type {AbortSignal} */ request) => read(`${path}/jobs`, { ...page, in_doubt }, request),
    (/** @type {{ jobs: Job[] }} */ page) => table(page.jobs, (/** @type {Job} */ job) => job.id, columns, nothingOn(page, none)),
  );
  // Each failover makes jobs in doubt, so no button repeats them all.
  if (inDoubt) return card(`Jobs in doubt of ${queue}`, h("p", IN_DOUBT), list);
  return [operator.mayChange && buttons(path), card(`Work queue ${queue}`, list)];
}

/**
 * @param {string} path
 * @param {string} [id] Without one, the buttons are for all failed jobs.
 */
function buttons(path, id) {
  const all = Object.entries(ACTIONS).map(([action, { verb, about }]) => {
    async function act() {
      const { left } = await (action === "purge" ? planned : change)("POST", `${path}/${action}`, { body: id ? { ids: [id] } : { failed: true } });
      return left ? `Do it again for ${count(left, "further job")}.` : null;
    }
    const title = `${verb} ${id ?? "each failed job"}`;
    return button(id ? verb : title, () => ask({ title, about, fields: null, verb, act }), { "aria-label": title });
  });
  return h("div.row", all);
}
