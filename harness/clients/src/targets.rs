//! Which node a client asks next.

use history::NodeId;
use std::net::SocketAddr;
use std::time::Duration;
use systems::{ClientSettings, Route};
use tokio::time::Instant;

/// How long to avoid a node after an attempt on it times out, even if it is named as the leader.
const TIMEOUT_COOLDOWN: Duration = Duration::from_secs(1);

/// The nodes that a client may ask, and the one that it asks next.
#[derive(Debug)]
pub struct Targets {
    nodes: Vec<(NodeId, SocketAddr)>,
    /// Index in `nodes` of the node to ask.
    current: usize,
    pub is_pinned: bool,
    /// The index of the node that last timed out, and the end of its cooldown.
    timed_out: Option<(usize, Instant)>,
}

impl Targets {
    pub fn new(settings: &ClientSettings) -> Self {
        let nodes: Vec<_> = settings.addresses.iter().map(|(node, at)| (*node, *at)).collect();
        let position = |wanted| nodes.iter().position(|(node, _)| *node == wanted);
        let (is_pinned, current) = match settings.route {
            Route::Leader => (false, settings.first % nodes.len().max(1)),
            // An unknown node gets an index past the end, so that every attempt fails.
            Route::Node(node) => (true, position(node).unwrap_or(nodes.len())),
        };
        Self { nodes, current, is_pinned, timed_out: None }
    }

    /// Returns the node to ask with its address, or `None` if there is no such node.
    pub fn current(&self) -> Option<(NodeId, SocketAddr)> {
        self.nodes.get(self.current).copied()
    }

    /// Starts the cooldown of the current node, after an attempt on it has timed out.
    pub fn start_cooldown(&mut self) {
        self.timed_out = Some((self.current, Instant::now() + TIMEOUT_COOLDOWN));
    }

    /// Selects a node, unless it is unknown or in its cooldown. Returns whether it was selected.
    pub fn select(&mut self, wanted: NodeId) -> bool {
        let position = self.nodes.iter().position(|(node, _)| *node == wanted);
        let position = position.filter(|position| !self.is_cooling_down(*position));
        self.current = position.unwrap_or(self.current);
        position.is_some()
    }

    /// Selects the next node in round-robin order, skipping a node that has just timed out.
    pub fn advance(&mut self) {
        let count = self.nodes.len().max(1);
        let next = (self.current + 1) % count;
        self.current = if self.is_cooling_down(next) { (next + 1) % count } else { next };
    }

    fn is_cooling_down(&self, position: usize) -> bool {
        self.timed_out
            .is_some_and(|(timed_out, until)| timed_out == position && Instant::now() < until)
    }
}
