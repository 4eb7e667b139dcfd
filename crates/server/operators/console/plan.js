// Shows the plan of a change that costs stored messages, and asks.

import { change } from "./api.js";
import { h } from "./dom.js";
import { button, dialog, watchForCancel } from "./parts.js";
import { count, escapedLines, number } from "./words.js";

/** @typedef {{ differences: string[], losses: { text: string, messages: number, needs_force: boolean }[], warnings: string[] }} Plan */

/**
 * Like `change`, after a dry run. If the plan has losses or warnings, the operator has to accept them.
 * @param {string} method
 * @param {string} path
 * @param {{ query?: object, body?: object }} [request]
 */
export async function planned(method, path, { query, body } = {}) {
  const stopIfCancelled = watchForCancel();
  /** @type {{ plan: Plan }} */
  const { plan } = await change(method, path, { body, query: { ...query, dry_run: true } });
  stopIfCancelled();
  return change(method, path, { body, query: await withConsent(query, plan) });
}

/**
 * Like `planned`, for a deletion that the node makes a page at a time. The operator accepts the plan of all pages before the first goes.
 * @param {string} path
 * @param {object} query
 * @param {string} noun What is deleted.
 * @returns {Promise<number>} How many are deleted.
 */
export async function plannedDeletion(path, query, noun) {
  const stopIfCancelled = watchForCancel();
  /** @type {Plan} */
  let whole = { differences: [], losses: [], warnings: [] };
  let all = 0;
  for (let from = ""; from != null; ) {
    /** @type {{ plan: Plan, next: string }} */
    const { plan, next } = await change("DELETE", path, { query: { ...query, from, dry_run: true } });
    // A page has one loss at most, and those of all pages differ only in their count.
    all += plan.losses[0]?.messages ?? 0;
    if (!whole.losses.length) whole = plan;
    from = next;
  }
  for (const loss of whole.losses) loss.text = loss.text.replace(/\d+ messages?/, count(all, "message"));
  stopIfCancelled();
  const accepted = await withConsent(query, whole);
  let removed = 0;
  /** @type {string[]} */
  const keptBy = [];
  for (let from = ""; from != null; ) {
    const page = await change("DELETE", path, { query: { ...accepted, from } }).catch((error) => {
      if (!from) throw error;
      const share = `${number(removed)} of ${count(Math.max(all, removed), noun)}`;
      throw new Error(`At least ${share} are deleted. Do it again for the rest.\n${error.message}`);
    });
    removed += page.removed;
    keptBy.push(...(page.kept_by ?? []));
    from = page.next;
  }
  if (keptBy.length > 0) throw new Error(`These readers keep copies: ${keptBy.join(", ")}. Withdraw all their messages, and do this again.`);
  if (removed === 0) throw new Error(`No ${noun} matches. Nothing is deleted.`);
  return removed;
}

/**
 * The query of a change, with force if the operator has accepted a loss that needs it. Throws if the operator goes back.
 * @param {object | undefined} query
 * @param {Plan} plan
 */
async function withConsent(query, plan) {
  const cautions = [...plan.losses.map((loss) => loss.text), ...plan.warnings];
  if (cautions.length === 0) return query;
  if (!(await isAccepted(plan.differences, cautions))) throw new Error("Nothing is changed.");
  // More messages may have arrived meanwhile. A mere warning must not accept their loss.
  return plan.losses.some((loss) => loss.needs_force) ? { ...query, force: true } : query;
}

/**
 * @param {string[]} differences
 * @param {string[]} cautions
 * @returns {Promise<boolean>}
 */
function isAccepted(differences, cautions) {
  return new Promise((resolve) => {
    /** @param {() => void} close */
    function content(close) {
      function accept() {
        resolve(true);
        close();
      }
      return [
        differences.length > 0 && h("pre", escapedLines(differences.join("\n"))),
        cautions.map((text) => h("p", escapedLines(`${text.charAt(0).toUpperCase()}${text.slice(1)}.`))),
        h("div.row.wide", button("Back", close), button("Accept and change", accept)),
      ];
    }
    dialog("What this change costs", content).addEventListener("close", () => resolve(false));
  });
}
