//! Shards: a Raft group for each range of keys.

use bytes::Bytes;

/// The maximum number of shards of a cluster.
pub const SHARDS_MAX: u32 = 512;

/// Returns the first key of the shard with this number, counted from 0, in a cluster that was
/// founded with `shards` shards. The founding shards divide the pairs of letters from `aa` to `zz`
/// evenly: four shards begin at the empty key, `gn`, `na` and `tn`.
pub fn founding_key(number: u32, shards: u32) -> Bytes {
    if number == 0 {
        return Bytes::new();
    }
    let pair = u64::from(number) * 26 * 26 / u64::from(shards.max(1));
    [pair / 26, pair % 26].into_iter().map(|letter| b'a'.saturating_add(letter as u8)).collect()
}
