//! Administrative calls to one node of a running system.
//!
//! Each call is a single attempt. The deployment decides which node to call, for how long and how
//! often. It trusts the status that nodes report ([`AdministratorView`]), not the answers to these
//! calls.

use faults::Member;
use history::NodeId;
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
