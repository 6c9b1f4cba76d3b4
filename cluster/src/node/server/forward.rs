//! Forwards client requests to the leader.
//!
//! A request goes to the leader's peer address, over the same directed link as Raft messages, so
//! that faults on that link affect it too. It uses a separate connection, so that a large append
//! does not delay it. If the request could not be sent, the client learns that it had no effect. If
//! it was sent but no answer arrives, the outcome of a write is unknown. Requests are never sent
//! twice, and the leader does not forward them again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;

use super::validate::is_read;
use crate::node::admission::Admission;
use crate::node::config::{Config, REQUEST_MAX};
use crate::node::reply::{not_applied, unknown_outcome};
use crate::node::transport;
use crate::node::transport::addresses::AddressBook;
use crate::proto::peer_client::PeerClient;
use crate::proto::{
    Error, ForwardRequest, OpenSessionRequest, OpenSessionResponse, Reason, Request, Response,
    forward_request, forward_response, open_session_response, response,
};
use crate::raft::NodeId;

/// Connections to other nodes, established on first use.
#[derive(Clone)]
pub(crate) struct Forwarder {
    id: NodeId,
    cluster: u64,
    addresses: AddressBook,
    admission: Admission,
    links: Arc<Mutex<BTreeMap<NodeId, Arc<Link>>>>,
}

struct Link {
    address: SocketAddr,
    client: Mutex<Option<PeerClient<Channel>>>,
}

/// Why a forwarded request got no answer.
enum ForwardError {
    /// The request was not sent.
    Refused(String),
    /// The request was sent, but the connection failed.
    Broken(String),
}

impl ForwardError {
    /// Converts the failure into the error for the client. The outcome is unknown only if the
    /// request was sent and could change the state.
    fn into_error(self, has_effect: bool) -> Error {
        match self {
            ForwardError::Refused(message) => not_applied(Reason::ForwardRefused, message),
            ForwardError::Broken(message) if has_effect => {
                unknown_outcome(Reason::ForwardBroken, message)
            }
            ForwardError::Broken(message) => not_applied(Reason::ForwardBroken, message),
        }
    }
}

impl Forwarder {
    /// Creates a forwarder without connections.
    pub(crate) fn new(config: &Config, addresses: AddressBook, admission: Admission) -> Forwarder {
        let links = Arc::default();
        Forwarder { id: config.id, cluster: config.cluster, addresses, admission, links }
    }

    /// Returns the link to a node at its current address, or `None` if the address is unknown.
    async fn link(&self, to: NodeId) -> Option<Arc<Link>> {
        let address = self.addresses.get(to)?;
        let mut links = self.links.lock().await;
        // Remove links to outdated addresses. Otherwise they would accumulate as the cluster
        // changes.
        links.retain(|id, link| self.addresses.get(*id) == Some(link.address));
        let link = || Arc::new(Link { address, client: Mutex::new(None) });
        Some(Arc::clone(links.entry(to).or_insert_with(link)))
    }

    /// Forwards the request to `leader` and returns its answer. If forwarding fails, returns this
    /// node's own answer (`local`) with the error filled in.
    pub(super) async fn execute(
        &self,
        leader: NodeId,
        mut request: Request,
        deadline: Instant,
        local: Response,
    ) -> Response {
        let has_effect = !request.operation.as_ref().is_some_and(is_read);
        // A request is forwarded only once, so it cannot circle between nodes.
        request.forward = false;
        request.deadline_ms = remaining(deadline);
        let request = forward_request::Request::Execute(request);
        let failure = match self.call(leader, request, deadline).await {
            Ok(forward_response::Response::Execute(response)) => return response,
            Ok(_) => ForwardError::Broken("the leader answered another question".to_owned()),
            Err(failure) => failure,
        };
        let error = failure.into_error(has_effect);
        Response { outcome: Some(response::Outcome::Error(error)), ..local }
    }

    /// Forwards a request for a new session to `leader`.
    pub(super) async fn open_session(
        &self,
        leader: NodeId,
        mut request: OpenSessionRequest,
        deadline: Instant,
        local: OpenSessionResponse,
    ) -> OpenSessionResponse {
        request.forward = false;
        request.deadline_ms = remaining(deadline);
        let request = forward_request::Request::OpenSession(request);
        let failure = match self.call(leader, request, deadline).await {
            Ok(forward_response::Response::OpenSession(response)) => return response,
            Ok(_) => ForwardError::Broken("the leader answered another question".to_owned()),
            Err(failure) => failure,
        };
        let error = failure.into_error(/* has_effect */ true);
        let outcome = Some(open_session_response::Outcome::Error(error));
        OpenSessionResponse { outcome, ..local }
    }

    /// Sends a request to the leader once. After a gRPC error, the next call connects again.
    ///
    /// The error is `Refused` if the request was not sent, and `Broken` if it may have arrived.
    async fn call(
        &self,
        leader: NodeId,
        request: forward_request::Request,
        deadline: Instant,
    ) -> Result<forward_response::Response, ForwardError> {
        let link = self.link(leader).await;
        let link = link.ok_or_else(|| {
            ForwardError::Refused(format!("no address of node {leader} is known"))
        })?;

        let connected = timeout_at(deadline, link.client()).await;
        let late = |_| ForwardError::Refused(format!("no connection to node {leader} in time"));
        let refused =
            |error| ForwardError::Refused(format!("no connection to node {leader}: {error}"));
        let in_time = connected.map_err(late)?;
        let mut client = in_time.map_err(refused)?;

        let cluster = self.cluster;
        let from = self.id;
        let request = ForwardRequest { cluster, from, to: leader, request: Some(request) };
        let broken =
            |what: &str| ForwardError::Broken(format!("node {leader} did not answer: {what}"));
        let call = self.admission.greeting(leader).call(request);
        match timeout_at(deadline, client.forward(call)).await {
            Ok(Ok(answer)) => {
                answer.into_inner().response.ok_or_else(|| broken("the answer is empty"))
            }
            Ok(Err(status)) => {
                *link.client.lock().await = None;
                Err(broken(status.message()))
            }
            Err(_) => Err(broken("the deadline passed")),
        }
    }
}

impl Link {
    /// Returns the connection to the node. Connects first if necessary.
    async fn client(&self) -> Result<PeerClient<Channel>, String> {
        let mut client = self.client.lock().await;
        if let Some(client) = &*client {
            return Ok(client.clone());
        }
        let channel = transport::connect(self.address).await?;
        let new = PeerClient::new(channel)
            .max_decoding_message_size(REQUEST_MAX)
            .max_encoding_message_size(REQUEST_MAX);
        *client = Some(new.clone());
        Ok(new)
    }
}

/// Returns the milliseconds until a deadline, but at least 1, because 0 selects the default
/// timeout.
fn remaining(deadline: Instant) -> u32 {
    let left = deadline.saturating_duration_since(Instant::now());
    u32::try_from(left.as_millis()).unwrap_or(u32::MAX).max(1)
}
