// Rate and latency of the operations that pass the filter, over the time in view, by the time of completion.

/** @typedef {{ start: number, end: number, counts: number[], quantiles: Quantile[] }} Bucket */

const isSampled = page.operations.weights.length > 0;

/** Whether the charts use the buckets of the whole history in place of the drawn operations. @param {Axis} axis */
function usesTotals(axis) {
  return isSampled && view.matches.length === operations.length && page.rate.bucket * axis.scale < 80;
}

/** @param {Axis} axis @returns {Bucket[]} */
function buckets(axis) {
  if (usesTotals(axis)) {
    const { bucket, ok, fail, info, p50, p99 } = page.rate;
    return ok.map((count, at) => ({
      start: at * bucket, end: (at + 1) * bucket, counts: [count, fail[at], info[at]], quantiles: [p50[at], p99[at]],
    })).filter(({ start, end }) => end > view.start && start < view.end);
  }
  // A bucket must hold several drawn operations, or each of them would look like a burst.
  const linear = (axis.right - axis.left) / axis.scale;
  const spacing = isSampled ? page.end / operations.length : linear / Math.max(32, inView().length);
  const length = roundStep(Math.max(10 / axis.scale, 4 * spacing));
  /** @type {Map<number, Operation[]>} */
  const groups = new Map();
  for (const operation of view.matches) {
    if (operation.end === null) continue;
    const start = Math.floor(operation.end / length) * length;
    if (start + length <= view.start || start > view.end) continue;
    if (!groups.has(start)) groups.set(start, []);
    groups.get(start)?.push(operation);
  }
  return [...groups].sort(([a], [b]) => a - b).map(([start, group]) => {
    const byOutcome = OUTCOMES.map((outcome) => group.filter((operation) => operation.outcome === outcome));
    const sorted = byOutcome[0].sort((a, b) => latency(a) - latency(b));
    return { start, end: start + length, counts: byOutcome.map(totalWeight), quantiles: [quantile(sorted, 0.5), quantile(sorted, 0.99)] };
  });
}

/** @param {Operation} operation */
function latency(operation) {
  return Math.max(1, (operation.end ?? page.end) - operation.start);
}

/** @param {Operation[]} group */
function totalWeight(group) {
  return group.reduce((sum, operation) => sum + operation.weight, 0);
}

/** @param {Operation[]} sorted @param {number} share */
function quantile(sorted, share) {
  let rank = totalWeight(sorted) * share;
  const found = sorted.find((operation) => (rank -= operation.weight) <= 0);
  return found ? latency(found) : null;
}

/** @type {Draw} */
function drawRate(surface) {
  const all = buckets(surface.axis), perSecond = all.length ? 1e6 / (all[0].end - all[0].start) : 1;
  const most = Math.max(1, ...all.map(({ counts }) => (counts[0] + counts[1] + counts[2]) * perSecond));
  const scale = (surface.height - 16) / most, bottom = surface.height - 8;
  surface.background();
  for (let tick = 0; tick <= most; tick += roundStep(most / 4)) {
    surface.rule(bottom - tick * scale);
    surface.name(tick + "/s", bottom - tick * scale);
  }
  for (const { start, end, counts } of all) {
    let top = bottom;
    counts.forEach((count, at) => {
      const height = count && Math.max(1, count * perSecond * scale);
      surface.box([start, end], (top -= height), height, OUTCOMES[at], 0.8);
    });
    const text = `${counts[0]} ok, ${counts[1]} failed, ${counts[2]} unknown in ${lengthText(end - start)} from ${timeText(start, end - start)}`;
    surface.label(surface.box([start, end], 0, bottom, "paper", 0), "", text);
  }
  element("estimated").hidden = !isSampled || usesTotals(surface.axis);
}

/** @type {Draw} */
function drawLatency(surface) {
  const shown = inView().filter(({ end }) => end !== null && end <= view.end);
  surface.background();
  if (!shown.length) return;
  const powers = shown.map((operation) => Math.log10(latency(operation)));
  const low = Math.floor(Math.min(...powers)), high = Math.max(low + 1, ...powers);
  const y = (/** @type {number} */ micros) => 8 + ((high - Math.log10(Math.max(1, micros))) / (high - low)) * (surface.height - 16);
  for (let power = low; power <= high; power++) {
    surface.rule(y(10 ** power));
    surface.name(lengthText(10 ** power), y(10 ** power));
  }
  for (const operation of shown) drawPoint(surface, operation, y(latency(operation)), shown.length > 800 ? 2 : 4);
  drawQuantiles(surface, y);
}

/**
 * Draws a point whose shape shows the outcome.
 * @param {Surface} surface @param {Operation} operation @param {number} y @param {number} size
 */
function drawPoint(surface, operation, y, size) {
  const x = surface.axis.x(operation.end ?? page.end), box = { from: x - 4, to: x + 4, top: y - 4, height: 8 };
  if (operation.outcome === "ok") {
    surface.ctx.fillStyle = colour("ok");
    surface.ctx.fillRect(x - size / 2, y - size / 2, size, size);
  } else {
    surface.text(operation.outcome === "fail" ? "×" : "▲", x - 4.5, y, operation.outcome);
  }
  surface.label(box, "", operation);
  if (operation.index === view.selected) surface.frame(box, "text", 2);
}

/** The lines are interrupted where nothing succeeded. @param {Surface} surface @param {(micros: number) => number} y */
function drawQuantiles({ axis, ctx }, y) {
  const all = buckets(axis);
  [ctx.strokeStyle, ctx.lineWidth] = [colour("text"), 1.2];
  [[], [4, 3]].forEach((dashes, line) => {
    ctx.setLineDash(dashes);
    ctx.beginPath();
    let reached = -1;
    for (const { start, end, quantiles } of all) {
      const value = quantiles[line];
      if (value === null) continue;
      ctx[start === reached ? "lineTo" : "moveTo"](clamp(axis.x((start + end) / 2), axis.left, axis.right), y(value));
      reached = end;
    }
    ctx.stroke();
  });
}
