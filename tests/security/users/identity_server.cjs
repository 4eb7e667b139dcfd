// An OpenID Connect server (oidc-provider) and a check of passwords, over TLS: ADDRESS PORT CERTIFICATE KEY CA.
// Each line of input is a command, and gets a line: `keys NAME…` (the first one signs), `token`, `withdraw`, `down`.

const { generateKeyPairSync } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const readline = require("node:readline");
const { json } = require("node:stream/consumers");

const [host, port, ...files] = process.argv.slice(2);
const [cert, key, ca] = files.map((file) => fs.readFileSync(file));
const issuer = `https://${host}:${port}`;
const keys = {};
let provider;

async function check(request, response) {
  const { user_name: user, password } = await json(request);
  response.writeHead(user !== "ann" ? 404 : password === "secret" ? 204 : 403).end();
}

const server = https.createServer({ cert, key }, (request, response) => (request.url === "/check" ? check : provider)(request, response));

const commands = {
  async keys(...names) {
    const { default: Provider } = await import(require.resolve("oidc-provider"));
    const made = (kid) => ({ ...generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" }), kid });
    const mqtt = { scope: "", audience: "mqtt", accessTokenFormat: "jwt", jwt: { sign: { alg: "RS256", kid: names[0] } } };
    provider = new Provider(issuer, {
      jwks: { keys: names.map((name) => (keys[name] ??= made(name))) },
      clients: [
        { client_id: "press-7", client_secret: "secret", grant_types: ["client_credentials"], redirect_uris: [], response_types: [] },
      ],
      ttl: { ClientCredentials: 3600 },
      features: {
        clientCredentials: { enabled: true },
        resourceIndicators: { defaultResource: () => "urn:mqtt", getResourceServerInfo: () => mqtt },
      },
    }).callback();
    if (!server.listening) await once(server.listen(port, host), "listening");
  },

  async token() {
    const headers = { "Content-Type": "application/x-www-form-urlencoded" };
    const request = https.request(`${issuer}/token`, { method: "POST", ca, auth: "press-7:secret", headers, agent: false });
    const [response] = await once(request.end("grant_type=client_credentials"), "response");
    return (await json(response)).access_token;
  },

  withdraw() {
    provider = (_, response) => response.end('{"keys": []}');
  },

  down() {
    server.close().closeAllConnections();
  },
};

(async () => {
  console.info = console.warn;
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.split(" ");
    console.log((await commands[command](...words)) ?? "done");
  }
  process.exit();
})();
