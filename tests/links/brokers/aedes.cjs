// Aedes is a library, with no server or log of its own.
const { createServer } = require("node:net");
const { Aedes } = require("aedes");

Aedes.createBroker().then((broker) => {
  broker.on("clientError", (client, error) => console.log(client.id, error));
  createServer(broker.handle).listen(30100, "127.0.0.1");
});
