//! The names under which the keys of a workload are stored in a run with shards.
//!
//! The founding shards divide the pairs of letters from `aa` to `zz`, but workloads use keys such as `k7`. The client of
//! a run therefore stores `k7` as `xy:k7`. The first letter depends on the key up to its first `/`, and the second on the
//! whole key. A range such as `k7/` thus lies within one letter, and may still span several shards.

pub const LETTERS: u64 = 26;
pub const PAIRS: u64 = LETTERS * LETTERS;
/// 2^64 divided by the golden ratio. Its multiples by consecutive numbers are evenly spread (Fibonacci hashing).
const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;

/// Returns a number below [`PAIRS`]. Keys that count up, as those of workloads do, get numbers that are far apart.
fn pair_of(key: &[u8]) -> u64 {
    let number =
        key.iter().fold(0_u64, |sum, byte| sum.wrapping_mul(10).wrapping_add((*byte).into()));
    ((number.wrapping_mul(GOLDEN_RATIO) >> 32) * PAIRS) >> 32
}

pub fn letter(number: u64) -> u8 {
    b'a' + (number % LETTERS) as u8
}

pub fn first_letter(key: &[u8]) -> u8 {
    letter(pair_of(key.split(|byte| *byte == b'/').next().unwrap_or_default()) / LETTERS)
}

/// Returns a key with the two letters that decide its shard.
pub fn stored_key(key: &[u8]) -> Vec<u8> {
    [&[first_letter(key), letter(pair_of(key)), b':'], key].concat()
}
