//! Key ranges and range reads.

use std::ops::Bound;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::keys::Keys;
use super::stored_value::StoredValue;
use crate::encoding::{put_field, put_length, take_field, take_length};

/// The maximum number of keys in the result of a range.
pub(crate) const RANGE_KEYS_MAX: usize = 4096;
/// The soft size limit of a result, in bytes. No keys are added once it is reached.
pub(super) const RANGE_BYTES: usize = 1 << 20;

/// The keys from `start` up to, but not including, `end`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyRange {
    /// The first key.
    pub start: Bytes,
    /// The exclusive upper bound. Empty if the range is unbounded.
    pub end: Bytes,
}

impl KeyRange {
    /// Returns the range that contains only `key`.
    pub fn of_key(key: &Bytes) -> KeyRange {
        // The successor of `key` is `key` with a zero byte appended.
        let end = key.iter().copied().chain([0]).collect();
        KeyRange { start: key.clone(), end }
    }

    /// Checks whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        *key >= *self.start && (self.end.is_empty() || *key < *self.end)
    }
}

/// A request for the keys and values in a range.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RangeRead {
    /// The range to read.
    pub range: KeyRange,
    /// The maximum number of keys in the result; 0 for [`RANGE_KEYS_MAX`].
    pub limit: u32,
}

/// The keys and values in a range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RangeResult {
    /// The keys and values, in key order.
    pub entries: Vec<(Bytes, StoredValue)>,
    /// Whether the range contains more keys.
    pub more: bool,
}

impl RangeRead {
    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        put_field(bytes, &self.range.start);
        put_field(bytes, &self.range.end);
        put_length(bytes, self.limit as usize);
    }

    pub(super) fn decode(input: &mut &[u8]) -> Option<RangeRead> {
        let range = KeyRange { start: take_field(input)?, end: take_field(input)? };
        Some(RangeRead { range, limit: take_length(input)? })
    }
}

impl Keys {
    /// Returns the keys and values in a range. An empty `end` means no upper bound. The result has
    /// `more` set if a limit has cut it short.
    pub(super) fn range(&self, read: &RangeRead) -> RangeResult {
        let KeyRange { start, end } = &read.range;
        let limit = match read.limit as usize {
            0 => RANGE_KEYS_MAX,
            limit => limit.min(RANGE_KEYS_MAX),
        };
        if !end.is_empty() && end <= start {
            return RangeResult::default();
        }
        let end = if end.is_empty() { Bound::Unbounded } else { Bound::Excluded(end) };
        let mut result = RangeResult::default();
        let mut size = 0;
        for (key, stored) in self.map.range::<_, Bytes>((Bound::Included(start), end)) {
            // The size is checked before an entry is added, so even a large first entry is returned.
            if result.entries.len() == limit || size >= RANGE_BYTES {
                result.more = true;
                break;
            }
            size += key.len() + stored.value.len();
            result.entries.push((key.clone(), stored.clone()));
        }
        result
    }
}
