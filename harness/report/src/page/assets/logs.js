// Lists the lines of the logs in the time in view, between the faults.

/** The most lines that are listed at once. */
const LISTED_LINES = 300;

const logSource = /** @type {HTMLSelectElement | null} */ (document.getElementById("log-source"));
const logSearch = /** @type {HTMLInputElement | null} */ (document.getElementById("log-search"));
logSource?.append(...page.logs.names.map((name, at) => new Option(name, String(at))));
logSource?.addEventListener("change", listLog);
logSearch?.addEventListener("input", listLog);

/** The start and the end of every fault, as rows of the list. */
const faultLines = page.faults.flatMap(({ fault, detail, start, end }) => [
  { time: start, label: "fault", text: `${fault} ${detail}` },
  ...end === null ? [] : [{ time: end, label: "heal", text: `${fault} ${detail}` }],
]);

/** A row as `logs/html.rs` writes it. @param {number} time @param {string} kind @param {string} cells Markup. */
function logRow(time, kind, cells) {
  return { time, markup: `<p class="${kind}"><span>${(Math.floor(time / 1e3) / 1e3).toFixed(3)}</span>${cells}</p>` };
}

function listLog() {
  if (!logSource || !logSearch) return;
  const { names, total, lines } = page.logs, query = logSearch.value.toLowerCase();
  // Nodes may log after the last event of the axis.
  const isInView = (/** @type {number} */ time) => time >= view.start && (time <= view.end || view.end >= page.end);
  const found = lines.filter(([time, log, text]) =>
    isInView(time) && (logSource.value === "" || log === Number(logSource.value)) && text.toLowerCase().includes(query));
  const listed = found.slice(0, LISTED_LINES), last = found[LISTED_LINES]?.[0] ?? Infinity;
  const rows = [
    ...listed.map(([time, log, text]) => logRow(time, "", `<b class="s${log % 5}">${escapeText(names[log])}</b><span>${escapeText(text)}</span>`)),
    ...faultLines.filter(({ time }) => isInView(time) && time < last)
      .map(({ time, label, text }) => logRow(time, "fault", `<b></b><span><i>${label}</i> ${escapeText(text)}</span>`)),
  ];
  element("log-lines").innerHTML = rows.sort((a, b) => a.time - b.time).map((row) => row.markup).join("");
  const number = (/** @type {number} */ count) => count.toLocaleString("en");
  element("log-count").textContent =
    (listed.length < found.length ? `The first ${listed.length} of ${number(found.length)} lines in view; zoom in for later ones.` :
      `${found.length} ${found.length === 1 ? "line" : "lines"} in view.`) +
    (lines.length < total ? ` The page holds a sample of ${number(lines.length)} of ${number(total)} lines. This prints all in view: ` +
      `harness logs RUN --from ${Math.floor(view.start / 1e3)}ms --to ${Math.ceil(view.end / 1e3)}ms` : "");
}
