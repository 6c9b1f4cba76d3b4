//! A strategy of the beam search for a growing counter with many open adds at a time.
//!
//! The cost of an add comes from the module `beliefs`, which estimates in which gap each add is
//! counted. An add that a later gap probably needs is expensive in earlier gaps. The cost of a
//! partial solution is its negative log probability, assuming that the adds are independent.

use super::beam::{Choices, KEPT, Strategy, search};
use super::beliefs::Beliefs;
use super::cheapest::{PricedAdd, cheapest};
use super::gaps::{Gap, Gaps};
use super::history::{Add, History, UNENDED};
use crate::{Budget, Halt};
use std::ops::Range;

/// How many sets of adds are tried in a gap, for each partial solution.
const CHOICES: usize = 16;
/// An add that costs more than this in a gap is counted there only if real time requires it.
const MOST_COST: f32 = 16.0;

struct Guided<'a> {
    adds: &'a [Add],
    gaps: &'a [Gap],
    beliefs: Beliefs,
}

/// Finds a legal order, as call indices. `None` means that no order was found, although there may
/// be one.
pub(super) fn find(history: &History, budget: &mut Budget<'_>) -> Result<Option<Vec<u32>>, Halt> {
    let gaps = Gaps::new(history);
    let Some(beliefs) = Beliefs::new(gaps.adds, &gaps.all, budget)? else { return Ok(None) };
    search(&gaps, &Guided { adds: gaps.adds, gaps: &gaps.all, beliefs }, budget)
}

impl Strategy for Guided<'_> {
    /// The started adds that are not counted yet, sorted by start.
    type State = Vec<u32>;
    type Cost = f32;

    const WIDTH: usize = 64;
    const WIDER: &'static [usize] = &[256, 256, 512, 1_024, 1_024];

    fn is_like(a: &Vec<u32>, b: &Vec<u32>) -> bool {
        a == b
    }

    /// Adds the newly `started` adds to each state. A state lists the adds that are not counted
    /// yet.
    fn admit(
        &self,
        states: &mut [Vec<u32>],
        started: Range<u32>,
        _: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        for open in states {
            open.extend(started.clone());
        }
        Ok(())
    }

    /// Returns the cheapest sets of `open` adds that fill the gap, with their costs.
    fn choices(
        &self,
        gap: usize,
        open: &Vec<u32>,
        _width: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Choices<f32>, Halt> {
        let Gap { sum, from, .. } = self.gaps[gap];
        let mut missing_sum = sum;
        let mut base_cost = 0.0;
        let mut items = Vec::new();
        let mut due = Vec::new();

        for &add in open {
            let Add { amount, end, .. } = self.adds[add as usize];
            let costs = self.beliefs.costs(add, gap);
            if end < from {
                // The add ended before a read of this gap started, so it must be counted now.
                missing_sum -= amount;
                due.push(add);
                base_cost += costs.map_or(0.0, |costs| costs.now);
            } else if let Some(costs) = costs {
                // The base cost assumes that the add waits. Choosing it costs the difference.
                base_cost += costs.later;
                let cost = costs.now - costs.later;
                if amount <= sum && cost < MOST_COST {
                    items.push(PricedAdd { add, amount: amount as usize, cost });
                }
            }
        }

        let Ok(missing_sum) = usize::try_from(missing_sum) else { return Ok(Vec::new()) };
        budget.spend((items.len() * (missing_sum + 1)) as u64 / 16 + open.len() as u64)?;
        let mut found = cheapest(&items, missing_sum, CHOICES);
        for (cost, adds) in &mut found {
            *cost += base_cost;
            adds.extend(&due);
        }
        found.retain(|(_, adds)| self.respects_time(adds, open));
        Ok(found)
    }

    /// Returns the adds that remain open once the `chosen` adds fill the gap. The budget pays for
    /// comparing the result with the `kept` states that the beam already has.
    fn count(
        &self,
        gap: usize,
        open: &Vec<u32>,
        chosen: &[u32],
        kept: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<u32>>, Halt> {
        budget.spend(1 + kept as u64 / 8)?;
        let mut open = open.clone();
        open.retain(|add| !chosen.contains(add) && self.is_useful(*add, gap + 1));
        Ok(Some(open))
    }

    fn bytes(&self, states: &[Vec<u32>]) -> u64 {
        let open: usize = states.iter().map(Vec::len).sum();
        self.beliefs.bytes() + (KEPT * open * 4) as u64
    }
}

impl Guided<'_> {
    /// Returns whether an add is still a candidate for this gap or a later one. An add of unknown
    /// outcome can be forgotten once `beliefs` no longer considers it.
    fn is_useful(&self, add: u32, gap: usize) -> bool {
        self.adds[add as usize].end < UNENDED || self.beliefs.costs(add, gap).is_some()
    }

    /// Returns whether these adds can be counted before all other open adds. That is impossible if
    /// another open add ended before one of them started.
    fn respects_time(&self, counted: &[u32], open: &[u32]) -> bool {
        let start = |add: &u32| self.adds[*add as usize].start;
        let latest = counted.iter().map(start).max().unwrap_or(0);
        open.iter().all(|add| self.adds[*add as usize].end >= latest || counted.contains(add))
    }
}
