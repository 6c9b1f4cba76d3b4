//! The orders of pairs of writes that the search for a sequential order has guessed or deduced.
//!
//! A pair is recorded when it first occurs in a cycle. The cycle then reverses the latest guess that
//! it rests on, and the reversed order holds for as long as the other guesses of the cycle do. This
//! is dynamic backtracking (Ginsberg, 1993). It ends, and it keeps all unrelated guesses.
//!
//! An early wrong guess would be reversed only after all combinations of the later ones. A search
//! that makes no progress therefore reverses, now and then, the guess on which the most deductions
//! rest. The intervals grow, so the search still ends.

use super::anomaly::Step;
use crate::hash::Table;
use crate::{Budget, Halt, sort};
use std::collections::BTreeSet;

/// After how many cycles without progress the search first suspects an earlier guess.
const PATIENCE: u64 = 16;
/// Approximate bytes held per pair.
const PAIR_BYTES: u64 = 150;
/// Approximate bytes held per cycle, without its steps and guesses.
const CYCLE_BYTES: u64 = 100;
/// Approximate bytes held per step of a cycle.
const STEP_BYTES: u64 = 16;
/// Approximate bytes held per guess that a cycle rests on.
const GUESS_BYTES: u64 = 12;

/// Two writes to one key, in their order.
struct Pair {
    first: u32,
    second: u32,
    /// The cycle from which the order was deduced. `None` for a guess.
    cycle: Option<u32>,
    /// For a deduction, the guesses that it rests on. For a guess, the deductions that rest on it.
    related: Vec<u32>,
}

/// A cycle, and the pairs whose orders it uses.
struct Cycle {
    steps: Box<[Step]>,
    pairs: Box<[u32]>,
}

/// All pairs so far, and which of them hold.
#[derive(Default)]
pub(super) struct WriteOrders {
    pairs: Vec<Pair>,
    cycles: Vec<Cycle>,
    /// The pairs that hold, by their second write.
    holding: Table<u32, Vec<u32>>,
    bytes: u64,
}

impl WriteOrders {
    /// Returns the writes that must come before `write`.
    pub(super) fn before(&self, write: u32) -> impl Iterator<Item = u32> {
        self.holding.get(&write).into_iter().flatten().map(|pair| self.pairs[*pair as usize].first)
    }

    /// Records a cycle that uses the `orders` of some writes, and reverses a guess. Returns the write
    /// that now comes second, or `None` if the cycle rests on no guess. `stalls` counts the cycles
    /// since the search last got further.
    pub(super) fn reverse_one(
        &mut self,
        steps: Vec<Step>,
        orders: &[(u32, u32)],
        stalls: u64,
        budget: &mut Budget<'_>,
    ) -> Result<Option<u32>, Halt> {
        let pairs: Box<[u32]> = orders.iter().map(|order| self.find_or_guess(*order)).collect();
        let mut guesses = self.guesses_behind(&pairs);
        budget.spend((steps.len() + guesses.len()) as u64)?;
        self.bytes +=
            CYCLE_BYTES + STEP_BYTES * steps.len() as u64 + GUESS_BYTES * guesses.len() as u64;
        budget.hold(self.bytes)?;

        guesses.sort_unstable();
        guesses.dedup();
        let cycle = Some(self.cycles.len() as u32);
        self.cycles.push(Cycle { steps: steps.into(), pairs });

        let Some(wrong) = self.take_suspect(&mut guesses, stalls) else { return Ok(None) };
        self.retract(wrong);

        // The reversed order is a deduction from the remaining guesses.
        let reversed = self.pairs.len() as u32;
        guesses.iter().for_each(|guess| self.pairs[*guess as usize].related.push(reversed));
        let Pair { first, second, .. } = self.pairs[wrong as usize];
        self.add(Pair { first: second, second: first, cycle, related: guesses });
        Ok(Some(first))
    }

    /// Returns the guesses that `pairs` rest on, with repetitions. A pair with a cycle was deduced
    /// from its `related` guesses, and any other pair is a guess itself.
    fn guesses_behind(&self, pairs: &[u32]) -> Vec<u32> {
        let mut guesses: Vec<u32> = Vec::new();
        for number in pairs {
            match &self.pairs[*number as usize] {
                Pair { cycle: Some(_), related, .. } => guesses.extend(related),
                Pair { cycle: None, .. } => guesses.push(*number),
            }
        }
        guesses
    }

    /// Removes the guess to reverse from the sorted `guesses`: usually the latest. At square
    /// numbers of stalls, and so at growing intervals, it is the guess with the most deductions.
    fn take_suspect(&self, guesses: &mut Vec<u32>, stalls: u64) -> Option<u32> {
        if stalls >= PATIENCE && stalls.isqrt().pow(2) == stalls {
            sort::by_key(guesses, |guess| self.pairs[*guess as usize].related.len() as u64);
        }
        guesses.pop()
    }

    /// Removes a wrong guess, and the deductions that rest on it, from the pairs that hold.
    fn retract(&mut self, wrong: u32) {
        let deduced = std::mem::take(&mut self.pairs[wrong as usize].related);
        for number in deduced.into_iter().chain([wrong]) {
            let second = self.pairs[number as usize].second;
            self.holding.entry(second).or_default().retain(|pair| *pair != number);
        }
    }

    /// Returns the last cycle, after the cycles from which its orders were deduced.
    pub(super) fn proof(&self) -> Vec<Vec<Step>> {
        let mut open = vec![self.cycles.len() as u32 - 1];
        let mut used = BTreeSet::new();
        while let Some(cycle) = open.pop() {
            if used.insert(cycle) {
                let pairs = self.cycles[cycle as usize].pairs.iter();
                open.extend(pairs.filter_map(|pair| self.pairs[*pair as usize].cycle));
            }
        }
        used.into_iter().map(|cycle| self.cycles[cycle as usize].steps.to_vec()).collect()
    }

    /// Returns the pair that has this order, and records it as a guess if it is new.
    pub(super) fn find_or_guess(&mut self, (first, second): (u32, u32)) -> u32 {
        let mut holding = self.holding.get(&second).into_iter().flatten().copied();
        let found = holding.find(|pair| self.pairs[*pair as usize].first == first);
        found.unwrap_or_else(|| self.add(Pair { first, second, cycle: None, related: Vec::new() }))
    }

    fn add(&mut self, pair: Pair) -> u32 {
        let number = self.pairs.len() as u32;
        self.holding.entry(pair.second).or_default().push(number);
        self.pairs.push(pair);
        self.bytes += PAIR_BYTES;
        number
    }
}
