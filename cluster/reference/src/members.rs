//! The calls of an operator to one node: list and change the members, transfer the leadership, take a snapshot.
//!
//! The `administrator` makes similar calls for the faults of a run, which choose the IDs themselves and only record an
//! error. Here IDs are plain numbers, and an error says whether the call may have had an effect.

use super::channel;
use cluster::proto::admin_client::AdminClient;
use cluster::proto::members_client::MembersClient;
use cluster::proto::{
    self, AddLearner, ChangeRequest, ErrorCode, ListMembersRequest, ListMembersResponse,
    MemberStatus, Reason, StatusRequest, TakeSnapshotRequest, TransferRequest, Voters,
    change_request,
};
use serde::Serialize;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tonic::{Code, Response, Status};

/// The cluster as one node sees it.
#[derive(Clone, Debug, Default)]
pub struct NodeView {
    pub id: u64,
    /// The identity of the node's data directory.
    pub identity: u64,
    pub term: u64,
    pub leader: Option<u64>,
    /// The index of the last entry in the node's log.
    pub last: u64,
    pub last_term: u64,
    /// Whether no change of the members is in progress, and no earlier one can reappear.
    pub is_settled: bool,
    pub members: Vec<MemberView>,
    pub cluster: u64,
    pub heartbeat: Duration,
    pub election: Duration,
    pub lease_drift_ppm: Option<u32>,
    pub version: String,
    pub is_disk_full: bool,
    /// The number of shards, if the node runs with shards.
    pub shards: Option<usize>,
}

/// What a node knows about a member. `cluster/proto/members.proto` describes the fields.
#[derive(Clone, Debug, Default)]
pub struct MemberView {
    pub id: u64,
    pub kind: MemberKind,
    pub identity: Option<u64>,
    pub peer: Option<SocketAddr>,
    pub client: Option<SocketAddr>,
    pub stored: u64,
    pub is_caught_up: bool,
    pub silent: Option<Duration>,
}

/// Whether a member votes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberKind {
    #[default]
    Voter,
    Learner,
    /// An old voter that the change in progress removes.
    Leaving,
}

impl NodeView {
    pub fn is_leader(&self) -> bool {
        self.leader == Some(self.id)
    }

    pub fn member(&self, id: u64) -> Option<&MemberView> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Returns whether `other` is one of this node's members, and not a node of another cluster with the same ID.
    pub fn knows(&self, other: &Self) -> bool {
        self.member(other.id).is_some_and(|member| member.identity == Some(other.identity))
    }
}

/// A request that only the leader accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderRequest {
    AddLearner(u64, SocketAddr),
    Promote(u64),
    Remove(u64),
    /// Makes these members the voters, and removes all other voters.
    SetVoters(Vec<u64>),
    Transfer(u64),
}

/// Why a call did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    /// The call had no effect.
    Definite(String),
    /// The members do not allow the change, at least not now. The call had no effect.
    Refused(String),
    /// The call may have had an effect, or may still have one.
    Unknown(String),
}

/// Reads the view of the node at `address`.
pub async fn view(address: SocketAddr, limit: Duration) -> Result<NodeView, String> {
    let channel = channel::lazy(address, limit);
    let mut client = MembersClient::new(channel.clone());
    let response = call(limit, client.list(ListMembersRequest {})).await?;
    let shards = super::shards::calls::list_over(channel, false, limit).await?;
    let shards = shards.map(|listed| listed.shards.len().max(1));
    Ok(NodeView { shards, ..node_view(response, address.ip()) })
}

/// Sends a request to the leader at `address`, and waits until it is carried out.
pub async fn request(
    address: SocketAddr,
    request: LeaderRequest,
    limit: Duration,
) -> Result<(), CallError> {
    let mut client = AdminClient::new(channel::lazy(address, limit));
    let deadline_ms = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
    let change = match request {
        LeaderRequest::AddLearner(id, address) => {
            change_request::Change::AddLearner(AddLearner { id, address: address.to_string() })
        }
        LeaderRequest::Promote(id) => change_request::Change::Promote(id),
        LeaderRequest::Remove(id) => change_request::Change::Remove(id),
        LeaderRequest::SetVoters(ids) => change_request::Change::Voters(Voters { ids }),
        LeaderRequest::Transfer(to) => {
            let response = call(limit, client.transfer(TransferRequest { to, deadline_ms })).await;
            let response = response.map_err(CallError::Unknown)?;
            outcome(response.error)?;
            return match response.leader {
                leader if leader == to => Ok(()),
                leader => Err(CallError::Unknown(format!("node {leader} took over instead"))),
            };
        }
    };

    let request = ChangeRequest { deadline_ms, change: Some(change) };
    outcome(call(limit, client.change(request)).await.map_err(CallError::Unknown)?.error)
}

/// How far a node and its newest snapshot are.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotProgress {
    pub id: u64,
    pub applied: u64,
    /// The last index that the newest snapshot covers.
    pub covered: u64,
    pub is_writing: bool,
}

/// Reads how far the node at `address` and its newest snapshot are.
pub async fn snapshot_progress(
    address: SocketAddr,
    limit: Duration,
) -> Result<SnapshotProgress, String> {
    let mut client = AdminClient::new(channel::lazy(address, limit));
    let status = call(limit, client.status(StatusRequest {})).await?;
    let snapshot = status.snapshot.unwrap_or_default();
    Ok(SnapshotProgress {
        id: status.id,
        applied: status.applied,
        covered: snapshot.index,
        is_writing: snapshot.writing,
    })
}

/// Lets the node at `address` take a snapshot. Returns the last index that it covers.
pub async fn take_snapshot(address: SocketAddr, limit: Duration) -> Result<u64, CallError> {
    let mut client = AdminClient::new(channel::lazy(address, limit));
    let response = call(limit, client.take_snapshot(TakeSnapshotRequest {})).await;
    let response = response.map_err(CallError::Unknown)?;
    outcome(response.error).map(|()| response.index)
}

async fn call<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, String> {
    match tokio::time::timeout(limit, call).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) if status.code() == Code::Unimplemented => {
            Err("this is not the client port of a node, or the node needs an upgrade".to_owned())
        }
        Ok(Err(status)) => Err(format!("no answer: {}", status.message())),
        Err(_) => Err("no answer in time".to_owned()),
    }
}

fn outcome(error: Option<proto::Error>) -> Result<(), CallError> {
    let Some(error) = error else { return Ok(()) };
    let is_about_members = matches!(error.reason(), Reason::InvalidChange | Reason::ChangePending);
    Err(match error.code() {
        ErrorCode::DefinitelyNotApplied if is_about_members => CallError::Refused(error.message),
        ErrorCode::NotLeader | ErrorCode::DefinitelyNotApplied => {
            CallError::Definite(error.message)
        }
        _ => CallError::Unknown(error.message),
    })
}

/// Converts the answer of a node that was reached at the IP address `reached`.
fn node_view(response: ListMembersResponse, reached: IpAddr) -> NodeView {
    NodeView {
        id: response.node,
        identity: response.identity,
        term: response.term,
        leader: Some(response.leader).filter(|leader| *leader != 0),
        last: response.last,
        last_term: response.last_term,
        is_settled: response.settled,
        members: response.members.iter().map(|member| member_view(member, reached)).collect(),
        cluster: response.cluster,
        heartbeat: Duration::from_micros(response.heartbeat_us),
        election: Duration::from_micros(response.election_us),
        lease_drift_ppm: response.lease_drift_ppm,
        version: response.version,
        is_disk_full: response.disk_full,
        shards: None,
    }
}

/// Converts the status of a member. `reached` is the IP address of the node that reported it.
/// An unspecified peer IP becomes `reached`, and an unspecified client IP becomes the peer IP.
fn member_view(member: &MemberStatus, reached: IpAddr) -> MemberView {
    // A node that listens on all interfaces does not know its own IP address.
    let parse = |text: &str, host: IpAddr| {
        let address: SocketAddr = text.parse().ok()?;
        Some(if address.ip().is_unspecified() { (host, address.port()).into() } else { address })
    };
    let peer = parse(&member.peer_address, reached);
    MemberView {
        id: member.id,
        kind: match member.kind() {
            proto::MemberKind::Voter => MemberKind::Voter,
            proto::MemberKind::Leaving => MemberKind::Leaving,
            proto::MemberKind::Learner | proto::MemberKind::Unspecified => MemberKind::Learner,
        },
        identity: Some(member.identity).filter(|identity| *identity != 0),
        peer,
        client: parse(&member.client_address, peer.map_or(reached, |peer| peer.ip())),
        stored: member.stored,
        is_caught_up: member.caught_up,
        silent: member.silent_ms.map(Duration::from_millis),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_is_definite() {
        let error = |code: ErrorCode| {
            outcome(Some(proto::Error { code: code.into(), ..proto::Error::default() }))
        };
        for code in [ErrorCode::NotLeader, ErrorCode::DefinitelyNotApplied] {
            assert_eq!(error(code), Err(CallError::Definite(String::new())));
        }

        let code = ErrorCode::DefinitelyNotApplied.into();
        let reason = Reason::ChangePending.into();
        let refused = outcome(Some(proto::Error { code, reason, ..proto::Error::default() }));
        assert_eq!(refused, Err(CallError::Refused(String::new())));

        for code in [ErrorCode::UnknownOutcome, ErrorCode::Unspecified] {
            assert_eq!(error(code), Err(CallError::Unknown(String::new())));
        }
    }

    #[test]
    fn an_unspecified_address_is_completed_with_the_host_of_the_member() {
        let addresses = |peer: &str| {
            let peer_address = peer.to_owned();
            let client_address = "0.0.0.0:7001".to_owned();
            let member = MemberStatus { peer_address, client_address, ..MemberStatus::default() };
            let member = member_view(&member, [127, 0, 0, 9].into());
            [member.peer, member.client].map(|address| address.unwrap().to_string())
        };
        assert_eq!(addresses("127.0.0.2:7101"), ["127.0.0.2:7101", "127.0.0.2:7001"]);
        assert_eq!(addresses("0.0.0.0:7101"), ["127.0.0.9:7101", "127.0.0.9:7001"]);
    }
}
