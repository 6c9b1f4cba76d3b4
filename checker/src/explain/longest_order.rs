//! Finds the longest legal order of some operations of a counterexample.
//!
//! The length of an order is its number of answered operations. Operations of unknown outcome are
//! included only where needed. For a small counterexample all orders are tried. For a larger one,
//! the search finds an order of everything before the last answer. That order is legal, but may not
//! be the longest.

use crate::budget::{Budget, Limits};
use crate::hash::Table;
use crate::key_history::KeyHistory;
use crate::problem::Problem;
use crate::search::{Rules, SearchOutcome, search};
use crate::{Options, Spec};

/// A legal order.
pub(crate) struct LongestOrder<S> {
    /// The order, as indexes into [`KeyHistory::calls`].
    pub(crate) order: Vec<u32>,
    /// The initial state, and the state after each operation of the order.
    pub(crate) states: Vec<S>,
    /// Whether all orders were tried. If so, no legal order is longer.
    pub(crate) complete: bool,
    /// Other orders of the same length, each with its final state. They contain different
    /// operations or end in a different state.
    pub(crate) others: Vec<(Vec<u32>, S)>,
}

/// The maximum number of operations for which all orders are tried.
const ALL_ORDERS_UP_TO: usize = 20;
/// The step limit for the search in a larger counterexample. The result only affects the
/// explanation.
const MOST_STEPS: u64 = 1_000_000;
/// The maximum number of alternative orders of the same length to return.
const MOST_OTHERS: usize = 7;
/// The maximum number of configurations to explore. A configuration is a set of linearized
/// operations and the resulting state.
const MOST_VISITS: usize = 200_000;

/// Finds the longest legal order of some of `calls`.
pub(crate) fn longest_order<S: Spec>(
    history: &KeyHistory<S>,
    calls: &[u32],
    options: &Options<'_>,
) -> LongestOrder<S> {
    if calls.len() <= ALL_ORDERS_UP_TO {
        let mut orders = OrderSearch::new(history, calls);
        orders.extend(0, &mut vec![history.states[0].clone()], &mut Vec::new());
        let complete = orders.seen.len() < MOST_VISITS;
        return LongestOrder { complete, ..orders.best };
    }
    let steps = options.limits.steps.min(MOST_STEPS);
    let mut budget = Budget::new(Limits { steps, ..options.limits }, options.stop);
    let last = calls
        .iter()
        .filter_map(|place| history.calls[*place as usize].answer.as_ref())
        .map(|answer| answer.end)
        .max()
        .unwrap_or(0);
    let problem = Problem::new(history, calls, last.saturating_sub(1));
    match search(history, &problem, Rules::ALL, &mut budget).0 {
        SearchOutcome::Legal(order) => replay(history, order),
        SearchOutcome::Illegal | SearchOutcome::Halted(_) => replay(history, Vec::new()),
    }
}

fn replay<S: Spec>(history: &KeyHistory<S>, order: Vec<u32>) -> LongestOrder<S> {
    let mut states = vec![history.states[0].clone()];
    for place in &order {
        let call = &history.calls[*place as usize];
        let mut state = states[states.len() - 1].clone();
        match &call.answer {
            // `is_valid_step` uses the recorded answer, which may contain more than `invoke` would
            // return, such as a token.
            Some(answer) => {
                state.is_valid_step(&call.op, &answer.ret);
            }
            None => drop(state.invoke(&call.op)),
        }
        states.push(state);
    }
    LongestOrder { order, states, complete: false, others: Vec::new() }
}

struct OrderSearch<'a, S: Spec> {
    history: &'a KeyHistory<S>,
    calls: &'a [u32],
    /// The predecessors of each call, as a bit mask.
    before: Vec<u32>,
    seen: Table<(u32, S), ()>,
    score: (usize, std::cmp::Reverse<usize>),
    best: LongestOrder<S>,
}

impl<'a, S: Spec> OrderSearch<'a, S> {
    fn new(history: &'a KeyHistory<S>, calls: &'a [u32]) -> Self {
        let before = calls
            .iter()
            .map(|call| {
                (0..calls.len())
                    .filter(|other| history.precedes(calls[*other] as usize, *call as usize))
                    .fold(0, |set, other| set | 1 << other)
            })
            .collect();
        Self {
            history,
            calls,
            before,
            seen: Table::default(),
            score: (0, std::cmp::Reverse(usize::MAX)),
            best: LongestOrder {
                order: Vec::new(),
                states: vec![history.states[0].clone()],
                complete: false,
                others: Vec::new(),
            },
        }
    }

    /// Extends an order in every possible way. The recursion depth is the number of calls, which is
    /// small.
    fn extend(&mut self, done: u32, states: &mut Vec<S>, order: &mut Vec<u32>) {
        let state = states[states.len() - 1].clone();
        if self.seen.len() >= MOST_VISITS || self.seen.insert((done, state.clone()), ()).is_some() {
            return;
        }
        let is_answered = |place: &&u32| self.history.calls[**place as usize].answer.is_some();
        let answered = order.iter().filter(is_answered).count();
        let score = (answered, std::cmp::Reverse(order.len()));
        if score > self.score {
            self.score = score;
            let (order, states) = (order.clone(), states.clone());
            self.best = LongestOrder { order, states, complete: false, others: Vec::new() };
        } else if score == self.score && !order.is_empty() && self.best.others.len() < MOST_OTHERS {
            self.best.others.push((order.clone(), state.clone()));
        }
        for (bit, &place) in self.calls.iter().enumerate() {
            if done >> bit & 1 == 1 || self.before[bit] & !done != 0 {
                continue;
            }
            let call = &self.history.calls[place as usize];
            let mut tried = state.clone();
            let next = match &call.answer {
                None => state.successors(&call.op),
                Some(answer) if tried.is_valid_step(&call.op, &answer.ret) => vec![tried],
                Some(_) => Vec::new(),
            };
            for after in next {
                if call.answer.is_none() && after == state {
                    continue;
                }
                states.push(after);
                order.push(place);
                self.extend(done | 1 << bit, states, order);
                order.pop();
                states.pop();
            }
        }
    }
}
