//! Administrative calls to one node of a running system.
//!
//! Each call is a single attempt. The deployment decides which node to call, for how long and how
//! often. It trusts the status that nodes report ([`AdministratorView`]), not the answers to these
//! calls.

use faults::{Member, Shard, ShardMap};
use history::NodeId;
use records::shards::ReplicaReport;
use std::net::SocketAddr;
use std::time::Duration;
use workloads::BoxFuture;

/// One step of a membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds a new member as a learner.
    Add {
        /// The new member.
        member: Member,
        /// The member's fallback address, for nodes that have no other address for it.
        address: SocketAddr,
    },
    /// Turns a learner into a voter.
    Promote(Member),
    /// Removes a member.
    Remove(Member),
    /// Removes all voters except these.
    KeepVoters(Vec<Member>),
}

/// What a node reports about itself and the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdministratorView {
    /// The node itself.
    pub member: Member,
    /// Whether the node believes that it is the leader.
    pub leads: bool,
    /// The node's term.
    pub term: u64,
    /// The leader that the node knows of.
    pub leader: Option<NodeId>,
    /// The voters in the node's current configuration.
    pub voters: Vec<Member>,
    /// The learners in the node's current configuration.
    pub learners: Vec<Member>,
    /// The index of the log entry that holds the node's current configuration.
    pub configured: u64,
    /// Whether the node's current configuration is committed and no membership change is in
    /// progress.
    pub settled: bool,
    /// The last log index that the node's newest snapshot covers; 0 without a snapshot.
    pub snapshot: u64,
}

/// The calls to a node of a system with shards.
#[derive(Clone, Copy)]
pub struct ShardCalls {
    /// Creates a reader of the shards of the node at an address.
    pub reader: fn(SocketAddr) -> ShardReader,
    /// Asks the leader at an address to start a handover within a time limit, and returns the new group.
    pub hand_over: StartHandover,
    /// Returns a key within the shard at which to split it, chosen by a seed. `None` if the shard is too narrow.
    pub split_key: fn(&Shard, u64) -> Option<String>,
}

type StartHandover =
    fn(SocketAddr, HandoverRequest, Duration) -> BoxFuture<'static, Result<u64, HandoverError>>;

/// Reads the shards of one node over one connection. The first argument asks for digests, the second is a time limit.
pub type ShardReader =
    Box<dyn Fn(bool, Duration) -> BoxFuture<'static, Result<NodeShards, String>> + Send + Sync>;

/// The map as one node knows it, and the node's own replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeShards {
    pub map: ShardMap,
    pub replicas: Vec<ReplicaReport>,
}

/// A request to hand keys over to a new group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandoverRequest {
    /// Whether the shard is split at `key`. If not, the whole shard of `key` moves.
    pub is_split: bool,
    pub key: String,
    /// The members of the new group; empty to let the system choose.
    pub members: Vec<Member>,
}

/// Why a handover was not seen to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandoverError {
    /// Nothing has started, and the same request may succeed later.
    Busy(String),
    /// Nothing has started, and the request is wrong.
    Refused(String),
    /// The handover may have started.
    Unknown(String),
}

/// Administrative calls to a node. Each call returns within `limit`, apart from scheduling delays.
pub trait Administrator: Send + Sync {
    /// Reads what the node at `address` reports about itself and the membership.
    ///
    /// # Errors
    /// Says why the node did not answer, as a sentence fragment.
    fn view(
        &self,
        address: SocketAddr,
        limit: Duration,
    ) -> BoxFuture<'_, Result<AdministratorView, String>>;

    /// Asks the leader at `address` for a membership change.
    ///
    /// # Errors
    /// Says why the change was not made, or may not have been made.
    fn change(
        &self,
        address: SocketAddr,
        change: Change,
        limit: Duration,
    ) -> BoxFuture<'_, Result<(), String>>;

    /// Asks the leader at `address` to transfer its leadership to `to`.
    ///
    /// # Errors
    /// Says why the transfer did not happen, or may not have happened.
    fn transfer(
        &self,
        address: SocketAddr,
        to: Member,
        limit: Duration,
    ) -> BoxFuture<'_, Result<(), String>>;

    /// Asks the node at `address` to take a snapshot.
    ///
    /// # Errors
    /// Says why the snapshot was not taken, or may not have been taken.
    fn snapshot(&self, address: SocketAddr, limit: Duration) -> BoxFuture<'_, Result<(), String>>;
}
