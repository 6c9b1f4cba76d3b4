//! Starts the handovers of the faults `split` and `move`.

use super::{PERIOD, ShardObserver, lock};
use crate::systems::{HandoverError, HandoverRequest};
use faults::{BoxFuture, EnvironmentError, Shard, ShardMap, Shards};
use history::NodeId;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The timeout of one request.
const CALL_LIMIT: Duration = Duration::from_secs(1);
/// How long to repeat a request while there is no leader, or another handover is in progress.
const START_LIMIT: Duration = Duration::from_secs(6);
/// How many shards the splits of one run may add. Shards are never merged, and each costs processor time.
const MAX_SPLITS: usize = 60;

impl ShardObserver {
    async fn hand_over(
        &self,
        is_split: bool,
        key: String,
        nodes: &[NodeId],
    ) -> Result<u64, EnvironmentError> {
        let members = nodes.iter().map(|node| self.deployment.member(*node)).collect();
        let mut request = HandoverRequest { is_split, key, members };
        let end = Instant::now() + START_LIMIT;
        loop {
            let answer = match self.map_leader().and_then(|node| self.deployment.address(node)) {
                Some(address) => (self.calls.hand_over)(address, request.clone(), CALL_LIMIT).await,
                None => Err(HandoverError::Busy("no node leads".to_owned())),
            };
            match answer {
                Ok(group) => return Ok(group),
                // Another fault may have removed one of the nodes.
                Err(HandoverError::Refused(_)) if !request.members.is_empty() => {
                    request.members.clear();
                }
                Err(HandoverError::Busy(_)) if Instant::now() < end => sleep(PERIOD / 3).await,
                Err(HandoverError::Busy(why) | HandoverError::Refused(why)) => {
                    return Err(EnvironmentError(format!("the handover was refused: {why}")));
                }
                Err(HandoverError::Unknown(why)) => {
                    return Err(EnvironmentError(format!("the handover may have started: {why}")));
                }
            }
        }
    }
}

impl Shards for ShardObserver {
    fn map(&self) -> ShardMap {
        lock(&self.view).map().clone()
    }

    fn map_leader(&self) -> Option<NodeId> {
        self.cluster.leader().map(|leader| leader.node)
    }

    fn shard_of(&self, node: NodeId) -> Option<Shard> {
        lock(&self.view).shard_of(node).cloned()
    }

    fn keys(&self, group: u64) -> Option<u64> {
        lock(&self.view).keys(group)
    }

    fn split<'a>(
        &'a self,
        shard: &'a Shard,
        nodes: &'a [NodeId],
        seed: u64,
    ) -> BoxFuture<'a, Result<u64, EnvironmentError>> {
        Box::pin(async move {
            if lock(&self.view).splits() >= MAX_SPLITS {
                return Err(EnvironmentError(format!("a run splits at most {MAX_SPLITS} times")));
            }
            let narrow = || EnvironmentError(format!("{} are too few to split", shard.keys()));
            self.hand_over(true, (self.calls.split_key)(shard, seed).ok_or_else(narrow)?, nodes)
                .await
        })
    }

    fn relocate<'a>(
        &'a self,
        shard: &'a Shard,
        nodes: &'a [NodeId],
    ) -> BoxFuture<'a, Result<u64, EnvironmentError>> {
        Box::pin(self.hand_over(false, shard.start.clone(), nodes))
    }
}
