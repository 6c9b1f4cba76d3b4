// Performs the operations of the harness on your system. `harness help clients` describes the protocol.
//
// Change `perform` to use your driver. Answer `fail` only if the operation certainly did not happen, and `info` when in doubt.
const net = require("node:net");
const readline = require("node:readline");

/** @typedef {{id: number, f: string, key: string, value?: number | number[]}} Operation */
/** @typedef {{type: "ok" | "fail" | "info", value?: number | null, error?: string}} Outcome */

/**
 * @param {string} address
 * @param {number} timeout in milliseconds
 * @param {Operation} operation
 * @returns {Promise<Outcome>}
 */
function perform(address, timeout, { f, key, value }) {
  const [host, port] = address.split(":");
  const words = f === "read" ? ["GET", key] : [f === "write" ? "SET" : "CAS", key, ...[value].flat()];
  return new Promise((resolve) => {
    let isSent = false;
    let received = "";
    const connection = net.connect({ host, port: Number(port), timeout }, () => {
      isSent = true;
      connection.write(`${words.join(" ")}\n`);
    });
    connection.on("data", (/** @type {Uint8Array} */ bytes) => {
      received += bytes;
      if (!received.endsWith("\n")) return;
      resolve(outcomeOf(f, received.trim()));
      connection.destroy();
    });
    connection.on("timeout", () => connection.destroy());
    connection.on("error", (/** @type {Error} */ error) => console.error(error.message));
    connection.on("close", () => resolve(isSent ? { type: "info", error: "no-answer" } : { type: "fail", error: "no-connection" }));
  });
}

/**
 * @param {string} f
 * @param {string} answer
 * @returns {Outcome}
 */
function outcomeOf(f, answer) {
  if (f === "read" && /^(NONE|-?\d+)$/.test(answer)) return { type: "ok", value: answer === "NONE" ? null : Number(answer) };
  if (answer === "NOT_LEADER") return { type: "fail", error: "not-leader" }; // The next node is then asked.
  if (answer === "MISMATCH") return { type: "fail", error: "mismatch" };
  return f !== "read" && answer === "OK" ? { type: "ok" } : { type: "info", error: "no-answer" };
}

async function main() {
  /** @type {{node: string | null, nodes: Record<string, string>, attempt_ms: number} | undefined} */
  let init;
  /** @type {number | undefined} */
  let first;
  for await (const line of readline.createInterface({ input: process.stdin })) {
    if (!init) {
      init = JSON.parse(line);
      // `reuse` is true because no connection outlives its operation, so a late answer cannot be taken for the next one.
      console.log(JSON.stringify({ type: "ready", reuse: true }));
      continue;
    }
    const operation = JSON.parse(line);
    const names = Object.keys(init.nodes);
    first ??= init.node ? names.indexOf(init.node) : Math.floor(Math.random() * names.length);
    for (let asked = 0; ; asked++) {
      /** @type {number} */
      const place = (first + asked) % names.length;
      const node = names[place];
      const outcome = await perform(init.nodes[node], init.attempt_ms, operation);
      // A follower has done nothing, so the operation can be sent to the next node.
      if (outcome.error === "not-leader" && asked + 1 < names.length) continue;
      // A client that is not pinned stays with a node until that node fails.
      const hasServed = !outcome.error || outcome.error === "mismatch";
      if (!init.node) first = hasServed ? place : place + 1;
      console.log(JSON.stringify({ id: operation.id, node, ...outcome }));
      break;
    }
  }
}

main();
