// An operator and a tenant look at devices, change their sessions, and erase messages.

const assert = require("node:assert/strict");

const { api, connect, eventually, open, quartet, run, signedIn } = require("./stage.cjs");

let tab, sender;

const sessionOf = async (id) => (await api(`sessions/${encodeURIComponent(id)}`)).json();

/** Leaves an offline session that subscribes to `do`. */
async function leave(id, storedId, options) {
  const client = await connect(id, 1, options);
  await client.subscribeAsync("do", { qos: 1 });
  await client.endAsync();
  await eventually(async () => !(await sessionOf(storedId)).connection);
}

const steps = {
  async "lists by time offline and by rate"() {
    await leave("press-7", "press-7");
    await connect("a-quiet");
    sender = await connect("z-flood");
    tab = await open();
    await tab.go("clients");
    await tab.fill({ "Offline for": "1s" });
    await eventually(async () => String(await tab.names()) === "press-7");
    await tab.row("press-7", "normal", "127.0.0.1");
    await tab.isUsable();
    const flood = setInterval(() => sender.publish("noise", "x"), 5);
    await tab.choose("Sort by", "in");
    await eventually(async () => String(await tab.names()) === "z-flood,a-quiet");
    clearInterval(flood);
    await tab.isUsable();
  },

  async "a rate"() {
    await tab.follow("z-flood");
    await tab.sees("From the client");
    await tab.press("Limit its rate");
    await tab.fill({ "Messages a second": "500" });
    await tab.confirm("Limit");
    await tab.sees("500 messages a second");
  },

  async "withdrawals and subscriptions"() {
    for (const payload of ["first", "wrong", "third"]) await sender.publishAsync("do", payload, { qos: 1 });
    await tab.go("client", { id: "press-7" });
    await tab.sees("it sent DISCONNECT");
    await tab.isUsable();
    await tab.page.locator("tr", { hasText: "wrong" }).getByRole("button", { name: /^Withdraw/ }).click();
    assert(await tab.confirm("Withdraw"), "a loss is accepted first");
    await tab.sees("2 queued messages");
    assert(!(await tab.text()).includes("wrong"));
    await tab.press("Withdraw all");
    await tab.confirm("Withdraw");
    await tab.sees("Withdrew 2 messages");
    await tab.confirm("Close");
    await tab.press("Add a subscription");
    await tab.fill({ "Topic filter": "firmware/#" });
    await tab.confirm("Subscribe");
    await tab.row("firmware/#");
    await tab.press("Remove do");
    await tab.confirm("Unsubscribe");
    assert.deepEqual((await sessionOf("press-7")).subscriptions.map(({ filter }) => filter), ["firmware/#"]);
  },

  async "waiting jobs"() {
    await quartet("queue add work --filter jobs");
    for (const payload of ["one", "two"]) await sender.publishAsync("jobs", payload, { qos: 1 });
    await tab.go("jobs", { queue: "work" });
    await tab.row("one");
    await tab.row("two");
  },

  async "a tenant withdraws and purges by its own names"() {
    await quartet("tenant add acme");
    await quartet("stream add acme:log --filter acme/# --keep 1d");
    const login = { username: "ann", password: (await quartet("user add ann --tenant acme")).trim() };
    await leave("own", "acme/own", login);
    const client = await connect("own-sender", 1, login);
    for (const topic of ["do", "other"]) await client.publishAsync(topic, "of acme", { qos: 1 });
    const own = await signedIn((await quartet("token add portal --role users --tenant acme")).trim(), 1);
    await own.follow("Clients");
    await eventually(async () => String(await own.names()) === "own,own-sender");
    await own.follow("own");
    await own.row("do", "of acme");
    await own.isUsable();
    await own.press("Withdraw all");
    await own.confirm("Withdraw");
    await own.confirm("Close");
    await own.follow("Streams");
    await own.press("Purge");
    await own.fill({ "Topic filter": "nothing" });
    await own.button("Purge", own.page.getByRole("dialog")).click();
    await own.sees("No message matches");
    await own.fill({ "Topic filter": "do" });
    await own.confirm("Purge");
    await own.sees("Deleted 1 message");
    await own.follow("erase them from their disks");
    await own.sees("Every node has finished");
    await own.isUsable();
    assert.equal(await own.page.locator("main [role=alert]:not(:empty)").count(), 0);
    assert.equal((await (await api("streams/acme:log")).json()).messages, 1);
  },

  async "the removal of a tenant leads to its erasure"() {
    await tab.go("tenant", { name: "acme" });
    await tab.press("Remove");
    await tab.confirm("Remove");
    await tab.follow("erase them from their disks");
    await tab.sees("Every node has finished");
  },
};

run(steps, { nodes: 1 });
