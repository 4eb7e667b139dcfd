// Single sign-on with a provider that can lie. keycloak.cjs has a real one.

const assert = require("node:assert/strict");
const fs = require("node:fs");

const { Provider, newKeys } = require("./provider.cjs");
const { PUBLIC_URL, api, connect, file, open, origin, run, singleSignOn } = require("./stage.cjs");

const provider = new Provider();
let tab, key;

const get = (url, Cookie = "") => fetch(url, { redirect: "manual", headers: { Cookie } });
const cookies = (answer) => answer.headers.getSetCookie().map((line) => line.split(";")[0]);
const as = (Cookie, path, method) => api(path, { method, headers: { Cookie, "Sec-Fetch-Site": "same-origin", "Quartet-Page-Key": key } }, 3);

/** Begins a login at node-1, and visits the provider. */
async function begin() {
  const begun = await get(`${origin(1)}/api/v1/oidc/login`);
  const back = new URL((await get(begun.headers.get("location"))).headers.get("location"));
  assert.equal(back.origin, PUBLIC_URL);
  return { cookie: cookies(begun)[0], ...Object.fromEntries(back.searchParams) };
}

/** Returns to node-2. */
const finish = ({ cookie, ...query }) => get(`${origin(2)}/api/v1/oidc/callback?${new URLSearchParams(query)}`, cookie);

async function isRefused(answer, why, status = 403) {
  assert.match(await answer.text(), why);
  assert.deepEqual([answer.status, cookies(answer)], [status, []]);
}

const steps = {
  async "a person signs in, returns to the view, and is named in the audit trail"() {
    await api("access", { method: "PUT", body: JSON.stringify({ text: "allow group console:write all #\nallow anonymous all #" }) });
    await (await connect("press")).publishAsync("state", "printing", { qos: 1, retain: true });
    tab = await open(`${PUBLIC_URL}/console/#tokens`);
    await tab.button("Sign in with single sign-on").waitFor();
    await tab.isUsable();
    await tab.press("Sign in with single sign-on");
    await tab.press("Make a token");
    await tab.fill({ Operator: "made-by-ann" });
    await tab.confirm("Make");
    const [{ who, proof, from }] = (await (await api("audit")).json()).records;
    assert.deepEqual([who, proof, from], ["sso:ann", "oidc", `127.0.0.1 as u-1 at ${provider.issuer}`]);
    await tab.page.reload();
    await tab.sees("made-by-ann");
    await tab.go("watch", { filter: "state" });
    await tab.press("Watch");
    await tab.sees("printing");
  },

  async "each wrong token is refused"() {
    for (const [lies, why] of [
      [{ claims: { nonce: "another" } }, /nonce/],
      [{ claims: { nonce: undefined } }, /nonce/],
      [{ claims: { iss: "https://other.example.org" } }, /issuer/],
      [{ claims: { aud: "other" } }, /audience/],
      [{ claims: { aud: ["quartet", "other"], azp: "other" } }, /azp/],
      [{ claims: { exp: 1000 } }, /expired/],
      [{ keys: newKeys() }, /signature/],
      [{ header: { alg: "none" } }, /not signed/],
      [{ header: { alg: "HS256" } }, /not signed/],
      [{ claims: { groups: ["guests"] } }, /has no role/],
      [{ claims: { groups: undefined }, userInfo: { sub: "u-2", groups: ["admins"] } }, /has no role/],
    ]) {
      provider.lies = lies;
      await isRefused(await finish(await begin()), why);
    }
    provider.lies = { discovery: { issuer: "https://other.example.org" } };
    await isRefused(await get(`${origin(1)}/api/v1/oidc/login`), /make them equal/, 503);
    provider.lies = {};
  },

  async "only the browser that has begun a login ends it, once, and in the console"() {
    const [own, other] = [await begin(), await begin()];
    for (const wrong of [{ state: other.state }, { state: `${own.state}x` }, { state: "" }, { cookie: "" }, { cookie: `${own.cookie}x` }])
      await isRefused(await finish({ ...own, ...wrong }), /the state/);
    await isRefused(await finish({ ...own, iss: "https://other.example.org" }), /another issuer/);
    await isRefused(await finish({ ...own, error: "access_denied" }), /access_denied/);
    await isRefused(await finish({ ...own, code: other.code }), /refuses the code/);
    assert.equal((await finish(own)).headers.get("location").replace(/key=\w{32}&$/, ""), `${PUBLIC_URL}/console/#`);
    await isRefused(await finish(own), /refuses the code/);
    for (const view of ["https://other.example.org", "//other.example.org", "token=x", "a?\r\nb"])
      await isRefused(await get(`${origin(1)}/api/v1/oidc/login?${new URLSearchParams({ view })}`), /return address/);
  },

  async "a role from the user info holds on all nodes until the sign-out, and cannot be raised"() {
    provider.lies = { claims: { groups: undefined }, userInfo: { groups: ["staff"] } };
    provider.keys = newKeys();
    const finished = await finish(await begin());
    const cookie = cookies(finished).at(-1);
    key = "of another page";
    assert.equal((await as(cookie, "sign-in")).status, 401);
    [, key] = finished.headers.get("location").match(/#key=(\w+)/);
    assert.deepEqual(await (await as(cookie, "sign-in")).json(), { name: "sso:ann", role: "read" });
    assert.equal((await as(cookie, "reload", "POST")).status, 403);
    assert.doesNotMatch(await (await as(cookie, "topics")).text(), /printing/);
    const raised = cookie.split(".").with(3, Buffer.from('["ann","u-1","write"]').toString("base64url"));
    assert.equal((await as(raised.join("."), "sign-in")).status, 401);
    await as(cookie, "sign-in", "DELETE");
    assert.equal((await as(cookie, "sign-in")).status, 401);
  },

  async "tokens and earlier sign-ins work while the provider is down, and a new secret ends those"() {
    provider.server.close();
    await isRefused(await get(`${origin(1)}/api/v1/oidc/login`), /sign in with a token/, 503);
    await open();
    await tab.go("tokens");
    await tab.sees("made-by-ann");
    fs.writeFileSync(file("client-secret"), "another secret of this client");
    await tab.sees("Sign in with single sign-on");
  },
};

provider.start().then(() => run(steps, { more: singleSignOn(provider.issuer, provider.secret) }));
