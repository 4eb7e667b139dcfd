// Shows the plan of a change that costs stored messages, and asks.

import { change } from "./api.js";
import { h } from "./dom.js";
import { button, dialog } from "./parts.js";
import { escapedLines } from "./words.js";

/** @typedef {{ differences: string[], losses: { text: string }[], warnings: string[] }} Plan */

/**
 * Like `change`, after a dry run. If the plan has losses or warnings, the operator has to accept them.
 * @param {string} method
 * @param {string} path
 * @param {{ query?: object, body?: object }} [request]
 */
export async function planned(method, path, { query, body } = {}) {
  /** @type {{ plan?: Plan }} */
  const { plan } = await change(method, path, { body, query: { ...query, dry_run: true } }).catch(unlessOlderNode);
  const cautions = plan ? [...plan.losses.map((loss) => loss.text), ...plan.warnings] : [];
  if (!plan || cautions.length === 0) return change(method, path, { query, body });
  if (!(await isAccepted(plan.differences, cautions))) throw new Error("Nothing is changed.");
  return change(method, path, { body, query: { ...query, force: true } });
}

/**
 * During an upgrade, a balancer may pass the request to a node that makes no plans.
 * @param {Error} error
 */
function unlessOlderNode(error) {
  if (error.message.includes('has no parameter "dry_run"')) return {};
  throw error;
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
