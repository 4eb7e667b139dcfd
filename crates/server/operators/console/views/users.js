// The users of the cluster: find one, or add one.

import { change, operator, read } from "../api.js";
import { h } from "../dom.js";
import { paged, searchForm } from "../live.js";
import { ask, button, card, checkbox, field, link, nothingOn, table } from "../parts.js";
import { count, excerpt, name, number } from "../words.js";
import { fieldsOf, inputsOf, names, outcome, passwordInput, standing } from "./user_parts.js";

/** @typedef {import("./user_parts.js").User} User */
/** @typedef {{ users: User[], total: number }} Page */

/** @type {Record<string, (user: User) => unknown>} */
const COLUMNS = {
  User: (user) => link("user", { name: user.name }, name(user.name)),
  State: standing,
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
    const rows = table(page.users, (/** @type {User} */ user) => user.name, COLUMNS, nothingOn(page, none));
    return [rows, page.total > 0 && h("p.faint", `The cluster has ${count(page.total, "user")}.`)];
  }
  /** @type {(page: object, request: AbortSignal) => Promise<Page>} */
  const load = (page, request) => read("users", { ...page, search: query.search, group: query.group, disabled: !!query.disabled }, request);
  const list = paged(signal, load, render);
  const search = searchForm(
    query,
    list.restart,
    field("Part of a name, note or client id", "search", { type: "search", value: query.search, maxlength: 256 }),
    field("In the group", "group", { value: query.group, maxlength: 256 }),
    checkbox("Only disabled", "disabled", query.disabled),
    operator.mayManageUsers && button("Add a user", add),
  );
  return card(null, search, list);
}

function add() {
  /** @param {Record<string, string>} values */
  async function act(values) {
    const body = { name: values.name, password: values.password || null, ...fieldsOf(values) };
    return outcome(await change("POST", "users", { body }));
  }
  const fields = [field("Name", "name", { required: true }), passwordInput(), inputsOf()];
  ask({ title: "Add a user", about: "The user can connect to any node at once.", fields, verb: "Add", act });
}
