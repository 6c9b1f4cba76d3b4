//! Reduces the counterexample of a large set to an add and a later read that lacks its element.
//!
//! The checker's counterexample contains the add of every element that the read shows. This module
//! moves those elements into the initial value instead.

use crate::Datum;
use crate::decode::elements;
use crate::promise::{answer_and_end, failed, precedes, process_and_node, shortened};
use checker::{Earlier, Violation};
use history::{History, Operation, value_text};
use std::collections::HashSet;

/// Reduces a violation if one of its reads lacks an acknowledged element that was never removed.
///
/// Returns `None`, and leaves the violation unchanged, if there is no such read.
pub(super) fn reduce(history: &History, violation: &mut Violation) -> Option<()> {
    let on_key = history
        .operations
        .iter()
        .filter(|operation| operation.key.as_deref() == violation.key.as_deref());
    let removes = on_key.clone().filter(|operation| operation.f == "remove" && !failed(operation));
    let removed: HashSet<Datum> =
        removes.filter_map(|remove| Datum::from_json(&remove.input)).collect();
    let proof: HashSet<u64> = violation.operations.iter().copied().collect();
    let mut reads = on_key
        .clone()
        .filter(|operation| operation.f == "read" && proof.contains(&operation.index));
    let (add, read, answer, shown_count) = reads.find_map(|read| {
        let (answer, _) = answer_and_end(read)?;
        let shown: HashSet<Datum> = elements(answer).ok()?.into_iter().collect();
        let is_missing = |add: &&Operation| {
            let element = Datum::from_json(&add.input);
            element.is_some_and(|element| !shown.contains(&element) && !removed.contains(&element))
        };
        let adds = on_key
            .clone()
            .filter(|operation| operation.f == "add" && answer_and_end(operation).is_some());
        let add = adds.filter(|add| precedes(add, read)).find(is_missing)?;
        Some((add, read, answer, shown.len()))
    })?;
    let element = shortened(&add.input);
    violation.operations = vec![add.index, read.index];
    violation.earlier = Some(Earlier { operations: shown_count as u64, state: value_text(answer) });
    violation.steps.clear();
    violation.others.clear();
    violation.sentences = vec![
        format!(
            "The add of {element} by {} was acknowledged, and nothing removed it.",
            process_and_node(add)
        ),
        format!(
            "A read by {} began after that and does not show {element}.",
            process_and_node(read)
        ),
        format!("The adds of the {shown_count} elements that the read shows are left out."),
    ];
    Some(())
}

#[cfg(test)]
mod tests {
    use crate::{JudgeOptions, by_name, explain};
    use checker::Limits;
    use history::{ForeignOptions, Format, read_foreign};

    #[test]
    fn an_element_that_a_large_set_lost_is_named() {
        let adds: Vec<_> =
            (0..500).map(|n| format!("0 :invoke :add {n}\n0 :ok :add {n}\n")).collect();
        let shown: Vec<u32> = (0..500).filter(|element| *element != 77).collect();
        let text = format!("{}1 :invoke :read nil\n1 :ok :read {shown:?}\n", adds.concat());
        let history = read_foreign(text.as_bytes(), &ForeignOptions::new(Format::Txt)).unwrap();
        let set = by_name("set").unwrap();
        let limits = Limits::default();
        let options = JudgeOptions { limits, stop: &|| false, threads: 1, certify: false };
        let mut judgement = set.judge(&history, &options).unwrap();
        explain(set, &history, &mut judgement, &options);
        assert_eq!(judgement.violations[0].operations, [154, 1000]);
        assert!(judgement.violations[0].sentences[1].ends_with("does not show 77."));
    }
}
