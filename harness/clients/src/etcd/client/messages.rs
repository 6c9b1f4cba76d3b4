//! The messages that `objects` needs beyond those of `api`. Their keys and values are decoded as text.

use super::super::api::{Compare, RangeRequest};
use prost::Message;

#[derive(Message)]
pub(super) struct Put {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub(super) lease: u64,
    #[prost(bool, tag = "5")]
    pub(super) keeps_value: bool,
    #[prost(bool, tag = "6")]
    pub(super) keeps_lease: bool,
}

/// One operation of a transaction. A delete names its keys in the same fields as a read.
#[derive(Message)]
pub(super) struct TxnOperation {
    #[prost(message, optional, tag = "2")]
    pub(super) put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    pub(super) delete: Option<RangeRequest>,
}

#[derive(Message)]
pub(super) struct Txn {
    #[prost(message, repeated, tag = "1")]
    pub(super) compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(super) success: Vec<TxnOperation>,
    #[prost(message, repeated, tag = "3")]
    pub(super) failure: Vec<TxnOperation>,
}

#[derive(Message)]
pub(super) struct Entries {
    #[prost(message, repeated, tag = "2")]
    pub(super) entries: Vec<Entry>,
}

#[derive(Message, serde::Serialize)]
pub(super) struct Entry {
    #[prost(string, tag = "1")]
    pub(super) key: String,
    #[prost(uint64, tag = "2")]
    pub(super) create_revision: u64,
    #[prost(uint64, tag = "3")]
    pub(super) mod_revision: u64,
    #[prost(uint64, tag = "4")]
    pub(super) version: u64,
    #[prost(string, tag = "5")]
    pub(super) value: String,
    #[prost(uint64, tag = "6")]
    pub(super) lease: u64,
}

#[derive(Message)]
pub(super) struct Grant {
    #[prost(uint64, tag = "1")]
    pub(super) seconds: u64,
    #[prost(uint64, tag = "2")]
    pub(super) id: u64,
}

#[derive(Message)]
pub(super) struct LeaseQuery {
    #[prost(uint64, tag = "1")]
    pub(super) id: u64,
    #[prost(bool, tag = "2")]
    pub(super) lists_keys: bool,
}

#[derive(Message)]
pub(super) struct Lease {
    #[prost(uint64, tag = "4")]
    pub(super) granted_seconds: u64,
    #[prost(string, repeated, tag = "5")]
    pub(super) keys: Vec<String>,
}
