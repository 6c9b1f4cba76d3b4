//! Finds the faults that took a minority cleanly away, and what clients saw of the other nodes meanwhile.

use super::replay;
use crate::evidence::RunEvidence;
use crate::evidence::facts::{Course, Facts, Injection};
use faults::{Link, Receipt, class_name};
use history::{Kind, Nanos, NodeId, Operation};
use records::plan::PlanRecord;
use records::recovery::{Attempt, RecoveryClaim, Wait, is_long_pause, time_between};
use records::{Observation, Observed, Role};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A shorter silence may be an ordinary election.
pub(super) const SHORTEST_SILENCE: Duration = Duration::from_secs(2);
/// A heal takes effect a little before it is recorded, so a later answer may have needed it.
const HEAL_TIME: Duration = Duration::from_millis(100);
/// Without a probe, a node is taken for the leader if it has acknowledged so many changes in a row.
const WRITES_OF_LEADER: usize = 10;

/// The time in which a fault kept a minority away from the other nodes.
pub(super) struct Absence<'a> {
    pub(super) fault: &'a Injection,
    pub(super) away: Vec<NodeId>,
    /// How soon the other nodes acknowledged a change. `None` if they did not.
    pub(super) served_after: Option<Duration>,
    /// Whether they did so in place of a leader that was away.
    pub(super) is_failover: bool,
    /// For how long no other fault was in effect.
    pub(super) time_alone: Duration,
    /// The longest time without an acknowledged change, while no other fault was in effect.
    pub(super) silence: Option<Silence>,
}

/// A time in which the remaining nodes were asked, and acknowledged no change.
pub(super) struct Silence {
    pub(super) span: Wait,
    /// Whether the nodes that were cut off acknowledged changes meanwhile.
    pub(super) is_minority_serving: bool,
    /// The part of the span during which clients kept asking. At its end, every remaining node still failed to serve.
    /// `None` if some node was not asked.
    pub(super) proven: Option<Wait>,
    /// The errors of the attempts at the remaining nodes.
    pub(super) errors: BTreeMap<String, u64>,
}

/// Reads the absences of a run.
pub(super) struct Finder<'a> {
    facts: &'a Facts<'a>,
    receipts: &'a [Receipt],
    plan: &'a PlanRecord,
    claim: &'a RecoveryClaim,
    /// Each node that began to lead, with the time. Empty if no probe tells the leader.
    leaders: Vec<(Nanos, NodeId)>,
}

impl<'a> Finder<'a> {
    pub(super) fn new(
        evidence: &'a RunEvidence<'a>,
        plan: &'a PlanRecord,
        claim: &'a RecoveryClaim,
    ) -> Self {
        let RunEvidence { facts, watched, receipts, .. } = evidence;
        let leaders = if watched.has_leaders() { leaders(watched) } else { Vec::new() };
        Self { facts, receipts, plan, claim, leaders }
    }

    pub(super) fn absences(&self) -> Vec<Absence<'a>> {
        self.facts.injections.iter().filter_map(|fault| self.absence(fault)).collect()
    }

    /// Returns whether anything tells which node leads.
    pub(super) fn knows_leader(&self) -> bool {
        self.facts.injections.iter().any(|fault| self.leader_at(fault.began).is_some())
    }

    fn absence(&self, fault: &'a Injection) -> Option<Absence<'a>> {
        let away = lost_nodes(fault, self.facts.nodes)?;
        let end = match fault.course {
            Course::PausedUntil(time) if fault.cut.is_empty() => time,
            _ => fault.end?,
        };
        if !self.plan.survives_without(&away) {
            return None;
        }
        let end = self.first_return(fault, &away).map_or(end, |time| time.min(end));

        // An answer that names no node may come from a leader that is cut off, and that clients still reach.
        let is_led_by_others = self.leader_at(end).is_some_and(|leader| !away.contains(&leader));
        let counts_unnamed = fault.cut.is_empty() || is_led_by_others || self.is_measured(fault);

        // An answer just before the recorded end may already have needed the heal.
        let is_by_others = |attempt: &Attempt<'_>| {
            self.is_acknowledged_change(attempt)
                && attempt.node.map_or(counts_unnamed, |node| !away.contains(&node))
                && time_between(attempt.ended, end) >= HEAL_TIME
        };
        let first_change = self.attempts(fault.start, end).find(is_by_others);
        let served_after = first_change.map(|attempt| time_between(fault.start, attempt.ended));
        let is_failover = served_after.is_some() && self.has_replaced_leader(fault, &away, end);

        let alone_until = self.alone_until(fault, end);
        let time_alone = alone_until.map_or(Duration::ZERO, |to| time_between(fault.start, to));
        let silence = alone_until.and_then(|to| self.silence(fault.start, to, &away));
        Some(Absence { fault, away, served_after, is_failover, time_alone, silence })
    }

    /// Returns when the first of several nodes was ready after its restart. From then on, fewer nodes are away.
    fn first_return(&self, fault: &Injection, away: &[NodeId]) -> Option<Nanos> {
        let is_return = |seen: &&Observation| {
            seen.time > fault.start
                && matches!(seen.what, Observed::Ready { node } if away.contains(&node))
        };
        let first = self.facts.observations.iter().find(is_return);
        first.filter(|_| away.len() > 1).map(|seen| seen.time)
    }

    /// Returns whether the leader was among the nodes that were `away`, and had a successor by `end`.
    fn has_replaced_leader(&self, fault: &Injection, away: &[NodeId], end: Nanos) -> bool {
        let is_away = |leader: NodeId| away.contains(&leader);
        // Without a probe, the change that another node has acknowledged shows the successor.
        let has_successor = self.leaders.is_empty() || !self.leader_at(end).is_some_and(is_away);
        self.is_measured(fault)
            || (self.leader_at(fault.began).is_some_and(is_away) && has_successor)
    }

    /// Returns whether the run has timed a failover during the fault. Without a probe, all writes had stopped for a while.
    fn is_measured(&self, fault: &Injection) -> bool {
        self.receipts.iter().any(|receipt| receipt.id == fault.id && receipt.failover().is_some())
    }

    /// Returns the node that led at `time`, by the probes or else by the last changes.
    fn leader_at(&self, time: Nanos) -> Option<NodeId> {
        if !self.leaders.is_empty() {
            return self.leaders.iter().rfind(|(since, _)| *since <= time).map(|(_, node)| *node);
        }
        let earlier = self.attempts(Nanos(0), time).rev();
        let changes = earlier.filter(|attempt| self.is_acknowledged_change(attempt));
        let writers = Vec::from_iter(changes.take(WRITES_OF_LEADER).map(|attempt| attempt.node));
        let is_one_node =
            writers.len() == WRITES_OF_LEADER && writers.iter().all(|node| *node == writers[0]);
        if is_one_node { writers[0] } else { None }
    }

    /// Returns when the next fault began, or else `end`. Returns `None` if an earlier fault was still in effect.
    fn alone_until(&self, fault: &Injection, end: Nanos) -> Option<Nanos> {
        let others = self.facts.injections.iter().filter(|other| other.id != fault.id);
        let lasting = others.filter(|other| other.end.is_none_or(|end| end > fault.began));
        let until = lasting.map(|other| other.began).fold(end, Nanos::min);
        (until > fault.start).then_some(until)
    }

    /// Returns the longest silence between two times. Returns `None` if no remaining node failed to serve in it.
    fn silence(&self, from: Nanos, to: Nanos, away: &[NodeId]) -> Option<Silence> {
        let gap_of_all = self.longest_gap(from, to, &[]);
        let gap_of_others = self.longest_gap(from, to, away);
        // A leader that is cut off may go on serving. That must not hide that the others missed the limit
        // or, without a limit, never took over.
        let outlasts_limit = |gap: Wait| match self.plan.failover_limit() {
            Some(limit) => gap.length() >= limit,
            None => !gap.has_ended && gap.length() >= SHORTEST_SILENCE,
        };
        let is_minority_serving = outlasts_limit(gap_of_others) && !outlasts_limit(gap_of_all);
        let span = if is_minority_serving { gap_of_others } else { gap_of_all };

        let is_remaining =
            |node: &NodeId| self.claim.serving.contains(node) && !away.contains(node);
        let attempts = Vec::from_iter(
            self.attempts(span.from, span.to)
                .filter(|attempt| attempt.asked.as_ref().is_some_and(is_remaining)),
        );

        // An attempt that was open at the end of the span has failed if it had waited for long by then.
        let has_failed = |attempt: &&Attempt<'_>| {
            if attempt.ended <= span.to {
                return attempt.is_unserved(self.claim);
            }
            let hanging = Attempt { kind: Kind::Info, ..**attempt };
            hanging.is_unserved(self.claim)
                && time_between(attempt.invoked, span.to) >= self.plan.attempt
        };
        let failures = Vec::from_iter(attempts.iter().filter(has_failed));
        let asked_from = self.start_of_steady_asking(&failures)?;

        let last_failures =
            self.claim.serving.iter().filter(|node| is_remaining(node)).map(|node| {
                let has_answered = attempts.iter().any(|attempt| {
                    attempt.asked == Some(*node)
                        && attempt.kind == Kind::Ok
                        && attempt.ended <= span.to
                });
                // A node that answers reads may be a leader that nobody asked for a change.
                let counts = |attempt: &&&Attempt<'_>| {
                    attempt.asked == Some(*node) && (attempt.is_change(self.claim) || !has_answered)
                };
                // A request may hang although the node would serve the next one, so only its start counts.
                failures.iter().rfind(counts).map(|attempt| attempt.invoked)
            });
        let last_failures: Option<Vec<Nanos>> = last_failures.collect();
        let asked_until = last_failures.and_then(|times| times.into_iter().min());
        let proven = asked_until.map(|to| Wait { from: asked_from, to, has_ended: false });

        let mut errors = BTreeMap::new();
        for attempt in failures.iter().filter(|attempt| !attempt.error.is_empty()) {
            *errors.entry(attempt.error.to_owned()).or_default() += 1;
        }
        Some(Silence { span, is_minority_serving, proven, errors })
    }

    /// Returns the longest time between `from` and `to` in which only `ignored` nodes acknowledged a change, if any.
    fn longest_gap(&self, from: Nanos, to: Nanos, ignored: &[NodeId]) -> Wait {
        // An attempt that ended after `from` may have begun a whole deadline earlier.
        let earliest = Nanos(from.0.saturating_sub(self.plan.deadline.as_nanos() as u64));
        let changes = self.attempts(earliest, to).filter(|attempt| {
            self.is_acknowledged_change(attempt)
                && attempt.node.is_none_or(|node| !ignored.contains(&node))
        });
        let mut times = Vec::from_iter(changes.map(|attempt| attempt.ended));
        times.retain(|time| (from..to).contains(time));
        times.extend([from, to]);
        times.sort_unstable();

        let gap = |ends: &[Nanos]| Wait {
            from: ends[0],
            to: ends[1],
            has_ended: time_between(ends[1], to) >= HEAL_TIME,
        };
        let whole = Wait { from, to, has_ended: false };
        times.windows(2).map(gap).max_by_key(|gap| gap.length()).unwrap_or(whole)
    }

    /// Returns since when the `failures` have followed each other without a long pause, with a change among the first.
    /// A system need not fail over while nobody asks it.
    fn start_of_steady_asking(&self, failures: &[&Attempt<'_>]) -> Option<Nanos> {
        let is_pause = |from, to| is_long_pause(from, to, self.claim.limit);
        let mut first = 0;
        let mut asked_until = failures.first()?.ended;
        for (position, attempt) in failures.iter().enumerate() {
            if is_pause(asked_until, attempt.invoked) {
                first = position;
            }
            asked_until = asked_until.max(attempt.ended);
        }

        let steady = &failures[first..];
        let first_change = steady.iter().find(|attempt| attempt.is_change(self.claim))?.invoked;
        let start = steady[0].invoked;
        Some(if is_pause(start, first_change) { first_change } else { start })
    }

    pub(super) fn is_acknowledged_change(&self, attempt: &Attempt<'_>) -> bool {
        attempt.kind == Kind::Ok && attempt.is_change(self.claim)
    }

    /// Returns the operations that began between two times and have ended, in the order of their starts.
    pub(super) fn attempts(
        &self,
        from: Nanos,
        to: Nanos,
    ) -> impl DoubleEndedIterator<Item = Attempt<'a>> {
        let facts = self.facts;
        let operations: &'a [Operation] = &facts.history.operations;
        let first = operations.partition_point(|operation| operation.invoked < from);
        let count = operations[first..].partition_point(|operation| operation.invoked < to);
        operations[first..first + count].iter().filter_map(move |operation| {
            Some(replay::attempt(facts, operation, facts.awaited_until(operation)?))
        })
    }
}

/// Returns the first leader and each later one, with the time at which it was first seen.
fn leaders(facts: &Facts<'_>) -> Vec<(Nanos, NodeId)> {
    let claim = |seen: &Observation| match seen.status() {
        Some((node, Role::Leader, _)) => Some((seen.time, node)),
        _ => None,
    };
    let changes = facts.leader_changes();
    let first_fault = facts.injections.first().map_or(Nanos(u64::MAX), |fault| fault.began);
    let first_change = changes.first().map_or(first_fault, |(time, ..)| first_fault.min(*time));
    let first = facts.observations.iter().filter_map(claim).rfind(|(time, _)| *time < first_change);
    let first = first.map(|(_, node)| (Nanos(0), node));
    first.into_iter().chain(changes.into_iter().map(|(time, node, _)| (time, node))).collect()
}

/// Returns the nodes that a fault took away from all others for its whole time. Returns `None` for any other fault,
/// such as a partition that leaves some link between its sides, or holds a link within a side.
fn lost_nodes(fault: &Injection, nodes: u16) -> Option<Vec<NodeId>> {
    if fault.ineffective.is_some() || fault.course == Course::Rolling {
        return None;
    }
    let away = match fault.fault.as_str() {
        class_name::KILL | class_name::CRASH | class_name::POWER_LOSS | class_name::PAUSE => {
            fault.nodes.clone()
        }
        class_name::PARTITION => {
            let side = fault.targets();
            let others = (1..=nodes).map(NodeId).filter(|node| !side.contains(node));
            let mut between_sides = BTreeSet::new();
            for other in others {
                for node in &side {
                    between_sides.extend([Link::new(*node, other), Link::new(other, *node)]);
                }
            }
            (between_sides == BTreeSet::from_iter(fault.cut.iter().copied())).then_some(side)?
        }
        _ => return None,
    };
    (!away.is_empty()).then_some(away)
}
