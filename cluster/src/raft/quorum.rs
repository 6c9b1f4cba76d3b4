//! Cluster configurations and their majorities.
//!
//! A [`Configuration`] lists the voters and the learners. All votes and acknowledgements are
//! counted by a [`Quorum`], which is built whenever a configuration takes effect. During a change
//! of voters (§6, *joint consensus*), the configuration contains both the old and the new voters,
//! and every decision needs a majority of each. The old and the new voters can therefore never
//! decide independently. Learners receive the log but never count towards a majority.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A node ID; never 0.
pub type NodeId = u64;

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Configuration {
    /// The nodes whose votes and acknowledgements count.
    pub voters: BTreeSet<NodeId>,
    /// The old voters while the configuration is joint (§6); otherwise empty.
    pub outgoing: BTreeSet<NodeId>,
    /// The nodes that receive the log without counting towards a majority.
    pub learners: BTreeSet<NodeId>,
    /// The known addresses of the members. This module does not interpret them.
    pub addresses: BTreeMap<NodeId, Arc<str>>,
}

/// A requested membership change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// Adds a new node, which receives the log but does not vote.
    AddLearner {
        /// The new node.
        id: NodeId,
        /// The address of the new node. This module does not interpret it.
        address: Arc<str>,
    },
    /// Makes a learner a voter. Its log must have caught up.
    Promote {
        /// The learner.
        id: NodeId,
    },
    /// Removes a voter or learner.
    Remove {
        /// The node to remove.
        id: NodeId,
    },
    /// Replaces the voter set with these members. All other voters are removed.
    Voters(BTreeSet<NodeId>),
}

/// The result of an election so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VoteResult {
    /// A quorum has granted its vote.
    Won,
    /// A quorum can no longer be reached.
    Lost,
    /// The election is undecided.
    Pending,
}

impl Configuration {
    /// Creates a configuration with these voters and no learners.
    pub fn of(voters: impl IntoIterator<Item = NodeId>) -> Configuration {
        Configuration { voters: voters.into_iter().collect(), ..Configuration::default() }
    }

    /// Checks whether a change of voters is in progress.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Checks whether this node is an old or a new voter.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Checks whether this node is a voter or a learner.
    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Returns all members: new voters, old voters and learners.
    pub fn members(&self) -> BTreeSet<NodeId> {
        [&self.voters, &self.outgoing, &self.learners].into_iter().flatten().copied().collect()
    }

    /// Returns the final configuration that follows this joint one. It contains only the new
    /// voters.
    pub(crate) fn final_configuration(&self) -> Configuration {
        let mut left = Configuration { outgoing: BTreeSet::new(), ..self.clone() };
        let members = left.members();
        left.addresses.retain(|id, _| members.contains(id));
        left
    }

    /// Returns the configuration that results from a change. If the voters change, it is joint. If
    /// the change is invalid, returns the reason.
    pub(super) fn with_change(&self, change: &Change) -> Result<Configuration, &'static str> {
        let mut next = self.clone();
        match change {
            Change::AddLearner { id: 0, .. } => return Err("a node's number must not be 0"),
            Change::AddLearner { id, .. } if self.contains(*id) => {
                return Err("the node is a member already");
            }
            Change::AddLearner { id, address } => {
                next.learners.insert(*id);
                next.addresses.insert(*id, Arc::clone(address));
                return Ok(next);
            }
            Change::Promote { id } if !self.learners.contains(id) => {
                return Err("only a learner can be promoted");
            }
            Change::Promote { id } => {
                next.voters.insert(*id);
            }
            Change::Remove { id } if self.learners.contains(id) => {
                next.learners.remove(id);
                next.addresses.remove(id);
                return Ok(next);
            }
            Change::Remove { id } if !self.voters.contains(id) => {
                return Err("the node is no member");
            }
            Change::Remove { id } => {
                next.voters.remove(id);
            }
            Change::Voters(voters) if voters.iter().any(|id| !self.contains(*id)) => {
                return Err("a new voter must be a learner first");
            }
            Change::Voters(voters) if *voters == self.voters => {
                return Err("these nodes are the voters already");
            }
            Change::Voters(voters) => next.voters.clone_from(voters),
        }

        if next.voters.is_empty() {
            return Err("the last voter cannot leave");
        }

        next.learners.retain(|id| !next.voters.contains(id));
        next.outgoing.clone_from(&self.voters);
        Ok(next)
    }
}

/// The voter sets that make up a quorum. A decision needs a majority of the voters and, in a joint
/// configuration, also a majority of the old voters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Quorum {
    voter_sets: Vec<Vec<NodeId>>,
}

impl Quorum {
    /// Creates the quorum rule for a configuration.
    pub(crate) fn of(configuration: &Configuration) -> Quorum {
        let list = |voters: &BTreeSet<NodeId>| voters.iter().copied().collect();
        let mut voter_sets = vec![list(&configuration.voters)];
        if configuration.is_joint() {
            voter_sets.push(list(&configuration.outgoing));
        }
        Quorum { voter_sets }
    }

    /// Returns the size of the smallest majority of `voters`. Any two majorities of the same set
    /// share a node, and all of Raft's safety depends on this.
    pub(crate) fn majority(voters: &[NodeId]) -> usize {
        voters.len() / 2 + 1
    }

    /// Returns the highest value that a majority of each voter set has reached. If `value` is each
    /// voter's match index, this is the highest index that a quorum holds.
    pub(crate) fn reached(&self, value: impl Fn(NodeId) -> u64) -> u64 {
        self.reached_by(Quorum::majority, value)
    }

    /// Returns the highest value that at least `needed` voters of each voter set have reached.
    pub(crate) fn reached_by(
        &self,
        needed: impl Fn(&[NodeId]) -> usize,
        value: impl Fn(NodeId) -> u64,
    ) -> u64 {
        let reached = self.voter_sets.iter().map(|voters| {
            let mut values: Vec<u64> = voters.iter().map(|voter| value(*voter)).collect();
            values.sort_unstable_by(|left, right| right.cmp(left));
            values.get(needed(voters).max(1) - 1).copied().unwrap_or(0)
        });
        reached.min().unwrap_or(0)
    }

    /// Checks whether `yes` is true for a majority of each voter set.
    pub(super) fn has_majority(&self, yes: impl Fn(NodeId) -> bool) -> bool {
        self.voter_sets.iter().all(|voters| {
            voters.iter().filter(|voter| yes(**voter)).count() >= Quorum::majority(voters)
        })
    }

    /// Counts the votes of an election. It is pending while the voters that have not refused could
    /// still form a majority.
    pub(super) fn tally(&self, votes: &BTreeMap<NodeId, bool>) -> VoteResult {
        let voted = |voter: NodeId, wanted| votes.get(&voter).copied() == Some(wanted);
        if self.has_majority(|voter| voted(voter, true)) {
            VoteResult::Won
        } else if self.has_majority(|voter| !voted(voter, false)) {
            VoteResult::Pending
        } else {
            VoteResult::Lost
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quorum(configuration: &Configuration) -> Quorum {
        Quorum::of(configuration)
    }

    #[test]
    fn a_quorum_has_reached_the_middle_value() {
        let five = quorum(&Configuration::of(1..=5));
        assert_eq!(five.reached(|voter| voter * 10), 30, "three of five voters have reached 30");
        assert_eq!(
            quorum(&Configuration::of(1..=4)).reached(|voter| voter),
            2,
            "three of four voters have reached 2"
        );
        assert_eq!(quorum(&Configuration::of([])).reached(|voter| voter), 0, "there are no voters");
    }

    #[test]
    fn a_ballot_is_won_or_lost_as_soon_as_it_must_be() {
        let four = quorum(&Configuration::of(1..=4));
        let tally = |votes: &[(NodeId, bool)]| four.tally(&votes.iter().copied().collect());
        assert_eq!(tally(&[(1, true), (2, true)]), VoteResult::Pending);
        assert_eq!(tally(&[(1, true), (2, true), (3, true)]), VoteResult::Won);
        assert_eq!(tally(&[(1, true), (2, false), (3, false)]), VoteResult::Lost);
        assert_eq!(
            tally(&[(1, true), (8, true), (9, true)]),
            VoteResult::Pending,
            "strangers do not count"
        );
    }

    /// Converts a bitmask into a set of the nodes 1 to 5.
    fn set(bits: u64) -> BTreeSet<NodeId> {
        (1..=5).filter(|id| bits >> (id - 1) & 1 == 1).collect()
    }

    /// Returns every quorum among the nodes 1 to 5, as a bitmask.
    fn quorums(quorum: &Quorum) -> Vec<u64> {
        (0..32).filter(|bits| quorum.has_majority(|id| set(*bits).contains(&id))).collect()
    }

    fn intersect(left: &Quorum, right: &Quorum) -> bool {
        let (left, right) = (quorums(left), quorums(right));
        left.iter().all(|left| right.iter().all(|right| left & right != 0))
    }

    /// Checks quorum intersection for every pair of voter sets of up to five nodes: quorums that
    /// are in effect at the same time, or consecutively, must overlap. The test would fail if a
    /// joint configuration ignored one of the voter sets.
    #[test]
    fn quorums_before_during_and_after_any_change_share_a_node() {
        let mut apart = 0;
        for (old, new) in (1..32).flat_map(|old| (1..32).map(move |new| (old, new))) {
            let (old, new) = (set(old), set(new));
            let before = quorum(&Configuration::of(old.iter().copied()));
            let after = quorum(&Configuration::of(new.iter().copied()));
            let joint = Configuration {
                voters: new,
                outgoing: old,
                learners: set(0b10101),
                ..Configuration::default()
            };
            let during = quorum(&joint);
            assert!(intersect(&before, &before) && intersect(&during, &during), "{joint:?}");
            assert!(intersect(&before, &during) && intersect(&during, &after), "{joint:?}");
            assert_eq!(
                joint.final_configuration(),
                Configuration { outgoing: set(0), ..joint.clone() }
            );
            // If only the new voters decided during the change, some quorums would not intersect.
            apart += usize::from(!intersect(&before, &quorum(&joint.final_configuration())));
        }
        assert!(apart > 100, "without the old half {apart} changes could part the cluster");
    }

    /// `reached`, `has_majority` and `tally` agree on what a quorum is.
    #[test]
    fn the_three_ways_to_count_agree() {
        for (old, new) in (0..32).flat_map(|old| (1..32).map(move |new| (old, new))) {
            let voters = set(new);
            let outgoing = set(old);
            let quorum = quorum(&Configuration { voters, outgoing, ..Configuration::default() });
            for bits in 0..32 {
                let yes = |id: NodeId| set(bits).contains(&id);
                let holds = quorum.has_majority(yes);
                assert_eq!(quorum.reached(|id| u64::from(yes(id))) == 1, holds);
                let votes = (1..=5).map(|id| (id, yes(id))).collect();
                assert_eq!(quorum.tally(&votes) == VoteResult::Won, holds);
                assert_eq!(quorum.tally(&votes) == VoteResult::Lost, !holds, "all have voted");
            }
        }
    }

    #[test]
    fn a_change_of_voters_is_joint_and_nonsense_is_refused() {
        let three = Configuration::of(1..=3);
        let with = three.with_change(&Change::AddLearner { id: 4, address: "a:4".into() }).unwrap();
        assert!(!with.is_joint() && with.contains(4) && !with.is_voter(4));

        let joint = with.with_change(&Change::Promote { id: 4 }).unwrap();
        assert!(joint.is_joint() && joint.outgoing == three.voters && joint.learners.is_empty());
        assert_eq!(joint.final_configuration().voters, (1..=4).collect());

        let swapped = with.with_change(&Change::Voters([1, 2, 4].into())).unwrap();
        assert_eq!(
            (swapped.members().len(), swapped.final_configuration().members().len()),
            (4, 3),
            "node 3 stays a member until the joint configuration ends"
        );

        assert_eq!(
            with.with_change(&Change::Remove { id: 4 }).unwrap(),
            three,
            "removing a learner needs no joint configuration"
        );

        for nonsense in [
            Change::AddLearner { id: 0, address: "".into() },
            Change::AddLearner { id: 3, address: "".into() },
            Change::Promote { id: 3 },
            Change::Remove { id: 9 },
            Change::Voters((1..=3).collect()),
            Change::Voters([1, 9].into()),
            Change::Voters([].into()),
        ] {
            assert!(three.with_change(&nonsense).is_err(), "{nonsense:?}");
        }
        assert!(
            Configuration::of([1]).with_change(&Change::Remove { id: 1 }).is_err(),
            "the last voter cannot leave"
        );
    }
}
