// The traffic of each pair of hosts over time. One direction rises from the pair's line, and the other hangs from it.

/**
 * @typedef {{ from: string, to: string, bytes: number[], held: number[], dropped: number[] }} LinkSeries
 * @typedef {{ start: number, bucket: number, links: LinkSeries[] }} LinkTraffic Times are in nanoseconds.
 */

/** @param {LinkTraffic} traffic */
function addLinksPanel({ start, bucket, links }) {
  const HALF = 13, pairOf = (/** @type {LinkSeries} */ { from, to }) => [from, to].sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  const pairs = [...new Set(links.map((link) => pairOf(link).join(" ⇄ ")))];
  const most = links.reduce((highest, { bytes }) => Math.max(highest, ...bytes), 1);
  panels.push(new Panel("links", pairs.length * 2 * HALF, (surface) => {
    surface.background();
    pairs.forEach((pair, row) => {
      surface.name(pair, (2 * row + 1) * HALF);
      surface.rule((2 * row + 1) * HALF);
    });
    for (const link of links) {
      const line = (2 * pairs.indexOf(pairOf(link).join(" ⇄ ")) + 1) * HALF, isUp = pairOf(link)[0] === link.from;
      link.bytes.forEach((bytes, at) => {
        const [held, dropped, from] = [link.held[at], link.dropped[at], (start + at * bucket) / 1e3];
        if (!bytes && !held && !dropped) return;
        const bar = (/** @type {number} */ height, /** @type {string} */ ink, opacity = 1) =>
          surface.box([from, from + bucket / 1e3], isUp ? line - height : line + 1, height, ink, opacity);
        const text = `${link.from} → ${link.to}: ${bytes} bytes delivered, ${held} packets held, ${dropped} dropped in ${lengthText(bucket / 1e3)} from ${timeText(from, 1e3)}`;
        surface.label(bar(HALF - 2, "fail", held ? 0.35 : 0), "", text);
        // A square root keeps the heartbeats of a quiet link visible beside a busy one.
        if (bytes) bar(Math.max(1, Math.sqrt(bytes / most) * (HALF - 2)), "ok");
        if (dropped) bar(4, "text");
      });
    }
  }));
}

if (document.getElementById("links-data")) addLinksPanel(JSON.parse(element("links-data").textContent));
