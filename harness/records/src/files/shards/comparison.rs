//! Finds the reports of two nodes that contradict each other, for the check `shards` and for `--fail-fast`.

use super::{ReplicaReport, ShardEvent};
use faults::ShardMap;
use history::NodeId;
use std::collections::BTreeMap;

/// How many terms and digests of a group are kept for comparison.
const KEPT: usize = 256;

/// What the reports of two nodes disagree about.
#[derive(Clone, Copy)]
pub enum Contradiction {
    Maps,
    Leaders,
    States,
}

/// Compares the lines of `shards.jsonl` with the earlier ones.
#[derive(Default)]
pub struct ShardComparison {
    map: Option<(NodeId, ShardMap)>,
    /// The leader of each term, by group.
    leaders: BTreeMap<u64, BTreeMap<u64, NodeId>>,
    /// The first digest at each applied index and the node that reported it, by group.
    digests: BTreeMap<u64, BTreeMap<u64, (NodeId, u32)>>,
    /// How often two nodes reported the same digest.
    pub agreements: u64,
}

impl ShardComparison {
    /// Describes the contradiction between the event and the earlier ones, if there is one.
    pub fn add(&mut self, event: &ShardEvent) -> Option<(Contradiction, String)> {
        match event {
            ShardEvent::Map { node, map } => {
                let (other, old) = self.map.replace((*node, map.clone()))?;
                (old.version == map.version && old != *map).then(|| {
                    let version = map.version;
                    (
                        Contradiction::Maps,
                        format!("{other} and {node} reported different maps of version {version}"),
                    )
                })
            }
            ShardEvent::Replica { node, replica } => {
                let leaders =
                    self.compare_leader(*node, replica).map(|text| (Contradiction::Leaders, text));
                leaders
                    .or_else(|| Some((Contradiction::States, self.compare_digest(*node, replica)?)))
            }
            ShardEvent::Fault { .. } | ShardEvent::End { .. } => None,
        }
    }

    /// Notes the leader of the replica's term, and describes the conflict if that term had another leader.
    fn compare_leader(&mut self, node: NodeId, replica: &ReplicaReport) -> Option<String> {
        let ReplicaReport { group, term, .. } = *replica;
        let leader = if replica.leads { node } else { replica.leader? };
        let first = first_value(self.leaders.entry(group).or_default(), term, leader);
        if first == leader {
            return None;
        }
        Some(format!("{first} and {leader} both led term {term} of group {group}"))
    }

    /// Notes the replica's digest, and describes the conflict if its index had another digest.
    fn compare_digest(&mut self, node: NodeId, replica: &ReplicaReport) -> Option<String> {
        let ReplicaReport { group, applied, .. } = replica;
        let digest = replica.digest?;
        // The first report for this index, which is this report if there was none before.
        let (other, first) =
            first_value(self.digests.entry(*group).or_default(), *applied, (node, digest));
        self.agreements += u64::from(other != node && first == digest && *applied > 0);
        (first != digest).then(|| {
            format!(
                "{node} has applied the same entries of group {group} as {other} (up to index {applied}), but holds \
                 another state"
            )
        })
    }
}

/// Returns the value that was first given for the key. Forgets the lowest keys.
fn first_value<T: Copy>(values: &mut BTreeMap<u64, T>, key: u64, value: T) -> T {
    let first = *values.entry(key).or_insert(value);
    if values.len() > KEPT {
        values.pop_first();
    }
    first
}
