//! Which operations the clients of a system support, and the settings of one client.

use super::Connector;
use history::NodeId;
pub use records::plan::{Isolation, PROGRAMS};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use workloads::{BoxFuture, Workload};

/// Makes one attempt to create what the clients need, such as tables, through the nodes at these addresses.
pub type SetUp = Arc<
    dyn Fn(BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'static, Result<(), SetUpError>>
        + Send
        + Sync,
>;

/// Why a [`SetUp`] failed.
#[derive(Debug)]
pub struct SetUpError {
    pub why: String,
    /// Whether another attempt is useless.
    pub is_final: bool,
}

/// What the clients of a system can do.
pub struct ClientProfile {
    /// The workloads that the clients implement themselves.
    pub workloads: Vec<&'static str>,
    /// The default of `--workload`.
    pub default_workload: &'static str,
    /// Whether the clients implement [`workloads::Store`]. If so, the system supports all store workloads.
    pub is_store: bool,
    /// The operations that the clients support, or `None` if they support every operation of their workloads.
    pub operations: Option<Vec<&'static str>>,
    /// The isolation level that the clients request, if the system allows a choice.
    pub isolation: Option<Isolation>,
    /// Whether every answer carries the revision of the whole store, so that revisions can be checked too.
    pub has_revisions: bool,
    /// Whether the system supports lease reads, in both its nodes and its clients.
    pub has_leases: bool,
    /// Whether a client is a program of its own, which can run inside the test's network.
    pub is_program: bool,
    /// Whether a system file has chosen the client with `protocol`.
    pub is_standard: bool,
    /// Whether the system claims to execute a repeated request only once.
    pub detects_repeats: bool,
    /// The functions for which a file describes a request, if its built-in client takes descriptions.
    pub described: Option<Vec<&'static str>>,
    /// What must succeed once before the first operation, if the nodes do not do it themselves.
    pub set_up: Option<SetUp>,
    /// How the client of a system file's `protocol` connects.
    pub connector: Option<Connector>,
}

impl Default for ClientProfile {
    fn default() -> Self {
        Self {
            workloads: vec!["kv", "register"],
            default_workload: "kv",
            is_store: false,
            operations: None,
            isolation: None,
            has_revisions: false,
            has_leases: false,
            is_program: false,
            is_standard: false,
            detects_repeats: false,
            described: None,
            set_up: None,
            connector: None,
        }
    }
}

impl ClientProfile {
    /// Returns whether the clients can perform a workload.
    pub fn supports(&self, workload: &dyn Workload) -> bool {
        self.workloads.contains(&workload.name()) || self.is_store && workload.on_store().is_some()
    }

    /// Returns whether the clients can be given the operations of a model.
    pub fn can_perform_model(&self) -> bool {
        self.is_program || self.described.is_some()
    }
}

/// The settings of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientSettings {
    /// Which node the client sends its requests to.
    pub route: Route,
    /// The address of each node's proxy for clients.
    pub addresses: BTreeMap<NodeId, SocketAddr>,
    /// The timeout of one attempt. An operation may make several attempts before its deadline.
    pub attempt: Duration,
    /// Whether reads may be answered by lease.
    pub lease_reads: bool,
    /// The index in `addresses` of the first node to try with [`Route::Leader`]. It differs between
    /// clients, so that they do not all start with the same node.
    pub first: usize,
    /// The workload whose operations the client performs. The same operation name can mean
    /// something else in another workload.
    pub workload: &'static str,
}

/// Which node a client sends its requests to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Always this node. The node forwards requests to the leader when necessary.
    Node(NodeId),
    /// The leader, if known. The client tries another node if the leader does not answer.
    Leader,
}

/// What performs the operations on a system from a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// The program or the protocol under the key `client`.
    Program,
    /// A client that a test brings along. The key `client` is ignored, and `System::client` must not be called.
    Rust,
    /// Only the user's programs work, so the key `client` is ignored too.
    Unused,
}
