// A full queue, and a publisher that waits for it. Both have names that look like markup.

const assert = require("node:assert/strict");

const { connect, eventually, open, quartet, run } = require("./stage.cjs");

const [ARCHIVE, PRESS] = ["<b>archive</b>", "<img/src=press>"];
let tab, held;

const hasNoMarkup = async () => assert.equal(await tab.page.locator("main b, main img").count(), 0);

const steps = {
  async "who waits for whom?"() {
    const archive = await connect(ARCHIVE);
    await archive.subscribeAsync("orders/#", { qos: 1 });
    await archive.endAsync();
    await eventually(async () => !(await quartet("client list")).includes(ARCHIVE));
    await quartet(`backlog limit --session ${ARCHIVE} --messages 1 --when-full keep`);
    tab = await open();
    const press = await connect(PRESS);
    await press.publishAsync("orders/1", "fits", { qos: 1 });
    held = Promise.all([2, 3].map((number) => press.publishAsync(`orders/${number}`, "waits", { qos: 1 })));
    await tab.follow("Lagging");
    await tab.row(ARCHIVE, PRESS);
    await hasNoMarkup();
    await tab.isUsable();
  },

  async "the pages of both clients"() {
    await tab.go("client", { id: PRESS });
    await tab.sees("2 messages for");
    await tab.sees("It is held up as a publisher");
    await hasNoMarkup();
    await tab.go("client", { id: ARCHIVE });
    await tab.row(ARCHIVE, PRESS);
    await tab.sees("It keeps publishers waiting");
    await hasNoMarkup();
  },

  async "the console's own message is refused"() {
    await tab.follow("Watch");
    await tab.fill({ Topic$: "orders/4", Payload: "by hand" });
    await tab.choose("QoS", "1");
    await tab.press("Publish");
    await tab.sees("a limit is reached");
    await quartet(`session delete --force ${ARCHIVE}`);
    await held;
  },
};

run(steps, { nodes: 1 });
