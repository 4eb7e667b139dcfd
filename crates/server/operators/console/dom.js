// Builds and updates elements. Strings always become text nodes: nothing here parses HTML.

const SVG_TAGS = new Set(["svg", "polyline"]);

/** Nodes from strings, numbers and nested lists. `null`, `undefined` and `false` are left out. */
export function nodes(...children) {
  const present = children.flat(Infinity).filter((child) => child != null && child !== false);
  return present.map((child) => (child instanceof Node ? child : new Text(child)));
}

/** `h("p.faint", { title: "a" }, "text")`. The attributes may be left out; functions among them become handlers. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = SVG_TAGS.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  element.classList.add(...classes);
  for (const [name, value] of Object.entries(children[0]?.constructor === Object ? children.shift() : {})) {
    if (typeof value === "function") element[name] = value;
    else if (value != null && value !== false) element.setAttribute(name, value === true ? "" : value);
  }
  for (const node of nodes(children)) element.append(node);
  return element;
}

/**
 * Gives `parent` these children, and changes only what differs. So focus, selection and a screen reader's place survive a refresh.
 * An element with `data-key` is only ever updated from one with the same key.
 */
export function update(parent, ...children) {
  const wanted = nodes(children);
  const keyOf = (node) => node.dataset?.key;
  const keys = new Set(wanted.map(keyOf));
  const keyed = new Map([...parent.children].filter((old) => keyOf(old) !== undefined).map((old) => [keyOf(old), old]));
  for (const [key, old] of keyed) if (!keys.has(key)) old.remove();
  let place = parent.firstChild;
  for (const node of wanted) {
    const old = keyOf(node) === undefined ? place : keyed.get(keyOf(node));
    const fits = old?.nodeName === node.nodeName && keyOf(old) === keyOf(node);
    if (fits) copy(node, old);
    if (fits && old === place) place = place.nextSibling;
    else parent.insertBefore(fits ? old : node, place);
  }
  while (place) {
    const next = place.nextSibling;
    place.remove();
    place = next;
  }
}

function copy(from, to) {
  if (to instanceof Text) {
    if (to.data !== from.data) to.data = from.data;
    return;
  }
  for (const name of to.getAttributeNames()) if (!from.hasAttribute(name)) to.removeAttribute(name);
  for (const { name, value } of from.attributes) if (to.getAttribute(name) !== value) to.setAttribute(name, value);
  to.onclick = from.onclick;
  update(to, [...from.childNodes]);
}
