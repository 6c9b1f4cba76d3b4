//! Generates histories of a key-value store with reads, and writes of unique values.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::collections::HashMap;

const CLIENTS: u64 = 50;
/// The average number of operations on each key.
const OPERATIONS_PER_KEY: usize = 200;

#[derive(Clone, Copy)]
pub(crate) struct Access {
    pub(crate) client: u64,
    pub(crate) key: u64,
    pub(crate) is_write: bool,
    /// The value that was written or read. `None` if the key was empty.
    pub(crate) value: Option<u64>,
    pub(crate) start: u64,
    pub(crate) end: u64,
}

/// A history with a known verdict.
pub(crate) struct Sample {
    /// Sorted by end.
    pub(crate) accesses: Vec<Access>,
    pub(crate) is_valid: bool,
}

impl Sample {
    /// At each tick, a random client starts its access, lets it take effect, or ends it.
    pub(crate) fn valid(size: usize, seed: u64) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let keys = size.div_ceil(OPERATIONS_PER_KEY) as u64;
        let mut values = HashMap::new();
        let (mut started, mut done) = (HashMap::new(), HashMap::new());
        let mut accesses = Vec::with_capacity(size);

        let mut now = 0;
        while accesses.len() < size {
            now += 1;
            let client = random.next_u64() % CLIENTS;
            if let Some(access) = done.remove(&client) {
                accesses.push(Access { end: now, ..access });
            } else if let Some(start) = started.remove(&client) {
                let key = random.next_u64() % keys;
                let is_write = random.next_u64() % 2 == 0;
                if is_write {
                    values.insert(key, now);
                }
                let value = values.get(&key).copied();
                done.insert(client, Access { client, key, is_write, value, start, end: start });
            } else if accesses.len() + started.len() + done.len() < size {
                started.insert(client, now);
            }
        }
        Self { accesses, is_valid: true }
    }

    /// The last read returns the first value that was written to its key.
    pub(crate) fn with_stale_read(size: usize, seed: u64) -> Self {
        let mut accesses = Self::valid(size, seed).accesses;
        let read = accesses.iter().rposition(|access| !access.is_write).expect("half are reads");
        let is_on_key = |access: &&Access| access.is_write && access.key == accesses[read].key;
        accesses[read].value = accesses.iter().find(is_on_key).and_then(|write| write.value);
        Self { accesses, is_valid: false }
    }
}
