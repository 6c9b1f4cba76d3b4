//! One replica of a shard: a Raft core, its machine, and the calls that wait for them.
//!
//! A leader keeps a call whose keys are locked, and tries it again after each log entry. After half
//! an election timeout it refuses the call, so that the caller can tell a queue from a dead leader.

use std::collections::{BTreeMap, VecDeque};

use super::Time;
use super::context::Context;
use super::duties::Duty;
use super::journal::{Record, SavedReplica};
use super::machine::Machine;
use super::map::{GroupId, Shard, ShardMap};
use super::part::{Locks, Part};
use super::pieces::{Piece, SnapshotReceiver, SnapshotSender};
use super::protocol::{CallId, Letter, Refusal, Request, Response};
use super::transaction::TransactionId;
use crate::bug::LayerBug;
use crate::raft::{
    Body, Config, Configuration, Effect, Entry, Event, Index, Message, NodeId, Payload, Proposal,
    Raft, Recovered, Rejection, Role, Snapshot, Timer,
};

/// The maximum number of calls that wait in a replica.
const CALLS_MAX: usize = 8192;
/// For how many election timeouts a part stays prepared before its leader asks for the decision.
const PREPARED_ELECTIONS: u64 = 2;
/// How many election timeouts a follower may take to acknowledge a piece of a snapshot.
const PIECE_ELECTIONS: u64 = 4;
/// The order in which timers fire that are due together, as in the node's own driver.
const TIMERS: [Timer; 3] = [Timer::Contact, Timer::Heartbeat, Timer::Election];

struct Call {
    from: NodeId,
    id: CallId,
    request: Request,
    /// When the call is refused if it is still blocked.
    until: Time,
}

impl Call {
    /// Returns the locks that the call will hold once it is applied.
    fn claim(&self) -> Option<Locks> {
        let Request::Prepare { part, .. } = &self.request else { return None };
        Some(part.locks())
    }

    fn reply(&self, reply: Result<Response, Refusal>, context: &mut Context) {
        context.send(self.from, Letter::Reply(self.id, reply));
    }
}

/// A node's share of one group.
pub(crate) struct Replica {
    group: GroupId,
    pub(crate) raft: Raft,
    pub(crate) machine: Machine,
    timers: BTreeMap<Timer, Time>,
    /// The position in the journal and the ticket of each batch that is not durable yet.
    writes: VecDeque<(u64, u64)>,
    /// The calls to try at the next flush, and those that wait for a lock.
    queued: Vec<Call>,
    blocked: Vec<Call>,
    /// The calls that the core has got, by tag, and the proposals that it has appended, by index.
    submitted: BTreeMap<u64, Call>,
    appended: BTreeMap<Index, Call>,
    next_tag: u64,
    /// When this leader will ask for the decision about each prepared transaction.
    patience: BTreeMap<TransactionId, Time>,
    /// What was prepared before this leader's term. Only the bug `prepared-stays-locked` fills it.
    inherited: Vec<TransactionId>,
    senders: BTreeMap<NodeId, SnapshotSender>,
    receiver: Option<SnapshotReceiver>,
}

impl Replica {
    pub(super) fn start(
        shard: &Shard,
        map: &ShardMap,
        saved: SavedReplica,
        context: &mut Context,
    ) -> Replica {
        let SavedReplica { hard_state, snapshot, base, log } = saved;
        let (snapshot, machine) = snapshot.unzip();
        let settings = &context.settings;
        let config = Config {
            limits: settings.limits,
            election_beats: u8::try_from(settings.election / settings.heartbeat).unwrap_or(u8::MAX),
            ..Config::new(settings.id, Configuration::of(shard.nodes.iter().copied()))
        };

        let mut replica = Replica {
            group: shard.group,
            raft: Raft::new(config, Recovered { hard_state, snapshot, base, log }),
            machine: machine.unwrap_or_else(|| Machine::new(map.first_range(shard.group))),
            timers: BTreeMap::new(),
            writes: VecDeque::new(),
            queued: Vec::new(),
            blocked: Vec::new(),
            submitted: BTreeMap::new(),
            appended: BTreeMap::new(),
            next_tag: 0,
            patience: BTreeMap::new(),
            inherited: Vec::new(),
            senders: BTreeMap::new(),
            receiver: None,
        };

        let mut effects = Vec::new();
        replica.raft.start(&mut effects);
        replica.carry_out(effects, context);

        // The first node of a new group campaigns early, which spreads the leaders. By then the
        // others have learned the map with a heartbeat.
        if hard_state.term == 0 && shard.nodes.first() == Some(&context.settings.id) {
            replica
                .timers
                .insert(Timer::Election, context.now + context.settings.heartbeat * 3 / 2);
        }
        replica
    }

    fn leads(&self) -> bool {
        self.raft.role() == Role::Leader
    }

    pub(super) fn receive(&mut self, message: Message, context: &mut Context) {
        // The leader sends dropped entries again.
        let is_dropped = context.is_backlogged && matches!(message.body, Body::Append { .. });
        if !is_dropped {
            self.step(Event::Receive(message), context);
        }
    }

    /// Queues a call for the next flush, unless too many are waiting.
    pub(super) fn call(
        &mut self,
        from: NodeId,
        id: CallId,
        request: Request,
        context: &mut Context,
    ) {
        let call = Call { from, id, request, until: context.now + context.settings.election / 2 };
        // Implements the bug `prepared-stays-locked`: the decision is acknowledged and ignored.
        if matches!(&call.request, Request::Resolve { id, .. } if self.inherited.contains(id)) {
            return call.reply(Ok(Response::Done), context);
        }
        let waiting =
            self.queued.len() + self.blocked.len() + self.submitted.len() + self.appended.len();
        if waiting >= CALLS_MAX {
            return call.reply(Err(Refusal::Overloaded), context);
        }
        self.queued.push(call);
    }

    /// Reports that the journal is durable up to `position`. Returns whether that concerns this replica.
    pub(super) fn confirm(&mut self, position: u64, context: &mut Context) -> bool {
        let durable = self.writes.partition_point(|(at, _)| *at <= position);
        let Some((_, ticket)) = self.writes.drain(..durable).next_back() else { return false };
        self.step(Event::Durable { ticket }, context);
        true
    }

    /// Fires the timers, and gives up on blocked calls and snapshot transfers whose time is over.
    /// Returns the inquiries about transactions that were prepared too long ago.
    pub(super) fn tick(&mut self, context: &mut Context) -> Vec<(Duty, Request)> {
        let now = context.now;
        for timer in TIMERS {
            if self.timers.get(&timer).is_some_and(|due| *due <= now) {
                self.timers.remove(&timer);
                self.step(Event::Timeout(timer), context);
            }
        }
        for call in self.blocked.extract_if(.., |call| call.until <= now) {
            call.reply(Err(Refusal::Blocked), context);
        }
        while let Some((&to, _)) = self.senders.iter().find(|(_, sender)| sender.until <= now) {
            self.end_snapshot(to, /* arrived */ false, context);
        }
        self.overdue_inquiries(context)
    }

    /// Gives each newly prepared transaction a deadline in `patience`, and returns an inquiry for
    /// each one that is past its deadline. Only a leader keeps deadlines.
    fn overdue_inquiries(&mut self, context: &mut Context) -> Vec<(Duty, Request)> {
        let now = context.now;
        let new_deadline = context.after_elections(PREPARED_ELECTIONS);
        let mut deadlines = BTreeMap::new();
        for id in self.machine.prepared.keys() {
            if self.leads() && !self.inherited.contains(id) {
                deadlines.insert(*id, self.patience.get(id).copied().unwrap_or(new_deadline));
            }
        }
        self.patience = deadlines;
        let overdue = self.patience.iter().filter(|(_, deadline)| **deadline <= now);
        overdue.filter_map(|(id, _)| self.machine.inquiry(*id, &mut context.bugs)).collect()
    }

    /// Puts off the inquiry about a transaction.
    pub(super) fn keep_prepared(&mut self, id: TransactionId, context: &Context) {
        self.patience
            .entry(id)
            .and_modify(|until| *until = context.after_elections(PREPARED_ELECTIONS));
    }

    /// Passes the queued calls to the core. Returns the commits that this leader has to deliver.
    pub(super) fn flush(&mut self, context: &mut Context) -> Vec<(Duty, Request)> {
        if self.raft.more_to_apply() {
            self.step(Event::ApplyMore, context);
        }

        let mut reads = Vec::new();
        let mut proposals = Vec::new();
        // Of the calls that wait for the same key, only one gets a log entry.
        let mut claimed: Vec<Locks> = if self.queued.is_empty() {
            Vec::new()
        } else {
            self.appended.values().filter_map(Call::claim).collect()
        };
        for call in std::mem::take(&mut self.queued) {
            let refusal = self.refusal(&call.request, &claimed, context);
            if let Some(refusal) = refusal {
                self.answer(call, Err(refusal), context);
                continue;
            }

            self.next_tag += 1;
            if call.request.is_read() {
                reads.push(self.next_tag);
            } else {
                // `vote_early` acts only for a deliberate bug.
                self.vote_early(&call, &proposals, context);
                claimed.extend(call.claim());
                let command = postcard::to_vec(&call.request).unwrap_or_default().into();
                proposals.push(Proposal { tag: self.next_tag, command });
            }
            self.submitted.insert(self.next_tag, call);
        }

        if !proposals.is_empty() {
            self.step(Event::Propose(proposals), context);
        }
        if !reads.is_empty() {
            self.step(Event::Read(reads), context);
        }

        if self.leads() { self.machine.deliveries().collect() } else { Vec::new() }
    }

    /// Returns why a request does not go to the core now. `claimed` are the locks of the prepares
    /// that are not applied yet. The applied state may be old, but a refusal is always safe.
    fn refusal(
        &self,
        request: &Request,
        claimed: &[Locks],
        context: &mut Context,
    ) -> Option<Refusal> {
        if !self.leads() {
            return Some(Refusal::NotLeader(self.raft.leader()));
        }
        let refusal = self.machine.refusal(request, &mut context.bugs);
        // A read adds nothing to the log, so neither a backlog nor a pending prepare holds it back.
        if refusal.is_some() || request.is_read() {
            return refusal;
        }
        if context.is_backlogged {
            return Some(Refusal::Overloaded);
        }
        self.meets_pending_locks(request, claimed).then_some(Refusal::Blocked)
    }

    /// Returns whether a request conflicts with locks that are not held yet: the `claimed` locks,
    /// and for a read-only prepare also the locks of waiting writers.
    fn meets_pending_locks(&self, request: &Request, claimed: &[Locks]) -> bool {
        let mut writers = Vec::new();
        match request {
            Request::Prepare { id, .. } if self.machine.prepared.contains_key(id) => return false,
            // Readers share their locks, so a stream of them could keep a writer out for good.
            Request::Prepare { part, .. } if part.is_read() => {
                let waiting = self.blocked.iter().filter_map(|call| call.request.part());
                writers.extend(waiting.filter(|part| !part.is_read()).map(Part::locks));
            }
            _ => {}
        }
        if claimed.is_empty() && writers.is_empty() {
            return false;
        }
        let Some(part) = request.part() else { return false };
        part.locks().conflict_with_any(claimed.iter().chain(&writers))
    }

    /// Checks whether [`Replica::flush`] has more to do.
    pub(super) fn is_busy(&self) -> bool {
        !self.queued.is_empty() || self.raft.more_to_apply()
    }

    /// Implements the bug `prepare-not-durable`: the leader votes before the prepare is in any log.
    /// It takes the entries before the prepare into account, so that the vote itself is right.
    fn vote_early(&self, call: &Call, proposals: &[Proposal], context: &mut Context) {
        if matches!(call.request, Request::Prepare { .. })
            && context.bugs.apply(LayerBug::PrepareNotDurable, true)
        {
            let mut machine = self.machine.clone();
            let proposed = proposals.iter().filter_map(|p| postcard::from_bytes(&p.command).ok());
            for request in self.raft.unapplied().iter().filter_map(request_of).chain(proposed) {
                machine.execute(&request, &mut context.bugs).ok();
            }
            if let Ok(vote) = machine.execute(&call.request, &mut context.bugs) {
                call.reply(Ok(vote), context);
            }
        }
    }

    fn answer(&mut self, call: Call, reply: Result<Response, Refusal>, context: &mut Context) {
        match reply {
            Err(Refusal::Blocked) => self.blocked.push(call),
            reply => call.reply(reply, context),
        }
    }

    fn step(&mut self, event: Event, context: &mut Context) {
        let mut effects = Vec::new();
        self.raft.step(event, &mut effects);
        self.carry_out(effects, context);
    }

    /// Carries out the effects of one step of the core. Snapshots for lagging followers start last.
    fn carry_out(&mut self, effects: Vec<Effect>, context: &mut Context) {
        let mut lagging = Vec::new();
        for effect in effects {
            match effect {
                Effect::SetTimer(timer) => drop(self.timers.insert(timer, due(timer, context))),
                Effect::StopTimer(timer) => drop(self.timers.remove(&timer)),
                Effect::Persist(batch) => {
                    self.writes.push_back((context.position, batch.ticket));
                    context.output.records.push(Record::Batch(self.group, batch));
                }
                Effect::Send(message) => {
                    context.send(message.to, Letter::Raft(self.group, message))
                }
                Effect::Appended { tag, index, .. } => {
                    if let Some(call) = self.submitted.remove(&tag) {
                        self.appended.insert(index, call);
                    }
                }
                Effect::Rejected { tag, reason } | Effect::ReadFailed { tag, reason } => {
                    let refusal = match reason {
                        Rejection::NotLeader { leader } => Refusal::NotLeader(leader),
                        _ => Refusal::Overloaded,
                    };
                    if let Some(call) = self.submitted.remove(&tag) {
                        call.reply(Err(refusal), context);
                    }
                }
                Effect::Apply(entries) => {
                    entries.iter().for_each(|entry| self.apply(entry, context))
                }
                Effect::ReadReady { tag, .. } => {
                    if let Some(call) = self.submitted.remove(&tag) {
                        let reply = self.machine.execute(&call.request, &mut context.bugs);
                        self.answer(call, reply, context);
                    }
                }
                Effect::SendSnapshot { to, .. } => lagging.push(to),
                Effect::Restore(_) => {
                    let received = self.receiver.take().map(|r| r.machine).unwrap_or_default();
                    let replaced = std::mem::replace(&mut self.machine, received);
                    context.output.garbage.push(Box::new(replaced));
                }
                Effect::Forgotten(entries) => context.output.garbage.push(Box::new(entries)),
                Effect::Role { role: Role::Leader, term, .. } => {
                    context.output.elected.push((self.group, term));
                }
                Effect::Role { .. } => self.step_down(context),
                // The members never change, and there are no leases, transfers or bugs in the core.
                _ => {}
            }
        }

        // Only now has the machine applied everything that the core counts as applied.
        for to in lagging {
            let snapshot = self.raft.snapshot_at_applied();
            let machine = self.machine.clone();
            self.senders.insert(to, SnapshotSender::new(self.raft.term(), snapshot, machine));
            self.send_piece(to, context);
        }
    }

    /// Executes a committed entry, and answers the call that proposed it.
    fn apply(&mut self, entry: &Entry, context: &mut Context) {
        // The step that deposes a leader may apply another leader's entry at the index of a call.
        if !self.leads() {
            self.step_down(context);
        }
        // A new leader's no-op has no request. `inherit` acts only for a deliberate bug.
        let Some(request) = request_of(entry) else { return self.inherit(context) };
        let reply = self.machine.execute(&request, &mut context.bugs);
        if let (Request::Commit(commit), Ok(Response::Executed(Some(_)))) = (&request, &reply)
            && context.settings.reports_commits
        {
            context.output.commits.push((self.group, entry.index, commit.session));
        }
        // Commits and votes release no locks. After other entries, the blocked calls try again.
        let keeps_locks =
            matches!(request, Request::Commit(_)) || matches!(reply, Ok(Response::Voted(_)));
        if !keeps_locks {
            self.queued.splice(..0, self.blocked.drain(..));
        }
        if let Some(call) = self.appended.remove(&entry.index) {
            self.answer(call, reply, context);
        }
    }

    /// Implements the bug `prepared-stays-locked`, when a leader applies the empty entry of its term.
    fn inherit(&mut self, context: &mut Context) {
        let prepared = &self.machine.prepared;
        if self.leads() && context.bugs.apply(LayerBug::PreparedStaysLocked, !prepared.is_empty()) {
            self.inherited = prepared.keys().copied().collect();
        }
    }

    fn step_down(&mut self, context: &mut Context) {
        for call in std::mem::take(&mut self.appended).into_values() {
            call.reply(Err(Refusal::Deposed), context);
        }
        self.queued.append(&mut self.blocked);
        self.senders.clear();
    }
}

/// Snapshots. The checkpoint of the node makes them durable, both its own and a received one.
impl Replica {
    fn send_piece(&mut self, to: NodeId, context: &mut Context) {
        let Some(sender) = self.senders.get_mut(&to) else { return };
        sender.until = context.after_elections(PIECE_ELECTIONS);
        match sender.next_piece(context.settings.piece_bytes()) {
            Some(piece) => context.send(to, Letter::Piece(self.group, Box::new(piece))),
            None => self.end_snapshot(to, true, context),
        }
    }

    fn end_snapshot(&mut self, to: NodeId, arrived: bool, context: &mut Context) {
        if let Some(sender) = self.senders.remove(&to) {
            self.step(
                Event::SnapshotSent { to, index: sender.snapshot.last.index, arrived },
                context,
            );
        }
    }

    pub(super) fn piece_taken(&mut self, from: NodeId, piece: (Index, u64), context: &mut Context) {
        if self.senders.get(&from).is_some_and(|s| (s.snapshot.last.index, s.sent) == piece) {
            self.send_piece(from, context);
        }
    }

    /// Takes a piece of a snapshot. The last one is acknowledged only after the next checkpoint.
    pub(super) fn take_piece(&mut self, from: NodeId, piece: Piece, context: &mut Context) {
        if SnapshotReceiver::take(&mut self.receiver, from, piece) && !self.awaits_checkpoint() {
            self.acknowledge_piece(context);
        }
    }

    fn acknowledge_piece(&self, context: &mut Context) {
        if let Some(SnapshotReceiver { from, snapshot, taken, .. }) = &self.receiver {
            context.send(*from, Letter::PieceTaken(self.group, snapshot.last.index, *taken));
        }
    }

    pub(super) fn awaits_checkpoint(&self) -> bool {
        self.receiver.as_ref().is_some_and(|receiver| receiver.is_complete)
    }

    /// Returns the state for a checkpoint, with a received snapshot if that is newer than its own.
    pub(super) fn save(&self) -> SavedReplica {
        let own = self.raft.snapshot_at_applied();
        let base = own.last;
        let snapshot = match &self.receiver {
            Some(receiver) if receiver.is_complete && receiver.snapshot.last.index > base.index => {
                Some((receiver.snapshot.clone(), receiver.machine.clone()))
            }
            _ => (base.index > 0).then(|| (own, self.machine.clone())),
        };
        let hard_state = self.raft.hard_state();
        let log = self.raft.unapplied().to_vec();
        SavedReplica { hard_state, snapshot, base, log }
    }

    /// Reports that a checkpoint with this snapshot is durable.
    pub(super) fn saved(&mut self, saved: Snapshot, context: &mut Context) {
        // A received snapshot is acknowledged and passed to the core only once it is durable.
        let is_covered = |receiver: &&SnapshotReceiver| {
            receiver.is_complete && receiver.snapshot.last.index <= saved.last.index
        };
        if let Some(receiver) = self.receiver.as_ref().filter(is_covered) {
            let from = receiver.from;
            let term = receiver.term;
            let snapshot = receiver.snapshot.clone();
            self.acknowledge_piece(context);
            self.step(Event::SnapshotArrived { from, term, snapshot }, context);
            self.receiver = None;
        }
        if saved.last.index <= self.raft.applied() {
            self.step(Event::SnapshotTaken(saved), context);
        }
    }
}

fn request_of(entry: &Entry) -> Option<Request> {
    let Payload::Command(command) = &entry.payload else { return None };
    postcard::from_bytes(command).ok()
}

/// Returns when a timer fires that is set now. The heartbeats of all groups fire together.
fn due(timer: Timer, context: &mut Context) -> Time {
    let heartbeat = context.settings.heartbeat;
    let election = context.settings.election;
    match timer {
        Timer::Heartbeat => (context.now / heartbeat + 1) * heartbeat,
        Timer::Contact => context.now + election - context.settings.tick(),
        Timer::Election => context.now + election + context.random_below(election),
    }
}
