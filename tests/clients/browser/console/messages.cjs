// The console shows messages: those of a queue and of handshakes, and the values of the topic tree. The ACL decides who sees which.

const assert = require("node:assert/strict");
const fs = require("node:fs");

const { READER, api, connect, eventually, file, open, quartet, run, signedIn } = require("./stage.cjs");

let tab, guest, sender;
const asGuest = async (path) => (await api(path, { headers: { Authorization: `Bearer ${READER}` } })).text();

const steps = {
  async "a queue is paged, and a message is shown whole"() {
    fs.writeFileSync(file("rules"), "default allow\ndeny user console:guest receive secret/#\n");
    await quartet("acl load rules");
    const away = await connect("away");
    await away.subscribeAsync("+/orders", { qos: 2 });
    await away.endAsync();
    await eventually(async () => !(await asGuest("clients")).includes("away"));
    sender = await connect("<i>sender", 1, { username: "line-a" });
    await sender.publishAsync("open/orders", `<b>${"ä".repeat(600)} the end`, { qos: 2, retain: true });
    await sender.publishAsync("secret/orders", "recipe", { qos: 1, retain: true });
    for (let number = 0; number < 25; number++) await sender.publishAsync("open/orders", `order ${number}`, { qos: 1 });
    [tab, guest] = [await open(), await signedIn(READER, 1)];
    await tab.go("client", { id: "away" });
    await tab.sees("27 queued messages");
    await tab.row("open/orders", "<b>ää");
    await tab.row("secret/orders", "recipe");
    await tab.isUsable();
    await tab.press("Show position 0");
    await tab.sees("ä the end");
    await tab.confirm("Close");
    await tab.press("Next page");
    await tab.row("order 24");
    await guest.go("client", { id: "away" });
    await guest.row("hidden by the ACL");
    assert.doesNotMatch(await asGuest("sessions/away/queue?whole=true"), /secret|recipe/);
  },

  async "handshakes have topics and ages, below the explanation"() {
    const stuck = await connect("stuck", 1, { keepalive: 601 });
    await stuck.subscribeAsync("+/jobs", { qos: 2 });
    stuck.stream.unpipe();
    for (const qos of [1, 2]) await sender.publishAsync("secret/jobs", `<b>job ${qos}`, { qos });
    stuck.stream.write(Buffer.from("\x34\x19\0\x14$delayed/99/secret/a\0\x09\0", "latin1"));
    await tab.go("client", { id: "stuck" });
    await tab.row("secret/jobs", /PUBACK[\d.]+ m?s/);
    await tab.row("secret/a", /PUBREL[\d.]+ m?s/);
    await tab.sees(/Where is my message.*3 open handshakes.*Keep alive601 s/s);
    assert.deepEqual(
      JSON.parse(await asGuest("sessions/stuck/handshakes")).handshakes.map(({ topic, omitted }) => [topic, omitted]),
      Array(3).fill([null, "denied"]),
    );
    await tab.row("<b>job 1", "PUBACK");
    await tab.press("Show message 2");
    await tab.page.getByRole("dialog").filter({ hasText: /Age[\d.]+ m?s.*<b>job 2/ }).waitFor();
    await tab.confirm("Close");
    for (const path of ["handshakes", "in-flight?packet_id=1"]) assert.doesNotMatch(await asGuest(`sessions/stuck/${path}`), /secret|job/);
    await tab.go("clients");
    await tab.row("stuck", `127.0.0.1:${stuck.stream.localPort}`);
    await tab.go("receivers");
    await tab.row("stuck", "+/jobs");
  },

  async "short queues of a connected client and of a shared subscription are listed and opened"() {
    const worker = await connect("worker", 1, { properties: { sessionExpiryInterval: 3600, receiveMaximum: 1 } });
    await worker.subscribeAsync(["$share/all/+/tasks", "open/tasks"], { qos: 1 });
    worker.stream.unpipe();
    for (const topic of ["open", "open", "secret"]) await sender.publishAsync(`${topic}/tasks`, `${topic} task`, { qos: 1 });
    assert.match(await quartet("backlog show"), /^worker +session/m);
    await tab.go("lagging");
    await tab.follow("$share/all/+/tasks");
    await tab.row("secret/tasks", "secret task");
    await tab.isUsable();
    const seen = await asGuest("subscriptions/queue?filter=$share/all/%2B/tasks&whole=true");
    assert(seen.includes("open task") && !seen.includes("secret"), seen);
  },

  async "the tree expands, follows new values, collapses and is searched"() {
    await tab.go("topics");
    await tab.press("open/");
    await tab.row("order 24", "<b>ää", "UTC by <i>sender (line-a)");
    await sender.publishAsync("open/orders", "newer");
    await tab.row("newer", "<b>ää");
    await tab.isUsable();
    await tab.press("Show open/orders");
    await tab.sees("Set by<i>sender");
    await tab.confirm("Close");
    await tab.press("open/");
    await eventually(async () => !(await tab.names()).includes("orders"));
    for (const [search, found] of Object.entries({ "T/ORD": "secret/orders", "+/orders": "open/orders,secret/orders" })) {
      await tab.fill({ "Part of": search });
      await eventually(async () => String(await tab.names()) === found);
    }
    for (const query of ["", "prefix=secret/", "search=e"]) assert.doesNotMatch(await asGuest(`topics/tree?${query}`), /secret|recipe/);
    assert.match(await asGuest("topics/tree?search=orders"), /newer/);
    assert.match(await asGuest("topics/tree?search=a/%23/b"), /"error".*filter/);
  },

  async "the tree has counts and arrow keys, opens a long value, and keeps its place"() {
    await sender.publishAsync("deep/a/long", `${"x".repeat(2000)} the end`, { qos: 1 });
    await sender.publishAsync("deep/b", "1", { qos: 1, retain: true });
    await tab.go("topics");
    await tab.row(/^deep\/2/);
    await tab.button("deep/").focus();
    for (const next of ["a/", "long"]) {
      await tab.page.keyboard.press("ArrowRight");
      await tab.button(next).waitFor();
      await tab.page.keyboard.press("ArrowDown");
    }
    await tab.page.keyboard.press("Enter");
    await tab.sees("x the end");
    await tab.confirm("Close");
    await tab.follow("Settings");
    await tab.page.goBack();
    await tab.page.locator("button:focus", { hasText: "long" }).waitFor();
    await tab.page.keyboard.press("ArrowUp");
    await tab.page.goForward();
    await tab.button("long").waitFor({ state: "detached" });
    await tab.page.goBack();
    await tab.page.locator("button:focus", { hasText: "a/" }).waitFor();
    for (const path of ["last?topic=secret/orders", "counts"]) assert.doesNotMatch(await asGuest(`topics/${path}`), /base64|"secret"/);
  },

  async "the tree has every topic of a burst, with its last value"() {
    const numbers = Array.from({ length: 900 }, (_, number) => number);
    await Promise.all(numbers.map((number) => sender.publishAsync(`burst/${Math.floor(number / 3)}`, `${number % 3}`, { qos: 1 })));
    const { entries, is_partial } = JSON.parse(await asGuest("topics/tree?prefix=burst/&limit=300"));
    assert.deepEqual([entries.map(({ last }) => last.text), is_partial], [Array(300).fill("2"), false]);
  },

  async "the tree marks a last message that the cluster did not publish"() {
    await sender.subscribeAsync("keyed/#", { qos: 1 });
    for (const [topic, payload] of ["a1", "a1", "b1", "b2"])
      await sender.publishAsync(`$once/key/keyed/${topic}`, payload, { qos: 1 }).catch((error) => assert.equal(error.code, 0x83));
    await tab.go("topics", { search: "keyed" });
    await tab.row("keyed/a", "repeated, so not delivered");
    await tab.row("keyed/b", "refused, so not delivered");
    await tab.isUsable();
  },

  async "a delayed message is watched under its real topic"() {
    await tab.go("topics", { search: "delayed/99" });
    await tab.page.locator('a[href*="filter=secret%2Fa"]').first().waitFor();
  },

  async "a client's page says that retained messages are still to come"() {
    const narrow = await connect("narrow", 1, { properties: { receiveMaximum: 1 } });
    narrow.stream.unpipe();
    narrow.subscribe("+/orders", { qos: 1 });
    await tab.go("client", { id: "narrow" });
    await tab.sees("still to come for 1 subscription");
  },

  async "a retained will hides the older last value"() {
    const device = await connect("device", 1, { will: { topic: "device", payload: "offline", retain: true } });
    const entry = async () => JSON.parse(await asGuest("topics/tree?search=device")).entries[0];
    await device.publishAsync("device", "online", { qos: 1 });
    await eventually(async () => (await entry()).last.milliseconds_ago > 2000);
    device.stream.destroy();
    await eventually(async () => (await entry()).retained && (await entry()).last === null);
  },

  async "the ACL hides the payload of a retained message and who has set it, but not its topic"() {
    assert((await api("publish", { method: "POST", body: '{"topic":"by-http","payload":"1","retain":true}' })).ok);
    await guest.go("retained");
    await guest.row("by-http", "UTC", "by operator");
    await guest.row("secret/orders");
    assert.doesNotMatch(await guest.text(), /recipe/);
    for (const path of ["retained?values=true&filter=", "retained/message?topic="]) {
      assert.match(await asGuest(`${path}open/orders`), /set_at.*set_by/s);
      assert.doesNotMatch(await asGuest(`${path}secret/orders`), /set_at|set_by|recipe|cmVjaXBl/);
    }
  },

  async "a tree that the ACL leaves empty says so"() {
    fs.writeFileSync(file("strict"), "default allow\ndeny user console:guest receive #\ndeny user console:guest receive $SYS/#\n");
    await quartet("acl load strict --force");
    await guest.go("topics", { search: "orders" });
    await guest.page.locator(".empty", { hasText: "allow user console:guest receive #" }).waitFor();
  },

  async "a deletion of several pages has one plan, and says how far it came"() {
    for (let number = 0; number < 1000; number++) sender.publish(`lamps/${number}`, "on", { retain: true });
    await sender.publishAsync("lamps/last", "on", { qos: 1, retain: true });
    await tab.go("retained", { filter: "lamps/#" });
    const isLaterPage = (url) => url.searchParams.has("from") && !url.searchParams.has("dry_run");
    await tab.page.route(isLaterPage, (route) => route.fulfill({ status: 503, json: { error: "the node is busy" } }));
    await tab.press("Delete all that match");
    await tab.press("Delete");
    await tab.sees(/deletes 1\W?001 messages/);
    await tab.press("Accept and change");
    await tab.sees(/At least 1\W?000 of 1\W?001 retained messages are deleted/);
    await tab.page.unrouteAll();
    await tab.confirm("Delete");
    await tab.sees("Deleted 1 retained message.");
    await tab.confirm("Close");
  },

  async "the last result stays readable after an error"() {
    await tab.go("retained");
    await tab.page.route(/v1\/retained/, (route) => route.fulfill({ status: 503, json: { error: "the node is busy" } }));
    await tab.page.locator(".stale", { hasText: "by-http" }).waitFor();
    await tab.isUsable();
    await tab.page.unrouteAll();
  },

  async "a plot has no line across a pause"() {
    await tab.page.evaluate(`import("./views/plot.js").then(({ plot }) => {
      const region = document.querySelector("main").appendChild(plot());
      for (const second of [0, 1, 2, 3, 240, 241]) region.add({ topic: "t", payload: new Uint8Array([49]), at: second * 1000 });
    })`);
    await eventually(async () => (await tab.page.locator("polyline").count()) === 2);
  },

  async "a node without these routes and files is named as the cause"() {
    const missing = (route) => route.fulfill({ status: 404, json: { error: "there is no such path; see /openapi.json" } });
    await tab.page.route(/topics\/tree|v1\/alarms|link_fields/, missing);
    await tab.follow("Overview");
    await tab.sees(/tolerates.*Waiting messages/s);
    await tab.follow("Topics");
    await tab.sees(/older release.*Busiest branches/);
    await tab.follow("Links");
    await tab.sees("two releases");
  },
};

run(steps, { nodes: 1 });
