// The details of the selected operation.

/** The other operations on the same key that overlap this one. @param {Operation} operation */
function concurrent(operation) {
  return operations.filter((other) => other !== operation && other.key === operation.key &&
    other.start <= (operation.end ?? page.end) && (other.outcome === "info" || (other.end ?? page.end) >= operation.start));
}

/** The roles of the nodes in their last polls before a time. @param {number} time */
function rolesAt(time) {
  return page.nodes.flatMap((lane) => {
    const last = lane.stretches.filter((stretch) => stretch.start <= time).at(-1);
    return last ? [`${lane.node} ${last.role}${last.term ? ", term " + last.term : ""}`] : [];
  });
}

/** Links to the first of some operations. @param {Operation[]} some */
function links(some, limit = 8) {
  const items = some.slice(0, limit).map((operation) => `<a href="#op-${operation.index}">${escapeText(describe(operation))}</a>`);
  return some.length > limit ? [...items, `and ${some.length - limit} more`] : items;
}

/** @param {string} title @param {string[]} items Markup. */
function titledList(title, items) {
  return items.length ? `<h3>${title}</h3><ul><li>${items.join("</li><li>")}</li></ul>` : "";
}

/** @param {number} index */
function detailOf(index) {
  const operation = byIndex.get(index);
  if (!operation) return `<h2>#${index}</h2><p>This operation is not among those drawn. Look for its index in the history.</p>`;
  const { start, end, node } = operation, log = `nodes/n${node}/log`;
  const faults = page.faults.filter((fault) => fault.start <= (end ?? page.end) && (fault.end ?? page.end) >= start);
  return `<h2>${escapeText(describe(operation))}</h2>` +
    `<p>It began at ${timeText(start, 100)} and ${end === null ? "never ended" : "took " + lengthText(end - start)}.` +
    (proofs.has(index) ? " It is part of a violation." : "") +
    (page.files.some((file) => file.path === log) ? ` <a href="${log}">Log of n${node}</a>` : "") + "</p>" +
    titledList("Faults meanwhile", faults.map((fault) => escapeText(fault.fault + " " + fault.detail))) +
    titledList("Nodes, as last polled before it", rolesAt(start).map(escapeText)) +
    titledList(operation.key === null ? "Concurrent" : "Concurrent on its key", links(concurrent(operation)));
}
