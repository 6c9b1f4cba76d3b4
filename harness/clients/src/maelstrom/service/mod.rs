//! Maelstrom's services, which its nodes can use: `lin-kv`, `seq-kv`, `lww-kv` and `lin-tso`.
//!
//! A node sends a request to a service by its name, like a message to another node. Each service
//! guarantees exactly what it guarantees in Maelstrom (`src/maelstrom/service.clj`). To expose
//! nodes that rely on stronger guarantees, the services exhibit every permitted anomaly at random:
//! `seq-kv` returns old states, and `lww-kv` loses writes. The random choices depend on the run's
//! seed, but the order of requests does not.
//!
//! All nodes of a run share the services. They run in the harness's process ([`host`]) and end with
//! the run. No fault affects them, because Maelstrom partitions only nodes from each other. An
//! unknown request gets error 10; Maelstrom would not answer it. The total size of all stores is
//! limited to [`MAX_STORE_BYTES`]. Replication within `lww-kv` is exempt from the limit and may
//! double that size. A request that would exceed the limit gets error 11.
//!
//! | module | contents |
//! |---|---|
//! | [`request`] | the requests that all stores have in common |
//! | [`linear`] | `lin-kv` |
//! | [`sequential`] | `seq-kv` |
//! | [`eventual`] | `lww-kv` |
//! | [`host`] | the port on which bridges reach the services |

mod eventual;
pub(super) mod host;
mod linear;
mod request;
mod sequential;

use eventual::Eventual;
use linear::Linear;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use request::{Request, Store, StoreSize};
use sequential::Sequential;
use serde_json::{Value, json};

/// The names of the services.
pub(super) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];
/// The approximate limit for the size of all stores together, in bytes. Values that were replaced
/// do not count.
const MAX_STORE_BYTES: usize = 256 << 20;

/// The services of one run.
#[derive(Debug)]
pub(super) struct Services {
    linear: Linear,
    sequential: Sequential,
    eventual: Eventual,
    /// The next timestamp of `lin-tso`.
    timestamp: u64,
    rng: ChaCha8Rng,
    size: StoreSize,
}

impl Services {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            linear: Linear::default(),
            sequential: Sequential::default(),
            eventual: Eventual::default(),
            timestamp: 0,
            rng: ChaCha8Rng::seed_from_u64(seed),
            size: StoreSize::default(),
        }
    }

    /// Executes the request in a line and returns the answer as a line. Returns `None` if the line
    /// is not a request to a service.
    pub(super) fn answer(&mut self, line: &[u8]) -> Option<Vec<u8>> {
        let message: Value = serde_json::from_slice(line).ok()?;
        let node = message["src"].as_str()?;
        let service = message["dest"].as_str()?;
        let body = &message["body"];
        let mut answer = self.perform(node, service, body)?;
        // `in_reply_to` is null if the request has no `msg_id`. The sender then expects no answer.
        answer["in_reply_to"] = body["msg_id"].clone();
        Some(json!({"src": service, "dest": node, "body": answer}).to_string().into_bytes())
    }

    /// Returns the body of a service's answer, or `None` if there is no such service.
    fn perform(&mut self, node: &str, service: &str, body: &Value) -> Option<Value> {
        const NOT_SUPPORTED: u64 = 10;
        let kind = body["type"].as_str().unwrap_or_default();
        let unknown = || error(NOT_SUPPORTED, &format!("{service} does not know {kind}"));
        if service == "lin-tso" {
            return Some(if kind == "ts" { self.next_timestamp() } else { unknown() });
        }
        let mut draw = |bound: u64| below(&mut self.rng, bound);
        let store: &mut dyn Store = match service {
            "lin-kv" => &mut self.linear,
            "seq-kv" => &mut self.sequential,
            "lww-kv" => &mut self.eventual,
            _ => return None,
        };
        let Some(request) = Request::of(kind, body) else { return Some(unknown()) };
        Some(store.perform(node, &request, &mut draw, &mut self.size))
    }

    fn next_timestamp(&mut self) -> Value {
        self.timestamp += 1;
        json!({"type": "ts_ok", "ts": self.timestamp - 1})
    }
}

fn error(code: u64, text: &str) -> Value {
    json!({"type": "error", "code": code, "text": text})
}

/// Returns a random number below `bound`. Bounds are small, so the modulo bias is negligible.
fn below(rng: &mut ChaCha8Rng, bound: u64) -> u64 {
    rng.next_u64() % bound.max(1)
}

#[cfg(test)]
mod tests;
