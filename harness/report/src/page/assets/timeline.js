// Puts the panels on one axis, and lets the reader zoom, filter and select with pointer and keyboard.

/** A canvas of `timeline.html`. */
class Panel {
  /** @param {string} id @param {number} height Zero hides the panel. @param {Draw} draw */
  constructor(id, height, draw) {
    this.canvas = /** @type {HTMLCanvasElement} */ (element(id));
    this.canvas.style.height = height + "px";
    this.canvas.closest("figure")?.toggleAttribute("hidden", height === 0);
    this.draw = draw;
    this.surface = new Surface(this.canvas, height, [0, page.end]);
    /** Where a drag began. @type {number | null} */
    this.anchor = null;
    /** The mark that the keyboard points at. */
    this.cursor = 0;
    this.listen();
  }

  paint() {
    this.surface = new Surface(this.canvas, this.surface.height, this.draw === drawOverview ? [0, page.end] : [view.start, view.end]);
    if (this.surface.height) this.draw(this.surface);
    this.surface.markFailure(this.draw === drawAxis ? TICK_TOP : 0);
  }

  listen() {
    const { canvas } = this;
    canvas.onpointerdown = (event) => {
      if (event.button !== 0) return;
      this.anchor = event.offsetX;
      canvas.setPointerCapture(event.pointerId);
    };
    canvas.onpointermove = (event) => {
      if (this.anchor === null) return this.showLabel(this.markAt(event));
      this.paint();
      this.surface.box(this.between(this.anchor, event.offsetX), 0, this.surface.height, "text", 0.2);
    };
    canvas.onpointerup = (event) => {
      if (this.anchor === null) return;
      if (Math.abs(event.offsetX - this.anchor) > 4) show(...this.between(this.anchor, event.offsetX));
      else this.open(this.markAt(event));
      this.anchor = null;
    };
    canvas.onpointercancel = () => { this.anchor = null; this.paint(); };
    canvas.onpointerleave = (event) => { if (event.pointerType === "mouse") this.showLabel(); };
    canvas.onblur = () => this.showLabel();
    canvas.onfocus = () => { if (this.anchor === null) this.moveCursor(0); };
    canvas.ondblclick = () => show(0, page.end);
    canvas.onkeydown = (event) => {
      if (event.key === "Enter") this.open(this.surface.marks[this.cursor]);
      else if (event.key === "ArrowDown" || event.key === "ArrowUp") this.moveCursor(event.key === "ArrowDown" ? 1 : -1);
      else return;
      event.preventDefault();
    };
  }

  /** The times between two pixels. @param {number} a @param {number} b @returns {[number, number]} */
  between(a, b) {
    return [this.surface.axis.time(Math.min(a, b)), this.surface.axis.time(Math.max(a, b))];
  }

  /** The nearest mark within a few pixels. @param {PointerEvent} event */
  markAt({ offsetX: x, offsetY: y }) {
    let best, reach = 6;
    for (const mark of this.surface.marks) {
      const distance = Math.hypot(x - clamp(x, mark.from, mark.to), y - clamp(y, mark.top, mark.top + mark.height));
      if (distance <= reach) [best, reach] = [mark, distance];
    }
    return best;
  }

  /** @param {number} by */
  moveCursor(by) {
    this.cursor = clamp(this.cursor + by, 0, this.surface.marks.length - 1);
    this.showLabel(this.surface.marks[this.cursor]);
  }

  /** @param {Mark} [mark] */
  open(mark) {
    if (typeof mark?.about === "object") select(mark.about.index);
    else this.showLabel(mark);
  }

  /** Shows the label of a mark below it, or hides the label. @param {Mark} [mark] */
  showLabel(mark) {
    const label = element("label"), { left, top } = this.canvas.getBoundingClientRect();
    label.textContent = typeof mark?.about === "object" ? describe(mark.about) : mark?.about ?? "";
    if (!mark) return;
    label.style.left = clamp(left + mark.from, 0, document.documentElement.clientWidth - label.offsetWidth - 4) + "px";
    label.style.top = scrollY + top + mark.top + mark.height + 6 + "px";
  }
}

const hasCharts = page.unit === "time" && operations.length > 0;
const panels = [
  new Panel("overview", 30, drawOverview),
  new Panel("axis", page.phases.length || page.gaps.length ? 42 : 24, drawAxis),
  new Panel("faults", faultRows.length * ROW_HEIGHT, drawFaults),
  new Panel("nodes", page.nodes.length * ROW_HEIGHT, drawNodes),
  new Panel("versions", page.versions.length * ROW_HEIGHT, drawVersions),
  new Panel("rate", hasCharts ? 96 : 0, drawRate),
  new Panel("latency", hasCharts ? 150 : 0, drawLatency),
  new Panel("clients", page.operations.lanes.length * LANE_HEIGHT, drawClients),
  new Panel("proof-operations", firstProof.length * PROOF_ROW_HEIGHT, drawProof),
];
const keyField = /** @type {HTMLSelectElement} */ (element("key"));
const searchField = /** @type {HTMLInputElement} */ (element("search"));

function drawPanels() {
  for (const panel of panels) panel.paint();
  listLog();
  const length = view.end - view.start, { gaps } = panels[1].surface.axis;
  element("label").textContent = "";
  element("range").textContent = `${timeText(view.start, length / 100)} to ${timeText(view.end, length / 100)}` +
    gaps.map(([from, to]) => `, ≈ is ${lengthText(to - from)}`).join("");
}

/** Zooms the axis, at most to the whole run. @param {number} start @param {number} end */
function show(start, end) {
  const length = Math.min(page.end, Math.max(10, end - start));
  view.start = clamp(start, 0, page.end - length);
  view.end = view.start + length;
  drawPanels();
}

/** Multiplies the length in view by `factor`, and moves it by `shift` lengths. @param {number} factor */
function zoom(factor, shift = 0) {
  const length = view.end - view.start, middle = view.start + length * (0.5 + shift);
  show(middle - (length * factor) / 2, middle + (length * factor) / 2);
}

function applyFilter() {
  view.matches = search(keyField.value === "" ? null : Number(keyField.value), searchField.value);
  const isFiltered = keyField.value !== "" || searchField.value !== "";
  element("found").textContent = isFiltered ? `${view.matches.length} of ${operations.length} ${isSampled ? "drawn " : ""}operations` : "";
  element("matches").innerHTML = searchField.value ? titledList("Matches", links(view.matches, 5)) : "";
  drawPanels();
}

/** Clears the search and chooses a key. @param {number | null} key */
function resetFilter(key) {
  [keyField.value, searchField.value] = [String(key ?? ""), ""];
  applyFilter();
}

/** Marks an operation, brings it into view and shows its details. `null` closes them. @param {number | null} index */
function select(index) {
  const operation = byIndex.get(index);
  view.selected = index;
  element("detail").hidden = index === null;
  element("detail-text").innerHTML = index === null ? "" : detailOf(index);
  history.replaceState(null, "", index === null ? location.href.split("#")[0] : "#op-" + index);
  if (operation && !view.matches.includes(operation)) resetFilter(null);
  const half = (view.end - view.start) / 2;
  if (operation && (operation.start < view.start || operation.start > view.end)) show(operation.start - half, operation.start + half);
  else drawPanels();
}

/** Selects the next or previous operation that passes the filter. @param {number} by */
function step(by) {
  const { matches } = view, at = matches.findIndex((operation) => operation.index === view.selected);
  const next = at < 0 ? matches.findIndex((operation) => operation.start >= view.start) : at + by;
  if (matches.length) select(matches[clamp(next, 0, matches.length - 1)].index);
}
