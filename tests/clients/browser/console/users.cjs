// Users, bans, tokens and the audit trail in the console.

const assert = require("node:assert/strict");
const { once } = require("node:events");

const { READER, api, connect, open, quartet, run, signedIn } = require("./stage.cjs");

const HOSTILE = ["..", "-", "<img src=x onerror=alert(1)>", "a/b+#?&=%2f", '=1+1, "x"'];
let tab, secret, enroller;

const refused = (code, ...login) => assert.rejects(connect(...login), { code });
const press7 = (password, node = 2) => ["press-7", node, { username: "press-7", password }];

/** Confirms a dialog, and returns the secret that the next one shows. */
async function generated(verb) {
  await tab.confirm(verb);
  const text = await tab.page.locator(".secret").innerText();
  await tab.isUsable();
  await tab.confirm("Close");
  return text;
}

/** Presses a button and confirms its dialog, which must close the client. */
async function closes(client, button, verb = button) {
  const closed = once(client, "close");
  await tab.press(button);
  await tab.confirm(verb);
  await closed;
}

run({
  async "a user is added, and connects with the secret that is shown once"() {
    tab = await open();
    await tab.go("users");
    await tab.sees("has no users");
    await tab.press("Add a user");
    await tab.fill({ Name: "press-7", Groups: "presses\nhall 2\n", "Client ids": "press-7", Note: "by the gate" });
    await tab.isUsable();
    secret = await generated("Add");
    await tab.row("press-7", "enabled", "presses", "by the gate");
    assert(!(await tab.text()).includes(secret));
    await tab.isUsable();
    await (await connect(...press7(secret))).endAsync();
    await refused(0x86, ...press7("wrong"));
  },

  async "disabling closes it, and enabling lets it in"() {
    await tab.follow("press-7");
    await closes(await connect(...press7(secret)), "Disable");
    await tab.sees("disabled");
    await refused(0x87, ...press7(secret, 3));
    await tab.press("Enable");
    await tab.confirm("Enable");
    await (await connect(...press7(secret, 3))).endAsync();
  },

  async "neither Cancel during the plan nor a double click makes the change"() {
    const state = async () => (await (await api("users/press-7")).json()).disabled;
    const { promise: cancelled, resolve } = Promise.withResolvers();
    await tab.page.route(/dry_run/, (route) => cancelled.then(() => route.continue()), { times: 1 });
    const planned = tab.page.waitForResponse(/dry_run/);
    await tab.press("Disable");
    await tab.button("Disable", tab.page.getByRole("dialog")).click();
    await tab.press("Cancel");
    resolve();
    await planned;

    await tab.press("Disable");
    await tab.button("Disable", tab.page.getByRole("dialog")).click();
    await tab.sees('locks out 1 client: "press-7" (offline)');
    await tab.button("Accept and change").dispatchEvent("click", { detail: 2 });
    await tab.press("Back");
    await tab.sees("Nothing is changed.");
    await tab.press("Cancel");
    assert.deepEqual([await state(), await tab.page.locator("dialog").count()], [false, 0]);
  },

  async "a change leaves alone what another operator has changed meanwhile"() {
    await tab.press("Change");
    await quartet("user change press-7 --group ovens");
    await tab.fill({ Note: "moved", End: "soon" });
    await tab.button("Change", tab.page.getByRole("dialog")).click();
    await tab.sees("is no end");
    await tab.fill({ End: "2099-03-31" });
    await tab.confirm("Change");
    await tab.sees("2099-03-31 00:00:00 UTC");
    const { groups, note } = await (await api("users/press-7")).json();
    assert.deepEqual([groups, note], [["ovens"], "moved"]);
  },

  async "two secrets count until the older one is ended"() {
    await tab.press("New secret");
    await tab.fill({ "Keep the old": "7d" });
    const [older, newer] = [secret, await generated("Set")];
    await (await connect(...press7(newer))).endAsync();
    await tab.button("End the older secret").waitFor();
    await tab.isUsable();
    await closes(await connect(...press7(older)), "End the older secret", "End");
    await refused(0x86, ...press7(older));
    secret = newer;
  },

  async "a ban closes a client until it is lifted"() {
    const closed = once(await connect(...press7(secret)), "close");
    await tab.go("bans");
    await tab.press("Add a ban");
    await tab.choose("Kind", "address");
    await tab.fill({ "Client id": "127.0.0.0/8", Reason: "floods", End: "1h" });
    await tab.confirm("Ban");
    await closed;
    await tab.row("127.0.0.0/8", "floods");
    await tab.isUsable();
    await refused(0x8a, ...press7(secret));
    await tab.press("Lift 127.0.0.0/8");
    await tab.confirm("Lift");
    await tab.sees("Nobody is banned");
    await (await connect(...press7(secret))).endAsync();
  },

  async "hostile names stay text, and each is found, opened and removed"() {
    for (const name of HOSTILE) await quartet(["user", "add", "--note", name, "--", name]);
    for (const name of HOSTILE) {
      await tab.go("users");
      await tab.follow(name);
      await tab.page.getByRole("heading", { name, exact: true }).waitFor();
      await tab.press("Remove");
      await tab.confirm("Remove");
      await tab.sees("no such user");
    }
    await tab.go("users");
    assert.deepEqual(await tab.names(), ["press-7"]);
  },

  async "a token for users sees users alone, at every node"() {
    await tab.go("tokens");
    await tab.press("Make a token");
    await tab.fill({ Operator: "enrolment" });
    await tab.choose("Role", "users");
    const token = await generated("Make");
    await tab.row("enrolment", "manages users");
    await tab.isUsable();
    enroller = await signedIn(token, 3);
    await enroller.row("press-7");
    assert.deepEqual(await enroller.page.locator("nav a").allTextContents(), ["Users"]);
    await enroller.go("settings");
    await enroller.press("Add a user");
    await enroller.fill({ Name: "ann", Password: "correct horse" });
    await enroller.confirm("Add");
    await enroller.fill({ "Part of a name": "AN" });
    await enroller.page.locator("main", { hasNotText: "press-7" }).waitFor();
    assert.deepEqual(await enroller.names(), ["ann"]);
    await (await connect("phone", 1, { username: "ann", password: "correct horse" })).endAsync();
  },

  async "a removed token signs its operator out"() {
    await tab.press("Remove enrolment");
    await tab.confirm("Remove");
    await enroller.button("Sign in").waitFor();
  },

  async "a reader sees the audit trail, and no button that changes something"() {
    const reader = await signedIn(READER, 2);
    await reader.go("audit");
    await reader.row("user add", "ann", "enrolment", "by token", "127.0.0.1");
    await reader.row("user remove", HOSTILE[2]);
    await reader.isUsable();
    await reader.fill({ "Part of a change": "BAN" });
    await reader.page.locator("main", { hasNotText: "user add" }).waitFor();
    await reader.row("ban add", "127.0.0.0/8");
    for (const view of ["users", "user", "bans", "tokens"]) {
      await reader.go(view, { name: "ann" });
      assert.deepEqual(await reader.page.locator("main button").allTextContents(), []);
    }
  },
});
