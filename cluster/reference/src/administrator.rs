//! The admin service of the reference cluster, and the IDs of its members.
//!
//! Member IDs are never reused. A node that replaces a removed one gets a new ID, so no state that
//! the cluster keeps about the old member can be mistaken for the new member's. An ID encodes the
//! node and how often it was replaced.

use super::channel;
use super::client::milliseconds;
use cluster::proto::admin_client::AdminClient;
use cluster::proto::{
    AddLearner, ChangeRequest, Error, Role, StatusRequest, StatusResponse, TakeSnapshotRequest,
    TransferRequest, Voters, change_request,
};
use faults::Member;
use history::NodeId;
use records::plan::built_in::ID_STEP;
pub(crate) use records::plan::built_in::encode_id;
use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;
use systems::{Administrator, AdministratorView, Change};
use tonic::transport::Channel;
use tonic::{Response, Status};
use workloads::BoxFuture;

/// Decodes a member ID; 0 means no member.
#[must_use]
pub(crate) fn decode_id(number: u64) -> Option<Member> {
    let node = u16::try_from(number % ID_STEP).ok().filter(|node| *node != 0)?;
    Some(Member { node: NodeId(node), incarnation: u32::try_from(number / ID_STEP).ok()? })
}

/// An admin client that opens a new connection for each call, because calls are rare and nodes
/// restart often.
#[derive(Clone, Copy, Debug)]
pub struct ReferenceAdministrator;

impl Administrator for ReferenceAdministrator {
    fn view(
        &self,
        address: SocketAddr,
        limit: Duration,
    ) -> BoxFuture<'_, Result<AdministratorView, String>> {
        Box::pin(async move {
            let mut client = client(address, limit);
            let status = call(limit, client.status(StatusRequest {})).await?;
            view(&status).ok_or_else(|| "its status names an invalid member".to_owned())
        })
    }

    fn change(
        &self,
        address: SocketAddr,
        change: Change,
        limit: Duration,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let change = match change {
                Change::Add { member, address } => {
                    let id = encode_id(member);
                    let address = address.to_string();
                    change_request::Change::AddLearner(AddLearner { id, address })
                }
                Change::Promote(member) => change_request::Change::Promote(encode_id(member)),
                Change::Remove(member) => change_request::Change::Remove(encode_id(member)),
                Change::KeepVoters(members) => {
                    let ids = members.into_iter().map(encode_id).collect();
                    change_request::Change::Voters(Voters { ids })
                }
            };

            let deadline_ms = milliseconds(limit);
            let request = ChangeRequest { deadline_ms, change: Some(change) };
            outcome(call(limit, client(address, limit).change(request)).await?.error)
        })
    }

    fn transfer(
        &self,
        address: SocketAddr,
        to: Member,
        limit: Duration,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let request = TransferRequest { to: encode_id(to), deadline_ms: milliseconds(limit) };
            outcome(call(limit, client(address, limit).transfer(request)).await?.error)
        })
    }

    fn snapshot(&self, address: SocketAddr, limit: Duration) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let request = TakeSnapshotRequest {};
            outcome(call(limit, client(address, limit).take_snapshot(request)).await?.error)
        })
    }
}

fn client(address: SocketAddr, limit: Duration) -> AdminClient<Channel> {
    AdminClient::new(channel::lazy(address, limit))
}

async fn call<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, String> {
    match tokio::time::timeout(limit, call).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) => Err(format!("{:?}: {}", status.code(), status.message())),
        Err(_) => Err(format!("no answer in {limit:?}")),
    }
}

fn outcome(error: Option<Error>) -> Result<(), String> {
    error.map_or(Ok(()), |error| Err(error.message))
}

fn view(status: &StatusResponse) -> Option<AdministratorView> {
    let members =
        |numbers: &[u64]| numbers.iter().map(|n| decode_id(*n)).collect::<Option<Vec<_>>>();
    Some(AdministratorView {
        member: decode_id(status.id)?,
        leads: status.role() == Role::Leader,
        term: status.term,
        leader: decode_id(status.leader).map(|member| member.node),
        voters: members(&status.voters)?,
        learners: members(&status.learners)?,
        configured: status.configured,
        settled: status.outgoing.is_empty() && status.commit >= status.configured,
        snapshot: status.snapshot.as_ref().map_or(0, |snapshot| snapshot.index),
    })
}

#[cfg(test)]
mod tests {
    use super::{decode_id, encode_id, view};
    use cluster::proto::StatusResponse;
    use faults::Member;
    use history::NodeId;

    #[test]
    fn a_number_tells_the_node_and_its_life() {
        for (node, incarnation) in [(1, 0), (9, 0), (3, 1), (3, 9)] {
            let original = Member { node: NodeId(node), incarnation };
            assert_eq!(decode_id(encode_id(original)), Some(original));
        }
        assert_eq!((decode_id(0), decode_id(2000)), (None, None), "neither number names a node");
    }

    #[test]
    fn a_configuration_is_settled_once_nothing_can_undo_it() {
        let mut status = StatusResponse { id: 1, configured: 7, commit: 6, ..Default::default() };
        assert!(!view(&status).unwrap().settled, "not committed");
        status.commit = 7;
        assert!(view(&status).unwrap().settled);
        status.outgoing = vec![2];
        assert!(!view(&status).unwrap().settled, "joint: a further step is to come");
    }
}
