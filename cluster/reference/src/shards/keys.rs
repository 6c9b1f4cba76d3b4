//! Spreads the keys of a workload over the shards, by the prefixes of `values/shard_keys.rs`.

use bytes::Bytes;
use cluster::proto::request::Operation;
use cluster::proto::{self, operation};
use faults::Shard;
use records::values::shard_keys::{LETTERS, PAIRS, first_letter, letter, stored_key};

/// The length of `xy:`.
const PREFIX_BYTES: usize = 3;

fn spread(key: &mut Bytes) {
    *key = stored_key(key).into();
}

/// Adds the prefixes to the keys of a request. A range, which must be that of a prefix, becomes a wider one; see
/// [`gather`]. Operations that no workload sends to shards stay as they are.
pub(crate) fn spread_request(request: &mut Operation) {
    match request {
        Operation::Read(proto::Read { key, .. })
        | Operation::Write(proto::Write { key, .. })
        | Operation::Cas(proto::Cas { key, .. })
        | Operation::Delete(proto::Delete { key }) => spread(key),
        // Keys that agree up to their first `/` are stored under the same first letter.
        Operation::Range(range) if range.start.contains(&b'/') => {
            let first = first_letter(&range.start);
            range.start = vec![first].into();
            range.end = vec![first + 1].into();
        }
        // The keys of any other range may lie anywhere. Empty bounds select the whole store.
        Operation::Range(range) => (range.start, range.end) = Default::default(),
        Operation::Transaction(transaction) => {
            transaction.conditions.iter_mut().for_each(|condition| spread(&mut condition.key));
            let steps = transaction.then.iter_mut().chain(&mut transaction.otherwise);
            for step in steps.filter_map(|step| step.operation.as_mut()) {
                match step {
                    operation::Operation::Read(key)
                    | operation::Operation::Delete(key)
                    | operation::Operation::Write(proto::Write { key, .. })
                    | operation::Operation::Append(proto::AppendValue { key, .. }) => spread(key),
                    _ => {}
                }
            }
        }
        _ => {}
    }
}

/// Turns the answer to a widened range into the entries that start with `prefix`, in the order of their own keys.
pub(crate) fn gather(result: &mut proto::RangeResult, prefix: &str) {
    for entry in &mut result.entries {
        entry.key = entry.key.slice(PREFIX_BYTES.min(entry.key.len())..);
    }
    result.entries.retain(|entry| entry.key.starts_with(prefix.as_bytes()));
    result.entries.sort_by(|a, b| a.key.cmp(&b.key));
}

/// Returns a pair of letters in the lower half of the shard, so that most keys are handed over.
pub(super) fn split_key(shard: &Shard, seed: u64) -> Option<String> {
    let text = |pair| [letter(pair / LETTERS), letter(pair)].map(char::from).iter().collect();
    let inner =
        (1..PAIRS).map(text).filter(|key: &String| shard.contains(key) && *key != shard.start);
    let inner: Vec<String> = inner.collect();
    let choice = seed.checked_rem(inner.len().div_ceil(2) as u64)?;
    inner.get(choice as usize).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::shard::founding_key;

    fn stored(key: &str) -> Bytes {
        let mut key = Bytes::from(key.to_owned());
        spread(&mut key);
        key
    }

    #[test]
    fn any_eight_keys_in_a_row_reach_all_of_four_shards() {
        let shard = |key: String| (0..4).rfind(|shard| founding_key(*shard, 4) <= stored(&key));
        let numbers = (10..90).map(|first| (first..first + 8).map(|n| n.to_string()).collect());
        for keys in numbers.chain([('a'..='h').map(String::from).collect::<Vec<_>>()]) {
            let shards: std::collections::BTreeSet<_> = keys.iter().cloned().map(shard).collect();
            assert_eq!(shards.len(), 4, "{keys:?}");
        }
    }

    #[test]
    fn a_range_returns_the_keys_of_its_prefix_in_their_own_order() {
        let keys = (0..40).flat_map(|set| (0..9).map(move |element| format!("k{set}/{element}")));
        let mut all: Vec<Bytes> = keys.map(|key| stored(&key)).collect();
        all.sort();

        // `k1` is also a prefix of `k10` to `k19`, so it has the nine keys of eleven sets.
        for (prefix, count) in [("k1/", 9), ("k1", 99)] {
            let range = proto::Range { start: prefix.into(), ..proto::Range::default() };
            let mut request = Operation::Range(range);
            spread_request(&mut request);
            let Operation::Range(proto::Range { start, end, .. }) = request else { panic!() };

            let mut result = proto::RangeResult::default();
            for key in all.iter().filter(|key| **key >= start && (end.is_empty() || **key < end)) {
                result.entries.push(Default::default());
                result.entries.last_mut().unwrap().key = key.clone();
            }

            gather(&mut result, prefix);
            assert!(result.entries.is_sorted_by_key(|entry| &entry.key));
            assert_eq!((result.entries.len(), &result.entries[0].key[..]), (count, &b"k1/0"[..]));
        }
    }

    #[test]
    fn a_split_leaves_keys_on_both_sides() {
        let at = |start, end, seed| split_key(&Shard::new(1, start, end, Vec::new()), seed);
        assert_eq!(
            at("", "ac", 5).as_deref(),
            Some("ab"),
            "only `ab` lies between the first key and `ac`"
        );
        assert_eq!([0, 1, 2].map(|seed| at("gy", "hd", seed).unwrap()), ["gz", "ha", "gz"]);
        assert_eq!(
            [at("gn", "go", 1), at("zz", "", 1)],
            [None, None],
            "no prefix lies within these shards"
        );
    }
}
