//! The random streams of the workers.

use history::Random;
use std::collections::HashMap;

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
