//! Tells a lost write from a stale read.
//!
//! Both have the same counterexample: a change, and then a read of an older value. A change that shows again was not
//! lost. But one that never shows again may just have been overwritten, while a lagging node answered the read. So a
//! loss also needs a [`Sign`] that no lag explains the miss.
//!
//! What a lag explains depends on the system. So a sign counts only if the changes that had it in this run have
//! seldom shown again.

use super::super::circumstances::leader_at;
use super::super::proof::{answer, precedes};
use super::super::{Recording, effects};
use super::scan::{MissedChange, Scan, Timeline, end};
use super::{AnswerKind, WrongAnswer};
use crate::verdicts::evidence::facts::{Course, Injection};
use history::{Nanos, NodeId, Operation};
use records::{Observation, Observed, Role};
use std::collections::{BTreeMap, BTreeSet};

/// A node that takes writes, and that no fault disturbs, is not expected to lag for this long.
const LONGEST_LAG_NANOS: u64 = 2_000_000_000;
/// Polls may find a new leader this long after it has first answered.
const POLL_DELAY_NANOS: u64 = 500_000_000;
/// A sign is void if one in this many of its changes has shown again.
const VOID_AT_ONE_IN: usize = 5;

/// Something that speaks against a lag. The strongest sign comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sign {
    /// All nodes had been down at once, and a node that worked again missed the change.
    Outage,
    EveryNode,
    /// A new leader that had acknowledged a write missed the change.
    WorkingLeader,
    /// A node that had shown a later write missed the change, and so did a further read.
    Overtaken,
    /// The change was missing after [`LONGEST_LAG_NANOS`].
    Lasting,
    // The remaining signs only raise a doubt.
    NewLeader,
    /// A node had crashed, and the leadership moved.
    Failover,
    /// A node had crashed, and the change was missed while no fault was in effect.
    Crash,
    WorkingNode,
    /// A node had shown this change or a later one, and kept missing it. A copy that only lags never goes back.
    WentBack,
}

/// Returns each miss of the `scan` with its kind.
pub(super) fn classify<'a>(scan: &Scan<'a>, recording: &Recording<'_>) -> Vec<WrongAnswer<'a>> {
    let cluster = Cluster::new(scan, recording);
    let signs = Vec::from_iter(scan.missed.iter().map(|change| cluster.signs(change)));
    let mut counts: BTreeMap<Sign, (usize, usize)> = BTreeMap::new();
    for (change, signs) in scan.missed.iter().zip(&signs) {
        for sign in signs {
            let (returned, all) = counts.entry(*sign).or_default();
            *returned += usize::from(change.has_returned);
            *all += 1;
        }
    }
    // A stale node may show what another node has lost, so such returns do not excuse a node that went back.
    counts.retain(|sign, (returned, all)| {
        *sign == Sign::WentBack || *returned * VOID_AT_ONE_IN < *all
    });
    // A miss without a sign is taken for a stale read if another one is proven to be, or if nothing raises a doubt.
    let has_stale_read = scan.missed.iter().any(|change| change.has_returned);
    let has_doubt = !counts.is_empty() || scan.missed.iter().all(|change| change.is_ambiguous);
    let whole_until = first_lasting_crash(recording.observations).unwrap_or(u64::MAX);
    let mut answers = Vec::new();
    for (change, signs) in scan.missed.iter().zip(signs) {
        let kind = match signs.into_iter().find(|sign| counts.contains_key(sign)) {
            // A node that never came back may still hold the change.
            Some(_) if !change.has_returned && end(change.misses[0]) >= whole_until => {
                AnswerKind::MissedWrite
            }
            Some(sign) if !change.has_returned => {
                cluster.evidence(sign).map_or(AnswerKind::MissedWrite, AnswerKind::LostWrite)
            }
            None if has_doubt && !has_stale_read => AnswerKind::MissedWrite,
            _ => AnswerKind::StaleRead { is_proven: change.has_returned },
        };
        for &operation in &change.misses {
            answers.push(WrongAnswer { operation, kind, missed: Some(change.last_seen) });
        }
    }
    answers
}

/// Returns the time of the first crash after which a node stayed down.
fn first_lasting_crash(observations: &[Observation]) -> Option<u64> {
    let mut down = BTreeMap::new();
    for seen in observations {
        match seen.what {
            Observed::Exit { node, .. } if seen.crash().is_some() => {
                down.entry(node).or_insert(seen.time.0);
            }
            Observed::Ready { node } => {
                down.remove(&node);
            }
            _ => {}
        }
    }
    down.into_values().min()
}

/// For each node, when the newest write had begun that the node was seen to know.
type NewestWrites = BTreeMap<Option<NodeId>, Timeline<u64>>;

/// What the nodes did during a run. `None` stands for the nodes that the clients did not record.
struct Cluster {
    faults: Vec<Injection>,
    /// The faults that certainly had all their nodes down at once.
    crashes: Vec<Injection>,
    /// The polls that found a new leader.
    elections: Vec<Observation>,
    started: BTreeSet<Option<NodeId>>,
    serving: BTreeSet<Option<NodeId>>,
    acknowledged: NewestWrites,
    shown: NewestWrites,
}

impl Cluster {
    fn new(scan: &Scan<'_>, recording: &Recording<'_>) -> Self {
        let Recording { operations, injections, observations, .. } = *recording;
        let faults = effects(injections, observations);
        let mut crashes = faults.clone();
        crashes.retain(|fault| {
            fault.is_crash() && fault.ineffective.is_none() && fault.course != Course::Rolling
        });
        let is_of_leader =
            |poll: &&Observation| matches!(poll.status(), Some((_, Role::Leader, _)));
        let mut elections = Vec::from_iter(observations.iter().filter(is_of_leader).cloned());
        elections.dedup_by_key(|poll| poll.status());
        let started = observations.iter().filter_map(|observation| match observation.what {
            Observed::Ready { node } => Some(Some(node)),
            _ => None,
        });
        let answered = operations.iter().filter(|operation| answer(operation).is_some());
        let writes = answered
            .clone()
            .filter(|operation| !matches!(operation.f.as_str(), "read" | "contains"));
        Self {
            faults,
            crashes,
            elections,
            started: started.collect(),
            serving: answered.map(|operation| operation.node).collect(),
            acknowledged: newest_writes(writes.map(|write| (write, write.start))),
            shown: newest_writes(scan.fresh.iter().map(|read| (read.operation, read.earliest))),
        }
    }

    fn signs(&self, change: &MissedChange<'_>) -> BTreeSet<Sign> {
        let MissedChange { last_seen, misses, .. } = change;
        let first = misses[0];
        let is_repeated = misses.iter().any(|miss| precedes(first, miss));
        let has_missed =
            |node: &Option<NodeId>| node.is_some() && misses.iter().any(|miss| miss.node == *node);
        let is_everywhere = is_repeated && self.serving.iter().all(has_missed);
        let has_outage = self.has_outage(last_seen, first);
        let has_crash = self.faults.iter().any(|fault| {
            fault.ends_processes() && fault.overlaps(last_seen.invoked, first.invoked)
        });
        let former_leader = self.leader(last_seen.invoked);
        let next_leader = self.leader(Nanos(end(first).saturating_add(POLL_DELAY_NANOS)));
        let mut signs = BTreeSet::new();
        for miss in misses {
            let begun =
                &self.faults[..self.faults.partition_point(|fault| fault.start.0 <= end(miss))];
            let is_calm_since =
                |time| !begun.iter().any(|fault| fault.overlaps(time, Nanos(end(miss))));
            // What a node did before the last fault says nothing about it now.
            let since = begun.last().map_or(0, |fault| fault.start.0).max(end(last_seen));
            let knows_later = |writes: &NewestWrites| {
                writes.get(&miss.node).and_then(|node| node.before(miss.start)) > Some(since)
            };
            let is_working = knows_later(&self.acknowledged);
            let is_calm = is_calm_since(miss.invoked);
            let leads = miss.node.is_some() && miss.node == self.leader(miss.invoked);
            let is_new_leader = leads && miss.node != former_leader;
            let is_late = miss.start.saturating_sub(since) > LONGEST_LAG_NANOS;
            let newest_shown = self.shown.get(&miss.node).and_then(|node| node.before(miss.start));
            let went_back = miss.node.is_some() && newest_shown >= Some(change.made);
            let found = [
                (Sign::Outage, has_outage && (is_working || self.started.len() == 1)),
                (
                    Sign::EveryNode,
                    is_everywhere && (is_working || is_calm_since(last_seen.invoked)),
                ),
                (Sign::WorkingLeader, is_new_leader && is_working),
                (Sign::Overtaken, is_repeated && miss.node.is_some() && knows_later(&self.shown)),
                (Sign::Lasting, is_late && is_calm && is_working && is_repeated),
                (Sign::NewLeader, is_new_leader),
                (Sign::Failover, has_crash && next_leader != former_leader),
                (Sign::Crash, has_crash && is_calm),
                (Sign::WorkingNode, is_working),
                (Sign::WentBack, went_back && is_calm && precedes(first, miss)),
            ];
            signs.extend(found.into_iter().filter(|(_, holds)| *holds).map(|(sign, _)| sign));
        }
        signs.retain(|sign| !change.is_ambiguous || *sign == Sign::Outage);
        signs
    }

    /// Puts a sign into words, if it is evidence of a loss.
    fn evidence(&self, sign: Sign) -> Option<&'static str> {
        let is_all_serving = self.started == self.serving;
        let clause = match sign {
            Sign::Outage if is_all_serving => "Every node had been down in between",
            Sign::Outage => "Every node that served clients had been down in between",
            Sign::EveryNode => "Further reads missed it too, on every node that served clients",
            Sign::WorkingLeader => "A new leader missed it after acknowledging later writes",
            Sign::Overtaken => "A node missed it after showing later writes",
            Sign::Lasting => "Seconds later, a node that took writes still missed it",
            Sign::NewLeader | Sign::Failover | Sign::Crash | Sign::WorkingNode | Sign::WentBack => {
                return None;
            }
        };
        Some(clause)
    }

    fn leader(&self, time: Nanos) -> Option<NodeId> {
        leader_at(time, &self.elections).map(|(_, node)| node)
    }

    /// Returns whether all nodes, or all that served clients, were down at one instant between two operations.
    fn has_outage(&self, last_seen: &Operation, miss: &Operation) -> bool {
        // The answer to `last_seen` may still be on its way when the nodes crash.
        let period = last_seen.start..=end(miss);
        let crashes =
            Vec::from_iter(self.crashes.iter().filter(|crash| period.contains(&crash.start.0)));
        crashes.iter().any(|crash| {
            let time = crash.start.max(Nanos(end(last_seen)));
            let active = crashes.iter().filter(|crash| crash.overlaps(time, time));
            let down =
                BTreeSet::from_iter(active.flat_map(|crash| &crash.nodes).map(|node| Some(*node)));
            [&self.started, &self.serving]
                .iter()
                .any(|nodes| !nodes.is_empty() && nodes.is_subset(&down))
        })
    }
}

/// Takes operations, each with the start of the write that it made or found.
fn newest_writes<'a>(operations: impl Iterator<Item = (&'a Operation, u64)>) -> NewestWrites {
    let mut nodes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (operation, written) in operations {
        nodes.entry(operation.node).or_default().push((end(operation), written));
    }
    nodes.into_iter().map(|(node, writes)| (node, Timeline::new(writes, u64::max))).collect()
}
