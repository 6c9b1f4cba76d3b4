//! Transactions on a bare map of keys, without leases and watches. A shard keeps its keys like this.

use bytes::Bytes;
use imbl::OrdMap;

use super::keys::Keys;
use super::range::{RANGE_BYTES, RANGE_KEYS_MAX, RangeRead, RangeResult};
use super::stored_value::StoredValue;
use super::transaction::{Condition, Operation, OperationResult};

/// Keys with their values. A copy is cheap.
pub(crate) type Values = OrdMap<Bytes, StoredValue>;

/// Checks whether all conditions hold.
pub(crate) fn satisfies(values: &Values, conditions: &[Condition]) -> bool {
    conditions.is_empty() || Keys { map: values.clone(), ..Keys::default() }.satisfies(conditions)
}

/// Executes operations atomically. Returns `None` if a value or the result would be too large.
pub(crate) fn execute(
    values: &mut Values,
    revision: u64,
    operations: &[Operation],
) -> Option<Vec<OperationResult>> {
    let mut keys = Keys { map: std::mem::take(values), ..Keys::default() };
    let results = keys.execute(revision, operations);
    *values = keys.map;
    results.ok()
}

/// Adds the result for the following keys to `result`, within the limits of a single range.
pub(crate) fn extend_range(result: &mut RangeResult, following: RangeResult, read: &RangeRead) {
    let limit = match read.limit as usize {
        0 => RANGE_KEYS_MAX,
        limit => limit.min(RANGE_KEYS_MAX),
    };
    let bytes = |(key, stored): &(Bytes, StoredValue)| key.len() + stored.value.len();
    let mut size: usize = result.entries.iter().map(bytes).sum();
    for entry in following.entries {
        result.more |= result.entries.len() >= limit || size >= RANGE_BYTES;
        if result.more {
            return;
        }
        size += bytes(&entry);
        result.entries.push(entry);
    }
    result.more |= following.more;
}
