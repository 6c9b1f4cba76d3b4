//! Changes the members and the leader of etcd.
//!
//! etcd gives each new member a random ID, and all incarnations of a node have the same address. The incarnation is
//! therefore a part of the member's name. A member has no name before its first start; it is then the incarnation that
//! was added last.

use super::api::{MemberListRequest, StatusRequest, Stub, within};
use super::probe::node_at;
use faults::Member;
use history::NodeId;
use parking_lot::Mutex;
use prost::Message;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use systems::{Administrator, AdministratorView, Change, Connector};
use tonic::Status;
use workloads::BoxFuture;

const LIST: &str = "/etcdserverpb.Cluster/MemberList";
const ADD: &str = "/etcdserverpb.Cluster/MemberAdd";
const PROMOTE: &str = "/etcdserverpb.Cluster/MemberPromote";
const REMOVE: &str = "/etcdserverpb.Cluster/MemberRemove";
const MOVE_LEADER: &str = "/etcdserverpb.Maintenance/MoveLeader";
/// Separates the node from the number of its incarnation in a member's name.
const INCARNATION_MARK: &str = "-life";

/// Like [`super::api::MemberListResponse`], but also says which members are learners.
#[derive(Clone, PartialEq, Eq, Message)]
struct MemberList {
    #[prost(message, repeated, tag = "2")]
    members: Vec<ListedMember>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct ListedMember {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, repeated, tag = "3")]
    peer_urls: Vec<String>,
    #[prost(bool, tag = "5")]
    is_learner: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct AddRequest {
    #[prost(string, repeated, tag = "1")]
    peer_urls: Vec<String>,
    #[prost(bool, tag = "2")]
    is_learner: bool,
}

/// Names the member to promote, to remove or to make the leader.
#[derive(Clone, PartialEq, Eq, Message)]
struct MemberRequest {
    #[prost(uint64, tag = "1")]
    id: u64,
}

/// Returns the name of a member: `n2`, and `n2-life2` for its successor.
pub(super) fn name(Member { node, incarnation }: Member) -> String {
    if incarnation == 0 {
        node.to_string()
    } else {
        format!("{node}{INCARNATION_MARK}{}", incarnation + 1)
    }
}

#[derive(Default)]
pub(super) struct EtcdAdministrator {
    /// The incarnation of each node that was added last.
    added: Mutex<BTreeMap<NodeId, u32>>,
    /// The connections whose last view succeeded. Views are read many times a second.
    stubs: Mutex<BTreeMap<SocketAddr, Stub>>,
}

impl EtcdAdministrator {
    /// Returns the node and the incarnation of a listed member, from its address and its name.
    fn member(&self, listed: &ListedMember) -> Option<Member> {
        let node = listed.peer_urls.iter().find_map(|url| node_at(url))?;
        let incarnation = match listed.name.split_once(INCARNATION_MARK) {
            Some((_, number)) => number.parse::<u32>().ok()?.checked_sub(1)?,
            None if listed.name.is_empty() => self.added.lock().get(&node).copied().unwrap_or(0),
            None => 0,
        };
        Some(Member { node, incarnation })
    }

    /// Reads the members and the leader as one member sees them. etcd does not report the index of its configuration.
    /// The applied index stands in for it, and is read first, so that the list of members is at least as new.
    async fn read_view(&self, mut stub: Stub) -> Result<AdministratorView, Status> {
        let status = stub.status(StatusRequest {}).await?;
        let members = list(&mut stub).await?;
        let member_with_id = |id| self.member(members.iter().find(|listed| listed.id == id)?);
        let members_where_is_learner = |is_learner| {
            let listed = members.iter().filter(|listed| listed.is_learner == is_learner);
            listed.filter_map(|listed| self.member(listed)).collect()
        };
        let own_id = status.header.map_or(0, |header| header.member_id);
        Ok(AdministratorView {
            member: member_with_id(own_id).ok_or_else(|| Status::not_found("it is no member"))?,
            leads: status.leader == own_id,
            term: status.raft_term,
            leader: member_with_id(status.leader).map(|leader| leader.node),
            voters: members_where_is_learner(false),
            learners: members_where_is_learner(true),
            configured: status.raft_applied_index,
            settled: true,
            snapshot: 0,
        })
    }

    /// Asks the leader for one step of a membership change.
    async fn request(&self, mut stub: Stub, change: Change) -> Result<(), Status> {
        if let Change::Add { member, address } = change {
            self.added.lock().insert(member.node, member.incarnation);
            let request =
                AddRequest { peer_urls: vec![format!("http://{address}")], is_learner: true };
            return stub.call(ADD, request).await;
        }
        let is_to_change = |listed: &&ListedMember| match (&change, self.member(listed)) {
            (Change::Promote(meant) | Change::Remove(meant), Some(member)) => member == *meant,
            // This removes the first voter that is not kept. etcd changes one member at a time, so the deployment asks again.
            (Change::KeepVoters(kept), Some(member)) => {
                !listed.is_learner && !kept.contains(&member)
            }
            _ => false,
        };
        let id = list(&mut stub).await?.iter().find(is_to_change).map(|listed| listed.id);
        let id = id.ok_or_else(|| Status::not_found("the leader does not list the member"))?;
        let path = if matches!(change, Change::Promote(_)) { PROMOTE } else { REMOVE };
        stub.call(path, MemberRequest { id }).await
    }
}

fn stub_of(address: SocketAddr, limit: Duration) -> Stub {
    Stub::lazy(&Connector::default(), address, None, limit)
}

async fn list(stub: &mut Stub) -> Result<Vec<ListedMember>, Status> {
    let list: MemberList = stub.call(LIST, MemberListRequest {}).await?;
    Ok(list.members)
}

impl Administrator for EtcdAdministrator {
    fn view(
        &self,
        address: SocketAddr,
        limit: Duration,
    ) -> BoxFuture<'_, Result<AdministratorView, String>> {
        Box::pin(async move {
            // The connection is put back only after a success, so a failed connection is not used again.
            let known = self.stubs.lock().remove(&address);
            let stub = known.unwrap_or_else(|| stub_of(address, limit));
            let view = within(limit, self.read_view(stub.clone())).await?;
            self.stubs.lock().insert(address, stub);
            Ok(view)
        })
    }

    fn change(
        &self,
        address: SocketAddr,
        change: Change,
        limit: Duration,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(within(limit, self.request(stub_of(address, limit), change)))
    }

    fn transfer(
        &self,
        address: SocketAddr,
        to: Member,
        limit: Duration,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(within(limit, async move {
            let mut stub = stub_of(address, limit);
            let listed =
                list(&mut stub).await?.into_iter().find(|member| self.member(member) == Some(to));
            let id =
                listed.ok_or_else(|| Status::not_found("the leader does not list the member"))?.id;
            stub.call(MOVE_LEADER, MemberRequest { id }).await
        }))
    }

    fn snapshot(&self, _: SocketAddr, _: Duration) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Err("etcd takes no snapshot on demand".to_owned()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_known_by_its_address_and_its_name() {
        let administrator = EtcdAdministrator::default();
        let node = NodeId(2);
        administrator.added.lock().insert(node, 7);
        let incarnation = |name: String| {
            let peer_urls = vec!["http://10.77.0.2:2380".to_owned()];
            administrator.member(&ListedMember { id: 1, name, peer_urls, is_learner: false })
        };
        for member in [0, 1, 39].map(|incarnation| Member { node, incarnation }) {
            assert_eq!(incarnation(name(member)), Some(member));
        }
        assert_eq!(
            incarnation(String::new()),
            Some(Member { node, incarnation: 7 }),
            "it has not started yet"
        );
    }
}
