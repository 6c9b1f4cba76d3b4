//! The messages of etcd's watches.

use super::kv::Pair;
use prost::Message;

/// A request on a watch stream.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchRequest {
    /// The watch to open.
    #[prost(message, optional, tag = "1")]
    pub create: Option<WatchCreateRequest>,
}

/// Opens a watch on a range of keys.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchCreateRequest {
    /// The first key of the range.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The exclusive end of the range.
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    /// The first revision to deliver.
    #[prost(uint64, tag = "3")]
    pub start_revision: u64,
}

/// The changes of one or more complete revisions, or a notice about the watch.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchResponse {
    /// Whether the watch has ended.
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    /// The oldest remaining revision, if the watch asked for a compacted one.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    /// The changes.
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<WatchEvent>,
}

/// A change of one key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchEvent {
    /// The key after the change.
    #[prost(message, optional, tag = "2")]
    pub pair: Option<Pair>,
}
