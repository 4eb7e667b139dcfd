// Regions of a view that follow the cluster. Each ends with the `signal` of its view.

import { queryText } from "./api.js";
import { h, update } from "./dom.js";
import { button, nodeIsDown } from "./parts.js";

/** Rows of a page. */
export const PAGE = 50;
/** Milliseconds after the last key before a search begins. */
const TYPING_PAUSE = 150;
/** A refresh waits so many times as long as the last one took, so that an open page costs a node little. */
const REST = 10;
/** But no longer than this, in milliseconds. */
const LONGEST_REST = 10_000;

export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** A region with the result of `render`, again and again. After an error the last result stays, marked, unless the node is gone. */
export function live(signal, render, interval = 2000) {
  const [fault, content] = [h("p", { role: "alert" }), h("div", h("p.empty", "Loading…"))];
  let request, timer;
  const stop = () => {
    request?.abort();
    clearTimeout(timer);
  };
  async function refresh() {
    stop();
    if (signal.aborted) return;
    const [own, began] = [(request = new AbortController()), performance.now()];
    const [result] = await Promise.allSettled([render(own.signal)]);
    if (own.signal.aborted) return;
    if (!result.reason) update(content, result.value);
    else if (result.reason.status === 400 || result.reason.isDown) update(content);
    update(fault, result.reason?.isDown ? nodeIsDown() : result.reason?.message);
    content.classList.toggle("stale", Boolean(result.reason));
    const rest = Math.max(interval, Math.min(REST * (performance.now() - began), LONGEST_REST));
    timer = setTimeout(() => document.hidden || refresh(), rest);
  }
  signal.addEventListener("abort", stop);
  document.addEventListener("visibilitychange", () => document.hidden || refresh(), { signal });
  addEventListener("changed", refresh, { signal });
  refresh();
  return Object.assign(h("div", fault, content), { refresh });
}

/** How many lists each view has made, by its signal. */
const listCounts = new WeakMap();

/** A live list in pages. `load` gets the place of a page, and returns the API's answer. `restart` goes back to the first page. */
export function paged(signal, load, render) {
  listCounts.set(signal, (listCounts.get(signal) ?? 0) + 1);
  // The browser's history keeps the page, so that Back returns to it.
  const key = `list-${listCounts.get(signal)}`;
  let places = history.state?.[key] ?? [""];
  const go = (next) => {
    places = next;
    history.replaceState({ ...history.state, [key]: places }, "");
    return region.refresh();
  };
  const region = live(signal, async (request) => {
    const shown = places;
    const page = await load({ from: shown.at(-1), limit: PAGE }, request);
    const back = shown.length > 1 && button("Previous page", () => go(shown.slice(0, -1)));
    const on = page.next != null && button("Next page", () => go([...shown, page.next]));
    return [render({ ...page, isFirst: shown.length === 1 }), (back || on) && h("div.row.pager", back, on)];
  });
  return Object.assign(region, { restart: () => go([""]) });
}

/** Keeps the fields of a form in `query`, and in the page's address for bookmarks. */
export function remember(query, form) {
  for (const { name, type, checked, value } of form.elements) if (name) query[name] = type === "checkbox" ? checked : value;
  history.replaceState(history.state, "", location.hash.split("?")[0] + queryText(query));
}

/** A form that calls `search` as one types. */
export function searchForm(query, search, ...fields) {
  let timer;
  const soon = (event) => {
    event.preventDefault();
    clearTimeout(timer);
    remember(query, form);
    timer = setTimeout(search, TYPING_PAUSE);
  };
  const form = h("form", { oninput: soon, onsubmit: soon }, fields);
  return form;
}

/** The newest items of a stream, drawn four times a second. It keeps `most` of them, and `mostBytes` by their `size`. */
export function feed(render, most, mostBytes = Infinity) {
  const region = h("div", render([], 0));
  let [items, total, size, timer] = [[], 0, 0, null];
  const draw = () => {
    timer ??= setTimeout(() => {
      timer = null;
      update(region, render(items, total));
    }, 250);
  };
  const add = (item) => {
    items.unshift({ size: 0, ...item, number: ++total });
    size += items[0].size;
    while (items.length > most || (size > mostBytes && items.length > 1)) size -= items.pop().size;
    draw();
  };
  const clear = () => {
    [items, total, size] = [[], 0, 0];
    region.replaceChildren();
    draw();
  };
  return Object.assign(region, { add, clear });
}
