// What the list of users and the page of one user share.

import { operator } from "../api.js";
import { checkbox, field, link, shownOnce, state, textArea } from "../parts.js";
import { escaped, name } from "../words.js";

/**
 * @typedef {{ generated: boolean, scram: boolean, until: string | null, in_use?: boolean }} Secret
 * @typedef {{ groups: string[], client_ids: string[], only_own_client_ids: boolean, until: string | null, note: string,
 *   tenant?: string, end_sessions?: boolean }} Fields
 * @typedef {{ name: string, disabled: boolean, ended: boolean, added: string, sessions: number, connections: number }} Standing
 * @typedef {Fields & Standing & { secrets: Secret[] }} User
 */

/** @type {Fields} */
const OF_A_NEW_USER = { groups: [], client_ids: [], only_own_client_ids: false, until: null, note: "" };

/** @param {User} user */
export function standing(user) {
  if (user.disabled) return state("bad", "disabled");
  return user.ended ? state("bad", "ended") : state("good", "enabled");
}

/** @param {string[]} list */
export const names = (list) => (list.length ? list.map((one, place) => [place > 0 && ", ", name(one)]) : "–");

/** @param {{ tenant?: string }} owner A user or a token. */
export function tenantLink({ tenant }) {
  if (!tenant) return "–";
  return operator.role === "users" ? name(tenant) : link("tenant", { name: tenant }, name(tenant));
}

export const passwordInput = () =>
  field("Password (empty: a generated secret)", "password", { type: "password", autocomplete: "new-password" });

/** Names stand on lines of their own, since they may have commas and spaces. */
export const inputsOf = (user = OF_A_NEW_USER, tenant = user.tenant) => [
  // A token for users has its own tenant, or none.
  operator.mayChange && field("Tenant (empty: none)", "tenant", { value: tenant }),
  textArea("Groups, one on each line", "groups", 2, user.groups.join("\n")),
  textArea("Client ids reserved for this user, one on each line", "client_ids", 2, user.client_ids.join("\n")),
  field("Note", "note", { value: user.note }),
  field("End (2027-03-31, 30d; empty: never)", "until", { value: user.until }),
  checkbox("The user may use no other client ids", "only_own_client_ids", user.only_own_client_ids),
];

/** @param {string} text */
const lines = (text) => text.split("\n").flatMap((line) => line.trim() || []);

/**
 * The fields for the API from the values of `inputsOf`.
 * @param {Record<string, string>} values
 * @returns {Fields}
 */
export const fieldsOf = (values) => ({
  groups: lines(values.groups),
  client_ids: lines(values.client_ids),
  only_own_client_ids: Boolean(values.only_own_client_ids),
  until: values.until.trim() || "never",
  note: values.note,
  ...("tenant" in values && { tenant: values.tenant.trim() }),
  ...(values.end_sessions && { end_sessions: true }),
});

/**
 * What an operator must see after a change, if anything.
 * @param {{ secret?: string, warnings: string[] }} answer
 */
export function outcome({ secret, warnings }) {
  const said = warnings.map(escaped).join(" ");
  return secret ? shownOnce("secret", secret, said) : said;
}
