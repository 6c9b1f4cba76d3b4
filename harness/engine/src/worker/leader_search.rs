//! Notices that a client keeps asking followers, in a system in which only the leader serves.
//!
//! A *miss* is a refusal by another node while the leader goes on accepting writes. It needs no hint from the server.
//! After a few misses, a client that should follow the leader is pinned to it, until that node fails too. A client that
//! belongs to a follower stays there, but asks less often.
//!
//! Nothing is a miss during an outage, or if several nodes accept writes. A driver that finds the leader by itself has
//! too few misses, so its own routing is tested.

use history::NodeId;
use recording::recorder::{Recorder, ServiceLog};
use records::recovery::{UNKNOWN_REDIRECT, is_redirect, is_refusal};
use workloads::{Completion, Object, Workload};

/// After how many misses under one leader a client is pinned to that leader.
const MISSES_PER_MOVE: u32 = 3;
/// After this many operations without a miss, a client has found the leader by itself.
const OPERATIONS_TO_FORGET: u64 = 10;

/// The misses of one session.
#[derive(Default)]
pub(super) struct LeaderSearch {
    /// The leader at the last refusal.
    leader: Option<NodeId>,
    /// How many writes had been acknowledged at the last refusal.
    ok_writes: u64,
    misses: u32,
    /// How many operations have followed the last miss.
    since_miss: u64,
}

impl LeaderSearch {
    /// Notes an operation that `node` has answered.
    pub(super) fn add(
        &mut self,
        node: Option<NodeId>,
        completion: &Completion,
        recorder: &Recorder,
    ) {
        self.since_miss += 1;
        if self.since_miss > OPERATIONS_TO_FORGET {
            self.misses = 0;
        }
        if let Some(error) = refusal(completion) {
            self.add_refusal(node, error, &recorder.service());
        }
    }

    fn add_refusal(&mut self, node: Option<NodeId>, error: &str, service: &ServiceLog) {
        let leader = service.writers().leader();
        if leader != self.leader {
            self.leader = leader;
            self.misses = 0;
        }
        let is_leader_serving = leader.is_some() && service.ok_writes > self.ok_writes;
        self.ok_writes = service.ok_writes;
        let is_by_follower = is_redirect(error) || (node.is_some() && node != leader);
        if is_leader_serving && is_by_follower {
            self.misses += 1;
            self.since_miss = 0;
        }
    }

    /// Returns whether the last operation was a miss.
    pub(super) fn has_just_missed(&self) -> bool {
        self.since_miss == 0
    }

    /// Returns the leader if the client has missed it too often, and then counts anew.
    pub(super) fn take_leader(&mut self) -> Option<NodeId> {
        if self.misses < MISSES_PER_MOVE {
            return None;
        }
        self.misses = 0;
        self.leader
    }
}

/// Returns the error with which a node has declined to serve an operation, if it has.
pub(super) fn refusal(completion: &Completion) -> Option<&str> {
    match completion {
        Completion::Fail { error } if is_refusal(error) => Some(error),
        Completion::Info { error } if error == UNKNOWN_REDIRECT => Some(error),
        _ => None,
    }
}

/// Returns whether a client can be replaced between any two operations. In other workloads, it may hold a lock, a
/// subscription or messages.
pub(crate) fn has_stateless_clients(workload: &dyn Workload) -> bool {
    let object = workload.properties().object;
    matches!(object, Object::Register | Object::Counter | Object::Set | Object::GrowingSet)
        || matches!(workload.check(), "isolation" | "balances")
}
