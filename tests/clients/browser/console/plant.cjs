// Made-up clients and messages that give every view something to show.

const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");

const { connect, eventually, file, port, quartet, start } = require("./stage.cjs");

const RULES = "default allow\ndeny client visitor-screen receive plant/+/recipe\n";
const READING = '{"bar":182.5,"cycles":9007199254740993,"tool":{"id":"T-40","worn":false}}';

/** Starts the clients; two publish every `interval` milliseconds. `load.stop` resolves with the number of messages that were published. */
async function plant(interval = 10) {
  fs.writeFileSync(file("rules"), RULES);
  await quartet("acl load rules");
  const subscriber = async (id, node, filter, options) => {
    const client = await connect(id, node, options);
    await client.subscribeAsync(filter, { qos: 2 });
    return client;
  };
  await (await subscriber("archive", 2, "plant/#")).endAsync();
  await (await subscriber("night-report", 3, "plant/press-1/#")).endAsync();
  await subscriber("visitor-screen", 1, "plant/#");
  for (const number of [1, 2]) await subscriber(`worker-${number}`, number, "$share/workers/plant/#");

  // It answers only one PUBLISH, and sends no PUBREL or PUBCOMP: so it has a handshake at each step.
  const properties = { sessionExpiryInterval: 3600, receiveMaximum: 3 };
  const stuck = await subscriber("press-7", 1, "orders/press-7", { username: "line-a", properties });
  stuck.stream.unpipe();
  const sender = await connect("press-1", 1, { username: "line-a" });
  for (const qos of [2, 2, 1]) await sender.publishAsync("orders/press-7", "make 40", { qos });
  stuck.stream.write(Buffer.from("\x50\x02\0\x01" + "\x34\x06\0\x01t\0\x09\0", "latin1"));
  for (const press of [1, 2, 7]) await sender.publishAsync(`state/press-${press}`, READING, { qos: 1, retain: true });

  const server = http.createServer((request, response) =>
    request.resume().on("end", () => response.writeHead(request.url === "/in" ? 204 : 503).end()),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  await quartet(`link add readings --filter plant/# --to http://127.0.0.1:${server.address().port}/in`);
  await quartet(`link add orders --filter orders/# --to http://127.0.0.1:${server.address().port}/down`);
  await sender.publishAsync("orders/press-2", "make 25", { qos: 1 });

  const publishers = [1, 7].map((press) => start(`pub -p ${port} -i gateway-${press} -q 2 -l -t plant/press-${press}/pressure`));
  let sent = 0;
  const timer = setInterval(() => publishers.forEach(({ stdin }) => stdin.write(`{"number":${++sent}}\n`)), interval);
  async function stop() {
    clearInterval(timer);
    publishers.forEach(({ stdin }) => stdin.end());
    await eventually(() => publishers.every(({ exitCode }) => exitCode === 0));
    return sent;
  }
  return { stuck, sender, load: { stop } };
}

module.exports = { READING, RULES, plant };
