//! Keeps the steps of an episode, and chooses those that lead to a violation.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::oracle::Broken;
use crate::kv::{Operation, Test, Transaction};
use crate::simulator::{Step, Time};

/// How many of the last faults, and of the last commits of other transactions, a story keeps.
const FAULTS_MAX: usize = 8;
const COMMITS_MAX: usize = 4;

/// What a step is about.
pub(super) enum Topic {
    /// A fault, its end, or a change of the shards.
    Fault,
    /// A seeded bug has changed what a node does.
    Bug,
    /// An attempt at the transaction with this number, or its answer.
    Attempt(u64),
    /// The transaction with this number has committed, and has written these keys.
    Commit(u64, BTreeSet<Bytes>),
}

#[derive(Default)]
pub(super) struct Story {
    steps: Vec<(Time, Topic, String)>,
}

impl Story {
    pub(super) fn note(&mut self, time: Time, topic: Topic, text: String) {
        self.steps.push((time, topic, text));
    }

    /// Returns the steps of the wrong transaction, the last commits on its wrong keys, the last
    /// faults, and the last effect of a seeded bug.
    pub(super) fn leading_to(self, broken: &Broken) -> Vec<Step> {
        let (mut faults, mut commits, mut bugs) = (0, 0, 0);
        let mut kept = Vec::new();
        // The steps are visited backwards, so the counters keep the last ones of each topic.
        for (time, topic, text) in self.steps.into_iter().rev() {
            let is_kept = match topic {
                Topic::Attempt(number) => broken.transaction == Some(number),
                Topic::Commit(number, _) if broken.transaction == Some(number) => true,
                Topic::Commit(_, keys) if keys.is_disjoint(&broken.keys) => false,
                Topic::Commit(..) => {
                    commits += 1;
                    commits <= COMMITS_MAX
                }
                Topic::Fault => {
                    faults += 1;
                    faults <= FAULTS_MAX
                }
                Topic::Bug => {
                    bugs += 1;
                    bugs == 1
                }
            };
            if is_kept {
                kept.push((time, text));
            }
        }

        kept.reverse();
        kept
    }
}

/// Describes a transaction, such as `if a exists: read b; else: delete c`.
pub(super) fn describe(transaction: &Transaction) -> String {
    let then = operations(&transaction.then);
    if transaction.conditions.is_empty() {
        return then;
    }

    let mut conditions = Vec::new();
    for condition in &transaction.conditions {
        let test = match condition.test {
            Test::Exists(true) => "exists",
            Test::Exists(false) => "is absent",
            _ => "passes a test",
        };
        conditions.push(format!("{} {test}", text(&condition.key)));
    }
    format!("if {}: {then}; else: {}", conditions.join(" and "), operations(&transaction.otherwise))
}

pub(super) fn operations(operations: &[Operation]) -> String {
    operations.iter().map(operation).collect::<Vec<_>>().join(", ")
}

fn operation(operation: &Operation) -> String {
    match operation {
        Operation::Read(key) => format!("read {}", text(key)),
        Operation::Write { key, value, .. } => format!("write {} = {}", text(key), list(value)),
        Operation::Append { key, value } => format!("append {} to {}", list(value), text(key)),
        Operation::Delete(key) => format!("delete {}", text(key)),
        Operation::Range(read) => {
            let keys = if read.limit == 0 {
                "the keys".to_owned()
            } else {
                format!("at most {} of the keys", read.limit)
            };
            let start = if read.range.start.is_empty() {
                String::new()
            } else {
                format!(" from {}", text(&read.range.start))
            };
            let end = if read.range.end.is_empty() {
                String::new()
            } else {
                format!(" before {}", text(&read.range.end))
            };
            format!("read {keys}{start}{end}")
        }
    }
}

pub(super) fn text(key: &Bytes) -> String {
    String::from_utf8_lossy(key).into_owned()
}

/// Returns a value as a list. Each write adds the number of its transaction, and a comma.
pub(super) fn list(value: &Bytes) -> String {
    format!("[{}]", text(value).trim_end_matches(',').replace(',', " "))
}
