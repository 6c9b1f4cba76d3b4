//! A small Maelstrom node for `txn-list-append`, `txn-rw-register` and `kafka`. The first node keeps all data, and the
//! others forward their requests to it.
//!
//! ```text
//! cargo build --release --examples
//! harness run --system maelstrom --bin target/release/examples/primary --workload txn-list-append
//! ```
//!
//! With `--local`, every node answers from its own data, so the nodes disagree.

use serde_json::{Map, Value, json};
use std::io::{self, BufRead, Write};

const PRIMARY: &str = "n0";
/// The maximum number of messages per log that a poll returns.
const POLL_LIMIT: usize = 8;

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
    if let Some(other) = arguments.iter().find(|argument| *argument != "--local") {
        return Err(io::Error::other(format!("unknown argument `{other}`")));
    }

    let is_local = !arguments.is_empty();
    let mut node = Node::default();
    for line in input.lines() {
        let message: Value = serde_json::from_str(&line?)?;

        let client = &message["src"];
        // The name of this node.
        let own = &message["dest"];
        let request = &message["body"];
        let sent = if is_local || own == PRIMARY || request["type"] == "init" {
            let mut body = node.answer(request);
            body["in_reply_to"] = request["msg_id"].clone();
            json!({"src": own, "dest": client, "body": body})
        } else {
            // The message keeps the client as its source, so the primary answers the client directly.
            json!({"src": client, "dest": PRIMARY, "body": request})
        };

        output.write_all(format!("{sent}\n").as_bytes())?;
        output.flush()?;
    }
    Ok(())
}

#[derive(Default)]
struct Node {
    /// The register, list or log of each key.
    values: Value,
    committed: Map<String, Value>,
}

impl Node {
    fn answer(&mut self, request: &Value) -> Value {
        let offsets = request["offsets"].as_object().cloned().unwrap_or_default();
        match request["type"].as_str().unwrap_or_default() {
            "init" => json!({"type": "init_ok"}),
            "txn" => {
                let steps: Value =
                    items(&request["txn"]).iter().map(|step| self.step(step)).collect();
                json!({"type": "txn_ok", "txn": steps})
            }
            "send" => {
                let log = &mut self.values[request["key"].as_str().unwrap_or_default()];
                append(log, &request["msg"]);
                json!({"type": "send_ok", "offset": items(log).len() - 1})
            }
            "poll" => {
                let logs = offsets.iter().map(|(key, from)| {
                    let first_offset = from.as_u64().unwrap_or(0);
                    let log = (0_u64..).zip(items(&self.values[key]));
                    let wanted = log.filter(|(offset, _)| *offset >= first_offset);
                    (key, json!(Vec::from_iter(wanted.take(POLL_LIMIT))))
                });
                json!({"type": "poll_ok", "msgs": logs.collect::<Value>()})
            }
            "commit_offsets" => {
                self.committed.extend(offsets);
                json!({"type": "commit_offsets_ok"})
            }
            "list_committed_offsets" => {
                let mut offsets = self.committed.clone();
                offsets.retain(|key, _| items(&request["keys"]).contains(&json!(key)));
                json!({"type": "list_committed_offsets_ok", "offsets": offsets})
            }
            _ => json!({"type": "error", "code": 10, "text": "not supported"}),
        }
    }

    /// Executes one step of a transaction, and returns the step with any read value filled in.
    fn step(&mut self, step: &Value) -> Value {
        let value = &mut self.values[step[1].to_string()];
        match step[0].as_str() {
            Some("append") => append(value, &step[2]),
            Some("w") => *value = step[2].clone(),
            _ => return json!(["r", step[1], value]),
        }
        step.clone()
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn append(list: &mut Value, item: &Value) {
    match list {
        Value::Array(items) => items.push(item.clone()),
        _ => *list = json!([item]),
    }
}
