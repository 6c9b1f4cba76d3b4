//! The event loop: takes the next event, passes it to the node or client that it concerns, and
//! carries out the effects.

use super::actions::{self, Timed};
use super::clients::Clients;
use super::disk::SnapshotFile;
use super::event_faults::EventFaults;
use super::event_queue::{EventQueue, SimulationEvent};
use super::locks::Locks;
use super::network::Network;
use super::node::{Node, timer_duration};
use super::oracle::Oracle;
use super::random::{Purpose, Random};
use super::random_settings::RandomSettings;
use super::requests::{Call, Reply, Request, RequestKind};
use super::{Layers, MS, NODES_MAX, Outcome, Plan, SECOND, SHORTEST, Time, place, server, words};
use crate::bug::{Bug, Mark};
use crate::raft::{
    Effect, Entry, Event, Message, NodeId, Position, Proposal, Raft, Rejection, Role, Timer,
};
use std::collections::VecDeque;

/// The state of a running episode.
pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) layers: Layers,
    pub(super) settings: RandomSettings,
    pub(super) now: Time,
    pub(super) queue: EventQueue,
    pub(super) nodes: Vec<Node>,
    pub(super) network: Network,
    pub(super) clients: Clients,
    pub(super) locks: Locks,
    pub(super) oracle: Oracle,
    pub(super) actions: Vec<Timed>,
    pub(super) event_faults: EventFaults,
    pub(super) broken: Vec<String>,
    pub(super) disks: Random,
    pub(super) snapshots: Random,
    pub(super) event_fault_random: Random,
    /// The content of a received snapshot, while the core processes it.
    pub(super) arrived_snapshot: Option<SnapshotFile>,
    timers: Random,
    next_tag: u64,
    digest: u64,
    pub(super) reached: u64,
    pub(super) triggered: u64,
    effects: Vec<Effect>,
    trace: VecDeque<String>,
}

impl World {
    pub(super) fn new(plan: &Plan, layers: Layers) -> World {
        assert!((1..=NODES_MAX).contains(&plan.nodes), "{} nodes", plan.nodes);
        assert!(plan.length >= SHORTEST, "an episode of {} µs", plan.length);

        let settings = RandomSettings::draw(plan);
        let all = plan.nodes + settings.spares;
        let random = |purpose| Random::new(plan.seed, plan.episode, purpose);
        // Faults occur in the safety phase, which is the first three quarters of the episode.
        let drawn = || actions::draw(plan, &settings, plan.length * 3 / 4);
        World {
            now: 0,
            queue: EventQueue::default(),
            nodes: (1..=all).map(|id| Node::new(id, plan, &settings)).collect(),
            network: Network::new(plan, &settings),
            clients: Clients::new(plan, all),
            locks: Locks::new(plan),
            oracle: Oracle::new(1..=plan.nodes),
            actions: plan.actions.clone().unwrap_or_else(drawn),
            event_faults: EventFaults::default(),
            broken: Vec::new(),
            disks: random(Purpose::Disks),
            snapshots: random(Purpose::Snapshots),
            event_fault_random: random(Purpose::EventFaults),
            arrived_snapshot: None,
            timers: random(Purpose::Timers),
            next_tag: 0,
            digest: 0,
            reached: 0,
            triggered: 0,
            effects: Vec::new(),
            trace: VecDeque::new(),
            plan: plan.clone(),
            layers,
            settings,
        }
    }

    /// Runs the episode: the safety phase with its faults for three quarters of the time, and then
    /// the liveness phase, unless a violation was found.
    pub(super) fn run(&mut self) {
        for id in 1..=self.nodes.len() as NodeId {
            self.start(id);
        }
        for (number, (time, _)) in self.actions.iter().enumerate() {
            self.queue.add(*time, SimulationEvent::Action(number));
        }
        self.clients.start(&mut self.queue);
        if self.plan.has_locks() {
            self.queue.add(MS, SimulationEvent::UseLocks);
        }
        self.run_until(self.plan.length * 3 / 4);
        if self.oracle.violation.is_none() {
            self.end_safety_phase();
            self.liveness_phase();
        }
    }

    pub(super) fn into_outcome(self) -> Outcome {
        Outcome {
            violation: self.oracle.violation,
            facts: self.oracle.facts,
            reached: self.reached,
            triggered: self.triggered,
            digest: self.digest,
            simulated: self.now,
            history: self.clients.history,
            actions: self.actions,
            broken: self.broken,
            trace: self.trace.into(),
        }
    }

    /// Processes events until `end` or the first violation.
    pub(super) fn run_until(&mut self, end: Time) {
        const FNV_PRIME: u64 = 0x0100_0000_01b3;
        while self.oracle.violation.is_none() {
            let Some((time, sequence, event)) = self.queue.next(end) else {
                self.now = end;
                self.oracle.now = end;
                return;
            };
            self.now = time;
            self.oracle.now = time;
            // The digest is a fingerprint of the times and the order of all events.
            self.digest = (self.digest ^ time ^ (sequence << 40)).wrapping_mul(FNV_PRIME);
            self.handle(event);
        }
    }

    pub(super) fn handle(&mut self, event: SimulationEvent) {
        let Some(event) = self.hold_if_paused(event) else { return };
        match event {
            SimulationEvent::Deliver(message) => {
                self.record_step(|| format!("{message}"));
                if let Some(relays) = self.relays(message.to) {
                    relays.observe(&message);
                }
                self.event(message.to, Event::Receive(message));
            }
            SimulationEvent::DeliverPacket { from, to, packet } => {
                self.receive_packet(from, to, *packet);
            }
            SimulationEvent::TimerDue { node, timer } => self.timer_due(node, timer),
            SimulationEvent::Synced { node, incarnation } => self.synced(node, incarnation),
            SimulationEvent::Start(node) => self.start(node),
            SimulationEvent::Resume { node, pause } => self.resume(node, pause),
            SimulationEvent::SnapshotWritten { node, incarnation, file } => {
                self.snapshot_written(node, incarnation, *file)
            }
            SimulationEvent::SnapshotArrived(transfer) => self.snapshot_arrived(*transfer),
            SimulationEvent::SnapshotTransferEnded { node, incarnation, to, index, arrived } => {
                self.transfer_ended(node, incarnation, to, index, arrived);
            }
            SimulationEvent::Action(number) => {
                let (_time, action) = self.actions[number];
                self.act(action);
            }
            SimulationEvent::Request { node, request } => self.receive_request(node, request),
            SimulationEvent::Reply { client, attempt, reply } => {
                self.clients.answered(self.now, client, attempt, reply, &mut self.queue);
            }
            SimulationEvent::AttemptTimeout { client, attempt } => {
                self.clients.attempt_timed_out(self.now, client, attempt, &mut self.queue);
            }
            SimulationEvent::ClientStep { client, attempt } => {
                self.clients.start_or_retry(self.now, client, attempt, &mut self.queue);
            }
            SimulationEvent::UseLocks => self.use_locks(),
        }
    }

    /// Holds an event for a paused node until the node resumes. Returns the event if the node is
    /// not paused.
    fn hold_if_paused(&mut self, event: SimulationEvent) -> Option<SimulationEvent> {
        // Timer events are not held, because `timer_due` checks for a pause itself.
        let node = match &event {
            SimulationEvent::Deliver(message) => message.to,
            SimulationEvent::DeliverPacket { to: node, .. }
            | SimulationEvent::Request { node, .. }
            | SimulationEvent::Synced { node, .. }
            | SimulationEvent::SnapshotWritten { node, .. }
            | SimulationEvent::SnapshotTransferEnded { node, .. } => *node,
            SimulationEvent::SnapshotArrived(transfer) => transfer.to,
            _ => return Some(event),
        };
        match &mut self.nodes[place(node)].held_events {
            Some(held) => {
                held.push(event);
                None
            }
            None => Some(event),
        }
    }

    /// Passes an event to a node and carries out the effects.
    pub(super) fn event(&mut self, id: NodeId, event: Event) {
        let clocks = self.nodes[place(id)].clocks(self.now, &self.settings);
        let Some(raft) = &mut self.nodes[place(id)].raft else { return };
        self.oracle.tell(|story| story.handles(&event));

        let mut effects = std::mem::take(&mut self.effects);
        raft.set_clock(clocks);
        raft.step(event, &mut effects);
        self.carry_out(id, &mut effects);
        self.effects = effects;
    }

    pub(super) fn start(&mut self, id: NodeId) {
        let node = &mut self.nodes[place(id)];
        if node.raft.is_some() || node.broken {
            return;
        }
        if self.now > 0 {
            self.oracle.tell(|story| story.restarted(id));
        }

        node.incarnation += 1;
        node.load();
        if let Some(file) = &node.disk.file {
            self.oracle.check_snapshot(id, file.snapshot.last, file.state_hash);
        }
        let mut raft = Raft::new(node.config.clone(), node.disk.recovered());
        let mut effects = std::mem::take(&mut self.effects);
        raft.start(&mut effects);
        node.raft = Some(raft);
        self.start_relays(id);
        self.record_step(|| format!("n{id} starts"));
        self.carry_out(id, &mut effects);
        self.effects = effects;
    }

    /// Carries out the effects of one step of a node. If an effect triggers an armed crash, the
    /// node crashes after all effects are carried out. Otherwise it takes a snapshot, if one is
    /// due.
    fn carry_out(&mut self, id: NodeId, effects: &mut Vec<Effect>) {
        let mut crash_downtime = None;
        for effect in effects.drain(..) {
            let Some(effect) = self.intercept(id, effect) else { continue };
            match effect {
                Effect::SetTimer(timer) => self.set_timer(id, timer),
                Effect::StopTimer(timer) => self.nodes[place(id)].timer(timer).deadline = None,
                Effect::Persist(batch) => {
                    let node = &mut self.nodes[place(id)];
                    self.oracle.check_batch(id, node, &batch);
                    node.disk.write(batch);
                    self.sync(id);
                }
                Effect::Send(message) => {
                    crash_downtime = crash_downtime.or(self.crash_after_vote(&message.body));
                    self.send(message);
                }
                Effect::Appended { tag, term, index } => {
                    self.nodes[place(id)].server.appended(tag, Position { term, index });
                }
                Effect::AckEarly { tag } => self.answer_early(id, tag),
                Effect::Rejected { tag, reason } => {
                    self.oracle.facts.rejected += 1;
                    self.answer_tag(id, tag, rejection_reply(reason));
                }
                Effect::Apply(entries) => {
                    entries.iter().for_each(|entry| self.apply(id, entry));
                    crash_downtime = crash_downtime.or(self.crash_after_first_commit(id));
                }
                Effect::ReadReady { tag, index } => self.read_ready(id, tag, index),
                Effect::LeaseReady { tag, index } => {
                    self.oracle.facts.lease_reads += 1;
                    self.oracle
                        .tell(|story| story.cause(format!("n{id} trusts its lease as the leader")));
                    self.read_ready(id, tag, index);
                }
                Effect::ReadFailed { tag, reason } => self.read_failed(id, tag, reason),
                Effect::Role { role, term, leader } => {
                    self.record_step(|| {
                        format!(
                            "n{id} is {role:?} in term {term}, led by {}",
                            words::nodes(&leader)
                        )
                    });
                    self.oracle
                        .tell(|story| story.changed_role(id, &self.nodes[place(id)], role, term));
                    if self.role_changed(id, role, term) {
                        crash_downtime = crash_downtime.or(self.crash_after_election(id, term));
                    }
                }
                Effect::SendSnapshot { to, snapshot } => self.send_snapshot(id, to, &snapshot),
                Effect::Restore(snapshot) => self.restore(id, &snapshot),
                // There are no connections to set up: all nodes can reach each other, whether or
                // not they are members.
                Effect::Membership(_) => {}
                Effect::Forgotten(_) => {}
                Effect::ChangeDone { .. } => self.oracle.facts.changes += 1,
                Effect::TransferEnded { moved, .. } => {
                    self.oracle.facts.transfers += u64::from(moved);
                }
                Effect::Mark(bug, mark) => self.mark(id, bug, mark),
            }
        }

        self.flush_relays(id);
        match crash_downtime {
            Some(down) => self.crash(id, down),
            None => self.snapshot_if_due(id),
        }
    }

    pub(super) fn mark(&mut self, id: NodeId, bug: Bug, mark: Mark) {
        match mark {
            Mark::Reached => self.reached += 1,
            Mark::Triggered => {
                self.record_step(|| format!("n{id} triggers {bug}"));
                self.oracle.tell(|story| story.triggered(id, &bug.to_string()));
                self.triggered += 1;
            }
        }
    }

    /// Records a new role of a node. Returns whether the node has just become leader.
    fn role_changed(&mut self, id: NodeId, role: Role, term: u64) -> bool {
        let node = &mut self.nodes[place(id)];
        let before = std::mem::replace(&mut node.role, role);
        if before == Role::Leader && role != Role::Leader {
            node.lease_timers.stop();
            let lost = node.server.lose_leadership();
            lost.into_iter().for_each(|request| self.reply(request, Reply::Unknown));
        }
        if matches!(role, Role::Candidate | Role::Leader) {
            self.campaigns_or_leads(id, term, role == Role::Leader);
        }
        if role != Role::Leader {
            return false;
        }
        self.nodes[place(id)].is_new_leader |= before != Role::Leader;
        self.oracle.check_leader(id, term, &self.nodes[place(id)]);
        before != Role::Leader
    }

    fn set_timer(&mut self, id: NodeId, timer: Timer) {
        let luck = if timer == Timer::Election { self.timers.next() } else { 0 };
        let deadline = self.now + timer_duration(timer, luck, &self.settings, id);
        self.set_deadline(id, timer, deadline);
    }

    pub(super) fn set_deadline(&mut self, id: NodeId, timer: Timer, deadline: Time) {
        let ticking = self.nodes[place(id)].timer(timer);
        ticking.deadline = Some(deadline);
        if ticking.scheduled.is_none_or(|scheduled| scheduled > deadline) {
            ticking.scheduled = Some(deadline);
            self.queue.add(deadline, SimulationEvent::TimerDue { node: id, timer });
        }
    }

    /// Handles a timer event. Fires the timer if its deadline has come, and schedules a new event
    /// if the deadline is later. Does nothing if the timer was stopped.
    fn timer_due(&mut self, id: NodeId, timer: Timer) {
        let now = self.now;
        let is_paused = self.nodes[place(id)].held_events.is_some();
        let state = self.nodes[place(id)].timer(timer);
        // Only the event that was scheduled last for this timer counts.
        if state.scheduled != Some(now) {
            return;
        }
        state.scheduled = None;
        match state.deadline {
            Some(deadline) if deadline > now => {
                state.scheduled = Some(deadline);
                self.queue.add(deadline, SimulationEvent::TimerDue { node: id, timer });
            }
            Some(_) if !is_paused => {
                state.deadline = None;
                self.event(id, Event::Timeout(timer));
            }
            _ => {}
        }
    }

    fn send(&mut self, message: Message) {
        let (arrival, copy) = self.network.send(self.now, message.from, message.to);
        if let Some(delay) = copy {
            self.queue.add(self.now + delay, SimulationEvent::Deliver(message.clone()));
        }
        let Some(message) = self.delay_if_selected(message) else { return };
        match arrival {
            Some(delay) => self.queue.add(self.now + delay, SimulationEvent::Deliver(message)),
            None => {
                self.oracle.facts.messages_lost += 1;
                self.record_step(|| format!("{message} is lost"));
            }
        }
    }

    /// Starts to sync the written batches, unless a sync is already running.
    fn sync(&mut self, id: NodeId) {
        let node = &mut self.nodes[place(id)];
        if node.disk.syncing.is_some() {
            return;
        }
        let Some(newest) = node.disk.newest_ticket() else { return };
        node.disk.syncing = Some(newest);
        let has_spike = !self.network.is_reliable && self.disks.chance(self.settings.slow_syncs);
        let usual = self.disks.between(MS / 5, self.settings.sync[place(id)]);
        let slowdown = if self.now < node.slowed_until { node.slowed_by } else { 0 };
        let spike = if has_spike { self.disks.between(20 * MS, 200 * MS) } else { 0 };
        let time = (self.now + usual + slowdown + spike).max(node.stalled_until);
        self.queue.add(time, SimulationEvent::Synced { node: id, incarnation: node.incarnation });
    }

    /// Ends the running sync, unless the disk is stalled, and starts the next one.
    fn synced(&mut self, id: NodeId, incarnation: u64) {
        let node = &mut self.nodes[place(id)];
        if node.incarnation != incarnation {
            return;
        }
        let Some(ticket) = node.disk.syncing else { return };
        if self.now < node.stalled_until {
            self.queue.add(node.stalled_until, SimulationEvent::Synced { node: id, incarnation });
            return;
        }
        node.disk.syncing = None;
        if let Some(down) = node.failing.take() {
            self.oracle.facts.failed_syncs += 1;
            self.record_fault(|| format!("a sync of n{id} fails"));
            return self.crash(id, down);
        }
        self.sync_up_to(id, ticket);
        self.event(id, Event::Durable { ticket });
        self.sync(id);
    }

    pub(super) fn sync_up_to(&mut self, id: NodeId, ticket: u64) {
        while let Some(truncated) = self.nodes[place(id)].disk.sync_one(ticket) {
            self.oracle.check_synced(id, &self.nodes, truncated);
        }
    }

    fn apply(&mut self, id: NodeId, entry: &Entry) {
        let node = &mut self.nodes[place(id)];
        let applied = node.store.apply_entry(entry);
        if !self.plan.bugs.is_empty() {
            for (_, mark) in node.store.take_marks() {
                match mark {
                    Mark::Reached => self.reached += 1,
                    Mark::Triggered => self.triggered += 1,
                }
            }
        }
        node.entries_since_snapshot += 1;
        let replies = node.server.applied(entry.index, entry.term, applied.as_ref());
        self.oracle.tell_applied(id, entry);
        self.observe_locks(id, entry, applied.as_ref().map(|applied| &applied.answer));
        self.nodes[place(id)].state_hash =
            self.oracle.check_applied(id, &self.nodes, entry, applied);
        replies.into_iter().for_each(|(request, reply)| self.reply(request, reply));
    }

    pub(super) fn read_ready(&mut self, id: NodeId, tag: u64, index: u64) {
        let node = &mut self.nodes[place(id)];
        self.oracle.check_read(id, tag, index, node.store.applied());
        if let Some((Request { kind: RequestKind::Call(Call::Read { key }), .. }, _)) =
            node.server.get(tag)
        {
            let reply = Reply::Value(server::read(&node.store, key));
            self.answer_tag(id, tag, reply);
        }
    }

    pub(super) fn read_failed(&mut self, id: NodeId, tag: u64, reason: Rejection) {
        self.oracle.read_rejected(tag);
        self.answer_tag(id, tag, rejection_reply(reason));
    }

    /// Implements the bug `ack-on-append`: answers a request with success before its entry is
    /// committed.
    fn answer_early(&mut self, id: NodeId, tag: u64) {
        let Some((request, Some(position))) = self.nodes[place(id)].server.get(tag) else { return };
        if server::always_succeeds(request.kind) {
            self.oracle.acknowledged_early(id, position);
            self.answer_tag(id, tag, Reply::Done);
        }
    }

    fn answer_tag(&mut self, id: NodeId, tag: u64, reply: Reply) {
        if let Some(request) = self.nodes[place(id)].server.take(tag) {
            self.reply(request, reply);
        }
    }

    fn reply(&mut self, request: Request, reply: Reply) {
        let Request { client, attempt, .. } = request;
        let time = self.now + self.clients.network_delay();
        self.queue.add(time, SimulationEvent::Reply { client, attempt, reply });
    }

    /// Handles a client request that reaches a node: forwards it to the leader, starts a read, or
    /// proposes a write. A request is forwarded at most once.
    fn receive_request(&mut self, id: NodeId, request: Request) {
        let bugs = self.plan.bugs;
        let leader_of_learner = self.leader_of_learner(id);
        let node = &mut self.nodes[place(id)];
        let Some(raft) = &node.raft else {
            return self.reply(request, Reply::Refused("down"));
        };

        let leads = raft.role() == Role::Leader;
        let is_read = server::is_read(request.kind);
        let reads_locally = is_read && (bugs.has(Bug::FollowerRead) || leader_of_learner.is_some());
        if !leads
            && request.forward
            && !reads_locally
            && let Some(leader) = raft.leader()
        {
            return self.forward_request(id, leader, request);
        }

        let tag = self.new_tag();
        self.nodes[place(id)].server.add(tag, request);
        if is_read {
            self.oracle.read_begins(id, tag);
            if let Some(leader) = leader_of_learner {
                return self.read_on_learner(id, tag, leader);
            }
            let read = if request.by_lease { Event::ReadByLease } else { Event::Read };
            return self.event(id, read(vec![tag]));
        }

        // With the bug, the leader compares now, and not when the entry is applied.
        let mut decided = false;
        if leads
            && bugs.has(Bug::CasAtLeader)
            && let RequestKind::Call(Call::Cas { key, from, .. }) = request.kind
        {
            decided = server::matches(&self.nodes[place(id)].store, key, from);
            self.reached += 1;
        }
        let command = server::command(&request, decided);
        self.event(id, Event::Propose(vec![Proposal { tag, command }]));
    }

    /// Sends a request from node `id` on to the leader. The network may lose it, but not repeat it.
    fn forward_request(&mut self, id: NodeId, leader: NodeId, request: Request) {
        let request = Request { forward: false, ..request };
        if let (Some(delay), _) = self.network.send(self.now, id, leader) {
            self.queue.add(self.now + delay, SimulationEvent::Request { node: leader, request });
        }
    }

    /// Returns a unique tag for a request.
    pub(super) fn new_tag(&mut self) -> u64 {
        self.next_tag += 1;
        self.next_tag
    }

    /// Records a fault or its end, in the trace and in the story.
    pub(super) fn record_fault(&mut self, line: impl Fn() -> String) {
        self.record_step(&line);
        self.oracle.tell(|story| story.fault(line()));
    }

    /// Records a step, if the trace is enabled.
    pub(super) fn record_step(&mut self, line: impl FnOnce() -> String) {
        if self.plan.trace == 0 {
            return;
        }
        if self.trace.len() == self.plan.trace {
            self.trace.pop_front();
        }
        let seconds = self.now / SECOND;
        let millis = self.now % SECOND / MS;
        self.trace.push_back(format!("{seconds:>4}.{millis:03} {}", line()));
    }
}

/// Converts Raft's rejection of a request into the answer for the client.
fn rejection_reply(reason: Rejection) -> Reply {
    match reason {
        Rejection::NotLeader { leader } => Reply::NotLeader(leader),
        Rejection::Overloaded => Reply::Refused("overloaded"),
        Rejection::Transferring => Reply::Refused("leadership is handed over"),
        Rejection::ChangePending | Rejection::NotCaughtUp | Rejection::Invalid(_) => {
            Reply::Refused("no change of members")
        }
    }
}
