//! Says whether a busy machine can explain a delay in which the nodes did answer.
//!
//! Load makes answers late. It does not make a node that has the time to answer refuse the same data again and again.

use std::collections::BTreeMap;

/// Fewer refusals are taken for chance.
const LEAST_REFUSALS: u64 = 20;
/// At most one failure in this many may be something else, such as a timeout.
const FAILURES_PER_STRAY: u64 = 10;
/// Parts of errors that name no answer of a node, or a node's own wait for another, in lower case.
const NO_ANSWER: [&str; 13] = [
    "timeout",
    "timed",
    "deadline",
    "conn",
    "transport",
    "socket",
    "pipe",
    "closed",
    "reset",
    "eof",
    "unreachable",
    "not-sent",
    "client-",
];
/// The error of our own clients for an answer that ended early.
const CUT: &str = "cut";
/// The beginnings of words by which a node refuses a request because of its data.
const OF_DATA: [&str; 8] = [
    "conflict",
    "lock",
    "deadlock",
    "abort",
    "serializ",
    "precondition",
    "status-409",
    "status-423",
];
/// Parts of errors by which a node says that it has other work to finish first, even if they also name its data.
const OF_READINESS: [&str; 10] = [
    "leader",
    "quorum",
    "redirect",
    "backup",
    "loading",
    "starting",
    "busy",
    "reject",
    "status-429",
    "status-503",
];

/// Why the nodes refused nearly all attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusals {
    /// The data forbade the requests, as a lock does.
    OfData,
    /// Some nodes were not ready, or gave a reason that is not understood. Load can prolong a start or an election without any bound.
    OfReadiness,
}

impl Refusals {
    /// Takes the number of each error. Returns `None` unless nearly all are refusals.
    pub fn of(errors: &BTreeMap<String, u64>) -> Option<Self> {
        let mut of_data = 0;
        let mut of_readiness = 0;
        for (error, count) in errors {
            match Self::of_error(error) {
                Some(Self::OfData) => of_data += count,
                Some(Self::OfReadiness) => of_readiness += count,
                None => {}
            }
        }

        let all: u64 = errors.values().sum();
        let are_nearly_all =
            |count: u64| count >= LEAST_REFUSALS && (all - count) * FAILURES_PER_STRAY <= all;
        if are_nearly_all(of_data) {
            Some(Self::OfData)
        } else {
            are_nearly_all(of_data + of_readiness).then_some(Self::OfReadiness)
        }
    }

    /// Returns `None` unless the error is a refusal.
    pub(super) fn of_error(error: &str) -> Option<Self> {
        let error = error.to_lowercase();
        let has_any = |parts: &[&str]| parts.iter().any(|part| error.contains(part));
        if error == CUT || has_any(&NO_ANSWER) {
            return None;
        }

        let names_data = OF_DATA.iter().any(|word| has_word(&error, word));
        Some(if names_data && !has_any(&OF_READINESS) { Self::OfData } else { Self::OfReadiness })
    }
}

/// Returns whether a word of `error` begins with `start`. A `clock` is no lock.
fn has_word(error: &str, start: &str) -> bool {
    error.match_indices(start).any(|(place, _)| !error[..place].ends_with(char::is_alphabetic))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_about_the_data_rule_out_a_busy_machine() {
        for (error, expected) in [
            ("key-locked", Some(Refusals::OfData)),
            ("deadlock", Some(Refusals::OfData)),
            // "clock" and "blocked" only contain the letters of "lock".
            ("clock-skew", Some(Refusals::OfReadiness)),
            ("blocked", Some(Refusals::OfReadiness)),
            // An error that is not understood is still an answer of the node.
            ("status-500", Some(Refusals::OfReadiness)),
            ("CLUSTERDOWN", Some(Refusals::OfReadiness)),
            ("timeout", None),
            ("Broken pipe", None),
            ("client-silent", None),
            ("rejected_execution", Some(Refusals::OfReadiness)),
        ] {
            assert_eq!(
                Refusals::of(&[(error.to_owned(), LEAST_REFUSALS)].into()),
                expected,
                "{error}"
            );
        }
    }
}
