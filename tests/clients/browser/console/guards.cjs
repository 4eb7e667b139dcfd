// Sign-in, roles, foreign pages, and names that try to be more than text.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const mqtt = require("mqtt");

const { READER, api, connect, eventually, file, open, origin, quartet, run, token } = require("./stage.cjs");

const MARKUP = `"'><img src=x onerror=alert(1)><i>&amp;%41`;
const [ID, SHOWN_ID] = [`${MARKUP} +?#/\nforged\x1b[2J\u202e`, `${MARKUP} +?#/\\nforged\\u{1b}[2J\\u{202e}`];
// The broker refuses control characters in topics, but not these.
const [TOPIC, SHOWN_TOPIC] = [`t/${MARKUP}\u2028\u202e`, `t/${MARKUP}\\u{2028}\\u{202e}`];
const [PAYLOAD, USER] = [`<svg onload=alert(1)>${MARKUP}\0\x1b\r\n`, "<i>'user'"];
const asReader = { Authorization: `Bearer ${READER}` };
let tab, guest;

function socket(headers, options) {
  const usual = { protocolVersion: 5, clientId: "", reconnectPeriod: 0, wsOptions: { headers } };
  return mqtt.connectAsync(`${origin(1, "ws")}/api/v1/mqtt`, { ...usual, ...options }, false);
}

async function showsAsText(text) {
  await tab.sees(text);
  assert.equal(await tab.page.locator("main :is(img, i, svg, script)").count(), 0);
}

const steps = {
  async "sign-in over TLS, with the keyboard alone"() {
    guest = await open(origin(1, "https"));
    await guest.sees("Sign in");
    await guest.isUsable();
    const { keyboard } = guest.page;
    await keyboard.type("wrong\n");
    await guest.sees("does not know this token");
    await keyboard.press("Control+A");
    await keyboard.type(`${READER}\n`);
    await guest.sees("healthy");
    const [{ httpOnly, secure, sameSite, value }] = await guest.page.context().cookies();
    assert.deepEqual([httpOnly, secure, sameSite, value.includes(READER)], [true, true, "Strict", false]);
    await connect("kept");
    for (const text of ["Clients", "kept"]) {
      await eventually(() =>
        keyboard.press("Tab").then(() => guest.page.evaluate((text) => document.activeElement.textContent === text, text)),
      );
      await keyboard.press("Enter");
    }
    await guest.sees("open handshakes");
  },

  async "names stay text in every view, download and log line"() {
    tab = await open();
    assert(!tab.page.url().includes(token()));
    await tab.go("trace", { id: ID });
    await tab.sees("Tracing");
    const client = await connect(ID, 1, { username: USER, will: { topic: TOPIC, payload: "" } });
    await client.subscribeAsync(TOPIC, { qos: 1 });
    await client.publishAsync(TOPIC, PAYLOAD, {
      qos: 1,
      retain: true,
      properties: { contentType: MARKUP, userProperties: { [MARKUP]: MARKUP } },
    });
    await showsAsText(/PUBLISH.*<img/);
    assert.match(String(await tab.download(() => tab.press("Download"))), /^(\d{4}-[^\p{Cc}\p{Cf}\p{Zl}]+\n)+$/u);
    await tab.go("watch", { filter: TOPIC });
    await tab.press("Watch");
    await showsAsText(SHOWN_TOPIC);
    await tab.go("retained");
    await tab.press(`Show ${SHOWN_TOPIC}`);
    await showsAsText(`<svg onload=alert(1)>${MARKUP}\\u{0}\\u{1b}\\r`);
    assert.equal(String(await tab.download(() => tab.press("Download"))), PAYLOAD);
    await tab.go("receivers", { topic: TOPIC });
    await showsAsText(SHOWN_ID);
    await tab.go("clients", { search: "%41 +?#" });
    await showsAsText(USER);
    await tab.page.locator("tbody a").click();
    await showsAsText(SHOWN_TOPIC);
    await tab.isUsable();
    await Promise.all(["..", "-", "w".repeat(2000)].map((id) => connect(id)));
    await tab.go("clients");
    await tab.isUsable();
    for (const id of [ID, "..", "-"]) {
      await tab.go("client", { id });
      await tab.press("End the session");
      await tab.confirm("End the session");
      await showsAsText("has no session");
    }
    const log = fs.readFileSync(file("quartet-dev/node-1/log"), "utf8");
    assert.match(log, /\\nforged/);
    assert.doesNotMatch(log, new RegExp(`\nforged|\x1b|\u202e|${token()}|${READER}`));
    await assert.rejects(
      tab.page.evaluate(() => (document.body.innerHTML = "<i>")),
      /TrustedHTML/,
    );
    await eventually(() => tab.faults.pop());
  },

  async "a reader is offered no change, and can make none"() {
    for (const view of ["client", "retained", "access", "settings", "members", "watch"]) {
      await guest.go(view, { id: "kept" });
      const offered = await guest.page.locator("main :is(button, a[download])").allTextContents();
      assert.deepEqual(
        offered.filter((text) => !["Show", "Test", "Watch", "Stop"].includes(text)),
        [],
        view,
      );
    }
    const { paths } = await (await fetch(`${origin(1)}/openapi.json`)).json();
    for (const [route, methods] of Object.entries(paths)) {
      for (const method of Object.keys(methods).map((method) => method.toUpperCase())) {
        const path = route.slice("/api/v1/".length).replace(/\{.*?\}/g, "kept");
        assert.equal((await api(path, { method, headers: {} })).status, 401, route);
        const changes = path === "backup" || (method !== "GET" && path !== "sign-in");
        assert.equal((await api(path, { method, headers: asReader })).status === 403, changes, `${method} ${route}`);
      }
    }
    const overriding = { method: "POST", headers: { ...asReader, "X-HTTP-Method-Override": "DELETE" }, body: "client_id=kept" };
    assert.equal((await api("sessions/-", overriding)).status, 403);
    await quartet(`link add hook --filter hook --to ${origin(1)}/the-key`);
    for (const path of ["links", "links/hook"]) {
      assert.match(await (await api(path)).text(), /the-key/);
      assert.doesNotMatch(await (await api(path, { headers: asReader })).text(), /the-key/);
    }
    await assert.rejects(socket(asReader, { clientId: "kept" }), /Identifier not valid/);
    const client = await socket(asReader, {
      will: { topic: "left/will", payload: "x", retain: true },
      properties: { sessionExpiryInterval: 999 },
    });
    client.publish("left/0", "x", { retain: true });
    await assert.rejects(client.publishAsync("left/1", "x", { qos: 1, retain: true }), /Not authorized/);
    await assert.rejects(client.subscribeAsync("$share/workers/#"), /Shared Subscriptions not supported/);
    assert.equal((await client.subscribeAsync("a", { qos: 2 }))[0].qos, 0);
    client.stream.destroy();
    await eventually(async () => !(await quartet("client list --all --search console")).includes("guest"));
    assert.doesNotMatch(await quartet("retained list"), /left/);
  },

  async "the ACL applies to the page"() {
    await api("access", { method: "PUT", body: JSON.stringify({ text: "allow user console:guest receive t/#" }) });
    await tab.go("watch");
    await tab.press("Watch");
    await tab.sees("allow user console:dev receive #");
    await guest.press("Watch");
    await guest.row(SHOWN_TOPIC);
    await guest.sees("hides topics of this filter from you");
    await tab.go("topics");
    await tab.sees("hides topics from you: here you are the user console:dev");
  },

  async "names that look alike are told apart"() {
    const long = "n".repeat(300);
    await Promise.all(["twin", "twin ", "twin\u00a0", "twin\\u{20}", `twin${long}1`, `twin${long}2`].map((id) => connect(id)));
    await tab.go("clients", { search: "twin" });
    const names = await tab.names();
    assert.equal(new Set(names.map((name) => name.trim())).size, 6, String(names));
    assert(names.includes("twin\\u{20}") && names.includes("twin\\u{a0}"), String(names));
  },

  async "a page on another port cannot use the cookie"() {
    const server = http.createServer((_, response) => response.end("foreign")).listen(0, "127.0.0.1");
    await once(server, "listening");
    const foreign = await tab.page.context().newPage();
    await foreign.goto(`http://127.0.0.1:${server.address().port}`);
    const opened = await foreign.evaluate(
      async (api) => {
        const body = JSON.stringify({ topic: "foreign", payload: "x", retain: true });
        await fetch(`${api}/publish`, { method: "POST", body, mode: "no-cors", credentials: "include" }).catch(() => {});
        const socket = new WebSocket(`${api.replace("http", "ws")}/mqtt`, "mqtt");
        return new Promise((resolve) => (socket.onopen = socket.onerror = ({ type }) => resolve(type)));
      },
      `${origin(1)}/api/v1`,
    );
    assert.equal(opened, "error");
    assert.doesNotMatch(await quartet("retained list"), /foreign/);
  },

  async "a server on another port gets the cookie, and cannot use it either"() {
    let received;
    // The browser also asks for a favicon, which is outside the cookie's path.
    const server = http.createServer((request, response) => response.end((received ??= request.headers.cookie))).listen(0, "127.0.0.1");
    await once(server, "listening");
    const foreign = await tab.page.context().newPage();
    await foreign.goto(`http://127.0.0.1:${server.address().port}/api/v1/node`);
    assert.match(received, /quartet-sign-in=/);
    assert.equal(await foreign.evaluate(() => localStorage.length), 0);
    const headers = { Cookie: received, Origin: origin(1), "Sec-Fetch-Site": "same-origin" };
    assert.equal((await api("node", { headers })).status, 401);
    assert.equal((await api("node", { headers: { ...headers, "Quartet-Page-Key": "0".repeat(32) } })).status, 401);
    assert.equal((await api("backup?page_key=", { headers })).status, 401);
  },

  async "a sign-in ends with its token, or when one signs out"() {
    const client = await socket(asReader);
    fs.writeFileSync(file("quartet-dev/tokens"), `dev ${token()}\n`);
    await eventually(() => !client.connected);
    await guest.sees("Sign in");
    const [{ name, value }] = await tab.page.context().cookies();
    const key = await tab.page.evaluate(() => localStorage.getItem("Quartet-Page-Key"));
    const headers = { Cookie: `${name}=${value}`, Origin: origin(1), "Quartet-Page-Key": key };
    assert.equal((await api("node", { headers })).status, 200);
    assert.equal((await api("sign-in", { method: "POST", headers })).status, 401, "a cookie renews itself");
    await tab.press("Sign out");
    await tab.sees("Sign in");
    assert.equal((await api("node", { headers })).status, 401);
    assert.deepEqual(await tab.page.context().cookies(), []);
  },

  async "WebSockets are limited, and leave room for probes"() {
    const attempts = await Promise.allSettled(Array.from({ length: 70 }, () => socket({ Authorization: `Bearer ${token()}` })));
    assert.equal(attempts.filter(({ value }) => value).length, 16);
    assert.equal((await api("trace?client_id=a")).status, 429);
    assert.equal((await fetch(`${origin(1)}/readyz`)).status, 200);
  },
};

run(steps, { nodes: 1, users: [USER] });
