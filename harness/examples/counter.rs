//! A small Maelstrom node for `g-counter` and `pn-counter` that keeps the counter in Maelstrom's `seq-kv` service.
//!
//! Each node has one key, which holds the sum of the adds that the node has served. To read the counter, a node first
//! writes a new value and then reads the keys of all nodes. The write is necessary because `seq-kv` is only
//! sequentially consistent: a node may see old values until it has written something itself.
//!
//! ```text
//! cargo build --release --examples
//! harness run --system maelstrom --bin target/release/examples/counter --workload g-counter --faults partition,pause
//! ```
//!
//! With `--shared`, all nodes read and write the same key. A read may then return an old value, and the write that
//! follows overwrites what other nodes have added since.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, BufRead, Write};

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
            "--shared" => node.shared = true,
            other => return Err(io::Error::other(format!("unknown argument `{other}`"))),
        }
    }
    for line in input.lines() {
        let message: Value = serde_json::from_str(&line?)?;
        for said in node.take(&message) {
            writeln!(output, "{said}")?;
        }
        output.flush()?;
    }
    Ok(())
}

/// Why a request was sent to `seq-kv`.
enum Asked {
    /// To read the current value, before adding to it.
    Old(Client),
    /// To store the new value after a client's `add`.
    Add(Client),
    /// To write a new value before a read, so that the read sees the latest values.
    Newest(u64),
    /// To read one of the keys whose values add up to the counter.
    Part(u64),
}

/// A waiting client and its request.
struct Client {
    name: Value,
    request: Value,
}

/// A counter read in progress.
struct Sum {
    client: Client,
    total: i64,
    missing: usize,
}

#[derive(Default)]
struct Node {
    id: String,
    all: Vec<String>,
    /// The sum of the adds that this node has served.
    own: i64,
    numbers: u64,
    asked: BTreeMap<u64, Asked>,
    sums: BTreeMap<u64, Sum>,
    shared: bool,
}

impl Node {
    /// Handles one message and returns the messages to send.
    fn take(&mut self, message: &Value) -> Vec<Value> {
        let body = &message["body"];
        let client = || Client { name: message["src"].clone(), request: body.clone() };
        match body["type"].as_str().unwrap_or_default() {
            "init" => {
                self.id = text(&body["node_id"]);
                self.all = body["node_ids"].as_array().into_iter().flatten().map(text).collect();
                vec![self.answer(&client(), json!({"type": "init_ok"}))]
            }
            "add" if self.shared => {
                vec![self.ask(Asked::Old(client()), json!({"type": "read", "key": "sum"}))]
            }
            "add" => {
                self.own += body["delta"].as_i64().unwrap_or(0);
                let keep = json!({"type": "write", "key": self.id, "value": self.own});
                vec![self.ask(Asked::Add(client()), keep)]
            }
            "read" => {
                let sum = self.number();
                let missing = self.parts().len();
                self.sums.insert(sum, Sum { client: client(), total: 0, missing });
                // `seq-kv` may show this node old values until the node has written something itself.
                let new =
                    json!({"type": "write", "key": format!("{} looks", self.id), "value": sum});
                vec![self.ask(Asked::Newest(sum), new)]
            }
            _ => self.hear(body),
        }
    }

    /// Handles an answer of `seq-kv`.
    fn hear(&mut self, body: &Value) -> Vec<Value> {
        let number = body["in_reply_to"].as_u64().unwrap_or_default();
        // Error 20 means that the key does not exist: it has not been written yet.
        let failed = body["type"] == "error" && body["code"] != 20;

        match self.asked.remove(&number) {
            None => Vec::new(),
            Some(Asked::Add(client) | Asked::Old(client)) if failed => {
                vec![self.answer(&client, trouble(body))]
            }
            Some(Asked::Add(client)) => vec![self.answer(&client, json!({"type": "add_ok"}))],
            Some(Asked::Newest(sum) | Asked::Part(sum)) if failed => {
                let sum = self.sums.remove(&sum);
                sum.map(|sum| self.answer(&sum.client, trouble(body))).into_iter().collect()
            }
            Some(Asked::Old(client)) => {
                let [old, added] = [&body["value"], &client.request["delta"]];
                let sum = old.as_i64().unwrap_or(0) + added.as_i64().unwrap_or(0);
                vec![
                    self.ask(
                        Asked::Add(client),
                        json!({"type": "write", "key": "sum", "value": sum}),
                    ),
                ]
            }
            Some(Asked::Newest(sum)) => self.ask_parts(sum),
            Some(Asked::Part(number)) => {
                let Some(sum) = self.sums.get_mut(&number) else { return Vec::new() };
                sum.total += body["value"].as_i64().unwrap_or(0);
                sum.missing -= 1;
                if sum.missing > 0 {
                    return Vec::new();
                }
                let whole = self.sums.remove(&number);
                let value = |sum: &Sum| json!({"type": "read_ok", "value": sum.total});
                whole.map(|sum| self.answer(&sum.client, value(&sum))).into_iter().collect()
            }
        }
    }

    /// Returns the keys whose values add up to the counter.
    fn parts(&self) -> Vec<String> {
        if self.shared { vec!["sum".to_owned()] } else { self.all.clone() }
    }

    fn ask_parts(&mut self, sum: u64) -> Vec<Value> {
        let keys = self.parts().into_iter();
        keys.map(|key| self.ask(Asked::Part(sum), json!({"type": "read", "key": key}))).collect()
    }

    fn ask(&mut self, why: Asked, mut body: Value) -> Value {
        let number = self.number();
        self.asked.insert(number, why);
        body["msg_id"] = json!(number);
        json!({"src": self.id, "dest": "seq-kv", "body": body})
    }

    fn answer(&self, client: &Client, mut body: Value) -> Value {
        body["in_reply_to"] = client.request["msg_id"].clone();
        json!({"src": self.id, "dest": client.name, "body": body})
    }

    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns an indefinite error (code 13). The add may still take effect, because the node has already added the amount
/// to its own sum and will store that sum with its next `add`.
fn trouble(body: &Value) -> Value {
    json!({"type": "error", "code": 13, "text": body["text"]})
}
