//! Digests the store of one member, so that the members can be compared.
//!
//! etcd's own hash covers the whole history. But several releases hash a compacted store differently while the compaction
//! is running or after it was interrupted. The keys are therefore digested too, each with its revisions and its number of
//! writes. That happens during the work as well, before a wrong value is overwritten and compacted away.
//!
//! During the work, the first 2,000 keys are compared. At the end, `HashKV` is compared, or up to
//! 100,000 keys after a compaction.

use super::api::{HashKvRequest, HashKvResponse, LocalRangeRequest, Stub};
use super::ballast;
use prost::Message;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use systems::ReplicaState;
use tonic::Status;

/// How many keys the digest `data` covers. No more are read during the work.
pub(super) const KEYS: usize = 2_000;
/// How many keys are read at the end, to explain a difference.
const SHOWN_KEYS: usize = 10_000;
/// How many keys of a compacted store are read at the end.
const MOST_KEYS: usize = 100_000;

#[derive(Clone, PartialEq, Eq, Message)]
struct StoredKeys {
    #[prost(message, repeated, tag = "2")]
    keys: Vec<StoredKey>,
}

/// Like [`Pair`](super::api::Pair), with all that a member stores.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
struct StoredKey {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(uint64, tag = "2")]
    created: u64,
    #[prost(uint64, tag = "3")]
    changed: u64,
    #[prost(uint64, tag = "4")]
    writes: u64,
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
    #[prost(uint64, tag = "6")]
    lease: u64,
}

/// Returns the state at the member's newest revision.
pub(super) async fn newest(stub: &mut Stub) -> Result<ReplicaState, Status> {
    let HashKvResponse { header, hash, compact_revision } = stub.hash_kv(HashKvRequest {}).await?;
    let revision = header.map(|header| header.revision).filter(|revision| *revision > 0);
    let revision = revision.ok_or_else(|| Status::internal("a hash without a revision"))?;
    let is_whole = compact_revision <= 0;
    let mut state = at(stub, revision, if is_whole { SHOWN_KEYS } else { MOST_KEYS }).await?;
    state.digests.extend(is_whole.then(|| ("history".to_owned(), format!("{hash:08x}"))));
    Ok(state)
}

/// Returns the state of the first `limit` keys at a revision.
pub(super) async fn at(
    stub: &mut Stub,
    revision: i64,
    limit: usize,
) -> Result<ReplicaState, Status> {
    // Ballast is large, so it is read only at the end, and only if etcd's own hash cannot cover it.
    let covers_ballast = limit == MOST_KEYS;
    let range_end = if covers_ballast { vec![0] } else { ballast::PREFIX.to_vec() };
    // A single zero byte leaves that end of the range open.
    let request = LocalRangeRequest {
        key: vec![0],
        range_end,
        limit: limit as i64,
        revision,
        serializable: true,
    };
    let read: StoredKeys = stub.call("/etcdserverpb.KV/Range", request).await?;
    Ok(digest(revision.unsigned_abs(), &read.keys, limit))
}

/// Digests the sorted `keys` that a read of at most `limit` keys has returned.
/// Each digest has a name that says which keys it covers, because only digests of one name are compared.
fn digest(index: u64, keys: &[StoredKey], limit: usize) -> ReplicaState {
    let hash = |keys: &[StoredKey]| {
        format!("{:016x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(keys))
    };
    // Ballast sorts after all keys of the workload.
    let of_workload = keys.partition_point(|stored| stored.key.as_slice() < ballast::PREFIX);
    let (first, further) = keys.split_at(of_workload.min(KEYS));
    let mut digests = BTreeMap::from([("data".to_owned(), hash(first))]);
    let is_final_read_after_compaction = limit == MOST_KEYS;
    if is_final_read_after_compaction {
        digests.insert("further data".to_owned(), hash(further));
    }
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let pairs = keys[..of_workload].iter().map(|stored| (text(&stored.key), text(&stored.value)));
    // The content is included only if it is small, and the limit has cut off no key of the workload.
    let shows_content = of_workload < limit.min(SHOWN_KEYS);
    let content = if shows_content { Some(pairs.collect()) } else { None };
    ReplicaState { index, digests, content }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_write_shows_although_it_was_overwritten() {
        let data = |writes, limit| {
            digest(9, &[StoredKey { writes, ..StoredKey::default() }], limit).digests.remove("data")
        };
        assert_ne!(data(2, KEYS), data(3, KEYS));
        assert_eq!(data(2, KEYS), data(2, MOST_KEYS));
    }

    #[test]
    fn ballast_counts_only_as_further_data() {
        let cold = StoredKey { key: ballast::PREFIX.to_vec(), ..StoredKey::default() };
        let with = digest(9, &[StoredKey::default(), cold], MOST_KEYS).digests;
        let without = digest(9, &[StoredKey::default()], MOST_KEYS).digests;
        assert_eq!(with["data"], without["data"]);
        assert_ne!(with["further data"], without["further data"]);
    }
}
