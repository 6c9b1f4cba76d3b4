// Uses the site of the manual in a real browser. `.ci/site` builds the site and runs this file.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, test } = require("node:test");
const { pathToFileURL } = require("node:url");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

/** @typedef {import("playwright-core").Page} Tab */

const SITE = pathToFileURL(`${process.env.SITE}/`);
/** @type {string[]} */
const FILES = fs.readdirSync(SITE, { recursive: true });
// toc.html is the sidebar for browsers without scripts.
const PAGES = FILES.filter((file) => file.endsWith(".html") && !["toc.html", "404.html"].includes(file));
// axe is too slow for every page. These pages have tables, highlighted code and a picture; the night checks all.
const AUDITED = process.env.NIGHT === "1" ? PAGES : ["reference/faults.html", "debug/report.html", "start/walkthrough.html"];
const browser = chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-quic"] });
after(async () => (await browser).close());

/**
 * Opens a tab without a network. Any console message fails the test.
 * @param {"light" | "dark"} colorScheme @param {number} width @param {(tab: Tab) => Promise<void>} use
 */
async function withTab(colorScheme, width, use) {
  const tab = await (await browser).newPage({ colorScheme, viewport: { width, height: 800 }, offline: true });
  /** @type {string[]} */
  const messages = [];
  tab.on("console", (message) => messages.push(message.text())).on("pageerror", (error) => messages.push(error.message));
  // Compilers may run beside this test.
  tab.setDefaultTimeout(120_000);
  await use(tab);
  await tab.close();
  assert.deepEqual(messages, []);
}

/** Returns what axe finds. @param {Tab} tab */
async function audit(tab) {
  await tab.evaluate(axe.source);
  // Preloading would fetch the style sheets, which a page from a file may not do.
  const violations = await tab.evaluate(async () => (await axe.run({ preload: false, resultTypes: ["violations"] })).violations);
  return violations.map(({ id, nodes }) => `${tab.url()}: ${id}: ${nodes[0].html}`);
}

test("every relative link leads to a file and an anchor of the site", () => {
  const broken = [];
  for (const page of PAGES) {
    const address = new URL(page, SITE);
    for (const [, link] of fs.readFileSync(address, "utf8").matchAll(/<(?:a|img) [^>]*?(?:href|src)="([^":]+)"/g)) {
      const target = new URL(link, address), anchor = decodeURIComponent(target.hash.slice(1));
      const exists = target.href.startsWith(SITE.href) && fs.existsSync(target);
      if (!exists || (anchor && !fs.readFileSync(target, "utf8").includes(`id="${anchor}"`))) broken.push(`${page}: ${link}`);
    }
  }
  assert.deepEqual(broken, []);
});

test("the search finds a page, whose link shows an example", () => withTab("light", 1280, async (tab) => {
  await tab.goto(`${SITE}index.html`);
  await tab.click("#mdbook-search-toggle");
  await tab.fill("#mdbook-searchbar", "embedded store compactions");
  await tab.keyboard.press("End");
  const result = tab.locator('#mdbook-searchresults a[href*="reference/disks.html"]').first();
  await result.waitFor();
  assert.deepEqual(await audit(tab), []);
  await result.click();
  await tab.locator('main a[href$="examples/crash-points.html"]').first().click();
  await tab.getByRole("heading", { name: "store.toml" }).waitFor();
}));

for (const [scheme, width] of /** @type {const} */ ([["light", 380], ["dark", 1280]])) {
  test(`axe finds nothing, and the keyboard toggles the sidebar: ${scheme}, ${width} px`, () => withTab(scheme, width, async (tab) => {
    const found = [];
    for (const page of AUDITED) {
      await tab.goto(SITE + page);
      found.push(...await audit(tab));
    }
    assert.deepEqual(found, []);
    const wasVisible = await tab.isVisible("#mdbook-sidebar");
    await tab.press("#mdbook-sidebar-toggle", "Enter");
    assert.equal(await tab.getAttribute("#mdbook-sidebar", "aria-hidden"), String(wasVisible));
  }));
}
