//! The lines of `shards.jsonl`: the maps and the replicas that the nodes of a cluster with shards reported.
//!
//! The first line is the header `{"shards":1}`. The nodes are polled, so a brief leader or map may be missing.

mod comparison;

pub use comparison::{Contradiction, ShardComparison};

use crate::{LineDamage, LineFile, Record, RunFolder};
use faults::{Shard, ShardMap};
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The first line of `shards.jsonl`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardsHeader {
    /// The format version.
    shards: u32,
}

impl ShardsHeader {
    pub const CURRENT: Self = Self { shards: 1 };
}

/// One line after the header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardRecord {
    pub time: Nanos,
    #[serde(flatten)]
    pub what: ShardEvent,
}

/// The kinds of lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum ShardEvent {
    /// A node reported a newer map than all nodes before it, or another map with the same version. The line is
    /// repeated while a handover lasts long.
    Map { node: NodeId, map: ShardMap },
    /// A replica changed its role, term, leader or phase, or reported a digest. The line of a leader is repeated while
    /// its group is busy for long.
    Replica { node: NodeId, replica: ReplicaReport },
    /// A fault began, while shards held this many prepared transactions.
    Fault { id: u64, prepared: u64, in_transit: bool },
    /// The wait after the final reads ended. `unfinished` says what did not come to rest.
    End {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unfinished: Option<String>,
        /// Whether all nodes answered throughout the wait, and showed the same unfinished thing.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_stuck: bool,
    },
}

/// What a node reports about its replica of one group. `cluster/proto/shards.proto` describes the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    pub group: u64,
    pub leads: bool,
    pub term: u64,
    pub leader: Option<NodeId>,
    pub applied: u64,
    pub phase: String,
    pub keys: u64,
    pub prepared: u64,
    pub undelivered: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<u32>,
    /// Since when every answer of the group's leaders has shown an open transaction. The observer adds this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub busy_since: Option<Nanos>,
}

/// Reads the file of a run.
pub fn read(folder: &RunFolder) -> Record<(Vec<ShardRecord>, LineDamage)> {
    LineFile::new(folder.shards(), "shards", ShardsHeader::CURRENT.shards).read()
}

/// What was seen of one group during a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupHistory {
    /// The keys with which the group began.
    pub shard: Shard,
    /// `None` for a group with which the cluster was founded.
    pub handover: Option<HandoverSpan>,
    /// Each term's leader, with the time at which it was first seen.
    pub leaders: Vec<(Nanos, NodeId, u64)>,
}

impl GroupHistory {
    /// Returns whether a map has named the group. Until then, its history has the default shard.
    fn is_named(&self) -> bool {
        self.shard.group != 0
    }

    /// Notes that `map` gave `shard` to this group at `time`. That may begin or end the group's handover.
    fn note_map(&mut self, shard: &Shard, map: &ShardMap, previous_map: &ShardMap, time: Nanos) {
        if !self.is_named() {
            // This is the first map that names the group. Its keys come from their holder in the previous map.
            self.shard = shard.clone();
            self.handover = previous_map.shard_at(&shard.start).map(|source| HandoverSpan {
                source: source.group,
                is_split: source.start != shard.start,
                start: time,
                end: None,
            });
        }
        if let Some(handover) = &mut self.handover
            && map.has_completed(shard.group)
        {
            handover.end.get_or_insert(time);
        }
    }
}

/// The handover that filled a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandoverSpan {
    pub source: u64,
    /// Whether the source kept some keys.
    pub is_split: bool,
    pub start: Nanos,
    /// `None` if the end was not seen.
    pub end: Option<Nanos>,
}

impl HandoverSpan {
    pub fn verb(&self) -> &'static str {
        if self.is_split { "split off" } else { "moved" }
    }
}

/// Returns the history of every group that a map has named.
///
/// A history holds the group's shard, its leader in each term, and the handover by which it got its keys. The
/// handover begins with the first map that names the group, and comes from the group that had the keys before.
pub fn groups(records: &[ShardRecord]) -> BTreeMap<u64, GroupHistory> {
    let mut groups: BTreeMap<u64, GroupHistory> = BTreeMap::new();
    let mut previous_map = &ShardMap::default();
    for ShardRecord { time, what } in records {
        match what {
            ShardEvent::Map { map, .. } => {
                for shard in map.shards.iter().chain(&map.in_transit) {
                    let group = groups.entry(shard.group).or_default();
                    group.note_map(shard, map, previous_map, *time);
                }
                previous_map = map;
            }
            ShardEvent::Replica { node, replica } if replica.leads => {
                let leaders = &mut groups.entry(replica.group).or_default().leaders;
                if leaders.last().is_none_or(|(.., term)| *term < replica.term) {
                    leaders.push((*time, *node, replica.term));
                }
            }
            _ => {}
        }
    }
    groups.retain(|_, group| group.is_named());
    groups
}

/// Records for tests.
#[cfg(any(test, feature = "samples"))]
pub mod samples {
    use super::*;

    pub fn leading(node: u16, group: u64, term: u64) -> ShardEvent {
        let replica = ReplicaReport { group, leads: true, term, ..ReplicaReport::default() };
        ShardEvent::Replica { node: NodeId(node), replica }
    }

    /// Gives the events the times 0 s, 1 s and so on.
    pub fn timed(events: impl IntoIterator<Item = ShardEvent>) -> Vec<ShardRecord> {
        let record = |(second, what)| ShardRecord { time: Nanos(1_000_000_000 * second), what };
        (0_u64..).zip(events).map(record).collect()
    }

    /// Group 1 changes its leader at 2 s, and gives the keys from `m` to group 2 between 3 s and 6 s.
    pub fn split() -> Vec<ShardEvent> {
        let shard = |group, start, end| Shard::new(group, start, end, [1, 2, 3].map(NodeId).into());
        let map = |version, shards: &[Shard], in_transit| ShardEvent::Map {
            node: NodeId(1),
            map: ShardMap::new(version, shards.to_vec(), in_transit),
        };
        let whole = [shard(1, "", "")];
        let halves = [shard(1, "", "m"), shard(2, "m", "")];
        vec![
            map(1, &whole, None),
            leading(1, 1, 1),
            leading(2, 1, 2),
            map(2, &whole, Some(halves[1].clone())),
            leading(3, 2, 1),
            map(3, &halves, Some(halves[1].clone())),
            map(4, &halves, None),
            leading(1, 1, 1),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::samples::*;
    use super::*;

    #[test]
    fn a_group_has_its_handover_and_the_leaders_of_newer_terms() {
        let groups = groups(&timed(split()));
        let leaders: Vec<u16> = groups[&1].leaders.iter().map(|(_, node, _)| node.0).collect();
        assert_eq!(
            (leaders, groups[&1].handover),
            (vec![1, 2], None),
            "group 1 exists from the start, so it has no handover"
        );
        let start = Nanos(3_000_000_000);
        let end = Some(Nanos(6_000_000_000));
        assert_eq!(
            groups[&2].handover,
            Some(HandoverSpan { source: 1, is_split: true, start, end })
        );
    }

    #[test]
    fn version_1_is_read_and_another_one_is_refused() {
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "now", "kv", crate::values::seed::Seed(1));
        let folder = folder.unwrap();
        let lines = r#"
{"time":1,"type":"map","node":"n1","map":{"version":1,"shards":[{"group":1,"start":"","end":"","nodes":["n1"]}]}}
{"time":2,"type":"replica","node":"n1","replica":{"group":1,"leads":true,"term":1,"leader":"n1","applied":3,"phase":"serving","keys":2,"prepared":0,"undelivered":0,"digest":7}}
{"time":3,"type":"fault","id":1,"prepared":2,"in_transit":false}
{"time":4,"type":"end"}
"#;

        let read_version = |version: u32| {
            std::fs::write(folder.shards(), format!("{{\"shards\":{version}}}{lines}")).unwrap();
            read(&folder).map(|(records, _)| records.len())
        };
        assert_eq!(read_version(1), Record::Present(4));
        assert_eq!(
            read_version(2),
            Record::Unreadable("its format version is 2, and this harness reads 1".to_owned())
        );
    }
}
