//! The service that receives the frames of relays and shards.

use bytes::Bytes;
use tokio::sync::mpsc;
use tonic::{Request as Call, Response as Answer, Status, Streaming};

use super::DriverHandle;
use crate::proto::frame::Content;
use crate::proto::layers_server::Layers;
use crate::proto::{Closed, Frame};
use crate::raft::NodeId;

/// The queues that take the sender and the content of each frame. The frames of a layer without a
/// queue are dropped.
#[derive(Clone, Default)]
pub(crate) struct FrameQueues {
    pub(crate) shards: Option<mpsc::Sender<(NodeId, Bytes)>>,
    pub(crate) relay: Option<mpsc::Sender<(NodeId, Bytes)>>,
}

/// Admits the senders of frames as `Peer.Raft` does, and passes each frame to its layer.
pub(super) struct LayersService {
    pub(super) driver: DriverHandle,
    pub(super) queues: FrameQueues,
}

#[tonic::async_trait]
impl Layers for LayersService {
    /// Receives the stream of one node, and queues each frame for the shards or for the relay
    /// layer. Drops a frame if this node does not run its layer.
    async fn frames(&self, call: Call<Streaming<Frame>>) -> Result<Answer<Closed>, Status> {
        let (metadata, _, mut stream) = call.into_parts();
        let greeting = self.driver.admit(&metadata).await?;
        let greeting =
            greeting.ok_or_else(|| Status::invalid_argument("the call has no greeting"))?;

        let admission = &self.driver.admission;
        while let Some(Frame { cluster, from, to, identity, content }) = stream.message().await? {
            if (cluster, from, to) != (self.driver.cluster, greeting.from, self.driver.id) {
                return Err(Status::invalid_argument("this frame is for another node or cluster"));
            }
            admission.hear(&greeting, /* is_from_leader */ false).await?;

            // Drop the frames of a node that has lost its data directory. `Peer.Raft` logs the warning.
            if !admission.identities().accepts(from, identity).await {
                continue;
            }

            let (queue, bytes) = match content {
                Some(Content::Shards(bytes)) => (&self.queues.shards, bytes),
                Some(Content::Relay(bytes)) => (&self.queues.relay, bytes),
                None => continue,
            };
            if let Some(queue) = queue {
                // The send fails only if the layer has stopped.
                queue.send((from, bytes)).await.ok();
            }
        }

        Ok(Answer::new(Closed {}))
    }
}
