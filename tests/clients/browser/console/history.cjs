// Streams, the past in Watch, work queues and delayed messages in the console.

const assert = require("node:assert/strict");

const { connect, open, quartet, run } = require("./stage.cjs");

let tab, device;

run({
  async "a stream is added and changed"() {
    [tab, device] = [await open(), await connect("press-7")];
    await tab.go("streams");
    await tab.press("Add a stream");
    await tab.fill({ Name: "plant", "Topic filters": "plant/#\nhall/+", Keep: "soon" });
    await tab.button("Add", tab.page.getByRole("dialog")).click();
    await tab.sees("or forever");
    await tab.fill({ Keep: "2d" });
    await tab.isUsable();
    await tab.confirm("Add");
    const readings = Array.from({ length: 3000 }, (_, at) => JSON.stringify({ unit: "C", heat: at === 1234 ? 900 : at % 50, motor: { rpm: -at } }));
    await Promise.all(readings.map((reading, at) => device.publishAsync(`plant/press-${at % 2}`, reading)));
    await tab.sees("1 to 3,000");
    await tab.press("Change");
    await tab.fill({ Maximum: "1GiB" });
    await tab.confirm("Change");
    await tab.sees("2 d, 1 GiB at most");
    await tab.isUsable();
  },

  async "Watch goes back in time, plots with its peaks, and goes on live"() {
    await tab.follow("Watch its last hour");
    await tab.sees("3,000 messages");
    await tab.sees("highest: 900");
    assert.equal(await tab.page.locator("svg.chart polyline").count(), 2);
    await tab.isUsable();
    await tab.fill({ "Topic filter": "plant/press-1", Since: "last:2", "Field to plot": "motor.rpm" });
    await tab.press("Watch");
    await tab.sees("lowest: -2999");
    await device.publishAsync("plant/press-1", '{"motor":{"rpm":5}}');
    await tab.sees("3 messages");
    const other = await open();
    await other.follow("Streams");
    await other.follow("Its readers");
    await other.row("console-", "$stream/");
    assert.equal((await other.names()).length, 1);
    await other.page.close();
    await tab.fill({ Since: "yesterday" });
    await tab.press("Watch");
    await tab.sees("the start is not valid");
  },

  async "Watch names the metrics of Sparkplug by an earlier birth, and plots the chosen one"() {
    await quartet("settings set sparkplug_aware=true");
    const bytes = (text) => Buffer.from(text, "latin1");
    const birth = require("node:zlib").gzipSync(bytes("\x12\x0a\x0a\x04heat\x10\x01\x20\x01\x12\x09\x0a\x03<b>\x10\x02\x20\x01"));
    const compressed = Buffer.concat([bytes("\x22\x12SPBV1.0_COMPRESSED\x2a"), Buffer.of(birth.length), birth]);
    await device.publishAsync("spBv1.0/g/DBIRTH/n/press", compressed, { qos: 1 });
    const data = (heat) => device.publishAsync("spBv1.0/g/DDATA/n/press", Buffer.of(18, 4, 16, 1, 80, heat, 18, 5, 16, 2, 80, 254, 1));
    await tab.fill({ "Topic filter": "spBv1.0/g/DDATA/#", Stream: "", Since: "", "Field to plot": "" });
    await tab.press("Watch");
    await tab.sees("Watching");
    await Promise.all([70, 71].map(data));
    await tab.sees("heat = 71, <b> = -2");
    await tab.sees("highest: 71");
    await tab.page.getByLabel("Metric to plot").selectOption("<b>");
    await Promise.all([72, 73].map(data));
    await tab.sees("highest: -2");
    await tab.sees("4 messages");
    await tab.isUsable();
  },

  async "a budget that evicts from a queue shows its plan, and asks"() {
    const away = await connect("away");
    await away.subscribeAsync("old", { qos: 1 });
    await away.endAsync();
    await quartet("backlog limit --session away --when-full drop-oldest");
    await device.publishAsync("old", "x".repeat(20000), { qos: 1 });
    await tab.go("settings");
    await tab.press("Change backlog_budget");
    await tab.fill({ "New value": "10KiB" });
    await tab.button("Change for the cluster", tab.page.getByRole("dialog")).click();
    await tab.sees("leaves no room in the budget");
    await tab.isUsable();
    await tab.confirm("Back");
    await tab.sees("Nothing is changed");
    assert(await tab.confirm("Change for the cluster"));
    await tab.row("backlog_budget", "10 KiB");
    await quartet("settings set backlog_budget=default");
  },

  async "a queue shows its workers, and the console takes no job"() {
    await tab.go("queues");
    await tab.press("Add a work queue");
    await tab.fill({ Name: "jobs", "Topic filter": "jobs/#", Key: "topic.2", "Topic of dead letters": "failed" });
    await tab.confirm("Add");
    await tab.sees("5; the first retry comes after 1 s");
    await device.publishAsync("jobs/a", "a job", { qos: 1 });
    await tab.go("watch", { filter: "$queue/jobs", qos: 1 });
    await tab.press("Watch");
    await tab.sees("does not join");
    await (await connect("<b>worker</b>")).subscribeAsync("$queue/jobs", { qos: 1 });
    await tab.go("queues");
    await tab.row("<b>worker</b>");
  },

  async "failed jobs are repeated and deleted"() {
    await quartet("queue add hard --filter hard --attempts 1");
    const worker = await connect("small", 1, { properties: { maximumPacketSize: 100 } });
    await worker.subscribeAsync("$queue/hard", { qos: 1 });
    await device.publishAsync("hard", "<b>too large</b>".padEnd(120, "."), { qos: 1 });
    await tab.go("jobs", { queue: "hard" });
    await tab.row("failed-1", "not-sent", "<b>too large</b>");
    await tab.isUsable();
    await tab.press("Repeat each failed job");
    await tab.confirm("Repeat");
    await tab.press("Delete failed-2");
    await tab.confirm("Delete");
    await tab.sees("no failed one is kept");
    await quartet("queue remove hard");
    await tab.go("queues");
  },

  async "a job in doubt is listed and repeated"() {
    await quartet("queue add unsure --filter unsure");
    const crashing = await connect("crashing");
    const released = new Promise((resolve) => (crashing.handleMessage = resolve));
    await crashing.subscribeAsync("$queue/unsure", { qos: 2 });
    await device.publishAsync("unsure", "<b>forgotten</b>", { qos: 2 });
    await released;
    const restarted = await connect("crashing");
    const repeated = new Promise((resolve) => restarted.once("message", (_, payload) => resolve(payload.toString())));
    await tab.go("jobs", { queue: "unsure", in_doubt: true });
    await tab.row("doubt-1", "crashing", "<b>forgotten</b>");
    await tab.isUsable();
    await tab.press("Repeat doubt-1");
    await tab.confirm("Repeat");
    assert.equal(await repeated, "<b>forgotten</b>");
    await tab.sees("No job is in doubt");
    await quartet("queue remove unsure --force");
    await tab.go("queues");
  },

  async "a delayed message is cancelled, and all is removed"() {
    await device.publishAsync("$delayed/600:off/lamps/7", "off", { qos: 1 });
    await tab.row("lamps/7", "off");
    await tab.isUsable();
    await tab.press("Cancel message " + JSON.parse(await quartet("delayed list --json")).messages[0].number);
    await tab.confirm("Cancel the message");
    await tab.sees("No message waits");
    for (const view of ["queues", "streams"]) {
      await tab.go(view);
      await tab.press("Remove");
      await tab.confirm("Remove");
      await tab.sees("There are no");
    }
  },
});
