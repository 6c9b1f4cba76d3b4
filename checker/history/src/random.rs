//! Seeded random values, for workloads and for faults.
//!
//! Each purpose has its own ChaCha stream, so that an additional draw in one place does not change the values
//! elsewhere. Ranges and shuffles are implemented here, because a library's results may change between versions, and a
//! seed must give the same plan for years. A golden test checks this.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::time::Duration;

/// A stream of random values.
#[derive(Clone, Debug)]
pub struct Random(ChaCha8Rng);

impl Random {
    /// Creates the random stream for a seed and a purpose. Each purpose has its own stream number.
    #[must_use]
    pub fn new(seed: u64, purpose: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(purpose);
        Self(rng)
    }

    /// Returns a random 64-bit number.
    pub fn draw(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a uniformly distributed number below `bound`, or 0 if `bound` is 0 (Lemire's
    /// method).
    pub fn below(&mut self, bound: u64) -> u64 {
        if bound == 0 {
            return 0;
        }
        let rejected = bound.wrapping_neg() % bound;
        loop {
            let product = u128::from(self.draw()) * u128::from(bound);
            let low = product & u128::from(u64::MAX);
            if low >= u128::from(rejected) {
                return u64::try_from(product >> 64).expect("the high half of a 128-bit product");
            }
        }
    }

    /// Returns a duration in whole milliseconds from `low` to `high`, inclusive.
    pub fn between(&mut self, low: Duration, high: Duration) -> Duration {
        let low = u64::try_from(low.as_millis()).unwrap_or(u64::MAX);
        let high = u64::try_from(high.as_millis()).unwrap_or(u64::MAX).max(low);
        Duration::from_millis(low + self.below((high - low).saturating_add(1)))
    }

    /// Returns a number from 0 to `most`. Each end has a quarter of the draws, and the orders of magnitude share the rest.
    pub fn extreme(&mut self, most: u64) -> u64 {
        match self.below(4) {
            0 => 0,
            1 => most,
            _ => {
                // Halve `most` a random number of times, then draw from the upper half of what is
                // left.
                let high = most >> self.below(u64::from(most.max(1).ilog2()) + 1);
                high - self.below(high.div_ceil(2))
            }
        }
    }

    /// Returns `true` with the given probability, in percent.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Chooses one of the values, in proportion to its weight. Returns `None` if all weights are 0.
    pub fn weighted<T: Copy>(&mut self, choices: &[(u64, T)]) -> Option<T> {
        let index = self.weighted_index(choices.iter().map(|(weight, _)| *weight));
        let (weight, value) = *choices.get(index)?;
        (weight > 0).then_some(value)
    }

    /// Chooses the index of a weight, in proportion to that weight. Returns 0 if all weights are 0.
    pub fn weighted_index(&mut self, weights: impl Iterator<Item = u64> + Clone) -> usize {
        let mut left = self.below(weights.clone().sum());
        for (index, weight) in weights.enumerate() {
            if left < weight {
                return index;
            }
            left -= weight;
        }
        0
    }

    /// Shuffles the values uniformly (Fisher–Yates, from the back).
    pub fn shuffle<T>(&mut self, values: &mut [T]) {
        for last in (1..values.len()).rev() {
            let other = self.below(last as u64 + 1);
            values.swap(last, usize::try_from(other).expect("an index of this slice"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_never_change_their_values() {
        let mut random = Random::new(7, 1);
        let below: Vec<u64> = (0..6).map(|_| random.below(10)).collect();
        let mut order: Vec<u8> = (0..8).collect();
        random.shuffle(&mut order);
        let wait = random.between(Duration::from_millis(100), Duration::from_millis(300));
        let golden = "[9, 0, 7, 5, 0, 5] [1, 2, 6, 0, 3, 5, 7, 4] 206ms";
        assert_eq!(format!("{below:?} {order:?} {wait:?}"), golden);
        assert_ne!(Random::new(7, 1).draw(), Random::new(7, 2).draw(), "streams differ");

        let mut random = Random::new(7, 3);
        assert_eq!([(); 8].map(|()| random.below(100)), [18, 9, 97, 33, 35, 38, 91, 32]);
        let indexes = [(); 8].map(|()| random.weighted_index([4, 1, 1, 1, 1].into_iter()));
        assert_eq!(indexes, [0, 0, 4, 0, 0, 4, 0, 0]);
    }

    #[test]
    fn nothing_without_a_weight_is_chosen() {
        let mut random = Random::new(1, 1);
        assert_eq!(random.below(0), 0, "an empty range gives 0");
        assert_eq!(random.weighted(&[(0, 'a'), (0, 'b')]), None);
        assert!((0..100).all(|_| random.weighted(&[(0, 'a'), (3, 'b'), (0, 'c')]) == Some('b')));
    }

    #[test]
    fn every_value_below_the_bound_is_drawn_about_equally_often() {
        let mut random = Random::new(1, 1);
        let mut seen = [0_u32; 7];
        for _ in 0..7000 {
            seen[usize::try_from(random.below(7)).unwrap()] += 1;
        }
        assert!(seen.iter().all(|&count| (850..1150).contains(&count)), "{seen:?}");
    }
}
