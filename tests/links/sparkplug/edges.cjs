// edges.cjs ADDRESS…: an edge node of Eclipse Tahu at each address. Its data has only aliases, and each birth gives them to other metrics.
// No value comes twice, and its last digit is that of its metric's name.
// Without an address, it prints the name and value of each such metric in the hexadecimal payloads of its input.

const { newClient } = require("sparkplug-client");
const { decodePayload } = require("sparkplug-payload").get("spBv1.0");

let serial = 0;

function edge(address, number) {
  const [edgeNode, serverUrl] = [`edge-${number}`, `tcp://${address}`];
  const client = newClient({ serverUrl, username: "edge", password: "", groupId: "plant", edgeNode, clientId: edgeNode });
  let [births, sent] = [0, 0];
  const payload = (first, isBirth) => {
    const metric = (digit) => ({
      ...(isBirth && { name: `m${digit}` }),
      alias: 1 + ((digit + births) % 6),
      type: ["Int32", "Double", "UInt64"][digit % 3],
      value: ++serial * 10 + digit,
      timestamp: Date.now(),
    });
    return { timestamp: Date.now(), metrics: [first, first + 1, first + 2].map(metric) };
  };
  const birth = () => {
    births++;
    client.publishNodeBirth(payload(0, true));
    client.publishDeviceBirth("press", payload(3, true));
  };
  client.on("birth", birth).on("error", console.error);
  client.on("ncmd", ({ metrics }) => metrics.some(({ name, value }) => name === "Node Control/Rebirth" && value) && birth());
  setInterval(() => {
    if (!client.connected) return;
    client.publishNodeData(payload(0));
    client.publishDeviceData("press", payload(3));
    if (++sent % 25 === 0 && !process.env.BIRTHS_ON_REQUEST) birth();
  }, 40);
}

process.argv.slice(2).forEach(edge);
for (const line of process.argv.length > 2 ? [] : require("node:fs").readFileSync(0, "utf8").split("\n")) {
  const measured = (decodePayload(Buffer.from(line, "hex")).metrics ?? []).filter(({ alias }) => Number(alias) > 0);
  for (const { value } of measured) console.log(`m${Number(value) % 10}|${value}`);
}
