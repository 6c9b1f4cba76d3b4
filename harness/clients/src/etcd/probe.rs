//! Reads a member's status and the hash of its store, and maps member IDs to nodes.
//!
//! etcd derives member IDs from addresses. To find the node of an ID, the probe reads the list of
//! members from the member that it probes. The peer address in the list identifies the node.

use super::api::{
    self, Login, MemberListRequest, MemberListResponse, StatusRequest, StatusResponse, Stub, within,
};
use super::{maintenance, replica};
use history::NodeId;
use mechanisms::{netns, proxy};
use std::collections::BTreeMap;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;
use systems::{Connector, NodeStatus, Probe, ReplicaState, Role};
use tonic::Status;
use workloads::BoxFuture;

/// During the work, members are compared at the multiples of this revision.
const REVISION_STEP: i64 = 500;
/// The pause between two looks at a member's revision, and how many looks one comparison may take.
const REVISION_PAUSE: Duration = Duration::from_millis(500);
const REVISION_LOOKS: usize = 60;

/// The node of each host name and fixed address of a container.
pub(super) type Hosts = Arc<BTreeMap<String, NodeId>>;

/// The node of each known member ID.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    nodes: BTreeMap<u64, NodeId>,
    pub(super) hosts: Option<Hosts>,
}

impl Members {
    /// Reads a member's status, and the node that it considers the leader.
    async fn ask(&mut self, stub: &mut Stub) -> Result<(StatusResponse, Option<NodeId>), Status> {
        let status = stub.status(StatusRequest {}).await?;
        if status.leader != 0 && !self.nodes.contains_key(&status.leader) {
            self.nodes = nodes(&stub.member_list(MemberListRequest {}).await?, self.hosts.as_ref());
        }
        let leader = self.nodes.get(&status.leader).copied();
        Ok((status, leader))
    }

    /// Returns the leader, as far as the member knows.
    pub(super) async fn leader(&mut self, stub: &mut Stub) -> Result<Option<NodeId>, Status> {
        self.ask(stub).await.map(|(_, leader)| leader)
    }
}

/// Maps each member ID to its node, by the member's peer address.
fn nodes(list: &MemberListResponse, hosts: Option<&Hosts>) -> BTreeMap<u64, NodeId> {
    let node_of_url = |url: &String| {
        let (_scheme, authority) = url.split_once("://")?;
        let host = authority.split(':').next()?;
        hosts.and_then(|hosts| hosts.get(host).copied()).or_else(|| node_at(url))
    };
    let identify = |member: &api::Member| {
        let node = member.peer_urls.iter().find_map(node_of_url)?;
        Some((member.id, node))
    };
    list.members.iter().filter_map(identify).collect()
}

/// Returns the node with this peer URL. Accepts both the address in the node's namespace and the
/// address of its proxy.
pub(super) fn node_at(url: &str) -> Option<NodeId> {
    let address = url.strip_prefix("http://").or(url.strip_prefix("https://"))?;
    let address = *address.parse::<SocketAddrV4>().ok()?.ip();
    let [_, _, high, low] = address.octets();
    let node = NodeId(u16::from_be_bytes([high, low]));
    if netns::address(node) == address { Some(node) } else { proxy::node_at(address) }
}

/// Reads the status of one member. The connection is reused until a request fails.
#[derive(Debug)]
pub struct EtcdProbe {
    address: SocketAddr,
    stub: Option<Stub>,
    members: Members,
    login: Option<Arc<Login>>,
    connector: Connector,
    /// The revision of the last comparison.
    compared: i64,
}

impl EtcdProbe {
    /// Creates a probe of the member behind `address`. It connects on its first use.
    #[must_use]
    pub fn new(address: SocketAddr) -> Self {
        Self {
            address,
            stub: None,
            members: Members::default(),
            login: None,
            connector: Connector::default(),
            compared: 0,
        }
    }

    fn stub(&mut self, limit: Duration) -> Stub {
        let stub = self.stub.take().unwrap_or_else(|| self.new_stub(limit));
        self.stub.insert(stub).clone()
    }

    /// Returns a stub with a connection of its own.
    fn new_stub(&self, limit: Duration) -> Stub {
        Stub::lazy(&self.connector, self.address, self.login.clone(), limit)
    }

    pub(super) fn with_access(self, connector: Connector, login: Option<Arc<Login>>) -> Self {
        Self { login, connector, ..self }
    }

    /// Makes the probe name the leader among containers with these names.
    pub(super) fn with_hosts(mut self, hosts: Option<Hosts>) -> Self {
        self.members.hosts = hosts;
        self
    }
}

impl Probe for EtcdProbe {
    fn status<'a>(&'a mut self, limit: Duration) -> BoxFuture<'a, Result<NodeStatus, String>> {
        Box::pin(async move {
            let mut stub = self.stub(limit);
            let error = match tokio::time::timeout(limit, self.members.ask(&mut stub)).await {
                Ok(Ok((status, leader))) => return view(&status, leader),
                Ok(Err(status)) => format!("{:?}: {}", status.code(), status.message()),
                Err(_) => format!("no answer in {limit:?}"),
            };
            self.stub = None;
            Err(error)
        })
    }

    fn version(&mut self, limit: Duration) -> BoxFuture<'_, Result<Option<String>, String>> {
        Box::pin(async move {
            let mut stub = self.new_stub(limit);
            let answer = tokio::time::timeout(limit, stub.version(StatusRequest {})).await;
            let answer = answer.map_err(|_| format!("no answer in {limit:?}"))?;
            Ok(Some(answer.map_err(|status| status.message().to_owned())?.version))
        })
    }

    fn state<'a>(
        &'a mut self,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Option<ReplicaState>, String>> {
        Box::pin(async move {
            let mut stub = self.new_stub(limit);
            within(limit, replica::newest(&mut stub)).await.map(Some)
        })
    }

    /// Waits until the member has passed a new multiple of `REVISION_STEP`, and returns its state at that revision.
    /// The index is ignored, because etcd cannot be read at an index of its log. `limit` holds for each request.
    fn state_at(
        &mut self,
        _index: u64,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Option<ReplicaState>, String>> {
        Box::pin(async move {
            let mut stub = self.stub(limit);
            for _ in 0..REVISION_LOOKS {
                tokio::time::sleep(REVISION_PAUSE).await;
                let header = within(limit, stub.status(StatusRequest {})).await?.header;
                let current = header.map_or(0, |header| header.revision);
                let revision = current - current % REVISION_STEP;
                if revision > self.compared {
                    self.compared = revision;
                    return within(limit, replica::at(&mut stub, revision, replica::KEYS))
                        .await
                        .map(Some);
                }
            }
            Err("its revision has hardly grown".to_owned())
        })
    }

    fn maintain<'a>(
        &'a mut self,
        class: &'a str,
        arguments: faults::Random,
        limit: Duration,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(within(limit, maintenance::perform(self.stub(limit), class, arguments)))
    }
}

/// Converts a status. etcd reports its commit and applied index but no other position in its log.
/// The commit index therefore stands in for the last and the durable index, as a lower bound. etcd
/// does not report candidates.
fn view(status: &StatusResponse, leader: Option<NodeId>) -> Result<NodeStatus, String> {
    let own = status.header.as_ref().map(|header| header.member_id);
    let own = own.filter(|own| *own != 0).ok_or("a status without a member")?;
    let role = if status.leader == own { Role::Leader } else { Role::Follower };
    Ok(NodeStatus {
        role,
        term: status.raft_term,
        leader,
        commit: status.raft_index,
        applied: status.raft_applied_index,
        durable: status.raft_index,
        last: status.raft_index,
        counters: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::api::{Header, Member};

    #[test]
    fn a_member_is_known_by_the_address_of_its_peers() {
        let member = |id, url: &str| Member {
            id,
            name: String::new(),
            peer_urls: vec!["http://localhost:2380".to_owned(), url.to_owned()],
        };
        let list = MemberListResponse {
            members: vec![
                member(u64::MAX, "http://10.77.0.1:2380"),
                // The last two bytes are the node's number: 256 + 44 = 300.
                member(5, "https://10.77.1.44:2380"),
                member(6, "http://10.78.0.3:2380"),
                member(7, "unix://10.77.0.3:2380"),
                member(8, "http://127.130.4.2:2380"),
            ],
        };

        let wanted = BTreeMap::from([(u64::MAX, NodeId(1)), (5, NodeId(300)), (8, NodeId(2))]);
        assert_eq!(nodes(&list, None), wanted, "a foreign subnet and a Unix socket name no node");
        let hosts = Arc::new([("10.78.0.3".to_owned(), NodeId(4))].into());
        assert_eq!(nodes(&list, Some(&hosts))[&6], NodeId(4));
    }

    #[test]
    fn who_takes_itself_for_the_leader_leads() {
        let mut status = StatusResponse {
            header: Some(Header { member_id: 5, revision: 0, raft_term: 1 }),
            leader: 5,
            raft_index: 9,
            raft_term: 3,
            raft_applied_index: 8,
        };

        let seen = view(&status, Some(NodeId(2))).unwrap();
        assert_eq!((seen.role, seen.leader, seen.term), (Role::Leader, Some(NodeId(2)), 3));
        assert_eq!((seen.commit, seen.applied), (9, 8));

        // etcd reports the leader 0 if it knows none.
        status.leader = 0;
        assert_eq!(view(&status, None).unwrap().role, Role::Follower);

        status.header = None;
        assert!(view(&status, None).is_err(), "without a header, the member's own ID is unknown");
    }
}
