// The parts that all views are made of.

import { known, queryText } from "./api.js";
import { h, update } from "./dom.js";
import { escapedLines, name } from "./words.js";

export const card = (title, ...children) => h("section", title && h("h2", title), children);

export const empty = (...words) => h("p.empty", words);

/** `level` is good, warning, bad or faint. */
export const state = (level, text) => h(`span.state.${level}`, text);

export const link = (view, query, ...text) => h("a", { href: `#${view}${queryText(query)}` }, text);

export const clientLink = (id) => link("client", { id }, name(id));

export const button = (text, onclick, attributes) => h("button", { type: "button", onclick, "data-key": text, ...attributes }, text);

export const submit = (text) => h("button", { type: "submit" }, text);

/** Says that the node of this page is gone, with links to the same view at the others. */
export function nodeIsDown() {
  const consoles = known.nodes.flatMap(({ name, address, machine }) => {
    // A node that listens on all addresses is reached where its peers reach it.
    const host = machine?.http_address?.replace(/^(0\.0\.0\.0|\[::\])(?=:)/, () => address.replace(/:\d+$/, ""));
    const url = host && URL.parse(`${location.protocol}//${host}/console/${location.hash}`);
    return url && url.host !== location.host ? [" ", h("a.button", { href: url.href }, name)] : [];
  });
  return ["This node does not answer, so the cluster state is unknown. ", consoles.length ? ["Go on at", consoles] : "Try another node."];
}

/** A list of names and values. Those without a value are left out. */
export function facts(values) {
  const present = Object.entries(values).filter(([, value]) => value != null && value !== false);
  return h(
    "dl",
    present.map(([term, value]) => h("div", h("dt", term), h("dd", value))),
  );
}

/** `columns` maps headings to functions of a row. A heading that begins with `#` is for numbers. `key` names a row. */
export function table(rows, key, columns, whenEmpty) {
  if (!rows.length) return empty(whenEmpty);
  const shown = Object.entries(columns).filter(([, cell]) => cell);
  const parts = shown.map(([heading, cell]) => ({ label: heading.replace("#", ""), kind: heading[0] === "#" ? ".number" : "", cell }));
  const cells = (row) => parts.map(({ label, kind, cell }) => h(`td${kind}`, { role: "cell", "data-label": label }, cell(row)));
  // The roles keep it a table for screen readers where the style makes blocks of its rows.
  return h(
    "table",
    { role: "table" },
    h(
      "thead",
      h(
        "tr",
        parts.map(({ label, kind }) => h(`th${kind}`, { scope: "col" }, label)),
      ),
    ),
    h(
      "tbody",
      rows.map((row) => h("tr", { role: "row", "data-key": key(row) }, cells(row))),
    ),
  );
}

/** The text for a page without rows. A search may end early in a large cluster. */
export function nothingOn(page, words) {
  if (page.next != null) return "Nothing was found so far. The next page continues the search.";
  return page.isFirst ? words : "There are no further results.";
}

const AS_TYPED = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };

export const field = (label, name, attributes) => h("label", label, h("input", { name, ...AS_TYPED, ...attributes }));

export const textArea = (label, name, rows, text) => h("label.wide", label, h("textarea", { name, rows, ...AS_TYPED }, text));

export const checkbox = (label, name, checked) => h("label.check", h("input", { type: "checkbox", name, checked }), label);

/** `options` maps values to their texts. */
export function choice(label, name, options, chosen) {
  const option = ([value, text]) => h("option", { value, selected: value === chosen }, text);
  return h("label", label, h("select", { name }, Object.entries(options).map(option)));
}

export const scrolling = (label, ...text) => h("pre.scroll", { tabindex: 0, role: "group", "aria-label": label }, text);

/**
 * A node's error, with the labels of this form in place of the command line's flags. A flag that belongs to a named command stays.
 * @param {string} message
 * @param {HTMLFormElement} element
 */
const withFieldLabels = (message, element) =>
  message.replace(/(?<!quartet [^;.,]*)(?<!\S)--([a-z-]+)/g, (flag, word) => {
    const key = word.replaceAll("-", "_");
    const label = (element.elements.namedItem(key) ?? element.elements.namedItem(`${key}s`))?.labels?.[0];
    const words = [...(label?.childNodes ?? [])].find((node) => node instanceof Text)?.data;
    return words ? `"${words.replace(/ \(.*|,.*/, "")}"` : flag;
  });

/** A form that calls `act` with its values, and shows the result or the error below itself. */
export function form(act, ...children) {
  const [fault, result] = [h("p", { role: "alert" }), h("p", { role: "status" })];
  async function onsubmit(event) {
    event.preventDefault();
    if (element.ariaBusy) return;
    element.ariaBusy = "true";
    [fault, result].forEach((line) => update(line));
    try {
      update(result, await act(Object.fromEntries(new FormData(element)), element));
    } catch (error) {
      update(fault, escapedLines(withFieldLabels(error.message, element)));
    }
    element.ariaBusy = null;
  }
  const element = h("form", { onsubmit }, children, fault, result);
  return element;
}

/** Opens a modal dialog. `content` gets the function that closes it. */
export function dialog(title, content) {
  const id = `dialog-title-${document.querySelectorAll("dialog").length}`;
  const element = h("dialog", { "aria-labelledby": id, onclose: () => element.remove() });
  update(
    element,
    h("h2", { id }, title),
    content(() => element.close()),
  );
  // The second click of a double click was aimed at what the dialog now covers.
  element.addEventListener("click", ignoreRepeatedClick, { capture: true });
  document.querySelector("main").append(element);
  element.showModal();
  return element;
}

/** @param {MouseEvent} event */
function ignoreRepeatedClick(event) {
  if (event.detail < 2 || !(event.target instanceof HTMLButtonElement)) return;
  event.preventDefault();
  event.stopPropagation();
}

/** Returns a function that throws once the operator has closed the dialog that is open now. */
export function watchForCancel() {
  const asking = [...document.querySelectorAll("dialog")].findLast((one) => one.open);
  return () => {
    if (asking && !asking.open) throw new Error("Nothing is changed.");
  };
}

export const tell = (title, words) => dialog(title, (close) => [h("p", words), button("Close", close)]);

/**
 * Asks before a change. The dialog stays open with the error if the change fails, and shows the text or element that `act` may return.
 * `act` gets all values, and then those that the operator has edited. The others must not undo the change of another operator.
 */
export function ask({ title, about, fields, verb, act }) {
  const asking = dialog(title, (close) => {
    async function confirmed(values) {
      const result = await act(values, Object.fromEntries(Object.entries(values).filter(([key, value]) => value !== initial.get(key))));
      const wasCancelled = !asking.open;
      close();
      dispatchEvent(new Event("changed"));
      if ((result && typeof result === "string") || result instanceof Node) setTimeout(() => tell("Done", result));
      else if (wasCancelled) tell("Done", "The change had been sent before you cancelled, and is made.");
    }
    const element = form(confirmed, fields, h("div.row.wide", button("Cancel", close), submit(verb)));
    const initial = new FormData(element);
    return [h("p", about), element];
  });
}

/**
 * The values of a form without those that were left empty.
 * @param {Record<string, string>} values
 */
export const filledIn = (values) => Object.fromEntries(Object.entries(values).filter(([, value]) => value));

/** A secret or token that the cluster has generated. One click selects it. */
export const shownOnce = (what, secret, more) => h("span", `Copy this ${what} now. It is shown only once.`, h("code.secret", secret), more);

/** Lets the browser save bytes or text. The type keeps it from showing them as a page. */
export function download(fileName, content) {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href, download: fileName }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
}
