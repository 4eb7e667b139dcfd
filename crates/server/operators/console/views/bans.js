// Bans of client ids, users and addresses.

import { change, operator, read } from "../api.js";
import { h } from "../dom.js";
import { paged } from "../live.js";
import { ask, button, card, choice, field, nothingOn, table } from "../parts.js";
import { planned } from "../plan.js";
import { date, escapedName, excerpt, name } from "../words.js";

/** @typedef {{ kind: string, value: string, reason: string, by: string, since: string, until: string | null }} Ban */

/** @type {Record<string, string>} */
const KINDS = { "client-id": "client id", user: "user", address: "address" };

/**
 * @param {unknown} _
 * @param {AbortSignal} signal
 */
export default function bans(_, signal) {
  /** @type {Record<string, false | ((ban: Ban) => unknown)>} */
  const columns = {
    Banned: (ban) => name(ban.value),
    Kind: (ban) => KINDS[ban.kind],
    Reason: (ban) => (ban.reason ? excerpt(ban.reason, 200) : "–"),
    By: (ban) => name(ban.by),
    Since: (ban) => date(ban.since),
    Ends: (ban) => date(ban.until, "never"),
    Actions:
      operator.mayChange &&
      ((ban) =>
        h(
          "div.row",
          button("Lift", () => lift(ban), { "aria-label": `Lift ${escapedName(ban.value)}` }),
        )),
  };
  const key = (/** @type {Ban} */ ban) => `${ban.kind} ${ban.value}`;
  const list = paged(
    signal,
    (/** @type {object} */ page, /** @type {AbortSignal} */ request) => read("bans", page, request),
    (/** @type {{ bans: Ban[] }} */ page) => table(page.bans, key, columns, nothingOn(page, "Nobody is banned.")),
  );
  return card(null, operator.mayChange && h("p", button("Add a ban", add)), list);
}

function add() {
  const fields = [
    choice("Kind", "kind", KINDS),
    field("Client id, user, or range (10.0.0.0/8)", "value", { required: true }),
    field("Reason", "reason"),
    field("End (2027-03-31, 1h; empty: never)", "until"),
  ];
  const act = (/** @type {Record<string, string>} */ values) =>
    planned("POST", "bans", { body: { ...values, until: values.until || null } });
  ask({ title: "Add a ban", about: "All nodes close the connections that match the ban, and refuse new ones.", fields, verb: "Ban", act });
}

/** @param {Ban} ban */
function lift({ kind, value }) {
  const act = () => change("DELETE", `bans/${kind}/-`, { query: { value } });
  ask({ title: ["Lift the ban of ", name(value)], about: "Matching clients can reconnect at once.", fields: null, verb: "Lift", act });
}
