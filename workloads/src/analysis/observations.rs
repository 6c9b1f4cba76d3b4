//! Checks whether a history can reveal a bug at all.
//!
//! A system that loses everything acknowledges writes just like a correct one. Only answers that depend on the state
//! of the system can be wrong: those of reads, compare-and-sets, dequeues and acquires. A history without such an
//! answer could come from any system, so its verdict must not be valid.

use crate::promise::{pluralized, truncated};
use crate::{MISMATCH, Object, Properties};
use history::{History, Operation, Outcome};
use serde_json::Value;
use std::collections::BTreeMap;

/// A function that was invoked and never succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsuccessfulFunction {
    /// The function.
    pub f: String,
    /// How often it was invoked.
    pub invoked: usize,
    /// The most frequent error, if any was recorded.
    pub error: Option<String>,
}

impl std::fmt::Display for UnsuccessfulFunction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "no {} succeeded ({}", self.f, pluralized(self.invoked, "attempt"))?;
        match &self.error {
            Some(error) if self.invoked == 1 => write!(f, ", which ended with `{error}`)"),
            Some(error) => write!(f, ", most often ended by `{error}`)"),
            None => write!(f, ", without an error text)"),
        }
    }
}

/// Returns the reason why a history cannot reveal a bug. Returns `None` if at least one answer could have been wrong.
/// `properties` are those of the workload.
#[must_use]
pub fn why_nothing_observed(properties: &Properties, history: &History) -> Option<String> {
    if history.operations.iter().any(|operation| observes(properties, history, operation)) {
        return None;
    }
    let succeeded = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok { .. });
    let mut changes: Vec<&str> =
        history.operations.iter().filter(succeeded).map(|operation| operation.f.as_str()).collect();
    changes.sort_unstable();
    changes.dedup();
    Some(match changes.as_slice() {
        [] => "no operation succeeded, so nothing was shown".to_owned(),
        changes => format!(
            "only {} succeeded, and no operation that observes anything, so nothing was shown",
            changes.join(" and ")
        ),
    })
}

/// Returns whether the answer of an operation depends on the state of the system.
fn observes(properties: &Properties, history: &History, operation: &Operation) -> bool {
    match &operation.outcome {
        Outcome::Ok { value, .. } => match operation.f.as_str() {
            // A `read` with steps is a transaction, and null then means that its results are
            // unknown.
            "read" if has_read_step(&operation.input) => !value.is_null(),
            "read" => !(value.is_null() && history.null_reads_are_unknown),
            "txn" => has_read_step(&operation.input) && !value.is_null(),
            "contains" => !value.is_null(),
            // A queue without order may answer any dequeue with nothing.
            "dequeue" if properties.object == Object::UnorderedQueue => !value.is_null(),
            f => !properties.blind_writes.contains(&f),
        },
        Outcome::Fail { error, .. } => error.as_deref() == Some(MISMATCH),
        Outcome::Info { .. } => false,
    }
}

/// Returns whether a transaction contains a read.
fn has_read_step(transaction: &Value) -> bool {
    let read = |operation: &Value| operation.get(0).is_some_and(|f| f == "r");
    transaction.as_array().is_some_and(|operations| operations.iter().any(read))
}

/// Returns the functions that never succeeded.
#[must_use]
pub fn unsuccessful_functions(history: &History) -> Vec<UnsuccessfulFunction> {
    // A function's entry becomes `None` at its first success.
    let mut functions: BTreeMap<&str, Option<Failures<'_>>> = BTreeMap::new();
    for operation in &history.operations {
        let failures =
            functions.entry(operation.f.as_str()).or_insert_with(|| Some(Failures::default()));
        match &operation.outcome {
            Outcome::Ok { .. } => *failures = None,
            Outcome::Fail { error, .. } | Outcome::Info { error, .. } => {
                if let Some(failures) = failures {
                    failures.invoked += 1;
                    if let Some(error) = error {
                        *failures.errors.entry(error.as_str()).or_default() += 1;
                    }
                }
            }
        }
    }

    let never = functions.into_iter().filter_map(|(f, failures)| Some((f, failures?)));
    never
        .map(|(f, Failures { invoked, errors })| {
            let most = errors.into_iter().max_by_key(|(_, times)| *times);
            let error = most.map(|(error, _)| truncated(error.to_owned()));
            UnsuccessfulFunction { f: f.to_owned(), invoked, error }
        })
        .collect()
}

/// Counts the failed operations of one function that has not succeeded so far.
#[derive(Default)]
struct Failures<'a> {
    invoked: usize,
    errors: BTreeMap<&'a str, usize>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::promise::tests::{Line, Line::*, history};

    fn why_nothing_observed(history: &History) -> Option<String> {
        let workload = crate::by_name(&history.header.workload);
        let properties = workload.map_or(Properties::DEFAULT, |workload| workload.properties());
        super::why_nothing_observed(&properties, history)
    }

    fn observed(lines: &[Line]) -> String {
        why_nothing_observed(&history("any", lines)).unwrap_or_else(|| "something".to_owned())
    }

    #[test]
    fn only_answers_that_depend_on_the_state_show_something() {
        for (f, input, answer) in [
            ("read", "null", "1"),
            ("read", "null", "null"),
            ("contains", "1", "true"),
            ("cas", "[1,2]", "[1,2]"),
            ("dequeue", "null", "1"),
            ("acquire", "null", "null"),
            ("generate", "null", "7"),
            ("echo", "1", "1"),
            ("txn", r#"[["append","x",1],["r","x",null]]"#, r#"[["append","x",1],["r","x",[1]]]"#),
        ] {
            assert_eq!(observed(&[Info("write", "1"), Ok(f, input, answer)]), "something", "{f}");
        }

        for f in Properties::DEFAULT.blind_writes {
            let said = format!(
                "only {f} succeeded, and no operation that observes anything, so nothing was shown"
            );
            assert_eq!(observed(&[Ok(f, "1", "1"), Info("read", "null")]), said);
        }

        for (f, input) in [("txn", r#"[["r","x",null]]"#), ("contains", "1")] {
            assert!(observed(&[Ok(f, input, "null")]).starts_with("only "), "{f} has no result");
        }

        let nothing = [Ok("enqueue", "1", "1"), Ok("dequeue", "null", "null")];
        assert!(
            why_nothing_observed(&history("unordered-queue", &nothing)).is_some(),
            "an empty dequeue shows nothing of an unordered queue"
        );
        assert!(
            why_nothing_observed(&history("queue", &nothing)).is_none(),
            "an empty dequeue shows the state of an ordered queue"
        );

        let append = r#"[["append","x",1]]"#;
        assert!(observed(&[Ok("txn", append, append)]).starts_with("only txn succeeded"));
        let failed = [Info("write", "1"), Fail("read", "null")];
        assert_eq!(observed(&failed), "no operation succeeded, so nothing was shown");
    }

    #[test]
    fn a_failed_comparison_shows_something_and_a_null_of_unknown_meaning_does_not() {
        let mut history = history("register", &[Fail("cas", "[1,2]"), Ok("read", "null", "null")]);
        assert_eq!(
            why_nothing_observed(&history),
            None,
            "the read of null shows that the register is empty"
        );
        history.null_reads_are_unknown = true;
        assert!(
            why_nothing_observed(&history).is_some(),
            "the read no longer counts, and the cas failed for an unknown reason"
        );
        let Outcome::Fail { error, .. } = &mut history.operations[0].outcome else { panic!() };
        *error = Some(MISMATCH.into());
        assert_eq!(
            why_nothing_observed(&history),
            None,
            "a mismatch shows that the register held another value"
        );
    }

    #[test]
    fn a_function_that_never_succeeded_is_named_with_its_most_frequent_error() {
        let mut history = history(
            "register",
            &[
                Info("read", "null"),
                Info("read", "null"),
                Fail("read", "null"),
                Info("write", "1"),
                Ok("write", "1", "1"),
                Fail("cas", "[1,2]"),
            ],
        );

        let errors = [Some(":timeout"), Some(":timeout"), Some(":refused"), Some(":x"), None, None];
        for (operation, text) in history.operations.iter_mut().zip(errors) {
            match &mut operation.outcome {
                Outcome::Fail { error, .. } | Outcome::Info { error, .. } => {
                    *error = text.map(Into::into);
                }
                Outcome::Ok { .. } => {}
            }
        }

        let said: Vec<String> =
            unsuccessful_functions(&history).iter().map(ToString::to_string).collect();
        assert_eq!(
            said,
            [
                "no cas succeeded (1 attempt, without an error text)",
                "no read succeeded (3 attempts, most often ended by `:timeout`)",
            ]
        );
    }
}
