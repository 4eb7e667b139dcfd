// The dialog that tests and adds a link.

import { change, read } from "../api.js";
import { h } from "../dom.js";
import { button, dialog, field, filledIn, form, state, submit, textArea } from "../parts.js";
import { escaped } from "../words.js";

/** @typedef {Record<string, string>} Values */

/** @param {Values} values */
function definition({ to, filters, password_secret, more }) {
  let others;
  try {
    others = JSON.parse(more.trim() || "{}");
  } catch (error) {
    throw new Error(`The further keys are no JSON: ${error}`, { cause: error });
  }
  return { ...filledIn({ to: to.trim(), password_secret }), filters: filters.split("\n").filter(Boolean), ...others };
}

/** @param {Values} values */
const path = (values) => `links/${encodeURIComponent(values.name)}`;

/** @param {Values} values */
async function test(values) {
  const message = values.topic ? { topic: values.topic, payload: values.payload } : undefined;
  const found = await change("POST", `${path(values)}/test`, { body: { definition: definition(values), message } });
  const outputs = found.outputs.map((/** @type {unknown} */ output) => JSON.stringify(output)).join("\n");
  const fate = found.refused ? `would be a dead letter: ${found.refused}` : outputs ? `would become ${outputs}` : "would be filtered out";
  return [
    found.target_works ? state("good", "The target works:") : state("bad", "The target fails:"),
    ` ${escaped(found.target)}`,
    message && h("small", escaped(`The message ${found.matches_filters ? fate : "matches no filter"}.`)),
  ];
}

/** @param {Values} values */
async function add(values) {
  // The same request would replace a link.
  const { links } = await read("links");
  if (links.some((/** @type {Values} */ link) => link.name === values.name)) throw new Error("There is a link with this name. Take another.");
  await change("PUT", path(values), { body: definition(values) });
  dispatchEvent(new Event("changed"));
}

export default function addLink() {
  dialog("Add a link", (/** @type {() => void} */ close) => {
    let isTest = true;
    const act = (/** @type {Values} */ values) => (isTest ? test(values) : add(values).then(close));
    const [testing, adding] = [submit("Test"), submit("Add")];
    testing.addEventListener("click", () => (isTest = true));
    adding.addEventListener("click", () => (isTest = false));
    return [
      h("p", "The target is a URL: postgresql://, kafka://, mqtt://, https:// and others. A test writes nothing there."),
      form(
        act,
        field("Name", "name", { required: true }),
        field("Target", "to", { required: true, placeholder: "postgresql://app@db/plant" }),
        field("Name of the secret with its password", "password_secret", {}),
        textArea("Topic filters, one in each line", "filters", 2, ""),
        textArea('Further keys as JSON, such as {"table": "readings"}', "more", 2, ""),
        field("Test message: topic", "topic", {}),
        field("Test message: payload", "payload", {}),
        h("div.row.wide", button("Cancel", close, {}), testing, adding),
      ),
    ];
  });
}
