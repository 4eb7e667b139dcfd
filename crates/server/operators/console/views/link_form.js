// The dialog that tests, adds and edits a link.

import { change, find, inPath } from "../api.js";
import { h, nodes } from "../dom.js";
import { button, checkbox, choice, dialog, field, form, state, submit, textArea } from "../parts.js";
import { planned } from "../plan.js";
import { escaped, escapedName } from "../words.js";
import { KINDS, SECTIONS, withLabels } from "./link_fields.js";

/**
 * @typedef {import("./link_fields.js").Kind} Kind
 * @typedef {import("./link_fields.js").Field} Field
 * @typedef {Record<string, string>} Values
 * @typedef {Record<string, any>} Definition
 * @typedef {{ name: string, definition: Definition }} Link
 */

/** @type {(one?: Definition, other?: Definition) => boolean} */
const isSame = (one, other) => Object.keys({ ...one, ...other }).every((key) => JSON.stringify(one?.[key]) === JSON.stringify(other?.[key]));

/** @param {Definition} definition */
const kindOf = ({ to, from }) => /** @type {Kind} */ (from ? "from" : Object.entries(KINDS).find(([, { schemes }]) => schemes.test(to))?.[0]);

/**
 * @param {Field} described
 * @param {Kind} kind
 * @param {any} value
 */
function control([key, label, input, , example], kind, value) {
  if (input === "flag") return checkbox(label, key, value);
  if (Array.isArray(input)) {
    const options = ["", ...input, value ?? ""].map((option) => [option, option || "default"]);
    return choice(label, key, Object.fromEntries(options), value);
  }
  if (input === "text" || input === "number") {
    const isUrl = key === "to" || key === "from";
    return field(label, key, { type: input, value, required: isUrl, placeholder: isUrl ? KINDS[kind].example : (example ?? "") });
  }
  const area = input === "lines" ? textArea(`${label}, one in each line`, key, 2, value?.join("\n")) : textArea(label, key, 1, value);
  area.lastChild.placeholder = example ?? "";
  return area;
}

/** @type {(title: string, isOpen: boolean, controls: unknown[]) => Element} */
const section = (title, isOpen, controls) => h("details.wide", { open: isOpen }, h("summary", title), h("div.row", controls));

/** @type {(kind: Kind, definition: Definition) => Node[]} */
const controls = (kind, definition) =>
  Object.entries(SECTIONS).flatMap(([title, all]) => {
    const fields = all.filter(([key, , , kinds]) => kinds.includes(kind) && !(key === "to" && kind === "local"));
    const shown = fields.map((described) => control(described, kind, definition[described[0]]));
    return nodes(title && shown.length ? section(title, fields.some(([key]) => key in definition), shown) : shown);
  });

/**
 * The definition with the fields that differ from `initial`. All other keys stay exactly as they are, also those that the form lacks.
 * @param {Definition} stored
 * @param {Record<string, unknown>} initial
 * @param {Record<string, unknown>} values
 */
function edited(stored, initial, values) {
  const definition = { ...stored };
  for (const [key, , input] of Object.values(SECTIONS).flat()) {
    if (values[key] === initial[key]) continue;
    const text = String(values[key] ?? "");
    if (!text) delete definition[key];
    else if (input === "lines") definition[key] = text.split(/\r?\n/).filter(Boolean);
    else if (input === "number") definition[key] = Number(text);
    else definition[key] = input === "flag" || text.trim();
  }
  return definition;
}

/**
 * The new filters that begin or end with a space. MQTT allows them, but they are nearly always slips that match nothing.
 * @param {Definition} definition
 * @param {Definition} [stored]
 * @returns {string[]}
 */
const spacedFilters = (definition, stored) =>
  ["filters", "remote_filters"].flatMap((key) =>
    (definition[key] ?? []).filter((/** @type {string} */ filter) => filter !== filter.trim() && !stored?.[key]?.includes(filter)),
  );

/**
 * @param {string} path
 * @param {Definition} definition
 * @param {Values} values
 */
async function test(path, definition, { test_topic: topic, test_payload: payload }) {
  const message = topic ? { topic, payload } : undefined;
  const found = await change("POST", `${path}/test`, { body: { definition, message } });
  const outputs = found.outputs.map((/** @type {unknown} */ output) => JSON.stringify(output)).join("\n");
  const fate = found.refused ? `would be a dead letter: ${found.refused}` : outputs ? `would become ${outputs}` : "would be filtered out";
  return [
    found.target_works ? state("good", "The target works:") : state("bad", "The target fails:"),
    ` ${escaped(found.target)}`,
    message && h("small", escaped(`The message ${found.matches_filters ? fate : "matches no filter"}.`)),
  ];
}

/**
 * @param {string} path
 * @param {Definition} definition
 * @param {Link} [link]
 */
async function save(path, definition, link) {
  // The request replaces whatever is there.
  const current = await find(path);
  // If the answer to an earlier attempt was lost, the link is already as the form has it.
  if (!isSame(current?.definition, definition) && !isSame(current?.definition, link?.definition)) {
    if (link) throw new Error("This link has been changed or removed meanwhile. Cancel, and edit it again.");
    throw new Error("There is a link with this name. Cancel and edit that one, or take another name.");
  }
  const removed = Object.fromEntries(Object.keys(link?.definition ?? {}).map((key) => [key, null]));
  await planned(link ? "PATCH" : "PUT", path, { body: { ...removed, ...definition } });
  dispatchEvent(new Event("changed"));
}

/** @param {Link} [link] Without one, a link is added. */
export function editLink(link) {
  dialog(link ? `Edit the link ${link.name}` : "Add a link", (/** @type {() => void} */ close) => {
    let [kind, isTest] = [link ? kindOf(link.definition) : /** @type {Kind} */ ("postgresql"), true];
    /** @type {string[]} */
    let warnedOf = [];
    async function act(/** @type {Values} */ values) {
      const { schemes, example } = KINDS[kind];
      const definition = edited(link?.definition ?? (kind === "local" ? { to: example } : {}), initial, values);
      if (!schemes.test(definition.from ?? definition.to)) throw new Error(`This kind of link needs a URL such as ${example}.`);
      const spaced = spacedFilters(definition, link?.definition);
      const isNew = spaced.some((filter) => !warnedOf.includes(filter));
      warnedOf = spaced;
      if (isNew) {
        const listed = spaced.map((filter) => `"${escapedName(filter)}"`).join(", ");
        throw new Error(`A filter begins or ends with a space: ${listed}. Topics without it do not match. Remove it, or press again to keep it.`);
      }
      const path = `links/${inPath(link?.name ?? values.name)}`;
      return isTest ? test(path, definition, values) : save(path, definition, link).then(close);
    }
    const [testing, saving] = [submit("Test"), submit(link ? "Save" : "Add")];
    testing.addEventListener("click", () => (isTest = true));
    saving.addEventListener("click", () => (isTest = false));
    const fields = h("div.row.wide", controls(kind, link?.definition ?? {}));
    const chooser = choice("Kind", "kind", Object.fromEntries(Object.entries(KINDS).map(([key, { title }]) => [key, title])), kind);
    chooser.onchange = (/** @type {any} */ event) => {
      kind = event.target.value;
      fields.replaceChildren(...controls(kind, edited({}, {}, entered())));
    };
    // The result appears below the buttons, which in a long form is out of sight.
    const showResult = () => void setTimeout(() => element.scrollIntoView({ block: "end" }));
    const element = form(
      (/** @type {Values} */ values) => act(values).catch(withLabels).finally(showResult),
      !link && [field("Name", "name", { required: true }), chooser],
      fields,
      field("Test message: topic", "test_topic", {}),
      field("Test message: payload", "test_payload", {}),
      h("div.row.wide", button("Cancel", close, {}), testing, saving),
    );
    const entered = () => Object.fromEntries(new FormData(element));
    const initial = link ? entered() : {};
    return [h("p", link && "The link keeps its position. Its waiting messages follow the new definition. ", "A test writes nothing at the target."), element];
  });
}

export default () => editLink();
