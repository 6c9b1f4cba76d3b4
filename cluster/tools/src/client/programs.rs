//! The client and the probe of a system file: `answer` and `role`.
//!
//! With them, a store that has an adapter can also be tested as any user's system is, and the results can be compared.

use super::endpoints::Endpoints;
use history::NodeId;
use records::values::exit::{Exit, Failure};
use report::terminal::to_stdout;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use systems::{ClientObservers, ClientSettings, Route};
use tokio::time::{Instant, sleep};
use workloads::{Completion, Invocation};

/// How many attempts fit into the time of one operation.
const ATTEMPTS: u32 = 3;
/// How often `role` asks the node.
const ROLE_POLL: Duration = Duration::from_millis(10);
/// How often `role` repeats an answer that has not changed.
const ROLE_REPEAT: Duration = Duration::from_millis(500);
/// How often `role` asks for a digest, which reads the whole state.
const DIGEST_POLL: Duration = Duration::from_millis(200);
/// Digests take at most one of so many parts of the time, because no change of role is seen meanwhile.
const DIGEST_PARTS: u32 = 5;

/// The first line of the client protocol.
#[derive(Deserialize)]
struct InitLine {
    node: Option<NodeId>,
    nodes: BTreeMap<NodeId, SocketAddr>,
    attempt_ms: u32,
    workload: Option<String>,
}

/// A further line of the client protocol.
#[derive(Deserialize)]
struct RequestLine {
    id: u64,
    f: String,
    key: Option<String>,
    #[serde(default)]
    value: Value,
}

/// Performs the operations on standard input until it ends.
pub(super) async fn answer(endpoints: &Endpoints) -> Result<Exit, Failure> {
    let Some(init) = read_line::<InitLine>().await? else { return Ok(Exit::Valid) };
    let name = init.workload.as_deref().unwrap_or("kv");
    let workload = workloads::by_name(name)
        .ok_or_else(|| Failure::usage(format!("there is no workload `{name}`")))?;

    let settings = ClientSettings {
        route: init.node.map_or(Route::Leader, Route::Node),
        addresses: init.nodes,
        attempt: Duration::from_millis(init.attempt_ms.into()),
        lease_reads: false,
        // The process id spreads the clients over the nodes.
        first: std::process::id() as usize,
        workload: workload.name(),
    };
    let connect = || endpoints.system.client(&settings, &ClientObservers::discarding());
    let mut client = connect();

    while let Some(RequestLine { id, f, key, value }) = read_line().await? {
        let Some(f) = workload.functions().iter().copied().find(|known| *known == f) else {
            to_stdout(&format!("{}\n", json!({"id": id, "type": "fail", "error": "unsupported"})))?;
            continue;
        };

        let invocation = Invocation { f, key, value };
        let deadline = settings.attempt * ATTEMPTS;
        let completion = workloads::perform(workload, client.as_mut(), &invocation, deadline).await;
        let line = answer_line(id, &completion, client.node());
        to_stdout(&format!("{line}\n"))?;
        if matches!(completion, Completion::Info { .. }) {
            // A new session keeps the open request apart from the next one.
            client = connect();
        }
    }
    Ok(Exit::Valid)
}

/// Returns the answer to request `id`. `reuse` says that this process can go on even after an unknown outcome.
fn answer_line(id: u64, completion: &Completion, node: Option<NodeId>) -> Value {
    let mut line = match completion {
        Completion::Ok(value) => json!({"type": "ok", "value": value}),
        Completion::Fail { error } => json!({"type": "fail", "error": error}),
        Completion::Info { error } => json!({"type": "info", "error": error}),
    };
    line["id"] = id.into();
    line["node"] = json!(node);
    line["reuse"] = true.into();
    line
}

/// Reads the next line of standard input. Returns `None` at its end.
async fn read_line<T: DeserializeOwned>() -> Result<Option<T>, Failure> {
    let unreadable = |why: String| Failure::usage(format!("standard input: {why}"));
    let line = tokio::task::spawn_blocking(|| std::io::stdin().lines().next().transpose()).await;
    let line =
        line.map_err(|e| unreadable(e.to_string()))?.map_err(|e| unreadable(e.to_string()))?;
    line.map(|line| serde_json::from_str(&line)).transpose().map_err(|error| {
        unreadable(error.to_string()).hint("`harness help clients` describes the protocol")
    })
}

/// Prints the role, the term and the digest of the first node whenever they change, and again every [`ROLE_REPEAT`].
pub(super) async fn role(endpoints: &Endpoints) -> Result<Exit, Failure> {
    let address = *endpoints.addresses.first().ok_or_else(|| endpoints.failure("no node"))?;
    let mut probe = endpoints.system.probe(None, address);
    let mut last_line = Value::Null;
    let mut printed_at = Instant::now();
    let mut digest = None;
    let mut digest_due = Instant::now();

    loop {
        let asked_at = Instant::now();
        if asked_at >= digest_due {
            // Without an answer, keep the earlier digest, which is still correct for its index.
            if let Ok(Some(mut state)) = probe.state(ROLE_REPEAT).await {
                digest = state.digests.remove("data").map(|digest| (state.index, digest));
            }
            // Ask less often for a slow digest, so that it takes at most one part in `DIGEST_PARTS` of the time.
            digest_due = asked_at + DIGEST_POLL.max(asked_at.elapsed() * DIGEST_PARTS);
        }

        let mut line = match (probe.status(ROLE_REPEAT).await, &digest) {
            (Ok(status), None) => json!({"role": status.role, "term": status.term}),
            (Ok(status), Some((applied, digest))) => {
                json!({"role": status.role, "term": status.term, "applied": applied, "digest": digest})
            }
            (Err(_), _) => {
                probe = endpoints.system.probe(None, address);
                json!({"role": "unknown"})
            }
        };
        if let Some(state) = probe.raft_state() {
            line["has_voted"] = state.vote.is_some().into();
        }

        if line != last_line || printed_at.elapsed() >= ROLE_REPEAT {
            to_stdout(&format!("{line}\n"))?;
            last_line = line;
            printed_at = Instant::now();
        }
        sleep(ROLE_POLL).await;
    }
}
