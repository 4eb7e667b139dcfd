// Requests to the node that has served this page. /openapi.json describes them.

/** Milliseconds. A node answers reads within a few seconds, and gives up changes after 35. */
const READ_TIMEOUT = 10_000;
const CHANGE_TIMEOUT = 40_000;

/** Characters of a query that every proxy takes in a URL. An id or topic may have far more. */
const LONGEST_QUERY = 4000;

const OLDER_NODE = "The node that has answered runs an older release, which cannot show this. Finish the upgrade, or open a newer node.";

const PAGE_KEY = "Quartet-Page-Key";

/** @type {string | undefined} */
let unstoredKey;

/** Who is signed in. */
export const operator = {
  name: "",
  role: "",
  isTenant: false,
  get mayChange() {
    return this.role === "write";
  },
  /** The token of a whole tenant also changes the sessions, streams and dead letters of that tenant. */
  get mayChangeOwn() {
    return this.mayChange || this.isTenant;
  },
  get mayManageUsers() {
    return this.role === "write" || this.role === "users";
  },
};

/**
 * The sign-in cookie counts only beside this key. Other ports of this host get the cookie too, but have a storage of their own.
 * @param {string} [given] The key of a new single sign-on.
 */
export function pageKey(given) {
  const random = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
  try {
    if (given || !localStorage.getItem(PAGE_KEY)) localStorage.setItem(PAGE_KEY, given ?? random());
    return localStorage.getItem(PAGE_KEY) ?? "";
  } catch {
    // Where the browser allows no storage, the sign-in lasts as long as the page.
    return (unstoredKey = given ?? unstoredKey ?? random());
  }
}

/** The nodes, as the last answer has listed them. */
export const known = { nodes: [] };

/** A node that is about to stop no longer hears from the others, and so lists them without their addresses. */
function rememberNodes(nodes) {
  const before = new Map(known.nodes.map((node) => [node.name, node.machine]));
  if (nodes.length) known.nodes = nodes.map((node) => ({ ...node, machine: node.machine ?? before.get(node.name) }));
}

/** A query without its empty values. It writes a space as %20, which no reader mistakes for a wildcard. */
export function queryText(query) {
  const pairs = Object.entries(query).filter(([, value]) => value != null && value !== "" && value !== false);
  return pairs.length ? `?${pairs.map((pair) => pair.map(encodeURIComponent).join("=")).join("&")}` : "";
}

/**
 * The name of a link, stream or work queue as a part of a path. A browser would resolve one of dots as a relative path.
 * @param {string} name
 */
export function inPath(name) {
  if (/^\.\.?$/.test(name)) throw new Error("A name cannot have only dots. Take another.");
  return encodeURIComponent(name);
}

export const address = (path, query = {}) => new URL(`../api/v1/${path}${queryText(query)}`, location.href);

/** The response, if it is a success. Otherwise it throws the node's reason, with the `status`. */
export async function respond(path, query, options) {
  let url = address(path, query);
  if (url.search.length > LONGEST_QUERY) {
    const headers = { "X-HTTP-Method-Override": options.method ?? "GET" };
    [url, options] = [address(path), { ...options, method: "POST", headers, body: url.search.slice(1) }];
  }
  const response = await fetch(url, { ...options, headers: { ...options.headers, [PAGE_KEY]: pageKey() } }).catch(() => {
    throw Object.assign(new Error("This node does not answer. Every other node has the same page."), { isDown: true });
  });
  if (response.ok) return response;
  if (response.status === 401 && operator.name) dispatchEvent(new Event("signed-out"));
  const { error, login_url: loginUrl } = await response.json().catch(() => ({}));
  const about = { status: response.status, loginUrl };
  // A balancer may pass the requests of this page to a node that lacks the route.
  if (error?.startsWith("there is no such path")) throw Object.assign(new Error(OLDER_NODE), about);
  throw Object.assign(new Error(error ?? `The node answers ${response.status} ${response.statusText}.`), about);
}

export async function read(path, query, signal, timeout = READ_TIMEOUT) {
  const signals = [AbortSignal.timeout(timeout), signal].filter(Boolean);
  const answer = await (await respond(path, query, { signal: AbortSignal.any(signals) })).json().catch((error) => {
    throw signals[0].aborted ? new Error(`The answer has not arrived within ${timeout / 1000} s. The line may be too slow for it.`) : error;
  });
  if (path === "nodes") rememberNodes(answer.nodes);
  return answer;
}

/** Like `read`, with `null` for what does not exist. */
export const find = (path, query, signal) =>
  read(path, query, signal).catch((error) => (error.status === 404 ? null : Promise.reject(error)));

/**
 * @param {string} method
 * @param {string} path
 * @param {{ query?: object, body?: object, headers?: object }} [request]
 */
export async function change(method, path, { query, body, headers } = {}) {
  const options = { method, headers, body: body && JSON.stringify(body), signal: AbortSignal.timeout(CHANGE_TIMEOUT) };
  return (await respond(path, query, options)).json();
}
