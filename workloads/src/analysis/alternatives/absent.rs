//! Finds an answer that the recorder may write for an absent value, such as `<empty>` or 0.

use super::{Assumption, DefaultAssumption, InvalidHistory};
use crate::Object;
use crate::decode::answer;
use checker::Verdict;
use history::{Operation, shell_word, value_text};
use serde_json::Value;
use std::collections::HashSet;

/// Returns the assumption that an answer means absent, and the default assumption. No answer may be null, only that one
/// may be unwritten, and the history must be legal with null in its place.
pub(super) fn word(case: &InvalidHistory<'_>) -> Option<(Assumption, DefaultAssumption)> {
    if !matches!(case.object, Object::Register | Object::Queue | Object::UnorderedQueue) {
        return None;
    }
    let operations = &case.history.operations;
    let written: HashSet<&Value> = operations
        .iter()
        .filter_map(|operation| match operation.f.as_str() {
            "write" | "enqueue" => Some(&operation.input),
            "cas" => operation.input.get(1),
            _ => None,
        })
        .collect();
    let is_query = |operation: &&Operation| matches!(operation.f.as_str(), "read" | "dequeue");
    let answers = operations.iter().filter(is_query).filter_map(answer);
    let mut unwritten = answers.filter(|answer| answer.is_null() || !written.contains(answer));
    let word = unwritten.next().filter(|word| !word.is_null())?;
    if unwritten.any(|other| other != word) {
        return None;
    }

    let mut history = case.history.clone();
    history.read_as_absent(word);
    if case.judge(&history)?.ruling == Verdict::Invalid {
        return None;
    }
    let text = value_text(word);
    let condition = format!("{text} stands for an absent value");
    let hint = Some(format!("`--absent {}` if {condition}", shell_word(&text)));
    let default =
        DefaultAssumption { condition: "only null means absent", flag: "--absent null".to_owned() };
    Some((Assumption { condition, hint }, default))
}
