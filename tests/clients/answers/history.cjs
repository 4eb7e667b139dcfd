// Reads a stream by User Properties on an ordinary filter: `history.cjs PORT NAME`.

const mqtt = require("mqtt");

const [port, name] = process.argv.slice(2);
const client = mqtt.connect(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5 });
client.on("message", (_topic, payload, { properties }) => console.log(`${payload} at ${properties.userProperties["stream-position"]}`));
client.subscribe(name, { qos: 2, properties: { userProperties: { "stream-name": name, "stream-offset": "earliest" } } });
