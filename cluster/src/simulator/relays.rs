//! Runs the [relay layer](crate::relay) on the simulated nodes. Its packets use the same links as
//! Raft's messages, with the same faults.

use super::event_queue::SimulationEvent;
use super::node::ELECTION_TIMEOUT;
use super::world::World;
use super::{place, words};
use crate::raft::{Effect, Event, NodeId};
use crate::relay::{Output, Packet, Relays, Settings};

impl World {
    /// Creates the layer of a node that starts, if the episode has relays.
    pub(super) fn start_relays(&mut self, id: NodeId) {
        let node = &mut self.nodes[place(id)];
        let bugs = self.plan.bugs;
        let relays = self.layers.relays as usize;
        // Each incarnation numbers its requests from a range of its own.
        let first_request = node.incarnation << 32;
        let settings = Settings { id, relays, election: ELECTION_TIMEOUT, first_request, bugs };
        node.relays = self.layers.has_relays(bugs).then(|| Box::new(Relays::new(settings)));
    }

    /// Returns the layer of a node, with its clock set, if the node is running and has one.
    pub(super) fn relays(&mut self, id: NodeId) -> Option<&mut Relays> {
        let node = &mut self.nodes[place(id)];
        node.relays.as_ref()?;
        let now = node.clocks(self.now, &self.settings).steady;
        let relays = node.relays.as_deref_mut()?;
        relays.set_clock(now);
        Some(relays)
    }

    /// Passes an effect through the layer, and returns it unless the layer has taken it over.
    pub(super) fn intercept(&mut self, id: NodeId, effect: Effect) -> Option<Effect> {
        if let Effect::Send(message) = &effect {
            self.oracle.check_message(&self.nodes[place(id)], message);
        }
        match self.relays(id) {
            Some(relays) => relays.intercept(effect),
            None => Some(effect),
        }
    }

    pub(super) fn receive_packet(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        let Some(relays) = self.relays(to) else { return };
        for event in relays.receive(from, packet) {
            if let Event::Receive(message) = &event {
                self.record_step(|| format!("{message}, passed on by n{from}"));
            }
            self.event(to, event);
        }
        self.flush_relays(to);
    }

    /// Returns the leader to ask for the read index, if the node is a learner with the layer.
    pub(super) fn leader_of_learner(&self, id: NodeId) -> Option<NodeId> {
        let node = &self.nodes[place(id)];
        let raft = node.raft.as_ref()?;
        if node.relays.is_none() || !raft.configuration().learners.contains(&id) {
            return None;
        }
        raft.leader().filter(|leader| *leader != id)
    }

    pub(super) fn read_on_learner(&mut self, id: NodeId, tag: u64, leader: NodeId) {
        if let Some(relays) = self.relays(id) {
            relays.read(vec![tag], leader, ELECTION_TIMEOUT);
        }
        self.flush_relays(id);
    }

    /// Carries out what a node's relay layer has queued: sends packets, answers the reads of a
    /// learner, and counts the acknowledgements that a seeded bug has forged.
    pub(super) fn flush_relays(&mut self, id: NodeId) {
        let applied = self.nodes[place(id)].store.applied();
        let Some(relays) = self.relays(id) else { return };
        for output in relays.flush(applied) {
            match output {
                Output::Send(to, packet) => self.send_packet(id, to, packet),
                Output::Read(Effect::ReadReady { tag, index }) => {
                    self.record_step(|| format!("n{id} answers a read at {index} as a learner"));
                    self.read_ready(id, tag, index);
                }
                Output::Read(Effect::ReadFailed { tag, reason }) => {
                    self.read_failed(id, tag, reason)
                }
                Output::Read(_) => {}
                Output::Chosen { relay, group } => {
                    self.record_step(|| {
                        format!("n{id} lets n{relay} relay to {}", words::nodes(&group))
                    });
                }
                Output::Forged => {
                    self.record_step(|| format!("n{id} triggers relay-acks-for-others"));
                    self.oracle.tell(|story| {
                        story.fault(format!(
                            "a seeded bug makes the relay n{id} forge an acknowledgement"
                        ))
                    });
                    self.reached += 1;
                    self.triggered += 1;
                }
            }
        }
    }

    fn send_packet(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        let (arrival, copy) = self.network.send(self.now, from, to);
        self.oracle.facts.messages_lost += u64::from(arrival.is_none());
        for delay in copy.into_iter().chain(arrival) {
            let packet = Box::new(packet.clone());
            self.queue.add(self.now + delay, SimulationEvent::DeliverPacket { from, to, packet });
        }
    }
}
