//! Sends the messages of the layers around the Raft core, as frames of opaque bytes.
//!
//! Each layer has a transport of its own, so that its traffic delays neither the Raft core nor the
//! other layer. A connection is made with the first frame, and closed when it is idle.

use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Request as Call, Status};

use super::{LINGER, QueueStream, Streamed, Transport};
use crate::node::tap::Step;
use crate::proto::Frame;
use crate::proto::frame::Content;
use crate::proto::layers_client::LayersClient;
use crate::raft::NodeId;

impl Streamed for Frame {
    fn hello(cluster: u64, from: NodeId, to: NodeId, identity: u64) -> Frame {
        Frame { cluster, from, to, identity, content: None }
    }

    /// The tap shows only the messages of the Raft core.
    fn tap(&self, _: Step) {}

    async fn stream(channel: Channel, call: Call<QueueStream<Frame>>) -> Result<(), Status> {
        LayersClient::new(channel).frames(call).await.map(drop)
    }
}

impl Transport<Frame> {
    /// Sends a frame. Drops it if the address of the receiver is unknown or its queue is full.
    pub(crate) fn send_frame(&mut self, to: NodeId, content: Content) {
        let Some(address) = self.addresses.get(to) else { return };
        let (Content::Shards(bytes) | Content::Relay(bytes)) = &content;
        let weight = bytes.len();
        let hello = Frame::hello(self.cluster, self.id, to, self.admission.identities().own());
        let link = self.link(to, address);
        link.until = Some(Instant::now() + LINGER);
        link.queue.push(weight, Frame { content: Some(content), ..hello });
    }
}
