// The ACLs that were in force earlier.

import { operator, read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { button, card, dialog, scrolling, table, tell } from "../parts.js";
import { count, date, escapedLines } from "../words.js";

/** @typedef {{ loaded: number, until: string, lines: number }} Earlier */

/**
 * @param {AbortSignal} signal
 * @param {(text: string) => Promise<void>} offer Asks whether a text is to be loaded.
 */
export default function accessHistory(signal, offer) {
  /** @type {(verb: string, list: Earlier, use: (text: string) => unknown) => Element} */
  function action(verb, { loaded, until }, use) {
    const onclick = () =>
      read(`access/history/${loaded}`)
        .then(({ text }) => use(text))
        .catch((error) => tell(verb, error.message));
    return button(verb, onclick, { "aria-label": `${verb}: the ACL until ${until}` });
  }
  /** @type {Record<string, (list: Earlier) => unknown>} */
  const columns = {
    "In force until": (list) => date(list.until),
    Size: (list) => (list.lines ? count(list.lines, "line") : "no ACL"),
    Actions: (list) => h("div.row", list.lines > 0 && action("Show", list, show), operator.mayChange && action("Go back", list, offer)),
  };
  const key = (/** @type {Earlier} */ list) => list.loaded;
  const render = async (/** @type {AbortSignal} */ request) =>
    table((await read("access/history", {}, request)).lists, key, columns, "No ACL has been replaced yet.");
  return card("Earlier versions", live(signal, render, 10_000));
}

/** @param {string} text */
function show(text) {
  const content = (/** @type {() => void} */ close) => [scrolling("Its rules", escapedLines(text)), h("div.row", button("Close", close))];
  dialog("An earlier ACL", content);
}
