//! What the ordinary group does for the shards: it publishes their map, and keeps their nodes.

use super::Driver;
use crate::advice::REJOIN_WITH_SHARDS;
use crate::node::NodeError;
use crate::node::reply::{RequestKind, not_applied};
use crate::node::shards::view::{MAP_KEY, MapLink, MapView, proposed_map};
use crate::proto::{Error, Reason};
use crate::raft::{Change, NodeId, Role};
use crate::shard::{Shard, ShardMap, Voters};

impl Driver {
    /// Checks whether the log or the journal of the shards has run out of disk space.
    pub(super) fn is_disk_full(&self) -> bool {
        self.disk_full || self.shards.as_ref().is_some_and(|link| link.journal.borrow().full)
    }

    /// Checks whether the map lists a node, which may have been removed.
    pub(super) fn is_in_shard(&self, id: NodeId) -> bool {
        let lists = |map: &ShardMap| map.groups().any(|shard| shard.nodes.contains(&id));
        self.shards.as_ref().is_some_and(|link| link.view.borrow().map.as_ref().is_some_and(lists))
    }

    /// Returns the voters from which this leader has not heard for two election timeouts.
    fn silent_voters(&self) -> Voters {
        let others = self.raft.configuration().voters.iter().filter(|id| **id != self.raft.id());
        others.copied().filter(|id| !self.roster.has_heard(*id, 2 * self.election)).collect()
    }

    /// Publishes the map and the state of the voters to the shards, if either has changed.
    ///
    /// Returns an error if `--shards` contradicts the applied keys, because clients would otherwise
    /// see two sets of keys. That can happen only under a leader of an older version.
    pub(super) fn publish_map(&mut self) -> Result<(), NodeError> {
        let store = &self.responder.store;
        let raft = &self.raft;
        // Only a leader that is up to date, and is not changing the members, may change the map.
        let directs = self.shards.is_some()
            && self.role == Role::Leader
            && raft.term_at(raft.applied()) == Some(raft.term())
            && raft.applied() >= raft.configured_at()
            && !raft.configuration().is_joint();
        let silent = if directs { self.silent_voters() } else { Voters::new() };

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
            let message = "this cluster has keys, but no shards: start the node without `--shards`";
            return Err(NodeError::Config(message.to_owned()));
        }

        let voters = &raft.configuration().voters;
        if self.role != Role::Leader {
            link.proposed = None;
        }
        let last_index = raft.last().index;
        // Returning false updates the index without waking the shards.
        link.view.send_if_modified(|view| {
            view.last_index = last_index;
            false
        });

        let is_current = |view: &MapView| {
            (&view.stored, &view.voters, &view.silent, view.directs)
                == (&stored, voters, &silent, directs)
        };
        if !is_current(&link.view.borrow()) {
            let map = stored.as_deref().map(postcard::from_bytes).transpose();
            let needs_later_version =
                |_| NodeError::Config("the map of the shards needs a later version".to_owned());
            let map = map.map_err(needs_later_version)?;
            link.view.send_replace(MapView {
                map,
                stored,
                voters: voters.clone(),
                silent,
                directs,
                last_index,
            });
        }

        Ok(())
    }

    /// Refuses a change of the members or of the map that would leave a shard without a majority of
    /// running nodes. The nodes of a group never change, so the shard would be lost.
    ///
    /// An accepted map is remembered in `proposed`, so that a change of the members is also checked
    /// against it until it is applied.
    pub(super) fn refusal_for_shards(&mut self, kind: &RequestKind) -> Option<Error> {
        if self.role != Role::Leader {
            return None;
        }

        let link = self.shards.as_ref()?;
        let voters = &self.raft.configuration().voters;
        let next_voters: Voters = match kind {
            RequestKind::Change(Change::Remove { id }) => voters - &[*id].into(),
            RequestKind::Change(Change::Voters(next_voters)) => next_voters.clone(),
            RequestKind::Change(Change::AddLearner { id, .. }) if !voters.contains(id) => {
                let message =
                    format!("a removed node {id} is still listed in a shard: use a new ID");
                if self.is_in_shard(*id) {
                    return Some(not_applied(Reason::InvalidChange, message));
                }
                return None;
            }
            _ => {
                let map = proposed_map(kind)?;
                let refusal = refusal_of_map(&map, voters, &self.silent_voters());
                if refusal.is_none() {
                    self.shards.as_mut()?.proposed = Some(map);
                }
                return refusal;
            }
        };

        self.refusal_of_any_shard(link, &next_voters)
    }

    /// Checks a change of the voters against each shard of the applied map, and of a proposed map
    /// that is not applied yet.
    fn refusal_of_any_shard(&self, link: &MapLink, next_voters: &Voters) -> Option<Error> {
        let voters = &self.raft.configuration().voters;
        let view = link.view.borrow();
        let silent = self.silent_voters();
        let applied_version = view.map.as_ref().map(|map| map.version);
        let unapplied_map = link.proposed.iter().filter(|map| Some(map.version) > applied_version);
        let mut groups = view.map.iter().chain(unapplied_map).flat_map(ShardMap::groups);
        groups.find_map(|shard| refusal_of_voters(shard, voters, next_voters, &silent))
    }
}

/// Refuses a map that was planned for other voters, or whose handover could not end. `silent` are
/// the voters that do not answer.
fn refusal_of_map(map: &ShardMap, voters: &Voters, silent: &Voters) -> Option<Error> {
    if map.group_lost_with(voters).is_some() {
        return Some(not_applied(Reason::ChangePending, "the members have just changed"));
    }
    // A handover cannot be cancelled, and it blocks all others.
    let handover = map.handover.as_ref().filter(|handover| !handover.is_switched)?;
    let (shard, remedy) =
        [(&handover.source, "start them"), (&handover.target, "name other nodes")]
            .into_iter()
            .find(|(shard, _)| !shard.has_majority(|id| !silent.contains(id)))?;
    let message = format!("nodes {:?} do not answer: {remedy}", shard.nodes_in(silent));
    Some(not_applied(Reason::ChangePending, message))
}

/// Refuses the change from `voters` to `next` if it removes a node of `shard` and leaves the shard
/// without a running majority. `silent` are the voters that do not answer. A removed node may be
/// stopped at any time, so it does not count as running.
fn refusal_of_voters(
    shard: &Shard,
    voters: &Voters,
    next: &Voters,
    silent: &Voters,
) -> Option<Error> {
    let leaving = shard.nodes_in(&(voters - next));
    let keeps_running = |id: &NodeId| next.contains(id) && !silent.contains(id);
    if leaving.is_empty() || shard.has_majority(keeps_running) {
        return None;
    }
    let group = shard.group;
    let nodes = &shard.nodes;
    let (reason, remedy) = remedy_for_lost_majority(shard, voters, next, silent);
    let message = format!("group {group} on nodes {nodes:?} would lose its majority: {remedy}");
    Some(not_applied(reason, message))
}

/// Returns why `shard` would lose its majority in the change from `voters` to `next`, and what the
/// operator can do. The reason is `ChangePending` if the same change can succeed later.
fn remedy_for_lost_majority(
    shard: &Shard,
    voters: &Voters,
    next: &Voters,
    silent: &Voters,
) -> (Reason, String) {
    let advice_to_wait =
        |id: &NodeId| format!("wait until `harness client shards` no longer lists node {id}");
    if let Some(removed) = shard.nodes.iter().find(|id| !voters.contains(id)) {
        let remedy = format!("keep all its nodes running, and {}", advice_to_wait(removed));
        return (Reason::ChangePending, remedy);
    }

    if shard.has_majority(|id| next.contains(id)) {
        // Enough nodes would remain, but some of them are down.
        let down = shard.nodes_in(silent);
        let remedy = match down[..] {
            [id] => format!(
                "node {id} does not answer. Start it again; or first run \
                 `harness client members remove {id}`, and {}",
                advice_to_wait(&id)
            ),
            _ => format!("nodes {down:?} do not answer. Start them again"),
        };
        return (Reason::ChangePending, remedy);
    }

    let remedy = if shard.nodes.len() > 2 {
        "remove one node at a time"
    } else {
        "it needs all of them. First give the cluster three voters, with \
         `harness client members add NEW_ID ADDRESS` and `harness client members promote NEW_ID`, \
         and wait until `harness client shards` lists three nodes for every shard"
    };
    (Reason::InvalidChange, remedy.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_keeps_a_majority_of_running_voters() {
        let refusal = |nodes: &[NodeId], leaving: &[NodeId], silent: &[NodeId]| {
            let set = |ids: &[NodeId]| ids.iter().copied().collect::<Voters>();
            let map = ShardMap::founding(1, &set(nodes));
            let voters = set(&[1, 2, 3, 4, 5]);
            let next = &voters - &set(leaving);
            refusal_of_voters(&map.shards[0], &voters, &next, &set(silent)).map(|e| e.message)
        };

        assert_eq!(
            refusal(&[1, 2, 3], &[2], &[2, 4]),
            None,
            "the node that leaves is the silent one"
        );
        assert_eq!(
            refusal(&[1, 2, 3], &[4], &[2, 3]),
            None,
            "the node that leaves is not in the shard"
        );

        for (nodes, leaving, silent, advice) in [
            // Only node 1 would be left to answer.
            (&[1, 2, 3][..], &[3][..], &[2][..], "first run `harness client members remove 2`"),
            // Two of the three nodes are down.
            (&[1, 2, 3], &[3], &[2, 3], "nodes [2, 3] do not answer"),
            // Node 9 was removed, but the shard still lists it.
            (&[1, 2, 9], &[2], &[], "no longer lists node 9"),
            // Two of the three nodes would leave at once.
            (&[1, 2, 3], &[2, 3], &[], "one node at a time"),
            // A majority of two nodes is both of them.
            (&[1, 2], &[2], &[], "three voters"),
        ] {
            let message = refusal(nodes, leaving, silent).unwrap();
            assert!(message.contains(advice), "{message}");
        }
    }
}
