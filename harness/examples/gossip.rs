//! A small Maelstrom node for `echo`, `unique-ids`, `broadcast` and `g-set` that does not depend on this harness.
//!
//! Each node sends the others the elements that they may lack, and resends them until they are acknowledged. All nodes
//! eventually converge on the same set, despite network faults. If a node is killed, the elements that it had not
//! passed on yet are lost.
//!
//! ```text
//! cargo build --release --examples
//! harness run --system maelstrom --bin target/release/examples/gossip --workload broadcast --faults partition,pause
//! ```
//!
//! Arguments switch on bugs: with `--silent` nodes send each other nothing, with `--once` they never resend, `--short`
//! picks ids below a hundred, and `--mumble` cuts off the end of some echoes.

use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Write};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How often to resend unacknowledged elements to the other nodes.
const TELL_EVERY: Duration = Duration::from_millis(100);
/// The number of different ids with `--short`.
const SHORT: u64 = 100;

fn main() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    serve(&arguments, io::stdin().lock(), io::stdout())
}

/// Runs a node until its input ends.
///
/// # Errors
/// Fails if an argument is unknown, if a line is not a message, or if reading or writing fails.
pub(crate) fn serve(
    arguments: &[String],
    input: impl BufRead,
    output: impl Write + Send + 'static,
) -> io::Result<()> {
    let mut node = Node::default();
    for argument in arguments {
        match argument.as_str() {
            "--silent" => node.silent = true,
            "--once" => node.once = true,
            "--short" => node.short = true,
            "--mumble" => node.mumble = true,
            other => return Err(io::Error::other(format!("unknown argument `{other}`"))),
        }
    }

    let shared = Arc::new(Mutex::new((node, output)));
    let clock = Arc::clone(&shared);
    // This thread is never joined. It ends with the process.
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(TELL_EVERY);
            let mut shared = clock.lock().unwrap_or_else(PoisonError::into_inner);
            let (node, output) = &mut *shared;
            let told = node.tell();
            if node.once {
                node.assume_delivered();
            }
            if write(output, &told).is_err() {
                return;
            }
        }
    });

    for line in input.lines() {
        let message: Value = serde_json::from_str(&line?)?;
        let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
        let (node, output) = &mut *shared;
        let said = node.take(&message);
        write(output, &said)?;
    }
    Ok(())
}

fn write(output: &mut impl Write, messages: &[Value]) -> io::Result<()> {
    for message in messages {
        writeln!(output, "{message}")?;
    }
    output.flush()
}

#[derive(Default)]
struct Node {
    id: String,
    others: Vec<String>,
    elements: BTreeSet<i64>,
    /// The elements that each other node has acknowledged.
    known: BTreeMap<String, BTreeSet<i64>>,
    /// Whether the workload is `broadcast`, which sends a topology and reads `messages` instead of `value`.
    broadcast: bool,
    ids: u64,
    silent: bool,
    once: bool,
    short: bool,
    mumble: bool,
}

impl Node {
    /// Handles one message and returns the messages to send.
    fn take(&mut self, message: &Value) -> Vec<Value> {
        let src = &message["src"];
        let body = &message["body"];
        let answer = match body["type"].as_str().unwrap_or_default() {
            "init" => {
                self.id = text(&body["node_id"]);
                let all = body["node_ids"].as_array().into_iter().flatten().map(text);
                self.others = all.filter(|other| *other != self.id).collect();
                json!({"type": "init_ok"})
            }
            "topology" => {
                // Only the workload `broadcast` sends a topology. Its reads have another format.
                self.broadcast = true;
                json!({"type": "topology_ok"})
            }
            "echo" => json!({"type": "echo_ok", "echo": self.heard(&body["echo"])}),
            "generate" => json!({"type": "generate_ok", "id": self.fresh()}),
            "broadcast" => {
                self.elements.extend(body["message"].as_i64());
                json!({"type": "broadcast_ok"})
            }
            "add" => {
                self.elements.extend(body["element"].as_i64());
                json!({"type": "add_ok"})
            }
            "read" if self.broadcast => json!({"type": "read_ok", "messages": self.elements}),
            "read" => json!({"type": "read_ok", "value": self.elements}),
            // Messages between nodes.
            "tell" => {
                self.elements.extend(numbers(&body["elements"]));
                json!({"type": "told", "elements": body["elements"]})
            }
            "told" => {
                self.known.entry(text(src)).or_default().extend(numbers(&body["elements"]));
                return Vec::new();
            }
            _ => json!({"type": "error", "code": 10, "text": "not supported"}),
        };

        vec![self.to(src, reply(body, answer))]
    }

    /// Returns a message for each peer, with the elements that the peer has not acknowledged.
    fn tell(&self) -> Vec<Value> {
        if self.silent {
            return Vec::new();
        }
        let message = |other: &String| {
            let nothing = BTreeSet::new();
            let known = self.known.get(other).unwrap_or(&nothing);
            let missing: Vec<&i64> = self.elements.difference(known).collect();
            let body = json!({"type": "tell", "elements": missing});
            (!missing.is_empty()).then(|| self.to(&json!(other), body))
        };
        self.others.iter().filter_map(message).collect()
    }

    /// Treats all elements as acknowledged by every peer.
    fn assume_delivered(&mut self) {
        for other in &self.others {
            self.known.insert(other.clone(), self.elements.clone());
        }
    }

    fn heard(&self, told: &Value) -> Value {
        match told.as_str() {
            Some(told) if self.mumble => json!(told.trim_end_matches('7')),
            _ => told.clone(),
        }
    }

    fn fresh(&mut self) -> Value {
        self.ids += 1;
        if self.short {
            json!(self.ids % SHORT)
        } else {
            json!(format!("{}-{}", self.id, self.ids))
        }
    }

    fn to(&self, dest: &Value, body: Value) -> Value {
        json!({"src": self.id, "dest": dest, "body": body})
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn numbers(list: &Value) -> Vec<i64> {
    list.as_array().into_iter().flatten().filter_map(Value::as_i64).collect()
}

/// Turns `body` into the answer to `request`.
fn reply(request: &Value, mut body: Value) -> Value {
    body["in_reply_to"] = request["msg_id"].clone();
    body
}
