//! Follows all legal orders of one key's calls at once, to find the moments at which they agree on the state.
//!
//! The checker's search follows one order at a time, so it cannot tell that. The sweep goes from return to return, and
//! places calls as late as possible. A call that would leave the state as it is causes no branch: it is marked as
//! *satisfied*, and may still be placed later with an effect. Calls with equal times count as concurrent.

use super::evaluator::TextId;
use super::spec::Possible;
use checker::Call;
use std::collections::{HashSet, VecDeque};

/// A set of open calls. A call's *slot* is its bit in the set, and is reused after the call returns.
type Slots = u128;

/// How many of the latest cuts are kept.
const MAX_CUTS: usize = 256;

/// The end of some legal orders.
#[derive(Clone, PartialEq, Eq)]
struct Configuration {
    state: Possible,
    /// The open calls that are in the order.
    placed: Slots,
    /// The open calls that could be in the order without an effect, and are not `placed`.
    satisfied: Slots,
}

impl Configuration {
    /// Returns whether both have the same state and have placed the same calls, apart from those of `unknown` outcome.
    fn agrees_with(&self, other: &Self, unknown: Slots) -> bool {
        let placed_differently = self.placed ^ other.placed;
        placed_differently & !unknown == 0 && self.state == other.state
    }

    /// Returns whether `other` is superfluous, because this configuration can continue in every way that `other` can.
    fn covers(&self, other: &Self, unknown: Slots) -> bool {
        let places_no_more = self.placed & !other.placed == 0;
        let satisfies_no_fewer = other.satisfied & !self.satisfied == 0;
        places_no_more && satisfies_no_fewer && self.agrees_with(other, unknown)
    }
}

/// A moment at which all legal orders have led to one state, with the same answered calls.
pub(super) struct Cut {
    pub(super) state: TextId,
    /// How many calls had started.
    pub(super) started: usize,
    /// The open calls that may still be placed, and whether some order had satisfied them.
    pub(super) open: Vec<(usize, bool)>,
}

/// The result of a sweep. Calls are identified by their positions.
pub(super) struct Sweep {
    /// The first call to return that no legal order contains.
    pub(super) stuck: Option<usize>,
    /// How many calls had started by then.
    pub(super) started: usize,
    /// For each call, whether it changes the state in some legal order.
    pub(super) has_effect: Vec<bool>,
    /// The latest cuts, oldest first.
    pub(super) cuts: VecDeque<Cut>,
}

/// Sweeps `calls`, which are sorted by start, up to the returns at the time `until`. Each step is taken from `budget`.
///
/// The sweep stops early at the first returning call that no legal order contains. The result holds that call, if any,
/// how many calls had started, which calls can change the state, and the latest cuts. A *cut* is a moment at which all
/// legal orders agree on the state and the answered calls, so an excerpt of the history can begin there.
///
/// Returns `None` if the budget is spent, a step cannot be evaluated, or the open calls need more than the 128 [`Slots`].
pub(super) fn sweep(
    start: &Possible,
    calls: &[Call<Possible>],
    until: u64,
    budget: &mut usize,
) -> Option<Sweep> {
    let end = |(place, call): (usize, &Call<Possible>)| Some((call.answer.as_ref()?.end, place));
    let mut returns = Vec::from_iter(calls.iter().enumerate().filter_map(end));
    returns.sort_unstable();

    let has_effect = vec![false; calls.len()];
    let mut sweeper = Sweeper {
        calls,
        budget,
        slots: Vec::new(),
        unknown: 0,
        frontier: vec![Configuration { state: start.clone(), placed: 0, satisfied: 0 }],
        found: Sweep { stuck: None, started: 0, has_effect, cuts: VecDeque::new() },
    };

    for (end, place) in returns.into_iter().take_while(|(end, _)| *end <= until) {
        sweeper.note_cut();
        sweeper.admit(end)?;
        sweeper.complete(place)?;
        if sweeper.frontier.is_empty() {
            sweeper.found.stuck = Some(place);
            break;
        }
    }
    Some(sweeper.found)
}

struct Sweeper<'a> {
    calls: &'a [Call<Possible>],
    budget: &'a mut usize,
    /// The open call in each slot.
    slots: Vec<Option<usize>>,
    /// The slots of the calls with unknown outcomes.
    unknown: Slots,
    frontier: Vec<Configuration>,
    found: Sweep,
}

impl Sweeper<'_> {
    /// Returns the bit and the position of each open call.
    fn open(&self) -> Vec<(Slots, usize)> {
        let open = |(slot, call): (usize, &Option<usize>)| Some((1 << slot, (*call)?));
        self.slots.iter().enumerate().filter_map(open).collect()
    }

    fn spend(&mut self, steps: usize) -> Option<()> {
        let left = self.budget.checked_sub(steps);
        *self.budget = left.unwrap_or(0);
        left.map(drop)
    }

    /// Opens the calls that start up to `time`.
    /// Returns `None` if the [`Slots`] run out.
    fn admit(&mut self, time: u64) -> Option<()> {
        while let Some(call) = self.calls.get(self.found.started).filter(|call| call.start <= time)
        {
            // An unanswered read neither changes nor shows anything, so it needs no slot.
            if call.answer.is_some() || !call.op.input.is_read {
                let slot = self.slots.iter().position(Option::is_none).unwrap_or(self.slots.len());
                let bit = Slots::checked_shl(1, slot as u32)?;
                self.slots.resize(self.slots.len().max(slot + 1), None);
                self.slots[slot] = Some(self.found.started);
                self.unknown |= if call.answer.is_none() { bit } else { 0 };
            }
            self.found.started += 1;
        }
        Some(())
    }

    /// Extends every order until it contains the call at `place`, and closes that call.
    ///
    /// Returns `None` if the budget is spent or a step cannot be evaluated.
    fn complete(&mut self, place: usize) -> Option<()> {
        let slot = self.slots.iter().position(|call| *call == Some(place))?;
        let call_bit: Slots = 1 << slot;
        let complete = self.extend_frontier(place, call_bit)?;
        self.slots[slot] = None;
        for mut configuration in complete {
            configuration.placed &= !call_bit;
            configuration.satisfied &= !call_bit;
            self.add(configuration)?;
        }
        Some(())
    }

    /// Empties the frontier, and returns its *complete* extensions: those in which the call at `place` is placed or
    /// satisfied. `call_bit` is the slot of that call.
    fn extend_frontier(&mut self, place: usize, call_bit: Slots) -> Option<Vec<Configuration>> {
        let open = self.open();
        // Each configuration, with whether the call was already satisfied in its predecessor.
        let mut pending =
            Vec::from_iter(self.frontier.drain(..).map(|configuration| (configuration, false)));
        let mut seen = HashSet::new();
        let mut complete = Vec::new();
        while let Some((mut configuration, extends_complete_order)) = pending.pop() {
            if configuration.placed & call_bit != 0 {
                complete.push(configuration);
                continue;
            }
            let Configuration { state, placed, satisfied } = &configuration;
            if !seen.insert((state.states.clone(), *placed, *satisfied, extends_complete_order)) {
                continue;
            }

            let successors = self.successors(&mut configuration, &open)?;
            // Orders that only extend a complete one can be formed later, unless they give the call an effect.
            let is_satisfied = configuration.satisfied & call_bit != 0;
            if !is_satisfied || !self.calls[place].op.is_pure {
                pending.extend(successors.into_iter().map(|next| (next, is_satisfied)));
            }
            if is_satisfied && !extends_complete_order {
                complete.push(configuration);
            }
        }

        Some(complete)
    }

    /// Marks the calls that are satisfied in `from`, and returns the configurations after each call with an effect.
    fn successors(
        &mut self,
        from: &mut Configuration,
        open: &[(Slots, usize)],
    ) -> Option<Vec<Configuration>> {
        self.spend(open.len())?;
        let mut moves = Vec::new();
        for (bit, place) in open.iter().filter(|(bit, _)| from.placed & bit == 0) {
            let call = &self.calls[*place];
            let states =
                from.state.after(&call.op, call.answer.as_ref().map(|answer| &answer.ret))?;
            if states == from.state.states {
                // A call of unknown outcome never returns, so it need not be satisfied.
                from.satisfied |= bit & !self.unknown;
            } else if !states.is_empty() {
                self.found.has_effect[*place] = true;
                moves.push((*bit, states));
            }
        }

        // The successors are built last, so that they inherit every satisfied call.
        let next = |(bit, states): (Slots, _)| Configuration {
            state: from.state.with_states(states),
            placed: from.placed | bit,
            satisfied: from.satisfied & !bit,
        };
        Some(moves.into_iter().map(next).collect())
    }

    /// Adds a configuration to the frontier, which keeps none that another one makes superfluous.
    fn add(&mut self, new: Configuration) -> Option<()> {
        const CONFIGURATIONS_PER_STEP: usize = 8;
        self.spend(self.frontier.len() / CONFIGURATIONS_PER_STEP)?;
        let unknown = self.unknown;
        if !self.frontier.iter().any(|old| old.covers(&new, unknown)) {
            self.frontier.retain(|old| !new.covers(old, unknown));
            self.frontier.push(new);
        }
        Some(())
    }

    /// Records a cut if all legal orders have led to one state, with the same answered calls.
    fn note_cut(&mut self) {
        let first = &self.frontier[0];
        let all = &self.frontier;
        let [state] = &first.state.states[..] else { return };
        if !all.iter().all(|configuration| configuration.agrees_with(first, self.unknown)) {
            return;
        }
        let mut open = Vec::new();
        for (bit, place) in self.open() {
            let is_unplaced_in_some = all.iter().any(|order| order.placed & bit == 0);
            if is_unplaced_in_some {
                let is_satisfied_in_some = all.iter().any(|order| order.satisfied & bit != 0);
                open.push((place, is_satisfied_in_some));
            }
        }
        let cut = Cut { state: *state, started: self.found.started, open };
        if self.found.cuts.len() == MAX_CUTS {
            self.found.cuts.pop_front();
        }
        self.found.cuts.push_back(cut);
    }
}
