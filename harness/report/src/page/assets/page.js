// Connects buttons, keys, anchors, theme and print, and draws the page.

/** Short names for the sections with long headings. @type {Record<string, string | undefined>} */
const SECTION_NAMES = { violation: "Failure", verdict: "Verdict", exchanges: "Requests", logs: "Logs", messages: "Messages", timeline: "Run", coverage: "Tested", reading: "Legend" };

/** Adds a bar with a link to each section. */
function addNavigation() {
  const items = [...document.querySelectorAll("main > section[id]")].map((section) => {
    const name = SECTION_NAMES[section.id] ?? section.querySelector("h2")?.textContent ?? section.id;
    return tag("a", { href: "#" + section.id }, escapeText(name));
  });
  document.body.insertAdjacentHTML("afterbegin", tag("nav", { "aria-label": "Sections" }, items.join("")));
}

/** Zooms the axis to the failure, and moves to an element. @param {string} id */
function showFailure(id) {
  const period = firstProof.length ? firstViolation : page.scene ?? firstViolation;
  if (!period) return;
  const keys = new Set(firstProof.map((operation) => operation.key));
  const margin = period === page.scene ? (period.end - period.start) / 2 : 0;
  if (view.selected !== null) select(null);
  resetFilter(keys.size === 1 ? [...keys][0] : null);
  show(period.start - margin, period.end + margin);
  element(id).scrollIntoView();
  element(id).focus({ preventScroll: true });
}

function followAnchor() {
  const id = location.hash.slice(1), target = document.getElementById(id || "data");
  if (id === "violation") showFailure(id);
  if (target instanceof HTMLDetailsElement) target.open = true;
  if (!/^op-\d+$/.test(id)) return;
  const index = Number(id.slice(3)), operation = byIndex.get(index);
  const isOfProof = operation && firstProof.includes(operation);
  if (isOfProof) showFailure("timeline");
  else if (operation) show(operation.start - 4 * latency(operation), operation.start + 8 * latency(operation));
  select(index);
  element(isOfProof ? "proof-operations" : "clients").scrollIntoView();
  element("close").focus();
}

function closeDetail() {
  if (element("detail").contains(document.activeElement)) element("timeline").focus({ preventScroll: true });
  select(null);
}

function drawPage() {
  colours.clear();
  drawViolations(document);
  drawPanels();
}

const buttons = {
  "in-run": () => showFailure("timeline"),
  "to-failure": () => showFailure("timeline"),
  "copy-markdown": () => copy("summary.md", page.markdown),
  "copy-svg": () => copy("violation.svg", svgFile()),
  "save-svg": () => save("violation.svg", svgFile()),
  "save-counterexample": () => save("counterexample.jsonl", page.counterexample ?? ""),
  "zoom-in": () => zoom(0.5),
  "zoom-out": () => zoom(2),
  reset: () => { resetFilter(null); show(0, page.end); },
  close: closeDetail,
};
for (const [id, action] of Object.entries(buttons)) document.getElementById(id)?.addEventListener("click", action);

/** @type {Record<string, () => void>} */
const shortcuts = {
  v: () => showFailure(firstViolation ? "violation" : "verdict"), j: () => step(1), k: () => step(-1), Escape: closeDetail, "/": () => searchField.focus(),
  "+": buttons["zoom-in"], "=": buttons["zoom-in"], "-": buttons["zoom-out"], 0: buttons.reset,
  ArrowLeft: () => zoom(1, -0.25), ArrowRight: () => zoom(1, 0.25),
};
document.addEventListener("keydown", (event) => {
  if (event.target === searchField && event.key === "Enter") step(event.shiftKey ? -1 : 1);
  const isTyping = event.target instanceof HTMLInputElement || event.target instanceof HTMLSelectElement;
  if (isTyping && event.key === "Escape") element("timeline").focus({ preventScroll: true });
  else if (isTyping || event.ctrlKey || event.metaKey || event.altKey || !Object.hasOwn(shortcuts, event.key)) return;
  event.preventDefault();
  shortcuts[event.key]();
});

const collator = new Intl.Collator("en", { numeric: true });
keyField.append(...page.operations.keys.map((key, at) => new Option(key, String(at))).sort((a, b) => collator.compare(a.text, b.text)));
keyField.closest("label")?.toggleAttribute("hidden", page.operations.keys.length === 0);
keyField.addEventListener("change", applyFilter);
searchField.addEventListener("input", applyFilter);
for (const folded of document.querySelectorAll("#others > details")) folded.addEventListener("toggle", () => drawViolations(folded));
window.addEventListener("hashchange", followAnchor);
window.addEventListener("resize", drawPage);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawPage);
// Scripts do not run once the page is laid out for paper, so it takes the width and colours of paper before.
window.addEventListener("beforeprint", () => { document.documentElement.classList.add("paper"); drawPage(); });
window.addEventListener("afterprint", () => { document.documentElement.classList.remove("paper"); drawPage(); });
element("to-failure").hidden = failureTime === undefined;
element("to-failure").textContent = `┃ Failure at ${timeText(failureTime ?? 0, 1e3)}`;
addNavigation();
drawPage();
followAnchor();
