//! Starts the handovers of the faults `split` and `move`.

use super::{PERIOD, ShardObserver};
use crate::shards::calls::{HandoverError, HandoverRequest};
use crate::shards::{calls, keys};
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
    /// Asks the leader of the map to split or move the shard at `key`, with retries. Returns the new group.
    async fn hand_over(
        &self,
        is_split: bool,
        key: String,
        nodes: &[NodeId],
    ) -> Result<u64, EnvironmentError> {
        let members = nodes.iter().map(|node| self.cluster.member(*node)).collect();
        let mut request = HandoverRequest { is_split, key, members };
        let deadline = Instant::now() + START_LIMIT;
        let map_before = self.map();

        // The error of the last request whose outcome is unknown.
        let mut unknown_outcome = None;
        loop {
            // A leader that was deposed cannot say whether its request took effect, but the map shows it.
            if unknown_outcome.is_some()
                && let Some(group) = new_group(&map_before, &self.map(), &request)
            {
                return Ok(group);
            }

            let answer = match self.map_leader().and_then(|node| self.cluster.address(node)) {
                Some(address) => {
                    let limit = CALL_LIMIT + self.cluster.travel_time();
                    calls::hand_over_in_run(address, request.clone(), limit).await
                }
                None => Err(HandoverError::Busy("no node leads".to_owned())),
            };

            match answer {
                Ok(group) => return Ok(group),
                // Another fault may have removed one of the nodes, so ask again without naming any.
                Err(HandoverError::Refused(_)) if !request.members.is_empty() => {
                    request.members.clear();
                }
                Err(HandoverError::Busy(_)) if Instant::now() < deadline => sleep(PERIOD / 3).await,
                Err(HandoverError::Unknown(why)) if Instant::now() < deadline => {
                    unknown_outcome = Some(why);
                    sleep(PERIOD).await;
                }
                Err(error) => return Err(final_error(error, unknown_outcome)),
            }
        }
    }
}

/// Returns the error of a handover that is given up after `last_error`. It counts as refused only
/// if no request had an unknown outcome.
fn final_error(last_error: HandoverError, earlier_unknown: Option<String>) -> EnvironmentError {
    EnvironmentError(match (earlier_unknown, last_error) {
        (Some(why), _) | (None, HandoverError::Unknown(why)) => {
            format!("the handover may have started: {why}")
        }
        (None, HandoverError::Busy(why) | HandoverError::Refused(why)) => {
            format!("the handover was refused: {why}")
        }
    })
}

/// Returns the group to which the keys of a request have been handed since the map was `before`.
fn new_group(before: &ShardMap, now: &ShardMap, request: &HandoverRequest) -> Option<u64> {
    let newest = before.shards.iter().chain(&before.in_transit).map(|shard| shard.group).max();
    let start = if request.is_split { &request.key } else { &before.shard_at(&request.key)?.start };
    let mut groups = now.shards.iter().chain(&now.in_transit);
    groups
        .find(|shard| Some(shard.group) > newest && shard.start == *start)
        .map(|shard| shard.group)
}

impl Shards for ShardObserver {
    fn map(&self) -> ShardMap {
        self.view.lock().map().clone()
    }

    fn map_leader(&self) -> Option<NodeId> {
        self.cluster.leader()
    }

    fn shard_of(&self, node: NodeId) -> Option<Shard> {
        self.view.lock().shard_of(node).cloned()
    }

    fn keys(&self, group: u64) -> Option<u64> {
        self.view.lock().keys(group)
    }

    fn split<'a>(
        &'a self,
        shard: &'a Shard,
        nodes: &'a [NodeId],
        seed: u64,
    ) -> BoxFuture<'a, Result<u64, EnvironmentError>> {
        Box::pin(async move {
            if self.view.lock().splits() >= MAX_SPLITS {
                return Err(EnvironmentError(format!("a run splits at most {MAX_SPLITS} times")));
            }
            let narrow = || EnvironmentError(format!("{} are too few to split", shard.keys()));
            let key = keys::split_key(shard, seed).ok_or_else(narrow)?;
            let is_split = true;
            self.hand_over(is_split, key, nodes).await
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handover_without_an_answer_is_recognized_by_its_keys() {
        let shard = |group, start, end| Shard::new(group, start, end, vec![NodeId(1)]);
        // A shard has the keys from its start up to its end. An empty bound is open.
        let shards = vec![shard(1, "", "m"), shard(2, "m", "")];
        let before = ShardMap::new(1, shards.clone(), None);
        let now = ShardMap::new(2, shards, Some(shard(3, "t", "")));
        let request = |is_split, key: &str| HandoverRequest {
            is_split,
            key: key.to_owned(),
            members: Vec::new(),
        };

        // The new map has keys from "t" in transit to group 3. The flag of a request says whether it is a split.
        assert_eq!(new_group(&before, &now, &request(true, "t")), Some(3));
        assert_eq!(
            new_group(&now, &now, &request(true, "t")),
            None,
            "the handover was there before the request"
        );
        assert_eq!(
            new_group(&before, &now, &request(false, "t")),
            None,
            "a move would take the whole shard"
        );
        assert_eq!(
            new_group(&before, &before, &request(false, "m")),
            None,
            "the map has not changed"
        );
    }
}
