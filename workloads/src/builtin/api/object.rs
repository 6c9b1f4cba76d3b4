//! What the reads of one resting object prove.
//!
//! Only reads in a *calm period* count, in which no fault is active. A replica may lag even then, so a difference from
//! the baseline or from another node is at first only a *dispute*. A run marks its reads as final once the object has
//! looked the same for the recovery limit. A dispute is proved if final reads still show it.
//!
//! A server may make no progress during a fault, so the *age* of a state counts only the calm time since the last request.

use super::baseline::{Answers, SteadyState, settling_time};
use super::changes::{Change, Changes};
use super::offer::Step;
use super::paths::PathRules;
use history::{Nanos, NodeId};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The answer to a read.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub(super) operation: u64,
    pub(super) node: NodeId,
    pub(super) invoked: Nanos,
    pub(super) period: u64,
    pub(super) age: Duration,
    /// An object that was begun after the last request to this one, if the node had shown one before this read.
    pub(super) later_object: Option<usize>,
    pub(super) is_final: bool,
    pub(super) state: Arc<Value>,
}

impl Reading {
    pub(super) fn agrees_at(&self, path: &str, other: &Self, rules: &PathRules) -> bool {
        if Arc::ptr_eq(&self.state, &other.state) {
            return true;
        }
        let mut paths = BTreeSet::new();
        rules.collect(path, self.state.pointer(path), other.state.pointer(path), &mut paths);
        paths.is_empty()
    }

    fn differing(&self, other: &Self, rules: &PathRules) -> BTreeSet<String> {
        if Arc::ptr_eq(&self.state, &other.state) {
            return BTreeSet::new();
        }
        rules.differing(&self.state, &other.state)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    /// With a baseline of this age. It counts as zero if a fault had met the object before.
    WithBaseline(Duration),
    BetweenNodes,
    BetweenViews,
}

/// Two values that should be equal, each given by a reading and a path.
#[derive(Clone, Debug)]
pub(super) struct Dispute {
    pub(super) comparison: Comparison,
    pub(super) readings: [Reading; 2],
    pub(super) paths: [String; 2],
    /// Since when every node has shown what it shows now.
    pub(super) since: Nanos,
}

impl Dispute {
    pub(super) fn is_with_baseline(&self) -> bool {
        matches!(self.comparison, Comparison::WithBaseline(_))
    }

    /// Returns whether the baseline was taken before its field is sure to have settled.
    pub(super) fn is_hasty(&self, rules: &PathRules) -> bool {
        let Comparison::WithBaseline(age) = self.comparison else { return false };
        rules.lateness_at(&self.paths[0]).is_some_and(|lateness| age < settling_time(lateness))
    }

    /// Returns whether this looks like work that a fault has held up: a late field has changed, and no data is missing.
    pub(super) fn is_held_up_work(&self, rules: &PathRules) -> bool {
        self.comparison == Comparison::WithBaseline(Duration::ZERO)
            && self.is_hasty(rules)
            && !self.lacks_data()
    }

    /// Returns whether a value has gone, or a list has lost items. Of two nodes, either may be the one that lacks them.
    pub(super) fn lacks_data(&self) -> bool {
        let size = |value: Option<&Value>| match value {
            None | Some(Value::Null) => 0,
            Some(Value::Array(items)) => 1 + items.len(),
            Some(_) => 1,
        };
        let [first, second] = self.values().map(size);
        first > second || first < second && !self.is_with_baseline()
    }

    pub(super) fn is_proved(&self) -> bool {
        let is_final = |reading: &Reading| reading.is_final && reading.invoked > self.since;
        let [first, second] = &self.readings;
        is_final(second) && (is_final(first) || self.is_with_baseline())
    }

    pub(super) fn values(&self) -> [Option<&Value>; 2] {
        [0, 1].map(|side| self.readings[side].state.pointer(&self.paths[side]))
    }
}

/// A request that the server has or may have served. A rejected one may have changed the state too.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) operation: u64,
    pub(super) step: Step,
    pub(super) is_accepted: bool,
}

#[derive(Debug, Default)]
pub(super) struct ObjectRecord {
    pub(super) name: String,
    pub(super) kind: String,
    /// The time of the first request.
    pub(super) begun: Nanos,
    pub(super) requests: Vec<Request>,
    /// The period in which the first of them began.
    pub(super) begun_in: Option<u64>,
    pub(super) has_unknown_outcome: bool,
    /// The period in which the last request began that was or may have been accepted.
    pub(super) written_in: Option<u64>,
    /// `None` while a request is open.
    pub(super) rests_since: Option<Nanos>,
    /// The calm time of the run at that moment.
    pub(super) calm_at_rest: Duration,
    /// The period of `latest`.
    pub(super) read_in: u64,
    pub(super) latest: Answers,
    /// When a node last showed something new.
    pub(super) still_since: Nanos,
    pub(super) changes: Changes,
    /// The age at which the last of the `changes` was seen.
    pub(super) changed_at: Duration,
    direct: Answers,
    steady: Option<SteadyState>,
    /// The later objects on which the steady baseline rests.
    pub(super) later_objects: BTreeSet<usize>,
}

impl ObjectRecord {
    pub(super) fn new(name: &str, kind: &str, begun: Nanos) -> Self {
        Self { name: name.to_owned(), kind: kind.to_owned(), begun, ..Self::default() }
    }

    pub(super) fn begin_request(&mut self) {
        self.rests_since = None;
        self.latest = Answers::default();
        self.changes = Changes::default();
        self.changed_at = Duration::ZERO;
        self.direct = Answers::default();
        self.steady = None;
    }

    fn enter(&mut self, period: u64) {
        if self.read_in != period {
            self.read_in = period;
            self.latest = Answers::default();
        }
    }

    fn follows_request(&self) -> bool {
        self.written_in == Some(self.read_in)
    }

    pub(super) fn add_redirect(&mut self, node: NodeId, period: u64) {
        self.enter(period);
        self.latest.0.entry(node).or_default();
        if self.follows_request() {
            self.direct.0.entry(node).or_default();
        }
    }

    /// Adds a read that lay wholly in a calm period, and ended at `now`.
    pub(super) fn add(&mut self, mut reading: Reading, now: Nanos, rules: &PathRules) {
        self.enter(reading.period);
        // Equal states share their memory.
        let steady = self.steady.iter().flat_map(|steady| steady.first.readings());
        let known = self.latest.readings().chain(self.direct.readings()).chain(steady);
        if let Some(equal) = known.map(|known| &known.state).find(|state| **state == reading.state)
        {
            reading.state = Arc::clone(equal);
        }
        match self.latest.0.insert(reading.node, Some(reading.clone())).flatten() {
            Some(previous) => self.note_changes(&previous, &reading, now, rules),
            None => self.still_since = now,
        }
        if self.follows_request() {
            self.direct.0.insert(reading.node, Some(reading));
        }
    }

    fn note_changes(
        &mut self,
        previous: &Reading,
        reading: &Reading,
        now: Nanos,
        rules: &PathRules,
    ) {
        let change = Change {
            after: previous.age,
            before: reading.age,
            follows_request: self.follows_request() && !self.has_unknown_outcome,
            is_caught_up: previous.later_object.is_some(),
        };
        let paths = previous.differing(reading, rules);
        for pattern in BTreeSet::from_iter(paths.iter().map(|path| rules.pattern(path))) {
            self.changes.add(pattern, reading.node, change);
            self.changed_at = reading.age;
            self.still_since = now;
        }
    }

    /// Confirms the steady state by the latest reads of all `nodes`. Another state replaces it, unless it is a baseline.
    pub(super) fn settle(&mut self, nodes: usize, rules: &PathRules) {
        let latest = &self.latest;
        let later = latest.readings().map(|reading| reading.later_object);
        let Some(later) = later.collect::<Option<Vec<usize>>>() else { return };
        if self.written_in.is_none() || !latest.is_complete(nodes) || !latest.is_agreed(rules) {
            return;
        }
        if !self.steady.as_mut().is_some_and(|steady| steady.confirm(latest, rules)) {
            if self.steady_baseline(rules).is_some() && !self.follows_request() {
                return;
            }
            self.steady = Some(SteadyState::new(latest.clone()));
            self.later_objects.clear();
        }
        self.later_objects.extend(later);
    }

    fn direct_baseline(&self, nodes: usize) -> Option<&Answers> {
        (!self.has_unknown_outcome && self.direct.is_complete(nodes)).then_some(&self.direct)
    }

    /// Returns the steady state with the read at which it had settled. If some work may yet be done, whether for a request
    /// of unknown outcome or because a fault has held it up, the state must have outlasted a fault.
    fn steady_baseline(&self, rules: &PathRules) -> Option<(&SteadyState, &Reading)> {
        let steady = self.steady.as_ref()?;
        let settled = steady.settled(rules, self.has_unknown_outcome)?;
        if rules.lateness().is_some() && self.begun_in != Some(settled.period) {
            return Some((steady, steady.settled(rules, true)?));
        }
        Some((steady, settled))
    }

    /// Returns the period and the time from which on a change of any field would count.
    pub(super) fn guarded_since(&self, nodes: usize, rules: &PathRules) -> Option<(u64, Nanos)> {
        let direct = self.direct_baseline(nodes).filter(|_| rules.lateness().is_none());
        if direct.is_some_and(|direct| direct.is_agreed(rules)) {
            return self.written_in.zip(self.rests_since);
        }
        self.steady_baseline(rules).map(|(_, settled)| (settled.period, settled.invoked))
    }

    /// Returns the read that completed a dispute, or that of the baseline if it showed the same already.
    pub(super) fn first_sign(&self, dispute: &Dispute, rules: &PathRules) -> u64 {
        let [first, second] = [0, 1].map(|side| {
            let reading = &dispute.readings[side];
            match self.direct.0.get(&reading.node) {
                Some(Some(before)) if before.agrees_at(&dispute.paths[side], reading, rules) => {
                    before.operation
                }
                _ => reading.operation,
            }
        });
        first.max(second)
    }

    /// Returns where the latest reads differ from a baseline, which the `nodes` have shown.
    pub(super) fn disputes_with_baseline(&self, nodes: usize, rules: &PathRules) -> Vec<Dispute> {
        // The age of a baseline counts as zero if a fault met the object before the baseline was taken.
        let age_of = |reading: &Reading, age| {
            if self.begun_in == Some(reading.period) { age } else { Duration::ZERO }
        };
        let mut disputes = Vec::new();
        if let Some((steady, settled)) =
            self.steady_baseline(rules).filter(|_| !self.follows_request())
        {
            disputes = self.disputes_with(&steady.first, age_of(settled, steady.age()), rules);
            disputes.retain(|dispute| !dispute.is_held_up_work(rules));
        }
        if let Some(direct) = self.direct_baseline(nodes)
            && let Some(oldest) = direct.oldest()
        {
            let found = self.disputes_with(direct, age_of(oldest, oldest.age), rules);
            disputes.extend(found.into_iter().filter(|dispute| rules.is_prompt(&dispute.paths[0])));
        }
        disputes
    }

    fn disputes_with(&self, baseline: &Answers, age: Duration, rules: &PathRules) -> Vec<Dispute> {
        let mut disputes = Vec::new();
        for reading in self.latest.readings() {
            // Compare a node with its own earlier reading, or else with the oldest one.
            let own = baseline.readings().find(|before| before.node == reading.node);
            let Some(before) = own.or(baseline.oldest()) else { continue };
            for path in before.differing(reading, rules) {
                // A path on which the nodes already disagreed has no baseline.
                if baseline.readings().all(|other| before.agrees_at(&path, other, rules)) {
                    let paths = [path.clone(), path];
                    disputes.push(self.dispute(
                        Comparison::WithBaseline(age),
                        [before, reading],
                        paths,
                    ));
                }
            }
        }
        disputes
    }

    /// Returns whether something that the server may still have had to do can explain a dispute.
    pub(super) fn is_doubtful(&self, dispute: &Dispute, rules: &PathRules) -> bool {
        // Work that an earlier fault has held up may also block that for new objects.
        let may_be_blocked = self.begun_in != Some(0)
            && rules.lateness_at(&dispute.paths[0]).is_some()
            && !dispute.lacks_data();
        dispute.is_with_baseline() && (self.has_unknown_outcome || may_be_blocked)
            || dispute.is_hasty(rules)
    }

    /// Returns where the latest reads contradict themselves or each other.
    pub(super) fn disputes_among_reads(&self, rules: &PathRules) -> Vec<Dispute> {
        let mut disputes = Vec::new();
        for reading in self.latest.readings() {
            for paths in rules.differing_views(&reading.state) {
                disputes.push(self.dispute(Comparison::BetweenViews, [reading, reading], paths));
            }
        }
        for (first, second) in self.latest.readings().zip(self.latest.readings().skip(1)) {
            for path in first.differing(second, rules) {
                disputes.push(self.dispute(
                    Comparison::BetweenNodes,
                    [first, second],
                    [path.clone(), path],
                ));
            }
        }
        disputes
    }

    fn dispute(
        &self,
        comparison: Comparison,
        readings: [&Reading; 2],
        paths: [String; 2],
    ) -> Dispute {
        Dispute {
            comparison,
            readings: readings.map(Reading::clone),
            paths,
            since: self.still_since,
        }
    }
}

pub(super) fn between(from: Nanos, to: Nanos) -> Duration {
    Duration::from_nanos(to.0.saturating_sub(from.0))
}
