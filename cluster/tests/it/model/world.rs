//! The states of the model: the nodes with their disks, the messages in flight, and history
//! variables.
//!
//! Five reductions keep the state space small. None of them excludes a relevant interleaving:
//!
//! * *Normal form.* Nodes with the same possible behaviour are identical
//!   ([`Raft::normal_form`](cluster::raft::Raft::normal_form)).
//! * *Obsolete messages.* An answer that can no longer change its receiver is removed immediately.
//!   Delivering it would be possible at any time and would have no effect.
//! * *Fast disks.* While a node can still crash, its writes become durable at an arbitrary later
//!   time. If it can no longer crash, they become durable at once, because a vote or
//!   acknowledgement that waits for the disk then looks the same as a slow message.
//! * *One node crashes.* It does not matter which one, because the numbers of the nodes only affect
//!   the order in which a step lists its messages, and the network is a set
//!   (`it_does_not_matter_who_crashes`).
//! * *No effect.* A step that changes nothing is ignored.
//!
//! A step that would exceed the limit on messages in flight is not taken. With `loss`, any message
//! can be lost at any time, which makes room for new messages. Without `loss`, a message that is
//! never delivered represents a lost one.

use super::clients::Clients;
use super::steps::{Input, SharedMachine};
use crate::machine::Machine;
use cluster::bug::{Bug, Bugs};
use cluster::raft::{
    Body, Config, Configuration, Effect, Event, Message, NodeId, Proposal, Role, Term, Timer,
};
use stateright::Model;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The bounds of the model.
#[derive(Clone, Debug)]
pub(crate) struct ClusterModel {
    pub(crate) nodes: u64,
    pub(crate) terms: Term,
    /// The maximum number of messages in flight.
    pub(crate) messages: usize,
    /// The maximum number of commands proposed in the whole run.
    pub(crate) commands: u64,
    /// The maximum number of reads in the whole run.
    pub(crate) reads: u64,
    /// The maximum number of crashes in the whole run.
    pub(crate) crashes: u8,
    /// The node that crashes.
    pub(crate) crasher: NodeId,
    /// Whether messages can be lost. A lost message makes room for a new one.
    pub(crate) loss: bool,
    pub(crate) bugs: Bugs,
    /// How many steps have truncated a log. The count is kept outside the model state, because a
    /// state does not record whether its logs were truncated earlier.
    pub(crate) truncations: Arc<AtomicU64>,
}

impl Default for ClusterModel {
    fn default() -> ClusterModel {
        ClusterModel {
            nodes: 3,
            terms: 2,
            messages: 3,
            commands: 1,
            reads: 0,
            crashes: 0,
            crasher: 1,
            loss: false,
            bugs: Bugs::NONE,
            truncations: Arc::default(),
        }
    }
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct World {
    pub(crate) machines: Vec<SharedMachine>,
    pub(crate) network: BTreeSet<Message>,
    pub(crate) commands: u64,
    pub(crate) reads: u64,
    pub(crate) crashes: u8,
    pub(crate) leaders: BTreeMap<Term, NodeId>,
    /// For each index, the term of the committed entry and the term in which it was first seen to
    /// be committed.
    pub(crate) committed: Vec<(Term, Term)>,
    /// The operations of the clients, if the model has any.
    pub(crate) clients: Clients,
    /// The violated guarantee from `properties`, if any.
    pub(crate) broken: Option<&'static str>,
}

/// A step of the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ModelAction {
    Campaign(NodeId),
    Propose(NodeId),
    Read(NodeId),
    Deliver(Message),
    Lose(Message),
    Sync(NodeId),
    Crash(NodeId),
}

impl World {
    pub(crate) fn at(&self, id: NodeId) -> &'static Machine {
        self.machines[id as usize - 1].get()
    }

    pub(crate) fn violated_if(&mut self, broken: bool, promise: &'static str) {
        if broken && self.broken.is_none() {
            self.broken = Some(promise);
        }
    }

    fn event(&mut self, id: NodeId, event: Event) {
        self.step(id, Input::Event(event));
    }

    /// Passes an input to a node, checks its effects, and sends its messages.
    fn step(&mut self, id: NodeId, input: Input) {
        let effects = self.machines[id as usize - 1].step(input);
        for effect in effects.iter() {
            match effect {
                Effect::Send(message) => self.send(message.clone()),
                Effect::Role { role: Role::Leader, term, .. } => self.leads(id, *term),
                Effect::Apply(entries) => {
                    for entry in entries {
                        self.applies(id, entry.index, entry.term);
                        self.clients.applied(id, entry);
                    }
                }
                Effect::Appended { term, index, .. } => self.clients.appended(id, *term, *index),
                Effect::AckEarly { .. } => self.clients.written(),
                Effect::ReadReady { tag, .. } => {
                    let found = self.clients.value_of(&self.at(id).applied);
                    self.clients.read(*tag, found);
                }
                _ => {}
            }
        }
    }

    fn send(&mut self, message: Message) {
        let kept = self.is_durable(&message);
        self.violated_if(!kept, "persisted before promised");
        let pre_vote = matches!(message.body, Body::PreVote { .. } | Body::PreVoteAnswer { .. });
        if !pre_vote {
            self.network.insert(message);
        }
    }

    /// Checks whether a vote or acknowledgement is already durable on the sender's disk.
    fn is_durable(&self, message: &Message) -> bool {
        let machine = self.at(message.from);
        let disk = &machine.disk;
        let newer = disk.hard_state.term > message.term;
        let voted = |whom| {
            newer || disk.hard_state.term == message.term && disk.hard_state.vote == Some(whom)
        };
        match &message.body {
            Body::Vote { .. } => voted(message.from),
            Body::VoteAnswer { granted: true } => voted(message.to),
            Body::AppendAccepted { matched } => {
                let place = *matched as usize;
                let durable = disk.log.get(place.wrapping_sub(1)).map(|entry| entry.term);
                place == 0 || durable == machine.core().term_at(*matched)
            }
            _ => true,
        }
    }

    fn leads(&mut self, id: NodeId, term: Term) {
        let other = *self.leaders.entry(term).or_insert(id);
        self.violated_if(other != id, "election safety");
        let core = self.at(id).core();
        let lacks = (1..)
            .zip(&self.committed)
            .any(|(index, (entry, seen))| *seen < term && core.term_at(index) != Some(*entry));
        self.violated_if(lacks, "leader completeness");
    }

    fn applies(&mut self, id: NodeId, index: u64, term: Term) {
        let place = index as usize - 1;
        if let Some((known, _)) = self.committed.get(place) {
            let differs = *known != term;
            return self.violated_if(differs, "state machine safety");
        }
        let seen = self.at(id).core().term();
        self.committed.push((term, seen));
        let holds = |machine: &&SharedMachine| {
            machine.get().disk.log.get(place).is_some_and(|entry| entry.term == term)
        };
        let holders = self.machines.iter().filter(holds).count();
        self.violated_if(2 * holders <= self.machines.len(), "durable quorum");
    }

    /// Makes all writes of a node durable.
    fn sync(&mut self, model: &ClusterModel, id: NodeId) {
        while !self.at(id).pending.is_empty() {
            let mut newest = 0;
            while let Some(batch) = self.at(id).pending.front() {
                if batch.truncate_from.is_some() {
                    model.truncations.fetch_add(1, Ordering::Relaxed);
                }
                let before = self.at(id).disk.hard_state;
                newest = batch.ticket;
                self.step(id, Input::SyncOne);
                let after = self.at(id).disk.hard_state;
                let again = after.term == before.term
                    && before.vote.is_some_and(|vote| after.vote != Some(vote));
                self.violated_if(again || after.term < before.term, "one vote a term");
            }
            self.compare_logs();
            self.event(id, Event::Durable { ticket: newest });
            if self.syncs_later(model, id) {
                break;
            }
        }
    }

    /// Checks whether a node's syncs are deferred, which is the case while it may still crash.
    fn syncs_later(&self, model: &ClusterModel, id: NodeId) -> bool {
        self.crashes > 0 && id == model.crasher
    }

    fn compare_logs(&mut self) {
        let mut differ = false;
        for (place, left) in self.machines.iter().enumerate() {
            for right in &self.machines[place + 1..] {
                let pairs = || left.get().disk.log.iter().zip(&right.get().disk.log);
                let agreed = pairs().rposition(|(l, r)| l.term == r.term).map_or(0, |at| at + 1);
                differ |= pairs().take(agreed).any(|(l, r)| l != r);
            }
        }
        self.violated_if(differ, "log matching");
    }

    /// Starts an election as if a majority had granted the pre-vote.
    fn campaign(&mut self, id: NodeId) {
        self.event(id, Event::Timeout(Timer::Election));
        let term = self.at(id).core().term();
        let body = Body::PreVoteAnswer { term: term + 1, granted: true };
        let from = id % self.machines.len() as u64 + 1;
        self.event(id, Event::Receive(Message { from, to: id, term, body }));
    }

    /// Completes a step of a node: syncs fast disks, applies the normal form, and removes obsolete
    /// messages.
    fn finish(&mut self, model: &ClusterModel, id: NodeId) {
        if !self.syncs_later(model, id) {
            self.sync(model, id);
        }
        self.step(id, Input::Normalize);
        if !model.bugs.has(Bug::StaleVote) && !model.bugs.has(Bug::StaleAeReply) {
            let mut network = std::mem::take(&mut self.network);
            network.retain(|message| !self.is_obsolete(message));
            self.network = network;
        }
    }

    /// Checks whether a response can no longer have an effect: the receiver has persisted a later
    /// term, or is no longer the candidate or leader that sent the request. A node takes on each of
    /// these roles at most once in a term.
    fn is_obsolete(&self, message: &Message) -> bool {
        let receiver = self.at(message.to);
        let core = receiver.core();
        let durable = receiver.disk.hard_state.term;
        let waits = match message.body {
            Body::VoteAnswer { .. } => core.role() == Role::Candidate,
            Body::AppendAccepted { .. }
            | Body::AppendRejected { .. }
            | Body::HeartbeatAnswer { .. } => core.role() == Role::Leader,
            _ => return false,
        };
        message.term < durable || message.term == durable && core.term() == durable && !waits
    }
}

impl Model for ClusterModel {
    type State = World;
    type Action = ModelAction;

    fn init_states(&self) -> Vec<World> {
        let machine = |id| {
            let mut config = Config::new(id, Configuration::of(1..=self.nodes));
            config.bugs = self.bugs;
            let mut machine = Machine::new(config);
            machine.start();
            SharedMachine::new(machine)
        };
        vec![World {
            machines: (1..=self.nodes).map(machine).collect(),
            network: BTreeSet::new(),
            commands: self.commands,
            reads: self.reads,
            crashes: self.crashes,
            leaders: BTreeMap::new(),
            committed: Vec::new(),
            clients: Clients::default(),
            broken: None,
        }]
    }

    fn actions(&self, state: &World, actions: &mut Vec<ModelAction>) {
        for id in 1..=self.nodes {
            let machine = state.at(id);
            let core = machine.core();
            let leads = core.role() == Role::Leader;
            if !leads && core.term() < self.terms {
                actions.push(ModelAction::Campaign(id));
            }
            if leads && state.commands > 0 {
                actions.push(ModelAction::Propose(id));
            }
            if leads && state.reads > 0 {
                actions.push(ModelAction::Read(id));
            }
            if !machine.pending.is_empty() {
                actions.push(ModelAction::Sync(id));
            }
            if state.crashes > 0 && id == self.crasher {
                actions.push(ModelAction::Crash(id));
            }
        }

        if self.loss {
            actions.extend(state.network.iter().cloned().map(ModelAction::Lose));
        }
        actions.extend(state.network.iter().cloned().map(ModelAction::Deliver));
    }

    fn next_state(&self, last: &World, step: ModelAction) -> Option<World> {
        // Do not explore beyond a violation.
        if last.broken.is_some() {
            return None;
        }

        let mut state = last.clone();
        match step {
            ModelAction::Campaign(id) => {
                state.campaign(id);
                state.finish(self, id);
            }
            ModelAction::Propose(id) => {
                state.commands -= 1;
                state.clients.write_begins();
                let proposal = Proposal { tag: 1, command: b"x"[..].into() };
                state.event(id, Event::Propose(vec![proposal]));
                state.finish(self, id);
            }
            ModelAction::Read(id) => {
                state.reads -= 1;
                let tag = 2 + state.reads;
                state.clients.read_begins(tag);
                state.event(id, Event::Read(vec![tag]));
                state.finish(self, id);
            }
            ModelAction::Deliver(message) => {
                state.network.remove(&message);
                let id = message.to;
                state.event(id, Event::Receive(message));
                state.finish(self, id);
            }
            ModelAction::Lose(message) => {
                state.network.remove(&message);
            }
            ModelAction::Sync(id) => {
                state.sync(self, id);
                state.finish(self, id);
            }
            ModelAction::Crash(id) => {
                state.crashes -= 1;
                state.step(id, Input::Crash);
                state.finish(self, id);
            }
        }

        (state.network.len() <= self.messages && state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<stateright::Property<ClusterModel>> {
        super::properties::of(self)
    }
}
