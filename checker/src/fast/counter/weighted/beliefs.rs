//! Estimates which adds the reads of a growing counter have counted.
//!
//! A *gap* lies between two successive values that were read. Each add belongs to one of the gaps
//! that it overlaps, and the adds of a gap sum to the difference of its two values. So an add is
//! likely to belong to a gap if few subsets of the other adds explain the difference. That in turn
//! makes the add less likely in other gaps. The estimates are updated in this way a few times
//! (belief propagation). They are used to order the choices of a search, so they need not be exact.

use super::gaps::Gap;
use super::history::{Add, UNENDED};
use crate::{Budget, Halt};

/// The number of rounds of belief propagation. More rounds change little.
const ROUNDS: usize = 5;
/// How many gaps after its start an add of unknown outcome is considered for. Such adds usually
/// take effect soon or never.
const UNKNOWN_GAPS: usize = 256;
/// The prior weight for an add of unknown outcome never happening. The weights of its gaps sum to
/// about the same, so both outcomes start out equally likely.
const NEVER: f32 = 4.0;
/// An add is not considered for a gap if its probability there is lower than this.
const UNLIKELY: f32 = 1e-5;
/// The highest probability of an add in a gap, so that the opposite stays possible.
const ALMOST_CERTAIN: f32 = 1.0 - 1e-6;
/// Probabilities below this are set to zero, because denormal numbers are slow.
const ZERO: f32 = 1e-18;
/// No estimates are made if two successive values differ by more than this.
const MOST_SUM: i64 = 1 << 15;
const BYTES_PER_LINK: usize = 24;

/// The estimate for an add in one of the gaps in which it may be counted.
#[derive(Clone, Copy)]
struct Link {
    /// The prior: how likely this gap is to count the add, based on timing alone.
    weight: f32,
    /// A likelihood ratio: the probability of the gap's sum if the gap counts the add, divided by
    /// that probability if it does not.
    evidence: f32,
}

/// The gaps that may count an add.
struct Window {
    first: usize,
    links: Vec<Link>,
    never: f32,
}

impl Window {
    fn total(&self) -> f32 {
        self.never + self.links.iter().map(|link| link.weight * link.evidence).sum::<f32>()
    }
}

/// The costs of counting an add in a gap, and of leaving it for later. Both are negative log
/// probabilities, given that no earlier gap counted the add.
#[derive(Clone, Copy, Debug)]
pub(super) struct Costs {
    pub(super) now: f32,
    pub(super) later: f32,
}

pub(super) struct Beliefs {
    /// For each add, the first gap that may count it, and its costs in this gap and the following
    /// ones.
    costs: Vec<(usize, Vec<Costs>)>,
    bytes: u64,
}

impl Beliefs {
    /// Computes the estimates. Returns `None` if the amounts are too large.
    pub(super) fn new(
        adds: &[Add],
        gaps: &[Gap],
        budget: &mut Budget<'_>,
    ) -> Result<Option<Self>, Halt> {
        if gaps.iter().any(|gap| gap.sum > MOST_SUM) {
            return Ok(None);
        }
        let mut windows: Vec<Window> = adds.iter().map(|add| window(add, gaps)).collect();
        let links: usize = windows.iter().map(|window| window.links.len()).sum();
        let bytes = (links * BYTES_PER_LINK) as u64;
        budget.hold(bytes)?;
        let adds_of = adds_by_gap(&windows, gaps.len(), budget)?;
        for _ in 0..ROUNDS {
            let totals: Vec<f32> = windows.iter().map(Window::total).collect();
            for (gap, candidates) in adds_of.iter().enumerate() {
                weigh(gap, gaps[gap].sum, candidates, adds, &totals, &mut windows, budget)?;
            }
        }
        let costs = windows.iter().map(|window| (window.first, costs(window))).collect();
        Ok(Some(Self { costs, bytes }))
    }

    /// Returns the approximate number of bytes held.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the costs of an add in a gap, or `None` if it cannot be there.
    pub(super) fn costs(&self, add: u32, gap: usize) -> Option<Costs> {
        let (first, costs) = &self.costs[add as usize];
        costs.get(gap.checked_sub(*first)?).copied()
    }
}

/// Returns, for each gap, the adds that it may count.
fn adds_by_gap(
    windows: &[Window],
    gap_count: usize,
    budget: &mut Budget<'_>,
) -> Result<Vec<Vec<u32>>, Halt> {
    let mut adds_of = vec![Vec::new(); gap_count];
    for (add, window) in (0_u32..).zip(windows) {
        budget.spend(window.links.len() as u64)?;
        for adds in adds_of.iter_mut().skip(window.first).take(window.links.len()) {
            adds.push(add);
        }
    }
    Ok(adds_of)
}

/// Returns how likely a gap is to count an add, judged by the share of the gap that the add
/// overlaps. The add overlaps `gaps_passed` earlier gaps.
fn prior_weight(add: &Add, gap: &Gap, gaps_passed: usize) -> f32 {
    if add.amount > gap.sum {
        return 0.0;
    }
    // The adds of the gap take effect between the times `after` and `until`.
    let length = gap.until.saturating_sub(gap.after).max(1) as f32;
    let overlap = add.end.min(gap.until).saturating_sub(add.start.max(gap.after)) as f32;
    let share_of_gap = ((overlap + 0.5) / length).clamp(0.01, 1.0);
    if add.end == UNENDED {
        // Each later gap is less likely to count an add of unknown outcome.
        share_of_gap / (10 + gaps_passed) as f32
    } else {
        share_of_gap
    }
}

/// Returns the gaps that an add overlaps. A gap that the add overlaps only in part gets a lower
/// weight.
fn window(add: &Add, gaps: &[Gap]) -> Window {
    let first = gaps.partition_point(|gap| gap.until < add.start);
    let last = first.max(gaps.partition_point(|gap| gap.after <= add.end));
    let is_unknown = add.end == UNENDED;
    let most_gaps = if is_unknown { UNKNOWN_GAPS } else { usize::MAX };
    let overlapped = gaps[first..last].iter().take(most_gaps);
    let links = overlapped.enumerate().map(|(gaps_passed, gap)| Link {
        weight: prior_weight(add, gap, gaps_passed),
        evidence: 1.0,
    });
    // `never` is the weight of the add being counted in no gap. That is impossible if the add
    // ended before the last read started.
    let must_be_counted = gaps.last().is_some_and(|gap| add.end < gap.from);
    let never = if is_unknown {
        NEVER
    } else if must_be_counted {
        0.0
    } else {
        1.0
    };
    Window { first, links: links.collect(), never }
}

/// Returns the costs of an add in each gap of its window. The gaps are visited last to first, so
/// that `later` is the total weight of being counted in a later gap, or never.
fn costs(window: &Window) -> Vec<Costs> {
    let mut later = window.never;
    let mut costs = Vec::with_capacity(window.links.len());
    for link in window.links.iter().rev() {
        // The probability that this gap counts the add if no earlier gap did. A cost is a negative
        // logarithm, which the clamp keeps finite.
        let now = (link.weight / (link.weight + later).max(ZERO)).clamp(1e-7, 1.0 - 1e-7);
        costs.push(Costs { now: -now.ln(), later: -(1.0 - now).ln() });
        later += link.weight * link.evidence;
    }
    costs.reverse();
    costs
}

/// An add that a gap may count.
struct LikelyAdd {
    add: u32,
    amount: usize,
    /// The probability that the gap counts the add, given the evidence from all other gaps.
    probability: f32,
}

/// Returns a table with rows of `width` entries. Entry s of row n is the probability that the
/// counted adds among the first n `items` sum to s.
fn prefix_sum_distributions(items: &[LikelyAdd], width: usize) -> Vec<f32> {
    let mut table = vec![0.0; width * (items.len() + 1)];
    table[0] = 1.0;
    for (place, LikelyAdd { amount, probability, .. }) in items.iter().enumerate() {
        let (row, later_rows) = table[place * width..].split_at_mut(width);
        let next_row = &mut later_rows[..width];
        // Either the add is counted, which shifts the sums by its amount, or the sums stay.
        mix(&mut next_row[*amount..], row, *probability);
        for (to, from) in next_row.iter_mut().zip(&*row) {
            *to += (1.0 - probability) * from;
            *to = if *to < ZERO { 0.0 } else { *to };
        }
    }
    table
}

/// Updates the evidence that one gap gives about its adds.
///
/// `candidates` are the adds that overlap the gap, and those that it counts must add up to `sum`.
/// `totals` holds the [`Window::total`] of each add at the start of this round.
fn weigh(
    gap: usize,
    sum: i64,
    candidates: &[u32],
    adds: &[Add],
    totals: &[f32],
    windows: &mut [Window],
    budget: &mut Budget<'_>,
) -> Result<(), Halt> {
    let mut items = Vec::new();
    for add in candidates {
        let window = &windows[*add as usize];
        let Link { weight, evidence } = window.links[gap - window.first];
        let weight_elsewhere = (totals[*add as usize] - weight * evidence).max(0.0);
        let probability = (weight / (weight + weight_elsewhere).max(ZERO)).min(ALMOST_CERTAIN);
        if probability > UNLIKELY {
            let amount = adds[*add as usize].amount as usize;
            items.push(LikelyAdd { add: *add, amount, probability });
        }
    }

    let width = sum as usize + 1;
    budget.spend((items.len() * width) as u64 / 32 + candidates.len() as u64)?;
    let before = prefix_sum_distributions(&items, width);

    // For each partial sum, the probability that the items after the current item complete the
    // gap's sum.
    let mut after = vec![0.0; width];
    after[width - 1] = 1.0;
    for (place, LikelyAdd { add, amount, probability }) in items.iter().enumerate().rev() {
        let earlier_sums = &before[place * width..(place + 1) * width];
        // The probability of the gap's sum without this add, and with it.
        let without = product(earlier_sums, &after) + ZERO;
        let with = product(&earlier_sums[..width - amount], &after[*amount..]) + ZERO;

        let window = &mut windows[*add as usize];
        let link = &mut window.links[gap - window.first];
        let likelihood_ratio = (with / without).clamp(1e-12, 1e12);
        // The geometric mean with the old evidence damps the update.
        link.evidence = (link.evidence * likelihood_ratio).sqrt();

        let mut next: Vec<f32> = after.iter().map(|to| (1.0 - probability) * to).collect();
        mix(&mut next, &after[*amount..], *probability);
        after = next;
    }
    Ok(())
}

/// Computes `to[i] += factor * from[i]`.
fn mix(to: &mut [f32], from: &[f32], factor: f32) {
    for (to, from) in to.iter_mut().zip(from) {
        *to += factor * from;
    }
}

/// Returns the dot product. Separate accumulators let the compiler vectorize the loop.
fn product(a: &[f32], b: &[f32]) -> f32 {
    let mut sums = [0.0; 16];
    for (a, b) in a.chunks(16).zip(b.chunks(16)) {
        for ((sum, a), b) in sums.iter_mut().zip(a).zip(b) {
            *sum += a * b;
        }
    }
    sums.iter().sum()
}
