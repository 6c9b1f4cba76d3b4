//! Describes a cycle of transactions by the kinds of its dependencies.

use super::proof::Diagnosis;
use crate::text::label;
use crate::verdict::document::{Dependency, Violation};

pub(super) fn diagnose(violation: &Violation) -> Option<Diagnosis> {
    let cycle = &violation.cycle;
    let count = cycle.len();
    let number =
        |index| Some(violation.operations.iter().position(|row| row.operation == index)? + 1);
    let missed: Vec<&Dependency> = cycle.iter().filter(|one| one.why.starts_with("rw ")).collect();
    Some(Diagnosis::new(match missed[..] {
        _ if count == 0 => return None,
        [one] => {
            let (reader, writer) = (number(one.from)?, number(one.to)?);
            let key = label(one.why.strip_prefix("rw ")?, 36);
            format!(
                "Transaction T{reader} missed what T{writer} wrote to key {key}, although T{writer} came first"
            )
        }
        _ if missed.len() == count => {
            format!(
                "{count} transactions each missed a write of another, so none can have been last"
            )
        }
        _ if cycle.iter().all(|one| one.why.starts_with("ww ")) => {
            format!("The writes of {count} transactions took effect in contradictory orders")
        }
        _ => {
            format!("{count} transactions each came before the next, and the last before the first")
        }
    }))
}

/// Returns the checker's sentences, with the word "key" before numeric keys to distinguish them from
/// values.
pub(super) fn reasons(violation: &Violation) -> Vec<String> {
    let mut sentences = violation.sentences.clone();
    for (sentence, dependency) in sentences.iter_mut().zip(&violation.cycle) {
        if let Some((kind, key)) = dependency.why.split_once(' ')
            && key.parse::<i64>().is_ok()
        {
            let word = if kind == "rw" { "read" } else { "to" };
            *sentence =
                sentence.replacen(&format!(" {word} {key}"), &format!(" {word} key {key}"), 1);
        }
    }
    sentences
}
