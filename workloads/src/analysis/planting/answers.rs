//! Finds the parts of recorded answers that show the state of an object, such as a key or an account.

use crate::AnswerSource;
use crate::promise::{FINAL, answer_and_end};
use history::{History, Operation};
use serde_json::Value;
use std::collections::BTreeMap;

/// A part of an answer.
pub(super) struct AnswerPart<'a> {
    pub(super) operation: &'a Operation,
    /// The position in the answer, as a JSON pointer.
    pub(super) pointer: String,
    pub(super) value: &'a Value,
}

/// Returns the answers for each object, in invocation order.
///
/// An object is an operation's key together with a name inside the answer: a field, or the key of a step.
pub(super) fn by_object(history: &History, source: AnswerSource) -> Vec<Vec<AnswerPart<'_>>> {
    let mut objects: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let last_read = history
        .operations
        .iter()
        .rfind(|operation| operation.f == "read")
        .map(|operation| operation.index);

    for operation in &history.operations {
        let Some((answer, _)) = answer_and_end(operation) else { continue };
        let mut add = |object: String, pointer, value| {
            let part = AnswerPart { operation, pointer, value };
            objects.entry((&operation.key, object)).or_default().push(part);
        };

        let is_whole = match source {
            AnswerSource::Whole(f) => operation.f == f,
            AnswerSource::Items(f) => operation.f == f && !answer.is_null(),
            AnswerSource::FinalReads => {
                operation.input == FINAL || Some(operation.index) == last_read
            }
            AnswerSource::Fields(_) | AnswerSource::Transactions => false,
        };

        if is_whole {
            let no_name = String::new();
            let root_pointer = String::new();
            add(no_name, root_pointer, answer);
        } else if matches!(source, AnswerSource::Fields(f) if operation.f == f) {
            for (name, value) in answer.as_object().into_iter().flatten() {
                // A JSON pointer escapes `~` and `/`.
                let pointer = format!("/{}", name.replace('~', "~0").replace('/', "~1"));
                add(name.clone(), pointer, value);
            }
        } else if matches!(source, AnswerSource::Transactions) {
            // A read is `["r", key, result]`.
            let steps = answer.as_array().into_iter().flatten().enumerate();
            for (number, step) in steps.filter(|(_, step)| step[0] == "r") {
                add(step[1].to_string(), format!("/{number}/2"), &step[2]);
            }
        }
    }

    objects.into_values().collect()
}
