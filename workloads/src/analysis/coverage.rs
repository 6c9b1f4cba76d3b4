//! Measures how thoroughly a run exercised the system.
//!
//! A history in which nothing succeeded, or no two operations on a key overlapped, is valid but
//! proves nothing. This module only collects the statistics. The verdict interprets them.

use crate::client::{OPTIONAL_FUNCTIONS, is_unsupported};
use history::{History, Operation, Outcome};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Statistics on how thoroughly the clients exercised the system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkloadCoverage {
    /// The outcomes of each function. Includes every function of the workload, and every function in the history.
    pub functions: BTreeMap<String, FunctionCounts>,
    /// Functions that were invoked but never succeeded, excluding unsupported ones.
    pub never_ok: Vec<String>,
    /// Optional functions that the system does not support: at least one operation was refused as unsupported, and
    /// none succeeded.
    pub unsupported: Vec<String>,
    /// Functions of the workload that were never invoked.
    pub never_issued: Vec<String>,
    /// How many operations overlapped on a key.
    pub concurrency: Concurrency,
    /// The outcomes of compare-and-sets, or `None` if none swapped or mismatched.
    pub cas: Option<CasCounts>,
}

/// The number of operations of one function, by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionCounts {
    /// Operations that happened.
    pub ok: u64,
    /// Operations that certainly did not happen.
    pub fail: u64,
    /// Operations that may or may not have happened.
    pub info: u64,
}

/// The number of concurrent operations on a key. It is sampled at each invocation and includes the
/// new operation. An operation with an unknown outcome counts as open until its client gives up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Concurrency {
    /// The mean over all operations. 1 means that operations never overlapped.
    pub mean: f64,
    /// The maximum over all times and keys.
    pub max: u64,
}

/// Counts of the compare-and-sets that swapped or mismatched.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct CasCounts {
    /// Compare-and-sets that found the expected value.
    pub swapped: u64,
    /// Compare-and-sets that found another value.
    pub mismatched: u64,
    /// The fraction of compare-and-sets that swapped, from 0 to 1.
    pub success_rate: f64,
}

/// Computes the coverage of `history`. `functions` are the functions that the workload may invoke.
#[must_use]
pub fn workload_coverage(history: &History, functions: &[&str]) -> WorkloadCoverage {
    let counts = count_functions(&history.operations, functions);
    let unsupported = unsupported(&history.operations, &counts);
    let named = |keep: fn(&FunctionCounts) -> bool| -> Vec<String> {
        counts.iter().filter(|(_, counts_of)| keep(counts_of)).map(|(f, _)| f.clone()).collect()
    };
    WorkloadCoverage {
        never_ok: named(|counts_of| counts_of.ok == 0 && counts_of.fail + counts_of.info > 0)
            .into_iter()
            .filter(|f| !unsupported.contains(f))
            .collect(),
        never_issued: named(|counts_of| *counts_of == FunctionCounts::default()),
        concurrency: concurrency(&history.operations),
        cas: cas(&history.operations),
        functions: counts,
        unsupported,
    }
}

/// Returns the optional functions that never succeeded and were refused as unsupported at least once.
fn unsupported(operations: &[Operation], counts: &BTreeMap<String, FunctionCounts>) -> Vec<String> {
    let refused = |f: &str| {
        operations.iter().filter(|operation| operation.f.as_str() == f).any(|operation| {
            matches!(&operation.outcome, Outcome::Fail { error: Some(error), .. } if is_unsupported(error))
        })
    };
    let never_ok =
        |f: &&str| counts.get(*f).is_some_and(|counts_of| counts_of.ok == 0 && counts_of.fail > 0);
    let lacked = OPTIONAL_FUNCTIONS.into_iter().filter(never_ok).filter(|f| refused(f));
    lacked.map(str::to_owned).collect()
}

fn count_functions(
    operations: &[Operation],
    functions: &[&str],
) -> BTreeMap<String, FunctionCounts> {
    let mut counts: BTreeMap<&str, FunctionCounts> =
        functions.iter().map(|f| (*f, FunctionCounts::default())).collect();
    for operation in operations {
        let counts_of = counts.entry(operation.f.as_str()).or_default();
        match operation.outcome {
            Outcome::Ok { .. } => counts_of.ok += 1,
            Outcome::Fail { .. } => counts_of.fail += 1,
            Outcome::Info { .. } => counts_of.info += 1,
        }
    }
    counts.into_iter().map(|(f, counts_of)| (f.to_owned(), counts_of)).collect()
}

fn cas(operations: &[Operation]) -> Option<CasCounts> {
    let mut swapped = 0_u64;
    let mut mismatched = 0_u64;
    for operation in operations.iter().filter(|operation| operation.f == "cas") {
        match &operation.outcome {
            Outcome::Ok { .. } => swapped += 1,
            Outcome::Fail { error: Some(error), .. } if error == crate::MISMATCH => mismatched += 1,
            _ => {}
        }
    }
    let decided = swapped + mismatched;
    (decided > 0).then(|| CasCounts { swapped, mismatched, success_rate: share(swapped, decided) })
}

/// Counts, at the start of each operation, the open operations on the same key. An operation that ends at exactly that
/// time is still open.
fn concurrency(operations: &[Operation]) -> Concurrency {
    let mut by_key: BTreeMap<Option<&str>, Vec<(u64, u64)>> = BTreeMap::new();
    for operation in operations {
        let (start, end) = span(operation);
        by_key.entry(operation.key.as_deref()).or_default().push((start, end));
    }
    let mut sum = 0_u64;
    let mut max = 0_u64;
    let mut count = 0_u64;
    for spans in by_key.values_mut() {
        spans.sort_unstable();
        // The end times of the operations that are still open.
        let mut open: Vec<u64> = Vec::new();
        for &(start, end) in spans.iter() {
            open.retain(|&end| end >= start);
            open.push(end);
            let now = open.len() as u64;
            sum += now;
            max = max.max(now);
            count += 1;
        }
    }
    Concurrency { mean: share(sum, count), max }
}

/// Returns the invocation and completion times of an operation in nanoseconds. If the outcome is
/// unknown, the end is the time at which the client gave up.
fn span(operation: &Operation) -> (u64, u64) {
    let start = operation.invoked.0;
    let end = match &operation.outcome {
        Outcome::Ok { time, .. } | Outcome::Fail { time, .. } => Some(time.0),
        Outcome::Info { time, .. } => time.map(|time| time.0),
    };
    (start, end.unwrap_or(start).max(start))
}

/// Returns `part / whole`, rounded to four decimals. Returns 0 if `whole` is 0.
fn share(part: u64, whole: u64) -> f64 {
    const FOUR_DECIMALS: f64 = 1e4;
    if whole == 0 {
        return 0.0;
    }
    let exact = part as f64 / whole as f64;
    (exact * FOUR_DECIMALS).round() / FOUR_DECIMALS
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Nanos, Process};
    use serde_json::Value;

    fn operation(f: &str, key: &str, from: u64, to: u64, outcome: &str) -> Operation {
        let time = Nanos(to);
        Operation {
            index: 0,
            process: Process::Client(0),
            f: f.into(),
            key: Some(key.into()),
            input: Value::Null,
            node: None,
            invoked: Nanos(from),
            start: from,
            end: Some(to),
            outcome: match outcome {
                "ok" => Outcome::Ok { index: 1, time, value: Value::Null },
                "info" => Outcome::Info { index: None, time: None, error: None },
                error => Outcome::Fail { index: 1, time, error: Some(error.into()) },
            },
            unusual: None,
        }
    }

    #[test]
    fn functions_that_never_succeed_are_named() {
        let operations = [
            operation("read", "a", 0, 1, "ok"),
            operation("write", "a", 2, 3, "overloaded"),
            operation("write", "a", 4, 5, "info"),
        ];
        let counts = count_functions(&operations, &["read", "write", "delete"]);
        assert_eq!(counts["write"], FunctionCounts { ok: 0, fail: 1, info: 1 });
        assert_eq!(counts["read"], FunctionCounts { ok: 1, fail: 0, info: 0 });
        assert_eq!(counts["delete"], FunctionCounts::default());
    }

    #[test]
    fn what_is_refused_as_unsupported_is_not_there() {
        let lacked =
            |operations: &[Operation]| unsupported(operations, &count_functions(operations, &[]));
        let refused = operation("cas", "a", 0, 1, "unsupported");
        assert_eq!(lacked(&[refused.clone(), operation("cas", "a", 2, 3, "info")]), ["cas"]);
        assert_eq!(lacked(&[refused, operation("cas", "a", 2, 3, "ok")]), [""; 0]);
        assert_eq!(lacked(&[operation("delete", "a", 0, 1, "not-supported")]), ["delete"]);
        assert_eq!(lacked(&[operation("delete", "a", 0, 1, "overloaded")]), [""; 0]);
        assert_eq!(
            lacked(&[operation("write", "a", 0, 1, "unsupported")]),
            [""; 0],
            "it is needed"
        );
    }

    #[test]
    fn concurrency_is_counted_by_key() {
        let operations = [
            operation("read", "a", 0, 10, "ok"),
            operation("read", "a", 10, 20, "ok"),
            operation("read", "b", 11, 20, "ok"),
            operation("read", "a", 15, 30, "ok"),
        ];
        assert_eq!(
            concurrency(&operations),
            Concurrency { mean: 1.5, max: 2 },
            "the read of `b` does not overlap with those of `a`, because its key differs"
        );
        assert_eq!(concurrency(&[]), Concurrency::default());
    }

    #[test]
    fn a_cas_counts_when_a_node_decided_it() {
        let operations = [
            operation("cas", "a", 0, 1, "ok"),
            operation("cas", "a", 2, 3, "mismatch"),
            operation("cas", "a", 4, 5, "mismatch"),
            operation("cas", "a", 6, 7, "overloaded"),
            operation("cas", "a", 8, 9, "info"),
            operation("write", "a", 8, 9, "mismatch"),
        ];
        // A cas that was refused or has an unknown outcome does not count, and neither does a write.
        let expected = CasCounts { swapped: 1, mismatched: 2, success_rate: 0.3333 };
        assert_eq!(cas(&operations), Some(expected));
        assert_eq!(cas(&operations[5..]), None, "a write is no cas, whatever its error");
    }
}
