// One tenant: its use of its quotas, and what an operator can do to it.

import { find, operator, read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { ask, button, card, empty, facts, link, tell } from "../parts.js";
import { planned } from "../plan.js";
import { count, date, excerpt, name, number } from "../words.js";
import { erasureNote } from "./erasure.js";
import { ABOUT_QUOTAS, QUOTAS, RATE, editor, standing, use } from "./tenant_parts.js";

/** @typedef {import("./tenant_parts.js").Tenant} Tenant */

/**
 * @param {Record<string, string>} query
 * @param {AbortSignal} signal
 */
export default function tenant({ name: wanted = "" }, signal) {
  return live(signal, async (/** @type {AbortSignal} */ request) => {
    const found = /^\w/.test(wanted) && (await find(`tenants/${encodeURIComponent(wanted)}`, {}, request));
    return found ? cards(found) : card(name(wanted), empty("The cluster has no such tenant. ", link("tenants", {}, "All tenants")));
  });
}

/** @param {Tenant} tenant */
function cards(tenant) {
  const about = facts({
    State: standing(tenant),
    Users: link("users", { tenant: tenant.name }, count(tenant.users, "user")),
    Streams: number(tenant.streams),
    "Work queues": number(tenant.queues),
    "Stored messages": number(tenant.stored_messages),
    Added: date(tenant.added),
    Note: tenant.note ? excerpt(tenant.note, 1024) : null,
  });
  const actions = [
    button("Change", () => edit(tenant)),
    tenant.state === "disabled"
      ? button("Enable", () => turn(tenant, "Enable", "Its clients can reconnect and resume their sessions."))
      : button("Disable", () => turn(tenant, "Disable", "All nodes close its connections. Its data stays."), { class: "danger" }),
    button("Remove", () => remove(tenant).catch((error) => tell("Not removed", error.message)), { class: "danger" }),
  ];
  const used = facts({
    ...Object.fromEntries(QUOTAS.map(([key, label]) => [label, use(tenant, key)])),
    [RATE]: tenant.publishes_per_second ? `${number(tenant.publishes_per_second)} at most` : "no limit",
    "Publishes since the nodes started": number(tenant.traffic?.publishes),
    "Waits for the rate": number(tenant.traffic?.slowed),
  });
  const mayAct = operator.mayChange && tenant.state !== "removing";
  return [card(name(tenant.name), about, mayAct && h("div.row.pager", actions)), card("Use and quotas", used)];
}

/** @param {Tenant} tenant */
function edit(tenant) {
  const { inputs: fields, changed } = editor(tenant);
  /** @param {Record<string, string>} values */
  const act = (values) => planned("PATCH", `tenants/${tenant.name}`, { body: changed(values) });
  ask({ title: ["Change ", name(tenant.name)], about: ABOUT_QUOTAS, fields, verb: "Change", act });
}

/** @type {(tenant: Tenant, verb: string, about: string) => void} */
function turn(tenant, verb, about) {
  const act = () => planned("POST", `tenants/${tenant.name}/${verb.toLowerCase()}`);
  ask({ title: [`${verb} `, name(tenant.name)], about, fields: null, verb, act });
}

/** @param {Tenant} shown */
async function remove(shown) {
  /** @type {[Tenant, { tokens: { tenant?: string }[] }]} */
  const [tenant, { tokens }] = await Promise.all([read(`tenants/${shown.name}`), read("tokens")]);
  const contents = Object.entries({
    user: tenant.users,
    token: tokens.filter((token) => token.tenant === tenant.name).length,
    session: tenant.sessions.used,
    stream: tenant.streams,
    "work queue": tenant.queues,
    "stored message": tenant.stored_messages,
    "retained message": tenant.retained_messages.used,
  }).flatMap(([what, many]) => (many ? count(many, what) : []));
  // A tenant that was called empty is removed only if it still is.
  const force = contents.length > 0;
  const about = force ? `This deletes ${contents.join(", ")}. To keep them, disable the tenant instead.` : "The tenant is empty.";
  async function act() {
    const { erases } = await planned("DELETE", `tenants/${tenant.name}`, { query: { force } });
    return erases && force && h("span", "Its messages are deleted. ", erasureNote());
  }
  ask({ title: ["Remove ", name(tenant.name)], about, fields: null, verb: "Remove", act });
}
