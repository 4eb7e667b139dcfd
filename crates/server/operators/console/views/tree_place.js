// The operator's place in the topic tree: arrow keys move it, and the browser's history keeps it.

/** @typedef {{ open: [string, number][], row?: string, scroll: number }} Place */

/** @type {(row: Element | null | undefined) => HTMLElement | null | undefined} */
const labelOf = (row) => row?.querySelector(".level button");

/** @type {(row: Element) => number} */
const depthOf = (row) => row.querySelectorAll(".indent").length;

/** @type {(region: Element) => HTMLElement[]} */
const rowsIn = (region) => [...region.querySelectorAll("tr")].filter(labelOf);

/**
 * Up, Down, Home and End move among the rows. Right opens a branch or enters it, and Left closes it or goes to its parent.
 * @param {HTMLElement} region
 */
export function followArrowKeys(region) {
  region.addEventListener("keydown", (event) => {
    const rows = rowsIn(region);
    const at = rows.findIndex((row) => row.contains(document.activeElement));
    if (at < 0 || event.altKey || event.ctrlKey || event.metaKey) return;
    const [label, depth] = [labelOf(rows[at]), depthOf(rows[at])];
    const go = (/** @type {Element | undefined} */ row) => labelOf(row)?.focus();
    /** @type {Record<string, () => unknown>} */
    const moves = {
      ArrowUp: () => go(rows[at - 1]),
      ArrowDown: () => go(rows[at + 1]),
      Home: () => go(rows[0]),
      End: () => go(rows.at(-1)),
      ArrowRight: () => (label?.ariaExpanded === "false" ? label.click() : label?.ariaExpanded && go(rows[at + 1])),
      ArrowLeft: () => (label?.ariaExpanded === "true" ? label.click() : go(rows.slice(0, at).reverse().find((row) => depthOf(row) < depth))),
    };
    if (!Object.hasOwn(moves, event.key)) return;
    event.preventDefault();
    moves[event.key]();
  });
}

/** @returns {Place | undefined} */
export const keptPlace = () => history.state?.tree;

/**
 * Notes the place after each click and key, since any may lead to another view.
 * @param {Map<string, number>} open
 * @param {AbortSignal} signal
 */
export function keepPlace(open, signal) {
  /** @param {Event} event */
  function note({ target }) {
    const row = (target instanceof Element && target.closest("tr")?.dataset.key) || keptPlace()?.row;
    history.replaceState({ tree: { open: [...open], row, scroll: scrollY } }, "");
  }
  // Not at each move of the focus: Safari limits how often the history may change, and a held key repeats.
  for (const kind of ["click", "keyup"]) addEventListener(kind, note, { signal });
}

/**
 * @param {Element} region
 * @param {Place} place
 */
export function returnTo(region, { row, scroll }) {
  labelOf(rowsIn(region).find(({ dataset }) => dataset.key === row))?.focus({ preventScroll: true });
  scrollTo(0, scroll);
}
