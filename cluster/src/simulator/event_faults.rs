//! Faults that are triggered by an event in the cluster instead of a time.
//!
//! Some bugs only show after a rare sequence of events. For example, a voter crashes between the
//! requests of two candidates in one term, or a leader is elected again while an answer from its
//! first term is still in flight. Random faults alone do not produce these sequences. An event
//! fault completes the sequence whenever its first part occurs. It only uses faults that occur in
//! real systems: crashes, losses and delays.

use super::event_queue::SimulationEvent;
use super::world::World;
use super::{Direction, MS, SECOND, Time, place};
use crate::raft::{Body, Message, NodeId, Timer};

/// How long a fault keeps delaying answers after it is armed. Answers sent later are delivered
/// normally.
const DELAY_MAX: Time = 5 * SECOND;
/// How long after a leader's last message every node's contact timer has expired, even on the
/// slowest clock. The nodes then vote for other candidates.
const CAMPAIGN_AFTER: Time = 330 * MS;

/// The armed event faults. Each fault is removed when it takes effect.
#[derive(Clone, Debug, Default)]
pub(super) struct EventFaults {
    /// If set, the next node that becomes leader crashes and is down for this long.
    pub(super) winner: Option<Time>,
    /// If set, the next leader crashes at its first commit and is down for this long.
    pub(super) committer: Option<Time>,
    /// If set, the nodes that vote for the next leader crash and are down for this long.
    pub(super) electors: Option<Time>,
    /// If set, the next node that sends a vote crashes and is down for this long. The flag says
    /// whether a candidate's vote for itself counts too.
    pub(super) voter: Option<(Time, bool)>,
    /// The leader and the follower that were last cut off together.
    pub(super) fork: Option<(NodeId, NodeId)>,
    delayed: Option<DelayedMessages>,
}

/// Messages to one node that are delivered late.
#[derive(Clone, Debug)]
struct DelayedMessages {
    to: NodeId,
    /// The follower whose acknowledgements are delayed; `None` to delay the votes of all nodes.
    from: Option<NodeId>,
    until: Time,
    messages: Vec<Message>,
}

impl World {
    /// Crashes the leader and lets the election timers of all other nodes fire at the same time.
    /// The leader stays down for `down`. The votes for the node `waits` are delayed.
    pub(super) fn duel(&mut self, leader: NodeId, down: Time, waits: Option<NodeId>) {
        self.crash(leader, down);
        if let Some(to) = waits {
            self.delay_messages(to, None);
        }
        for id in 1..=self.nodes.len() as NodeId {
            let soon = self.now + CAMPAIGN_AFTER + self.event_fault_random.below(4 * MS);
            let node = &mut self.nodes[place(id)];
            if node.is_awake() && node.term_led().is_none() {
                self.set_deadline(id, Timer::Election, soon);
            }
        }
    }

    /// Cuts the leader and one follower off from the other nodes for `time`.
    ///
    /// `after` chooses the follower: 0 is the node after the leader, and node 1 comes after the
    /// last node. With `hold`, the follower's messages to the leader are held back.
    pub(super) fn fork(&mut self, leader: NodeId, after: u64, time: Time, hold: bool) {
        let count = self.nodes.len() as u64;
        let places_after_leader = 1 + after % (count - 1).max(1);
        let follower = 1 + (leader - 1 + places_after_leader) % count;
        self.event_faults.fork = Some((leader, follower));
        if hold {
            self.delay_messages(leader, Some(follower));
        }
        self.cut(Direction::Both, time, |id| id == leader || id == follower);
    }

    fn delay_messages(&mut self, to: NodeId, from: Option<NodeId>) {
        self.deliver_delayed();
        let until = self.now + DELAY_MAX;
        self.event_faults.delayed = Some(DelayedMessages { to, from, until, messages: Vec::new() });
    }

    /// Holds the message back if a fault delays it. Otherwise returns the message.
    pub(super) fn delay_if_selected(&mut self, message: Message) -> Option<Message> {
        let Some(delayed) = &mut self.event_faults.delayed else { return Some(message) };
        // A fault that names a sender delays its acknowledgements. Any other delays granted votes.
        let is_selected = match (&message.body, delayed.from) {
            (Body::AppendAccepted { .. }, Some(from)) => message.from == from,
            (Body::VoteAnswer { granted: true }, None) => true,
            _ => false,
        };
        if delayed.until > self.now && is_selected && message.to == delayed.to {
            delayed.messages.push(message);
            return None;
        }
        Some(message)
    }

    /// Delivers the delayed messages. Called when the receiver campaigns or leads again, before a
    /// new delay starts, and when all event faults are cleared.
    fn deliver_delayed(&mut self) {
        let Some(delayed) = self.event_faults.delayed.take() else { return };
        for message in delayed.messages {
            let delay = self.event_fault_random.between(MS / 10, MS);
            self.queue.add(self.now + delay, SimulationEvent::Deliver(message));
        }
    }

    /// Handles a node that starts to campaign or to lead in `term`, which may release delayed
    /// messages.
    pub(super) fn campaigns_or_leads(&mut self, id: NodeId, term: u64, leads: bool) {
        let Some(delayed) = &self.event_faults.delayed else { return };
        let is_later_term = delayed.messages.iter().any(|message| message.term < term);
        // Delayed acknowledgements wait until the node leads, and delayed votes until it campaigns.
        let is_awaited_role = leads == delayed.from.is_some();
        if delayed.to != id || !is_awaited_role || !is_later_term {
            return;
        }
        if let Some(follower) = delayed.from {
            self.cut(Direction::Both, 200 * MS, |node| node == follower);
        }
        self.deliver_delayed();
    }

    /// Handles a new leader. Returns its downtime if an event fault crashes it.
    pub(super) fn crash_after_election(&mut self, id: NodeId, term: u64) -> Option<Time> {
        if let Some(down) = self.event_faults.electors.take() {
            for voter in 1..=self.nodes.len() as NodeId {
                let voted = self.nodes[place(voter)].disk.hard_state;
                if voter != id && voted.term == term && voted.vote == Some(id) {
                    let later = self.event_fault_random.below(20 * MS);
                    self.crash(voter, down + later);
                }
            }
        }
        self.event_faults.winner.take()
    }

    /// Handles a leader's first commit in its term. Returns its downtime if an event fault crashes
    /// it.
    pub(super) fn crash_after_first_commit(&mut self, id: NodeId) -> Option<Time> {
        let node = &mut self.nodes[place(id)];
        let first = std::mem::take(&mut node.is_new_leader);
        if first { self.event_faults.committer.take() } else { None }
    }

    /// Handles a message before it is sent. Returns the sender's downtime if an event fault crashes
    /// it.
    pub(super) fn crash_after_vote(&mut self, body: &Body) -> Option<Time> {
        let (_, candidates) = self.event_faults.voter?;
        let votes = match body {
            Body::VoteAnswer { granted } => *granted,
            Body::Vote { .. } => candidates,
            _ => false,
        };
        if votes { self.event_faults.voter.take().map(|(down, _)| down) } else { None }
    }

    /// Removes all event faults.
    pub(super) fn clear_event_faults(&mut self) {
        self.deliver_delayed();
        self.event_faults = EventFaults::default();
    }
}
