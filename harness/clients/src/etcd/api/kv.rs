//! The messages of etcd's reads, writes and transactions.

use prost::Message;
use workloads::StoreEntry;

/// The header of every response.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Header {
    /// The ID of the member that answers.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The revision of the whole store when the member answered.
    #[prost(int64, tag = "3")]
    pub revision: i64,
    /// The term of the member.
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}

/// Reads a key or a range. The read is linearizable, which is etcd's default.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RangeRequest {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The exclusive end of the range. Empty for a single key.
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
}

/// The answer to a read.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RangeResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// The key with its value; empty if the key does not exist.
    #[prost(message, repeated, tag = "2")]
    pub pairs: Vec<Pair>,
}

/// A key and its value.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Pair {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The value of the key.
    #[prost(bytes = "vec", tag = "5")]
    pub value: Vec<u8>,
    /// The revision that created the key.
    #[prost(uint64, tag = "2")]
    pub created: u64,
    /// The revision that last changed the key.
    #[prost(uint64, tag = "3")]
    pub changed: u64,
}

impl From<&Pair> for StoreEntry {
    fn from(pair: &Pair) -> Self {
        let [key, value] =
            [&pair.key, &pair.value].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        Self { key, value, revision: pair.changed, created: pair.created }
    }
}

/// Returns the exclusive end of the key range for `prefix`. The byte 0xff never occurs in UTF-8.
#[must_use]
pub(crate) fn prefix_end(prefix: &str) -> Vec<u8> {
    [prefix.as_bytes(), &[0xff]].concat()
}

/// Reads a range of keys from the member's own store, without asking the other members.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LocalRangeRequest {
    /// The first key of the range. If this and `range_end` are both a single zero byte, the range
    /// is all keys.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The exclusive end of the range.
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    /// The maximum number of keys in the answer.
    #[prost(int64, tag = "3")]
    pub limit: i64,
    /// The revision to read.
    #[prost(int64, tag = "4")]
    pub revision: i64,
    /// Whether the member answers from its own store. Must be true.
    #[prost(bool, tag = "7")]
    pub serializable: bool,
}

/// The answer to a [`LocalRangeRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LocalRangeResponse {
    /// The keys with their values.
    #[prost(message, repeated, tag = "2")]
    pub pairs: Vec<Pair>,
    /// Whether the range has more keys than the limit.
    #[prost(bool, tag = "3")]
    pub more: bool,
}

/// Sets one key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PutRequest {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The new value of the key.
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
    /// The lease that the key is attached to; 0 if there is none.
    #[prost(uint64, tag = "3")]
    pub lease: u64,
}

/// The answer to a write.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PutResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
}

/// Removes one key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DeleteRangeRequest {
    /// The key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
}

/// The answer to a delete.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DeleteRangeResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// How many keys were deleted.
    #[prost(int64, tag = "2")]
    pub deleted: i64,
}

/// A condition of a transaction: the key has this value or revision. A key that does not exist has
/// no value.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Compare {
    /// The comparison operator; 0 means equal.
    #[prost(int32, tag = "1")]
    pub result: i32,
    /// What is compared: one of the constants of this type.
    #[prost(int32, tag = "2")]
    pub target: i32,
    /// The key.
    #[prost(bytes = "vec", tag = "3")]
    pub key: Vec<u8>,
    /// The expected value. It is a `oneof` field, so it must be sent even if it is empty.
    #[prost(bytes = "vec", optional, tag = "7")]
    pub value: Option<Vec<u8>>,
    /// The expected create revision; 0 for a key that does not exist.
    #[prost(uint64, optional, tag = "5")]
    pub created: Option<u64>,
    /// The expected modification revision.
    #[prost(uint64, optional, tag = "6")]
    pub changed: Option<u64>,
}

impl Compare {
    /// The target for `created`.
    pub(crate) const CREATED: i32 = 1;
    /// The target for `changed`.
    pub(crate) const CHANGED: i32 = 2;
    /// The target for `value`.
    pub const VALUE: i32 = 3;
}

/// The result of a [`RequestOp`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ResponseOp {
    /// The result of a read.
    #[prost(message, optional, tag = "1")]
    pub range: Option<RangeResponse>,
    /// The result of a write.
    #[prost(message, optional, tag = "2")]
    pub put: Option<PutResponse>,
    /// The result of a delete.
    #[prost(message, optional, tag = "3")]
    pub delete: Option<DeleteRangeResponse>,
}

/// One operation of a transaction. Exactly one field is set.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RequestOp {
    /// A write.
    #[prost(message, optional, tag = "2")]
    pub put: Option<PutRequest>,
    /// A read.
    #[prost(message, optional, tag = "1")]
    pub range: Option<RangeRequest>,
    /// A delete.
    #[prost(message, optional, tag = "3")]
    pub delete: Option<DeleteRangeRequest>,
}

/// Writes if all comparisons hold. A transaction that contains a write goes through etcd's log even
/// if the comparisons fail, so it is linearizable, like a write.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TxnRequest {
    /// The comparisons that must hold.
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    /// The operations to execute if all comparisons hold.
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<RequestOp>,
}

/// The answer to a transaction.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TxnResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// Whether all comparisons held.
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
    /// The results of the operations that were executed.
    #[prost(message, repeated, tag = "3")]
    pub responses: Vec<ResponseOp>,
}
