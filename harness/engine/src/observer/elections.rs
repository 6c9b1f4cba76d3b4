//! Checks the elections of a Raft group, for probes that report `has_voted`.
//!
//! A node may show a vote that it has not stored yet, and rightly lose it in a crash. So only the vote of a leader
//! counts, which must have been stored before the node began to lead.

use history::NodeId;
use std::collections::BTreeMap;
use systems::{NodeStatus, Role};

const REMEMBERED_TERMS: usize = 64;

/// The leaders of the latest terms.
#[derive(Default)]
pub(super) struct Elections(BTreeMap<u64, NodeId>);

impl Elections {
    /// Records an answer, and returns the violation that it proves, if any.
    pub(super) fn add(
        &mut self,
        node: NodeId,
        status: &NodeStatus,
        has_voted: bool,
    ) -> Option<String> {
        let term = status.term;
        if !has_voted {
            // A leader has voted for itself, so it must remember a vote in that term.
            let has_led = self.0.get(&term) == Some(&node);
            return has_led
                .then(|| format!("{node} led term {term}, and later had no vote in that term"));
        }
        if status.role != Role::Leader {
            return None;
        }
        let first = *self.0.entry(term).or_insert(node);
        if self.0.len() > REMEMBERED_TERMS {
            self.0.pop_first();
        }
        (first != node).then(|| format!("term {term} has two leaders, {first} and {node}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_has_one_leader_and_only_that_node_must_keep_its_vote() {
        let mut elections = Elections::default();
        let mut is_violation = |node, role, term, has_voted| {
            elections.add(NodeId(node), &NodeStatus::of(role, term), has_voted).is_some()
        };

        // Each answer has a node, its role, its term, and whether it has voted in that term.
        assert!(!is_violation(2, Role::Candidate, 5, true));
        assert!(!is_violation(1, Role::Leader, 5, true), "the first leader of the term");
        assert!(!is_violation(2, Role::Follower, 5, false), "its vote may not have been stored");
        assert!(!is_violation(1, Role::Follower, 6, false), "a later term has a new vote");
        assert!(
            is_violation(1, Role::Follower, 5, false),
            "the leader of term 5 has forgotten its own vote"
        );
        assert!(is_violation(3, Role::Leader, 5, true), "term 5 has a second leader");
    }
}
