// What a newcomer asks: which topics are there, where is my message, how do I add a link, and what if the node dies?

const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");

const { READER, api, connect, eventually, file, open, origin, printed, quartet, run, token } = require("./stage.cjs");

let tab;
const topics = async (query, headers) => (await api(`topics?${query}`, headers && { headers })).json();

run({
  async "topics of all nodes are found without being asked"() {
    const clients = [await connect("one", 1), await connect("two", 2), await connect("three", 3)];
    for (const [qos, client] of clients.entries())
      for (let number = 0; number < 10; number++) await client.publishAsync("plant/press-7/state", `<b>${qos}.${number}`, { qos });
    await clients[0].publishAsync("plant/press-8/state", "off", { qos: 1 });
    await clients[0].publishAsync("/odd", Buffer.from([0xff]), { qos: 1 });
    tab = await open();
    await tab.follow("Topics");
    await tab.row("plant/press-7/state", "<b>2.9");
    await tab.isUsable();
    await tab.press("plant/");
    await tab.press("press-8/");
    await tab.row("state", "off");
    await tab.press("(empty)/");
    await tab.row("odd", "1 B");
    const [busy, quiet] = (await topics("prefix=plant/")).branches.map((branch) => branch.messages_per_second);
    assert(busy / quiet > 25 && busy / quiet < 31, `${busy} and ${quiet}`);
  },

  async "the ACL hides values as it does in Watch"() {
    fs.writeFileSync(file("rules"), "default allow\ndeny user console:guest receive plant/#\ndeny client one publish shut\n");
    await quartet("acl load rules");
    const value = async (headers) => (await topics("prefix=plant/press-8/", headers)).branches[0].last.text;
    await eventually(async () => (await value({ Authorization: `Bearer ${READER}` })) === null);
    assert.equal(await value(), "off");
  },

  async "the page of a client says why, also without a session"() {
    await assert.rejects(connect("<i>press", 2, { username: "line-a", password: "wrong" }));
    await tab.go("client", { id: "<i>press" });
    await tab.sees(/"<i>press" is not connected.*CONNECT .* was refused .* at node-2/);
    await (await connect("spaced", 3)).subscribeAsync("orders/7 ", { qos: 1 });
    await tab.go("client", { id: "spaced" });
    await tab.fill({ "A topic": "orders/7" });
    await tab.sees("would match, but for a space");
    await tab.isUsable();
  },

  async "a link is tested and added, and the overview shows when it fails"() {
    const target = http.createServer((_, response) => response.writeHead(503).end()).listen(0, "127.0.0.1");
    await once(target, "listening");
    const values = { Name: "hook", Target: `http://127.0.0.1:${target.address().port}/in`, "Topic filters": "orders/#" };
    await tab.follow("Links");
    await tab.press("Add a link");
    await tab.fill({ ...values, "Test message: topic": "orders/7", "Test message: payload": "17" });
    await tab.press("Test");
    await tab.sees("needs a URL such as postgresql://");
    await tab.choose("Kind", "http");
    await tab.page.getByText("Delivery").click();
    await tab.fill({ "Wait for a flaky target": "5" });
    await tab.press("Test");
    await tab.sees('"Wait for a flaky target" is a time');
    await tab.fill({ "Messages in a batch": "7", "Wait for a flaky target": "", "Topic filters": "orders/7 " });
    await tab.press("Add");
    await tab.sees("A filter begins or ends with a space");
    await tab.fill({ "Topic filters": "orders/#" });
    await tab.press("Test");
    await tab.sees(/The target works.*would become/);
    await tab.isUsable();
    assert.deepEqual((await (await api("links")).json()).links, []);
    // The first answer is lost after the link is stored.
    await tab.page.route(/links\/hook(\?|$)/, async (route) => {
      if (route.request().method() !== "PUT") return route.continue();
      await route.fetch();
      await route.fulfill({ status: 504, json: { error: "the proxy gave up" } });
    });
    await tab.press("Add");
    await tab.sees("the proxy gave up");
    await tab.page.unrouteAll();
    await tab.confirm("Add");
    await tab.sees("orders/# goes to");
    await tab.press("Add a link");
    await tab.choose("Kind", "http");
    await tab.fill(values);
    await tab.press("Add");
    await tab.sees("There is a link with this name");
    await tab.confirm("Cancel");
    assert.equal((await (await api("links/hook")).json()).definition.batch, 7);
    await (await connect("sender")).publishAsync("orders/7", "17", { qos: 1 });
    await tab.follow("Overview");
    await tab.row("hook", "503");
    await tab.row("node-2", /MiB of .*iB/);
    await tab.row("Link hook");
    await tab.isUsable();
    await tab.follow("hook");
    await tab.press("Skip");
    await tab.confirm("Skip");
    await tab.sees(/Filtered out0.*1 dead letter/s);
    await tab.row("orders/7", "17", "skipped");
    await tab.isUsable();
    await tab.press("Retry all");
    await tab.confirm("Retry");
    await tab.sees(/0 dead letters.*Queued 1 message again/s);
    await tab.confirm("Close");
    await quartet("link remove hook --force");
  },

  async "the form has every key, and editing changes only what was edited"() {
    const { components } = await (await fetch(`${origin(1)}/openapi.json`)).json();
    const sections = await tab.page.evaluate('import("./views/link_fields.js").then((module) => module.SECTIONS)');
    const keys = Object.values(sections).flatMap((fields) => fields.map(([key]) => key));
    assert.deepEqual([...keys, "retired_filters"].sort(), Object.keys(components.schemas.LinkDefinition.properties).sort());
    const target = net.createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
    await once(target, "listening");
    const [at, filters, password_secret] = [`app@127.0.0.1:${target.address().port}`, ["a/#", "b "], "word"];
    const put = async (definition) => assert((await api("links/edited", { method: "PUT", body: JSON.stringify(definition) })).ok);
    const stored = async () => (await (await api("links/edited")).json()).definition;
    for (const definition of [
      { to: `postgresql://${at}/db`, filters, password_secret, columns: ["sum=.a +\n.b"] },
      { to: `kafka://${at}`, filters, password_secret, kafka_tombstones: true, kafka_compression: "lz4" },
      { to: `http://${at}/in?key=1`, filters, password_secret, header_secrets: ["X-Key=key"], batch: 3 },
      { to: `mqtt://${at}`, remote_filters: ["c"], password_secret, maximum_qos: 1 },
      { from: `kafka://${at}`, topic: "in", password_secret },
      { to: "local://", filters, topic: "out", no_retain: true },
    ]) {
      await put(definition);
      const before = await stored();
      await tab.go("links");
      await tab.press("Edit");
      await tab.page.getByText("Filter and transform").click();
      await tab.fill({ "Only if": ".hot" });
      await tab.confirm("Save");
      assert.deepEqual(await stored(), { ...before, where: ".hot" });
      if (!definition.no_retain) assert((await api("links/edited?force=true", { method: "DELETE" })).ok);
    }
    await tab.go("links");
    await tab.press("Edit");
    await tab.fill({ "Only if": "" });
    await tab.page.getByLabel("Clear the RETAIN flag").uncheck();
    const seen = await stored();
    await put({ ...seen, batch: 5 });
    await tab.press("Save");
    await tab.sees("This link has been changed");
    await put(seen);
    assert(await tab.confirm("Save"), "the plan names the options that the form drops");
    assert.deepEqual(await stored(), { to: "local://", filters, topic: "out" });
    await quartet("link remove edited --force");
  },

  async "the chart has the past when the page opens"() {
    await eventually(async () => (await (await api("rates")).json()).samples.length >= 2);
    await tab.go("overview");
    const points = await tab.page.locator("polyline.received").getAttribute("points");
    assert(points.split(" ").length >= 2 && points.startsWith("0,"), points);
  },

  async "the page says that its node is gone, and the printed address goes on"() {
    const balanced = await open(printed());
    await tab.sees("healthy");
    process.kill(Number(fs.readFileSync(file("quartet-dev/node-1/pid"))), "SIGKILL");
    await tab.sees("This node does not answer");
    assert.doesNotMatch(await tab.text(), /healthy/);
    await tab.isUsable();
    await tab.follow("node-2");
    // Each origin has a sign-in of its own.
    await tab.fill({ Token: token() });
    await tab.press("Sign in");
    await tab.sees("degraded: node-1 does not answer");
    assert(tab.page.url().startsWith(origin(2)));
    await balanced.sees("degraded: node-1 does not answer");
  },
});
