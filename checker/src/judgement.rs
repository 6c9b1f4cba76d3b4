//! The result of a check. It holds only text and indexes, so it is not generic over the spec.

use crate::Halt;
use std::collections::{BTreeMap, BTreeSet};

/// Whether a history is linearizable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// Some order of the operations is legal.
    #[default]
    Valid,
    /// Proven: no order of the operations is legal.
    Invalid,
    /// A limit was reached before the history was decided.
    Unknown,
}

/// The result of a check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckResult {
    /// The verdict on the whole history: invalid if any key is invalid, else unknown if any key is
    /// unknown.
    pub ruling: Verdict,
    /// How many keys each algorithm decided.
    pub algorithms: BTreeMap<&'static str, usize>,
    /// How many keys the history has. 1 if it was not split by key.
    pub partitions: usize,
    /// How many keys are valid.
    pub valid: usize,
    /// The keys that could not be decided.
    pub unknown: Vec<UnknownKey>,
    /// The counterexamples, at least one for each invalid key.
    pub violations: Vec<Violation>,
    /// A legal order for each valid key, if certificates were requested.
    pub orders: Vec<Order>,
    /// A summary in one line.
    pub message: String,
}

/// A certificate: a legal order of the operations on one key that respects real time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The key, or `None` if the history was not split by key.
    pub key: Option<String>,
    /// The invocation indexes in linearization order. Includes every answered operation, and the
    /// operations of unknown outcome that took effect.
    pub operations: Vec<u64>,
}

/// A key that could not be decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownKey {
    /// The key, or `None` if the history was not split by key.
    pub key: Option<String>,
    /// Why the check of the key ended early.
    pub reason: String,
    /// The limit that ended the search, or `None` if the check ended for another reason.
    pub halt: Option<Halt>,
    /// Why the faster algorithms could not decide the key, if known.
    pub declined: Option<&'static str>,
    /// How many configurations the search had explored.
    pub explored: u64,
    /// How far the search got, such as `12 of 40 answered operations were put in order`.
    pub reached: String,
}

impl UnknownKey {
    /// Describes a key that is undecided because of a bug in the checker or the spec.
    pub(crate) fn after_bug(key: Option<String>, reason: String) -> Self {
        let reached = "progress is unknown".to_owned();
        Self { key, reason, halt: None, declined: None, explored: 0, reached }
    }
}

/// A proof that no order of the operations on one key is legal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violation {
    /// The key, or `None` if the history was not split by key.
    pub key: Option<String>,
    /// The operations of the counterexample, as ascending indexes of their invocations. They are
    /// illegal on their own.
    pub operations: Vec<u64>,
    /// A summary of the earlier operations that are left out, or `None` if the counterexample
    /// starts in the initial state.
    pub earlier: Option<Earlier>,
    /// The algorithm that found the violation, or the caller's name for a rule that it checks itself.
    pub by: &'static str,
    /// Whether the counterexample is minimal: removing any operation would invalidate the proof. If
    /// false, the counterexample is still a proof, but a smaller one may exist.
    pub exact: bool,
    /// Whether the second search, which confirms a counterexample, reached its step limit first.
    pub is_unconfirmed: bool,
    /// A longest legal order of some of the `operations`.
    pub steps: Vec<Step>,
    /// The operations that could follow `steps` in real time, each with the reason why the spec
    /// forbids it.
    pub blocked: Vec<Blocked>,
    /// Other legal orders of the same length as `steps`. Each of them contains different operations
    /// or ends in a different state. At most a few are listed.
    pub others: Vec<Configuration>,
    /// The explanation as sentences.
    pub sentences: Vec<String>,
}

impl Violation {
    /// Returns the key by which violations are sorted. The smallest confirmed one comes first.
    pub(crate) fn rank(&self) -> (bool, usize, &[u64]) {
        (self.is_unconfirmed, self.operations.len(), &self.operations)
    }
}

/// A summary of the operations that came before a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Earlier {
    /// How many operations were left out.
    pub operations: u64,
    /// The state that the operations led to, such as `25000`.
    pub state: String,
}

/// A legal order of some operations of a counterexample, with the state at its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configuration {
    /// The order, as indexes of the invocations.
    pub order: Vec<u64>,
    /// The state after the order.
    pub state: String,
    /// The operations that could come next in real time, each with the reason why the spec forbids
    /// it.
    pub blocked: Vec<Blocked>,
}

/// One operation in a legal order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The index of its invocation.
    pub operation: u64,
    /// The operation, such as `write 3`.
    pub text: String,
    /// The state before the operation.
    pub before: String,
    /// The state after the operation.
    pub after: String,
}

/// An operation that cannot follow a legal order, with the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocked {
    /// The index of its invocation.
    pub operation: u64,
    /// The operation, such as `read → 3`.
    pub text: String,
    /// Why the operation cannot come next, such as `needs 3, finds 7`.
    pub why: String,
}

impl CheckResult {
    /// Adds violations that the caller found, and updates the verdict and the message. A key may
    /// have several violations.
    pub fn include(&mut self, violations: Vec<Violation>) {
        self.violations.extend(violations);
        let wrong: BTreeSet<Option<String>> =
            self.violations.iter().map(|found| found.key.clone()).collect();
        self.orders.retain(|order| !wrong.contains(&order.key));
        let unknown =
            self.unknown.iter().filter(|undecided| !wrong.contains(&undecided.key)).count();
        self.valid = self.partitions.saturating_sub(wrong.len() + unknown);
        self.conclude();
    }

    /// Sorts the results, and derives the verdict and the message from them.
    pub(crate) fn conclude(&mut self) {
        self.unknown.sort_by(|a, b| a.key.cmp(&b.key));
        self.orders.sort_by(|a, b| a.key.cmp(&b.key));
        self.violations.sort_by(|a, b| a.rank().cmp(&b.rank()));
        if !self.violations.is_empty() {
            self.ruling = Verdict::Invalid;
        } else if !self.unknown.is_empty() {
            self.ruling = Verdict::Unknown;
        }
        self.message = message(self);
    }
}

/// Summarises a result in one line, which names the invalid and the undecided keys.
fn message(judgement: &CheckResult) -> String {
    let mut violated: Vec<_> =
        judgement.violations.iter().map(|found| found.key.as_deref()).collect();
    let mut seen = BTreeSet::new();
    // Name each key once, even if it has several violations.
    violated.retain(|key| seen.insert(*key));
    let undecided: Vec<_> = judgement.unknown.iter().map(|found| found.key.as_deref()).collect();

    let rest = match judgement.valid {
        0 => String::new(),
        1 => " (the other key is legal)".to_owned(),
        valid => format!(" (the other {valid} keys are legal)"),
    };
    let reason = judgement.unknown.first().map_or("", |unknown| unknown.reason.as_str());

    match judgement.ruling {
        Verdict::Invalid if undecided.is_empty() => {
            format!("no order of the operations{} is legal{rest}", format_keys(&violated))
        }
        Verdict::Invalid => format!(
            "no order of the operations{} is legal{rest}; undecided{}: {reason}",
            format_keys(&violated),
            format_keys(&undecided)
        ),
        Verdict::Unknown => format!("undecided{}: {reason}{rest}", format_keys(&undecided)),
        Verdict::Valid => match judgement.partitions {
            0 => "there was nothing to check".to_owned(),
            1 => "some order of the operations is legal".to_owned(),
            partitions => format!("{} of {partitions} keys are legal", judgement.valid),
        },
    }
}

/// Formats the names of the keys for the message. Empty if the history was not split by key.
fn format_keys(keys: &[Option<&str>]) -> String {
    match keys {
        [] | [None, ..] => String::new(),
        [Some(key)] => format!(" on key {key}"),
        [Some(first), Some(second)] => format!(" on keys {first} and {second}"),
        [Some(first), ..] => format!(" on {} keys ({first} and others)", keys.len()),
    }
}
