//! Recognises answers that contradict each other, so that the proof does not tell which of them is wrong.
//!
//! A counterexample has a read only if it would be legal without that read. So each of its reads may be the wrong one.

use super::proof::{Diagnosis, Proof, key_of, only_reads};
use history::Operation;
use records::values::text::label;

/// Recognises a proof about the order of operations that rests on other reads besides the culprit. `reads` are the
/// functions that change nothing.
pub(super) fn diagnose(proof: &Proof<'_>, reads: &[&str]) -> Option<Diagnosis> {
    if proof.violation.blocked.is_empty() {
        return None;
    }
    let rivals =
        Vec::from_iter(proof.others.iter().copied().filter(|other| only_reads(other, reads)));
    diagnosis(proof.culprit, &rivals, |answer| label(proof.text(answer), 60))
}

/// Says that the culprit and its `rivals` cannot all be right. `text` describes an answer. Returns `None` without rivals.
pub(super) fn diagnosis(
    culprit: &Operation,
    rivals: &[&Operation],
    text: impl Fn(&Operation) -> String,
) -> Option<Diagnosis> {
    // An answer is named with its node, or else with its client.
    let describe = |answer: &Operation| match answer.node {
        Some(node) => format!("{} from {node}", text(answer)),
        None => format!("{}'s {}", answer.process, text(answer)),
    };

    let key = key_of(culprit, " for ");
    let (headline, objection) = match *rivals {
        [] => return None,
        [rival] => {
            let mut both = [rival, culprit];
            both.sort_by_key(|answer| answer.index);
            let [first, mut second] = both.map(describe);
            if second == first {
                second = "the same answer again".to_owned();
            }
            let headline = format!("Two answers{key} cannot both be right: {first}, and {second}");
            (headline, "one of these two answers is wrong")
        }
        _ => {
            let headline = format!("{} answers{key} cannot all be right", rivals.len() + 1);
            (headline, "one of the marked answers is wrong")
        }
    };

    Some(Diagnosis {
        objection: Some(objection.to_owned()),
        rivals: rivals.iter().map(|rival| rival.index).collect(),
        ..Diagnosis::new(headline)
    })
}
