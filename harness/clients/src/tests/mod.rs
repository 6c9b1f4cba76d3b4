//! Tests the built-in clients as a file sets them up, against servers on loopback.

mod cuts;
mod grpc;
mod http;
mod mistakes;
mod raft;
mod redis;
mod repeats;
mod servers;
mod tls;
mod unknown_redirects;
mod versions;

use records::values::exit::Failure;
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use systems::described::{self, ClientKind};
use systems::samples::client_settings;
use systems::{ClientObservers, Selection, SharedSystem};
use workloads::{Completion, Invocation, KvClient};

/// A time limit that a busy machine does not reach.
const PATIENCE: Duration = Duration::from_secs(60);

/// Loads a system file whose `keys` begin in line 5.
fn load(keys: &str, words: &[&str]) -> Result<SharedSystem, Failure> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = format!("name = 'a'\nabout = 'b'\nstart = 'c'\nports.client = 1\n{keys}");
    std::fs::write(&file, text).unwrap();
    let arguments = words.iter().map(|word| (*word).to_owned()).collect();
    let selection = Selection { arguments, ..Selection::named(file.path().to_str().unwrap()) };
    let system = described::create_for(&selection, ClientKind::Program, crate::catalog(&[]))?;
    Ok(SharedSystem::Owned(system.into()))
}

/// A client that is pinned to n1.
struct TestClient {
    client: Box<dyn KvClient>,
    workload: &'static str,
}

impl TestClient {
    fn new(system: &SharedSystem, workload: &'static str, nodes: &[SocketAddr]) -> Self {
        let settings = client_settings(workload, nodes, PATIENCE);
        Self { client: system.client(&settings, &ClientObservers::discarding()), workload }
    }

    /// Performs an operation, and returns its outcome, such as `ok 3` or `fail mismatch`.
    async fn perform(&mut self, f: &'static str, key: &str, value: Value) -> String {
        let workload = workloads::by_name(self.workload);
        let call = Invocation::on_key(f, key, value);
        match workloads::perform(workload.unwrap(), &mut *self.client, &call, PATIENCE).await {
            Completion::Ok(value) => format!("ok {value}"),
            Completion::Fail { error } => format!("fail {error}"),
            Completion::Info { error } => format!("info {error}"),
        }
    }
}
