//! Mutation testing for histories: plants violations in copies of a valid history, and counts how
//! many are caught.
//!
//! Each copy is edited as if the system had made one mistake, and is judged like the original. A
//! mistake goes unnoticed if repeated values or unknown outcomes can explain the edited answers. A
//! history with few observations has few places to plant a mistake at all.
//!
//! `answers` finds the answers that reveal the state, and `edits` changes them. Neither uses the
//! checker, so the result also tests the checker.

mod answers;
mod edits;

use crate::analysis::judge::judge;
use crate::builtin::register::models;
use crate::promise::select;
use crate::{JudgeOptions, Workload, alternatives, under_model};
use checker::Verdict;
use edits::{Edit, EditLocation};
use history::{History, Outcome, Random};

/// How many violations to plant, if the history has enough sites.
const PLANTED_VIOLATIONS: u64 = 100;
/// How many random sites to try before giving up on a kind of violation.
const ATTEMPTS: usize = 500;

/// The result for one kind of violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlantedCounts {
    /// The kind, such as `stale read`.
    pub kind: &'static str,
    /// How many different violations of this kind were planted.
    pub planted: u64,
    /// How many of them made the history invalid.
    pub caught: u64,
}

/// Plants violations of the workload's promise, one at a time. The choice is deterministic for a
/// given history. Stops early if `options.stop` returns true.
///
/// Returns for each kind of violation how many were planted and how many were caught.
#[must_use]
pub fn plant_violations(
    workload: &dyn Workload,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Vec<PlantedCounts> {
    let workload = under_model(workload, history.header.consistency.as_deref());
    let properties = workload.properties();
    let is_strict = models::weaker_promise(&history.header).is_none();
    let violations = match properties.weak_violations {
        Some(weak) if !is_strict => weak,
        _ => properties.violations,
    };
    let kinds: Vec<_> = violations.iter().copied().map(edits::kind).collect();

    let objects = answers::by_object(history, properties.answers);
    let mut locations: Vec<EditLocation<'_>> = Vec::new();
    for answers in &objects {
        locations.extend((0..answers.len()).map(|at| EditLocation { history, answers, at }));
    }

    let mut counts: Vec<PlantedCounts> =
        kinds.iter().map(|(kind, _)| PlantedCounts { kind, planted: 0, caught: 0 }).collect();
    // The kinds take turns. A kind drops out when no new violation is found for it.
    let mut turns: std::collections::VecDeque<usize> = (0..kinds.len()).collect();
    // A fixed seed, so that a history always gets the same violations.
    let mut random = Random::new(0, 0);
    let mut planted = Vec::new();
    while let Some(kind) = turns.pop_front() {
        if planted.len() as u64 == PLANTED_VIOLATIONS || (options.stop)() {
            break;
        }

        let (_, plant) = kinds[kind];
        let drawn = (0..ATTEMPTS).find_map(|_| {
            let location = locations.get(random.below(locations.len() as u64) as usize)?;
            let edits = plant(location, &mut random)?;
            // Two violations count as the same if they share the first edit and the number of edits.
            let identity = (edits.first()?.clone(), edits.len());
            (!planted.contains(&identity)).then_some((identity, edits))
        });
        let Some((identity, edits)) = drawn else { continue };

        planted.push(identity);
        counts[kind].planted += 1;
        counts[kind].caught += u64::from(is_caught(workload, history, edits, options));
        turns.push_back(kind);
    }

    counts
}

/// Returns whether the edited history is invalid, and no other assumption excuses it.
fn is_caught(
    workload: &dyn Workload,
    history: &History,
    edits: Vec<Edit<'_>>,
    options: &JudgeOptions<'_>,
) -> bool {
    // Linearizability is decided for each key, so the other keys need not be judged again.
    let is_local = workload.check() == "linearizable" && workload.properties().has_independent_keys;
    let mut copy =
        select(history, |operation| !is_local || operation.key == edits[0].operation.key);
    copy.initial_assumed = history.initial_assumed;
    copy.workload_assumed = history.workload_assumed;
    for edit in edits {
        apply(edit, &mut copy);
    }
    let Ok(judged) = judge(workload, &copy, options) else { return false };
    judged.ruling == Verdict::Invalid && alternatives(workload, &copy, &judged, options).is_none()
}

/// Replaces the part of an answer that `edit` names, if the history has that part.
fn apply(edit: Edit<'_>, history: &mut History) {
    let operations = &mut history.operations;
    let found = operations.binary_search_by_key(&edit.operation.index, |operation| operation.index);
    if let Ok(place) = found
        && let Outcome::Ok { value, .. } = &mut operations[place].outcome
        && let Some(part) = value.pointer_mut(edit.pointer)
    {
        *part = edit.value;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::promise::tests::{Line, Line::*, history, options};

    /// Returns how many violations are planted into a register's history, and how many are caught.
    fn totals(lines: &[Line]) -> (u64, u64) {
        let register = crate::by_name("register").unwrap();
        let counts = plant_violations(register, &history("register", lines), &options());
        (
            counts.iter().map(|count| count.planted).sum(),
            counts.iter().map(|count| count.caught).sum(),
        )
    }

    const TWO_VALUES: [Line; 5] = [
        Ok("write", "1", "1"),
        Ok("read", "null", "1"),
        Ok("write", "2", "2"),
        Ok("read", "null", "2"),
        Ok("read", "null", "2"),
    ];

    #[test]
    fn each_violation_is_planted_once() {
        let (planted, caught) = totals(&TWO_VALUES);
        assert!((3..=6).contains(&planted), "{planted}");
        assert_eq!(caught, planted);
    }

    #[test]
    fn unknown_writes_of_the_same_values_hide_violations() {
        let unknown = [Info("write", "1"), Info("write", "2"), Info("write", "2")];
        let (planted, caught) = totals(&[&unknown[..], &TWO_VALUES].concat());
        assert!(planted > 0 && caught == 0, "{caught} of {planted}");
    }

    #[test]
    fn a_value_that_never_changes_offers_no_place() {
        assert_eq!(totals(&TWO_VALUES[2..]), (0, 0), "no other value exists that could be planted");
    }
}
