//! The most frequent errors of clients.

use history::{Operation, Outcome};
use records::values::text::label;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use workloads::MISMATCH;

/// How many different errors are shown.
const MAX_SHOWN: usize = 3;
/// The maximum length of an error in a sentence, in characters.
const ERROR_LIMIT: usize = 90;

/// The outcomes of some operations. A mismatch is no error, because the system executed the operation.
#[derive(Debug, Default)]
pub(crate) struct ErrorCounts<'a> {
    /// How many operations the system executed.
    executed: u64,
    /// Each error with its number, the most frequent first.
    errors: Vec<(&'a str, u64)>,
}

impl<'a> ErrorCounts<'a> {
    /// Counts the errors, the most frequent first. A compare-and-set that found another value counts as executed.
    pub(crate) fn of(operations: impl Iterator<Item = &'a Operation>) -> Self {
        let mut executed = 0;
        let mut errors = BTreeMap::new();
        for operation in operations {
            match &operation.outcome {
                Outcome::Ok { .. } => executed += 1,
                Outcome::Fail { error, .. } | Outcome::Info { error, .. } => match error.as_deref()
                {
                    Some(MISMATCH) => executed += 1,
                    Some(error) => *errors.entry(error).or_insert(0) += 1,
                    None => {}
                },
            }
        }
        let mut errors: Vec<(&str, u64)> = errors.into_iter().collect();
        errors.sort_by_key(|(_, count)| Reverse(*count));
        Self { executed, errors }
    }

    /// Takes the number of each error of operations that all failed.
    pub(crate) fn of_failures(errors: &'a BTreeMap<String, u64>) -> Self {
        let mut errors =
            Vec::from_iter(errors.iter().map(|(error, count)| (error.as_str(), *count)));
        errors.sort_by_key(|(_, count)| Reverse(*count));
        Self { executed: 0, errors }
    }

    /// Returns how many operations ended with an error.
    pub(crate) fn failed(&self) -> u64 {
        self.errors.iter().map(|(_, count)| count).sum()
    }

    /// Returns whether more than three of four operations ended with an error.
    pub(crate) fn are_mostly_errors(&self) -> bool {
        self.failed() > 3 * self.executed
    }

    /// Returns a sentence about the errors of `what`, such as `operations of the work`, or `None` if there are none.
    pub(crate) fn describe(&self, what: &str) -> Option<String> {
        let shown = self.errors.iter().take(MAX_SHOWN);
        let shown: Vec<String> = shown
            .map(|(error, count)| format!("`{}` ({count})", label(error, ERROR_LIMIT)))
            .collect();
        let failed = self.failed();
        let all = self.failed() + self.executed;
        (failed > 0).then(|| {
            format!("{failed} of {all} {what} ended with an error, most often {}", shown.join(", "))
        })
    }

    /// Returns the most frequent errors for the verdict document.
    pub(crate) fn to_json(&self) -> Value {
        let shown = self.errors.iter().take(MAX_SHOWN);
        shown.map(|(error, count)| json!({ "error": error, "count": count })).collect()
    }
}
