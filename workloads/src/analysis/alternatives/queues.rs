//! Tries the weaker promises of queues. Losing messages is not among them: a file must state that it allows that.

use super::{Assumption, DefaultAssumption, InvalidHistory};
use crate::promise::answer_and_end;
use crate::{by_name, under_model};
use checker::Verdict;

/// Each row has a workload, a model, what they allow, and what the default demands instead.
const WEAKER: [(&str, Option<&str>, &str, &str); 3] = [
    (
        "unordered-queue",
        None,
        "items may come out in any order",
        "items must come out in the order in which they went in",
    ),
    (
        "queue",
        Some("at-least-once"),
        "items may come out more than once",
        "each item must come out once",
    ),
    (
        "unordered-queue",
        Some("at-least-once"),
        "items may come out more than once and in any order",
        "each item must come out once and in order",
    ),
];

/// Returns the first weaker promise that the history does not break, and the default one. `flags` are added to the hint.
pub(super) fn weaker_promise(
    case: &InvalidHistory<'_>,
    flags: &str,
) -> Option<(Assumption, DefaultAssumption)> {
    // Without an answer other than null, an unordered queue has shown nothing.
    let takes = case.history.operations.iter().filter(|operation| operation.f != "enqueue");
    let has_output = takes.filter_map(answer_and_end).any(|(answer, _)| !answer.is_null());

    let header_states_model = case.history.header.consistency.is_some();
    // A consistency model that the header states is never replaced.
    let mut candidates =
        WEAKER.into_iter().filter(|(_, model, ..)| model.is_none() || !header_states_model);

    candidates.find_map(|(name, model, condition, default_condition)| {
        let workload = under_model(by_name(name)?, model);
        let judged = workload.judge(case.history, &case.options).ok()?;
        // Without a repeated message, an undecided history must not excuse a loss.
        let has_no_repeats =
            || workload.facts(case.history, &case.options).contains(&("repeated", 0.into()));
        let then = match judged.ruling {
            Verdict::Invalid => return None,
            Verdict::Unknown if has_no_repeats() => return None,
            Verdict::Valid if has_output => "then it is valid",
            _ => "then no violation is known",
        };

        let model = model.map(|model| format!(" --consistency {model}")).unwrap_or_default();
        let hint = format!("`--workload {name}{model}{flags}` if {condition} ({then})");
        Some((
            Assumption { condition: condition.to_owned(), hint: Some(hint) },
            DefaultAssumption { condition: default_condition, flag: "--workload queue".to_owned() },
        ))
    })
}
