// A node with many sessions: 20,000, or a million with QUARTET_LONG. Times are printed, and do not decide.
// With a directory as the third argument, it saves a screenshot of each view there.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");

const { api, connect, eventually, open, port, quartet, run } = require("./stage.cjs");

const COUNT = process.env.QUARTET_LONG ? 1_000_000 : 20_000;
const id = (number) => `meter-${String(number).padStart(7, "0")}`;
let tab;

/** Leaves a session of MQTT 3.1.1 that subscribes to its own id. */
async function leaveSession(name) {
  const socket = net.connect(port + 1, "127.0.0.1");
  socket.write(`\x10\x19\0\x04MQTT\x04\0\0\0\0\x0d${name}\x82\x12\0\x01\0\x0d${name}\x01`, "latin1");
  while (socket.bytesRead < 9) await once(socket, "data");
  socket.resetAndDestroy();
}

/** Asks for all pages, and prints the median time of five such rounds. */
async function timed(path, list = "sessions") {
  const times = [];
  let items;
  while (times.length < 5) {
    const began = performance.now();
    items = [];
    for (let page = { next: "" }; page.next != null; items.push(...page[list])) {
      page = await (await api(`${path}&from=${encodeURIComponent(page.next)}`)).json();
    }
    times.push(performance.now() - began);
  }
  report(path, times);
  return items;
}

const report = (what, times) => console.log(`      ${what}: ${Math.round(times.sort((one, other) => one - other)[2])} ms`);

async function screenshot(name) {
  if (process.argv[4]) await tab.page.screenshot({ path: `${process.argv[4]}/${name}.png` });
}

const steps = {
  async [`${COUNT} sessions`]() {
    await quartet("settings set maximum_sessions=2000000 maximum_queued_messages=120 when_queue_full=drop-newest");
    let next = 0;
    const worker = async () => {
      while (next < COUNT) await leaveSession(id(next++));
    };
    await Promise.all(Array.from({ length: 200 }, worker));
  },

  async "the first view"() {
    tab = await open();
    await tab.sees(`Sessions${COUNT.toLocaleString("en")}`);
    await tab.page.addInitScript(() => {
      const note = () => document.querySelector(".verdict") && requestAnimationFrame(() => (window.shownAt ??= performance.now()));
      new MutationObserver(note).observe(document, { childList: true, subtree: true });
    });
    const times = [];
    while (times.length < 5) {
      await tab.page.reload();
      await eventually(() => tab.page.evaluate(() => window.shownAt));
      times.push(await tab.page.evaluate(() => window.shownAt));
    }
    report("from the request of the page to the overview", times);
  },

  async "pages and searches"() {
    await tab.follow("Clients");
    await tab.press("Next page");
    await tab.row(id(50));
    assert.deepEqual(
      await tab.names(),
      Array.from({ length: 50 }, (_, place) => id(50 + place)),
    );
    await tab.press("Previous page");
    await tab.row(id(0));
    await tab.fill({ "Part of": id(COUNT - 1).slice(4) });
    await tab.row(id(COUNT - 1));
    const expected = Array.from({ length: COUNT }, (_, number) => id(number)).filter((name) => name.includes("777"));
    assert.deepEqual(
      (await timed("sessions?search=777")).map(({ client_id }) => client_id),
      expected,
    );
    assert.equal((await timed(`subscriptions?topic=${id(COUNT - 1)}`, "subscriptions")).length, 1);
  },

  async rankings() {
    // The session at place N gets N messages. The places are scattered, and more than twice a page.
    const [sender, at] = [await connect("sender"), (place) => id((place * 7919) % COUNT)];
    const send = (place, count, payload = "") =>
      Promise.all(Array.from({ length: count }, () => sender.publishAsync(at(place), payload, { qos: 1 })));
    for (let place = 1; place <= 120; place++) await send(place, place);
    await send(120, 3);
    await send(1, 1, "x".repeat(9000));
    await timed("sessions?sort=queued&limit=50");
    await tab.go("lagging");
    await eventually(async () => String(await tab.names()) === String(Array.from({ length: 50 }, (_, rank) => at(120 - rank))));
    await tab.choose("Sort by", "bytes");
    await eventually(async () => (await tab.names())[0] === at(1));
    await tab.choose("Sort by", "dropped");
    await eventually(async () => String(await tab.names()) === at(120));
    await tab.follow(at(120));
    await tab.sees("120 queued messages");
    await tab.row(at(120), "Show");
    await screenshot("client");
    assert.equal((await timed(`sessions/${at(120)}/queue?limit=50`, "messages")).length, 120);
  },

  async "a topic tree with a retained message for each session"() {
    await quartet("settings set maximum_retained_messages=2000000");
    const sender = await connect("retainer");
    for (let number = 0; number < COUNT; number++)
      await sender.publishAsync(`meters/${id(number)}/state`, `${number} kWh`, { retain: true, qos: number % 500 === 499 ? 1 : 0 });
    await tab.go("topics", { prefix: "meters/" });
    await tab.fill({ "Part of": `/${id(COUNT - 1)}/` });
    await tab.row(`${COUNT - 1} kWh`, "by retainer");
    await screenshot("topic-search");
    assert.equal((await timed(`topics/tree?search=/${id(COUNT - 1)}/`, "entries")).length, 1);
    await tab.fill({ "Part of": "" });
    await tab.press("Show more");
    await tab.press(`${id(1)}/`);
    await tab.row("state", "1 kWh", "by retainer");
    await screenshot("topic-tree");
  },

  async "every view loads without an error"() {
    for (const view of await tab.page.locator("nav a").evaluateAll((links) => links.map((link) => link.hash.slice(1)))) {
      await tab.go(view);
      assert.equal((await tab.page.getByRole("alert").allTextContents()).join(""), "", view);
      await screenshot(view);
    }
  },
};

run(steps, { nodes: 1 });
