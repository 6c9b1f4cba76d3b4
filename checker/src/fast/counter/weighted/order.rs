//! Finds a legal order for a counter that only grows.
//!
//! The reads of such a counter come in the order of their values. The adds between two successive
//! values sum to their difference and form a *gap*. The gaps are filled one after another. This is
//! a beam search: it tries several sets of adds for each gap, and keeps the cheapest partial
//! solutions:
//!
//! - The later an add ends, the more it costs to count the add now. So adds that end soon are
//!   counted soon, which leaves choices for later. Adds of unknown outcome can wait forever and
//!   cost the most.
//! - An add that ended before a read of the gap starts has to be counted now.
//! - A choice is dropped if some later read would then have to count more than it shows.
//!
//! If no choice is left, the search backtracks a few gaps and retries with a wider beam.

use super::gaps::{Choice, Gap, NONE, fill, gaps, order, sorted_reads};
use super::history::{Add, History, UNENDED};
use super::subsets::{Item, Subset, subsets};
use crate::{Budget, Halt};

/// The beam width of the first attempt. With few clients, there are seldom more partial solutions
/// than this.
const WIDTH: usize = 4;
/// The beam width of each retry. Each retry also backtracks twice as far, which helps more than a
/// wider beam if the amounts are small.
const WIDER: [usize; 7] = [16, 16, 32, 64, 64, 256, 1_024];
/// How many sets of adds to try per gap and partial solution.
const CHOICES: usize = 3;
/// The maximum number of adds of unknown outcome that are kept as candidates for later reads.
const MOST_UNKNOWN: usize = 256;
/// How many of the most recent adds of unknown outcome are candidates for a gap. Such adds usually
/// take effect soon or never.
const LATEST_UNKNOWN: usize = 24;
/// How many older adds of unknown outcome to keep as extra candidates, in case the open adds are
/// not enough.
const RESERVE: usize = 8;
/// The maximum number of candidate adds in one subset-sum search.
const MOST_ITEMS: usize = 96;
/// Approximate bytes held per add.
const BYTES_PER_ADD: usize = 256;
/// Approximate bytes held per [`Choice`].
const BYTES_PER_CHOICE: usize = 64;

/// A partial solution: a choice of adds that explains all reads up to some value.
#[derive(Clone)]
struct PartialSolution {
    /// Started adds that are not counted yet, sorted by end.
    open: Vec<u32>,
    /// Started adds of unknown outcome that are not counted yet, sorted by start.
    unknown: Vec<u32>,
    /// Counted adds that ended after the latest explained read had started, sorted by end.
    ahead: Vec<u32>,
    /// The sum of the counted adds of unknown outcome.
    extra: i64,
    cost: i64,
    choice: u32,
}

/// The partial solutions that explain all reads up to some value.
struct Layer {
    states: Vec<PartialSolution>,
    /// The number of adds that started early enough to be counted by these reads.
    started: usize,
}

struct GapFiller<'a> {
    adds: &'a [Add],
    gaps: &'a [Gap],
    choices: Vec<Choice>,
}

/// Finds a legal order, as call indices. `None` means that no order was found, although there may
/// be one.
pub(super) fn find(history: &History, budget: &mut Budget<'_>) -> Result<Option<Vec<u32>>, Halt> {
    let reads = sorted_reads(history);
    budget.spend((history.adds.len() + reads.len()) as u64)?;
    let gaps = gaps(&history.adds, &reads);
    let mut filler = GapFiller { adds: &history.adds, gaps: &gaps, choices: Vec::new() };
    let Some(last) = filler.fill(budget)? else { return Ok(None) };
    let PartialSolution { open, choice, .. } = &last.states[0];
    let chosen = (&mut filler.choices[..], *choice);
    Ok(Some(order(history, &reads, &gaps, chosen, (open, last.started))))
}

impl GapFiller<'_> {
    /// Finds the adds that each read has counted. Returns the partial solutions that are left after
    /// the last value, or `None` if there are none.
    fn fill(&mut self, budget: &mut Budget<'_>) -> Result<Option<Layer>, Halt> {
        let first = PartialSolution {
            open: Vec::new(),
            unknown: Vec::new(),
            ahead: Vec::new(),
            extra: 0,
            cost: 0,
            choice: NONE,
        };
        let first = Layer { states: vec![first], started: 0 };
        fill(self.gaps.len(), first, (WIDTH, &WIDER), |gap, layer, width| {
            let next = self.after(gap, layer, width, budget)?;
            budget.hold(
                (BYTES_PER_CHOICE * self.choices.len() + BYTES_PER_ADD * self.adds.len()) as u64,
            )?;
            Ok((!next.states.is_empty()).then_some(next))
        })
    }

    /// Extends the partial solutions to the next value. Returns the cheapest results.
    fn after(
        &mut self,
        gap: usize,
        layer: &Layer,
        width: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Layer, Halt> {
        let until = self.gaps[gap].until;
        let new = self.adds[layer.started..].iter().take_while(|add| add.start <= until).count();
        let started = layer.started + new;
        let (mut known, unknown): (Vec<u32>, Vec<u32>) =
            (layer.started as u32..started as u32).partition(|add| self.end(*add) < UNENDED);
        known.sort_unstable_by_key(|add| self.end(*add));
        let mut states = Vec::with_capacity(layer.states.len());
        let mut choices: Vec<(i64, usize, Subset)> = Vec::new();
        for (place, state) in layer.states.iter().enumerate() {
            let mut state = state.clone();
            budget.spend((state.open.len() + state.ahead.len() + new) as u64)?;
            state.open.extend(&known);
            state.open.sort_by_key(|add| self.end(*add));
            state.unknown.extend(&unknown);
            let old = state.unknown.len().saturating_sub(MOST_UNKNOWN);
            state.unknown.drain(..old);
            for subset in self.choices_for(gap, &state, CHOICES * width, budget)? {
                choices.push((state.cost + subset.cost, place, subset));
            }
            states.push(state);
        }
        choices.sort_unstable();
        let mut next: Vec<PartialSolution> = Vec::new();
        for (cost, place, subset) in choices {
            if next.len() == width {
                break;
            }
            let state = &states[place];
            budget.spend((state.open.len() + state.ahead.len()) as u64)?;
            let Some(mut state) = self.with(gap, state, &subset.adds, budget)? else { continue };
            if next.iter().any(|other| other.open == state.open && other.unknown == state.unknown) {
                continue;
            }
            self.choices.push(Choice { before: state.choice, adds: subset.adds });
            (state.choice, state.cost) = (self.choices.len() as u32 - 1, cost);
            next.push(state);
        }
        let least = next.first().map_or(0, |state| state.cost);
        for state in &mut next {
            state.cost -= least;
        }
        Ok(Layer { states: next, started })
    }

    fn end(&self, add: u32) -> u32 {
        self.adds[add as usize].end
    }

    fn sum(&self, adds: &[u32]) -> i64 {
        adds.iter().map(|add| self.adds[*add as usize].amount).sum()
    }

    /// Returns candidate sets of adds that fill a gap.
    fn choices_for(
        &self,
        gap: usize,
        state: &PartialSolution,
        most: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<Subset>, Halt> {
        let Gap { sum, from, until, .. } = self.gaps[gap];
        let item = |add: u32| {
            let Add { end, amount, .. } = self.adds[add as usize];
            Item { add, amount, cost: cost(end.saturating_sub(from)) }
        };
        let mut due = state.open.partition_point(|add| self.end(*add) < from);
        let mut rest = sum - self.sum(&state.open[..due]);
        // If there are very many adds, those that end first are counted without trying
        // alternatives.
        let several = self.sum(&state.open[due..]) / (state.open.len() - due).max(1) as i64 * 12;
        while state.open.len() - due > 16 && rest > several.max(1) {
            rest -= self.adds[state.open[due] as usize].amount;
            due += 1;
        }
        let mut found = Vec::new();
        let mut more = 1;
        // If an add is counted, every add that ended before it started must be counted as well. So
        // this loop counts the adds that end first, a few more in each round. The other adds of a
        // set are chosen freely among those that started before the next uncounted add ends.
        while rest >= 0 {
            let limit = state.open.get(due).map_or(until, |add| until.min(self.end(*add)));
            let latest = state.unknown.len().saturating_sub(LATEST_UNKNOWN);
            let reserve = &state.unknown[..latest.min(RESERVE)];
            let unknown = state.unknown[latest..].iter().chain(reserve);
            let open = state.open[due..].iter().chain(unknown);
            let items = open.filter(|add| self.adds[**add as usize].start <= limit);
            let items: Vec<Item> = items.map(|add| item(*add)).take(MOST_ITEMS).collect();
            let counted = &state.open[..due];
            let cost: i64 = counted.iter().map(|add| item(*add).cost).sum();
            for mut subset in subsets(&items, rest, most, budget)? {
                subset.cost += cost;
                subset.adds.extend(counted);
                found.push(subset);
            }
            if limit == until {
                break;
            }
            let next = (due + more).min(state.open.len());
            rest -= self.sum(&state.open[due..next]);
            (due, more) = (next, if most > CHOICES * WIDTH { 1 } else { more * 2 });
        }
        Ok(found)
    }

    /// Extends a partial solution with the `chosen` adds. Returns `None` if the result cannot lead
    /// to a legal order.
    fn with(
        &self,
        gap: usize,
        state: &PartialSolution,
        chosen: &[u32],
        budget: &mut Budget<'_>,
    ) -> Result<Option<PartialSolution>, Halt> {
        let from = self.gaps[gap].from;
        let left = |adds: &[u32]| {
            adds.iter().copied().filter(|add| !chosen.contains(add)).collect::<Vec<u32>>()
        };
        let open = left(&state.open);
        let latest = chosen.iter().map(|add| self.adds[*add as usize].start).max().unwrap_or(0);
        if open.first().is_some_and(|add| self.end(*add) < latest) {
            return Ok(None);
        }
        let (known, unknown): (Vec<u32>, Vec<u32>) =
            chosen.iter().partition(|add| self.end(**add) < UNENDED);
        let mut ahead = state.ahead.clone();
        ahead.extend(known);
        ahead.retain(|add| self.end(*add) >= from);
        ahead.sort_by_key(|add| self.end(*add));
        let extra = state.extra + self.sum(&unknown);
        let mut early = extra + self.sum(&ahead);
        let mut ending = ahead.iter().peekable();
        for later in &self.gaps[gap + 1..] {
            budget.spend(1)?;
            while let Some(add) = ending.next_if(|add| self.end(**add) < later.from) {
                early -= self.adds[*add as usize].amount;
            }
            if early > later.slack {
                return Ok(None);
            }
            if ending.peek().is_none() {
                break;
            }
        }
        let unknown = left(&state.unknown);
        Ok(Some(PartialSolution { open, unknown, ahead, extra, ..*state }))
    }
}

/// Returns the cost of counting an add now if it stays open for `left` more events: about
/// `16 * log2(left + 8)`.
pub(super) fn cost(left: u32) -> i64 {
    // A difference of a few events should not matter.
    let left = u64::from(left) + 8;
    let whole = left.ilog2();
    i64::from(whole) * 16 + (left << 4 >> whole & 15) as i64
}
