//! Relays, which pass a leader's entries on to other followers, and the reads of learners.
//!
//! A Raft leader sends every entry to every follower, so its link limits a large cluster. With
//! relays, the leader divides its followers into groups. It sends each entry to one member of each
//! group, the *relay*, which passes the entry on and returns the answers.
//!
//! ```text
//!                    ┌─▶ relay 2 ─┬─▶ 4      entries go to the right,
//!                    │            └─▶ 6      acknowledgements return the same way
//!          leader 1 ─┤
//!                    └─▶ relay 3 ─┬─▶ 5      heartbeats, votes and snapshots
//!                                 └─▶ 7      always go directly
//! ```
//!
//! This layer lies between the Raft core and the network, and the core does not know of it. The
//! core still tracks each follower and creates an append for each. The leader's layer replaces the
//! entries of an append by their indexes, and adds only those entries that the relay does not have
//! yet. The relay keeps the recent entries, and rebuilds each append from them. Followers can
//! therefore be at different indexes, and an entry still crosses the leader's link once per group.
//!
//! # Why it is safe
//!
//! A follower receives exactly the append that the leader's core created, or nothing. Within a
//! term, an index identifies an entry, because a leader never changes its log (§5.3). The relay
//! keeps the entries of one term only, and drops an append if it lacks one of them. The leader
//! receives exactly the answer that the follower's core created once its disk had the entries, or
//! nothing. To Raft, a relay is thus a network that may lose, delay and reorder messages.
//!
//! Progress does not depend on a relay either. Heartbeats go directly, so the core notices a
//! follower that is alive and does not acknowledge. `router` says how the leader then goes around
//! the relay.
//!
//! # Reading order
//!
//! 1. `packet`: the messages of this layer
//! 2. `router`: the leader's side
//! 3. `forwarder`: the relay's side, with `window` for the recent entries
//! 4. `reads`: linearizable reads on learners, which take load off the leader too
//! 5. this file, which connects them to a driver
//!
//! Like the core, the layer has no I/O and no clock, so the simulator runs it too. Deliberately
//! absent: relays of relays, and groups that follow the topology of the network.

mod forwarder;
mod packet;
mod reads;
mod router;
#[cfg(test)]
mod tests;
mod window;

pub(crate) use packet::Packet;

use crate::bug::{Bugs, LayerBug};
use crate::raft::{Body, Effect, Event, Index, Message, NodeId, Role};
use forwarder::Forwarder;
use reads::{LearnerReads, RemoteReads};
use router::Router;

/// A time on the node's monotonic clock, or a duration, in microseconds.
pub(crate) type Micros = u64;

/// The settings of the layer on one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) id: NodeId,
    /// The number of groups while this node leads; 0 to send all entries directly.
    pub(crate) relays: usize,
    /// The shortest election timeout.
    pub(crate) election: Micros,
    /// The first ID for requests of a read index. No earlier run of this node may have used this ID
    /// or the following ones, because a late answer would then be taken for a current one.
    pub(crate) first_request: u64,
    pub(crate) bugs: Bugs,
}

/// What the driver must do for the layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    /// Sends a packet to a node. The packet may be lost.
    Send(NodeId, Packet),
    /// Carries out [`Effect::ReadReady`] or [`Effect::ReadFailed`] for a read on a learner.
    Read(Effect),
    /// Logs that this leader has chosen a relay for a group.
    Chosen { relay: NodeId, group: Vec<NodeId> },
    /// Counts that the bug `relay-acks-for-others` has forged an acknowledgement.
    Forged,
}

/// The relay layer of one node. Any node can be the leader, a relay or another member of a group.
///
/// The driver shows the layer each direct message before the core gets it ([`Relays::observe`]),
/// and passes each effect of the core through it ([`Relays::intercept`]). After a batch of events,
/// it calls [`Relays::flush`].
#[derive(Debug)]
pub(crate) struct Relays {
    id: NodeId,
    now: Micros,
    router: Router,
    forwarder: Forwarder,
    /// Set if the last append came through a relay.
    return_path: Option<ReturnPath>,
    /// The last index of the last append that came directly.
    direct_last: Index,
    learner_reads: LearnerReads,
    remote_reads: RemoteReads,
    outputs: Vec<Output>,
}

/// The way by which an append has come, and by which its answer returns.
#[derive(Clone, Copy, Debug)]
struct ReturnPath {
    leader: NodeId,
    relay: NodeId,
    /// The last index of the append.
    last: Index,
}

impl Relays {
    pub(crate) fn new(settings: Settings) -> Relays {
        let Settings { id, relays, election, first_request, bugs } = settings;
        let acks_for_others = bugs.has_layer(LayerBug::RelayAcksForOthers);
        // The bug needs a relay to have any effect.
        let relays = relays.max(usize::from(acks_for_others));
        Relays {
            id,
            now: 0,
            router: Router::new(id, relays, election),
            forwarder: Forwarder::new(id, acks_for_others),
            return_path: None,
            direct_last: 0,
            learner_reads: LearnerReads::new(first_request, election),
            remote_reads: RemoteReads::default(),
            outputs: Vec::new(),
        }
    }

    /// Sets the time for the following calls.
    pub(crate) fn set_clock(&mut self, now: Micros) {
        self.now = now;
    }

    /// Records a message that has arrived directly. The core must get the message next.
    pub(crate) fn observe(&mut self, message: &Message) {
        if let Some(last) = last_appended(message) {
            self.return_path = None;
            self.direct_last = last;
        }
        self.router.observe(message, true, self.now);
    }

    /// Takes over an effect of the core, or returns it if the driver must carry it out.
    pub(crate) fn intercept(&mut self, effect: Effect) -> Option<Effect> {
        match effect {
            Effect::Send(message) => return self.route(message).map(Effect::Send),
            Effect::Membership(ref configuration) => self.router.set_members(configuration),
            Effect::Role { role, term, .. } => {
                self.forwarder.forget_before(term);
                if role != Role::Leader {
                    // Term 0 tells the router that this node does not lead.
                    self.router.start_term(0);
                }
            }
            // These reads stand for a learner's request for a read index.
            Effect::ReadReady { tag, index } if RemoteReads::owns(tag) => {
                self.outputs.extend(self.remote_reads.answer(tag, Some(index)));
                return None;
            }
            Effect::ReadFailed { tag, .. } if RemoteReads::owns(tag) => {
                self.outputs.extend(self.remote_reads.answer(tag, None));
                return None;
            }
            _ => {}
        }
        Some(effect)
    }

    /// Sends a message through a relay, or returns it if it goes directly.
    fn route(&mut self, message: Message) -> Option<Message> {
        if matches!(message.body, Body::Append { .. }) {
            return self.router.route(message, self.now, &mut self.outputs);
        }
        // The answer to a relayed append returns through the relay that brought the append.
        let path = self.return_path.filter(|path| path.leader == message.to);
        let path = path.filter(|path| match message.body {
            // A direct append or a snapshot is acknowledged directly, because its relay may have failed.
            Body::AppendAccepted { matched } => self.direct_last < matched && matched <= path.last,
            _ => answers_append(&message),
        });
        let Some(ReturnPath { relay, .. }) = path else { return Some(message) };
        self.outputs.push(Output::Send(relay, Packet::Answers(vec![message])));
        None
    }

    /// Handles a packet from the node `from`, and returns the events for the core.
    pub(crate) fn receive(&mut self, from: NodeId, packet: Packet) -> Vec<Event> {
        let mut messages = Vec::new();
        match packet {
            Packet::Bundle(bundle) => {
                messages = self.forwarder.unpack(from, bundle, &mut self.outputs);
                // A relay answers its own appends directly.
                if !messages.is_empty() {
                    self.return_path = None;
                }
            }
            Packet::Append(message) => {
                if let Some(last) = last_appended(&message)
                    && message.to == self.id
                {
                    // The answer goes back through the relay that brought the append.
                    self.return_path = Some(ReturnPath { leader: message.from, relay: from, last });
                    messages.push(message);
                }
            }
            Packet::Answers(answers) => {
                for answer in answers.into_iter().filter(answers_append) {
                    let is_direct = answer.from == from;
                    if answer.to == self.id {
                        self.router.observe(&answer, is_direct, self.now);
                        messages.push(answer);
                    } else if is_direct {
                        // This node is the relay, and returns the answer to the leader.
                        self.forwarder.collect(answer);
                    }
                }
            }
            Packet::ReadIndexRequest { request } => {
                return vec![Event::Read(vec![self.remote_reads.add(from, request)])];
            }
            Packet::ReadIndexAnswer { request, index } => {
                self.learner_reads.answered(request, index, &mut self.outputs);
            }
        }

        messages.into_iter().map(Event::Receive).collect()
    }

    /// Starts linearizable reads on a learner that follows `leader`. Each tag is returned in an
    /// [`Output::Read`] within `patience` or an election timeout, whichever is shorter.
    pub(crate) fn read(&mut self, tags: Vec<u64>, leader: NodeId, patience: Micros) {
        self.learner_reads.start(tags, leader, self.now, patience, &mut self.outputs);
    }

    /// Returns the time by which [`Relays::flush`] must be called, even if nothing happens.
    pub(crate) fn next_deadline(&self) -> Option<Micros> {
        self.learner_reads.next_deadline()
    }

    /// Returns everything that has accumulated. `applied` is the last index that the state machine
    /// has applied.
    pub(crate) fn flush(&mut self, applied: Index) -> Vec<Output> {
        self.router.flush(self.now, &mut self.outputs);
        self.forwarder.flush(&mut self.outputs);
        self.learner_reads.flush(applied, self.now, &mut self.outputs);
        std::mem::take(&mut self.outputs)
    }
}

/// Returns the last index of an append, or `None` for another message.
fn last_appended(message: &Message) -> Option<Index> {
    let Body::Append { base, entries, .. } = &message.body else { return None };
    Some(base.index.saturating_add(entries.len() as Index))
}

fn answers_append(message: &Message) -> bool {
    matches!(message.body, Body::AppendAccepted { .. } | Body::AppendRejected { .. })
}
