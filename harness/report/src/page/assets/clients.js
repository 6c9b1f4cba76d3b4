// One lane per client, with a bar for each operation from its invocation to its completion. The proof has its own panel.

const LANE_HEIGHT = (page.clients || page.operations.lanes.length) <= 24 ? ROW_HEIGHT : 15;
const PROOF_ROW_HEIGHT = 28;

/** @type {Draw} */
function drawClients(surface) {
  surface.background();
  page.operations.lanes.forEach(({ processes }, row) => {
    // The harness's own operations overlap, so their one lane is several rows high.
    const isOwn = page.clients > 0 && row >= page.clients;
    if (isOwn && row > page.clients) return;
    surface.name(isOwn ? "harness" : "c" + processes[0], (row + 0.5) * LANE_HEIGHT);
    surface.rule(row * LANE_HEIGHT);
  });
  // Marked operations come last, so that no other bar covers their frames.
  const isMarked = (/** @type {Operation} */ { index }) => proofs.has(index) || index === view.selected;
  for (const operation of inView().sort((a, b) => Number(isMarked(a)) - Number(isMarked(b)))) {
    const { start, end, lane, outcome, text, index } = operation;
    const opacity = outcome === "ok" ? 1 : outcome === "info" ? 0.35 : 0;
    const box = surface.box([start, end ?? page.end], lane * LANE_HEIGHT + 2, LANE_HEIGHT - 3, outcome, opacity);
    if (outcome === "fail") surface.frame(box, "fail");
    else if (box && box.to - box.from > 6) surface.frame(box, "paper");
    surface.label(box, text, operation, outcome === "ok" ? "paper" : "text");
    if (isMarked(operation)) surface.frame(box, index === view.selected ? "text" : "invalid", 2.5);
  }
}

/** @type {Draw} */
function drawProof(surface) {
  const { axis, ctx } = surface;
  surface.background();
  firstProof.forEach((operation, row) => {
    const { start, end, process, node, outcome, index } = operation;
    const top = row * PROOF_ROW_HEIGHT;
    const isWrong = marked.has(index);
    surface.name(`c${process}${node === null ? "" : " → n" + node}`, top + PROOF_ROW_HEIGHT / 2);
    surface.rule(top);
    const box = surface.box([start, end ?? page.end], top + 17, 8, isWrong ? "invalid" : outcome);
    if (!box) return;
    surface.label(box, "", operation);
    if (index === view.selected) surface.frame(box, "text", 2);
    // The text stands above the bar, because most bars are too short to hold it.
    const text = (isWrong ? "✗ " : "") + operation.text;
    const left = Math.max(axis.left, box.to - ctx.measureText(text).width - 4);
    surface.text(text, left, top + 9, isWrong ? "invalid" : "text");
  });
}
