//! Recognises answers that contradict each other, so that the proof does not tell which of them is wrong.
//!
//! A counterexample has a read only if it would be legal without that read. So each of its reads may be the wrong one.

use super::proof::{Diagnosis, Proof, only_reads};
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
    let key = proof.key(" for ");
    let (headline, objection) = match rivals[..] {
        [] => return None,
        [rival] => {
            let mut both = [rival, proof.culprit];
            both.sort_by_key(|answer| answer.index);
            let [first, second] = both.map(|answer| describe(proof, answer));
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

/// Names an answer with its node, or else with its client: `read → 3 from n2`.
fn describe(proof: &Proof<'_>, answer: &Operation) -> String {
    match answer.node {
        Some(node) => format!("{} from {node}", label(proof.text(answer), 60)),
        None => proof.name(answer),
    }
}
