//! The value of one key, and its encoding in a snapshot.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::encoding::{put_field, put_numbers, take_field, take_number};
use crate::raft::Index;

/// The value of a key, with its revisions and its lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoredValue {
    /// The value.
    pub value: Bytes,
    /// The revision at which the key was created.
    pub created: Index,
    /// The revision at which the value was last written.
    pub revision: Index,
    /// The lease that the key is attached to, or 0. The key is deleted when the lease ends.
    pub lease: u64,
}

impl StoredValue {
    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        put_field(bytes, &self.value);
        put_numbers(bytes, &[self.created, self.revision, self.lease]);
    }

    pub(super) fn decode(input: &mut &[u8]) -> Option<StoredValue> {
        Some(StoredValue {
            value: take_field(input)?,
            created: take_number(input)?,
            revision: take_number(input)?,
            lease: take_number(input)?,
        })
    }
}
