//! Tells a lost write from a stale read.
//!
//! Both have the same counterexample: a change, and then a read of an older value. A change that shows again was not
//! lost. But one that never shows again may just have been overwritten, while a lagging node answered the read. So a
//! loss also needs a [`Sign`] that no lag explains the miss.
//!
//! What a lag explains depends on the system. So a sign proves a loss only if the changes that had it in this run have
//! seldom shown again. A node *lags* if the changes that it missed have often shown again. Its misses need strong
//! signs, while its stale reads excuse no other node.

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
/// Changes show again often if one in this many does.
const OFTEN_ONE_IN: usize = 5;
/// Fewer changes than this, which only lagging nodes missed, may all have been overwritten by chance.
const BEYOND_CHANCE: usize = 4;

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
    /// A node had crashed since the change, and was back when the change was missed.
    Crash,
    WorkingNode,
    /// A node had shown this change or a later one, and kept missing it. A copy that only lags never goes back.
    WentBack,
    /// A compare-and-set succeeded on the older value.
    Replaced,
}

/// How many changes were missed, and how many of them showed again.
#[derive(Default)]
struct ReturnRate {
    missed: usize,
    returned: usize,
}

impl ReturnRate {
    fn add(&mut self, change: &MissedChange<'_>) {
        self.missed += 1;
        self.returned += usize::from(change.has_returned);
    }

    fn is_high(&self) -> bool {
        self.returned * OFTEN_ONE_IN >= self.missed
    }
}

/// Returns each miss of the `scan` with its kind.
pub(super) fn classify<'a>(scan: &Scan<'a>, recording: &Recording<'_>) -> Vec<WrongAnswer<'a>> {
    let cluster = Cluster::new(scan, recording);
    let signs = Vec::from_iter(scan.missed.iter().map(|change| cluster.signs(change)));
    let mut of_signs: BTreeMap<Sign, ReturnRate> = BTreeMap::new();
    let mut of_nodes: BTreeMap<Option<NodeId>, ReturnRate> = BTreeMap::new();
    for (change, signs) in scan.missed.iter().zip(&signs) {
        for sign in signs {
            of_signs.entry(*sign).or_default().add(change);
        }
        for node in BTreeSet::from_iter(change.misses.iter().map(|miss| miss.node)) {
            of_nodes.entry(node).or_default().add(change);
        }
    }
    // A miss without a sign is taken for a stale read if another one is proven to be, or if nothing raises a doubt.
    let has_doubt = !of_signs.is_empty() || scan.missed.iter().all(|change| change.is_ambiguous);
    let doubts_all = has_doubt && !cluster.has_stale_read;
    let whole_until = first_lasting_crash(recording.observations).unwrap_or(u64::MAX);
    let mut answers = Vec::new();
    for (change, mut signs) in scan.missed.iter().zip(signs) {
        let is_reliable = |sign: &Sign| !of_signs[sign].is_high();
        let may_be_lag =
            change.misses.iter().all(|miss| !is_write(miss) && of_nodes[&miss.node].is_high());
        let needed = if may_be_lag { BEYOND_CHANCE } else { 1 };
        let is_frequent = |sign: &Sign| of_signs[sign].missed >= needed;
        if may_be_lag {
            signs.retain(|sign| is_reliable(sign) && cluster.evidence(*sign).is_some());
            // A cache renews one key before another.
            signs.retain(|sign| *sign != Sign::Overtaken || is_frequent(sign));
        }
        let strongest = signs.iter().find(|sign| is_reliable(sign) && is_frequent(sign));
        let kind = match strongest.and_then(|sign| cluster.evidence(*sign)) {
            _ if change.has_returned => AnswerKind::StaleRead { is_proven: true },
            // A node that never came back may still hold the change.
            Some(evidence) if end(change.misses[0]) < whole_until => {
                AnswerKind::LostWrite(evidence)
            }
            _ if doubts_all || !signs.is_empty() => AnswerKind::MissedWrite,
            _ => AnswerKind::StaleRead { is_proven: false },
        };
        let missed = Some(change.last_seen);
        let is_lost = matches!(kind, AnswerKind::LostWrite(_));
        let points_to_loss = is_lost || (doubts_all && !change.is_ambiguous);
        let follows_crash = points_to_loss.then(|| cluster.crashes_before(change).next().is_some());
        for &operation in &change.misses {
            let shows_loss = is_lost && change.misses.last() == Some(&operation);
            answers.push(WrongAnswer { operation, kind, missed, shows_loss, follows_crash });
        }
    }
    answers
}

/// Returns whether the operation is an acknowledged change.
fn is_write(operation: &Operation) -> bool {
    answer(operation).is_some() && !matches!(operation.f.as_str(), "read" | "contains")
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
    /// Whether any missed change has shown again.
    has_stale_read: bool,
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
        let writes = operations.iter().filter(|operation| is_write(operation));
        // A node may pass a compare-and-set on, so only reads show what its own copy holds.
        let reads = scan.fresh.iter().filter(|read| !is_write(read.operation));
        Self {
            faults,
            crashes,
            elections,
            started: started.collect(),
            serving: answered.map(|operation| operation.node).collect(),
            acknowledged: newest_writes(writes.map(|write| (write, write.start))),
            shown: newest_writes(reads.map(|read| (read.operation, read.earliest))),
            has_stale_read: scan.missed.iter().any(|change| change.has_returned),
        }
    }

    /// Returns the faults that ended processes between the making of a change and its first miss.
    fn crashes_before(&self, change: &MissedChange<'_>) -> impl Iterator<Item = &Injection> {
        let period = change.made..=end(change.misses[0]);
        let between = self.faults.iter().filter(move |fault| period.contains(&fault.start.0));
        between.filter(|fault| fault.ends_processes())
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
        let later_crashes =
            self.crashes_before(change).filter(|crash| crash.start >= last_seen.invoked);
        let restarted = later_crashes.filter_map(|crash| crash.end).min();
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
                (Sign::Crash, restarted.is_some_and(|time| time < miss.invoked)),
                (Sign::WorkingNode, is_working),
                (Sign::WentBack, went_back && is_calm && precedes(first, miss)),
                (Sign::Replaced, is_write(miss)),
            ];
            signs.extend(found.into_iter().filter(|(_, holds)| *holds).map(|(sign, _)| sign));
        }
        // Where reads can be stale, any node lags for a moment after a restart or an election.
        if self.has_stale_read && !is_repeated && !has_outage {
            signs.retain(|sign| !matches!(sign, Sign::NewLeader | Sign::Failover | Sign::Crash));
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
            _ => return None,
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
