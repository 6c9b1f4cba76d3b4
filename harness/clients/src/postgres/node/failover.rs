//! Decides whether a node promotes itself or follows another primary.
//!
//! This is minimal failover without fencing: a partitioned primary accepts writes until it sees its successor.

use history::NodeId;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use systems::{NodeStatus, Role};

/// A change of a node's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RoleChange {
    /// Become the primary.
    Promote,
    /// Replace the data with a copy of this primary, and replicate from it.
    Follow(NodeId),
}

/// Decides whether the node `own` must change its role. Its data was copied from `source`. `seen` has the status
/// of every reachable node, including `own`.
///
/// Primaries are ranked by latest timeline, then by lowest node ID. If no reachable primary ranks at least as high
/// as `source`, the most advanced replica takes over, provided that it reaches a majority.
pub(super) fn decide(
    own: NodeId,
    source: NodeId,
    seen: &BTreeMap<NodeId, NodeStatus>,
    nodes: usize,
) -> Option<RoleChange> {
    let status = seen.get(&own)?;
    let current_primary = if status.role == Role::Leader { own } else { source };
    // The `term` of a status is its timeline.
    let current_rank = (status.term, Reverse(current_primary));
    let primaries = seen.iter().filter(|(_, status)| status.role == Role::Leader);
    let best_rank = primaries.map(|(node, status)| (status.term, Reverse(*node))).max();
    if let Some(best_rank) = best_rank
        && best_rank >= current_rank
    {
        let (_, Reverse(best_primary)) = best_rank;
        return (best_rank > current_rank).then_some(RoleChange::Follow(best_primary));
    }
    let (most_advanced, _) =
        seen.iter().max_by_key(|(node, status)| (status.term, status.applied, Reverse(**node)))?;
    let reaches_majority = seen.len() > nodes / 2;
    (*most_advanced == own && reaches_majority).then_some(RoleChange::Promote)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Role::{Follower, Leader};

    /// Runs the decision for n2 in a cluster of three. Each entry is a node, its role, its timeline
    /// and its log position.
    fn second(seen: &[(u16, Role, u64, u64)]) -> Option<RoleChange> {
        let entry = |&(node, role, term, applied)| {
            (NodeId(node), NodeStatus { applied, ..NodeStatus::of(role, term) })
        };
        decide(NodeId(2), NodeId(1), &seen.iter().map(entry).collect(), 3)
    }

    #[test]
    fn only_the_most_advanced_replica_of_a_majority_takes_over() {
        let own = (2, Follower, 1, 5);
        assert_eq!(second(&[own, (3, Follower, 1, 5)]), Some(RoleChange::Promote));
        assert_eq!(second(&[own, (3, Follower, 1, 6)]), None, "n3 is further ahead");
        assert_eq!(second(&[own, (1, Leader, 1, 4)]), None, "there still is a primary");
        assert_eq!(second(&[own]), None, "one node is no majority");
    }

    #[test]
    fn of_two_primaries_exactly_one_gives_way() {
        let own = (2, Leader, 2, 5);
        assert_eq!(
            second(&[own, (1, Leader, 1, 9), (3, Leader, 2, 9)]),
            None,
            "n1 has an older term, and n3 loses the tie"
        );
        assert_eq!(
            second(&[own, (1, Leader, 2, 1)]),
            Some(RoleChange::Follow(NodeId(1))),
            "in the same term, the lower node wins"
        );
        assert_eq!(
            second(&[own, (3, Leader, 3, 1)]),
            Some(RoleChange::Follow(NodeId(3))),
            "the later term wins"
        );
    }
}
