//! The state that an object must keep: its *baseline*. There are two ways to know it.
//!
//! The *direct* baseline is what the nodes showed in the calm period of the last accepted request. Some node is up to date
//! then, so a value that all nodes show is the true one. That does not hold for a server that shows changes late, or after
//! a request of unknown outcome.
//!
//! A *steady* baseline can be taken in any calm period. All nodes must show it after they have shown a later object, and
//! again some time afterwards. The later a server has shown changes, the older this baseline must be. A fault may also hold
//! up such a server's work for any time. So a late field is certain only if it has settled before any fault met its object.

use super::object::Reading;
use super::paths::PathRules;
use history::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// For how long all nodes must have shown a steady baseline.
const HOLD: Duration = Duration::from_millis(500);
/// The least age of a steady baseline.
const LEAST_AGE: Duration = Duration::from_secs(1);

/// Returns the age from which a state has settled, if an earlier state was seen to last for `lateness`. Objects are read at
/// doubling intervals, so that state may have lasted twice as long.
pub(super) fn settling_time(lateness: Duration) -> Duration {
    lateness * 2 + LEAST_AGE
}

/// The latest answer of each node. `None` stands for a node that sent the reader elsewhere.
#[derive(Clone, Debug, Default)]
pub(super) struct Answers(pub(super) BTreeMap<NodeId, Option<Reading>>);

impl Answers {
    pub(super) fn readings(&self) -> impl Iterator<Item = &Reading> {
        self.0.values().flatten()
    }

    /// Returns whether all nodes have answered, of which there are so many.
    pub(super) fn is_complete(&self, nodes: usize) -> bool {
        self.0.len() == nodes && self.readings().next().is_some()
    }

    /// Returns whether all nodes show the same, so that a change of any field would count.
    pub(super) fn is_agreed(&self, rules: &PathRules) -> bool {
        let mut pairs = self.readings().zip(self.readings().skip(1));
        pairs.all(|(first, second)| first.agrees_at("", second, rules))
    }

    pub(super) fn oldest(&self) -> Option<&Reading> {
        self.readings().min_by_key(|reading| reading.age)
    }
}

/// A state that all nodes have shown.
#[derive(Debug)]
pub(super) struct SteadyState {
    pub(super) first: Answers,
    /// For each time that all nodes showed it again, the earliest of their reads.
    again: Vec<Reading>,
}

impl SteadyState {
    pub(super) fn new(first: Answers) -> Self {
        Self { first, again: Vec::new() }
    }

    /// Adds agreed `answers` if they show this state, and returns whether they do.
    pub(super) fn confirm(&mut self, answers: &Answers, rules: &PathRules) -> bool {
        let Some((first, again)) = self.first.oldest().zip(answers.oldest()) else { return false };
        let is_same = first.agrees_at("", again, rules);
        if is_same && self.again.last().is_none_or(|last| last.operation != again.operation) {
            self.again.push(again.clone());
        }
        is_same
    }

    /// Returns the read from which on this state is a baseline.
    pub(super) fn settled(&self, rules: &PathRules, must_outlast_fault: bool) -> Option<&Reading> {
        let first = self.first.readings().max_by_key(|reading| reading.age)?;
        let age = settling_time(rules.lateness().unwrap_or_default()).max(first.age + HOLD);
        let mut old_enough = self.again.iter().filter(|again| again.age >= age);
        old_enough.find(|again| !must_outlast_fault || again.period > first.period)
    }

    /// Returns the age at which all nodes last showed this state.
    pub(super) fn age(&self) -> Duration {
        self.again.last().map_or(Duration::ZERO, |again| again.age)
    }
}
