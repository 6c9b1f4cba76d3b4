//! Reduces the counterexample of a large set to an add and a later read that lacks its element.
//!
//! The checker's counterexample contains the add of every element that the read shows. This module
//! moves those elements into the initial value instead.

use crate::Datum;
use crate::decode::elements;
use crate::promise::{answer_and_end, failed, precedes, process_and_node, shortened};
use checker::{Earlier, Violation};
use history::{History, Operation, value_text};
use serde_json::Value;
use std::collections::HashSet;

/// Reduces a violation if one of its reads lacks an acknowledged element that was never removed.
///
/// Returns `None`, and leaves the violation unchanged, if there is no such read.
pub(super) fn reduce(history: &History, violation: &mut Violation) -> Option<()> {
    let MissingElement { add, read, answer, shown_count } = find_missing(history, violation)?;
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

/// An acknowledged add, and a later read that lacks its element.
struct MissingElement<'a> {
    add: &'a Operation,
    read: &'a Operation,
    answer: &'a Value,
    /// How many different elements the answer shows.
    shown_count: usize,
}

/// Finds the first read of the violation that lacks an element which was added before it and never removed.
fn find_missing<'a>(history: &'a History, violation: &Violation) -> Option<MissingElement<'a>> {
    let key = violation.key.as_deref();
    let calls_of = |f: &'static str| {
        let operations = history.operations.iter();
        operations.filter(move |operation| operation.f == f && operation.key.as_deref() == key)
    };
    let removes = calls_of("remove").filter(|remove| !failed(remove));
    let removed: HashSet<Datum> =
        removes.filter_map(|remove| Datum::from_json(&remove.input)).collect();
    let proof: HashSet<u64> = violation.operations.iter().copied().collect();
    for read in calls_of("read").filter(|read| proof.contains(&read.index)) {
        let Some((answer, _)) = answer_and_end(read) else { continue };
        let Ok(shown) = elements(answer) else { continue };
        let shown: HashSet<Datum> = shown.into_iter().collect();
        for add in calls_of("add").filter(|add| precedes(add, read)) {
            let Some(element) = Datum::from_json(&add.input) else { continue };
            if !shown.contains(&element) && !removed.contains(&element) {
                return Some(MissingElement { add, read, answer, shown_count: shown.len() });
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use crate::promise::tests::options;
    use crate::{by_name, explain};
    use history::{ForeignOptions, Format, read_foreign};

    #[test]
    fn an_element_that_a_large_set_lost_is_named() {
        let adds: Vec<_> =
            (0..500).map(|n| format!("0 :invoke :add {n}\n0 :ok :add {n}\n")).collect();
        let shown: Vec<u32> = (0..500).filter(|element| *element != 77).collect();
        let text = format!("{}1 :invoke :read nil\n1 :ok :read {shown:?}\n", adds.concat());
        let history = read_foreign(text.as_bytes(), &ForeignOptions::new(Format::Txt)).unwrap();
        let set = by_name("set").unwrap();
        let mut judgement = set.judge(&history, &options()).unwrap();

        explain(set, &history, &mut judgement, &options());
        assert_eq!(
            judgement.violations[0].operations,
            [154, 1000],
            "the add of 77 and the read; each operation has two events"
        );
        assert!(judgement.violations[0].sentences[1].ends_with("does not show 77."));
    }
}
