//! Notices at once that a follower's index stands still, from every answer of the probes.
//!
//! The duties of `replicas` use only recorded answers, and need some seconds after each change of leader. The next round
//! would begin sooner, and might repair the follower before it is judged.

use super::NodeProgress;
use crate::Role;
use history::NodeId;
use std::collections::BTreeMap;

/// A follower may learn of the leader's latest changes only with the next write. So it stands still only after so many.
const LEADER_STEPS: u32 = 3;

#[derive(Debug, Default)]
struct Index {
    value: u64,
    is_follower: bool,
    /// The index of a witness never moves.
    has_moved: bool,
    /// How often the leader's index has passed this one since it last moved.
    missed_steps: u32,
}

#[derive(Debug, Default)]
pub(super) struct Indexes(BTreeMap<NodeId, Index>);

impl Indexes {
    /// Takes an answer of `node`. `peers` are the nodes that share its log.
    pub(super) fn report(&mut self, node: NodeId, progress: NodeProgress, peers: &[NodeId]) {
        let value = progress.commit.max(progress.applied);
        let index = self.0.entry(node).or_default();
        index.is_follower = progress.role == Role::Follower && value > 0;
        if value == 0 || value == index.value {
            return;
        }
        index.has_moved |= index.value > 0;
        index.value = value;
        index.missed_steps = 0;

        if progress.role == Role::Leader {
            for (peer, index) in &mut self.0 {
                if peers.contains(peer) && index.value < value {
                    index.missed_steps = index.missed_steps.saturating_add(1);
                }
            }
        }
    }

    pub(super) fn has_standing_follower(&self) -> bool {
        let mut followers = self.0.values().filter(|index| index.is_follower && index.has_moved);
        followers.any(|index| index.missed_steps >= LEADER_STEPS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_stands_still_once_the_leader_has_passed_it_three_times() {
        let nodes = [NodeId(1), NodeId(2)];
        for (of_follower, of_leader, expected, why) in [
            (&[4, 5][..], &[6, 7, 8][..], true, "it has missed three steps"),
            (&[4, 5], &[6, 7, 7], false, "it may learn of two steps with the next write"),
            (&[5, 5], &[6, 7, 8], false, "a witness never moves"),
            (&[4, 9], &[6, 7, 8], false, "it is ahead"),
        ] {
            let mut indexes = Indexes::default();
            let answers = [(1, Role::Follower, of_follower), (0, Role::Leader, of_leader)];
            for (place, role, values) in answers {
                for &applied in values {
                    let progress = NodeProgress { role, commit: 0, applied, last: 0 };
                    indexes.report(nodes[place], progress, &nodes);
                }
            }
            assert_eq!(indexes.has_standing_follower(), expected, "{why}");
        }
    }
}
