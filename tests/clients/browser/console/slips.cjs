// A double click, Cancel, a stale form or a comma changes nothing that the operator did not mean. Errors speak of the form.

const assert = require("node:assert/strict");

const { api, connect, eventually, open, origin, quartet, run } = require("./stage.cjs");

const GOOD = "allow everyone all #\n";
let tab;

const get = async (path) => (await api(path)).json();
const inDialog = (name) => tab.button(name, tab.page.getByRole("dialog").last());

const steps = {
  async "a double click accepts no plan, and a draft outlives a visit"() {
    await api("access?force=true", { method: "PUT", body: JSON.stringify({ text: GOOD }) });
    const away = await connect("away");
    await away.subscribeAsync("orders", { qos: 1 });
    await away.endAsync();
    await eventually(async () => !(await get("sessions/away")).connection);
    await (await connect("shop")).publishAsync("orders", "one", { qos: 1 });
    tab = await open();
    await tab.go("access");
    await tab.press("Write a new version");
    await tab.fill({ Rules: "allow everyone all oders\n" });
    await tab.go("bans");
    await tab.go("access");
    await tab.press("Preview the changes");
    await inDialog("Load").dblclick({ delay: 150 });
    await tab.sees("What this change costs");
    assert.equal((await get("access")).text, GOOD);
    await tab.press("Accept and change");
    await eventually(async () => (await get("access")).text !== GOOD);
  },

  async "the ACL goes back to an earlier version"() {
    await tab.page.getByRole("button", { name: /^Show: the ACL/ }).first().click();
    await tab.sees("allow everyone all #");
    await tab.confirm("Close");
    await tab.isUsable();
    await tab.page.getByRole("button", { name: /^Go back/ }).first().click();
    await tab.confirm("Load");
    assert.equal((await get("access")).text, GOOD);
  },

  async "Cancel stops a change whose plan is on its way"() {
    const password = (await quartet("user add ann")).trim();
    await (await connect("of-ann", 1, { username: "ann", password })).endAsync();
    await tab.go("user", { name: "ann" });
    const { promise: isAsked, resolve } = Promise.withResolvers();
    await tab.page.route(/dry_run=true/, resolve, { times: 1 });
    await tab.press("Remove");
    await inDialog("Remove").click();
    const route = await isAsked;
    await tab.press("Cancel");
    await Promise.all([tab.page.waitForEvent("requestfinished", (request) => request.url().includes("dry_run")), route.continue()]);
    await tab.go("users");
    await tab.row("ann");
  },

  async "an error names the field, and not the flag"() {
    await quartet("user remove ann --force");
    await tab.press("Add a user");
    await tab.fill({ Name$: "ann" });
    await inDialog("Add").click();
    await tab.sees('add "Keep the sessions of a removed user of this name"');
    await tab.page.getByLabel("Keep the sessions").check();
    await tab.confirm("Add");
    await tab.confirm("Close");
    await tab.go("streams");
    await tab.press("Add a stream");
    await tab.fill({ Name: "..", Keep: "1d" });
    await inDialog("Add").click();
    await tab.sees("cannot have only dots");
    await tab.fill({ Name: "plant" });
    await inDialog("Add").click();
    await tab.sees('name its topics with "Topic filters"');
  },

  async "a comma or a space gets a question"() {
    await tab.fill({ "Topic filters": "presses/+/load, ovens" });
    await inDialog("Add").click();
    await tab.sees(/What this change costs.*comma/s);
    await tab.press("Back");
    await tab.press("Cancel");
    assert.deepEqual((await get("streams")).streams, []);
    await quartet("ban add --client-id eve");
    for (const [value, until, question] of [
      ["press-7 ", "", /space/],
      ["10.9.0.0/16", "", /address/],
      ["eve", "5s", /eve/],
    ]) {
      await tab.go("bans");
      await tab.press("Add a ban");
      await tab.fill({ "Client id": value, End: until });
      await inDialog("Ban").click();
      await tab.page.getByRole("dialog", { name: "What this change costs" }).filter({ hasText: question }).waitFor();
      await tab.press("Back");
      await tab.press("Cancel");
    }
    assert.deepEqual((await get("bans")).bans.map(({ value, until }) => [value, until]), [["eve", null]]);
  },

  async "a stale form leaves another operator's change alone"() {
    await quartet("queue add work --filter jobs");
    await tab.go("queues");
    await tab.press("Change");
    await quartet("queue change work --dead-letters failed --filter tasks --force");
    await tab.fill({ "Most jobs": "7" });
    await tab.confirm("Change");
    const { window, dead_letters, filter } = await get("queues/work");
    assert.deepEqual([window, dead_letters, filter], [7, "failed", "tasks"]);
    await quartet("stream add plant --filter a --keep 1d");
    await tab.go("streams");
    await tab.press("Change");
    await quartet("stream change plant --add filter b");
    await tab.fill({ Keep: "2d" });
    await tab.confirm("Change");
    assert.deepEqual((await get("streams/plant")).filters, ["a", "b"]);
  },

  async "Back returns to the same page of a list, which fits a small screen"() {
    for (let number = 100; number < 160; number++) await (await connect(`hall-2-${"long".repeat(10)}-${number}`)).endAsync();
    await tab.go("clients");
    await tab.press("Next page");
    await tab.row("-159");
    await tab.page.locator("tbody a").first().click();
    await tab.sees("Offline since");
    await tab.page.goBack();
    await tab.row("-159");
    await tab.page.setViewportSize({ width: 1024, height: 800 });
    assert.equal(await tab.page.evaluate(() => document.documentElement.scrollWidth), 1024);
  },

  async "traces leave connections for the other tabs"() {
    for (let number = 1; number <= 7; number++) {
      const page = await tab.page.context().newPage();
      await page.goto(`${origin(1)}/console/#trace?id=press-${number}`);
      await page.getByText(number <= 4 ? `Tracing press-${number}` : "runs 4 traces already").waitFor();
    }
  },
};

run(steps, { nodes: 1 });
