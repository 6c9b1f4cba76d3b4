// The messages between nodes: a table in the order of time, whose second column draws them between the nodes' lanes.

/**
 * A line of `messages.jsonl`, which `harness/records/src/files/messages/mod.rs` explains. Its times are converted to microseconds.
 * @typedef {{ sent: number, ended: number, from: number, to: number, kind: string, text: string, weight: string,
 *   values?: string[], fate: string, is_unsure?: boolean, held?: string, skipped: number }} NodeMessage
 *
 * A row. It has messages that were sent, that arrived late or that are folded, or else a text.
 * @typedef {{ time: number, type: string, messages: NodeMessage[], text?: string, node?: number | null }} DiagramRow
 */

class MessageDiagram {
  /** The screens on which `messages.css` stacks the texts of a row. */
  static NARROW = matchMedia("screen and (max-width: 800px)");
  /** A message that takes longer gets a row for its arrival. */
  static LATE = 100e3;
  /** Equal messages from or to one node share a row if they are sent within this time. */
  static TOGETHER = 30e3;

  /** @param {{ window: { nodes: number, from: number, to: number, failure: number }, messages: NodeMessage[] }} data */
  constructor({ window: { nodes, from, to, failure }, messages }) {
    this.from = from / 1e3;
    this.to = to / 1e3;
    this.failure = failure / 1e3;
    this.messages = messages.map((one) => ({ ...one, sent: one.sent / 1e3, ended: one.ended / 1e3 }));
    this.lanes = Array.from({ length: nodes }, (_, at) => at + 1);
    if (messages.some((one) => one.from === 0 || one.to === 0)) this.lanes.push(0);
    /** The messages that the reader has unfolded. @type {Set<NodeMessage>} */
    this.opened = new Set();
    /** @type {DiagramRow[]} */
    this.rows = [];
    /** @type {string[]} */
    this.followed = [];
    this.field = /** @type {HTMLInputElement} */ (element("follow"));
    this.box = element("diagram");
    this.field.addEventListener("input", () => { this.opened.clear(); this.draw(); });
    this.box.addEventListener("click", ({ target }) => this.unfold(/** @type {Element} */ (target).closest("button")));
    MessageDiagram.NARROW.addEventListener("change", () => this.draw());
    this.draw();
    const wrong = /** @type {HTMLElement | null} */ (this.box.querySelector(".wrong"));
    if (wrong) this.box.scrollTop = wrong.offsetTop - this.box.clientHeight + 80;
  }

  get laneWidth() {
    return MessageDiagram.NARROW.matches ? 24 : 48;
  }

  /** @param {HTMLButtonElement | null} button */
  unfold(button) {
    if (!button) return;
    const at = Number(button.value), top = this.box.scrollTop;
    for (const message of this.rows[at].messages) this.opened.add(message);
    this.draw();
    this.box.scrollTop = top;
    const row = this.box.querySelectorAll("tr")[at + 1];
    row.tabIndex = -1;
    row.focus({ preventScroll: true });
  }

  draw() {
    this.followed = this.field.value.split(/[\s,]+/).filter(Boolean);
    this.rows = this.arrange();
    const heads = this.lanes.map((node) => `<span>${node ? "n" + node : "svc"}</span>`).join("");
    const width = this.lanes.length * this.laneWidth;
    this.box.style.cssText = `--lane-width: ${this.laneWidth}px; --lanes-width: ${width}px`;
    this.box.innerHTML = `<table><thead><tr><th scope="col">time</th><th scope="col" class="lanes" style="width:${width}px;white-space:nowrap">${heads}</th>` +
      `<th scope="col">what</th><th scope="col">fate</th></tr></thead><tbody>${this.rows.map((row, at) => this.row(row, at)).join("")}</tbody></table>`;
    element("journeys").innerHTML = this.followed.map((value) => `<li>${escapeText(this.journey(value))}</li>`).join("");
  }

  /** The followed values that a message has. @param {NodeMessage} message */
  carried(message) {
    return this.followed.filter((value) => message.values?.includes(value));
  }

  /** The rows of the faults, the leaders and the proof. @returns {DiagramRow[]} */
  context() {
    /** @type {DiagramRow[]} */
    const rows = [];
    /** @param {number} time @param {string} type @param {string} text @param {number | null} [node] */
    const add = (time, type, text, node) => { if (time <= this.to) rows.push({ time, type, text, node, messages: [] }); };
    for (const { fault, detail, start, end } of page.faults.filter(({ end }) => (end ?? Infinity) >= this.from)) {
      add(start, "fault", `${fault} begins: ${detail}`);
      add(end ?? Infinity, "fault", `${fault} ends: ${detail}`);
    }
    for (const { node, stretches } of page.nodes) {
      for (const { start, role, term } of stretches) {
        if (role === "leader" && start >= this.from) add(start, "role", `${node} reports that it leads term ${term}`, Number(node.slice(1)));
      }
    }
    const violation = page.violations[0];
    for (const { index, process, node, start, end, text, outcome } of firstProof) {
      const isWrong = marked.has(index), who = node === null ? "the system" : "n" + node;
      add(start, "proof-step", `c${process} calls: ${text.replace(/^(read\b.*?) → .*/, "$1")}`, node);
      const ending = outcome === "ok" ? `${who} answers c${process}: ${text}` : `c${process}: ${text}, ${OUTCOME_WORDS[outcome]}`;
      add(end ?? Infinity, isWrong ? "wrong" : "proof-step", isWrong ? `✗ ${ending} (${violation.explanation.objection || "wrong"})` : ending, node);
    }
    if (!rows.some(({ type }) => type === "wrong")) add(this.failure, "wrong", "✗ the failure shows");
    return rows;
  }

  /** The messages that get rows. One that repeats another since the last fault or operation does not. @param {DiagramRow[]} context */
  chosen(context) {
    const seen = new Set(), times = context.map(({ time }) => time);
    const chosen = this.messages.filter((message) => {
      const { from, to, kind, text, fate, held, sent, weight } = message, values = this.carried(message);
      if (!values.length && weight !== "notable") return false;
      const key = [from, to, kind, fate, held, weight === "notable" ? text : values, times.filter((time) => time <= sent).length].join();
      return !seen.has(key) && seen.add(key);
    });
    return new Set([...(chosen.length ? chosen : this.messages.filter(({ sent }) => sent <= this.failure).slice(-20)), ...this.opened]);
  }

  /** @returns {DiagramRow[]} */
  arrange() {
    const context = this.context(), chosen = this.chosen(context);
    const steps = [...context, ...this.messages.map((one) => ({ time: one.sent, type: chosen.has(one) ? "sent" : "folded", messages: [one] }))];
    for (const one of chosen) {
      if (one.fate === "delivered" && MessageDiagram.isLate(one) && one.ended <= this.to) steps.push({ time: one.ended, type: "arrived", messages: [one] });
    }
    /** @type {DiagramRow[]} */
    const rows = [];
    for (const step of steps.sort((a, b) => a.time - b.time)) {
      const partner = step.type === "folded" ? rows.slice(-1).find(({ type }) => type === "folded") : this.partner(rows, step);
      if (partner) partner.messages.push(...step.messages);
      else rows.push(step);
    }
    return rows;
  }

  /** The recent row that a step may join. It is never before a fault or an operation. @param {DiagramRow[]} rows @param {DiagramRow} step */
  partner(rows, { time, type, messages: [one] }) {
    for (let at = rows.length - 1; one && at >= 0 && rows[at].messages.length && time - rows[at].time < MessageDiagram.TOGETHER; at--) {
      const others = rows[at].messages;
      const fits = (/** @type {"from" | "to"} */ same, /** @type {"from" | "to"} */ different) =>
        others.every((other) => other[same] === one[same] && other[different] !== one[different]);
      if (rows[at].type === type && others[0].kind === one.kind && others[0].text === one.text && (fits("from", "to") || fits("to", "from"))) return rows[at];
    }
    return undefined;
  }

  /** @param {NodeMessage} message */
  static isLate({ held, sent, ended, fate }) {
    return held !== undefined || (fate === "delivered" && ended - sent > MessageDiagram.LATE);
  }

  /** @param {number[]} nodes */
  static names(nodes) {
    return [...new Set(nodes)].sort((a, b) => a - b).map((node) => node ? "n" + node : "services").join(" ");
  }

  /** @param {NodeMessage} message */
  static fate(message) {
    const { fate, held, ended, is_unsure: isUnsure } = message;
    const words = {
      delivered: MessageDiagram.isLate(message) ? `delivered at ${timeText(ended, 1e3)}` : "delivered",
      dropped: "dropped by a full queue",
      missing: `not delivered by ${timeText(Math.floor(ended / 1e5) * 1e5, 1e5)}`,
    }[fate] ?? "arrival not observed";
    return (held ? `held by ${held}, ` : "") + words + (isUnsure ? " (unsure: it has an equal twin)" : "");
  }

  /** @param {DiagramRow} row @param {number} at */
  row(row, at) {
    const { time, type, messages, text } = row, [first] = messages, { names } = MessageDiagram;
    const cells = (/** @type {string} */ name, /** @type {string} */ rest) =>
      `<tr class="${name}"><td>${type === "folded" ? "" : timeText(time, 1e2)}</td><td class="lanes">${this.picture(row)}</td>${rest}</tr>`;
    if (!first) return cells(type, `<td colspan="2">${escapeText(text ?? "")}</td>`);
    if (type === "folded") return cells(type, `<td colspan="2"><button type="button" value="${at}">▸ ${escapeText(MessageDiagram.summary(messages))}</button></td>`);
    const values = this.carried(first), senders = names(messages.map(({ from }) => from));
    const words = first.text.split(/([\w@.]+)/).map((word) => values.includes(word) ? `<mark>${escapeText(word)}</mark>` : escapeText(word)).join("");
    const about = values.length && !words.includes("<mark>") ? ` (about <mark>${escapeText(values.join(" "))}</mark>)` : "";
    /** @type {Map<string, number[]>} */
    const fates = new Map();
    for (const one of messages) {
      const fate = type === "arrived" ? `arrives, sent at ${timeText(one.sent, 1e3)}` : MessageDiagram.fate(one);
      fates.set(fate, [...fates.get(fate) ?? [], messages.some(({ from }) => from !== first.from) ? one.from : one.to]);
    }
    const fate = [...fates].map(([said, nodes]) => fates.size > 1 ? `${names(nodes)}: ${said}` : said).join("; ");
    return cells(`${type}${values.length ? " followed" : ""}`,
      `<td>${senders} → ${names(messages.map(({ to }) => to))} <b>${escapeText(first.kind)}</b> ${words}${about}</td><td>${escapeText(fate)}</td>`);
  }

  /** Counts folded messages by kind. @param {NodeMessage[]} messages */
  static summary(messages) {
    /** @type {Map<string, number>} */
    const kinds = new Map();
    for (const { kind } of messages) kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
    const counts = [...kinds].sort((a, b) => b[1] - a[1]).map(([kind, count]) => `${count} ${kind}`);
    const held = messages.filter((one) => one.held).length, skipped = messages.reduce((sum, one) => sum + one.skipped, 0);
    return counts.slice(0, 4).join(", ") + (counts.length > 4 ? ", …" : "") + (held ? ` · ${held} of them held` : "") + (skipped ? ` · ${skipped} more not kept` : "");
  }

  /** Draws the lanes of a row, and its arrows or the dot of its node. @param {DiagramRow} row */
  picture({ time, type, messages, node }) {
    const x = (/** @type {number} */ lane) => (this.lanes.indexOf(lane) + 0.5) * this.laneWidth;
    const shapes = this.lanes.map((lane) => {
      const role = page.nodes.find((one) => one.node === "n" + lane)?.stretches.filter(({ start }) => start <= time).at(-1)?.role;
      return `<line class="lane ${role === "leader" || role === "down" ? role : ""}" x1="${x(lane)}" x2="${x(lane)}" y2="100%"/>`;
    });
    const middle = node ? [`<circle cx="${x(node)}" r="5"/>`] : [];
    for (const one of type === "folded" ? [] : messages) {
      const [from, to] = [x(one.from), x(one.to)], way = Math.sign(to - from), isLate = MessageDiagram.isLate(one);
      const isLost = one.fate === "missing" || one.fate === "dropped", tip = to - way * (type === "sent" && (isLost || isLate) ? this.laneWidth / 3 : 3);
      middle.push(`<line class="${isLate ? "late" : ""}" x1="${from}" x2="${tip}"/>`);
      if (type === "sent") middle.push(`<circle cx="${from}" r="3"/>`);
      if (isLost) middle.push(`<path class="cross" d="M${tip - 4} -4l8 8m0 -8l-8 8"/>`);
      else middle.push(`<path d="M${tip} 0l${-8 * way} -4v8z"/>`);
    }
    return `<svg aria-hidden="true">${shapes.join("")}<svg y="50%" overflow="visible">${middle.join("")}</svg></svg>`;
  }

  /** Says when a value first reached each node. @param {string} value */
  journey(value) {
    const carriers = this.messages.filter(({ values }) => values?.includes(value)), { names } = MessageDiagram;
    if (!carriers.length) return `${value} is in none of the messages here.`;
    const { from, sent } = carriers[0], others = this.lanes.filter((node) => node && node !== from);
    const arrival = (/** @type {number} */ node) => Math.min(...carriers.filter(({ to, fate }) => to === node && fate === "delivered").map(({ ended }) => ended));
    const early = others.filter((node) => arrival(node) <= this.failure), missed = others.filter((node) => arrival(node) === Infinity);
    const parts = others.filter((node) => !early.includes(node) && !missed.includes(node))
      .map((node) => `reached n${node} only after the failure, at ${timeText(arrival(node), 1e3)}`);
    if (early.length) parts.unshift(`reached ${names(early)} by ${timeText(Math.max(...early.map(arrival)), 1e3)}`);
    if (missed.length) parts.push(`no message here brought it to ${names(missed)}`);
    return [`${value} is first seen leaving ${names([from])} at ${timeText(sent, 1e3)}`, ...parts].join("; ") + ".";
  }
}

if (document.getElementById("messages-data")) new MessageDiagram(JSON.parse(element("messages-data").textContent));
