//! Explains why a counterexample is illegal.
//!
//! An explanation shows a longest legal order of some of the operations, with the state before and
//! after each operation. For each operation that could come next in real time, it says why the spec
//! forbids it. The explanation also states these facts in sentences, and says which operations had
//! finished before others started. The explanation refers only to the operations of the
//! counterexample and their answers, so it can be followed with the counterexample's file alone.

mod longest_order;
mod sentences;

use crate::key_history::{KeyHistory, StateId};
use crate::shrink::Counterexample;
use crate::{Blocked, Configuration, Earlier, Leaves, Needs, Options, Spec, Step, Violation};
use longest_order::{LongestOrder, longest_order};

/// The maximum number of operations that are explained step by step. A larger counterexample is
/// summarised.
const MOST_EXPLAINED: usize = 60;

/// Turns a counterexample into a violation.
pub(crate) fn explain<S: Spec>(
    history: &KeyHistory<S>,
    by: &'static str,
    counterexample: &Counterexample,
    options: &Options<'_>,
) -> Violation {
    let mut operations: Vec<u64> =
        counterexample.calls.iter().map(|place| history.calls[*place as usize].index).collect();
    operations.sort_unstable();
    let earlier = (history.earlier > 0).then(|| Earlier {
        operations: history.earlier,
        state: history.states[0].describe_state(),
    });
    if counterexample.calls.len() > MOST_EXPLAINED {
        return Violation {
            key: history.key.clone(),
            operations,
            earlier,
            by,
            exact: counterexample.exact,
            steps: Vec::new(),
            blocked: Vec::new(),
            others: Vec::new(),
            sentences: sentences::summary(history, counterexample),
        };
    }
    let found = longest_order(history, &counterexample.calls, options);
    let blocked = blocked(history, &counterexample.calls, &found.order, found.states.last());
    let others = found
        .others
        .iter()
        .map(|(order, state)| Configuration {
            order: order.iter().map(|place| history.calls[*place as usize].index).collect(),
            state: state.describe_state(),
            blocked: self::blocked(history, &counterexample.calls, order, Some(state))
                .into_iter()
                .map(|(_, blocked)| blocked)
                .collect(),
        })
        .collect();
    Violation {
        key: history.key.clone(),
        operations,
        earlier,
        by,
        exact: counterexample.exact,
        sentences: sentences::sentences(history, counterexample, &found, &blocked, options),
        steps: steps(history, &found),
        blocked: blocked.into_iter().map(|(_, blocked)| blocked).collect(),
        others,
    }
}

/// Describes an operation with its answer, if it has one.
fn describe<S: Spec>(history: &KeyHistory<S>, place: u32) -> String {
    let call = &history.calls[place as usize];
    S::describe(&call.op, call.answer.as_ref().map(|answer| &answer.ret))
}

fn steps<S: Spec>(history: &KeyHistory<S>, found: &LongestOrder<S>) -> Vec<Step> {
    let before = found.states.iter();
    let after = found.states.iter().skip(1);
    let step = |((place, before), after): ((&u32, &S), &S)| Step {
        operation: history.calls[*place as usize].index,
        text: describe(history, *place),
        before: before.describe_state(),
        after: after.describe_state(),
    };
    found.order.iter().zip(before).zip(after).map(step).collect()
}

/// Returns the operations that could follow `order` in real time, each with the reason why the spec
/// forbids it.
fn blocked<S: Spec>(
    history: &KeyHistory<S>,
    calls: &[u32],
    order: &[u32],
    state: Option<&S>,
) -> Vec<(u32, Blocked)> {
    let left: Vec<u32> = calls.iter().copied().filter(|place| !order.contains(place)).collect();
    let is_next = |place: &&u32| {
        left.iter().all(|other| !history.precedes(*other as usize, **place as usize))
    };
    left.iter()
        .filter(is_next)
        .filter_map(|place| {
            let why = why(history, *place, state?)?;
            let operation = history.calls[*place as usize].index;
            Some((*place, Blocked { operation, text: describe(history, *place), why }))
        })
        .collect()
}

/// Explains why an operation cannot extend a longest legal order that ends in `state`. Returns
/// `None` if the operation is possible in this state.
fn why<S: Spec>(history: &KeyHistory<S>, place: u32, state: &S) -> Option<String> {
    let call = &history.calls[place as usize];
    let finds = state.describe_state();
    let Some(answer) = &call.answer else {
        let next = state.successors(&call.op);
        return match next.iter().find(|next| *next != state) {
            None => Some(format!("may have happened, and changes nothing where it finds {finds}")),
            Some(next) => Some(format!(
                "may have happened here and left {}, which lets no other operation follow",
                next.describe_state()
            )),
        };
    };
    let mut tried = state.clone();
    if tried.is_valid_step(&call.op, &answer.ret) {
        return None;
    }
    Some(match S::shape(&call.op, Some(&answer.ret)).needs {
        Needs::Exactly(needed) => format!("needs {}, finds {finds}", needed.describe_state()),
        Needs::AnythingBut(avoided) => {
            format!("needs anything but {}, finds {finds}", avoided.describe_state())
        }
        Needs::Nothing | Needs::Unclear => {
            let would = state.clone().invoke(&call.op);
            format!("finds {finds}, so the result would be {}", S::describe(&call.op, Some(&would)))
        }
    })
}

/// Returns the state that an answered operation needs, if it needs exactly one.
fn needed_state<S: Spec>(history: &KeyHistory<S>, place: u32) -> Option<StateId> {
    history.calls[place as usize].answer.as_ref()?;
    match history.effects[place as usize].needs() {
        Needs::Exactly(state) => Some(state),
        Needs::Nothing | Needs::AnythingBut(_) | Needs::Unclear => None,
    }
}

/// Returns the state after an operation, if it is always the same.
fn resulting_state<S: Spec>(history: &KeyHistory<S>, place: u32) -> Option<StateId> {
    match history.effects[place as usize].leaves() {
        Leaves::Always(state) => Some(state),
        Leaves::Unchanged | Leaves::Unclear => None,
    }
}
