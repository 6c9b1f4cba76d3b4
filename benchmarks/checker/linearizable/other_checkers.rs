//! Runs the other checkers: stateright's tester and the checker of `todc-utils`.
//!
//! Both get the same calls and the same specs. Neither supports keys, so a history with many keys
//! is split by key before the measurement starts. `todc-utils` does not support unknown outcomes.
//! So such a call is passed as one that ended after all other events, with an answer that is always
//! correct. Stateright's tester supports calls that have not ended.
//!
//! Both only return whether the history is legal.

use crate::families::InitialState;
use checker::{Call, Verdict};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};
use std::marker::PhantomData;
use todc_utils::{Action, History, Specification, WGLChecker};

/// An event: its time, whether it is a return, and the index of the call.
type Event = (u64, bool, usize);

/// Returns all events in order. Calls with equal times are concurrent, so at each time the starts
/// come first.
fn events<S: InitialState>(calls: &[Call<S>]) -> Vec<Event> {
    let starts = calls.iter().enumerate().map(|(place, call)| (call.start, false, place));
    let ends = calls
        .iter()
        .enumerate()
        .filter_map(|(place, call)| Some((call.answer.as_ref()?.end, true, place)));
    let mut events: Vec<Event> = starts.chain(ends).collect();
    events.sort_unstable();
    events
}

fn verdict(legal: bool) -> Verdict {
    if legal { Verdict::Valid } else { Verdict::Invalid }
}

/// Checks a history with stateright's tester.
pub(crate) fn stateright<S: InitialState>(calls: &[Call<S>]) -> Result<Verdict, String> {
    let mut tester = LinearizabilityTester::new(S::initial());
    for (_, ends, place) in events(calls) {
        let call = &calls[place];
        match &call.answer {
            Some(answer) if ends => tester.on_return(call.process, answer.ret.clone())?,
            _ => tester.on_invoke(call.process, call.op.clone())?,
        };
    }
    Ok(verdict(tester.is_consistent()))
}

/// Adapts a spec to `todc-utils`, where an operation includes its answer.
struct Adapted<S>(PhantomData<S>);

impl<S: InitialState> Specification for Adapted<S> {
    type State = S;
    type Operation = (S::Op, Option<S::Ret>);

    fn init() -> S {
        S::initial()
    }

    fn apply((op, ret): &Self::Operation, state: &S) -> (bool, S) {
        let mut next = state.clone();
        let valid = match ret {
            Some(ret) => next.is_valid_step(op, ret),
            None => {
                next.invoke(op);
                true
            }
        };
        (valid, next)
    }
}

/// Checks a history with `todc-utils`.
pub(crate) fn todc<S: InitialState>(calls: &[Call<S>]) -> Verdict {
    if calls.is_empty() {
        return Verdict::Valid;
    }
    let operation = |place: usize| {
        let call: &Call<S> = &calls[place];
        (call.op.clone(), call.answer.as_ref().map(|answer| answer.ret.clone()))
    };
    let mut actions = Vec::with_capacity(2 * calls.len());
    for (_, ends, place) in events(calls) {
        let action = if ends { Action::Response } else { Action::Call };
        actions.push((calls[place].process as usize, action(operation(place))));
    }
    for (place, call) in calls.iter().enumerate().filter(|(_, call)| call.answer.is_none()) {
        actions.push((call.process as usize, Action::Response(operation(place))));
    }
    verdict(WGLChecker::<Adapted<S>>::is_linearizable(History::from_actions(actions)))
}
