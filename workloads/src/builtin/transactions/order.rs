//! Matches answers to requests if a recorder lists the micro-operations of the two differently.
//!
//! Any answer may change the order of accesses to different keys, which matters only to models such as monotonic atomic
//! view. The order of accesses to one key decides what a read must return. An answer may change that order only as a
//! habit that no answer of the file contradicts. If an order that matters differs, the file does not say which one the
//! system executed, and both are judged.
//!
//! The harness records answers as the system gave them, so in its own runs every difference is a wrong answer.

use super::marks::{is_read, micros};
use crate::decode::answer;
use checker::transactions::Model;
use history::{Header, History, Operation, Outcome};
use serde_json::Value;
use std::collections::{HashMap, VecDeque};

/// The same history, with answers that repeat their requests.
pub(super) struct Reordered {
    /// The history in the order of the answers, if that differs from the order of the requests where it matters.
    pub(super) as_answered: Option<History>,
    /// The history in the order of the requests.
    pub(super) as_asked: History,
}

/// How a recorder arranges all its answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Habit {
    Reversed,
    WritesFirst,
    ReadsFirst,
    OnlyReads,
    /// Any other order. It needs stronger evidence: no answer with several micro-operations repeats its request.
    Shuffled,
}

/// For each micro-operation of an answer, its position in the request.
type Places = Vec<usize>;

impl Habit {
    /// Returns the habit that explains most of the answers that differ from their requests.
    ///
    /// If no fixed habit fits, returns `Shuffled`, unless some answer of several steps repeats the order of its
    /// request.
    fn of(history: &History) -> Option<Self> {
        let support = |habit: Self| {
            let mut count = 0;
            for (asked, answered) in history.operations.iter().filter_map(exchange) {
                let is_unchanged = repeats(asked, answered);
                let fits_habit = habit.places(asked, answered).is_some();
                match (is_unchanged, fits_habit) {
                    // The habit would have changed this answer, so the recorder does not have it.
                    (true, false) => return None,
                    (false, true) => count += 1,
                    // An answer that fits neither is wrong in any notation.
                    _ => {}
                }
            }

            // One answer that is too short is no habit.
            let needed: usize = if habit == Self::OnlyReads { 2 } else { 1 };
            (count >= needed).then_some((count, habit))
        };

        let habits = [Self::Reversed, Self::WritesFirst, Self::ReadsFirst, Self::OnlyReads];
        let best = habits.into_iter().filter_map(support).max_by_key(|(count, _)| *count);
        if let Some((_, habit)) = best {
            return Some(habit);
        }

        let mut exchanges = history.operations.iter().filter_map(exchange);
        let is_shuffled =
            !exchanges.any(|(asked, answered)| asked.len() > 1 && repeats(asked, answered));
        is_shuffled.then_some(Self::Shuffled)
    }

    /// Returns where each answered micro-operation stands in the request, or `None` if the habit does not fit.
    fn places(self, asked: &[Value], answered: &[Value]) -> Option<Places> {
        let mut places: Places = (0..asked.len()).collect();
        match self {
            Self::Reversed => places.reverse(),
            Self::WritesFirst => places.sort_by_key(|place| is_read(&asked[*place])),
            Self::ReadsFirst => places.sort_by_key(|place| !is_read(&asked[*place])),
            Self::OnlyReads => places.retain(|place| is_read(&asked[*place])),
            Self::Shuffled => {
                let function_and_key = |micro: &Value| format!("{} {}", micro[0], micro[1]);
                return places_by(asked, answered, function_and_key);
            }
        }
        fits(asked, answered, &places).then_some(places)
    }
}

/// Returns the history with its answers matched to their requests, or `None` if no answer can be matched anew.
pub(super) fn reordered(history: &History) -> Option<Reordered> {
    // A seed marks a run of the harness, in which every difference is a wrong answer.
    if history.header.seed.is_some() {
        return None;
    }

    let habit = Habit::of(history);
    let promise = history.header.consistency.as_deref().and_then(Header::consistency_model);
    let order_across_keys_matters = promise.and_then(Model::from_name).is_some();
    let mut changes = Vec::new();
    let mut is_ambiguous = false;

    for (position, operation) in history.operations.iter().enumerate() {
        let Some((asked, answered)) = exchange(operation) else { continue };
        let by_key = places_by(asked, answered, |micro| micro[1].to_string());
        let by_habit = habit.and_then(|habit| habit.places(asked, answered));
        let Some(places) = by_habit.or(by_key.clone()) else {
            continue;
        };

        let is_in_order = places.iter().copied().eq(0..asked.len());
        if !is_in_order {
            let answers_every_step = places.len() == asked.len();
            let reorders_within_key = by_key.as_ref() != Some(&places);
            is_ambiguous |=
                answers_every_step && (order_across_keys_matters || reorders_within_key);
            changes.push((position, places));
        }
    }

    if changes.is_empty() {
        return None;
    }

    let changed = |change: fn(&mut Operation, &[usize])| {
        let mut history = history.clone();
        for (position, places) in &changes {
            change(&mut history.operations[*position], places);
        }
        history
    };
    Some(Reordered {
        as_answered: is_ambiguous.then(|| changed(reorder_request)),
        as_asked: changed(reorder_answer),
    })
}

fn reorder_request(operation: &mut Operation, places: &[usize]) {
    operation.input = places.iter().map(|place| operation.input[*place].clone()).collect();
}

fn reorder_answer(operation: &mut Operation, places: &[usize]) {
    let Outcome::Ok { value, .. } = &mut operation.outcome else { return };
    let mut answer = micros(&operation.input).to_vec();
    for (place, answered) in places.iter().zip(micros(value)) {
        answer[*place] = answered.clone();
    }
    *value = answer.into();
}

/// Returns the micro-operations of a transaction's request and of its answer.
fn exchange(operation: &Operation) -> Option<(&[Value], &[Value])> {
    let asked = operation.input.as_array()?;
    let answered = answer(operation)?.as_array()?;
    asked.iter().all(Value::is_array).then_some((asked, answered))
}

/// Matches an answer that keeps the order of the micro-operations within each group.
fn places_by(asked: &[Value], answered: &[Value], group: fn(&Value) -> String) -> Option<Places> {
    let mut open: HashMap<String, VecDeque<usize>> = HashMap::new();
    for (place, micro) in asked.iter().enumerate() {
        open.entry(group(micro)).or_default().push_back(place);
    }
    let places = answered.iter().map(|micro| open.get_mut(&group(micro))?.pop_front());
    let places = places.collect::<Option<Places>>()?;
    (places.len() == asked.len() && fits(asked, answered, &places)).then_some(places)
}

fn repeats(asked: &[Value], answered: &[Value]) -> bool {
    asked.len() == answered.len() && asked.iter().zip(answered).all(|(a, b)| is_same(a, b))
}

fn fits(asked: &[Value], answered: &[Value], places: &[usize]) -> bool {
    places.len() == answered.len()
        && places.iter().zip(answered).all(|(place, micro)| is_same(&asked[*place], micro))
}

/// Returns whether two micro-operations are equal, except for the result of a read.
fn is_same(asked: &Value, answered: &Value) -> bool {
    asked[0] == answered[0]
        && asked[1] == answered[1]
        && (is_read(asked) || asked[2] == answered[2])
}
