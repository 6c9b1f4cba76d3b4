//! A small Maelstrom node for the workload `lin-kv` that does not depend on this harness.
//!
//! The first node holds the only copy of the data, in memory. All other nodes forward client requests to it and pass
//! its answers back. This is linearizable whatever the network does, but clients cannot be served by nodes that are
//! cut off from the first node. If the first node is killed, all data is lost.
//!
//! ```text
//! cargo build --release --examples
//! harness run --system maelstrom --bin target/release/examples/lin_kv --workload register --faults partition,pause
//! ```
//!
//! Arguments switch on two bugs: with `--stale` every node answers reads with the last value it saw for the key, and
//! `--stray` occasionally writes a line that is not a message.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, BufRead, Write};

/// With `--stray`, how many valid messages to write before each invalid line.
const STRAY_EVERY: u64 = 10;

fn main() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    serve(&arguments, io::stdin().lock(), io::stdout().lock())
}

/// Runs a node until its input ends.
///
/// # Errors
/// Fails if an argument is unknown, if a line is not a message, or if reading or writing fails.
pub(crate) fn serve(
    arguments: &[String],
    input: impl BufRead,
    mut output: impl Write,
) -> io::Result<()> {
    let mut node = Node::default();
    for argument in arguments {
        match argument.as_str() {
            "--stale" => node.stale = true,
            "--stray" => node.stray = true,
            other => return Err(io::Error::other(format!("unknown argument `{other}`"))),
        }
    }

    for line in input.lines() {
        let message: Value = serde_json::from_str(&line?)?;
        if let Some(answer) = node.take(&message) {
            writeln!(output, "{answer}")?;
            node.written += 1;
            if node.stray && node.written.is_multiple_of(STRAY_EVERY) {
                writeln!(output, "debug: {} messages written", node.written)?;
            }
        }
        output.flush()?;
    }
    Ok(())
}

#[derive(Default)]
struct Node {
    id: String,
    /// The node that holds the data.
    first: String,
    data: BTreeMap<String, Value>,
    /// The last value that this node saw for each key.
    seen: BTreeMap<String, Value>,
    stale: bool,
    stray: bool,
    written: u64,
}

impl Node {
    /// Handles one message and returns the message to send, if any.
    fn take(&mut self, message: &Value) -> Option<Value> {
        let src = &message["src"];
        let body = &message["body"];
        match body["type"].as_str()? {
            "init" => {
                self.id = body["node_id"].as_str()?.to_owned();
                self.first = body["node_ids"][0].as_str()?.to_owned();
                Some(self.to(src, answer(body, json!({"type": "init_ok"}))))
            }
            // Messages between nodes: a forwarded client request, and its answer.
            "pass" => {
                let answered = self.execute(&body["request"]);
                let back = json!({"type": "back", "client": body["client"],
                    "request": body["request"], "answer": answered});
                Some(self.to(src, back))
            }
            "back" => {
                self.see(&body["request"], &body["answer"]);
                Some(self.to(&body["client"], body["answer"].clone()))
            }
            "read" if self.stale && self.seen.contains_key(&key(body)) => {
                let value = &self.seen[&key(body)];
                Some(self.to(src, answer(body, json!({"type": "read_ok", "value": value}))))
            }
            _ if self.id == self.first => {
                let answered = self.execute(body);
                Some(self.to(src, answered))
            }
            _ => {
                let pass = json!({"type": "pass", "client": src, "request": body});
                Some(self.to(&json!(self.first), pass))
            }
        }
    }

    fn to(&self, dest: &Value, body: Value) -> Value {
        json!({"src": self.id, "dest": dest, "body": body})
    }

    /// Executes a client's request; only the first node does this.
    fn execute(&mut self, request: &Value) -> Value {
        let held = self.data.get(&key(request));
        let result = match (request["type"].as_str(), held) {
            (Some("read" | "cas"), None) => {
                json!({"type": "error", "code": 20, "text": "no such key"})
            }
            (Some("read"), Some(value)) => json!({"type": "read_ok", "value": value}),
            (Some("cas"), Some(value)) if *value != request["from"] => {
                json!({"type": "error", "code": 22, "text": format!("it is {value}")})
            }
            (Some("cas"), Some(_)) => {
                self.data.insert(key(request), request["to"].clone());
                json!({"type": "cas_ok"})
            }
            (Some("write"), _) => {
                self.data.insert(key(request), request["value"].clone());
                json!({"type": "write_ok"})
            }
            _ => json!({"type": "error", "code": 10, "text": "not supported"}),
        };
        answer(request, result)
    }

    /// Caches the value from an answer. Only reads with `--stale` use the cache.
    fn see(&mut self, request: &Value, answer: &Value) {
        let value = match answer["type"].as_str() {
            Some("read_ok") => &answer["value"],
            Some("write_ok") => &request["value"],
            Some("cas_ok") => &request["to"],
            _ => return,
        };
        self.seen.insert(key(request), value.clone());
    }
}

fn key(request: &Value) -> String {
    request["key"].to_string()
}

/// Turns `body` into the answer to `request`.
fn answer(request: &Value, mut body: Value) -> Value {
    body["in_reply_to"] = request["msg_id"].clone();
    body
}
