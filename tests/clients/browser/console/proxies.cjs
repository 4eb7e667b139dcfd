// The console behind NGINX, with the lines of docs/console.md, and beside the cookies and tokens of a single sign-on.

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const fs = require("node:fs");

const { connect, eventually, file, open, origin, port, quartet, run, token } = require("./stage.cjs");

/** A name that is not localhost: without TLS, browsers say less about their requests to it. */
const [SECURE, PLAIN] = [`https://console.test:${port + 2}`, `http://console.test:${port + 3}`];
/** Far longer than a URL may be, once it is written with %. */
const LONG = `${"ä".repeat(30_000)}-end`;

function startNginx() {
  const guide = fs.readFileSync(`${__dirname}/../../../../docs/console.md`, "utf8");
  const lines = guide.match(/```nginx\n(.*?)```/s)[1].replace("http://127.0.0.1:9884", origin(1));
  const withAlso = (more) => lines.replace("proxy_pass", () => `${more} proxy_pass`);
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${kind};`).join(" ");
  fs.writeFileSync(
    file("nginx.conf"),
    `daemon off; master_process off; pid nginx.pid; events {}
    http { access_log off; ${paths}
      server { listen 127.0.0.1:${port + 2} ssl; ssl_certificate web.pem; ssl_certificate_key web.key;
        ${withAlso('proxy_set_header Host $host; proxy_set_header Authorization "Bearer of-the-proxy";')} }
      server { listen 127.0.0.1:${port + 3}; ${withAlso("add_header Referrer-Policy no-referrer;")}
        location /no-cookies/ { proxy_pass ${origin(1)}/; proxy_set_header Cookie ""; }
        location /no-sockets/ { proxy_pass ${origin(1)}/; } } }`,
  );
  const nginx = spawn("nginx", ["-e", "stderr", "-p", file(""), "-c", "nginx.conf"], {
    env: { PATH: `${process.env.PATH}:/usr/sbin` },
    stdio: ["ignore", "ignore", "inherit"],
  });
  process.on("exit", () => nginx.kill());
  return eventually(() => fs.existsSync(file("nginx.pid")));
}

async function signIn(url) {
  const tab = await open(url);
  const others = ["a", "b", "c", "quartet-sign-in"].map((name) => ({ name, value: "x".repeat(3000), domain: "console.test", path: "/" }));
  await tab.page.context().addCookies(others);
  await tab.fill({ Token: token() });
  await tab.press("Sign in");
  return tab;
}

const everythingWorksAt = (url) => async () => {
  const tab = await signIn(`${url}/console/`);
  await tab.sees("tolerates");
  await tab.go("trace", { id: LONG });
  await tab.sees("Tracing");
  const client = await connect(LONG);
  await client.publishAsync(LONG, "kept", { qos: 2, retain: true });
  await tab.row("PUBCOMP");
  await tab.go("watch");
  await tab.press("Watch");
  await tab.row("-end", "kept", "0 or higher");
  await tab.go("retained");
  await tab.page.getByRole("button", { name: /^Show ä/ }).click();
  await tab.sees("kept");
  await tab.confirm("Close");
  await tab.go("clients", { search: "-end" });
  await tab.page.locator("tbody a").click();
  await tab.press("End the session");
  await tab.confirm("End the session");
  await tab.sees("has no session");
  await tab.go("members");
  fs.writeFileSync(file("saved"), await tab.download(() => tab.follow("Download a backup")));
  assert.match(await quartet("backup show saved"), /retained/);
};

const steps = {
  "NGINX starts": startNginx,
  "with TLS, a Host without its port, and the proxy's own Authorization": everythingWorksAt(SECURE),
  "without TLS, and with the node's address as Host": everythingWorksAt(PLAIN),

  async "the page says what a proxy does not pass"() {
    await (await signIn(`${PLAIN}/no-cookies/console/`)).sees("its cookie does not come back");
    const tab = await signIn(`${PLAIN}/no-sockets/console/`);
    await tab.sees("tolerates");
    await tab.go("watch");
    await tab.press("Watch");
    await tab.sees("a proxy must pass WebSockets");
  },
};

run(steps, { nodes: 1 });
