//! Explains why a counterexample is illegal.
//!
//! An explanation shows a longest legal order of some of the operations, with the state before and
//! after each operation. For each operation that could come next in real time, it says why the spec
//! forbids it. The explanation also states these facts in sentences, and says which operations had
//! finished before others started. The explanation refers only to the operations of the
//! counterexample and their answers, so it can be followed with the counterexample's file alone.

mod longest_order;
mod sentences;

use crate::key::{KeyHistory, StateId, StateSpace};
use crate::shrink::Counterexample;
use crate::{Blocked, Configuration, Earlier, Options, Precondition, Step, Violation};
use longest_order::{LongestOrder, longest_order};
use sentences::DeadEnd;

/// The maximum number of operations that are explained step by step. A larger counterexample is
/// summarised.
const MOST_EXPLAINED: usize = 60;

/// Turns a counterexample into a violation: a longest legal order, the operations that cannot
/// follow it, and sentences that say so. A large counterexample gets only a summary. `by` names the
/// algorithm that found the history illegal.
pub(crate) fn explain(
    history: &KeyHistory<'_>,
    by: &'static str,
    counterexample: &Counterexample,
    options: &Options<'_>,
) -> Violation {
    let indexes = |places: &[u32]| places.iter().map(|place| history.calls.index(*place)).collect();
    let mut operations: Vec<u64> = indexes(&counterexample.calls);
    operations.sort_unstable();
    // An excerpt replaces its earlier operations by the state that they left.
    let earlier = (history.calls.earlier() > 0).then(|| Earlier {
        operations: history.calls.earlier(),
        state: history.calls.describe_state(0),
    });

    let mut violation = Violation {
        key: history.key.clone(),
        operations,
        earlier,
        by,
        exact: counterexample.exact,
        is_unconfirmed: false,
        steps: Vec::new(),
        blocked: Vec::new(),
        others: Vec::new(),
        sentences: Vec::new(),
    };
    if counterexample.calls.len() > MOST_EXPLAINED {
        violation.sentences = sentences::summary(history, counterexample);
        return violation;
    }

    let calls = &counterexample.calls;
    // The space begins with a single state: the initial state, which has the number 0.
    let mut space = history.calls.state_space(1);
    let found = longest_order(history, &mut *space, calls, options);
    violation.steps = steps(history, &*space, &found);

    let LongestOrder { order, states, complete, others } = found;
    let mut dead_end = |order: Vec<u32>, state: StateId| DeadEnd {
        blocked: blocked(history, &mut *space, calls, &order, state),
        state: space.describe(state),
        order,
    };
    let longest = dead_end(order, states[states.len() - 1]);
    let others: Vec<DeadEnd> =
        others.into_iter().map(|(order, state)| dead_end(order, state)).collect();
    violation.sentences =
        sentences::sentences(history, counterexample, (&longest, complete), &others, options);

    let configuration = |DeadEnd { order, state, blocked }| Configuration {
        order: indexes(&order),
        state,
        blocked: blocked.into_iter().map(|(_, blocked)| blocked).collect(),
    };
    violation.blocked = configuration(longest).blocked;
    violation.others = others.into_iter().map(configuration).collect();
    violation
}

fn steps(history: &KeyHistory<'_>, space: &dyn StateSpace, found: &LongestOrder) -> Vec<Step> {
    let step = |(place, states): (&u32, &[StateId])| Step {
        operation: history.calls.index(*place),
        text: history.calls.describe(*place),
        before: space.describe(states[0]),
        after: space.describe(states[1]),
    };
    found.order.iter().zip(found.states.windows(2)).map(step).collect()
}

/// Returns the operations that could follow `order` in real time, each with the reason why the spec
/// forbids it.
fn blocked(
    history: &KeyHistory<'_>,
    space: &mut dyn StateSpace,
    calls: &[u32],
    order: &[u32],
    state: StateId,
) -> Vec<(u32, Blocked)> {
    let left: Vec<u32> = calls.iter().copied().filter(|place| !order.contains(place)).collect();
    let is_next = |place: &&u32| left.iter().all(|other| !history.precedes(*other, **place));
    left.iter()
        .filter(is_next)
        .filter_map(|&place| {
            let why = why(history, space, place, state)?;
            let operation = history.calls.index(place);
            let text = history.calls.describe(place);
            Some((place, Blocked { operation, text, why }))
        })
        .collect()
}

/// Explains why an operation cannot extend a longest legal order that ends in `state`. An operation
/// of unknown outcome is always possible, so its text says why it does not help. Returns `None` for
/// an answered operation that is possible in this state.
pub(crate) fn why(
    history: &KeyHistory<'_>,
    space: &mut dyn StateSpace,
    place: u32,
    state: StateId,
) -> Option<String> {
    let finds = space.describe(state);
    let use_answer = true;
    let (successors, _) = space.successors(state, place, use_answer);
    if history.span(place).end.is_none() {
        return Some(match successors.into_iter().find(|next| *next != state) {
            None => format!("may have happened, and changes nothing where it finds {finds}"),
            Some(next) => format!(
                "may have happened here and left {}, which lets no other operation follow",
                space.describe(next)
            ),
        });
    }

    if !successors.is_empty() {
        return None;
    }
    let needs = history.effects[place as usize].needs();
    Some(match needs.map(|state| history.calls.describe_state(state)) {
        Precondition::Exactly(needed) => format!("needs {needed}, finds {finds}"),
        Precondition::AnythingBut(avoided) => {
            format!("needs anything but {avoided}, finds {finds}")
        }
        Precondition::Nothing | Precondition::Unclear => {
            format!("finds {finds}, so the result would be {}", space.describe_result(state, place))
        }
    })
}
