// Every view, on a cluster under load whose leader is killed while the page is open. The command line must say the same.

const assert = require("node:assert/strict");
const fs = require("node:fs");

const { READING, RULES, plant } = require("./plant.cjs");
const { api, connect, eventually, file, open, origin, port, quartet, run, start, token } = require("./stage.cjs");

let tab, clients;
const kill = (node) => process.kill(Number(fs.readFileSync(file(`quartet-dev/node-${node}/pid`))), "SIGKILL");
const restart = (node) => start(`server --config quartet-dev/node-${node}/quartet.toml`);

run({
  async "empty views say what to do"() {
    tab = await open();
    for (const [view, words] of Object.entries({ Clients: "quartet sub", Retained: "publish one", Links: "quartet link add" })) {
      await tab.follow(view);
      await tab.sees(words);
    }
    // The load lasts for the whole test. A faster one would take a core from the browser.
    clients = await plant(100);
  },

  async "is it well?"() {
    await quartet("cluster transfer-leader node-3");
    await tab.follow("Overview");
    // The target of this link is down.
    await tab.sees("degraded");
    await quartet("link pause orders");
    await tab.sees("healthy: tolerates the loss of 1 node");
    await tab.row("node-3", "leader");
    await tab.row("archive", "keep");
    for (const column of ["Now", "1 min"]) await tab.page.locator(`td[data-label="${column}"]`, { hasText: /[1-9]/ }).first().waitFor();
    kill(3);
    await tab.sees("degraded: node-3 does not answer; tolerates the loss of 0 more nodes");
    await tab.row("critical", "node-3 does not answer", "start node-3 again");
    await tab.row("notice", "the link orders is paused", "resume the link");
    assert.match(String(await tab.names()), /^critical.*notice$/);
    await tab.isUsable();
    await quartet("link resume orders");
  },

  async "find a client"() {
    await tab.follow("Clients");
    for (const [text, found] of Object.entries({ "ESS-7": "press-7", "line-": "press-1,press-7" })) {
      await tab.fill({ "Part of": text });
      await eventually(async () => String(await tab.names()) === found);
    }
    assert.match(await quartet("client list --search LINE"), /^client.*\npress-1 +line-a.*\npress-7 .*\n$/);
    const address = `127.0.0.1:${clients.stuck.stream.localPort}`;
    await tab.fill({ "Part of": address.slice(6) });
    await tab.row("press-7", address);
    await tab.sees("No answer from node-3");
    await tab.isUsable();
    assert.match(await quartet(`client connections ${address}`), /press-7/);
    await tab.follow("press-7");
    for (const step of ["PUBLISH sentPUBACK", "PUBLISH sentPUBREC", "PUBREL sentPUBCOMP", "PUBREC sentPUBREL"]) await tab.row(step);
    await tab.row("orders/press-7");
    await tab.isUsable();
    clients.stuck.stream.write(Buffer.from([0x62, 2, 0, 9]));
    await tab.sees("3 open handshakes");
    for (const [action, result] of Object.entries({ "Close the connection": "offline", "End the session": "has no session" })) {
      await tab.press(action);
      await tab.confirm(action);
      await tab.sees(result);
    }
  },

  async "who lags?"() {
    await tab.follow("Lagging");
    await eventually(async () => String(await tab.names()).startsWith("archive,night-report"));
    assert.match(await quartet("client list --all --sort bytes"), /^client.*\narchive /);
    const slow = await connect("slow-camera", 2);
    await slow.subscribeAsync("video", { qos: 1 });
    slow.stream.unpipe();
    await Promise.all(Array.from({ length: 30 }, () => clients.sender.publishAsync("video", Buffer.alloc(500_000), { qos: 1 })));
    await tab.row("slow-camera", "node-2", "full");
    assert.match(await quartet("client connections --slow"), /slow-camera .* full/);
    await tab.isUsable();
    await quartet("session delete slow-camera --force");
  },

  async "who receives a topic?"() {
    await tab.follow("Receivers");
    await tab.fill({ Topic: "plant/#" });
    await tab.sees("is no topic");
    await tab.fill({ Topic: "plant/press-2/recipe" });
    await tab.row("visitor-screen", "denied by line 2");
    await tab.row("worker-1", "one of 2 members", "allowed");
    assert(!(await tab.names()).includes("night-report"));
    await tab.isUsable();
    assert.match(await quartet("subscription list plant/press-2/recipe --access"), /visitor-screen .* denied by line 2/);
  },

  async "retained messages"() {
    const picture = await tab.page.screenshot({ clip: { x: 0, y: 0, width: 64, height: 32 } });
    await clients.sender.publishAsync("state/photo", picture, { qos: 1, retain: true });
    await clients.sender.publishAsync("other", "stays", { qos: 1, retain: true });
    await tab.follow("Retained");
    await tab.press("Show state/press-1");
    await tab.sees('"cycles": 9007199254740993');
    await tab.isUsable();
    for (const [form, text] of Object.entries({ Text: READING, Hex: "7b 22 62 61 72" })) {
      await tab.choose("Show as", form);
      await tab.sees(text);
    }
    await tab.confirm("Close");
    assert.equal(await quartet("retained show state/press-1"), READING);
    await tab.press("Show state/photo");
    await eventually(() => tab.page.getByAltText("The payload").evaluate((image) => image.naturalWidth === 64));
    assert.deepEqual(await tab.download(() => tab.press("Download")), picture);
    await tab.confirm("Close");
    await tab.press("Delete state/photo");
    await tab.confirm("Delete");
    await tab.fill({ "Topic filter": "state/+" });
    await tab.press("Delete all that match");
    await tab.confirm("Delete");
    await tab.sees("Deleted 3 retained messages");
    await tab.confirm("Close");
    assert.match(await quartet("retained list"), /^topic.*\nother .*\n$/);
  },

  async "watch and publish"() {
    const [outside, received] = [await connect("outside", 2), []];
    await outside.on("message", (...[, , packet]) => received.push(packet)).subscribeAsync("hand/#", { qos: 2 });
    await tab.follow("Watch");
    await tab.press("Watch");
    await tab.row("plant/press-7/pressure");
    await tab.fill({ "Topic filter": "hand/#" });
    await tab.choose("Highest QoS", "2");
    await tab.press("Watch");
    await tab.sees("Watching");
    await tab.page.getByText("Properties", { exact: true }).click();
    await tab.fill({ Topic$: "hand/ä", "Content type": "text/plain", "Correlation data": "17", "User properties": "a=b=c" });
    for (const qos of [0, 1, 2]) {
      await tab.fill({ Payload: `at ${qos}` });
      await tab.choose("QoS", String(qos));
      await tab.press("Publish");
      await tab.row("hand/ä", `at ${qos}`);
      await tab.sees(qos ? "Published" : "Sent;");
      await eventually(() => received.length === qos + 1);
      const { contentType, correlationData, userProperties } = received[qos].properties;
      assert.deepEqual([received[qos].qos, contentType, String(correlationData), userProperties.a], [qos, "text/plain", "17", "b=c"]);
    }
    await tab.isUsable();
    await tab.press("Show");
    await tab.sees("a: b=c");
    await tab.confirm("Close");
  },

  async "the ACL"() {
    await tab.follow("ACL");
    await tab.fill({ User: "line-a", Topic: "secret" });
    await tab.press("Write a new version");
    await tab.fill({ Rules: `${RULES}deny nobody` });
    await tab.press("Preview the changes");
    await tab.sees("line 3, column");
    await tab.isUsable();
    await tab.fill({ Rules: "default allow\ndeny user line-a publish secret" });
    await tab.press("Preview the changes");
    await tab.sees("- deny client visitor-screen receive plant/+/recipe + deny user line-a publish secret");
    assert.match(await quartet("acl test line-a any publish secret"), /^allowed/);
    await tab.confirm("Load");
    await tab.press("Test");
    await tab.sees("denied by line 2");
    await assert.rejects(clients.sender.publishAsync("secret", "", { qos: 1 }), /Not authorized/);
    assert.equal((await api("access", { method: "PUT", body: JSON.stringify({ text: RULES, replaces: 1 }) })).status, 409);
  },

  async settings() {
    await tab.follow("Settings");
    await tab.isUsable();
    await tab.press("Change maximum_queued_bytes");
    await tab.fill({ "New value": "much" });
    await tab.press("Change for the cluster");
    const refusal = await tab.page.getByRole("alert").filter({ hasText: "much" }).innerText();
    await assert.rejects(quartet("settings set maximum_queued_bytes=much"), ({ stderr }) => stderr.includes(refusal));
    await tab.fill({ "New value": "77 MiB" });
    await tab.confirm("Change for the cluster");
    await tab.row("maximum_queued_bytes", "queued for one session", "77 MiB");
    assert.match(await quartet("settings"), /77 MiB/);
  },

  async "links and a backup"() {
    await tab.follow("Links");
    await tab.sees(/orders failing.*Waiting1 .*Last error.*503.*readings running/);
    await tab.isUsable();
    for (const [action, result] of Object.entries({ Pause: "orders paused", Resume: "orders failing", Remove: /^LinksAdd a linkreadings/ })) {
      await tab.press(action);
      await tab.confirm(action);
      await tab.sees(result);
    }
    await tab.follow("Members");
    fs.writeFileSync(file("saved"), await tab.download(() => tab.follow("Download a backup")));
    assert.match(await quartet("backup show saved"), /session/);
    await tab.isUsable();
  },

  async "a trace follows a client to a node that comes back"() {
    await tab.follow("Trace");
    await tab.fill({ "Client id": "rover" });
    await tab.press("Trace");
    await tab.sees("Tracing");
    await (await connect("rover", 2)).publishAsync("moves", "", { qos: 2 });
    await tab.row("PUBCOMP", "node-2");
    await tab.isUsable();
    restart(3);
    await quartet("cluster wait");
    const rover = await connect("rover", 3);
    await eventually(async () => (await rover.publishAsync("moves", "", { qos: 1 })) && (await tab.text()).includes("node-3"));
  },

  async "the page outlives its own node, and the sign-in holds on the others"() {
    await tab.follow("Members");
    await tab.sees("healthy");
    kill(1);
    await tab.sees("This node does not answer");
    restart(1);
    await tab.page.locator("main", { hasNotText: "does not answer", hasText: "healthy" }).waitFor();
    // The leader refuses until it has heard from the node again.
    await eventually(() => quartet("cluster transfer-leader node-1").then(() => true, () => false));
    // The node has lost its memory, and has the history from the others.
    await tab.follow("Overview");
    await tab.row("node-1 has restarted");
    assert.match(await quartet("status --history").catch(({ stdout }) => stdout), /ended +critical +node-3 +node-3 does not answer/);
    // Each origin has a sign-in of its own.
    await tab.page.goto(`${origin(2)}/console/#token=${token()}`);
    await tab.follow("Members");
    await tab.press("Make leader: node-2");
    await tab.confirm("Make leader");
    await tab.row("node-2", /servesleader/);
  },

  async "members are drained, replaced, removed and added"() {
    const change = async (verb) => {
      await tab.press(`${verb}: node-3`);
      await tab.confirm(verb);
      await tab.go("members");
    };
    const emptied = async () => {
      await eventually(() => !fs.existsSync(file("quartet-dev/node-3/pid")));
      fs.rmSync(file("quartet-dev/node-3/data"), { recursive: true });
      restart(3);
      await eventually(() =>
        api("node", {}, 3).then(
          (answer) => answer.ok,
          () => false,
        ),
      );
    };
    await change("Drain");
    await emptied();
    await change("Replace");
    await tab.sees("healthy: tolerates the loss of 1 node");
    await change("Drain");
    await tab.row("node-3", "down");
    await change("Remove");
    await eventually(async () => String(await tab.names()) === "node-1,node-2");
    await emptied();
    await tab.press("Add a member");
    await tab.fill({ Name: "node-3", "Cluster address": `127.0.0.1:${port + 1003}` });
    await tab.confirm("Add");
    await tab.sees("healthy: tolerates the loss of 1 node");
  },

  async "every message of the load waits for its absent subscriber"() {
    const count = await clients.load.stop();
    await tab.go("client", { id: "archive" });
    await tab.sees(`Queue${count.toLocaleString("en")} messages`);
  },
});
