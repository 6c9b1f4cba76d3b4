//! The oracle's checks of quorums and snapshots.
//!
//! These checks count votes and replicas independently of the core. A leader's active configuration
//! is the newest one in its log (§6). While it is joint, a majority of the old voters and a
//! majority of the new voters are needed. The configuration itself comes from the core; its quorums
//! are computed here.

use super::node::Node;
use super::oracle::{Oracle, Promise};
use super::story::Subject;
use super::{place, words};
use crate::kv::Applied;
use crate::raft::{Configuration, Entry, NodeId, Position, Term};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Checks whether `yes` is true for a majority of these nodes.
fn majority(voters: &BTreeSet<NodeId>, yes: impl Fn(NodeId) -> bool) -> bool {
    2 * voters.iter().filter(|id| yes(**id)).count() > voters.len()
}

/// Checks whether `yes` is true for a majority of the voters and, in a joint configuration, also
/// for a majority of the old voters.
pub(super) fn quorum(configuration: &Configuration, yes: impl Fn(NodeId) -> bool) -> bool {
    let Configuration { voters, outgoing, .. } = configuration;
    majority(voters, &yes) && (outgoing.is_empty() || majority(outgoing, &yes))
}

/// Returns the state hash after `entry` is applied with this result. `state_hash` is the previous
/// hash.
pub(super) fn next_state_hash(state_hash: u64, entry: &Entry, outcome: Option<&Applied>) -> u64 {
    /// 2^64 divided by the golden ratio, as in Fibonacci hashing.
    const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
    let outcome = match outcome {
        None => 0,
        Some(applied) if applied.replayed => 2,
        Some(_) => 1,
    };
    let mut hash = state_hash;
    for number in [entry.term, entry.index, outcome] {
        hash = (hash ^ number).wrapping_mul(MULTIPLIER).rotate_left(29);
    }
    hash
}

impl Oracle {
    /// Checks that a quorum of the new leader's configuration has durably voted for it.
    pub(super) fn check_votes(&mut self, id: NodeId, term: Term, configuration: &Configuration) {
        let voted = |voter: NodeId| self.votes.get(&(voter, term)) == Some(&id);
        let elected = quorum(configuration, voted);
        let voters: Vec<NodeId> =
            configuration.members().into_iter().filter(|voter| voted(*voter)).collect();
        self.check(elected, Promise::ElectionSafety, Subject::Election { node: id, term }, || {
            let (yes, all) = (words::nodes(&voters), words::voters(configuration));
            format!(
                "n{id} leads term {term} with the votes of {yes}, which are no majority of {all}"
            )
        });
    }

    /// Checks that an entry is durable on a quorum of the node's configuration when the entry is
    /// first committed.
    pub(super) fn check_durable(&mut self, id: NodeId, nodes: &[Node], entry: &Entry) {
        let Some(core) = &nodes[place(id)].raft else { return };
        let holds = |voter: NodeId| nodes[place(voter)].disk.holds(entry.position());
        let held = quorum(core.configuration(), holds);
        let subject = Subject::Entry { node: id, index: entry.index };
        self.check(held, Promise::DurableQuorum, subject, || {
            let (entry, all) =
                (words::position(entry.position()), words::voters(core.configuration()));
            format!("n{id} commits {entry}, which no majority of {all} has on disk")
        });
        if let crate::raft::Payload::Configuration(configuration) = &entry.payload {
            self.facts.joint += u64::from(configuration.is_joint());
            self.configuration = Arc::clone(configuration);
        }
    }

    /// Checks that a committed entry remains on a majority of the voters when a node deletes its
    /// copy. During a membership change, a majority of the new voters may already be sufficient.
    pub(super) fn check_still_durable(&mut self, id: NodeId, nodes: &[Node], position: Position) {
        let holds = |voter: NodeId| nodes[place(voter)].disk.holds(position);
        let held = majority(&self.configuration.voters, holds);
        let subject = Subject::Entry { node: id, index: position.index };
        self.check(held, Promise::DurableQuorum, subject, || {
            let entry = words::position(position);
            format!("n{id} deletes the committed {entry}, which is then on no majority of disks")
        });
    }

    /// Checks an installed snapshot that claims to end at `last`.
    pub(super) fn check_snapshot(&mut self, id: NodeId, last: Position, state_hash: u64) {
        let before = std::mem::replace(&mut self.applied[place(id)], last.index);
        self.tell(|story| story.restored(id, before, last));

        let subject = Subject::Snapshot { node: id, index: last.index };
        self.check(last.index >= before, Promise::StateMachineSafety, subject, || {
            format!(
                "n{id} has applied entry {before}, and goes back to a snapshot up to entry {}",
                last.index
            )
        });
        let known = (last.index as usize).checked_sub(1).and_then(|at| self.committed.get(at));
        let same =
            known.is_some_and(|known| known.term == last.term && known.state_hash == state_hash);
        self.check(same, Promise::StateMachineSafety, subject, || {
            let last = words::position(last);
format!("n{id} restores a snapshot up to {last} that does not hold the state after that entry")
        });
    }
}
