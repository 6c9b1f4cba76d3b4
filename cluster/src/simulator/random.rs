//! Random number streams, one for each purpose, all derived from the seed of the run.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// The purpose of a random stream. Drawing from one stream does not affect the other streams.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Settings,
    Schedule,
    Clients,
    Timers,
    Disks,
    Breakage,
    Snapshots,
    EventFaults,
    Depositions,
    Locks,
    /// The messages on one link. The number of the link is below 192.
    Link(u64),
}

impl Purpose {
    fn number(self) -> u64 {
        match self {
            Purpose::Settings => 0,
            Purpose::Schedule => 1,
            Purpose::Clients => 2,
            Purpose::Timers => 3,
            Purpose::Disks => 4,
            Purpose::Breakage => 5,
            Purpose::Snapshots => 6,
            Purpose::EventFaults => 7,
            Purpose::Depositions => 8,
            Purpose::Locks => 9,
            Purpose::Link(link) => 64 + link,
        }
    }
}

/// A random stream.
#[derive(Clone, Debug)]
pub(crate) struct Random(ChaCha8Rng);

impl Random {
    pub(crate) fn new(seed: u64, episode: u64, purpose: Purpose) -> Random {
        let mut generator = ChaCha8Rng::seed_from_u64(seed);
        generator.set_stream((episode << 8) + purpose.number());
        Random(generator)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound.max(1)
    }

    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low))
    }

    /// Returns true with probability `per_thousand` / 1000.
    pub(crate) fn chance(&mut self, per_thousand: u64) -> bool {
        self.below(1000) < per_thousand
    }

    pub(crate) fn one_of(&mut self, choices: &[u64]) -> u64 {
        choices.get(self.below(choices.len() as u64) as usize).copied().unwrap_or(0)
    }
}
