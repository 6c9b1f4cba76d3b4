//! The calls that list the shards of a node and start a handover, for runs and for `harness client shards`.

use crate::administrator::encode_id;
use crate::channel;
use crate::probe::node_id;
use cluster::proto::shards_client::ShardsClient;
use cluster::proto::{
    ErrorCode, HandoverResponse, ListShardsRequest, MoveRequest, Reason, SplitRequest,
};
pub use cluster::proto::{ListShardsResponse, ReplicaStatus, ShardPlacement};
use faults::{Member, Shard, ShardMap};
use records::shards::ReplicaReport;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::timeout;
use tonic::Code;
use tonic::transport::Channel;
use workloads::BoxFuture;

/// Reads the shards of one node over one connection. The first argument asks for digests, the second is a time limit.
pub type ShardReader =
    Box<dyn Fn(bool, Duration) -> BoxFuture<'static, Result<NodeShards, String>> + Send + Sync>;

/// The map as one node knows it, and the node's own replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeShards {
    pub map: ShardMap,
    pub replicas: Vec<ReplicaReport>,
}

/// A request to hand keys over to a new group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandoverRequest {
    /// Whether the shard is split at `key`. If not, the whole shard of `key` moves.
    pub is_split: bool,
    pub key: String,
    /// The members of the new group; empty to let the system choose.
    pub members: Vec<Member>,
}

/// Why a handover was not seen to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandoverError {
    /// Nothing has started, and the same request may succeed later.
    Busy(String),
    /// Nothing has started, and the request is wrong.
    Refused(String),
    /// The handover may have started.
    Unknown(String),
}

/// The time limit for the connection of a [`reader`].
const CONNECT_LIMIT: Duration = Duration::from_secs(1);

/// Reads the shards as the node at `address` sees them. Returns `None` if the node runs without shards.
pub async fn list(
    address: SocketAddr,
    limit: Duration,
) -> Result<Option<ListShardsResponse>, String> {
    list_over(channel::lazy(address, limit), false, limit).await
}

/// Like [`list`], over an existing connection.
pub(crate) async fn list_over(
    channel: Channel,
    digests: bool,
    limit: Duration,
) -> Result<Option<ListShardsResponse>, String> {
    match timeout(limit, ShardsClient::new(channel).list(ListShardsRequest { digests })).await {
        Ok(Ok(answer)) => Ok(Some(answer.into_inner())),
        // Earlier versions of the node lack the service.
        Ok(Err(status))
            if matches!(status.code(), Code::FailedPrecondition | Code::Unimplemented) =>
        {
            Ok(None)
        }
        Ok(Err(status)) => Err(format!("no answer: {}", status.message())),
        Err(_) => Err("no answer in time".to_owned()),
    }
}

/// Asks the leader at `address` to split a shard at `key` if `is_split`, or else to move the shard of `key`. `nodes`
/// are the members of the new Raft group, whose ID is returned.
pub async fn hand_over(
    address: SocketAddr,
    (is_split, key): (bool, String),
    nodes: Vec<u64>,
    limit: Duration,
) -> Result<u64, HandoverError> {
    let mut client = ShardsClient::new(channel::lazy(address, limit));
    let key = key.into();
    let deadline_ms = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
    let call = async {
        match is_split {
            true => client.split(SplitRequest { at: key, nodes, deadline_ms }).await,
            false => client.r#move(MoveRequest { key, nodes, deadline_ms }).await,
        }
    };
    match timeout(limit, call).await {
        Ok(Ok(answer)) => outcome(answer.into_inner()),
        Ok(Err(status)) => Err(HandoverError::Unknown(format!("no answer: {}", status.message()))),
        Err(_) => Err(HandoverError::Unknown("no answer in time".to_owned())),
    }
}

fn outcome(response: HandoverResponse) -> Result<u64, HandoverError> {
    let Some(error) = response.error else { return Ok(response.group) };
    Err(match (error.code(), error.reason()) {
        (ErrorCode::DefinitelyNotApplied, Reason::InvalidChange) => {
            HandoverError::Refused(error.message)
        }
        (ErrorCode::NotLeader | ErrorCode::DefinitelyNotApplied, _) => {
            HandoverError::Busy(error.message)
        }
        _ => HandoverError::Unknown(error.message),
    })
}

pub(super) fn hand_over_in_run(
    address: SocketAddr,
    HandoverRequest { is_split, key, members }: HandoverRequest,
    limit: Duration,
) -> BoxFuture<'static, Result<u64, HandoverError>> {
    Box::pin(hand_over(
        address,
        (is_split, key),
        members.into_iter().map(encode_id).collect(),
        limit,
    ))
}

pub(super) fn reader(address: SocketAddr) -> ShardReader {
    let channel = channel::lazy(address, CONNECT_LIMIT);
    Box::new(move |digests, limit| {
        let listed = list_over(channel.clone(), digests, limit);
        Box::pin(async {
            listed.await?.map(node_shards).ok_or_else(|| "it has no shards".to_owned())
        })
    })
}

/// Returns the phase of a replica as a word, such as `serving`.
pub fn phase(replica: &ReplicaStatus) -> String {
    replica.phase().as_str_name().trim_start_matches("SHARD_PHASE_").to_lowercase()
}

fn node_shards(response: ListShardsResponse) -> NodeShards {
    let shard = |shard: &ShardPlacement| {
        let [start, end] = [&shard.start, &shard.end].map(|key| String::from_utf8_lossy(key));
        Shard::new(
            shard.group,
            &start,
            &end,
            shard.nodes.iter().filter_map(|id| node_id(*id)).collect(),
        )
    };

    let replica = |replica: &ReplicaStatus| ReplicaReport {
        group: replica.group,
        leads: replica.leads,
        term: replica.term,
        leader: node_id(replica.leader),
        applied: replica.applied,
        phase: phase(replica),
        keys: replica.keys,
        prepared: replica.prepared,
        undelivered: replica.undelivered,
        digest: replica.digest,
        busy_since: None,
    };

    let in_transit = response.handover.and_then(|handover| handover.target.as_ref().map(shard));
    NodeShards {
        map: ShardMap::new(
            response.version,
            response.shards.iter().map(shard).collect(),
            in_transit,
        ),
        replicas: response.replicas.iter().map(replica).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn only_a_refusal_says_that_no_handover_has_started() {
        let of = |code: ErrorCode, reason: Reason| {
            let error = cluster::proto::Error {
                code: code.into(),
                reason: reason.into(),
                ..Default::default()
            };
            outcome(HandoverResponse { error: Some(error), ..Default::default() }).unwrap_err()
        };

        let definite = ErrorCode::DefinitelyNotApplied;
        assert_matches!(of(definite, Reason::InvalidChange), HandoverError::Refused(_));
        assert_matches!(of(definite, Reason::ChangePending), HandoverError::Busy(_));
        assert_matches!(of(ErrorCode::NotLeader, Reason::Unspecified), HandoverError::Busy(_));
        assert_matches!(of(ErrorCode::UnknownOutcome, Reason::Deadline), HandoverError::Unknown(_));
    }
}
