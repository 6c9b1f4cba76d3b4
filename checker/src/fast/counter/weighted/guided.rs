//! Finds a legal order for a counter that only grows, with many open adds at a time.
//!
//! Like `order`, this search fills the gaps between successive values one after another and keeps
//! the cheapest partial solutions. But the cost of an add comes from the module `beliefs`, which
//! estimates in which gap each add is counted. An add that a later gap probably needs is expensive
//! in earlier gaps. The cost of a partial solution is its negative log probability, assuming that
//! the adds are independent.

use super::beliefs::Beliefs;
use super::cheapest::{Item, cheapest};
use super::gaps::{Choice, Gap, KEPT, NONE, fill, gaps, order, sorted_reads};
use super::history::{Add, History, UNENDED};
use crate::{Budget, Halt};

/// The beam width of the first attempt.
const WIDTH: usize = 64;
/// The beam width of each retry.
const WIDER: [usize; 5] = [256, 256, 512, 1_024, 1_024];
/// How many sets of adds are tried in a gap, for each partial solution.
const CHOICES: usize = 16;
/// An add that costs more than this in a gap is counted there only if real time requires it.
const MOST_COST: f32 = 16.0;
/// Approximate bytes held per [`Choice`].
const BYTES_PER_CHOICE: usize = 64;

/// A partial solution: a choice of adds that explains all reads up to some value.
struct GuidedSolution {
    /// Started adds that are not counted yet, sorted by start.
    open: Vec<u32>,
    cost: f32,
    choice: u32,
}

/// The partial solutions that explain all reads up to some value.
struct Layer {
    states: Vec<GuidedSolution>,
    /// The number of adds that started early enough to be counted by these reads.
    started: usize,
}

/// A set of adds that extends a partial solution by one gap.
struct Extension {
    cost: f32,
    state: usize,
    adds: Vec<u32>,
}

struct Search<'a> {
    adds: &'a [Add],
    gaps: &'a [Gap],
    beliefs: Beliefs,
    choices: Vec<Choice>,
}

/// Finds a legal order, as call indices. `None` means that no order was found, although there may
/// be one.
pub(super) fn find(history: &History, budget: &mut Budget<'_>) -> Result<Option<Vec<u32>>, Halt> {
    let reads = sorted_reads(history);
    let gaps = gaps(&history.adds, &reads);
    let Some(beliefs) = Beliefs::new(&history.adds, &gaps, budget)? else { return Ok(None) };
    let mut search = Search { adds: &history.adds, gaps: &gaps, beliefs, choices: Vec::new() };
    let first = GuidedSolution { open: Vec::new(), cost: 0.0, choice: NONE };
    let first = Layer { states: vec![first], started: 0 };
    let last = fill(gaps.len(), first, (WIDTH, &WIDER), |gap, layer, width| {
        let next = search.after(gap, layer, width, budget)?;
        budget.hold(search.bytes(&next))?;
        Ok((!next.states.is_empty()).then_some(next))
    })?;
    let Some(Layer { states, started }) = last else { return Ok(None) };
    let GuidedSolution { open, choice, .. } = &states[0];
    let chosen = (&mut search.choices[..], *choice);
    Ok(Some(order(history, &reads, &gaps, chosen, (open, started))))
}

impl Search<'_> {
    /// Extends each partial solution by one gap, in several ways. Returns the cheapest results.
    fn after(
        &mut self,
        gap: usize,
        layer: &Layer,
        width: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Layer, Halt> {
        let started = self.adds.partition_point(|add| add.start <= self.gaps[gap].until);
        let (mut opens, mut extensions) = (Vec::new(), Vec::new());
        for (place, state) in layer.states.iter().enumerate() {
            let mut open = state.open.clone();
            open.extend(layer.started as u32..started as u32);
            for (cost, adds) in self.choices_for(gap, &open, budget)? {
                extensions.push(Extension { cost: state.cost + cost, state: place, adds });
            }
            opens.push(open);
        }
        extensions.sort_by(|a, b| a.cost.total_cmp(&b.cost));
        let least = extensions.first().map_or(0.0, |extension| extension.cost);
        let mut states: Vec<GuidedSolution> = Vec::new();
        for Extension { cost, state, adds } in extensions {
            if states.len() == width {
                break;
            }
            budget.spend(1 + states.len() as u64 / 8)?;
            let mut open = opens[state].clone();
            open.retain(|add| !adds.contains(add) && self.is_useful(*add, gap + 1));
            if states.iter().all(|other| other.open != open) {
                let choice = self.choices.len() as u32;
                states.push(GuidedSolution { open, cost: cost - least, choice });
                self.choices.push(Choice { before: layer.states[state].choice, adds });
            }
        }
        Ok(Layer { states, started })
    }

    /// Returns the approximate number of bytes held, assuming that all layers are as large as this
    /// one.
    fn bytes(&self, layer: &Layer) -> u64 {
        let open: usize = layer.states.iter().map(|state| state.open.len()).sum();
        self.beliefs.bytes() + (KEPT * open * 4 + self.choices.len() * BYTES_PER_CHOICE) as u64
    }

    /// Returns whether an add is still a candidate for this gap or a later one. An add of unknown
    /// outcome can be forgotten once `beliefs` no longer considers it.
    fn is_useful(&self, add: u32, gap: usize) -> bool {
        self.adds[add as usize].end < UNENDED || self.beliefs.costs(add, gap).is_some()
    }

    /// Returns sets of open adds that fill a gap, with their costs.
    fn choices_for(
        &self,
        gap: usize,
        open: &[u32],
        budget: &mut Budget<'_>,
    ) -> Result<Vec<(f32, Vec<u32>)>, Halt> {
        let Gap { sum, from, .. } = self.gaps[gap];
        let (mut rest, mut base) = (sum, 0.0);
        let (mut items, mut due) = (Vec::new(), Vec::new());
        for &add in open {
            let Add { amount, end, .. } = self.adds[add as usize];
            let costs = self.beliefs.costs(add, gap);
            if end < from {
                rest -= amount;
                due.push(add);
                base += costs.map_or(0.0, |costs| costs.now);
            } else if let Some(costs) = costs {
                base += costs.later;
                let cost = costs.now - costs.later;
                if amount <= sum && cost < MOST_COST {
                    items.push(Item { add, amount: amount as usize, cost });
                }
            }
        }
        let Ok(rest) = usize::try_from(rest) else { return Ok(Vec::new()) };
        budget.spend((items.len() * (rest + 1)) as u64 / 16 + open.len() as u64)?;
        let mut found = cheapest(&items, rest, CHOICES);
        for (cost, adds) in &mut found {
            *cost += base;
            adds.extend(&due);
        }
        found.retain(|(_, adds)| self.respects_time(adds, open));
        Ok(found)
    }

    /// Returns whether these adds can be counted before all other open adds. That is impossible if
    /// another open add ended before one of them started.
    fn respects_time(&self, counted: &[u32], open: &[u32]) -> bool {
        let start = |add: &u32| self.adds[*add as usize].start;
        let latest = counted.iter().map(start).max().unwrap_or(0);
        open.iter().all(|add| self.adds[*add as usize].end >= latest || counted.contains(add))
    }
}
