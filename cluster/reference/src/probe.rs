//! Reads a node's status and the digests of its state over its admin service.

use super::administrator::decode_id;
use clients::grpc_connection::UnaryConnection;
use cluster::proto::{self, ReadStateRequest, ReadStateResponse, StatusRequest, StatusResponse};
use history::NodeId;
use prost::Message;
use records::Counters;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use systems::{Connector, NodeStatus, Probe, RaftState, ReplicaState, Role};
use workloads::BoxFuture;

const STATUS: &str = "/cluster.v1.Admin/Status";
const READ_STATE: &str = "/cluster.v1.Admin/ReadState";

/// Reads the status of one node. The connection is reused until a request fails.
#[derive(Debug)]
pub struct ReferenceProbe {
    address: SocketAddr,
    connection: Option<UnaryConnection>,
    raft_state: Option<RaftState>,
}

impl ReferenceProbe {
    /// Creates a probe of the node behind `address`. It connects on its first use.
    #[must_use]
    pub fn new(address: SocketAddr) -> Self {
        Self { address, connection: None, raft_state: None }
    }

    /// Makes one call. After an error or a timeout, the next call uses a new connection.
    async fn call<T: Message + Default>(
        &mut self,
        path: &'static str,
        request: impl Message,
        limit: Duration,
    ) -> Result<T, String> {
        let open = || UnaryConnection::new(Connector::default(), self.address);
        let call =
            self.connection.get_or_insert_with(open).call(path, tonic::Request::new(request));
        let error = match tokio::time::timeout(limit, call).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(status)) => format!("{:?}: {}", status.code(), status.message()),
            Err(_) => format!("no answer in {limit:?}"),
        };
        self.connection = None;
        Err(error)
    }
}

impl Probe for ReferenceProbe {
    fn status<'a>(&'a mut self, limit: Duration) -> BoxFuture<'a, Result<NodeStatus, String>> {
        Box::pin(async move {
            let response = self.call(STATUS, StatusRequest {}, limit).await?;
            self.raft_state = raft_state(&response);
            of_response(&response)
        })
    }

    fn version(&mut self, limit: Duration) -> BoxFuture<'_, Result<Option<String>, String>> {
        Box::pin(async move {
            let response: StatusResponse = self.call(STATUS, StatusRequest {}, limit).await?;
            Ok(Some(response.version))
        })
    }

    fn raft_state(&self) -> Option<&RaftState> {
        self.raft_state.as_ref()
    }

    fn state<'a>(
        &'a mut self,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Option<ReplicaState>, String>> {
        self.state_at(0, limit)
    }

    fn state_at<'a>(
        &'a mut self,
        index: u64,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Option<ReplicaState>, String>> {
        Box::pin(async move {
            let response = self.call(READ_STATE, ReadStateRequest { at: index }, limit).await?;
            Ok(Some(replica_state(response)))
        })
    }
}

fn replica_state(response: ReadStateResponse) -> ReplicaState {
    let ReadStateResponse { applied, data, sessions, members, content, .. } = response;
    let digests = [("data", data), ("sessions", sessions), ("members", members)];
    let digests = digests.map(|(part, digest)| (part.to_owned(), format!("{digest:08x}")));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let content = content.map(|content| {
        let entries = content.entries.into_iter();
        entries.map(|entry| (text(&entry.key), text(&entry.value))).collect::<BTreeMap<_, _>>()
    });
    ReplicaState { index: applied, digests: digests.into(), content }
}

/// Extracts a node's Raft state from its status. Returns `None` if the ID of the node or of a voter cannot be decoded.
fn raft_state(response: &StatusResponse) -> Option<RaftState> {
    let snapshot = response.snapshot.as_ref().map_or(0, |snapshot| snapshot.index);
    let has_applied_configuration = response.applied >= response.configured;
    let is_voter =
        response.voters.contains(&response.id) || response.outgoing.contains(&response.id);

    Some(RaftState {
        member: decode_id(response.id)?,
        term: response.term,
        leader: decode_id(response.leader),
        stored_term: response.durable_term,
        stored_vote: decode_id(response.durable_vote),
        commit: response.commit,
        commit_term: response.commit_term,
        // The entries that a snapshot covers are stored too, even if the log no longer has them.
        stored: response.durable.max(snapshot),
        last: response.last,
        last_term: response.last_term,
        truncations: response.truncations,
        applied: response.applied,
        durable: response.durable,
        vote: decode_id(response.vote),
        voters: response.voters.iter().map(|id| decode_id(*id)).collect::<Option<_>>()?,
        configured: response.configured,
        is_non_voter: response.role() == proto::Role::Follower
            && has_applied_configuration
            && !is_voter,
    })
}

fn of_response(response: &StatusResponse) -> Result<NodeStatus, String> {
    let role = match response.role() {
        proto::Role::Leader => Role::Leader,
        proto::Role::Follower => Role::Follower,
        proto::Role::PreCandidate | proto::Role::Candidate => Role::Candidate,
        proto::Role::Unspecified => return Err("a status without a role".to_owned()),
    };

    Ok(NodeStatus {
        role,
        term: response.term,
        leader: node_id(response.leader),
        commit: response.commit,
        applied: response.applied,
        durable: response.durable,
        last: response.last,
        counters: Some(Counters {
            truncations: response.truncations,
            snapshots_installed: response
                .snapshot
                .as_ref()
                .map_or(0, |snapshots| snapshots.installed),
            leaderless_elections: response.leaderless_elections,
        }),
    })
}

/// Maps a member ID to its node, across replacements. The ID 0 means no node.
pub(super) fn node_id(number: u64) -> Option<NodeId> {
    decode_id(number).map(|member| member.node)
}
