//! The source of the clients that sessions use.

use history::NodeId;
use std::sync::Arc;
use workloads::KvClient;

/// Creates clients for a system under test.
pub(crate) trait Clients: Send + Sync {
    /// Creates a client with its own session. The client is pinned to `node`, or follows the leader if `node` is
    /// `None`. With `reader` set, it is read-only for the whole work phase and may use lease reads.
    fn client(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient>;

    /// Like [`Self::client`], but never returns a client that was released.
    fn new_client(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient> {
        self.client(node, reader)
    }

    /// Returns a separate source for the clients of patient workers, if they differ; see [`super::late`].
    fn patient(&self) -> Option<Arc<dyn Clients>> {
        None
    }

    /// Returns all nodes if each process must stay with one node. Empty if a process may move.
    fn session_nodes(&self) -> &[NodeId] {
        &[]
    }

    /// Returns whether a healthy node may send its clients to another node, instead of serving them itself.
    fn may_redirect(&self) -> bool {
        false
    }

    /// Returns whether the clients are the user's, and so may not look for the leader.
    fn may_miss_leader(&self) -> bool {
        false
    }

    /// Returns whether a `message` fault may repeat a client's request that a node forwards.
    fn may_repeat_forwarded(&self, is_pinned: bool) -> bool {
        is_pinned
    }

    /// Takes back a client that was created for `node`. [`Self::client`] may return it again if it is reusable.
    fn release(&self, node: Option<NodeId>, client: Box<dyn KvClient>) {
        let _ = (node, client);
    }

    /// Ends the clients that were released.
    fn close_idle(&self) {}
}
