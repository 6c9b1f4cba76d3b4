// The data of the page, and the part of it that the reader has chosen to see. Times are in microseconds.

/**
 * The part of the data that the scripts use. `content.rs` and `drawing.rs` explain every field.
 * @typedef {object} Page
 * @property {number} end
 * @property {string} unit
 * @property {Gap[]} gaps
 * @property {{ name: string, start: number, end: number }[]} phases
 * @property {{ fault: string, detail: string, start: number, end: number | null, effective: boolean | null }[]} faults
 * @property {{ node: string, stretches: { start: number, end: number, role: string, term: number }[] }[]} nodes
 * @property {{ node: string, periods: { start: number, version: string, is_upgraded: boolean }[] }[]} versions
 * @property {Record<string, string | undefined>} kinds
 * @property {{ bucket: number, ok: number[], fail: number[], info: number[], p50: Quantile[], p99: Quantile[] }} rate
 * @property {{ lanes: Lane[], keys: string[], errors: string[], rows: Row[], weights: number[] }} operations
 * @property {number} clients How many of the first lanes are known to show one client each. 0 if that was not recorded.
 * @property {Violation[]} violations
 * @property {{ start: number, end: number }} [scene] The time that leads up to the failure.
 * @property {{ path: string }[]} files
 * @property {{ names: string[], total: number, lines: [time: number, log: number, text: string][] }} logs
 * @property {string} markdown
 * @property {string | null} counterexample
 *
 * @typedef {[from: number, to: number]} Gap
 * @typedef {number | null} Quantile
 * @typedef {{ processes: number[] }} Lane
 * @typedef {[index: number, lane: number, process: number, start: number, end: number | null, outcome: number,
 *   key: number | null, node: number | null, text: string, error: number | null]} Row
 *
 * @typedef {object} Violation
 * @property {{ headline: string, culprit: number | null, contradicted: number | null, objection: string }} explanation
 * @property {{ unit: string, origin: number, length: number, gaps: Gap[], bars: Bar[], bands: Band[] }} drawing
 * @property {string | null} key
 * @property {{ from: number, to: number, why: string }[]} cycle
 * @property {number} start
 * @property {number} end
 *
 * @typedef {{ text: string, start: number, end: number }} Band
 * @typedef {{ index: number | null, process: string, node: string | null, role: string, is_deposed: boolean, text: string, outcome: string,
 *   is_marked: boolean, state: string, start: number, end: number | null }} Bar
 */

/** @type {Page} */
const page = JSON.parse(element("data").textContent);
const OUTCOMES = ["ok", "fail", "info"];
/** @type {Record<string, string>} */
const OUTCOME_WORDS = { ok: "ok", fail: "failed", info: "outcome unknown" };
const FONT_FAMILY = "system-ui, 'DejaVu Sans', sans-serif";

/** @typedef {(typeof operations)[number]} Operation */
const operations = page.operations.rows.map((row, at) => ({
  index: row[0], lane: row[1], process: row[2], start: row[3], end: row[4], outcome: OUTCOMES[row[5]],
  key: row[6], node: row[7], text: row[8],
  error: row[9] === null ? null : page.operations.errors[row[9]], weight: page.operations.weights[at] ?? 1,
}));
/** @type {Map<number | null, Operation>} */
const byIndex = new Map(operations.map((operation) => [operation.index, operation]));
const proofs = new Set(page.violations.flatMap((violation) => violation.drawing.bars.map((bar) => bar.index)));
const firstViolation = page.violations.at(0);
/** The operations that prove the first violation. */
const firstProof = firstViolation?.drawing.bars.flatMap((bar) => byIndex.get(bar.index) ?? []) ?? [];
/** The indexes of the answers of which at least one is wrong. */
const marked = new Set(firstViolation?.drawing.bars.filter((bar) => bar.is_marked).map((bar) => bar.index));
const culprit = byIndex.get(firstViolation?.explanation.culprit ?? null);
/** When the failure showed, if that is known. */
const failureTime = culprit?.end ?? page.scene?.end;

/** @type {{ start: number, end: number, matches: Operation[], selected: number | null }} */
const view = { start: 0, end: page.end, matches: operations, selected: null };

/** The operations that pass the filter and overlap the time in view. */
function inView() {
  return view.matches.filter((operation) => operation.start <= view.end && (operation.end ?? page.end) >= view.start);
}

/** An operation in one line, for labels and for the search. @param {Operation} operation */
function describe({ index, process, node, key, text, outcome, error }) {
  return `#${index} c${process}${node === null ? "" : " → n" + node}${key === null ? "" : " " + page.operations.keys[key]}: ` +
    `${text}, ${OUTCOME_WORDS[outcome]}${error ? ` (${error})` : ""}`;
}

/**
 * The operations on a key that contain every word of a query. Numbers match as a whole: `k1` does not find `k12`.
 * @param {number | null} key
 * @param {string} query
 */
function search(key, query) {
  const patterns = query.split(/\s+/).filter(Boolean).map((word) => new RegExp(
    (/^\d/.test(word) ? "(?<![\\w#])" : "") + word.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&") + (/\d$/.test(word) ? "(?!\\d)" : ""), "i"));
  return operations.filter((operation) => (key === null || operation.key === key) &&
    patterns.every((pattern) => pattern.test(`${describe(operation)} ${operation.outcome}`)));
}

/** The element with this id, which must exist. @param {string} id */
function element(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** The colours that were looked up since the theme last changed. @type {Map<string, string>} */
const colours = new Map();

/** A colour of the style sheet by its name. @param {string} name */
function colour(name) {
  const value = colours.get(name) ?? getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();
  colours.set(name, value);
  return value;
}

/** Escapes text for HTML. @param {string} text */
function escapeText(text) {
  return text.replace(/[&<>"']/g, (c) => "&#" + c.charCodeAt(0) + ";");
}
