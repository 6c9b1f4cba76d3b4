//! The map of the shards as a value in the ordinary Raft group.

use bytes::Bytes;
use tokio::sync::watch;

use crate::kv::{Action, Command, KEY_MAX};
use crate::node::reply::RequestKind;
use crate::shard::{Shard, ShardMap, Voters};
use crate::wal::Progress;

/// The key of the map. It is longer than any key that a client can write.
pub(crate) static MAP_KEY: [u8; KEY_MAX + 1] = [0; KEY_MAX + 1];

/// What the driver of the ordinary group tells the shards.
#[derive(Clone, Debug, Default)]
pub(crate) struct MapView {
    /// The map that this node has applied, and its stored bytes.
    pub(crate) map: Option<ShardMap>,
    pub(crate) stored: Option<Bytes>,
    pub(crate) voters: Voters,
    /// The voters that do not answer this leader. Empty unless it directs.
    pub(crate) silent: Voters,
    /// Whether this node leads, has applied all earlier terms, and is not changing the members.
    pub(crate) directs: bool,
    /// The last index in this node's log. A change of this field alone wakes no receiver.
    pub(crate) last_index: u64,
}

impl MapView {
    /// Returns the request that replaces this map with `next`, unless it was replaced already.
    pub(crate) fn replace(&self, next: &ShardMap) -> RequestKind {
        let key = Bytes::from_static(&MAP_KEY);
        let from = self.stored.clone();
        let to = postcard::to_vec(next).unwrap_or_default().into();
        let action = Action::Cas { key, from, to, decided: false };
        RequestKind::Command(Command { session: 0, sequence: 0, acknowledged: 0, action })
    }
}

/// The driver's end of the connection to the shards.
pub(crate) struct MapLink {
    pub(crate) view: watch::Sender<MapView>,
    /// The last map that this leader has proposed. It may not be applied yet.
    pub(crate) proposed: Option<ShardMap>,
    pub(crate) journal: watch::Receiver<Progress>,
}

impl MapLink {
    pub(crate) fn new(journal: watch::Receiver<Progress>) -> (MapLink, watch::Receiver<MapView>) {
        let (view, receiver) = watch::channel(MapView::default());
        (MapLink { view, proposed: None, journal }, receiver)
    }
}

/// Returns the map that a request proposes, if it proposes one.
pub(crate) fn proposed_map(kind: &RequestKind) -> Option<ShardMap> {
    match kind {
        RequestKind::Command(Command { action: Action::Cas { key, to, .. }, .. })
            if **key == MAP_KEY =>
        {
            postcard::from_bytes(to).ok()
        }
        _ => None,
    }
}

/// Describes a map for the node's log.
pub(super) fn describe(map: &ShardMap) -> String {
    let version = map.version;
    let count = map.shards.len();
    let Some(handover) = &map.handover else { return format!("map {version} has {count} shards") };
    let source = handover.source.group;
    let Shard { group, range, nodes } = &handover.target;
    let verb = if handover.is_switched { "has handed" } else { "hands" };
    format!(
        "in map {version}, group {source} {verb} the keys from \"{}\" on over to group {group} on nodes {nodes:?}",
        range.start.escape_ascii()
    )
}
