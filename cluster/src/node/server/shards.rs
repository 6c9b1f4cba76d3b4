//! The service that lists, splits and moves the shards.

use std::sync::Arc;

use tokio::sync::oneshot;
use tonic::{Request as Call, Response as Answer, Status};

use super::DriverHandle;
use super::validate::key_range;
use crate::kv::Answer as Applied;
use crate::node::reply::{ReplyBody, STOPPING, not_applied, not_leader};
use crate::node::shards::ShardsHandle;
use crate::proto::shards_server::Shards;
use crate::proto::{
    Error, HandoverResponse, HandoverStatus, ListShardsRequest, ListShardsResponse, MoveRequest,
    Reason, ReplicaStatus, ShardPhase, ShardPlacement, SplitRequest,
};
use crate::raft::NodeId;
use crate::shard::{GroupId, Machine, Phase, Refused, Shard, ShardMap, Voters};

pub(super) struct ShardsService {
    pub(super) driver: DriverHandle,
}

impl ShardsService {
    fn shards(&self) -> Result<&ShardsHandle, Status> {
        let none = || Status::failed_precondition("this node was started without `--shards`");
        self.driver.shards.as_ref().ok_or_else(none)
    }

    /// Starts a split or a move: commits the map that `plan` makes from the current map, the target
    /// `nodes` and the voters. Chooses the nodes if the list is empty. Returns the target group.
    async fn hand_over(
        &self,
        deadline_ms: u32,
        nodes: Vec<NodeId>,
        plan: impl FnOnce(&ShardMap, Vec<NodeId>, &Voters) -> Result<ShardMap, Refused>,
    ) -> Result<GroupId, Error> {
        let pending = |message| not_applied(Reason::ChangePending, message);
        let view = self.driver.shards.as_ref().map(|shards| shards.view.borrow().clone());
        let (view, map) = if let Some(view) = &view
            && view.directs
            && let Some(map) = &view.map
        {
            (view, map)
        } else {
            return Err(self.why_not_directing().await);
        };

        let nodes =
            if nodes.is_empty() { map.filled(nodes, &view.voters, &view.silent) } else { nodes };
        let next = plan(map, nodes, &view.voters).map_err(|refused| match refused {
            Refused::Pending => pending("another handover is in progress"),
            Refused::Invalid(message) => not_applied(Reason::InvalidChange, message),
        })?;

        let queue = &self.driver.requests;
        let deadline = super::deadline(deadline_ms);
        // The map is replaced by a compare-and-set, which fails if another change came first.
        match self.driver.submit_to(queue, view.replace(&next), deadline).await.outcome {
            ReplyBody::Answer(Applied::Swapped) => Ok(next.handover.map_or(0, |h| h.target.group)),
            ReplyBody::Error(error) => Err(error),
            _ => Err(pending("the map has just changed")),
        }
    }

    /// Returns the error of a node that may not change the map now.
    async fn why_not_directing(&self) -> Error {
        let status = self.driver.sample().await.map(|sample| sample.status);
        match status.map_or(0, |status| status.leader) {
            leader if leader == self.driver.id => {
                not_applied(Reason::ChangePending, "the members or the leader are changing")
            }
            0 => not_leader(None),
            leader => not_leader(Some(leader)),
        }
    }

    fn response(&self, result: Result<GroupId, Error>) -> Answer<HandoverResponse> {
        let group = result.as_ref().copied().unwrap_or(0);
        Answer::new(HandoverResponse { node: self.driver.id, group, error: result.err() })
    }
}

#[tonic::async_trait]
impl Shards for ShardsService {
    /// Lists the map and this node's replicas. Digests, if requested, are computed on another
    /// thread.
    async fn list(
        &self,
        call: Call<ListShardsRequest>,
    ) -> Result<Answer<ListShardsResponse>, Status> {
        let busy = || Status::resource_exhausted("too many status requests are waiting");
        let (reply, listing) = oneshot::channel();
        self.shards()?.listings.try_send(reply).map_err(|_| busy())?;
        let (map, replicas) = listing.await.map_err(|_| Status::unavailable(STOPPING))?;

        let wants_digests = call.into_inner().digests;
        let describe_replicas =
            move || replicas.into_iter().map(|replica| status(replica, wants_digests)).collect();
        let replicas = if wants_digests {
            let permit =
                Arc::clone(&self.driver.state_readers).try_acquire_owned().map_err(|_| busy())?;
            let digesting = tokio::task::spawn_blocking(move || {
                // The thread keeps the permit until it ends, even if the caller is gone.
                let _permit = permit;
                describe_replicas()
            });
            digesting.await.map_err(|error| Status::internal(error.to_string()))?
        } else {
            describe_replicas()
        };

        let handover = map.as_ref().and_then(|map| map.handover.as_ref());
        Ok(Answer::new(ListShardsResponse {
            node: self.driver.id,
            version: map.as_ref().map_or(0, |map| map.version),
            shards: map.iter().flat_map(|map| &map.shards).map(placement).collect(),
            handover: handover.map(|handover| HandoverStatus {
                source: handover.source.group,
                target: Some(placement(&handover.target)),
                switched: handover.is_switched,
            }),
            replicas,
        }))
    }

    async fn split(&self, call: Call<SplitRequest>) -> Result<Answer<HandoverResponse>, Status> {
        self.shards()?;
        let SplitRequest { at, nodes, deadline_ms } = call.into_inner();
        // `key_range` only validates the key: `from.start` is `at`.
        Ok(self.response(match key_range(at, Default::default()) {
            Ok(from) => {
                self.hand_over(deadline_ms, nodes, |map, nodes, voters| {
                    map.split(from.start, nodes, voters)
                })
                .await
            }
            Err(error) => Err(error),
        }))
    }

    async fn r#move(&self, call: Call<MoveRequest>) -> Result<Answer<HandoverResponse>, Status> {
        self.shards()?;
        let MoveRequest { key, nodes, deadline_ms } = call.into_inner();
        let result = self
            .hand_over(deadline_ms, nodes, |map, nodes, voters| map.relocate(&key, nodes, voters))
            .await;
        Ok(self.response(result))
    }
}

fn placement(Shard { group, range, nodes }: &Shard) -> ShardPlacement {
    let (start, end) = (range.start.clone(), range.end.clone());
    ShardPlacement { group: *group, start, end, nodes: nodes.clone() }
}

/// Completes the status of a replica from its machine.
fn status((status, machine): (ReplicaStatus, Machine), with_digest: bool) -> ReplicaStatus {
    let [keys, prepared, undelivered] = machine.counts().map(|count| count as u64);
    let phase = match machine.phase() {
        Phase::Serving => ShardPhase::Serving,
        Phase::Receiving => ShardPhase::Receiving,
        Phase::Copying => ShardPhase::Copying,
        Phase::Draining => ShardPhase::Draining,
        Phase::Frozen => ShardPhase::Frozen,
    };
    let digest =
        with_digest.then(|| crc32c::crc32c(&postcard::to_vec(&machine).unwrap_or_default()));
    ReplicaStatus { phase: phase.into(), keys, prepared, undelivered, digest, ..status }
}
