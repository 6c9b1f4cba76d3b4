//! Checks a history with stateright's tester.
//!
//! The tester is generic, and takes long to compile for each spec. So it always gets the same spec,
//! [`Numbered`], which passes each step on to the real one.

use crate::key::coarse::Span;
use crate::{Call, SequentialSpec, Spec, sort};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};
use std::cell::RefCell;

/// Applies a call to a state, both given by number, and returns the next state. If the last argument
/// is true, the call must get its recorded answer, or the result is `None`.
type Transition<'a> = &'a dyn Fn(usize, usize, bool) -> Option<usize>;

/// A spec whose states are numbers, and whose operations are the indexes of calls.
#[derive(Clone)]
struct Numbered<'a> {
    state: usize,
    step: Transition<'a>,
}

impl SequentialSpec for Numbered<'_> {
    type Op = usize;
    type Ret = ();

    fn invoke(&mut self, place: &usize) {
        self.state = (self.step)(self.state, *place, false).expect("any answer is allowed");
    }

    fn is_valid_step(&mut self, place: &usize, (): &()) -> bool {
        let next = (self.step)(self.state, *place, true);
        self.state = next.unwrap_or(self.state);
        next.is_some()
    }
}

/// Returns whether the tester finds the history linearizable.
pub(crate) fn stateright_says<S: Spec>(initial: &S, calls: &[Call<S>]) -> bool {
    let states = RefCell::new(vec![initial.clone()]);
    let step = |state: usize, place: usize, use_answer: bool| {
        let mut states = states.borrow_mut();
        let call = &calls[place];
        let mut state = states[state].clone();
        match &call.answer {
            Some(answer) if use_answer => {
                state.is_valid_step(&call.op, &answer.ret).then_some(())?
            }
            _ => drop(state.invoke(&call.op)),
        }
        states.push(state);
        Some(states.len() - 1)
    };
    is_consistent(&calls.iter().map(Span::of).collect::<Vec<Span>>(), &step)
}

/// Runs the tester. It has no timestamps and only sees the order of the events.
fn is_consistent(calls: &[Span], step: Transition<'_>) -> bool {
    let mut events: Vec<(u64, bool, usize)> = Vec::new();
    for (place, call) in calls.iter().enumerate() {
        events.push((call.start, false, place));
        events.extend(call.end.map(|end| (end, true, place)));
    }
    sort::by_keys(&mut events, |&(time, returns, _)| (time, returns.into()));
    let mut tester = LinearizabilityTester::new(Numbered { state: 0, step });
    for (_, returns, place) in events {
        let recorded = match returns {
            true => tester.on_return(calls[place].process, ()),
            false => tester.on_invoke(calls[place].process, place),
        };
        recorded.expect("a process is sequential");
    }
    tester.is_consistent()
}
