//! Describes a cycle of transactions by the kinds of its dependencies.

use super::proof::Diagnosis;
use crate::values::text::label;
use crate::verdicts::document::{Dependency, Violation};

pub(super) fn diagnose(violation: &Violation) -> Option<Diagnosis> {
    let cycle = &violation.cycle;
    let count = cycle.len();
    let number =
        |index| Some(violation.operations.iter().position(|row| row.operation == index)? + 1);
    let missed: Vec<&Dependency> = cycle.iter().filter(|one| one.why.starts_with("rw ")).collect();
    Some(Diagnosis::new(match missed[..] {
        _ if count == 0 => return None,
        // The cycle is only one case of the proof, so none of its reads is known to be the wrong one.
        _ if violation.sentences.iter().take(count).any(|one| one.starts_with("If ")) => {
            let all = violation.operations.len();
            format!("No order of the writes explains what these {all} transactions read")
        }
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
    violation.sentences.iter().map(|sentence| with_key_words(sentence)).collect()
}

fn with_key_words(sentence: &str) -> String {
    let mut words: Vec<&str> = sentence.split(' ').collect();
    for place in (1..words.len()).rev() {
        let next = words.get(place + 1).copied();
        let is_key = match words[place - 1] {
            "read" => matches!(next, Some("as" | "with")),
            word => word == "to",
        };
        if is_key && words[place].trim_end_matches(',').parse::<i64>().is_ok() {
            words.insert(place, "key");
        }
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_keys_are_called_keys_in_every_case() {
        assert_eq!(
            with_key_words(
                "If 1 was written to 1 before 2: T3 read 1 as 1. T1 wrote 5 to 12, and T2 read 5 before."
            ),
            "If 1 was written to key 1 before 2: T3 read key 1 as 1. T1 wrote 5 to key 12, and T2 read 5 before."
        );
    }
}
