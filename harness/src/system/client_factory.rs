//! How the clients of a system are created, and which operations they support.

use super::{ClientObservers, Isolation};
use crate::exit::Failure;
use history::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use workloads::{KvClient, Workload};

/// Creates the clients that perform the operations of a workload.
pub trait ClientFactory {
    /// Returns the workloads that the system's clients implement themselves.
    fn workloads(&self) -> &[&str] {
        &["kv", "register"]
    }

    /// Returns the default of `--workload`.
    fn default_workload(&self) -> &str {
        "kv"
    }

    /// Returns the consistency model that a cluster of this size promises for a workload, one of
    /// [`history::CONSISTENCY_MODELS`]. `None` means the workload's default model.
    fn consistency(&self, _workload: &dyn Workload, _nodes: u16) -> Option<&'static str> {
        None
    }

    /// Returns the isolation level that the clients request, if the system allows a choice.
    fn isolation(&self) -> Option<Isolation> {
        None
    }

    /// Checks that the nodes accept this many clients.
    ///
    /// # Errors
    /// Names the limit, and says how to raise it.
    fn check_clients(&self, _clients: usize, _nodes: u16) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns whether the clients implement [`workloads::Store`]. If so, the system supports all store workloads.
    fn is_store(&self) -> bool {
        false
    }

    /// Returns whether a workload can run on the system.
    fn supports(&self, workload: &dyn Workload) -> bool {
        self.workloads().contains(&workload.name())
            || self.is_store() && workload.on_store().is_some()
    }

    /// Returns the operations that the system's clients support, or `None` if they support every
    /// operation of their workloads.
    fn operations(&self) -> Option<&[&'static str]> {
        None
    }

    /// Returns whether every answer carries the revision of the whole store, so that revisions can
    /// be checked too.
    fn has_revisions(&self) -> bool {
        false
    }

    /// Returns whether the system supports lease reads, in both its nodes and its clients.
    fn has_leases(&self) -> bool {
        false
    }

    /// Creates a client for a new process of the history, without a session, a connection or any
    /// state of earlier clients. The client connects on its first call, so creating it cannot fail.
    /// The client reports side information, such as revisions, to `observers`.
    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient>;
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
