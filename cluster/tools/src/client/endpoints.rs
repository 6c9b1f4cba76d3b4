//! The addresses of a running cluster, and its clients.

use history::NodeId;
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::time::Duration;
use systems::{ClientObservers, ClientSettings, Route, System};
use workloads::KvClient;

/// The first placeholder node ID. The real IDs are unknown, so each address gets a placeholder. No placeholder
/// matches the leader ID that a node reports, so a client tries the nodes in turn.
const FIRST_PLACEHOLDER: u16 = 60_000;

/// A running cluster.
#[derive(Clone)]
pub(super) struct Endpoints {
    pub(super) system: &'static dyn System,
    pub(super) addresses: Vec<SocketAddr>,
    /// The time limit of one operation.
    pub(super) timeout: Duration,
}

impl Endpoints {
    pub(super) fn new(
        name: &str,
        addresses: Vec<SocketAddr>,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let stores = || {
            plans::catalog::all().iter().copied().filter(|system| system.profile().clients.is_store)
        };
        let system = stores().find(|system| system.name() == name).ok_or_else(|| {
            Failure::unknown_name(
                "system",
                name,
                "--system",
                &stores().map(<dyn System>::name).collect::<Vec<_>>(),
            )
        })?;
        Ok(Self { system, addresses, timeout })
    }

    /// Refuses a command that only the reference cluster offers. `what` is a plural noun.
    pub(super) fn require_reference(&self, what: &str) -> Result<(), Failure> {
        match self.system.name() {
            "reference" => Ok(()),
            name => {
                Err(Failure::usage(format!("`harness client` cannot manage {what} of `{name}`"))
                    .hint("only `--system reference` offers that; use the system's own tools"))
            }
        }
    }

    /// Returns the timeout of one attempt, which leaves time to try other nodes if one is paused.
    pub(super) fn attempt(&self) -> Duration {
        self.timeout / 3
    }

    /// Creates a client. If there is only one address, that node forwards requests to the leader.
    /// The real IDs of the nodes are unknown, so each address gets a placeholder.
    pub(super) fn client(&self) -> Box<dyn KvClient> {
        let settings = ClientSettings {
            route: if self.addresses.len() == 1 {
                Route::Node(NodeId(FIRST_PLACEHOLDER))
            } else {
                Route::Leader
            },
            addresses: (FIRST_PLACEHOLDER..=u16::MAX)
                .map(NodeId)
                .zip(self.addresses.iter().copied())
                .collect(),
            attempt: self.attempt(),
            lease_reads: false,
            first: 0,
            workload: "kv",
        };
        self.system.client(&settings, &ClientObservers::discarding())
    }

    /// Returns the error for a cluster that does not answer.
    pub(super) fn failure(&self, message: &str) -> Failure {
        let addresses: Vec<String> = self.addresses.iter().map(ToString::to_string).collect();
        Failure::environment(format!("{message} at {}", addresses.join(", ")))
            .hint("a majority of the nodes must run; `harness playground` starts three")
    }
}
