//! A strategy of the beam search for a growing counter with few clients or small amounts.
//!
//! - The later an add ends, the more it costs to count the add now. So adds that end soon are
//!   counted soon, which leaves choices for later. Adds of unknown outcome can wait forever and
//!   cost the most.
//! - An add that ended before a read of the gap starts has to be counted now.
//! - A choice is dropped if some later read would then have to count more than it shows.

use super::beam::{Choices, Strategy, search};
use super::gaps::{Gap, Gaps};
use super::history::{Add, History, UNENDED};
use super::subsets::{EligibleAdd, subsets};
use crate::{Budget, Halt};
use std::ops::Range;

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
/// With at most this many open adds that are not yet due, the first subset-sum search gets all of them.
const FEW_OPEN: usize = 16;
/// With more open adds, the subset-sum search is left a sum of about this many average amounts.
const SEARCHED_AMOUNTS: i64 = 12;
/// Approximate bytes held per add.
const BYTES_PER_ADD: usize = 256;

/// A partial solution: a choice of adds that explains all reads up to some value.
#[derive(Clone, Default)]
struct PartialSolution {
    /// Started adds that are not counted yet, sorted by end.
    open: Vec<u32>,
    /// Started adds of unknown outcome that are not counted yet, sorted by start.
    unknown: Vec<u32>,
    /// Counted adds that ended after the latest explained read had started, sorted by end.
    ahead: Vec<u32>,
    /// The sum of the counted adds of unknown outcome.
    extra: i64,
}

impl PartialSolution {
    /// Returns the adds of unknown outcome that are worth trying: the newest, and a few of the
    /// oldest.
    fn unknown_candidates(&self) -> impl Iterator<Item = &u32> {
        let recent_from = self.unknown.len().saturating_sub(LATEST_UNKNOWN);
        let reserve = &self.unknown[..recent_from.min(RESERVE)];
        self.unknown[recent_from..].iter().chain(reserve)
    }
}

struct Deadlines<'a> {
    adds: &'a [Add],
    gaps: &'a [Gap],
}

/// Finds a legal order, as call indices. `None` means that no order was found, although there may
/// be one.
pub(super) fn find(history: &History, budget: &mut Budget<'_>) -> Result<Option<Vec<u32>>, Halt> {
    budget.spend((history.adds.len() + history.reads.len()) as u64)?;
    let gaps = Gaps::new(history);
    search(&gaps, &Deadlines { adds: gaps.adds, gaps: &gaps.all }, budget)
}

impl Deadlines<'_> {
    fn end(&self, add: u32) -> u32 {
        self.adds[add as usize].end
    }

    fn sum(&self, adds: &[u32]) -> i64 {
        adds.iter().map(|add| self.adds[*add as usize].amount).sum()
    }

    /// Returns how many of the first open adds a gap counts without trying alternatives, and the
    /// sum that is still missing then. These adds ended before a read of the gap started.
    fn forced_adds(&self, gap: usize, state: &PartialSolution) -> (usize, i64) {
        let Gap { sum, from, .. } = self.gaps[gap];
        let mut forced = state.open.partition_point(|add| self.end(*add) < from);
        let mut missing_sum = sum - self.sum(&state.open[..forced]);
        // If there are very many adds, those that end next are forced too.
        let average = self.sum(&state.open[forced..]) / (state.open.len() - forced).max(1) as i64;
        let searched_sum = (average * SEARCHED_AMOUNTS).max(1);
        while state.open.len() - forced > FEW_OPEN && missing_sum > searched_sum {
            missing_sum -= self.adds[state.open[forced] as usize].amount;
            forced += 1;
        }
        (forced, missing_sum)
    }

    /// Returns whether the reads after `gap` are high enough for the adds that were counted before
    /// real time required it. `ahead` lists the answered adds among them, sorted by end, and
    /// `extra` is the sum of the others.
    fn fits_later_gaps(
        &self,
        gap: usize,
        ahead: &[u32],
        extra: i64,
        budget: &mut Budget<'_>,
    ) -> Result<bool, Halt> {
        let mut counted_early = extra + self.sum(ahead);
        let mut ending = ahead.iter().peekable();
        for later in &self.gaps[gap + 1..] {
            budget.spend(1)?;
            // This add had to be counted by now, so `later.slack` already allows for it.
            while let Some(add) = ending.next_if(|add| self.end(**add) < later.from) {
                counted_early -= self.adds[*add as usize].amount;
            }
            if counted_early > later.slack {
                return Ok(false);
            }
            if ending.peek().is_none() {
                break;
            }
        }
        Ok(true)
    }
}

impl Strategy for Deadlines<'_> {
    type State = PartialSolution;
    type Cost = i64;

    /// With few clients, there are seldom more partial solutions than this.
    const WIDTH: usize = 4;
    /// If the amounts are small, backtracking farther helps more than a wider beam.
    const WIDER: &'static [usize] = &[16, 16, 32, 64, 64, 256, 1_024];

    fn is_like(a: &PartialSolution, b: &PartialSolution) -> bool {
        a.open == b.open && a.unknown == b.unknown
    }

    /// Adds the newly `started` adds to each state. Answered adds stay sorted by end. Of the adds
    /// of unknown outcome, only the newest are kept.
    fn admit(
        &self,
        states: &mut [PartialSolution],
        started: Range<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        let new = started.len();
        let (mut known, unknown): (Vec<u32>, Vec<u32>) =
            started.partition(|add| self.end(*add) < UNENDED);
        known.sort_unstable_by_key(|add| self.end(*add));
        for state in states {
            budget.spend((state.open.len() + state.ahead.len() + new) as u64)?;
            state.open.extend(&known);
            state.open.sort_by_key(|add| self.end(*add));
            state.unknown.extend(&unknown);
            let old = state.unknown.len().saturating_sub(MOST_UNKNOWN);
            state.unknown.drain(..old);
        }
        Ok(())
    }

    /// Returns sets of adds that fill the gap, with their costs, cheapest first. Each set consists
    /// of the first `forced` open adds, by end, and a subset of the others.
    fn choices(
        &self,
        gap: usize,
        state: &PartialSolution,
        width: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Choices<i64>, Halt> {
        let Gap { from, until, .. } = self.gaps[gap];
        let item = |add: u32| {
            let Add { end, amount, .. } = self.adds[add as usize];
            EligibleAdd { add, amount, cost: cost(end.saturating_sub(from)) }
        };

        let (mut forced, mut missing_sum) = self.forced_adds(gap, state);
        let mut found = Vec::new();
        let mut stride = 1;
        // If an add is counted, every add that ended before it started must be counted as well. So
        // this loop counts the adds that end first, a few more in each round. The other adds of a
        // set are chosen freely among those that started before the next uncounted add ends.
        while missing_sum >= 0 {
            let latest_start =
                state.open.get(forced).map_or(until, |add| until.min(self.end(*add)));
            let open = state.open[forced..].iter().chain(state.unknown_candidates());
            let items = open.filter(|add| self.adds[**add as usize].start <= latest_start);
            let items: Vec<EligibleAdd> = items.map(|add| item(*add)).take(MOST_ITEMS).collect();

            let counted = &state.open[..forced];
            let cost: i64 = counted.iter().map(|add| item(*add).cost).sum();
            for (subset_cost, mut adds) in subsets(&items, missing_sum, CHOICES * width, budget)? {
                adds.extend(counted);
                found.push((cost + subset_cost, adds));
            }

            if latest_start == until {
                break;
            }
            let next = (forced + stride).min(state.open.len());
            missing_sum -= self.sum(&state.open[forced..next]);
            forced = next;
            // A beam that was widened after a failure skips no value of `forced`.
            stride = if width > Self::WIDTH { 1 } else { stride * 2 };
        }

        found.sort_unstable();
        Ok(found)
    }

    /// Returns the partial solution in which the `chosen` adds fill the gap. Returns `None` if that
    /// contradicts real time, or makes a later read count more than it shows.
    fn count(
        &self,
        gap: usize,
        state: &PartialSolution,
        chosen: &[u32],
        _kept: usize,
        budget: &mut Budget<'_>,
    ) -> Result<Option<PartialSolution>, Halt> {
        budget.spend((state.open.len() + state.ahead.len()) as u64)?;
        let from = self.gaps[gap].from;
        let without_chosen = |adds: &[u32]| {
            adds.iter().copied().filter(|add| !chosen.contains(add)).collect::<Vec<u32>>()
        };

        let open = without_chosen(&state.open);
        let latest_start =
            chosen.iter().map(|add| self.adds[*add as usize].start).max().unwrap_or(0);
        // An add that ended before a chosen add started cannot be left for later.
        if open.first().is_some_and(|add| self.end(*add) < latest_start) {
            return Ok(None);
        }

        let (known, unknown): (Vec<u32>, Vec<u32>) =
            chosen.iter().partition(|add| self.end(**add) < UNENDED);
        // The answered adds that are counted before real time requires it.
        let mut ahead = state.ahead.clone();
        ahead.extend(known);
        ahead.retain(|add| self.end(*add) >= from);
        ahead.sort_by_key(|add| self.end(*add));
        let extra = state.extra + self.sum(&unknown);
        if !self.fits_later_gaps(gap, &ahead, extra, budget)? {
            return Ok(None);
        }

        let unknown = without_chosen(&state.unknown);
        Ok(Some(PartialSolution { open, unknown, ahead, extra }))
    }

    fn bytes(&self, _: &[PartialSolution]) -> u64 {
        (BYTES_PER_ADD * self.adds.len()) as u64
    }
}

/// Returns the cost of counting an add now if it stays open for `left` more events: about
/// `16 * log2(left + 8)`.
pub(super) fn cost(left: u32) -> i64 {
    // A difference of a few events should not matter.
    let left = u64::from(left) + 8;
    let whole = left.ilog2();
    // The four bits after the leading one approximate the fraction of the logarithm.
    i64::from(whole) * 16 + (left << 4 >> whole & 15) as i64
}
