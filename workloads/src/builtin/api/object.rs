//! What the reads of one resting object prove.
//!
//! Only reads in a *calm period* count, in which no fault is active. A replica may lag even then, so a difference is at
//! first only a *dispute*. A run marks its reads as final once the object has looked the same for the recovery limit. A
//! dispute is proved if final reads still show it.
//!
//! The *baseline* is what the nodes showed in the period of the last accepted request. Some node is up to date then, so
//! a value that all nodes show is the true one. After a fault, all nodes may be behind. A request of unknown outcome may
//! take effect at any time, so its object has no baseline.

use super::paths::PathRules;
use history::{Nanos, NodeId};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// After a fault, a field that changes fewer times than this may only be catching up.
const CHANGES_AFTER_FAULT: u32 = 3;

/// The answer to a read.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub(super) operation: u64,
    pub(super) node: NodeId,
    pub(super) invoked: Nanos,
    pub(super) is_final: bool,
    pub(super) state: Arc<Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    WithBaseline,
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
    pub(super) fn is_proved(&self) -> bool {
        let is_final = |reading: &Reading| reading.is_final && reading.invoked > self.since;
        let [first, second] = &self.readings;
        is_final(second) && (is_final(first) || self.comparison == Comparison::WithBaseline)
    }
}

#[derive(Debug, Default)]
pub(super) struct ObjectRecord {
    pub(super) name: String,
    pub(super) kind: String,
    /// The time of the first request.
    pub(super) begun: Nanos,
    /// The requests that were or may have been accepted.
    pub(super) requests: Vec<u64>,
    pub(super) has_unknown_outcome: bool,
    /// The period in which the last accepted request began.
    pub(super) written_in: Option<u64>,
    /// `None` while a request is open.
    pub(super) rests_since: Option<Nanos>,
    /// The period of `latest` and `changes`.
    pub(super) read_in: u64,
    pub(super) latest: BTreeMap<NodeId, Reading>,
    /// When a node last showed something new.
    pub(super) still_since: Nanos,
    /// How often each pattern of paths has changed at each node.
    changes: BTreeMap<String, BTreeMap<NodeId, u32>>,
    /// `None` for a node that sent the reader elsewhere.
    baseline: BTreeMap<NodeId, Option<Reading>>,
}

impl ObjectRecord {
    pub(super) fn new(name: &str, kind: &str, begun: Nanos) -> Self {
        Self { name: name.to_owned(), kind: kind.to_owned(), begun, ..Self::default() }
    }

    pub(super) fn begin_request(&mut self) {
        self.rests_since = None;
        self.latest.clear();
        self.changes.clear();
        self.baseline.clear();
    }

    pub(super) fn add_redirect(&mut self, node: NodeId, period: u64) {
        if self.written_in == Some(period) {
            self.baseline.entry(node).or_default();
        }
    }

    /// Adds a read that lay wholly in a calm `period`, and ended at `now`.
    pub(super) fn add(&mut self, mut reading: Reading, period: u64, now: Nanos, rules: &PathRules) {
        if self.read_in != period {
            self.read_in = period;
            self.latest.clear();
            self.changes.clear();
        }
        // Equal states share their memory.
        let mut known = self.latest.values().chain(self.baseline.values().flatten());
        if let Some(equal) = known.find(|known| known.state == reading.state) {
            reading.state = Arc::clone(&equal.state);
        }
        let previous = self.latest.insert(reading.node, reading.clone());
        let changed = previous.map(|previous| rules.differing(&previous.state, &reading.state));
        if changed.as_ref().is_none_or(|paths| !paths.is_empty()) {
            self.still_since = now;
        }
        let patterns = changed.iter().flatten().map(|path| rules.pattern(path));
        for pattern in BTreeSet::from_iter(patterns) {
            *self.changes.entry(pattern).or_default().entry(reading.node).or_default() += 1;
        }
        if self.written_in == Some(period) {
            self.baseline.insert(reading.node, Some(reading));
        }
    }

    /// Returns whether the baseline covers all nodes, of which there are so many.
    pub(super) fn has_baseline(&self, nodes: usize) -> bool {
        !self.has_unknown_outcome
            && self.baseline.len() == nodes
            && self.baseline.values().any(Option::is_some)
    }

    /// Returns whether all nodes showed the same in the baseline, so that a change of any field would count.
    pub(super) fn is_baseline_agreed(&self, rules: &PathRules) -> bool {
        let baseline = Vec::from_iter(self.baseline.values().flatten());
        baseline.windows(2).all(|pair| agree_at("", pair[0], pair[1], rules))
    }

    /// Returns the patterns that have changed on all nodes, and so also on the one that was up to date.
    pub(super) fn self_changing(&self, nodes: usize) -> Vec<String> {
        if !self.has_baseline(nodes) {
            return Vec::new();
        }
        let answering = self.baseline.values().flatten().count();
        let least = if self.written_in == Some(self.read_in) { 1 } else { CHANGES_AFTER_FAULT };
        let changed = self.changes.iter().filter(|(_, counts)| {
            counts.values().filter(|count| **count >= least).count() >= answering
        });
        changed.map(|(pattern, _)| pattern.clone()).collect()
    }

    /// Returns the read that completed a dispute, or that of the baseline if it showed the same already.
    pub(super) fn first_sign(&self, dispute: &Dispute, rules: &PathRules) -> u64 {
        let [first, second] = [0, 1].map(|side| {
            let reading = &dispute.readings[side];
            match self.baseline.get(&reading.node) {
                Some(Some(before)) if agree_at(&dispute.paths[side], before, reading, rules) => {
                    before.operation
                }
                _ => reading.operation,
            }
        });
        first.max(second)
    }

    /// Returns what the latest reads disagree about, with the clearest disputes first.
    pub(super) fn disputes(&self, rules: &PathRules, uses_baseline: bool) -> Vec<Dispute> {
        let mut disputes = Vec::new();
        let mut add = |comparison, readings: [&Reading; 2], paths| {
            let readings = readings.map(Reading::clone);
            disputes.push(Dispute { comparison, readings, paths, since: self.still_since });
        };
        let baseline = Vec::from_iter(self.baseline.values().flatten());
        for reading in self.latest.values() {
            let own = baseline.iter().find(|before| before.node == reading.node);
            if uses_baseline && let Some(&before) = own.or(baseline.first()) {
                for path in rules.differing(&before.state, &reading.state) {
                    if baseline.iter().all(|other| agree_at(&path, before, other, rules)) {
                        add(Comparison::WithBaseline, [before, reading], [path.clone(), path]);
                    }
                }
            }
            for paths in rules.differing_views(&reading.state) {
                add(Comparison::BetweenViews, [reading, reading], paths);
            }
        }
        for (first, second) in self.latest.values().zip(self.latest.values().skip(1)) {
            for path in rules.differing(&first.state, &second.state) {
                add(Comparison::BetweenNodes, [first, second], [path.clone(), path]);
            }
        }
        disputes
    }
}

fn agree_at(path: &str, first: &Reading, second: &Reading, rules: &PathRules) -> bool {
    let mut paths = BTreeSet::new();
    rules.collect(path, first.state.pointer(path), second.state.pointer(path), &mut paths);
    paths.is_empty()
}
