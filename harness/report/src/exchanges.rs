//! What a built-in client sent and received for the operations of a proof. The verdict never depends on it.

use super::drawing::describe;
use history::{History, Nanos, Operation, Outcome};
pub(super) use verdict::Exchange;
use verdict::{Check, Verdict, VerdictDocument};

pub(super) const TITLE: &str = "What the client sent (>) and received (<)";
/// How many characters of a line are shown.
pub(super) const LINE_LIMIT: usize = 400;
/// For how many operations the exchanges are stored.
const MAX_OPERATIONS: usize = 12;
const REPEAT_HINT: &str = "a request of this proof was sent again, and may have been executed twice; `-- detects_repeats=false` runs without repeats";

/// Stores the exchanges that explain a verdict in its document. `find` returns what was sent and received for the
/// operation that was invoked at a given time.
pub fn attach(
    document: &mut VerdictDocument,
    history: &History,
    find: impl Fn(Nanos) -> Option<String>,
) {
    let verdict = document.verdict;
    if verdict == Verdict::Valid {
        return;
    }

    let deciding = document.checks.iter_mut().filter(|check| check.verdict() == verdict);
    // Prefer a check with a counterexample: its key is `false`, which is the minimum.
    let Some(check) = deciding.min_by_key(|check| check.violations.is_empty()) else { return };

    let exchanges = operations(check, history).into_iter().filter_map(|operation| {
        let lines = find(operation.invoked)?.lines().map(str::to_owned).collect();
        let node = operation.node.map(|node| format!(" → {node}")).unwrap_or_default();
        let why =
            complaint(operation).map(|why| format!(" (not understood: {why})")).unwrap_or_default();
        let operation =
            format!("{}{node}: {}{why}", operation.process, describe(history, operation));
        Some(Exchange { operation, lines })
    });
    let exchanges = Vec::from_iter(exchanges.take(MAX_OPERATIONS));

    if exchanges.iter().any(Exchange::has_repeat) {
        check.hints.insert(0, REPEAT_HINT.to_owned());
    }
    check.details.exchanges = exchanges;
}

/// Returns the operations of the proof, starting with the wrong answer and the operation that it contradicts. Without
/// a proof, returns the last operation whose answer the client did not understand.
fn operations<'a>(check: &Check, history: &'a History) -> Vec<&'a Operation> {
    let all = &history.operations;
    let Some(violation) = check.violations.first() else {
        return Vec::from_iter(all.iter().rfind(|operation| complaint(operation).is_some()));
    };
    let mut indexes = Vec::from_iter(violation.operations.iter().map(|row| row.operation));
    if let Some(explanation) = &violation.explanation {
        indexes.sort_by_key(|&index| {
            if explanation.culprit == Some(index) {
                0
            } else if explanation.contradicted == Some(index) {
                1
            } else {
                2
            }
        });
    }
    let place = |index| all.binary_search_by_key(&index, |operation| operation.index).ok();
    indexes.into_iter().filter_map(place).map(|place| &all[place]).collect()
}

/// Returns the client's description of an answer that it did not understand.
fn complaint(operation: &Operation) -> Option<&str> {
    let Outcome::Info { error, .. } = &operation.outcome else { return None };
    workloads::wrong_answer(error.as_deref()?)
}

/// Returns the stored exchanges, the most important first.
pub(super) fn stored(checks: &[Check]) -> Vec<Exchange> {
    checks.iter().flat_map(|check| check.details.exchanges.clone()).collect()
}
