//! Sends a node the `topology` message, in workloads that use it: once per start, and before any
//! client request.
//!
//! Maelstrom tells every node its neighbours once, before any operation. A node must not be told
//! twice, because it may then restart its work. A bridge does not know the workload. A client
//! therefore sends [`REQUEST`] before its first request, and is answered when the node has
//! confirmed its neighbours.
//!
//! When a bridge receives [`REQUEST`] for the first time, it relays the request to all other
//! bridges. On each link, [`REQUEST`] precedes all later messages of the node. A node therefore
//! receives no messages about an operation before it knows its neighbours. The exception is a node
//! that was killed and restarted: it may receive such messages until a client connects.

use serde_json::Value;
use std::collections::BTreeSet;

/// The line with which clients and bridges request the `topology` message for a node. It is not a
/// valid message, so it cannot be confused with one.
pub(in super::super) const REQUEST: &str = "topology";
/// The `msg_id` of the `topology` message. The `init` message has 1.
pub(super) const MESSAGE_ID: u64 = 2;

/// The state of one node's topology handshake.
#[derive(Debug, Default)]
pub(super) struct Topology {
    begun: bool,
    requested: bool,
    sent: bool,
    /// The answer to clients: empty if the node has confirmed its neighbours, and otherwise the
    /// node's error.
    answer: Option<String>,
    /// The clients that wait for the answer, by number.
    waiting: BTreeSet<u64>,
}

/// What the bridge must do next.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TopologyActions {
    /// Whether to send [`REQUEST`] to the other bridges.
    pub(super) tell_peers: bool,
    /// Whether to send the neighbours to the node.
    pub(super) tell_node: bool,
}

impl Topology {
    /// Records that the node has answered `init`.
    pub(super) fn begin(&mut self) -> TopologyActions {
        self.begun = true;
        self.next(false)
    }

    /// Records that a client or another bridge sent [`REQUEST`].
    pub(super) fn request(&mut self) -> TopologyActions {
        let tell_peers = !std::mem::replace(&mut self.requested, true);
        self.next(tell_peers)
    }

    fn next(&mut self, tell_peers: bool) -> TopologyActions {
        let tell_node = self.begun && self.requested && !self.sent;
        self.sent |= tell_node;
        TopologyActions { tell_peers, tell_node }
    }

    /// Returns the answer for a client. If there is no answer yet, registers the client as waiting.
    pub(super) fn ask(&mut self, client: u64) -> Option<String> {
        if self.answer.is_none() {
            self.waiting.insert(client);
        }
        self.answer.clone()
    }

    /// Removes a client that has disconnected.
    pub(super) fn remove_client(&mut self, client: u64) {
        self.waiting.remove(&client);
    }

    /// Handles a message from the node. If it answers `topology`, returns the waiting clients and
    /// their answer.
    pub(super) fn answered(&mut self, body: &Value) -> Option<(BTreeSet<u64>, String)> {
        if !self.sent || body["in_reply_to"].as_u64() != Some(MESSAGE_ID) {
            return None;
        }
        // An empty line tells the clients that the node has confirmed. Any other line is an error.
        let answer = match body["type"].as_str() {
            Some("topology_ok") => String::new(),
            _ => format!("no answer to `topology`: {body}"),
        };
        self.answer = Some(answer.clone());
        Some((std::mem::take(&mut self.waiting), answer))
    }
}
