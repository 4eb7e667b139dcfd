// One page of the console. It is used by labels and roles, as a person or a screen reader finds them.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const axe = require("axe-core");

/** Longer than any step takes on a loaded machine, in milliseconds. */
const PATIENCE = 60_000;

class Tab {
  /** Exceptions, violations of the content security policy, and requests to other hosts. */
  faults = [];

  constructor(page) {
    this.page = page;
    page.setDefaultTimeout(PATIENCE);
    page.on("pageerror", (error) => this.faults.push(error.stack));
    page.on("console", (line) => /Content Security|Trusted/.test(line.text()) && this.faults.push(line.text()));
    page.on("request", (request) => /^https?:\/\/(127\.0\.0\.1|console\.test):/.test(request.url()) || this.faults.push(request.url()));
  }

  text = () => this.page.locator("main").innerText();
  sees = (text) => this.page.locator("main", { hasText: text }).waitFor();
  button = (name, within = this.page) => within.getByRole("button", { name, exact: true });
  press = (name) => this.button(name).first().click();
  follow = (name) => this.page.getByRole("link", { name, exact: true }).first().click();
  choose = (label, value) => this.page.getByRole("combobox", { name: label, exact: true }).selectOption(value);

  /** Waits for a row with all these texts. */
  row = (...texts) =>
    texts
      .reduce((rows, hasText) => rows.filter({ hasText }), this.page.locator("tbody tr"))
      .first()
      .waitFor();

  /** The first column of the first table. */
  names = () => this.page.locator("table").first().locator("td:first-child").allTextContents();

  async go(view, query = {}) {
    const heading = await this.page.$("h1");
    await this.page.evaluate((hash) => (location.hash = hash), `${view}?${new URLSearchParams({ ...query, visit: Date.now() })}`);
    await heading.waitForElementState("hidden");
    await this.page.locator("main section").first().waitFor();
    await this.page.locator("main", { hasNotText: "Loading…" }).waitFor();
  }

  async fill(values) {
    for (const [label, value] of Object.entries(values))
      await this.page
        .getByLabel(new RegExp(`^${label}`))
        .first()
        .fill(value);
  }

  /** Presses a button of the dialog, and waits until that closes. Returns whether a plan had to be accepted on the way. */
  async confirm(name) {
    const button = await this.button(name, this.page.getByRole("dialog")).elementHandle();
    await button.click();
    const accept = this.button("Accept and change");
    await Promise.race([button.waitForElementState("hidden"), accept.waitFor()]);
    const asks = await accept.isVisible();
    if (asks) await accept.click();
    await button.waitForElementState("hidden");
    return asks;
  }

  /** The bytes that a click saves. */
  async download(click) {
    const [saved] = await Promise.all([this.page.waitForEvent("download"), click()]);
    return fs.readFileSync(await saved.path());
  }

  /** Checks what is shown for accessibility and width: dark on a phone, and light on a desk. */
  async isUsable() {
    await this.page.evaluate(`window.axe ? 0 : (() => { ${axe.source} })()`);
    for (const [width, colorScheme] of [
      [390, "dark"],
      [1400, "light"],
    ]) {
      await this.page.setViewportSize({ width, height: 800 });
      await this.page.emulateMedia({ colorScheme });
      const violations = await this.page.evaluate(async () => (await axe.run({ resultTypes: ["violations"] })).violations);
      assert.deepEqual(
        violations.map(({ id, nodes }) => `${width} ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
        [],
      );
      assert.equal(await this.page.evaluate(() => document.documentElement.scrollWidth), width, "the page scrolls sideways");
    }
  }
}

module.exports = { Tab, PATIENCE };
