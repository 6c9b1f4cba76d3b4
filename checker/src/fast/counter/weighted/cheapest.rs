//! Finds the cheapest subsets with a given sum.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// The cost of an unreachable sum.
const IMPOSSIBLE: f32 = 1e9;
/// Reachable sums cost less than this. The margin allows for negative costs that were added to
/// [`IMPOSSIBLE`].
const POSSIBLE_BELOW: f32 = IMPOSSIBLE / 2.0;

/// An add that may be chosen. The cost can be negative.
pub(super) struct PricedAdd {
    pub(super) add: u32,
    pub(super) amount: usize,
    pub(super) cost: f32,
}

/// A partial subset: which of the first items are chosen, and the cost of the cheapest way to
/// complete it.
struct PartialSubset {
    cost: f32,
    items: usize,
    sum: usize,
    chosen: Vec<u32>,
    chosen_cost: f32,
}

impl Ord for PartialSubset {
    /// Reverses the order of costs, so that a max-heap returns the cheapest first.
    fn cmp(&self, other: &Self) -> Ordering {
        other.cost.total_cmp(&self.cost)
    }
}

impl PartialOrd for PartialSubset {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for PartialSubset {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for PartialSubset {}

/// Returns up to `most` subsets with this sum and their costs, cheapest first.
///
/// This is a best-first search. Each round completes the cheapest partial subset, guided by the
/// table of [`least_costs`].
pub(super) fn cheapest(items: &[PricedAdd], sum: usize, most: usize) -> Vec<(f32, Vec<u32>)> {
    let width = sum + 1;
    let costs = least_costs(items, sum);
    // The least cost of completing a partial sum with the items from `place` on.
    let cost_to_finish = |place: usize, sum: usize| match sum < width {
        true => costs[place * width + sum],
        false => IMPOSSIBLE,
    };

    let empty =
        PartialSubset { cost: costs[0], items: 0, sum: 0, chosen: Vec::new(), chosen_cost: 0.0 };
    let mut partial_subsets = BinaryHeap::from([empty]);
    let mut found = Vec::new();
    while found.len() < most
        && let Some(mut best) = partial_subsets.pop().filter(|best| best.cost < POSSIBLE_BELOW)
    {
        // Make the cheapest choice for each remaining item, and queue the opposite choice as
        // another partial subset.
        for (place, item) in items.iter().enumerate().skip(best.items) {
            let without = cost_to_finish(place + 1, best.sum);
            let with = cost_to_finish(place + 1, best.sum + item.amount) + item.cost;
            let takes = with < without;
            let opposite_cost = if takes { without } else { with };

            if opposite_cost < POSSIBLE_BELOW {
                let cost = best.chosen_cost + opposite_cost;
                let mut other =
                    PartialSubset { cost, items: place + 1, chosen: best.chosen.clone(), ..best };
                other.choose(item, !takes);
                partial_subsets.push(other);
            }
            best.choose(item, takes);
        }
        found.push((best.cost, best.chosen));
    }
    found
}

impl PartialSubset {
    fn choose(&mut self, item: &PricedAdd, takes: bool) {
        if takes {
            self.chosen.push(item.add);
            self.sum += item.amount;
            self.chosen_cost += item.cost;
        }
    }
}

/// Returns the dynamic programming table: for each index and partial sum, the minimum cost of
/// reaching `sum` with the remaining items.
///
/// The table is stored row by row, with `sum + 1` entries for each index.
fn least_costs(items: &[PricedAdd], sum: usize) -> Vec<f32> {
    let width = sum + 1;
    let mut costs = vec![IMPOSSIBLE; width * (items.len() + 1)];
    costs[width * items.len() + sum] = 0.0;
    for (place, item) in items.iter().enumerate().rev() {
        let (row, later_rows) = costs[place * width..].split_at_mut(width);
        let next_row = &later_rows[..width];
        // Skipping the item keeps the partial sum. Taking the item raises the sum by its amount.
        row.copy_from_slice(next_row);
        for (cost, cost_after_taking) in row.iter_mut().zip(next_row.iter().skip(item.amount)) {
            *cost = cost.min(cost_after_taking + item.cost);
        }
    }
    costs
}

#[cfg(test)]
mod tests {
    use super::{PricedAdd, cheapest};

    #[test]
    fn subsets_come_cheapest_first() {
        let items = [(3, 1.0), (2, 5.0), (1, 2.0), (5, -1.0), (9, 0.0)];
        let items: Vec<PricedAdd> = (0_u32..)
            .zip(items)
            .map(|(add, (amount, cost))| PricedAdd { add, amount, cost })
            .collect();
        assert_eq!(
            cheapest(&items, 5, 9),
            [(-1.0, vec![3]), (6.0, vec![0, 1])],
            "only 5 alone and 3 + 2 sum to 5"
        );
        assert_eq!(cheapest(&items, 6, 1), [(1.0, vec![2, 3])], "1 + 5 is cheaper than 3 + 2 + 1");
        assert_eq!(cheapest(&items, 0, 9), [(0.0, vec![])], "only the empty subset sums to 0");
        assert_eq!(cheapest(&items, 21, 9), [], "all amounts together are only 20");
    }
}
