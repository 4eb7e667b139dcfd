// A worker with the default settings of MQTT.js, which notes each job in a file: `worker.cjs PORT QUEUE QOS FILE`.

const fs = require("node:fs");
const mqtt = require("mqtt");

const [port, queue, qos, file] = process.argv.slice(2);
const client = mqtt.connect(`mqtt://127.0.0.1:${port}`);
client.on("message", (_topic, job) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  fs.appendFileSync(file, `${job}\n`);
});
client.subscribe(`$queue/${queue}`, { qos: Number(qos) });
