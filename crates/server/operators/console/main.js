// Signs in, and shows the view that the address names: #VIEW?QUERY.

import { change, operator, pageKey, queryText, read } from "./api.js";
import { h, nodes, update } from "./dom.js";
import { button, card, field, form, nodeIsDown, submit } from "./parts.js";

/** The views and their titles by group, the commonest first. */
const MENU = {
  Monitor: { overview: "Overview", clients: "Clients", lagging: "Lagging", trace: "Trace" },
  Messages: { topics: "Topics", watch: "Watch", retained: "Retained", receivers: "Receivers" },
  Data: { links: "Links", streams: "Streams", queues: "Queues", dead_letters: "Dead letters", erasure: "Erasure" },
  Access: { users: "Users", access: "ACL", tenants: "Tenants", bans: "Bans", tokens: "Tokens" },
  Cluster: { members: "Members", settings: "Settings", audit: "Audit trail" },
};
const VIEWS = Object.assign({}, ...Object.values(MENU));
/** What the token of a whole tenant can open. */
const TENANT_VIEWS = ["users", "clients", "streams", "dead_letters", "erasure"];

/** The pages of single things: their titles, and the views that list them. */
const PAGES = {
  client: ["Client", "clients"],
  tenant: ["Tenant", "tenants"],
  user: ["User", "users"],
  jobs: ["Jobs", "queues"],
  link: ["Link", "links"],
  shared: ["Shared subscription", "receivers"],
};

const ROLES = { read: " (reads only)", users: " (manages users)" };

const NO_COOKIE =
  "The token is right, but its cookie does not come back. Allow cookies for this host. " +
  "A proxy must pass the headers Cookie, Origin, Referer and Quartet-Page-Key, and all nodes behind it need the same tokens.";

const MIXED_FILES =
  "The files of this view did not load. During an upgrade a balancer may mix those of two releases: open one node directly, or try again.";

const [main, navigation, account] = ["main", "nav", "#account"].map((selector) => document.querySelector(selector));
let shown;

/** Ends the last view, and begins one with this title. Returns its signal. */
function begin(title) {
  shown?.abort();
  shown = new AbortController();
  document.title = `${title} · Quartet`;
  main.replaceChildren(h("h1", { tabindex: -1 }, title));
  return shown.signal;
}

async function showView() {
  const [asked, ...query] = location.hash.slice(1).split("?");
  const own = operator.isTenant ? TENANT_VIEWS : ["users"];
  const views = operator.role === "users" ? Object.fromEntries(own.map((name) => [name, VIEWS[name]])) : VIEWS;
  const listing = Object.hasOwn(PAGES, asked) ? PAGES[asked][1] : asked;
  const [view, current] = Object.hasOwn(views, listing) ? [asked, listing] : Array(2).fill(Object.keys(views)[0]);
  const entry = ([name, title]) => h("a", { href: `#${name}`, "aria-current": name === current && "page" }, title);
  const group = ([title, members]) => {
    const entries = Object.entries(members).filter(([name]) => name in views);
    return entries.length > 0 && h("div", { role: "group", "aria-label": title }, h("small", title), entries.map(entry));
  };
  update(navigation, Object.entries(MENU).map(group));
  const signal = begin(VIEWS[view] ?? PAGES[view][0]);
  const module = await import(`./views/${view}.js`).catch(() => null);
  const isUp = !module && (await read("sign-in").catch(() => null));
  if (signal.aborted) return;
  const missing = [h("p", { role: "alert" }, isUp ? MIXED_FILES : nodeIsDown()), button("Try again", () => location.reload())];
  main.append(...nodes(module?.default(Object.fromEntries(new URLSearchParams(query.join("?"))), signal) ?? missing));
}

async function enter({ name, role, whole_tenant: isTenant = false }) {
  Object.assign(operator, { name, role, isTenant });
  // With 502 the cookie is gone, but the other nodes have not learnt that.
  const failed = (error) => (error.status === 502 ? showSignIn(error) : Promise.reject(error));
  const signOut = () => change("DELETE", "sign-in").then(() => showSignIn(), failed);
  update(account, h("small", name, isTenant ? " (manages a tenant)" : ROLES[role]), form(signOut, h("button", "Sign out")));
  // Where the other nodes are must be known before this one fails.
  if (role !== "users") read("nodes").catch(() => null);
  await showView();
}

async function signIn({ token }) {
  const wrong = new Error("This node does not know this token.");
  if (!/^[!-~]+$/.test(token.trim())) throw wrong;
  const ifUnknown = (then) => (error) => (error.status === 401 ? then() : Promise.reject(error));
  // A proxy may use `Authorization` itself.
  await change("POST", "sign-in", { headers: { "Quartet-Token": token.trim() } }).catch(ifUnknown(() => Promise.reject(wrong)));
  await enter(await read("sign-in").catch(ifUnknown(() => Promise.reject(new Error(NO_COOKIE)))));
}

function showSignIn(error) {
  Object.assign(operator, { name: "", role: "", isTenant: false });
  [navigation, account].forEach((part) => update(part));
  begin("Sign in");
  // No token is asked for where it would travel without TLS.
  if (error?.status === 403) return main.append(h("p", { role: "alert" }, error.message));
  const token = field("Token", "token", { type: "password", required: true, autocomplete: "current-password" });
  const made = [h("code", "quartet token add NAME --role write"), " makes a token. "];
  const where = [made, "Others are in the file that ", h("code", "http.api.tokens"), " names. For ", h("code", "quartet dev"), " that is "];
  const fault = error && error.status !== 401 && h("p", { role: "alert" }, error.message);
  main.append(card(null, fault, form(signIn, token, submit("Sign in")), h("p.faint", where, h("code", "quartet-dev/tokens"), ".")));
  token.focus();
  offerSingleSignOn(error, shown.signal);
}

/** A node that has a provider names the start of a login in each 401. */
async function offerSingleSignOn(error, signal) {
  const { loginUrl } = error?.status === 401 ? error : await read("sign-in").catch((refusal) => refusal);
  if (!loginUrl || signal.aborted) return;
  const view = location.hash.match(/^#([a-z]+(\?[!-~]{0,900})?)$/)?.[1];
  const signOn = button("Sign in with single sign-on", () => location.assign(loginUrl + queryText({ view })));
  main.firstChild.after(card(null, h("p", signOn)));
  signOn.focus();
}

function start() {
  // A single sign-on returns with the key for its cookie, and then the view.
  const [, key, view] = location.hash.match(/^#key=(\w+)&(.*)/) ?? [];
  if (key) {
    pageKey(key);
    history.replaceState(null, "", `#${view}`);
  }
  // `quartet dev` prints an address with a token. Browsers do not send this part to servers.
  const token = location.hash.match(/^#token=(.+)/)?.[1];
  if (token) history.replaceState(null, "", "#overview");
  else if (operator.name) return showView().then(() => main.firstChild.focus());
  (token ? signIn({ token }) : read("sign-in").then(enter)).catch(showSignIn);
}

document.querySelector("#skip").onclick = () => main.focus();
addEventListener("signed-out", () => showSignIn());
addEventListener("hashchange", start);
start();
