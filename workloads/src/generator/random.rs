//! Seeded random numbers that never change between releases.
//!
//! Each purpose has its own ChaCha8 stream, so an extra draw in one place does not affect the
//! others. Ranges are sampled here from `next_u64`, because the range functions of `rand` may
//! change between releases. A golden test pins the values.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use std::collections::HashMap;

/// A stream of random numbers.
#[derive(Clone, Debug)]
pub(crate) struct Random(ChaCha8Rng);

impl Random {
    /// Creates the stream with the number `stream` for this seed. Streams with different numbers are independent.
    pub(crate) fn new(seed: u64, stream: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(stream);
        Self(rng)
    }

    /// Returns a uniformly random number in `0..bound`, or 0 if `bound` is 0. Calls `next_u64`
    /// once, and retries with a probability of at most `bound / 2^64`.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        if bound == 0 {
            return 0;
        }
        // Lemire's multiplication method. Rejecting the few products with a very small low half
        // removes the bias.
        loop {
            let product = u128::from(self.0.next_u64()) * u128::from(bound);
            let low = product as u64;
            if low >= bound || low >= bound.wrapping_neg() % bound {
                return (product >> 64) as u64;
            }
        }
    }

    /// Returns a random index. The probability of each index is proportional to its weight. Returns 0 if all weights
    /// are 0.
    pub(crate) fn weighted(&mut self, weights: impl Iterator<Item = u64> + Clone) -> usize {
        let mut point = self.below(weights.clone().sum());
        for (index, weight) in weights.enumerate() {
            if point < weight {
                return index;
            }
            point -= weight;
        }
        0
    }
}

/// One stream of random numbers for each worker.
#[derive(Clone, Debug)]
pub(crate) struct WorkerStreams {
    seed: u64,
    streams: HashMap<usize, Random>,
}

impl WorkerStreams {
    pub(crate) fn new(seed: u64) -> Self {
        Self { seed, streams: HashMap::new() }
    }

    /// Returns the stream of a worker.
    pub(crate) fn of(&mut self, worker: usize) -> &mut Random {
        self.streams.entry(worker).or_insert_with(|| Random::new(self.seed, worker as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_never_change() {
        let mut draw = Random::new(7, 3);
        let numbers: Vec<u64> = (0..8).map(|_| draw.below(100)).collect();
        let choices: Vec<usize> =
            (0..8).map(|_| draw.weighted([4, 1, 1, 1, 1].into_iter())).collect();
        assert_eq!(numbers, GOLDEN_BELOW);
        assert_eq!(choices, GOLDEN_WEIGHTED);
    }

    const GOLDEN_BELOW: [u64; 8] = [18, 9, 97, 33, 35, 38, 91, 32];
    const GOLDEN_WEIGHTED: [usize; 8] = [0, 0, 4, 0, 0, 4, 0, 0];

    #[test]
    fn streams_of_one_seed_differ() {
        let mut a = Random::new(7, 0);
        let mut b = Random::new(7, 1);
        assert_ne!(
            (0..4).map(|_| a.below(1 << 60)).collect::<Vec<_>>(),
            (0..4).map(|_| b.below(1 << 60)).collect::<Vec<_>>()
        );
    }

    #[test]
    fn ranges_are_kept_and_covered() {
        let mut draw = Random::new(1, 1);
        let mut seen = [0_u32; 5];
        for _ in 0..5_000 {
            seen[usize::try_from(draw.below(5)).expect("small")] += 1;
        }
        assert!(seen.iter().all(|&count| (800..1_200).contains(&count)), "{seen:?}");

        assert_eq!(draw.below(0), 0, "an empty range gives 0");
        assert_eq!(draw.below(1), 0, "only 0 is below 1");
        assert_eq!(
            draw.weighted([0, 0].into_iter()),
            0,
            "without any weight, the first entry is drawn"
        );
        assert!((0..100).all(|_| draw.weighted([0, 3, 0].into_iter()) == 1));
    }
}
