//! The service for the other nodes.

use std::net::SocketAddr;

use tonic::{Request as Call, Response as Answer, Status, Streaming};

use super::DriverHandle;
use crate::advice::replace;
use crate::log::warning;
use crate::node::notices::{Notice, NoticeKind};
use crate::node::reply::STOPPING;
use crate::node::tap::{self, Step};
use crate::node::transport::{CLIENT_ADDRESS, PEER_ADDRESS};
use crate::node::wire::{self, Received};
use crate::proto::peer_server::Peer;
use crate::proto::{
    Closed, Envelope, ForwardRequest, ForwardResponse, SnapshotAnswer, SnapshotChunk,
    SnapshotOffer, SnapshotWanted, forward_request, forward_response,
};
use crate::raft::Body;

/// Receives Raft messages, and answers requests that a follower has forwarded.
pub(super) struct PeerService {
    driver: DriverHandle,
}

impl PeerService {
    pub(super) fn new(driver: DriverHandle) -> PeerService {
        PeerService { driver }
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    /// Receives the stream of one node, and passes its messages and notices to the driver.
    async fn raft(&self, call: Call<Streaming<Envelope>>) -> Result<Answer<Closed>, Status> {
        let address = |key| call.metadata().get(key)?.to_str().ok()?.parse::<SocketAddr>().ok();
        let mut peer_address = address(PEER_ADDRESS);
        let mut client_address = address(CLIENT_ADDRESS);
        let (metadata, _, mut stream) = call.into_parts();
        let greeting = self.driver.admit(&metadata).await?;

        let DriverHandle { id, cluster, addresses, admission, notices, .. } = &self.driver;
        let mut has_warned = false;
        while let Some(envelope) = stream.message().await? {
            tap::envelope(Step::Delivered, &envelope);
            let from = envelope.from;
            let identity = envelope.identity;
            let received = match wire::decode(envelope, *cluster, *id) {
                Ok(received) => received,
                Err(reason) => {
                    // Log only the first invalid message of a stream, because others usually follow.
                    if !has_warned {
                        warning!("dropped: {reason}");
                        has_warned = true;
                    }
                    continue;
                }
            };

            if let Some(greeting) = &greeting {
                admission.hear(greeting, is_from_leader(&received)).await?;
            }
            let is_first_contact = admission.identities().lacks(from);
            if !admission.identities().accepts(from, identity).await {
                if !has_warned {
                    warning!("dropped: node {from} has lost its data directory: {}", replace(from));
                    has_warned = true;
                }
                // If the queue is full, this notice is dropped. The next message from the
                // same sender causes another one.
                notices.try_send(Notice::IdentityMismatch { from, identity }).ok();
                continue;
            }

            if is_first_contact {
                notices.send(Notice::FirstContact { from }).await.ok();
            }

            // The sender's addresses are recorded once, with its first accepted message.
            if let Some(address) = peer_address.take() {
                addresses.report(from, address);
            }
            if let Some(address) = client_address.take() {
                addresses.report_client(from, address);
            }

            let stopping = || Status::unavailable(STOPPING);
            match received {
                Received::Message(message) => {
                    self.driver.messages.send(message).await.map_err(|_| stopping())?;
                }
                Received::Notice(_, NoticeKind::Hello) => {}
                // A sender without a greeting is an older version. It takes the members from its flags,
                // so it may be wrong about them.
                Received::Notice(_, NoticeKind::NotMember { .. }) if greeting.is_none() => {}
                Received::Notice(from, kind) => {
                    notices.send(Notice::Received { from, kind }).await.map_err(|_| stopping())?;
                }
            }
        }

        Ok(Answer::new(Closed {}))
    }

    async fn offer_snapshot(
        &self,
        call: Call<SnapshotOffer>,
    ) -> Result<Answer<SnapshotWanted>, Status> {
        self.driver.admit(call.metadata()).await?;
        super::snapshot::answer_offer(&self.driver, &call.into_inner()).await.map(Answer::new)
    }

    async fn install_snapshot(
        &self,
        call: Call<Streaming<SnapshotChunk>>,
    ) -> Result<Answer<SnapshotAnswer>, Status> {
        let (metadata, _, chunks) = call.into_parts();
        if let Some(greeting) = self.driver.admit(&metadata).await? {
            // Only a leader sends snapshots.
            self.driver.admission.hear(&greeting, /* is_from_leader */ true).await?;
        }
        super::snapshot::install(&self.driver, chunks).await.map(Answer::new)
    }

    async fn forward(&self, call: Call<ForwardRequest>) -> Result<Answer<ForwardResponse>, Status> {
        self.driver.admit(call.metadata()).await?;
        let ForwardRequest { cluster, to, request, .. } = call.into_inner();
        let driver = &self.driver;
        if cluster != driver.cluster || to != driver.id {
            return Err(Status::invalid_argument("this request is for another node or cluster"));
        }
        let response = match request {
            Some(forward_request::Request::Execute(request)) => {
                let deadline = super::deadline(request.deadline_ms);
                let reply = driver.execute(request, deadline).await;
                forward_response::Response::Execute(reply.into_response(driver.id))
            }
            Some(forward_request::Request::OpenSession(request)) => {
                let reply = driver.open_session(super::deadline(request.deadline_ms)).await;
                forward_response::Response::OpenSession(reply.into_session(driver.id))
            }
            None => return Err(Status::invalid_argument("the request is empty")),
        };
        Ok(Answer::new(ForwardResponse { response: Some(response) }))
    }
}

/// Checks whether this is a message that only a leader sends.
fn is_from_leader(received: &Received) -> bool {
    let Received::Message(message) = received else { return false };
    matches!(message.body, Body::Append { .. } | Body::Heartbeat { .. })
}
