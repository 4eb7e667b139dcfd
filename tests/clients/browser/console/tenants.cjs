// Tenants in the console, and their users, tokens, streams, queues and Sparkplug.

const assert = require("node:assert/strict");
const { once } = require("node:events");

const { READER, api, connect, open, quartet, run, signedIn } = require("./stage.cjs");

const LOGIN = { username: "ann", password: "correct horse" };
let tab, client;

const get = async (path) => (await api(path)).json();

/** Opens a dialog, fills it in, and confirms it. */
async function act(button, values = {}, verb = button, on = tab) {
  await on.press(button);
  await on.fill(values);
  await on.confirm(verb);
}

run({
  async "a tenant is added with its warnings, and found among many"() {
    await quartet("stream add heat --filter +/heat --keep 1d");
    tab = await open();
    await tab.go("tenants");
    await tab.sees("has no tenants");
    await tab.press("Add a tenant");
    await tab.fill({ Name: "acme", Connections: "1", "Stored bytes": "10MiB", Note: "<b>Gold</b>" });
    await tab.button("Add", tab.page.getByRole("dialog")).click();
    await tab.sees("the stream heat gets messages of all tenants");
    await tab.isUsable();
    assert.deepEqual((await get("tenants")).tenants, []);
    await tab.button("Accept and change").click();
    await tab.row("acme", "<b>Gold</b>", "enabled", "0 of 1", "0 B of 10 MiB");
    await tab.isUsable();
    await quartet("stream remove heat");
    for (let nth = 10; nth < 60; nth++) assert((await api("tenants", { method: "POST", body: `{"name":"t${nth}"}` })).ok);
    await tab.press("Next page");
    await tab.row("t59");
    await tab.fill({ "Part of a name": "gold" });
    await tab.row("acme");
    assert.deepEqual(await tab.names(), ["acme<b>Gold</b>"]);
  },

  async "a user that is added from its page belongs to it"() {
    await tab.follow("acme");
    await tab.follow("0 users");
    await act("Add a user", { Name: "ann", Password: LOGIN.password }, "Add");
    await tab.row("ann", "acme");
    client = await connect("plc", 2, LOGIN);
    await tab.follow("acme");
    await tab.sees("1 of 1");
    await tab.isUsable();
  },

  async "a change keeps what another operator has changed meanwhile"() {
    await tab.press("Change");
    await api("tenants/acme", { method: "PATCH", body: '{"stored_bytes":"1MiB"}' });
    await tab.fill({ Connections: "", Sessions: "5" });
    await tab.isUsable();
    await tab.confirm("Change");
    const { connections, sessions, stored_bytes: stored } = await get("tenants/acme");
    assert.deepEqual([connections.quota, sessions.quota, stored.quota], [null, 5, 2 ** 20]);
  },

  async "its token cannot choose a tenant, and an operator can"() {
    await tab.go("tokens");
    await tab.press("Make a token");
    await tab.fill({ Operator: "portal", "Only the users of this tenant": "acme" });
    await tab.choose("Role", "users");
    await tab.confirm("Make");
    const portal = await signedIn(await tab.page.locator(".secret").innerText(), 3);
    await tab.row("portal", "acme");
    await portal.press("Add a user");
    assert.equal(await portal.page.locator("[name=tenant]").count(), 0);
    await portal.fill({ Name: "bob", Password: LOGIN.password });
    await portal.confirm("Add");
    await portal.row("bob", "acme");
    await (await connect("phone", 1, { ...LOGIN, username: "bob" })).endAsync();
    await tab.go("user", { name: "bob" });
    await tab.press("Change");
    await tab.fill({ Tenant: "t10" });
    await tab.page.getByLabel("Delete its sessions").check();
    await tab.confirm("Change");
    assert.equal((await get("users/bob")).tenant, "t10");
  },

  async "its streams and queues have its name"() {
    await tab.go("queues");
    await act("Add a work queue", { Name: "acme:jobs", "Topic filter": "acme/jobs/#" }, "Add");
    await tab.sees("those of its tenant to $queue/jobs");
    await act("Remove");
    await tab.go("streams");
    await act("Add a stream", { Name: "acme:orders", "Topic filters": "acme/orders/#", Keep: "7d" }, "Add");
    await client.publishAsync("orders/1", "ten bolts", { qos: 1 });
    await tab.follow("Watch its last hour");
    await tab.row("acme/orders/1", "ten bolts");
  },

  async "Watch names each tenant's metrics by its own certificate"() {
    await quartet("settings set sparkplug_aware=true");
    await quartet("settings set open_tenants=true --force");
    const service = await connect("service");
    const send = (first, kind, payload) => service.publishAsync(`${first}/spBv1.0/g/${kind}/n`, payload, { qos: 1 });
    const birth = (first) => send(first, "NBIRTH", `\x12\x09\x0a\x01${first[0]}\x10\x01\x20\x01\x50\x01`);
    await Promise.all(["acme", "t10"].map(birth));
    await tab.go("watch", { filter: "+/spBv1.0/#" });
    await tab.press("Watch");
    await tab.sees("Watching");
    await birth("x");
    for (const first of ["acme", "t10"]) {
      await send(first, "NDATA", "\x12\x04\x10\x01\x50\x07");
      await tab.row(`${first}/spBv1.0`, `${first[0]} = 7`);
    }
    assert.doesNotMatch(await tab.text(), /x = 1|certificates/);
    await quartet("settings set open_tenants=false");
  },

  async "a reader sees no button that changes something"() {
    const reader = await signedIn(READER, 2);
    for (const view of ["tenants", "tenant"]) {
      await reader.go(view, { name: "acme", search: "acme" });
      await reader.sees("Gold");
      assert.deepEqual(await reader.page.locator("main button").allTextContents(), []);
    }
  },

  async "disabling closes its clients, and removing says first what it deletes"() {
    await tab.go("tenant", { name: "acme" });
    await Promise.all([once(client, "close"), act("Disable")]);
    await act("Enable");
    await connect("plc", 3, LOGIN);
    await tab.press("Remove");
    await tab.sees("This deletes 1 user, 1 token, 1 session, 1 stream, 1 stored message, 1 retained message.");
    await tab.confirm("Remove");
    await tab.sees("has no such tenant");
  },
});
