// One user: its secrets, groups and client ids, and what an operator can do to it.

import { find, operator } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { ask, button, card, checkbox, empty, facts, field, link, table } from "../parts.js";
import { planned } from "../plan.js";
import { date, excerpt, name, number } from "../words.js";
import { limitRate } from "./client_changes.js";
import { fieldsOf, inputsOf, names, outcome, passwordInput, standing, tenantLink } from "./user_parts.js";

/** @typedef {import("./user_parts.js").User} User */
/** @typedef {import("./user_parts.js").Secret} Secret */

/**
 * @param {Record<string, string>} query
 * @param {AbortSignal} signal
 */
export default function user(query, signal) {
  /** @param {AbortSignal} request */
  async function render(request) {
    const found = await find("users/-", { name: query.name }, request);
    return found ? cards(found) : card(name(query.name), empty("The cluster has no such user. ", link("users", {}, "All users")));
  }
  return live(signal, render);
}

/** @param {User} user */
function cards(user) {
  const sessions = number(user.sessions);
  const about = facts({
    State: standing(user),
    Tenant: user.tenant && tenantLink(user),
    Groups: names(user.groups),
    [user.only_own_client_ids ? "Its only client ids" : "Its own client ids"]: names(user.client_ids),
    Connections: number(user.connections),
    Sessions: operator.role === "users" && !operator.isTenant ? sessions : link("clients", { search: user.name }, sessions),
    Added: date(user.added),
    Ends: date(user.until, "never"),
    Note: user.note ? excerpt(user.note, 1024) : null,
  });
  /** @type {Record<string, (secret: Secret) => unknown>} */
  const columns = {
    Kind: (secret) => (secret.generated ? "generated" : "password"),
    SCRAM: (secret) => (secret.scram ? "yes" : "no"),
    Ends: (secret) => date(secret.until, "never"),
    "Last used by": ({ in_use }) => (in_use == null ? "–" : in_use ? h("span.warning", "a client of this user") : "no session"),
  };
  const key = (/** @type {Secret} */ secret) => user.secrets.indexOf(secret);
  /** @param {unknown[]} buttons */
  const actions = (...buttons) => operator.mayManageUsers && h("div.row.pager", buttons);
  return [
    card(
      name(user.name),
      about,
      actions(
        button("Change", () => edit(user)),
        operator.mayChange && button("Limit its rate", () => limitRate("user", user.name)),
        user.disabled ? button("Enable", () => enable(user)) : button("Disable", () => disable(user), { class: "danger" }),
        button("Remove", () => remove(user), { class: "danger" }),
      ),
    ),
    card(
      "Secrets",
      table(user.secrets, key, columns, "The user has no secret, and connects with a certificate or a JWT."),
      actions(
        button("New secret", () => renew(user)),
        user.secrets.length > 1 && button("End the older secret", () => endOlder(user), { class: "danger" }),
      ),
    ),
  ];
}

/**
 * Asks, and sends a change. The name is in the query, since a browser takes `..` out of a path.
 * @param {User} user
 * @param {{ verb: string, about: string, fields?: unknown, title?: string }} question
 * @param {string} method
 * @param {string} path
 * @param {(values: Record<string, string>) => object} [body]
 */
function askFor(user, { verb, about, fields, title = verb }, method, path, body) {
  /** @param {Record<string, string>} values */
  const act = async (values) => outcome(await planned(method, `users/-${path}`, { query: { name: user.name }, body: body?.(values) }));
  ask({ title: [title, " ", name(user.name)], about, fields, verb, act });
}

/** @param {User} user */
function edit(user) {
  // What this operator has left as it was must not undo the change of another.
  const before = new Map(Object.entries({ tenant: "", ...user, until: user.until ?? "never", note: user.note.replace(/[\r\n]/g, "") }));
  /** @param {Record<string, string>} values */
  const changed = (values) =>
    Object.fromEntries(
      Object.entries(fieldsOf(values)).filter(([key, value]) => JSON.stringify(value) !== JSON.stringify(before.get(key))),
    );
  const fields = [inputsOf(user), operator.mayChange && checkbox("Delete its sessions outside its tenant", "end_sessions")];
  askFor(user, { verb: "Change", about: "Changes apply at once, also to open connections.", fields }, "PATCH", "", changed);
}

/** @param {User} user */
const disable = (user) =>
  askFor(user, { verb: "Disable", about: "All nodes close its connections. Its sessions stay." }, "POST", "/disable");

/** @param {User} user */
const enable = (user) => askFor(user, { verb: "Enable", about: "The user can reconnect and resume its sessions." }, "POST", "/enable");

/** @param {User} user */
const remove = (user) => askFor(user, { verb: "Remove", about: "The user's secrets are deleted. Its sessions stay." }, "DELETE", "");

/** @param {User} user */
function renew(user) {
  const fields = [passwordInput(), user.secrets.length > 0 && field("Keep the old one until (7d; empty: it expires now)", "keep")];
  const scram = user.secrets.some((secret) => secret.scram && !secret.generated);
  const question = { title: "A new secret for", verb: "Set", about: "Connections are closed when their secret expires.", fields };
  askFor(user, question, "POST", "/secret", ({ password, keep }) => ({ password: password || null, scram, keep_old_until: keep || null }));
}

/** @param {User} user */
const endOlder = (user) =>
  askFor(user, { title: "End the older secret of", verb: "End", about: "Connections that have used it are closed." }, "DELETE", "/secret");
