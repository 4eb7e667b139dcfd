// Single sign-on through a real Keycloak and the balancer of `quartet dev`. tests/security/users/keycloak.sh has the realm, and runs this.

const assert = require("node:assert/strict");

const { PUBLIC_URL, api, open, run, singleSignOn } = require("./stage.cjs");

const ISSUER = "http://127.0.0.1:8080/realms/plant";

/** Signs in with a new browser. `changes` are made to the request that Keycloak gets. */
async function signIn(name, changes) {
  const tab = await open(`${PUBLIC_URL}/console/#audit`);
  await tab.press("Sign in with single sign-on");
  await tab.page.waitForURL(`${ISSUER}/**`);
  if (changes) {
    const url = new URL(tab.page.url());
    Object.entries(changes).forEach((pair) => url.searchParams.set(...pair));
    await tab.page.goto(url.href);
  }
  if (name) {
    await tab.page.fill("#username", name);
    await tab.page.fill("#password", "secret");
    await tab.page.click("#kc-login");
  }
  return tab;
}

const says = (tab, hasText) => tab.page.locator("body", { hasText }).waitFor();

const steps = {
  async "a person with a role signs in and out, and is named"() {
    const tab = await signIn("ann");
    await says(tab, "sso:ann");
    await tab.page.evaluate(async () => (await import("./api.js")).change("POST", "users", { body: { name: "press" } }));
    await tab.row("sso:ann", "by single sign-on", "user add");
    await tab.press("Sign out");
    // Keycloak still knows this browser.
    await tab.press("Sign in with single sign-on");
    await tab.row("sso:ann");
  },

  async "a person without a role, and each changed request, is refused"() {
    await says(await signIn("visitor"), "has no role");
    await says(await signIn("ann", { state: "another" }), "the state is not");
    await says(await signIn("ann", { nonce: "another" }), "its nonce is not");
    await says(await signIn("ann", { code_challenge: "a".repeat(43) }), "refuses the code");
    await says(await signIn("ann", { client_id: "app" }), "refuses the code");
    await says(await signIn(null, { redirect_uri: "https://other.example.org/" }), "Invalid parameter: redirect_uri");
  },

  async "a token works while Keycloak hangs"() {
    process.kill(Number(process.env.KEYCLOAK_PID), "SIGSTOP");
    const login = api("oidc/login");
    await open();
    assert.match(await (await login).text(), /does not answer/);
  },
};

const keys = { role_claim: "realm_access.roles", client_authentication: "client_secret_post" };
run(steps, { more: singleSignOn(ISSUER, "secret-of-the-console", keys) });
