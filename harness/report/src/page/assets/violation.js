// Draws a counterexample as SVG: one row per operation with the state after it, and the faults below. The SVG needs no style sheet.

const LINE_HEIGHT = 17, AXIS_HEIGHT = 24, BAR_HEIGHT = 10, STATE_WIDTH = 130;
/** How much of the axis the gaps get if faults lie in them. */
const FAULTY_GAPS_SHARE = 0.6;
/** Elle's labels for the dependencies that have no key. The others begin with theirs, as in `rw x`. @type {Record<string, string | undefined>} */
const EDGE_LABELS = { "real time": "rt", process: "p" };
const ruler = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));

/** @param {string} name @param {Record<string, string | number>} attributes @param {string} content Markup. */
function tag(name, attributes, content = "") {
  const written = Object.entries(attributes).map(([key, value]) =>
    ` ${key}="${typeof value === "number" ? Number(value.toFixed(2)) : escapeText(value)}"`);
  return `<${name}${written.join("")}>${content}</${name}>`;
}

/** Breaks a text into lines in the font of `ruler`, between words where possible. @param {string} text @param {number} room */
function wrap(text, room) {
  const fits = (/** @type {string} */ line) => ruler.measureText(line.trimEnd()).width <= room, lines = [""];
  for (const piece of text.split(/(?<= )/).flatMap((word) => (fits(word) ? [word] : [...word]))) {
    if (fits(lines.at(-1) + piece)) lines[lines.length - 1] += piece;
    else lines.push(piece);
  }
  return lines;
}

/** Returns lines as markup, in which a wrong read between » and « stands out. @param {string[]} lines */
function withMarks(lines) {
  let isMarked = false;
  return lines.map((line) => line.split(/(?=»read)|(?<=«)/).map((part) => {
    isMarked ||= part.startsWith("»read");
    const markup = isMarked ? tag("tspan", { fill: colour("invalid"), "text-decoration": "underline" }, escapeText(part)) : escapeText(part);
    isMarked &&= !part.endsWith("«");
    return markup;
  }).join(""));
}

/** The drawing of one violation. Its parts are added from top to bottom. */
class ProofDrawing {
  /** @param {Violation} violation @param {number} width */
  constructor(violation, width) {
    this.violation = violation;
    this.width = width;
    /** On a narrow screen, the caller stands above an operation instead of beside it. */
    this.isNarrow = width < 560;
    const { length, gaps, bars, bands } = violation.drawing;
    this.hasStateColumn = !this.isNarrow && bars.some((bar) => bar.state);
    const left = this.isNarrow ? 8 : 196, right = width - (violation.cycle.length ? 100 : 8) - (this.hasStateColumn ? STATE_WIDTH : 0);
    const edges = bands.flatMap(({ start, end }) => [start, end]);
    const hasFaultInGap = gaps.some(([from, to]) => edges.some((edge) => from < edge && edge < to));
    this.axis = new Axis([this.time(0), this.time(length)], [left, right], gaps.map(([from, to]) => [this.time(from), this.time(to)]),
      hasFaultInGap ? (FAULTY_GAPS_SHARE * (right - left)) / gaps.length : GAP_WIDTH);
    this.y = AXIS_HEIGHT;
    /** The middle of each bar. @type {number[]} */
    this.middles = [];
  }

  /** Converts a position of the drawing to the unit of the page. @param {number} position */
  time(position) {
    const { origin, unit } = this.violation.drawing;
    return (origin + position) / (unit === "time" ? 1e3 : 1);
  }

  /** @param {number} position */
  x(position) {
    return this.axis.x(this.time(position));
  }

  /** Returns the time of a position, or nothing if the history has no clock. @param {number} position */
  when(position) {
    return this.violation.drawing.unit === "time" ? timeText(this.time(position), 1e3, "time") : "";
  }

  /** Adds a text that starts at `x`, or further left if it needs the room. @param {string} text @param {number} x */
  text(text, x, { ink = "text", size = 14, weight = 400, left = this.axis.left, right = this.axis.right } = {}) {
    if (!text) return "";
    ruler.font = `${weight} ${size}px ${FONT_FAMILY}`;
    const lines = wrap(text, right - left), width = Math.max(...lines.map((line) => ruler.measureText(line).width));
    const style = { x: clamp(x, left, right - width), fill: colour(ink), "font-size": size, "font-weight": weight };
    return withMarks(lines).map((line) => tag("text", { ...style, y: (this.y += LINE_HEIGHT) - 4 }, line)).join("");
  }

  /**
   * Adds a row with names in the left column, and a state in the right one.
   * @param {(column: object) => string} names
   * @param {() => string} content
   */
  row(names, content, isWrong = false, state = "") {
    const { bars, bands } = this.violation.drawing, top = this.y, padding = bars.length + bands.length > 5 ? 3 : 10;
    this.y += padding;
    const left = names(this.isNarrow ? {} : { left: 8, right: this.axis.left - 8 }), namesEnd = this.y;
    if (!this.isNarrow) this.y = top + padding;
    const middle = content(), contentEnd = this.y, style = { ink: isWrong ? "invalid" : "text", weight: 600 };
    if (this.hasStateColumn) this.y = top + padding;
    const right = this.hasStateColumn ? this.text(state, 0, { ...style, left: this.width - STATE_WIDTH + 8, right: this.width })
      : this.text(state && `${this.stateTitle()}: ${state}`, 0, { ink: "dim", size: 12 });
    this.y = Math.max(this.y, namesEnd, contentEnd) + padding;
    return tag("rect", { y: top, width: this.width, height: this.y - top, fill: colour("invalid"), opacity: isWrong ? 0.07 : 0 }) +
      tag("path", { d: `M0 ${top}h${this.width}`, stroke: colour("line") }) + left + middle + right;
  }

  stateTitle() {
    const { key } = this.violation;
    return `${key && key.length <= 8 ? key : "state"} after it`;
  }

  /** Adds a bar. @param {number} start @param {number} end @param {Record<string, string | number>} style */
  bar(start, end, style) {
    if (this.violation.drawing.unit === "none") return "";
    const y = this.y + 2;
    this.y += BAR_HEIGHT + 5;
    return tag("rect", { x: this.x(start), y, width: Math.max(2, this.x(end) - this.x(start)), height: BAR_HEIGHT, rx: 2, ...style });
  }

  /** @param {Bar} bar @param {number} row */
  operation(bar, row) {
    const { explanation, cycle, drawing } = this.violation, isWrong = bar.is_marked;
    // A transaction outside the cycle only shows in which order the writes took effect.
    const isMinor = !isWrong && cycle.length > 0 && !cycle.some((arrow) => arrow.from === row);
    const ink = colour(isWrong ? "invalid" : isMinor ? "follower" : bar.outcome), x = this.x(bar.start);
    const text = bar.text + (bar.outcome === "ok" ? "" : ` (${OUTCOME_WORDS[bar.outcome]})`);
    const caller = `client ${bar.process}` + (bar.node ? ` → node ${bar.node}` : "");
    const names = (/** @type {object} */ column) => this.text(caller, 0, { ...column, size: 13 }) +
      this.text([this.when(bar.start), bar.role].filter(Boolean).join(" · "), 0, { ...column, size: 12, ...(bar.is_deposed ? { ink: "invalid", weight: 600 } : { ink: "dim" }) });
    const content = () => {
      const label = this.text(text, x, isMinor ? { ink: "dim", size: 12 } : { weight: 600 });
      this.middles.push(this.y + 2 + BAR_HEIGHT / 2);
      const style = { fill: ink, stroke: ink, "fill-opacity": bar.outcome === "ok" ? 1 : 0.15, "stroke-dasharray": bar.end === null ? "4 3" : "none" };
      return label + this.bar(bar.start, bar.end ?? drawing.length, style) +
        (isWrong ? this.text("✗ " + explanation.objection, x, { ink: "invalid", weight: 600 }) : "");
    };
    const markup = this.row(names, content, isWrong, bar.state);
    return bar.index === null ? markup : tag("a", { href: "#op-" + bar.index }, markup);
  }

  /** @param {Band} band */
  fault({ text, start, end }) {
    return this.row((column) => this.text(start > 0 ? "fault at " + this.when(start) : "fault", 0, { ...column, size: 13, ink: "partition", weight: 600 }),
      () => this.text(text, this.x(start), { size: 13 }) + this.bar(start, end, { fill: colour("partition"), opacity: 0.55 }));
  }

  /** Draws the ticks and the gaps behind all rows, and adds the length of each gap below. */
  grid() {
    const { unit } = this.violation.drawing, bottom = this.y;
    if (unit === "none") return "";
    const ticks = this.axis.ticks(unit).map(({ x, text }) =>
      tag("path", { d: `M${x} ${AXIS_HEIGHT - 6}V${bottom}`, stroke: colour("line"), opacity: 0.7 }) +
      tag("text", { x, y: 13, "font-size": 12, fill: colour("dim"), "text-anchor": x < 36 ? "start" : x > this.axis.right - 28 ? "end" : "middle" }, text));
    const gaps = this.axis.gaps.map(([from, to]) => {
      const { gapWidth } = this.axis, x = this.axis.x(from) + gapWidth / 2, d = `M${x} ${AXIS_HEIGHT}V${bottom}`;
      return tag("path", { d, stroke: colour("dim"), opacity: gapWidth > GAP_WIDTH ? 0.09 : 0.2, "stroke-width": gapWidth - 4, "stroke-dasharray": "1 4" }) +
        this.text(`${lengthText(to - from, unit)} compressed`, x - 62, { ink: "dim", size: 12 });
    });
    return ticks.join("") + gaps.join("");
  }

  /** Connects the end of the contradicted operation with the start of the wrong one. */
  precedence() {
    const { explanation, drawing: { bars } } = this.violation;
    const [from, to] = [explanation.contradicted, explanation.culprit].map((index) => bars.findIndex((bar) => index !== null && bar.index === index));
    if (from < 0 || to < 0 || this.isNarrow) return "";
    const d = `M${this.x(bars[from].end ?? 0)} ${this.middles[from]}V${this.middles[to]}H${this.x(bars[to].start)}`;
    return tag("path", { d, fill: "none", stroke: colour("dim"), "stroke-dasharray": "3 3" });
  }

  /** Draws the arrows of a cycle, with Elle's labels, and numbered like the sentences that explain them. */
  arrows() {
    const x = this.axis.right + 8, stroke = colour("invalid");
    const { cycle } = this.violation;
    const drawn = cycle.map(({ from, to, why }, at) => {
      const isDown = to > from, [start, end] = [this.middles[from] - (isDown ? 4 : 2), this.middles[to] - (isDown ? 14 : 16)];
      // An arrow goes around the others if it skips a row, or returns along another.
      const isOuter = Math.abs(to - from) > 1 || (cycle.length === 2 && !isDown);
      const reach = isOuter ? 70 : 26, middle = (start + end) / 2, bend = x + (reach * 4) / 3;
      const text = `${at + 1} ${EDGE_LABELS[why] ?? why.split(" ")[0]}`;
      const path = tag("path", { d: `M${x} ${start}C${bend} ${start} ${bend} ${end} ${x} ${end}m7 -4l-7 4l7 4`, fill: "none", stroke, "stroke-width": 1.5 });
      const label = tag("g", {}, tag("title", {}, escapeText(why)) +
        tag("rect", { x: x + reach - 18, y: middle - 8, width: 36, height: 16, rx: 8, fill: colour("paper"), stroke }) +
        tag("text", { x: x + reach, y: middle + 4, "text-anchor": "middle", "font-size": 11, fill: stroke }, escapeText(text)));
      return { path, label };
    });
    return [...drawn.map(({ path }) => path), ...drawn.map(({ label }) => label)].join("");
  }

  svg() {
    const { drawing, explanation } = this.violation;
    const rows = [...drawing.bars.map((bar, row) => this.operation(bar, row)), ...drawing.bands.map((band) => this.fault(band))];
    const title = tag("text", { x: this.width - STATE_WIDTH + 8, y: 13, "font-size": 12, fill: colour("dim") }, escapeText(this.stateTitle()));
    const content = (this.hasStateColumn ? title : "") + this.grid() + this.precedence() + rows.join("") + this.arrows(), size = { width: this.width, height: this.y + 2 };
    return tag("svg", { ...size, viewBox: `0 0 ${size.width} ${size.height}`, role: "group", "aria-label": explanation.headline, "font-family": FONT_FAMILY },
      tag("rect", { ...size, fill: colour("paper") }) + content);
  }
}

/** Draws the violations within an element, except folded ones. @param {ParentNode} parent */
function drawViolations(parent) {
  for (const place of parent.querySelectorAll(".drawing:not(details:not([open]) *)")) {
    place.innerHTML = new ProofDrawing(page.violations[Number(place.getAttribute("data-violation"))], place.clientWidth).svg();
  }
}
