// The users of the cluster: find one, or add one.

import { operator, read } from "../api.js";
import { h } from "../dom.js";
import { paged, searchForm } from "../live.js";
import { ask, button, card, checkbox, field, link, nothingOn, table } from "../parts.js";
import { planned } from "../plan.js";
import { count, excerpt, name, number } from "../words.js";
import { fieldsOf, inputsOf, names, outcome, passwordInput, standing, tenantLink } from "./user_parts.js";

/** @typedef {import("./user_parts.js").User} User */
/** @typedef {{ users: User[], total: number }} Page */

/** @type {Record<string, (user: User) => unknown>} */
const COLUMNS = {
  User: (user) => link("user", { name: user.name }, name(user.name)),
  State: standing,
  Tenant: tenantLink,
  Groups: (user) => names(user.groups),
  "#Connections": (user) => number(user.connections),
  Note: (user) => (user.note ? excerpt(user.note, 60) : "–"),
};

/**
 * @param {Record<string, string>} query
 * @param {AbortSignal} signal
 */
export default function users(query, signal) {
  /** @param {Page} page */
  function render(page) {
    const none = page.total ? "No user matches." : "The cluster has no users. Users from password files are not listed here.";
    const columns = { ...COLUMNS, Tenant: page.users.some((user) => user.tenant) && COLUMNS.Tenant };
    const rows = table(page.users, (/** @type {User} */ user) => user.name, columns, nothingOn(page, none));
    const whose = operator.role === "users" ? "You manage" : "The cluster has";
    return [rows, page.total > 0 && h("p.faint", `${whose} ${count(page.total, "user")}.`)];
  }
  /** @type {(page: object, request: AbortSignal) => Promise<Page>} */
  const load = (page, request) => {
    const { tenant, search, group, disabled, old_secret } = query;
    return read("users", { ...page, tenant, search, group, disabled: !!disabled, old_secret: !!old_secret }, request);
  };
  const list = paged(signal, load, render);
  const search = searchForm(
    query,
    list.restart,
    field("Part of a name, note or client id", "search", { type: "search", value: query.search, maxlength: 256 }),
    field("In the group", "group", { value: query.group, maxlength: 256 }),
    operator.role !== "users" && field("Of the tenant", "tenant", { value: query.tenant, maxlength: 64 }),
    checkbox("Only disabled", "disabled", query.disabled),
    checkbox("Only with an old secret in use", "old_secret", query.old_secret),
    operator.mayManageUsers && button("Add a user", () => add(query.tenant)),
  );
  return card(null, search, list);
}

/** @param {string} [tenant] The tenant whose users are shown. */
function add(tenant) {
  /** @param {Record<string, string>} values */
  async function act(values) {
    const body = { name: values.name, password: values.password || null, keep_sessions: Boolean(values.keep_sessions), ...fieldsOf(values) };
    return outcome(await planned("POST", "users", { body }));
  }
  const inheritance = checkbox("Keep the sessions of a removed user of this name", "keep_sessions");
  const fields = [field("Name", "name", { required: true }), passwordInput(), inputsOf(undefined, tenant), inheritance];
  ask({ title: "Add a user", about: "The user can connect to any node at once.", fields, verb: "Add", act });
}
