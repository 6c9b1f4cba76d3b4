//! What the ordinary group does for the shards: it publishes their map, and keeps their nodes.

use std::collections::BTreeSet;

use tokio::sync::watch;

use super::Driver;
use crate::advice::REJOIN_WITH_SHARDS;
use crate::node::NodeError;
use crate::node::reply::{RequestKind, not_applied};
use crate::node::shards::view::{MAP_KEY, MapView, proposed_map};
use crate::proto::{Error, Reason};
use crate::raft::{Change, NodeId, Role};
use crate::shard::ShardMap;

/// The driver's end of the connection to the shards.
pub(crate) struct MapLink {
    view: watch::Sender<MapView>,
    /// The last map that this leader has proposed. It may not be applied yet.
    proposed: Option<ShardMap>,
}

impl MapLink {
    pub(crate) fn new() -> (MapLink, watch::Receiver<MapView>) {
        let (view, receiver) = watch::channel(MapView::default());
        (MapLink { view, proposed: None }, receiver)
    }
}

impl Driver {
    /// Tells the shards of changes. Stops a node whose flags contradict its cluster, because clients
    /// would otherwise see two sets of keys.
    pub(super) fn publish_map(&mut self) -> Result<(), NodeError> {
        let (store, raft) = (&self.responder.store, &self.raft);
        let Some(link) = &mut self.shards else {
            // With shards, the map is the only key of the ordinary group.
            if store.key_count() == 1 && store.get(&MAP_KEY).is_some() {
                let message = format!("this cluster has shards: {REJOIN_WITH_SHARDS}");
                return Err(NodeError::Config(message));
            }
            return Ok(());
        };
        let stored = store.read(&MAP_KEY);
        if stored.is_none() && store.key_count() > 0 {
            let message = "this cluster has no shards, because a leader without `--shards` \
                           has stored keys: to get shards, found a new cluster with the flag on every \
                           node; to keep this one, replace the node with one that has an empty \
                           data directory and is started without the flag";
            return Err(NodeError::Config(message.to_owned()));
        }
        let voters = &raft.configuration().voters;
        let directs = self.role == Role::Leader
            && raft.term_at(raft.applied()) == Some(raft.term())
            && raft.applied() >= raft.configured_at()
            && !raft.configuration().is_joint();
        link.proposed.take_if(|_| self.role != Role::Leader);
        let last_index = raft.last().index;
        link.view.send_if_modified(|view| {
            view.last_index = last_index;
            false
        });
        let is_current = |view: &MapView| {
            (&view.stored, &view.voters, view.directs) == (&stored, voters, directs)
        };
        if !is_current(&link.view.borrow()) {
            let map = stored.as_deref().map(postcard::from_bytes).transpose();
            let later =
                |_| NodeError::Config("the map of the shards needs a later version".to_owned());
            let map = map.map_err(later)?;
            link.view.send_replace(MapView {
                map,
                stored,
                voters: voters.clone(),
                directs,
                last_index,
            });
        }
        Ok(())
    }

    /// Refuses a change of the members or of the map that would leave a shard without a majority of
    /// running nodes. The nodes of a group never change, so the shard would be lost.
    pub(super) fn refusal_for_shards(&mut self, kind: &RequestKind) -> Option<Error> {
        let link = self.shards.as_mut().filter(|_| self.role == Role::Leader)?;
        let mut voters: BTreeSet<NodeId> = self.raft.configuration().voters.clone();
        match kind {
            RequestKind::Change(Change::Remove { id }) => drop(voters.remove(id)),
            RequestKind::Change(Change::Voters(next)) => voters.clone_from(next),
            RequestKind::Change(Change::AddLearner { id, .. }) if !voters.contains(id) => {
                let view = link.view.borrow();
                view.map
                    .iter()
                    .flat_map(ShardMap::groups)
                    .find(|shard| shard.nodes.contains(id))?;
                let message =
                    format!("a removed node {id} is still listed in a shard: use a new ID");
                return Some(not_applied(Reason::InvalidChange, message));
            }
            _ => {
                let map = proposed_map(kind)?;
                if map.group_lost_with(&voters).is_some() {
                    return Some(not_applied(
                        Reason::ChangePending,
                        "the members have just changed",
                    ));
                }
                // A handover cannot be cancelled, so it must not begin with a dead target.
                if let Some(handover) = map.handover.as_ref().filter(|h| !h.is_switched) {
                    let (own, nodes) = (self.raft.id(), &handover.target.nodes);
                    let is_silent =
                        |id: &NodeId| *id != own && !self.roster.has_heard(*id, 2 * self.election);
                    let silent: Vec<NodeId> = nodes.iter().copied().filter(is_silent).collect();
                    if 2 * silent.len() >= nodes.len() {
                        let message = format!("nodes {silent:?} do not answer: name other nodes");
                        return Some(not_applied(Reason::ChangePending, message));
                    }
                }
                link.proposed = Some(map);
                return None;
            }
        }
        let view = link.view.borrow();
        let applied = view.map.as_ref().map(|map| map.version);
        let proposed = link.proposed.iter().filter(|map| Some(map.version) > applied);
        let lost = view.map.iter().chain(proposed).find_map(|map| map.group_lost_with(&voters))?;
        let message = format!(
            "group {} on nodes {:?} would lose its majority: remove one node at a time, and wait until \
             `harness client shards` no longer lists it",
            lost.group, lost.nodes
        );
        Some(not_applied(Reason::ChangePending, message))
    }
}
