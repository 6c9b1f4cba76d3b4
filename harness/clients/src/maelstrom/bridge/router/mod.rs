//! Routes messages between the node and its peers, clients and services.
//!
//! Routing never blocks: messages wait in bounded queues. An invalid line is logged and skipped. An
//! answer to a disconnected client is silently dropped, because nodes are not told about
//! disconnects.
//!
//! A node may forward a message with the original sender in `src`. For example, a follower forwards
//! a client's request to the leader, and the leader answers the client wherever it is connected.
//! The exception is a message that a node sends to itself: if `src` is not the node's own name, the
//! message is logged and not delivered. Otherwise a program that echoes its input would receive its
//! own messages in an endless loop.

use super::log::Log;
use super::message::{
    Addressee, INITIATOR, Message, addressee, check_answer, client, compose, node_name,
};
use super::queue::{Queue, Trace};
use super::topology::{self, Topology, TopologyActions};
use crate::maelstrom::line::Line;
use crate::maelstrom::requests;
use parking_lot::Mutex;
use recording::ring::{self, MessageId};
use records::messages::SERVICES;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The `msg_id` of the `init` message.
const INIT_MESSAGE_ID: u64 = 1;

/// The router of one node's messages.
#[derive(Debug)]
pub(super) struct Router {
    /// This node, in the harness's numbering.
    own: u16,
    nodes: u16,
    log: Arc<Log>,
    /// Messages to the node.
    to_node: Arc<Queue>,
    /// Messages to each other node, by its number.
    to_peers: BTreeMap<u16, Arc<Queue>>,
    /// Messages to each client that is connected to this bridge, by its number.
    to_clients: Mutex<BTreeMap<u64, Arc<Queue>>>,
    /// Messages to the services.
    to_services: Arc<Queue>,
    /// The node's answers to `init`.
    to_initiator: Arc<Queue>,
    topology: Mutex<Topology>,
    clients: AtomicU64,
    messages: AtomicU64,
}

impl Router {
    /// Creates the router for node `own` in a cluster of `nodes` nodes.
    pub(super) fn new(own: u16, nodes: u16, log: Arc<Log>) -> Arc<Self> {
        let queue = |name: String| Queue::new(name, Arc::clone(&log));
        let peers = (1..=nodes).filter(|node| *node != own);
        Arc::new(Self {
            own,
            nodes,
            to_node: queue("the node itself".to_owned()),
            to_peers: peers.map(|node| (node, queue(node_name(node)))).collect(),
            to_clients: Mutex::default(),
            to_services: queue("the services".to_owned()),
            to_initiator: queue(INITIATOR.to_owned()),
            topology: Mutex::default(),
            clients: AtomicU64::new(0),
            messages: AtomicU64::new(0),
            log,
        })
    }

    /// Returns the queue of messages to the node.
    pub(super) fn to_node(&self) -> Arc<Queue> {
        Arc::clone(&self.to_node)
    }

    /// Returns the queue of messages to another node.
    pub(super) fn to_peer(&self, node: u16) -> Option<Arc<Queue>> {
        self.to_peers.get(&node).cloned()
    }

    /// Returns the queue of messages to the services.
    pub(super) fn to_services(&self) -> Arc<Queue> {
        Arc::clone(&self.to_services)
    }

    /// Returns the queue of the node's answers to `init`.
    pub(super) fn to_initiator(&self) -> Arc<Queue> {
        Arc::clone(&self.to_initiator)
    }

    /// Returns the log of the node.
    pub(super) fn log(&self) -> &Log {
        &self.log
    }

    /// Sends `init` to the node.
    pub(super) fn send_init(&self) {
        let own = node_name(self.own);
        let all = self.node_names();
        let body =
            json!({"type": "init", "msg_id": INIT_MESSAGE_ID, "node_id": own, "node_ids": all});
        self.tell_node(INITIATOR, &body.to_string());
    }

    /// Records that the node has answered `init`. From then on, the bridge may send `topology`.
    pub(super) fn mark_initialized(&self) {
        let next = self.topology.lock().begin();
        self.apply_topology(&next);
    }

    /// Handles a client's topology request. The client is answered once the node has acknowledged
    /// the `topology` message.
    pub(super) fn request_topology(&self, client: u64) {
        let (actions, answer) = {
            let mut topology = self.topology.lock();
            (topology.request(), topology.ask(client))
        };
        self.apply_topology(&actions);
        if let (Some(answer), Some(queue)) = (answer, self.to_clients.lock().get(&client)) {
            queue.push(answer.into_bytes());
        }
    }

    /// Relays the topology request to the other bridges, and tells the node its neighbours, as far as `actions` say so.
    fn apply_topology(&self, actions: &TopologyActions) {
        if actions.tell_peers {
            for queue in self.to_peers.values() {
                queue.push(topology::REQUEST.as_bytes().to_vec());
            }
        }
        if actions.tell_node {
            let mut body = requests::topology(&self.node_names());
            body["msg_id"] = json!(topology::MESSAGE_ID);
            self.tell_node(INITIATOR, &body.to_string());
        }
    }

    /// Registers a new client. Returns its number and the queue of messages to it.
    pub(super) fn add_client(&self) -> (u64, Arc<Queue>) {
        let number = client(self.clients.fetch_add(1, Relaxed) + 1, self.own, self.nodes);
        let queue = Queue::new(format!("c{number}"), Arc::clone(&self.log));
        self.to_clients.lock().insert(number, Arc::clone(&queue));
        (number, queue)
    }

    /// Removes a client that has disconnected.
    pub(super) fn remove_client(&self, client: u64) {
        self.to_clients.lock().remove(&client);
        self.topology.lock().remove_client(client);
    }

    /// Sends a client's request to the node. `body` is valid JSON, because the harness wrote it.
    pub(super) fn handle_client(&self, client: u64, body: &str) {
        self.tell_node(&format!("c{client}"), body);
    }

    /// Handles a line from another bridge. That bridge has already checked that the line is a
    /// message.
    pub(super) fn handle_peer(&self, line: &[u8]) {
        if line == topology::REQUEST.as_bytes() {
            let actions = self.topology.lock().request();
            return self.apply_topology(&actions);
        }
        let Ok(message) = Message::parse(line) else { return };
        match addressee(&message.dest, self.nodes) {
            Addressee::Node(node) if node == self.own => {
                let id = MessageId::new(node, message.line());
                self.deliver(message, Trace::Incoming(id));
            }
            Addressee::Client(client, node) if node == self.own => self.answer(client, message),
            // Drop messages to other nodes and their clients. Other bridges send none, and a
            // message must not be forwarded twice.
            _ => {}
        }
    }

    /// Handles the answer of a service.
    pub(super) fn handle_service(&self, line: &[u8]) {
        let Ok(message) = Message::parse(line) else { return };
        // Reply to the request's `src`, which may be another node or a client.
        match addressee(&message.dest, self.nodes) {
            Addressee::Node(node) if node == self.own => {
                let id = ring::sent_text(SERVICES, node, line);
                self.deliver(message, Trace::Incoming(id));
            }
            Addressee::Node(node) => self.send(SERVICES, node, message),
            Addressee::Client(client, node) => self.to_client(client, node, message),
            _ => {}
        }
    }

    /// Handles a line that the node wrote.
    pub(super) fn handle_node(&self, piece: &Line) {
        let line = match piece {
            Line::Complete(line) => line,
            Line::TooLong(beginning) => {
                return self.log.too_long(beginning);
            }
        };
        if let Err(why) = self.route(line) {
            self.log.broken(&why, line);
        }
    }

    /// Logs that the node's output ended in the middle of a line.
    pub(super) fn log_unfinished_line(&self, line: &[u8]) {
        self.log.broken("its last line has no newline", line);
    }

    /// Passes a line of the node on to its receiver. The error says how the line breaks the protocol.
    fn route(&self, line: &[u8]) -> Result<(), String> {
        let message = Message::parse(line)?;
        let src = addressee(&message.src, self.nodes);
        if src == Addressee::Unknown {
            return Err(format!("it is sent as `{}`, which does not exist", message.src));
        }

        match addressee(&message.dest, self.nodes) {
            Addressee::Node(node) if node == self.own => {
                if src != Addressee::Node(self.own) {
                    let Message { src, dest, .. } = &message;
                    return Err(format!(
                        "it is sent as `{src}` to {dest}, and that is this node itself"
                    ));
                }
                self.deliver(message, Trace::None);
            }
            Addressee::Node(node) => self.send(self.own, node, message),
            Addressee::Client(client, node) => {
                // An incorrect answer is logged and still delivered, because the client may be able
                // to use it.
                let checked = message.body().and_then(|body| check_answer(&body));
                self.to_client(client, node, message);
                checked?;
            }
            Addressee::Initiator => {
                let body = message.body()?;
                if self.is_topology_answer(&body) {
                    check_answer(&body)?;
                } else {
                    self.to_initiator.push(body.to_string().into_bytes());
                }
            }
            Addressee::Service => {
                let id = ring::sent_text(self.own, SERVICES, line);
                self.to_services.push_traced(message.into_line(), Trace::Outgoing(id));
            }
            Addressee::Unknown => {
                let dest = &message.dest;
                let last = node_name(self.nodes);
                return Err(format!("`{dest}` does not exist: the nodes are n0 to {last}"));
            }
        }
        Ok(())
    }

    /// Returns whether `body` answers the `topology` message. If so, the waiting clients are
    /// answered.
    fn is_topology_answer(&self, body: &Value) -> bool {
        let Some((waiting, answer)) = self.topology.lock().answered(body) else { return false };
        let clients = self.to_clients.lock();
        for queue in waiting.iter().filter_map(|client| clients.get(client)) {
            queue.push(answer.clone().into_bytes());
        }
        true
    }

    /// Delivers a message to this node.
    fn deliver(&self, message: Message, trace: Trace) {
        self.to_node.push_traced(message.numbered(self.number()), trace);
    }

    /// Records a message for another node, and forwards it.
    fn send(&self, from: u16, to: u16, message: Message) {
        let id = ring::sent_text(from, to, message.line());
        self.forward(to, message, Trace::Outgoing(id));
    }

    fn forward(&self, node: u16, message: Message, trace: Trace) {
        if let Some(queue) = self.to_peers.get(&node) {
            queue.push_traced(message.into_line(), trace);
        }
    }

    /// Delivers a message to a client that is connected to the bridge of `node`.
    fn to_client(&self, client: u64, node: u16, message: Message) {
        match node == self.own {
            true => self.answer(client, message),
            false => self.forward(node, message, Trace::None),
        }
    }

    fn answer(&self, client: u64, message: Message) {
        if let Some(queue) = self.to_clients.lock().get(&client) {
            queue.push(message.into_line());
        }
    }

    fn tell_node(&self, src: &str, body: &str) {
        self.to_node.push(compose(self.number(), src, &node_name(self.own), body));
    }

    /// Returns the Maelstrom names of all nodes.
    fn node_names(&self) -> Vec<String> {
        (1..=self.nodes).map(node_name).collect()
    }

    fn number(&self) -> u64 {
        self.messages.fetch_add(1, Relaxed)
    }
}

/// Parses the node's answer to `init`. Returns `None` for messages that answer something else.
///
/// # Errors
/// The node's answer if it is not `init_ok`, as a sentence fragment.
pub(super) fn parse_init_answer(answer: &[u8]) -> Option<Result<(), String>> {
    let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
    (answer["in_reply_to"].as_u64() == Some(INIT_MESSAGE_ID)).then(|| {
        match answer["type"].as_str() {
            Some("init_ok") => Ok(()),
            _ => Err(format!("it answered `init` with {answer}")),
        }
    })
}

#[cfg(test)]
mod tests;
