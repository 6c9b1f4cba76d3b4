//! Connects the [relay layer](crate::relay) to the event loop and to the other nodes.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Driver;
use crate::bug::{LayerBug, Mark};
use crate::log::{info, warning};
use crate::node::config::FRAME_QUEUE;
use crate::node::tap::{self, Step};
use crate::node::transport::Transport;
use crate::node::{Config, NodeError, Options};
use crate::proto::Frame;
use crate::proto::frame::Content;
use crate::raft::{Effect, Event, NodeId};
use crate::relay::{Micros, Output, Relays, Settings};

/// The relay layer, with its connections and its clock.
pub(crate) struct RelayDriver {
    pub(super) layer: Relays,
    transport: Transport<Frame>,
    queue: mpsc::Receiver<(NodeId, Bytes)>,
    /// The frames for the current iteration of the event loop.
    received: Vec<(NodeId, Bytes)>,
    /// The time 0 of the layer.
    started: Instant,
    has_warned: bool,
}

impl RelayDriver {
    /// Creates the layer, and the queue through which it gets the frames of other nodes.
    pub(crate) fn new(
        config: &Config,
        options: &Options,
        transport: Transport<Frame>,
    ) -> (RelayDriver, mpsc::Sender<(NodeId, Bytes)>) {
        // The first request ID is random, so that a late answer to an earlier run fits no new request.
        let layer = Relays::new(Settings {
            id: config.id,
            relays: options.relays as usize,
            election: micros(config.election),
            first_request: RandomState::new().hash_one(config.id),
            bugs: config.bugs,
        });
        let (sender, queue) = mpsc::channel(FRAME_QUEUE);
        let received = Vec::new();
        let started = Instant::now();
        (RelayDriver { layer, transport, queue, received, started, has_warned: false }, sender)
    }

    /// Waits until frames have arrived.
    pub(super) async fn wait(&mut self) {
        if self.queue.recv_many(&mut self.received, FRAME_QUEUE).await == 0 {
            std::future::pending().await
        }
    }

    pub(super) fn set_clock(&mut self, now: Instant) {
        self.layer.set_clock(micros(now - self.started));
        self.transport.disconnect_idle(now);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.layer.next_deadline().map(|due| self.started + Duration::from_micros(due))
    }

    /// Passes an effect through the layer. The tap shows a relayed message as if it went directly.
    /// Returns the effect unless the layer has taken it over.
    pub(super) fn intercept(&mut self, effect: Effect) -> Option<Effect> {
        let tapped = match &effect {
            Effect::Send(message) if tap::is_installed() => Some(message.clone()),
            _ => None,
        };
        let left = self.layer.intercept(effect);
        if let (Some(message), None) = (&tapped, &left) {
            tap::relayed(Step::Sent, message);
        }
        left
    }
}

impl Driver {
    /// Passes the frames that have arrived to the layer, and its events to the Raft core.
    pub(super) fn receive_relayed(&mut self, now: Instant) -> Result<(), NodeError> {
        super::take_ready(&mut self.relays.queue, &mut self.relays.received);
        for (from, bytes) in std::mem::take(&mut self.relays.received) {
            let Ok(packet) = postcard::from_bytes(&bytes) else {
                if !std::mem::replace(&mut self.relays.has_warned, true) {
                    warning!("dropped: a relay message of node {from} is of an unknown kind");
                }
                continue;
            };
            for event in self.relays.layer.receive(from, packet) {
                if let Event::Receive(message) = event {
                    tap::relayed(Step::Delivered, &message);
                    self.receive(message, now)?;
                } else {
                    self.step(event)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the leader to ask for the read index, if this node is a learner that knows one.
    pub(super) fn leader_of_learner(&self) -> Option<NodeId> {
        let is_learner = self.raft.configuration().learners.contains(&self.raft.id());
        self.raft.leader().filter(|leader| is_learner && *leader != self.raft.id())
    }

    /// Starts reads on a learner. Leaves half of their time for forwarding them if they fail here.
    /// Only reads with similar deadlines share a request, so that a short one fails no others.
    pub(super) fn read_on_learner(&mut self, tags: Vec<u64>, leader: NodeId) {
        let now = Instant::now();
        let mut batches = BTreeMap::<_, (Micros, Vec<u64>)>::new();
        for tag in tags {
            let left = self.responder.deadline(tag).map_or(Duration::ZERO, |end| end - now);
            let patience = micros(self.election.min(left / 2));
            // Waiting times are similar if they round down to the same power of two.
            let magnitude = patience.checked_ilog2();
            let (least_patience, batch) =
                batches.entry(magnitude).or_insert((patience, Vec::new()));
            *least_patience = patience.min(*least_patience);
            batch.push(tag);
        }
        for (patience, tags) in batches.into_values() {
            self.relays.layer.read(tags, leader, patience);
        }
    }

    /// Carries out what the layer has accumulated in this iteration of the event loop.
    pub(super) fn flush_relays(&mut self) {
        for output in self.relays.layer.flush(self.raft.applied()) {
            match output {
                Output::Send(to, packet) => {
                    // Encoding into a vector cannot fail.
                    let Ok(bytes) = postcard::to_vec(&packet) else { continue };
                    self.relays.transport.send_frame(to, Content::Relay(bytes.into()));
                }
                Output::Read(effect) => self.responder.carry_out(effect, self.raft.term()),
                Output::Chosen { relay, group } => info!("node {relay} relays to nodes {group:?}"),
                Output::Forged => {
                    if let Some(counters) = &mut self.bug_counters {
                        counters.count_layer(LayerBug::RelayAcksForOthers, Mark::Reached);
                        counters.count_layer(LayerBug::RelayAcksForOthers, Mark::Triggered);
                    }
                }
            }
        }
    }
}

fn micros(duration: Duration) -> Micros {
    // A limit far below `u64::MAX` keeps the sums of the layer from overflowing.
    duration.as_micros().min(1 << 56) as Micros
}
