//! The latest answers of the nodes about their shards, and the shard that faults aim at.
//!
//! A fault whose target is `leader` hits the leader of the group in focus. The focus changes between rounds. It is
//! mostly on a shard that has lately applied many entries or held prepared transactions, because a fault in an idle
//! shard tests little.

use crate::shards::calls::NodeShards;
use faults::{Random, Shard, ShardMap};
use history::{Nanos, NodeId};
use records::shards::{ReplicaReport, ShardEvent};
use std::collections::BTreeMap;

/// The share of turns in which faults aim at the group that keeps the map.
const MAP_PERCENT: u64 = 20;
/// The weight of a prepared transaction, in applied entries, each time that a poll shows it.
const PREPARED_WEIGHT: u64 = 2;
/// After this many nanoseconds, open transactions or a handover have lasted unusually long.
const LASTING_NANOS: u64 = 4_000_000_000;
/// The time between two lines about something that lasts, in nanoseconds.
const REPEAT_NANOS: u64 = 1_000_000_000;
/// Each change of focus divides the activity by this, so that recent activity counts most.
const ACTIVITY_DECAY: u64 = 4;

/// Something that every answer has shown since some time.
#[derive(Clone, Copy)]
struct Spell {
    since: Nanos,
    next_line: u64,
}

impl Spell {
    fn new(since: Nanos) -> Self {
        Self { since, next_line: since.0 + LASTING_NANOS }
    }

    /// Returns whether a line is due, and then puts off the next one.
    fn take_line(&mut self, now: Nanos) -> bool {
        let is_due = now.0 >= self.next_line;
        if is_due {
            self.next_line = now.0 + REPEAT_NANOS;
        }
        is_due
    }
}

pub(super) struct ShardView {
    map: ShardMap,
    /// The version of the map in each node's last answer.
    versions: BTreeMap<NodeId, u64>,
    founding_shards: usize,
    /// The replicas of the nodes that answered their last poll, by group.
    replicas: BTreeMap<u64, BTreeMap<NodeId, ReplicaReport>>,
    /// The last digest that was written for each replica, with its index.
    digests: BTreeMap<(u64, NodeId), (u64, u32)>,
    /// The highest term of each group in which a leader was seen.
    terms: BTreeMap<u64, u64>,
    /// How busy each shard has been lately, by its first key.
    activity: BTreeMap<String, u64>,
    /// The first key of the shard in focus, so that the focus follows a move.
    focus: Option<String>,
    /// The groups whose leaders have open transactions.
    busy: BTreeMap<u64, Spell>,
    /// The current map, if it has a handover.
    transit: Option<Spell>,
    leader_changes: u64,
    random: Random,
}

impl ShardView {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            map: ShardMap::default(),
            versions: BTreeMap::new(),
            founding_shards: 0,
            replicas: BTreeMap::new(),
            digests: BTreeMap::new(),
            terms: BTreeMap::new(),
            activity: BTreeMap::new(),
            focus: None,
            busy: BTreeMap::new(),
            transit: None,
            leader_changes: 0,
            random: Random::new(seed, 0),
        }
    }

    pub(super) fn map(&self) -> &ShardMap {
        &self.map
    }

    pub(super) fn splits(&self) -> usize {
        self.map.shards.len().saturating_sub(self.founding_shards)
    }

    pub(super) fn leader_changes(&self) -> u64 {
        self.leader_changes
    }

    /// Takes the answer of a node, or `None` if it gave none. Returns the events for `shards.jsonl`: a new map,
    /// and each replica whose state or digest has changed.
    pub(super) fn update(&mut self, node: NodeId, answer: Option<NodeShards>) -> Vec<ShardEvent> {
        let NodeShards { map, replicas } = answer.unwrap_or_default();
        let mut events = Vec::new();
        self.versions.insert(node, map.version);

        // A missing answer has version 0.
        if map.version >= self.map.version.max(1) && map != self.map {
            if self.founding_shards == 0 {
                self.founding_shards = map.shards.len();
            }
            self.map = map.clone();
            self.transit = None;
            events.push(ShardEvent::Map { node, map });
        }

        // Take out all earlier reports of this node, so that a replica that it no longer reports disappears.
        let earlier = self.take_reports(node);
        for replica in replicas {
            let old = earlier.get(&replica.group);
            if replica.leads {
                self.note_leader(&replica, old);
            }

            let state = |report: &ReplicaReport| {
                (report.leads, report.term, report.leader, report.phase.clone())
            };
            let has_new_digest = self.note_digest(node, &replica);
            if has_new_digest || old.map(state) != Some(state(&replica)) {
                events.push(ShardEvent::Replica { node, replica: replica.clone() });
            }
            self.replicas.entry(replica.group).or_default().insert(node, replica);
        }
        events
    }

    /// Removes the reports of `node`, and returns them by group.
    fn take_reports(&mut self, node: NodeId) -> BTreeMap<u64, ReplicaReport> {
        let mut reports = BTreeMap::new();
        self.replicas.retain(|group, of_group| {
            if let Some(report) = of_group.remove(&node) {
                reports.insert(*group, report);
            }
            !of_group.is_empty()
        });
        reports
    }

    /// Stores the digest of a replica with its index, if any. Returns whether either has changed.
    fn note_digest(&mut self, node: NodeId, replica: &ReplicaReport) -> bool {
        let Some(digest) = replica.digest else { return false };
        let current = (replica.applied, digest);
        let previous = self.digests.insert((replica.group, node), current);
        previous != Some(current)
    }

    /// Returns periodic events about what has lasted long: keys in transit, and unfinished transactions in the shards
    /// that `node` leads. Call it after an [`update`](Self::update) with an answer of `node`.
    ///
    /// A [`Spell`] is the time for which such a state has lasted, and says when an event is due.
    pub(super) fn lasting(&mut self, node: NodeId, now: Nanos) -> Vec<ShardEvent> {
        let mut events = Vec::new();
        let has_current_map = self.versions.get(&node) == Some(&self.map.version);
        if self.map.in_transit.is_some()
            && has_current_map
            && self.transit.get_or_insert(Spell::new(now)).take_line(now)
        {
            events.push(ShardEvent::Map { node, map: self.map.clone() });
        }

        let shards = &self.map.shards;
        self.busy.retain(|group, _| shards.iter().any(|shard| shard.group == *group));
        for replica in self.leader_reports(node) {
            if replica.prepared + replica.undelivered == 0 {
                self.busy.remove(&replica.group);
                continue;
            }

            let spell = self.busy.entry(replica.group).or_insert(Spell::new(now));
            if spell.take_line(now) {
                let replica =
                    ReplicaReport { busy_since: Some(spell.since), digest: None, ..replica };
                events.push(ShardEvent::Replica { node, replica });
            }
        }
        events
    }

    /// Returns the reports of `node` for the shards that it leads.
    fn leader_reports(&self, node: NodeId) -> Vec<ReplicaReport> {
        let mut reports = Vec::new();
        for shard in &self.map.shards {
            if let Some((leader, report)) = self.leader(shard.group)
                && leader == node
            {
                reports.push(report.clone());
            }
        }
        reports
    }

    pub(super) fn has_lasting_transactions(&self, now: Nanos) -> bool {
        self.busy.values().any(|spell| spell.since.0 + LASTING_NANOS <= now.0)
    }

    /// Updates the term and the activity of a leader's shard. `old` is the previous report of the same replica.
    fn note_leader(&mut self, leader: &ReplicaReport, old: Option<&ReplicaReport>) {
        let is_focused = self.focused().is_some_and(|shard| shard.group == leader.group);
        let term = self.terms.entry(leader.group).or_insert(leader.term);
        self.leader_changes += u64::from(is_focused && leader.term > *term);
        *term = leader.term.max(*term);
        if let Some(shard) = self.map.shards.iter().find(|shard| shard.group == leader.group) {
            let applied = old.map_or(0, |old| leader.applied.saturating_sub(old.applied));
            *self.activity.entry(shard.start.clone()).or_default() +=
                applied + PREPARED_WEIGHT * leader.prepared;
        }
    }

    /// Returns the replica that claims to lead the group in the highest term.
    fn leader(&self, group: u64) -> Option<(NodeId, &ReplicaReport)> {
        let leaders = self.replicas.get(&group)?.iter().filter(|(_, replica)| replica.leads);
        leaders.max_by_key(|(_, replica)| replica.term).map(|(node, replica)| (*node, replica))
    }

    fn focused(&self) -> Option<&Shard> {
        self.map.shard_at(self.focus.as_ref()?)
    }

    pub(super) fn focused_leader(&self) -> Option<NodeId> {
        self.leader(self.focused()?.group).map(|(node, _)| node)
    }

    fn activity(&self, shard: &Shard) -> u64 {
        self.activity.get(&shard.start).copied().unwrap_or(0)
    }

    /// Draws the next focus, with a preference for busy shards. Without a focus, faults aim at the group of the map.
    pub(super) fn refocus(&mut self) {
        let weight = |shard| self.activity(shard).saturating_pow(2).clamp(1, u32::MAX.into());
        let choices: Vec<(u64, &Shard)> =
            self.map.shards.iter().map(|shard| (weight(shard), shard)).collect();
        self.focus = match self.random.weighted(&choices) {
            Some(shard) if !self.random.chance(MAP_PERCENT) => Some(shard.start.clone()),
            _ => None,
        };
        self.activity.values_mut().for_each(|activity| *activity /= ACTIVITY_DECAY);
    }

    /// Returns the highest number of keys that a replica of the group reports.
    pub(super) fn keys(&self, group: u64) -> Option<u64> {
        self.replicas.get(&group)?.values().map(|replica| replica.keys).max()
    }

    /// Prefers a shard of the node, then one with keys, then one that the node leads, then the focus, then a busy one.
    pub(super) fn shard_of(&self, node: NodeId) -> Option<&Shard> {
        self.map.shards.iter().max_by_key(|shard| {
            let leads = self.leader(shard.group).is_some_and(|(leader, _)| leader == node);
            (
                shard.nodes.contains(&node),
                self.keys(shard.group) > Some(0),
                leads,
                self.focused() == Some(shard),
                self.activity(shard),
            )
        })
    }

    /// Returns how many transactions are prepared, counted once for each of their shards.
    pub(super) fn prepared(&self) -> u64 {
        let leaders = self.map.shards.iter().filter_map(|shard| self.leader(shard.group));
        leaders.map(|(_, leader)| leader.prepared).sum()
    }

    /// Returns whether every shard has a leader, and all its replicas that answer know that leader.
    pub(super) fn has_leaders(&self) -> bool {
        let is_led = |shard: &Shard| {
            self.leader(shard.group).is_some_and(|(leader, _)| {
                self.replicas[&shard.group].values().all(|replica| replica.leader == Some(leader))
            })
        };
        self.map.version > 0 && self.map.shards.iter().all(is_led)
    }

    /// Says what is not at rest, after the clients have stopped. Only the replicas on `live` nodes must have caught up.
    pub(super) fn unfinished(&self, live: &[NodeId]) -> Option<String> {
        if let Some(target) = &self.map.in_transit {
            return Some(format!("the handover to group {} did not end", target.group));
        }
        for Shard { group, nodes, .. } in &self.map.shards {
            let Some((_, leader)) = self.leader(*group) else {
                return Some(format!("group {group} had no leader"));
            };
            if leader.prepared + leader.undelivered > 0 {
                return Some(format!("group {group} had transactions that did not end"));
            }
            for node in nodes.iter().filter(|node| live.contains(node)) {
                let applied = self.replicas[group].get(node).map(|replica| replica.applied);
                if applied != Some(leader.applied) {
                    return Some(format!("{node} did not catch up in group {group}"));
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [NodeId; 2] = [NodeId(1), NodeId(2)];

    /// Lets a node answer. n1 leads group 1 and n2 group 2; `change` edits each of the node's replicas.
    /// Returns the number of events that the answer causes.
    fn answer(view: &mut ShardView, node: u16, change: impl Fn(&mut ReplicaReport)) -> usize {
        let shards =
            vec![Shard::new(1, "", "m", NODES.into()), Shard::new(2, "m", "", NODES.into())];
        let mut replicas = [1, 2].map(|group| ReplicaReport {
            group: group.into(),
            leads: group == node,
            leader: Some(NodeId(group)),
            ..ReplicaReport::default()
        });
        replicas.iter_mut().for_each(change);
        let answer = NodeShards { map: ShardMap::new(1, shards, None), replicas: replicas.into() };
        view.update(NodeId(node), Some(answer)).len()
    }

    fn healthy() -> ShardView {
        let mut view = ShardView::new(1);
        // Each first answer has an event for each of its two replicas, and that of n1 also one for the map.
        assert_eq!((answer(&mut view, 1, |_| ()), view.has_leaders()), (3, false));
        assert_eq!((answer(&mut view, 2, |_| ()), view.has_leaders()), (2, true));
        view
    }

    #[test]
    fn only_a_new_role_or_digest_is_written() {
        let view = &mut healthy();
        assert_eq!(
            answer(view, 1, |replica| replica.applied = 5),
            0,
            "progress alone is not written"
        );
        assert_eq!(answer(view, 1, |replica| replica.term = 1), 2, "both replicas have a new term");
        let with_digest = |replica: &mut ReplicaReport| {
            replica.term = 1;
            replica.digest = Some(7);
        };
        assert_eq!(
            [answer(view, 1, with_digest), answer(view, 1, with_digest)],
            [2, 0],
            "a digest is written only once"
        );
    }

    #[test]
    fn open_transactions_last_until_the_leader_has_none() {
        let mut view = healthy();
        let second = |number: u64| Nanos(number * 1_000_000_000);
        let mut poll = |node: u16, at, prepared| {
            answer(&mut view, node, |replica| replica.prepared = prepared);
            let lines = view.lasting(NodeId(node), second(at)).len();
            (lines, view.has_lasting_transactions(second(at)))
        };

        // A poll takes a node, a second and a number of prepared transactions. It returns the number of events, and
        // whether transactions have lasted long, which takes 4 s.
        assert_eq!([poll(1, 1, 1), poll(1, 4, 3)], [(0, false); 2]);
        // The transactions have now lasted long, and get at most one line at a time.
        assert_eq!(
            [poll(1, 5, 1), poll(1, 5, 1), poll(1, 6, 1)],
            [(1, true), (0, true), (1, true)]
        );
        assert_eq!(poll(2, 7, 0), (0, true), "n2 only follows in group 1");
        assert_eq!(
            [poll(1, 8, 0), poll(1, 9, 1)],
            [(0, false); 2],
            "a poll without transactions ends the spell"
        );
    }

    #[test]
    fn faults_aim_at_the_shard_with_prepared_transactions_or_at_the_map() {
        let mut view = healthy();
        let mut leaders = BTreeMap::new();
        for _ in 0..100 {
            answer(&mut view, 2, |replica| replica.prepared = 500);
            view.refocus();
            *leaders.entry(view.focused_leader()).or_insert(0) += 1;
        }

        assert_eq!(Vec::from_iter(leaders.keys().copied()), [None, Some(NodeId(2))]);
        // About 80 of the 100 turns are expected, because the map (`None`) gets 20 %.
        assert!(leaders[&Some(NodeId(2))] > 60, "{leaders:?}");
        // Only the leader's 500 transactions count. The shard of n1 is the one that it leads.
        assert_eq!((view.prepared(), view.shard_of(NodeId(1)).unwrap().group), (500, 1));

        answer(&mut view, 1, |replica| replica.keys = u64::from(!replica.leads));
        assert_eq!(view.shard_of(NodeId(1)).unwrap().group, 2, "group 1 has no keys");

        // Focus on group 2, whose keys begin at "m". Then both groups get a new term.
        view.focus = Some("m".to_owned());
        answer(&mut view, 1, |replica| replica.term = 3);
        answer(&mut view, 2, |replica| replica.term = 3);
        assert_eq!(view.leader_changes(), 1, "only the shard in focus counts");
    }

    #[test]
    fn shards_are_at_rest_without_locks_and_when_live_replicas_have_caught_up() {
        let mut view = healthy();
        assert_eq!(view.unfinished(&NODES), None);

        // n1 applies one entry in the group that it leads.
        answer(&mut view, 1, |replica| replica.applied = u64::from(replica.leads));
        assert_eq!(view.unfinished(&NODES).unwrap(), "n2 did not catch up in group 1");
        assert_eq!(view.unfinished(&NODES[..1]), None, "a node that is down need not catch up");

        answer(&mut view, 1, |replica| replica.prepared = 1);
        assert_eq!(view.unfinished(&NODES).unwrap(), "group 1 had transactions that did not end");

        view.update(NodeId(1), None);
        assert_eq!(view.unfinished(&NODES).unwrap(), "group 1 had no leader");
    }
}
