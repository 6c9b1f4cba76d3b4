//! Counts the voters, which messages never list.
//!
//! A learner may be asked for its vote, and a leader may drop a silent voter by an entry that looks like any other. A
//! cluster whose elections need more than a majority may commit with less. So there are two counts. A violation is certain only if it holds for the lower one.

use super::proof::RaftMessage;
use faults::message::calls::{RaftCall, RaftReading, RaftRequest, StatedVoters};
use history::{Nanos, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// For how many nanoseconds a voter must be silent before a leader is believed to drop it.
const SILENCE: u64 = 500_000_000;
/// For how many nanoseconds a call of another method may be the reason for what a node does.
const AFTERMATH: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Voters {
    stated: Option<StatedVoters>,
    witnesses: Vec<NodeId>,
    /// Every node that has sent or got a request.
    nodes: BTreeSet<NodeId>,
    candidates: BTreeSet<NodeId>,
    granters: BTreeSet<NodeId>,
    /// The nodes that were silent while a leader sent entries, one of which may have dropped them.
    droppable: BTreeSet<NodeId>,
    latest: Option<Silences>,
    /// The term and the name of the first leader, and whether it has asked for votes. If not, it has founded the cluster
    /// alone, and adds the other members while it leads.
    first_leader: Option<((i64, NodeId), bool)>,
    /// The fewest votes with which a candidate has begun to lead.
    fewest_votes: Option<usize>,
    /// When each node last made or got a call of another method, which may carry a vote or an acknowledgement.
    other_calls: BTreeMap<NodeId, Nanos>,
}

/// Since when the leader of a term has had no acceptance from each node.
#[derive(Debug)]
struct Silences {
    term: i64,
    start: Nanos,
    accepted: BTreeMap<NodeId, Nanos>,
}

/// How many voters a leader has, itself included.
#[derive(Clone, Copy, Debug)]
pub(super) struct VoterCount {
    /// The nodes that have stood or granted a vote. There may be more voters.
    pub(super) likely: usize,
    /// The nodes that have stood, and cannot have been dropped.
    pub(super) fewest: usize,
    /// The most votes that an election may need, unless the system file says that it needs a majority.
    election_quorum: Option<usize>,
}

impl VoterCount {
    /// Returns how many followers must have an entry before it is committed.
    pub(super) fn likely_followers(self) -> usize {
        needed_followers(self.likely)
    }

    /// Returns how many followers must have an entry, whatever the voters and the quorums are.
    pub(super) fn fewest_followers(self) -> usize {
        let beside_election = self.election_quorum.map(|votes| self.likely.saturating_sub(votes));
        needed_followers(self.fewest).min(beside_election.unwrap_or(usize::MAX))
    }
}

/// Half of four or more voters suffice for a commit, because they meet every majority.
fn needed_followers(voters: usize) -> usize {
    match voters {
        0 | 1 => 0,
        2 => 1,
        _ => (voters - 1) / 2,
    }
}

impl Voters {
    pub(super) fn state(&mut self, reading: &RaftReading) {
        self.stated.clone_from(&reading.voters);
        self.witnesses.clone_from(&reading.witnesses);
    }

    pub(super) fn is_witness(&self, node: NodeId) -> bool {
        self.witnesses.contains(&node)
    }

    pub(super) fn are_stated(&self) -> bool {
        self.stated.is_some()
    }

    pub(super) fn note_election(&mut self, votes: usize) {
        self.fewest_votes = Some(self.fewest_votes.map_or(votes, |known| known.min(votes)));
    }

    pub(super) fn note_other_call(&mut self, from: NodeId, to: NodeId, time: Nanos) {
        self.other_calls.extend([(from, time), (to, time)]);
    }

    pub(super) fn had_other_call(&self, node: NodeId, now: Nanos) -> bool {
        self.other_calls.get(&node).is_some_and(|time| now.0.saturating_sub(time.0) < AFTERMATH)
    }

    pub(super) fn on_request(&mut self, message: RaftMessage) {
        let RaftCall { from, to, term, request, .. } = message.call;
        self.nodes.extend([from, to]);
        let RaftRequest::Append { count, .. } = request else {
            self.candidates.insert(from);
            return;
        };
        self.first_leader.get_or_insert(((term, from), self.candidates.contains(&from)));

        let new = Silences { term, start: message.time, accepted: BTreeMap::new() };
        self.latest.take_if(|latest| latest.term < term);
        let latest = self.latest.get_or_insert(new);
        // Any entry may be the one by which the leader drops a silent voter.
        if latest.term == term && count > 0 {
            let is_silent = |node: &&NodeId| {
                let since = latest.accepted.get(node).unwrap_or(&latest.start);
                **node != from && message.time.0.saturating_sub(since.0) >= SILENCE
            };
            self.droppable.extend(self.nodes.iter().filter(is_silent));
        }
    }

    pub(super) fn on_acceptance(&mut self, message: RaftMessage) {
        let RaftCall { to, term, request, .. } = message.call;
        if let RaftRequest::Vote { .. } = request {
            self.granters.insert(to);
        } else if let Some(latest) = &mut self.latest
            && latest.term == term
            && message.answer.is_some_and(|answer| !answer.is_withheld)
        {
            latest.accepted.insert(to, message.time);
        }
    }

    /// Counts the voters while `leader` leads `term`. `needs_others` says that it has asked for votes in this term, and
    /// cannot have changed the voters since.
    pub(super) fn count(&self, term: i64, leader: NodeId, needs_others: bool) -> VoterCount {
        let exactly = |count| VoterCount { likely: count, fewest: count, election_quorum: None };
        if self.first_leader == Some(((term, leader), false)) {
            return exactly(1);
        }
        match &self.stated {
            Some(StatedVoters::All) => return exactly(self.nodes.len()),
            Some(StatedVoters::Named(voters)) => return exactly(voters.len()),
            None => {}
        }

        // A sole voter may ask its learners for votes, but then no other node ever stands.
        let floor = if needs_others && self.candidates.len() > 1 { 2 } else { 1 };
        let mut lasting = BTreeSet::from_iter(self.candidates.difference(&self.droppable));
        lasting.insert(&leader);
        let likely = self.candidates.union(&self.granters).count();
        VoterCount {
            likely,
            fewest: lasting.len().max(floor).min(likely),
            election_quorum: self.fewest_votes,
        }
    }
}
