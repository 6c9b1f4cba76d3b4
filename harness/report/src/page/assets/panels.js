// The surface that panels draw on, and the panels for the axis, the faults and the nodes.

/**
 * @typedef {{ from: number, to: number, top: number, height: number, about: string | Operation }} Mark
 *   Something drawn, which shows its full label on hover and focus.
 * @typedef {(surface: Surface) => void} Draw
 */

const ROW_HEIGHT = 20;
const TICK_TOP = 18;

/** A canvas with a time axis, and a gutter for names on its left. */
class Surface {
  /** Clears the canvas. @param {HTMLCanvasElement} canvas @param {number} height @param {[number, number]} times */
  constructor(canvas, height, times) {
    const width = canvas.clientWidth, ratio = window.devicePixelRatio;
    [canvas.width, canvas.height] = [Math.round(width * ratio), Math.round(height * ratio)];
    this.height = height;
    this.axis = new Axis(times, [width < 560 ? 68 : 100, width - 4], page.gaps);
    /** @type {Mark[]} */
    this.marks = [];
    this.ctx = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
    this.ctx.scale(ratio, ratio);
    this.ctx.font = "12px " + FONT_FAMILY;
    this.ctx.textBaseline = "middle";
  }

  /**
   * Fills the visible part of a period, and returns that part.
   * @param {[number, number]} times @param {number} top @param {number} height @param {string} ink
   */
  box([start, end], top, height, ink, opacity = 1) {
    const { axis, ctx } = this;
    if (end < axis.start || start > axis.end) return null;
    const from = Math.max(axis.left, axis.x(start)), to = Math.max(from + 1.5, Math.min(axis.right, axis.x(end)));
    [ctx.fillStyle, ctx.globalAlpha] = [colour(ink), opacity];
    ctx.fillRect(from, top, to - from, height);
    ctx.globalAlpha = 1;
    return { from, to, top, height };
  }

  /**
   * Writes a text into a box if it fits, and remembers the box for hover and focus.
   * @param {ReturnType<Surface["box"]>} box @param {string} text @param {Mark["about"]} about
   */
  label(box, text, about, ink = "text") {
    if (!box) return;
    this.marks.push({ ...box, about });
    const room = box.to - box.from - 6;
    if (room > 16 && this.ctx.measureText(text).width <= room) this.text(text, box.from + 3, box.top + box.height / 2, ink);
  }

  /** @param {ReturnType<Surface["box"]>} box @param {string} ink */
  frame(box, ink, lineWidth = 1) {
    [this.ctx.strokeStyle, this.ctx.lineWidth] = [colour(ink), lineWidth];
    if (box) this.ctx.strokeRect(box.from, box.top, box.to - box.from, box.height);
  }

  /** @param {string} text @param {number} x @param {number} y @param {string} ink */
  text(text, x, y, ink) {
    this.ctx.fillStyle = colour(ink);
    this.ctx.fillText(text, x, y + 0.5);
  }

  /** Writes a name into the gutter. @param {string} text @param {number} y */
  name(text, y) {
    [this.ctx.fillStyle, this.ctx.textAlign] = [colour("dim"), "right"];
    this.ctx.fillText(text, this.axis.left - 6, y, this.axis.left - 6);
    this.ctx.textAlign = "left";
  }

  /** Draws a line across the panel. @param {number} y */
  rule(y) {
    this.box([0, page.end], Math.round(y), 1, "line");
  }

  /** Draws a line down the panel at the time of the failure. @param {number} top */
  markFailure(top) {
    if (failureTime !== undefined) this.box([failureTime, failureTime], top, this.height, "invalid");
  }

  /** Shades the faults and hatches the gaps. */
  background() {
    for (const fault of page.faults) this.box([fault.start, fault.end ?? page.end], 0, this.height, faultInk(fault.fault), 0.09);
    for (const gap of this.axis.gaps) {
      for (let y = 0; y < this.height; y += 5) this.box(gap, y, 1, "dim", 0.35);
    }
  }
}

/** The colour of a class of faults. Every band also has a name. @param {string} fault */
function faultInk(fault) {
  return ["partition", "kill", "pause"].includes(fault) ? fault : "other";
}

/** @param {number} start @param {number | null} end */
function periodText(start, end) {
  return `${timeText(start, 1e3)} to ${end === null ? "the end" : timeText(end, 1e3)}`;
}

/** @type {Draw} */
function drawOverview(surface) {
  const { bucket, ok } = page.rate, most = Math.max(1, ...ok), { height } = surface;
  surface.background();
  ok.forEach((count, at) => surface.box([at * bucket, (at + 1) * bucket], height, (-count / most) * (height - 8), "follower"));
  surface.frame(surface.box([view.start, view.end], 1, height - 2, "text", 0.04), "text", 1.5);
  for (const { start, end, explanation } of page.violations) {
    surface.label(surface.box([start, end], 0, 8, "invalid"), "", explanation.headline);
  }
  surface.name("whole run", height / 2);
}

/** @type {Draw} */
function drawAxis(surface) {
  const { axis, ctx } = surface;
  page.phases.forEach(({ name, start, end }, at) =>
    surface.label(surface.box([start, end], 24, 16, at % 2 ? "line" : "back"), name, `${name}, ${periodText(start, end)}`));
  for (const gap of axis.gaps) {
    surface.label(surface.box(gap, 24, 16, "mark"), "  ≈", `${lengthText(gap[1] - gap[0])} without operations, compressed`);
  }
  for (const { x, text } of axis.ticks(page.unit)) {
    const width = ctx.measureText(text).width;
    surface.text(text, Math.min(x - width / 2, axis.right - width), 10, "dim");
    ctx.fillRect(x, TICK_TOP, 1, 6);
  }
  if (page.phases.length) surface.name("phase", 32);
}

/** The rows of the faults: one for each class, and more where faults of a class overlap. @type {Page["faults"][]} */
const faultRows = [];
for (const fault of page.faults) {
  const free = faultRows.find((row) => row[0].fault === fault.fault && (row.at(-1)?.end ?? Infinity) <= fault.start);
  if (free) free.push(fault);
  else faultRows.push([fault]);
}
faultRows.sort((a, b) => a[0].fault.localeCompare(b[0].fault));

/** @type {Draw} */
function drawFaults(surface) {
  surface.background();
  faultRows.forEach((faults, row) => {
    surface.name(faults[0].fault, (row + 0.5) * ROW_HEIGHT);
    for (const { fault, detail, start, end, effective } of faults) {
      const box = surface.box([start, end ?? page.end], row * ROW_HEIGHT + 2, ROW_HEIGHT - 4, faultInk(fault), 0.25);
      const text = detail + (effective === false ? " (no effect)" : "");
      surface.ctx.setLineDash(effective === false ? [3, 3] : []);
      surface.frame(box, faultInk(fault));
      surface.label(box, text, `${fault} ${text}, ${periodText(start, end)}`);
    }
  });
}

const ROLE_HEIGHTS = new Map([["leader", 16], ["candidate", 10], ["follower", 4], ["silent", 2], ["down", 14]]);

/** @type {Draw} */
function drawNodes(surface) {
  surface.background();
  page.nodes.forEach(({ node, stretches }, row) => {
    const middle = (row + 0.5) * ROW_HEIGHT;
    surface.name(`${page.kinds[node] ?? ""} ${node}`.trim(), middle);
    stretches.forEach(({ start, end, role, term }, at) => {
      // A role lasts until the next different poll. The time of the change in between is not known.
      const until = stretches[at + 1]?.start ?? end, height = ROLE_HEIGHTS.get(role) ?? 4;
      const box = surface.box([start, until], middle - height / 2, height, ROLE_HEIGHTS.has(role) ? role : "follower");
      const text = role + (term ? ", term " + term : "");
      surface.label(box, height > 12 ? text : "", `${node} ${text}, ${periodText(start, until)}`, "paper");
    });
  });
}

/** @type {Draw} */
function drawVersions(surface) {
  page.versions.forEach(({ node, periods }, row) => {
    surface.name(node, (row + 0.5) * ROW_HEIGHT);
    periods.forEach(({ start, version, is_upgraded }, at) => {
      const end = periods[at + 1]?.start ?? page.end;
      const box = surface.box([start, end], row * ROW_HEIGHT + 2, ROW_HEIGHT - 4, "leader", is_upgraded ? 1 : 0.15);
      surface.label(box, version, `${node} ${version}, ${periodText(start, end)}`, is_upgraded ? "paper" : "text");
    });
  });
}
