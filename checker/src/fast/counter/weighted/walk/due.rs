//! Extends partial solutions only when an open call ends, instead of trying every open add.
//!
//! With many clients there are many open adds, and nearly every value is the sum of some of them.
//! So an add is placed only when it ends. A read is placed as soon as the sum equals its value. If
//! that has not happened when the read ends, several open adds that lead to its value are placed at
//! once, preferably adds that end soon.

use super::super::cheapest::{PricedAdd, cheapest};
use super::super::history::UNENDED;
use super::super::order::cost;
use super::{LegalPrefix, PrefixesByEnd, UNKNOWN, Walk, defer, rank};
use crate::{Budget, Halt};

/// How many sets of adds are tried to reach the value of a read.
const CHOICES: usize = 8;
/// The largest target sum for the subset-sum search.
const MOST_SUM: usize = 1 << 14;

impl Walk {
    /// Extends the most promising partial solutions in `list` by their open call that ends at
    /// `end`.
    pub(super) fn pass_due(
        &mut self,
        end: u32,
        mut list: Vec<LegalPrefix>,
        prefixes: &mut PrefixesByEnd,
        width: usize,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        rank(&mut list);
        let mut tried: Vec<LegalPrefix> = Vec::new();
        for prefix in list {
            budget.spend(1 + tried.len() as u64 / 8)?;
            if tried.iter().any(|other| other.is_like(&prefix)) {
                continue;
            }

            for next in self.after_due(&prefix, end, budget)? {
                let later = prefixes.entry(self.next_end(&next)).or_default();
                defer(next, later, width);
            }
            tried.push(prefix);
            if tried.len() == width {
                break;
            }
        }
        Ok(())
    }

    /// Returns partial solutions that extend this one by the call that ends at `end`: an add, or a
    /// read after some adds that lead to its value.
    fn after_due(
        &mut self,
        prefix: &LegalPrefix,
        end: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<LegalPrefix>, Halt> {
        let mut open = prefix.adds.iter().chain(&prefix.reads);
        let Some(due) = open.find(|call| self.calls[**call as usize].end == end) else {
            return Ok(Vec::new());
        };
        let choices = match self.calls[*due as usize].value {
            Some(value) => self.subsets_reaching(value, prefix, end, budget)?,
            None => vec![vec![*due]],
        };
        let mut extensions = Vec::new();
        for adds in choices {
            extensions.extend(self.after_adds(prefix.clone(), adds, budget)?);
        }
        Ok(extensions)
    }

    /// Returns `prefix` extended by all `adds` and by the reads that they explain. `None` if some
    /// read can no longer be explained.
    fn after_adds(
        &mut self,
        mut prefix: LegalPrefix,
        mut adds: Vec<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<LegalPrefix>, Halt> {
        let mut calls = Vec::new();
        while !adds.is_empty() {
            // Prefer an add that leads to the value of another open read.
            let explains_a_read = |add: &u32| {
                let sum = prefix.sum + self.calls[*add as usize].amount;
                prefix.reads.iter().any(|read| self.calls[*read as usize].value == Some(sum))
            };
            let add = adds.swap_remove(adds.iter().position(explains_a_read).unwrap_or(0));
            self.place(add, &mut prefix, &mut calls, budget)?;
        }
        self.finish_step(prefix, calls, budget)
    }

    /// Returns sets of open adds that change the sum to `value`. Adds that end soon come first.
    fn subsets_reaching(
        &self,
        value: i64,
        prefix: &LegalPrefix,
        end: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<Vec<u32>>, Halt> {
        // Reduce to subset sum over positive amounts: start with all negative adds applied.
        // Choosing an item then applies a positive add or undoes a negative one.
        let mut sum = value - prefix.sum;
        let mut items = Vec::new();
        for add in prefix.adds.iter().chain(&prefix.unknown) {
            let call = &self.calls[*add as usize];
            let price = if call.end == UNENDED { UNKNOWN } else { cost(call.end - end) };
            let amount = call.amount.unsigned_abs() as usize;
            if call.amount > 0 {
                items.push(PricedAdd { add: *add, amount, cost: price as f32 });
            } else if call.amount < 0 {
                sum -= call.amount;
                // Undoing the add saves its price.
                items.push(PricedAdd { add: *add, amount, cost: (-price) as f32 });
            }
        }

        let Some(sum) = usize::try_from(sum).ok().filter(|sum| *sum <= MOST_SUM) else {
            return Ok(Vec::new());
        };
        budget.spend((items.len() * (sum + 1)) as u64 / 16)?;

        let is_negative = |add: &u32| self.calls[*add as usize].amount < 0;
        // The adds to apply are the positive ones that were chosen and the negative ones that were
        // not.
        let found = cheapest(&items, sum, CHOICES).into_iter().map(|(_, chosen)| {
            let all = items.iter().map(|item| item.add);
            all.filter(|add| chosen.contains(add) != is_negative(add)).collect()
        });
        Ok(found.collect())
    }
}
