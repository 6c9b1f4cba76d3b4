// Axes: where a time is on the screen, which ticks it gets, and how times are written.

const GAP_WIDTH = 36;

/** An axis that is linear except in its gaps, which have a fixed width. */
class Axis {
  /**
   * @param {[number, number]} times
   * @param {[number, number]} pixels
   * @param {Gap[]} gaps Only those that lie wholly within the times are compressed.
   * @param {number} gapWidth
   */
  constructor([start, end], [left, right], gaps, gapWidth = GAP_WIDTH) {
    this.gapWidth = gapWidth;
    this.start = start;
    this.end = end;
    this.left = left;
    this.right = right;
    this.gaps = gaps.filter(([from, to]) => from >= start && to <= end);
    let linear = this.gaps.reduce((rest, [from, to]) => rest - (to - from), end - start);
    if (linear <= 0) [this.gaps, linear] = [[], end - start];
    /** Pixels per unit of time, outside the gaps. */
    this.scale = Math.max(1, right - left - this.gaps.length * gapWidth) / linear;
  }

  /** @param {number} time */
  x(time) {
    let x = this.left + (time - this.start) * this.scale;
    for (const [from, to] of this.gaps) x += (clamp(time, from, to) - from) * (this.gapWidth / (to - from) - this.scale);
    return x;
  }

  /** The time at a pixel, limited to the axis. @param {number} x */
  time(x) {
    const knots = [this.start, ...this.gaps.flat(), this.end], next = knots.findIndex((knot) => this.x(knot) >= x);
    if (next <= 0) return next === 0 ? this.start : this.end;
    const [from, to] = [knots[next - 1], knots[next]];
    return from + ((x - this.x(from)) / (this.x(to) - this.x(from))) * (to - from);
  }

  /** Round times outside the gaps, far enough apart for their labels. @param {string} unit */
  ticks(unit) {
    const step = roundStep(84 / this.scale), knots = [this.start, ...this.gaps.flat(), this.end];
    /** @type {{ x: number, text: string }[]} */
    const ticks = [];
    for (let at = 0; at < knots.length; at += 2) {
      const first = Math.ceil(knots[at] / step), count = Math.floor(knots[at + 1] / step) - first + 1;
      for (let number = 0; number < count; number++) {
        const time = (first + number) * step, x = this.x(time);
        if (x - (ticks.at(-1)?.x ?? -Infinity) > 76) ticks.push({ x, text: timeText(time, step, unit) });
      }
    }
    return ticks;
  }
}

/** @param {number} value @param {number} least @param {number} most */
function clamp(value, least, most) {
  return Math.max(least, Math.min(most, value));
}

/** The next of 1, 2, 5, 10, 20 and so on. @param {number} least */
function roundStep(least) {
  const power = 10 ** Math.floor(Math.log10(least));
  return Math.max(1, ([1, 2, 5].find((factor) => factor * power >= least) ?? 10) * power);
}

/** Formats a time, precisely enough for ticks that are `step` apart. @param {number} time @param {number} step */
function timeText(time, step, unit = page.unit) {
  if (unit !== "time") return "event " + Math.round(time);
  return (time / 1e6).toFixed(clamp(Math.ceil(6 - Math.log10(step)), 0, 6)) + " s";
}

/** Formats a duration. @param {number} micros */
function lengthText(micros, unit = page.unit) {
  if (unit !== "time") return Math.round(micros) + " events";
  if (micros < 1) return Math.round(micros * 1e3) + " ns";
  return micros < 1e6 ? Number((micros / 1e3).toFixed(micros < 1e3 ? 3 : 1)) + " ms" : Number((micros / 1e6).toFixed(3)) + " s";
}
