//! Chooses adds that sum to a given amount. No amount is negative.

use super::beam::Choices;
use crate::{Budget, Halt};

/// The maximum size of a bit set of reachable sums, in 64-bit words. Above this size the search
/// runs without the bit sets, which is fast enough for the few open adds of one or two clients.
const MOST_WORDS: usize = 1 << 10;
/// Subsets of up to this many adds are enumerated by size, smallest first. If clients read as often
/// as they add, one in four gaps between reads holds more than two adds, and one in 250 holds more
/// than eight.
const LISTED: usize = 6;
/// The size that stands for subsets of any size.
const ANY_SIZE: usize = LISTED + 1;
/// The number of sizes, from 0 to [`ANY_SIZE`].
const SIZES: usize = ANY_SIZE + 1;
/// The step limit for enumerating the subsets of one size.
const STEPS_OF_A_SIZE: u64 = 2_000;

/// An add that may be chosen.
#[derive(Clone, Copy, Debug)]
pub(super) struct EligibleAdd {
    pub(super) add: u32,
    pub(super) amount: i64,
    /// The cost of choosing this add. Cheap subsets come first.
    pub(super) cost: i64,
}

/// The subset sums that are reachable with each suffix of the items.
struct Sums {
    /// Larger sums are not needed.
    most: i64,
    words: usize,
    /// One bit set of reachable sums per suffix and subset size. The last size stands for subsets
    /// of any size.
    bits: Vec<u64>,
}

impl Sums {
    /// Computes the reachable sums up to `sum`. Returns `None` if all items together sum to less.
    /// If the bit sets would be too large, they are left out and `words` is 0.
    fn new(items: &[EligibleAdd], sum: i64, budget: &mut Budget<'_>) -> Result<Option<Self>, Halt> {
        if sum > items.iter().map(|item| item.amount).sum() {
            return Ok(None);
        }

        let words = sum as usize / 64 + 1;
        let mut sums = Self { most: sum, words, bits: Vec::new() };
        if words > MOST_WORDS {
            sums.words = 0;
            return Ok(Some(sums));
        }

        // The table has a row for each suffix of the items, with a bit set for each subset size.
        let row_words = SIZES * words;
        let set_of_size = |size: usize| size * words..(size + 1) * words;
        budget.spend((row_words * items.len()) as u64 / 16)?;
        sums.bits = vec![0; row_words * (items.len() + 1)];

        // The empty suffix reaches only the sum 0.
        for size in [0, ANY_SIZE] {
            sums.bits[row_words * items.len() + size * words] = 1;
        }

        // A suffix reaches the sums of the next shorter suffix, with or without its own first item.
        for place in (0..items.len()).rev() {
            let (this_row, later_rows) = sums.bits[place * row_words..].split_at_mut(row_words);
            this_row.copy_from_slice(&later_rows[..row_words]);
            for size in 1..SIZES {
                let without_item = &later_rows[set_of_size(size_after_choice(size))];
                let amount = items[place].amount as usize;
                join_shifted(&mut this_row[set_of_size(size)], without_item, amount);
            }
        }
        Ok(Some(sums))
    }

    /// Returns false if no `size` items from index `place` on can sum to `sum`.
    fn may(&self, place: usize, size: usize, sum: i64) -> bool {
        if sum < 0 || sum > self.most {
            return false;
        }
        let has_bit_sets = self.words > 0;
        if !has_bit_sets {
            return true;
        }
        let set_start = (place * SIZES + size) * self.words;
        let bit = sum as usize;
        self.bits[set_start + bit / 64] >> (bit % 64) & 1 == 1
    }
}

/// Returns how many items of a subset of `size` remain to be chosen after its first item.
fn size_after_choice(size: usize) -> usize {
    if size == ANY_SIZE { ANY_SIZE } else { size - 1 }
}

/// Shifts the bit set `from` by `by` and ORs it into `to`.
fn join_shifted(to: &mut [u64], from: &[u64], by: usize) {
    let Some(to) = to.get_mut(by / 64..) else { return };
    let bits = by % 64;
    for (to, from) in to.iter_mut().zip(from) {
        *to |= from << bits;
    }
    if bits > 0 {
        for (to, from) in to.iter_mut().skip(1).zip(from) {
            *to |= from >> (64 - bits);
        }
    }
}

/// Returns up to `most` subsets with this sum, cheapest first. Items of equal amount are chosen in
/// order.
pub(super) fn subsets(
    items: &[EligibleAdd],
    sum: i64,
    most: usize,
    budget: &mut Budget<'_>,
) -> Result<Choices<i64>, Halt> {
    let Some(sums) = Sums::new(items, sum, budget)? else { return Ok(Vec::new()) };
    let previous_equal =
        |place: usize| items[..place].iter().rposition(|other| other.amount == items[place].amount);
    let alike = (0..items.len()).map(previous_equal).collect();
    let mut search =
        Search { items, sums: &sums, alike, chosen: Vec::new(), found: Vec::new(), steps: 0 };

    for size in 0..SIZES {
        // Subsets of more than `LISTED` adds are tried only if there are too few smaller ones.
        if size == ANY_SIZE && search.found.len() >= most {
            break;
        }
        search.steps = 0;
        let limit = search.found.len() + most;
        search.list(0, size, sum, limit);
        budget.spend(search.steps)?;
    }

    let mut found = search.found;
    found.sort_unstable();
    found.truncate(most);
    Ok(found)
}

struct Search<'a> {
    items: &'a [EligibleAdd],
    sums: &'a Sums,
    /// For each item, the index of the previous item with the same amount.
    alike: Vec<Option<usize>>,
    chosen: Vec<usize>,
    found: Choices<i64>,
    steps: u64,
}

impl Search<'_> {
    /// Extends `chosen` by `size` items from index `from` on that sum to `sum`, and adds each
    /// result to `found`. Stops when `found` has `most` entries or the steps run out.
    fn list(&mut self, from: usize, size: usize, sum: i64, most: usize) {
        self.steps += 1;
        let has_enough_items = size == 0 || size == ANY_SIZE;
        if has_enough_items && sum == 0 {
            let chosen = self.chosen.iter().map(|place| &self.items[*place]);
            let cost = chosen.clone().map(|item| item.cost).sum();
            self.found.push((cost, chosen.map(|item| item.add).collect()));
            return;
        }
        if size == 0 {
            return;
        }

        let fewer = size_after_choice(size);
        for place in from..self.items.len() {
            if self.steps > STEPS_OF_A_SIZE || self.found.len() >= most {
                return;
            }
            self.steps += 1;
            if !self.sums.may(place, size, sum) {
                return;
            }

            let amount = self.items[place].amount;
            // An earlier item of the same amount was skipped, and choosing it instead would give
            // the same sum.
            if self.alike[place].is_some_and(|other| other >= from) {
                continue;
            }
            if self.sums.may(place + 1, fewer, sum - amount) {
                self.chosen.push(place);
                self.list(place + 1, fewer, sum - amount, most);
                self.chosen.pop();
            }
        }
    }
}
