// Uses reports in a real browser, as a reader would. `.ci/browser` runs this file. Any console message fails the test.

const assert = require("node:assert/strict");
const { execFileSync, spawn, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { after, test } = require("node:test");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

/** @typedef {import("playwright-core").Page} Tab */

const HARNESS = process.env.HARNESS ?? "harness", RUNS = path.join(__dirname, "../../testdata/runs");
const INVALID = path.join(RUNS, "invalid"), PHONE = { width: 380, height: 800 };
const folder = fs.mkdtempSync(path.join(require("node:os").tmpdir(), "report-"));
const browser = chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-quic"] });
after(async () => {
  fs.rmSync(folder, { recursive: true });
  await (await browser).close();
});

/** Writes the report of a run or history, and returns its address. @param {string} input */
function report(input) {
  const output = path.join(folder, "report.html");
  execFileSync(HARNESS, ["report", input, "--output", output]);
  return "file://" + output;
}

/**
 * Writes the report of operations that take 0.5 ms each.
 * @param {string} workload @param {[startMs: number, f: string, key: string | undefined, value: unknown][]} rows
 */
function reportOf(workload, rows) {
  const events = rows.flatMap(([ms, f, key, value], at) => [
    { index: 2 * at, time: ms * 1e6, process: at % 4, type: "invoke", f, key, value: f === "read" ? null : value },
    { index: 2 * at + 1, time: ms * 1e6 + 5e5, process: at % 4, type: "ok", f, key, value },
  ]);
  const file = path.join(folder, "history.jsonl");
  fs.writeFileSync(file, [{ history: 1, workload, initial: null }, ...events].map((line) => JSON.stringify(line) + "\n").join(""));
  return report(file);
}

/** @param {string} address @param {(tab: Tab) => Promise<void>} use */
async function visit(address, use) {
  const tab = await (await browser).newPage({ viewport: { width: 1280, height: 800 }, permissions: ["clipboard-read", "clipboard-write"] });
  /** @type {string[]} */
  const messages = [];
  tab.on("console", (message) => messages.push(message.text())).on("pageerror", (error) => messages.push(error.message));
  await tab.goto(address);
  await use(tab);
  await tab.close();
  assert.deepEqual(messages, []);
}

/** @param {Tab} tab @param {string} selector */
async function assertOnScreen(tab, selector) {
  const box = await tab.locator(selector).first().boundingBox();
  assert.ok(box && box.height > 0 && box.y >= 0 && box.y + box.height <= 800, `${selector} is at ${JSON.stringify(box)}`);
}

/** Nothing may be wider than the window, no text may leave its drawing, and axe must find nothing. @param {Tab} tab */
async function assertReadable(tab) {
  await tab.evaluate(() => {
    for (const folded of document.querySelectorAll("details")) folded.open = true;
    return new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
  });
  assert.equal(await tab.evaluate(() => document.documentElement.scrollWidth), tab.viewportSize()?.width);
  assert.deepEqual(await tab.$$eval("svg text", (texts) => texts.filter((text) =>
    text.getBoundingClientRect().right > (text.closest("svg")?.getBoundingClientRect().right ?? 0)).map((text) => text.textContent)), []);
  await tab.evaluate(axe.source);
  const { violations } = await tab.evaluate(() => axe.run());
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
}

/** The pixels of the rate and the latency. @param {Tab} tab */
function charts(tab) {
  return tab.$$eval("#rate, #latency", (all) => all.map((canvas) => /** @type {HTMLCanvasElement} */ (canvas).toDataURL()));
}

test("the first screen shows the violation, in light, in dark and on a phone", () => visit(report(INVALID), async (tab) => {
  for (const selector of ["h1", ".drawing svg", ".reasons"]) await assertOnScreen(tab, selector);
  assert.match(await tab.textContent(".drawing") ?? "", /write 9002.*deposed leader.*read → 9001.*✗.*n1 cut off/);
  await assertReadable(tab);
  await tab.emulateMedia({ colorScheme: "dark" });
  await tab.waitForSelector('svg > rect:not([fill="#ffffff"])');
  await tab.setViewportSize(PHONE);
  await assertReadable(tab);
  await assertOnScreen(tab, ".drawing svg");
}));

test("the whole run comes directly after the proof", () => visit(report(INVALID), async (tab) => {
  assert.equal(await tab.getAttribute("#violation + section", "id"), "timeline");
}));

test("the edges between transactions have Elle's labels", () => {
  // Each transaction reads the other's append.
  const address = reportOf("append", [
    [1, "txn", undefined, [["append", "x", 1], ["r", "y", [1]]]],
    [2, "txn", undefined, [["append", "y", 1], ["r", "x", [1]]]],
  ]);
  return visit(address, async (tab) => {
    assert.deepEqual(await tab.locator(".drawing g text").allTextContents(), ["1 wr", "2 wr"]);
    await assertReadable(tab);
  });
});

test("zoom, filter and search change the charts, and the axis stays in view", () => visit(report(INVALID), async (tab) => {
  const drag = () => tab.dragAndDrop("#rate", "#rate", { sourcePosition: { x: 400, y: 40 }, targetPosition: { x: 800, y: 40 } });
  for (const change of [drag, () => tab.selectOption("#key", { index: 1 }), () => tab.fill("#search", "n1 read 9001")]) {
    await tab.click("#reset");
    const before = await charts(tab);
    await change();
    assert.ok((await charts(tab)).every((pixels, at) => pixels !== before[at]), String(change));
  }
  assert.match(await tab.innerText("#found"), /^1 of /);
  await tab.click("#matches a");
  await tab.waitForSelector("#detail h2:has-text('read → 9001')");
  await assertOnScreen(tab, "#axis");
  await assertReadable(tab);
}));

test("anchors and keys lead to operations, labels and the violation", () => visit(report(INVALID) + "#op-108", async (tab) => {
  assert.match(await tab.innerText("#detail h2"), /write 9002/);
  await tab.keyboard.press("j");
  assert.doesNotMatch(tab.url(), /op-108/);
  for (const key of ["Escape", "0", "+", "ArrowLeft", "ArrowLeft"]) await tab.keyboard.press(key);
  assert.ok(await tab.isHidden("#detail"));
  assert.deepEqual(await tab.evaluate(() => [view.start, view.end / page.end]), [0, 0.5]);
  await tab.focus("#nodes");
  assert.match(await tab.innerText("#label"), /^n1 /);
  await tab.hover("#nodes", { position: { x: 600, y: 50 } });
  assert.match(await tab.innerText("#label"), /^n3 /);
  await tab.keyboard.press("v");
  await assertOnScreen(tab, ".drawing svg");
  assert.match(await tab.innerText("#range"), /^2\.8\d+ s to 2\.9/);
}));

test("the failure is marked in every panel, and the details leave its proof in view", () => visit(report(INVALID), async (tab) => {
  await tab.click("#in-run");
  for (const selector of ["nav", "#proof-operations", "#nodes"]) await assertOnScreen(tab, selector);
  assert.ok(await tab.evaluate(() => panels.every(({ surface: { ctx, axis, height } }) => {
    const [red, green] = ctx.getImageData(Math.round(axis.x(failureTime ?? 0)), height - 1, 1, 1).data;
    return height === 0 || red > green + 50;
  })));
  await tab.press("#proof-operations", "Enter");
  assert.ok(await tab.evaluate(() => element("clients").getBoundingClientRect().right <= element("detail").getBoundingClientRect().left));
  await tab.click("nav >> text=Checks");
  await assertOnScreen(tab, "#checks h2");
}));

test("a dark page is printed light and at the width of paper", () => visit(report(INVALID), async (tab) => {
  await tab.emulateMedia({ colorScheme: "dark" });
  await tab.evaluate(() => addEventListener("beforeprint", () => {
    const widths = [...document.querySelectorAll("svg, canvas, table")].map((drawn) => drawn.clientWidth);
    document.title = `${Math.max(...widths)} ${document.querySelector("svg > rect")?.getAttribute("fill")}`;
  }));
  await tab.pdf({ format: "A4" });
  assert.equal(await tab.title(), "700 #ffffff");
}));

test("the drawing, the explanation and the counterexample can be taken along", () => visit(report(INVALID), async (tab) => {
  await tab.context().setOffline(true);
  await tab.click("#copy-markdown");
  await tab.waitForSelector("#done:has-text('Copied')");
  assert.match(await tab.evaluate(() => navigator.clipboard.readText()), /^### INVALID: n1 returned 9001/);
  for (const button of ["#save-counterexample", "#save-svg"]) {
    const [download] = await Promise.all([tab.waitForEvent("download"), tab.click(button)]);
    await download.saveAs(path.join(folder, download.suggestedFilename()));
  }
  assert.equal(spawnSync(HARNESS, ["check", path.join(folder, "counterexample.jsonl")]).status, 1);
  await tab.goto("file://" + path.join(folder, "violation.svg"));
  await assertOnScreen(tab, "text:has-text('read → 9001')");
}));

test("markup, control characters and a megabyte of text stay text", () => {
  const odd = (/** @type {string} */ fill) => "</script><img>\"'\u001b\u202eשלום" + fill.repeat(1e6 / fill.length), key = odd("k");
  return visit(reportOf("kv", [[1, "write", key, odd("W")], [2, "write", key, odd("a ")], [3, "read", key, odd("W")]]), async (tab) => {
    assert.match(await tab.innerText("h1"), /<\/script><img>.*\\u\{202e\}/);
    assert.ok(fs.statSync(path.join(folder, "report.html")).size < 1e6);
    await assertOnScreen(tab, ".drawing svg");
    await tab.fill("#search", "<img>");
    await tab.keyboard.press("Enter");
    assert.equal(await tab.locator("img").count(), 0);
    await tab.setViewportSize(PHONE);
    await assertReadable(tab);
  });
});

/** Writes the report of the invalid run with these logs. @param {Record<string, [ms: number, text: string][]>} logs */
function reportWithLogs(logs) {
  const run = fs.mkdtempSync(path.join(folder, "run-"));
  fs.cpSync(INVALID, run, { recursive: true });
  for (const [node, lines] of Object.entries(logs)) {
    const log = path.join(run, "nodes", node, "log");
    let length = 0;
    fs.mkdirSync(path.dirname(log), { recursive: true });
    fs.writeFileSync(log, lines.map(([, text]) => text + "\n").join(""));
    fs.writeFileSync(log + ".times", '{"times":1}\n' + lines.map(([ms, text]) => `[${ms * 1e6},${length += new TextEncoder().encode(text).length + 1}]\n`).join(""));
  }
  return report(run);
}

test("the logs show the failure, and the log of the whole run follows the zoom", () => {
  const address = reportWithLogs({
    n1: [[100, "starts"], [2850, "loses <img src=x> \u001b[2J" + "w".repeat(1e6)]],
    n2: Array.from({ length: 20 }, (_, at) => [at ? 2840 + at : 1, `tick ${at}`]),
    n3: [[2, "up"], [2870, "up"]], n4: [[2871, "up"]], n5: [[2872, "up"]],
  });
  return visit(address, async (tab) => {
    assert.match(await tab.innerText("#logs .marked"), /★ loses <img src=x> \\u\{1b\}.*bytes in all/);
    assert.match(await tab.innerText("#logs .failure"), /n1 returned 9001/);
    assert.doesNotMatch(await tab.innerText("#logs"), /tick 5/);
    await tab.locator("#logs summary", { hasText: "8 more lines from n2" }).click();
    assert.match(await tab.innerText("#logs"), /tick 5/);
    assert.match(await tab.innerText("#log-lines"), /starts[^]*fault partition[^]*loses <img/);
    await tab.keyboard.press("+");
    assert.doesNotMatch(await tab.innerText("#log-lines"), /starts/);
    await tab.click("#reset");
    await tab.locator("#log-search").pressSequentially("k 10");
    assert.equal(await tab.innerText("#log-count"), "1 line in view.");
    await tab.fill("#log-search", "");
    await tab.selectOption("#log-source", "n3");
    assert.equal(await tab.innerText("#log-count"), "2 lines in view.");
    await tab.selectOption("#log-source", "all");
    assert.equal(await tab.locator("img").count(), 0);
    await assertReadable(tab);
    await tab.emulateMedia({ colorScheme: "dark" });
    await tab.setViewportSize(PHONE);
    await assertReadable(tab);
  });
});

test("a long gap is compressed, and the ticks on both sides are right", () => {
  const address = reportOf("append", [[1, "txn", undefined, [["append", "x", 1]]], [60001, "txn", undefined, [["r", "x", []]]]]);
  return visit(address, async (tab) => {
    assert.match(await tab.textContent(".drawing") ?? "", /s compressed/);
    assert.match(await tab.innerText("#range"), /≈ is (59\.9|60)/);
    const { ticks, marks } = await tab.evaluate(() => ({ ticks: panels[1].surface.axis.ticks("time"), marks: panels[7].surface.marks }));
    assert.ok(marks[0].to - marks[0].from > 100);
    assert.equal(ticks.find(({ text }) => text === "0.0010 s")?.x, marks[0].from);
    const inside = ticks.find(({ text }) => text === "60.0014 s")?.x ?? 0;
    assert.equal(((inside - marks[1].from) / (marks[1].to - marks[1].from)).toFixed(2), "0.80");
  });
});

test("the rate of a filtered sample is an estimate and says so", () => {
  const address = reportOf("kv", Array.from({ length: 30000 }, (_, at) => [at, "read", "k" + (at % 3), null]));
  return visit(address, async (tab) => {
    const total = () => tab.evaluate(() => buckets(panels[1].surface.axis).reduce((sum, { counts }) => sum + counts[0], 0));
    assert.deepEqual([await total(), await tab.isVisible("#estimated")], [30000, false]);
    await tab.selectOption("#key", "k1");
    assert.ok(Math.abs(await total() - 10000) < 500 && await tab.isVisible("#estimated"));
  });
});

test("the page of a night leads from a cause to its proof", async () => {
  // Both nights must have one id. That of a wrong total follows from one answer, while a stale read may pass for a missed write.
  fs.writeFileSync(path.join(folder, "plan.toml"), "[[runs]]\nbug = 'transaction-in-halves'\nworkload = 'bank'\nfaults = 'none'\nfail-fast = true");
  for (let night = 0; night < 2; night++) assert.equal(spawnSync(HARNESS, ["nightly", "plan.toml"], { cwd: folder }).status, 1);
  await visit("file://" + path.join(folder, "results/nights/latest/index.html"), async (tab) => {
    await assertOnScreen(tab, "text=1 earlier night");
    await assertReadable(tab);
    await tab.setViewportSize(PHONE);
    await assertReadable(tab);
    await tab.locator("a").first().click();
    await tab.waitForSelector(".drawing svg");
  });
});

test("the list of runs can be searched and filtered", async (context) => {
  const server = spawn(HARNESS, ["serve", RUNS, "--port", "0"]);
  context.after(() => server.kill());
  await visit(String(await once(server.stdout, "data")).trim().split(" ")[1], async (tab) => {
    await tab.setViewportSize(PHONE);
    await assertReadable(tab);
    await tab.fill("#search", "local-read 9001");
    assert.deepEqual(await tab.locator("a:visible").allInnerTexts(), ["invalid"]);
    await tab.fill("#search", "");
    await tab.selectOption("#verdict", "valid");
    await tab.locator("a:visible").click();
    await tab.waitForSelector("h1:has-text('No violation was found')");
    await assertReadable(tab);
  });
});

/** Writes the report of the invalid run with one more file. @param {string} name @param {object[]} lines */
function reportWithFile(name, lines) {
  const run = fs.mkdtempSync(path.join(folder, "run-"));
  fs.cpSync(INVALID, run, { recursive: true });
  fs.writeFileSync(path.join(run, name), lines.map((line) => JSON.stringify(line) + "\n").join(""));
  return report(run);
}

test("the messages follow a value, tell its fates, and unfold with the keyboard", () => {
  const message = (/** @type {number} */ ms, /** @type {number} */ to, /** @type {object} */ rest) =>
    ({ sent: ms * 1e6, ended: ms * 1e6 + 5e5, from: 2, to, kind: "append", text: "write k7 9002", values: ["9002"], weight: "ordinary", fate: "delivered", ...rest });
  return visit(reportWithFile("messages.jsonl", [
    { messages: 1, nodes: 5, from: 1e9, to: 3e9, failure: 2.9e9, total: 5, values: ["9002"], notes: [] },
    message(2870, 3, { kind: "<img src=x>", text: "</script><b>", values: [], weight: "routine", skipped: 7 }),
    message(2880, 1, { held: "partition", ended: 3334e6 }),
    message(2880, 3, {}),
    message(2880, 4, { fate: "missing", ended: 9e9 }),
    message(2890, 5, { text: "write k7 17", values: ["17"] }),
  ]), async (tab) => {
    const rows = async () => (await tab.locator("#diagram tr").allTextContents()).join("\n");
    assert.match(await rows(), /partition begins[^]*n2 → n1 n3 n4 append write k7 9002n1: held by partition, delivered at 3.334 s; n3: delivered; n4: not delivered by 9.0 s[^]*✗ n1 answers/);
    assert.match(await tab.textContent("#journeys") ?? "", /reached n3 by 2.88\d s; reached n1 only after the failure, at 3.334 s; no message here brought it to n4 n5/);
    await tab.getByRole("button", { name: "1 <img src=x> · 7 more not kept" }).press("Enter");
    assert.match(await tab.textContent("#diagram tr:focus") ?? "", /n2 → n3 <img src=x> <\/script><b>/);
    await assertReadable(tab);
    await tab.fill("#follow", "17");
    assert.deepEqual(await tab.locator("#diagram mark").allTextContents(), ["17"]);
    await tab.emulateMedia({ colorScheme: "dark" });
    await tab.setViewportSize(PHONE);
    await assertReadable(tab);
    assert.ok(await tab.$eval("#diagram", (box) => box.scrollWidth <= box.clientWidth));
  });
});

test("the traffic of links follows the zoom, and is read with the keyboard", () => {
  const links = [{ from: "n2", to: "n1", bytes: [900, 0, 0, 40], held: [0, 0, 0, 6], dropped: [0, 0, 0, 2] }];
  return visit(reportWithFile("network.json", [{ network: 1, traffic: { start: 0, bucket: 9e8, links } }]), async (tab) => {
    await tab.focus("#links");
    assert.match(await tab.textContent("#label") ?? "", /^n2 → n1: 900 bytes delivered, 0 packets held/);
    await tab.press("#in-run", "Enter");
    await tab.focus("#links");
    assert.match(await tab.textContent("#label") ?? "", /^n2 → n1: 40 bytes delivered, 6 packets held, 2 dropped in 900 ms from 2.700 s/);
    await assertReadable(tab);
  });
});
