//! A fixed, fast hash for tables of states and numbers.
//!
//! The hash is unseeded, so that checks are deterministic. It is not collision resistant, but the
//! step budgets limit the damage from adversarial values.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hash, Hasher};

/// A table with the fixed hash.
pub(crate) type Table<K, V> = HashMap<K, V, BuildHasherDefault<FixedHasher>>;

/// Returns the size in bytes of a table whose entries take `entry` bytes each. Growing a full table
/// copies it into one twice as large. If the table is about to grow, both allocations are counted,
/// so that memory use cannot exceed the limit before the next check.
pub(crate) fn table_bytes(len: usize, capacity: usize, entry: usize) -> u64 {
    // An eighth of the table stays empty, and each entry has a tag of one byte.
    let now = (capacity + capacity / 7) * (entry + 1);
    let is_full =
        capacity > MOST_INSERTS_BETWEEN_CHECKS && len + MOST_INSERTS_BETWEEN_CHECKS >= capacity;
    (if is_full { 3 * now } else { now }) as u64
}

/// The maximum number of insertions into a table between two checks of the memory limit.
const MOST_INSERTS_BETWEEN_CHECKS: usize = 4_096;

const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// The hasher behind [`Table`].
#[derive(Clone, Copy, Default)]
pub(crate) struct FixedHasher(u64);

impl FixedHasher {
    fn mix(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(MULTIPLIER);
    }
}

impl Hasher for FixedHasher {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.mix(u64::from_le_bytes(word) ^ (chunk.len() as u64) << 56);
        }
    }

    fn write_u8(&mut self, number: u8) {
        self.mix(number.into());
    }

    fn write_u32(&mut self, number: u32) {
        self.mix(number.into());
    }

    fn write_u64(&mut self, number: u64) {
        self.mix(number);
    }

    fn write_i64(&mut self, number: i64) {
        self.mix(number as u64);
    }

    fn write_usize(&mut self, number: usize) {
        self.mix(number as u64);
    }

    fn write_isize(&mut self, number: isize) {
        self.mix(number as u64);
    }

    fn finish(&self) -> u64 {
        // Hash tables take the position from the low bits and the tag from the high bits.
        self.0 ^ self.0 >> 32
    }
}

/// Hashes a value for a table that stores its values out of line. Numbers that differ only in their
/// low four bits go to neighbouring buckets. Clients write increasing values, so values written at
/// about the same time share cache lines.
pub(crate) fn hash_of(value: &impl Hash) -> u64 {
    let mut hasher = LocalityHasher::default();
    value.hash(&mut hasher);
    hasher.finish()
}

/// How many low bits of a number select among neighbouring buckets.
const NEIGHBOUR_BITS: u32 = 4;

/// The hasher behind [`hash_of`].
#[derive(Default)]
struct LocalityHasher {
    far: FixedHasher,
    /// The low bits of the last word.
    last: u64,
}

impl Hasher for LocalityHasher {
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.far.mix(u64::from_le_bytes(*word));
        }
        if !rest.is_empty() {
            self.write_u64(rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
    }

    fn write_u64(&mut self, word: u64) {
        // The multiplication keeps the low bits of the last word distinct from the next word.
        self.far.0 ^= self.last.wrapping_mul(MULTIPLIER);
        self.far.mix(word >> NEIGHBOUR_BITS);
        self.last = word & ((1 << NEIGHBOUR_BITS) - 1);
    }

    fn write_u8(&mut self, number: u8) {
        self.write_u64(number.into());
    }

    fn write_u32(&mut self, number: u32) {
        self.write_u64(number.into());
    }

    fn write_i64(&mut self, number: i64) {
        self.write_u64(number as u64);
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }

    fn write_isize(&mut self, number: isize) {
        self.write_u64(number as u64);
    }

    fn finish(&self) -> u64 {
        // Numbers that differ only in their low bits get different positions and different tags.
        self.far.finish() ^ self.last ^ self.last << (u64::BITS - 7)
    }
}

/// Hashes `place` and then each of the words.
pub(crate) fn hash(place: u64, words: &[u64]) -> u64 {
    let mut hasher = FixedHasher::default();
    hasher.mix(place);
    for word in words {
        hasher.mix(*word);
    }
    hasher.finish()
}
