//! Finds the functions whose answers a model hardly constrains.
//!
//! Nothing is known about the meaning of answers, so a planted answer is one that the same function gave at another
//! time. Only the first calls of the first keys are used. In a run these have no concurrency, which could explain a
//! planted answer.

use super::spec::{Decoder, Possible, Ret};
use super::sweep::sweep;
use checker::Call;
use history::Operation;
use std::collections::BTreeMap;

/// How many keys are used.
const KEYS: usize = 8;
/// How many operations of each key are used.
const OPERATIONS: usize = 40;
/// How many answers are planted for each function.
const MAX_PLANTED: usize = 20;
/// Fewer planted answers say nothing.
const LEAST_PLANTED: usize = 8;
/// The budget for one planted answer, in steps of a sweep.
const BUDGET: usize = 10_000;

/// The first calls of a key.
struct Prefix<'a> {
    start: Possible,
    calls: Vec<Call<Possible>>,
    operations: Vec<&'a Operation>,
    /// All calls that start up to this time are included.
    until: u64,
}

impl Prefix<'_> {
    /// Returns whether the calls are legal if the one at `place` returns `ret`, or `None` if that cannot be decided.
    fn accepts(&self, place: usize, ret: &Ret) -> Option<bool> {
        let mut calls = self.calls.clone();
        calls[place].answer.as_mut()?.ret = ret.clone();
        let mut budget = BUDGET;
        Some(sweep(&self.start, &calls, self.until, &mut budget)?.stuck.is_none())
    }
}

/// Returns the first calls of the first keys. One more operation is kept, whose start ends the prefix.
fn prefixes<'a>(decoder: &Decoder<'a>) -> Vec<Prefix<'a>> {
    let mut keys: Vec<Vec<&Operation>> = Vec::new();
    for operation in &decoder.history.operations {
        match keys.iter().position(|known| known[0].key == operation.key) {
            Some(key) if keys[key].len() <= OPERATIONS => keys[key].push(operation),
            None if keys.len() < KEYS => keys.push(vec![operation]),
            _ => {}
        }
    }
    let prefix = |operations: Vec<&'a Operation>| Prefix {
        start: decoder.start_of(operations[0].key.as_deref()),
        calls: decoder.calls(&operations),
        until: operations.get(OPERATIONS).map_or(u64::MAX, |last| last.start.saturating_sub(1)),
        operations,
    };
    keys.into_iter().map(prefix).collect()
}

/// A recorded answer, which can be replaced by a wrong one.
struct Location<'a> {
    prefix: &'a Prefix<'a>,
    /// The position of the call in the prefix.
    place: usize,
    answer: &'a Ret,
}

/// Returns a warning for each function for which the model accepts three quarters of the planted answers.
pub(super) fn warnings(decoder: &Decoder<'_>) -> Vec<String> {
    let prefixes = prefixes(decoder);
    let mut functions: BTreeMap<&str, Vec<Location<'_>>> = BTreeMap::new();
    for prefix in &prefixes {
        for (place, call) in prefix.calls.iter().enumerate() {
            let answer = call.answer.as_ref().filter(|answer| answer.end <= prefix.until);
            let operation =
                prefix.operations.iter().find(|operation| operation.index == call.index);
            if let Some(answer) = answer
                && let Some(operation) = operation
            {
                let location = Location { prefix, place, answer: &answer.ret };
                functions.entry(operation.f.as_str()).or_default().push(location);
            }
        }
    }
    functions.into_iter().filter_map(|(f, locations)| warning(f, &locations)).collect()
}

/// Replaces answers of the function `f` by the next different one, and warns if the model accepts most.
fn warning(f: &str, locations: &[Location<'_>]) -> Option<String> {
    let mut planted = 0;
    let mut accepted = 0;
    for (number, location) in locations.iter().enumerate().take(MAX_PLANTED) {
        // Search from this answer on, and wrap around at the end.
        let mut others = locations[number..].iter().chain(locations);
        if let Some(other) = others.find(|other| other.answer != location.answer)
            && let Some(is_accepted) = location.prefix.accepts(location.place, other.answer)
        {
            planted += 1;
            accepted += usize::from(is_accepted);
        }
    }
    let accepts_three_quarters = accepted * 4 >= planted * 3;
    if planted < LEAST_PLANTED || !accepts_three_quarters {
        return None;
    }
    Some(format!(
        "the model accepts {accepted} of {planted} wrong answers that were planted in `{f}`, \
         so it may miss bugs; check that it allows only the outcomes that the system promises"
    ))
}
