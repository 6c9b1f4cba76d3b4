//! Finds the longest legal order of some operations of a counterexample.
//!
//! The length of an order is its number of answered operations. Operations of unknown outcome are
//! included only where needed. For a small counterexample all orders are tried. For a larger one,
//! the search finds an order of everything before the last answer. That order is legal, but may not
//! be the longest.

use crate::Options;
use crate::budget::{Budget, Limits};
use crate::hash::Table;
use crate::key::{KeyHistory, StateId, StateSpace};
use crate::problem::Problem;
use crate::search::{Rules, SearchOutcome, search};

/// A legal order.
#[derive(Default)]
pub(crate) struct LongestOrder {
    /// The order, as indexes into [`KeyHistory::calls`].
    pub(crate) order: Vec<u32>,
    /// The initial state, and the state after each operation of the order.
    pub(crate) states: Vec<StateId>,
    /// Whether all orders were tried. If so, no legal order is longer.
    pub(crate) complete: bool,
    /// Other orders of the same length, each with its final state. They contain different
    /// operations or end in a different state.
    pub(crate) others: Vec<(Vec<u32>, StateId)>,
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
const MOST_VISITS: u64 = 200_000;

/// Finds the longest legal order of some of `calls`. Its states are numbered in `space`.
pub(crate) fn longest_order(
    history: &KeyHistory<'_>,
    space: &mut dyn StateSpace,
    calls: &[u32],
    options: &Options<'_>,
) -> LongestOrder {
    if calls.len() <= ALL_ORDERS_UP_TO {
        let most_visits = MOST_VISITS.min(options.limits.steps) as usize;
        let mut orders = OrderSearch::new(history, space, calls, most_visits);
        // No call is done yet, and state 0 is the initial state.
        orders.extend(0, &mut vec![0], &mut Vec::new());
        let complete = orders.seen.len() < most_visits;
        return LongestOrder { complete, ..orders.best };
    }

    // There are too many calls to try all orders, so search the part before the last answer.
    let steps = options.limits.steps.min(MOST_STEPS);
    let mut budget = Budget::new(Limits { steps, ..options.limits }, options.stop);
    let problem = Problem::new(history, calls, history.last_end(calls).saturating_sub(1));
    let order = match search(history, &problem, Rules::ALL, &mut budget).0 {
        SearchOutcome::Legal(order) => order,
        SearchOutcome::Illegal | SearchOutcome::Halted(_) => Vec::new(),
    };

    let mut states = vec![0];
    for &place in &order {
        states.push(space.apply(states[states.len() - 1], place));
    }
    LongestOrder { order, states, complete: false, others: Vec::new() }
}

struct OrderSearch<'a> {
    history: &'a KeyHistory<'a>,
    space: &'a mut dyn StateSpace,
    calls: &'a [u32],
    /// The predecessors of each call, as a bit mask.
    before: Vec<u32>,
    seen: Table<(u32, StateId), ()>,
    most_visits: usize,
    /// The score of `best`. More answered operations win, and then the shorter order.
    score: (usize, std::cmp::Reverse<usize>),
    best: LongestOrder,
}

impl<'a> OrderSearch<'a> {
    fn new(
        history: &'a KeyHistory<'a>,
        space: &'a mut dyn StateSpace,
        calls: &'a [u32],
        most_visits: usize,
    ) -> Self {
        // For each call, the calls that must precede it, as a bit set of indexes into `calls`.
        let before = calls
            .iter()
            .map(|call| {
                (0..calls.len())
                    .filter(|other| history.precedes(calls[*other], *call))
                    .fold(0, |set, other| set | 1 << other)
            })
            .collect();
        Self {
            history,
            space,
            calls,
            before,
            seen: Table::default(),
            most_visits,
            score: (0, std::cmp::Reverse(usize::MAX)),
            best: LongestOrder::default(),
        }
    }

    /// Records `order` if it is the best so far, or as an alternative if it is equally good. The
    /// best order has the most answered calls, and then the fewest calls in total.
    fn record_if_best(&mut self, states: &[StateId], order: &[u32]) {
        let is_answered = |place: &&u32| self.history.span(**place).end.is_some();
        let answered = order.iter().filter(is_answered).count();
        let score = (answered, std::cmp::Reverse(order.len()));
        if score > self.score {
            self.score = score;
            let order = order.to_vec();
            let states = states.to_vec();
            self.best = LongestOrder { order, states, complete: false, others: Vec::new() };
        } else if score == self.score && !order.is_empty() && self.best.others.len() < MOST_OTHERS {
            self.best.others.push((order.to_vec(), states[states.len() - 1]));
        }
    }

    /// Extends `order` in every legal way, and records the best orders in `self.best`.
    ///
    /// `done` has one bit for each of `self.calls`, set if the call is in `order`. `states` holds
    /// the initial state and the state after each call. The recursion depth is the number of calls,
    /// which is small.
    fn extend(&mut self, done: u32, states: &mut Vec<StateId>, order: &mut Vec<u32>) {
        let state = states[states.len() - 1];
        if self.seen.len() >= self.most_visits || self.seen.insert((done, state), ()).is_some() {
            return;
        }
        self.record_if_best(states, order);

        for (bit, &place) in self.calls.iter().enumerate() {
            let is_done = done >> bit & 1 == 1;
            let awaits_predecessor = self.before[bit] & !done != 0;
            if is_done || awaits_predecessor {
                continue;
            }

            let use_answer = true;
            let (successors, _) = self.space.successors(state, place, use_answer);
            for after in successors {
                // A call of unknown outcome is needed only if it changes the state.
                if after == state && self.history.span(place).end.is_none() {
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
