//! Sends the requests of transactions and duties to the leaders of their groups, and retries them.
//!
//! A *task* has one request at a time. The request is sent again after a refusal or a silence,
//! always by the newest map, until the task's deadline. A client's write has definitely failed only
//! if every sending that could have committed it was refused.

use std::collections::{BTreeMap, BTreeSet};

use super::Time;
use super::context::Context;
use super::coordinator::Coordinator;
use super::duties::{Duty, follow_up};
use super::map::{GroupId, Shard, ShardMap};
use super::protocol::{CallId, Letter, Refusal, Request, Response};
use super::transaction::{Hindrance, SessionTag, TransactionEnd, TransactionId};
use crate::kv::Transaction;
use crate::raft::NodeId;

/// The maximum number of tasks on a node.
const TASKS_MAX: usize = 16 << 10;
/// How many election timeouts a request of a duty or an abort may take. A duty is then started anew.
const CHAIN_ELECTIONS: u64 = 16;
/// Up to this many refusals of a request, a redirection is followed without waiting for a tick.
const IMMEDIATE_REDIRECTIONS: u32 = 2;

enum PendingCall {
    Client { tag: u64, coordinator: Box<Coordinator> },
    Chain { duty: Option<Duty>, request: Box<Request> },
}

struct Task {
    work: PendingCall,
    deadline: Time,
    /// When to send the request again.
    due: Time,
    /// The number of the first sending of the current request.
    first_attempt: u32,
    /// The number of the latest sending.
    latest_attempt: u32,
    /// The receiver of the latest sending, until it has replied.
    awaited: Option<(GroupId, NodeId)>,
    /// The silences and the redirections since the request was new.
    silences: u32,
    redirections: u32,
    /// The sendings that may have committed a write.
    doubts: BTreeSet<u32>,
    hindrance: Hindrance,
}

/// The tasks of a node.
pub(super) struct Calls {
    /// How often this node has started. Nothing is sent before this number is durable.
    boot: u64,
    /// Numbers the tasks and the transactions.
    counter: u64,
    tasks: BTreeMap<u64, Task>,
    /// The tasks whose request is to be sent now.
    ready: BTreeSet<u64>,
    running: BTreeSet<Duty>,
    /// Where to look for the leader of each group.
    guesses: BTreeMap<GroupId, Guess>,
    /// The latest duty of a handover that has reached its goal.
    pub(super) completed: Option<Duty>,
}

#[derive(Clone, Copy)]
enum Guess {
    Is(NodeId),
    After(NodeId),
}

impl Calls {
    pub(super) fn new(boot: u64) -> Calls {
        let (tasks, ready, running, guesses) = Default::default();
        Calls { boot, counter: 0, tasks, ready, running, guesses, completed: None }
    }

    fn next_id(&mut self, node: NodeId) -> TransactionId {
        self.counter += 1;
        TransactionId { node, serial: (self.boot, self.counter) }
    }

    fn add(&mut self, work: PendingCall, deadline: Time) {
        self.counter += 1;
        let task = Task {
            work,
            deadline,
            due: 0,
            first_attempt: 1,
            latest_attempt: 0,
            awaited: None,
            silences: 0,
            redirections: 0,
            doubts: BTreeSet::new(),
            hindrance: Hindrance::NoMap,
        };
        self.tasks.insert(self.counter, task);
        self.ready.insert(self.counter);
    }

    /// Starts a client's transaction. Clients get only half of the tasks, so that duties can go on.
    pub(super) fn submit(
        &mut self,
        (tag, deadline): (u64, Time),
        session: SessionTag,
        transaction: Transaction,
        context: &mut Context,
    ) {
        if self.tasks.len() >= TASKS_MAX / 2 {
            return context
                .output
                .outcomes
                .push((tag, TransactionEnd::NotApplied(Hindrance::Overloaded)));
        }
        let id = self.next_id(context.settings.id);
        let coordinator = Box::new(Coordinator::new(id, session, transaction));
        self.add(PendingCall::Client { tag, coordinator }, deadline);
    }

    /// Starts a chain of requests, unless its duty is running already.
    pub(super) fn start(&mut self, duty: Option<Duty>, request: Request, context: &Context) {
        if self.tasks.len() < TASKS_MAX && duty.clone().is_none_or(|duty| self.running.insert(duty))
        {
            self.add(
                PendingCall::Chain { duty, request: Box::new(request) },
                context.after_elections(CHAIN_ELECTIONS),
            );
        }
    }

    /// Forgets what is known of groups that no longer exist.
    pub(super) fn retain_groups(&mut self, map: &ShardMap) {
        let groups: BTreeSet<GroupId> = map.groups().map(|shard| shard.group).collect();
        self.guesses.retain(|group, _| groups.contains(group));
    }

    /// Sends the requests that are ready. `known_leader` asks this node's own replica of a group.
    pub(super) fn dispatch(
        &mut self,
        map: &ShardMap,
        known_leader: impl Fn(GroupId) -> Option<NodeId>,
        context: &mut Context,
    ) {
        // Prefer the leader that this node knows, then a guess from earlier replies, then the
        // first node of the group.
        let leader_of = |shard: &Shard| {
            let guessed = match self.guesses.get(&shard.group) {
                Some(Guess::Is(node)) => Some(node),
                Some(Guess::After(node)) => shard.nodes.iter().skip_while(|n| *n != node).nth(1),
                None => None,
            };
            let fallback = guessed.or(shard.nodes.first()).copied();
            known_leader(shard.group).or(fallback)
        };

        for id in std::mem::take(&mut self.ready) {
            let Some(task) = self.tasks.get_mut(&id) else { continue };
            let (request, is_committing) = match &mut task.work {
                PendingCall::Chain { request, .. } => (Request::clone(request), false),
                PendingCall::Client { coordinator, .. } => {
                    // Without a session, a write that may have committed is not sent again.
                    let may_have_committed = !task.doubts.is_empty();
                    if may_have_committed && coordinator.can_take_effect_twice() {
                        continue;
                    }
                    let (request, is_new) = coordinator.request(map);
                    if is_new {
                        task.first_attempt = task.latest_attempt + 1;
                    }
                    (request.clone(), coordinator.is_committing())
                }
            };

            let Some(shard) = request.addressee(map) else { continue };
            let Some(to) = leader_of(shard) else { continue };

            // While a transaction waits for a lock, its prepared shards must not abort it.
            if let (PendingCall::Client { coordinator, .. }, Hindrance::Blocked(_)) =
                (&task.work, task.hindrance)
            {
                for (shard, id) in coordinator.prepared_shards(map) {
                    if let Some(leader) = leader_of(shard) {
                        context.send(leader, Letter::Queueing(shard.group, id));
                    }
                }
            }

            task.latest_attempt += 1;
            if is_committing {
                // This attempt may commit the write, until a reply says otherwise.
                task.doubts.insert(task.latest_attempt);
            }
            task.awaited = Some((shard.group, to));

            // The timeout doubles with each unanswered attempt, up to four election timeouts.
            let backoff = 1 << task.silences.min(2);
            task.due = context.after_elections(backoff);
            // The hindrance is what the task waits for. From here on, that is the leader.
            if task.hindrance == Hindrance::NoMap {
                task.hindrance = Hindrance::NoLeader(shard.group);
            }

            let call = CallId { boot: self.boot, task: id, number: task.latest_attempt };
            context.send(to, Letter::Call(shard.group, call, request));
        }
    }

    /// Ends the tasks that would expire before the next tick, and retries the tasks that are due.
    pub(super) fn tick(&mut self, context: &mut Context) {
        let next_tick = context.now + context.settings.tick();
        let expired = self.tasks.iter().filter(|(_, task)| task.deadline < next_tick);
        for id in expired.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.ready.remove(&id);
            self.tasks.remove(&id).into_iter().for_each(|task| self.give_up(task, context));
        }
        for (id, task) in self.tasks.iter_mut().filter(|(_, task)| task.due <= context.now) {
            if let Some((group, node)) = task.awaited.take() {
                // The node has not replied in time, so guess that the next node of the group leads.
                task.silences += 1;
                task.hindrance = Hindrance::NoLeader(group);
                self.guesses.insert(group, Guess::After(node));
            }
            self.ready.insert(*id);
        }
    }

    /// Ends a task at its deadline. A transaction is aborted only if it cannot have committed.
    fn give_up(&mut self, task: Task, context: &mut Context) {
        if let Some((group, node)) = task.awaited {
            self.guesses.insert(group, Guess::After(node));
        }
        match task.work {
            PendingCall::Chain { duty, .. } => drop(duty.map(|duty| self.running.remove(&duty))),
            // `doubts` are the attempts that may have committed the transaction.
            PendingCall::Client { tag, coordinator } if task.doubts.is_empty() => {
                coordinator.aborts().into_iter().for_each(|abort| self.start(None, abort, context));
                context.output.outcomes.push((tag, TransactionEnd::NotApplied(task.hindrance)));
            }
            PendingCall::Client { tag, .. } => {
                context.output.outcomes.push((tag, TransactionEnd::Unknown))
            }
        }
    }

    /// Takes the reply to a call. A response counts even if the request was sent again since.
    pub(super) fn replied(
        &mut self,
        from: NodeId,
        call: CallId,
        reply: Result<Response, Refusal>,
        context: &mut Context,
    ) {
        // Ignore the reply to a call from before this node restarted.
        if call.boot != self.boot {
            return;
        }

        let Some(task) = self.tasks.get_mut(&call.task) else { return };
        let awaited = if call.number == task.latest_attempt { task.awaited } else { None };
        match reply {
            Ok(response) if call.number >= task.first_attempt => {
                if let Some((group, _)) = awaited {
                    self.guesses.insert(group, Guess::Is(from));
                }

                task.awaited = None;
                task.silences = 0;
                task.redirections = 0;
                task.first_attempt = task.latest_attempt + 1;
                task.hindrance = Hindrance::NoMap;
                self.ready.insert(call.task);
                self.advance(call, response, context);
            }
            // This response belongs to an earlier request of the task.
            Ok(_) => {}
            Err(refusal) => {
                // A refused attempt did not commit, unless its leader was deposed meanwhile.
                if refusal != Refusal::Deposed {
                    task.doubts.remove(&call.number);
                } else if let PendingCall::Client { coordinator, .. } = &task.work
                    && coordinator.can_take_effect_twice()
                {
                    // The write may have committed and must not be repeated, so the task ends.
                    task.deadline = context.now;
                }

                // Only the refusal of the latest attempt causes a retry.
                let Some((group, _)) = awaited else { return };
                let (guess, hindrance) = Self::interpret_refusal(&refusal, from, group);
                self.guesses.insert(group, guess);
                task.awaited = None;
                task.due = context.now;
                task.hindrance = hindrance;

                // The first redirections are followed at once, and everything else on the next tick.
                task.redirections += 1;
                if matches!(refusal, Refusal::NotLeader(Some(_)))
                    && task.redirections <= IMMEDIATE_REDIRECTIONS
                {
                    self.ready.insert(call.task);
                }
            }
        }
    }

    /// Returns what a refusal by node `from` says about the leader of `group`, and why the task waits.
    fn interpret_refusal(refusal: &Refusal, from: NodeId, group: GroupId) -> (Guess, Hindrance) {
        match *refusal {
            Refusal::NotLeader(Some(leader)) => (Guess::Is(leader), Hindrance::NoLeader(group)),
            Refusal::NotLeader(None) | Refusal::Deposed => {
                (Guess::After(from), Hindrance::NoLeader(group))
            }
            Refusal::Moved => (Guess::Is(from), Hindrance::Moved(group)),
            Refusal::Blocked => (Guess::Is(from), Hindrance::Blocked(group)),
            Refusal::Overloaded => (Guess::Is(from), Hindrance::Overloaded),
        }
    }

    /// Moves a task on to its next request, or ends it.
    fn advance(&mut self, call: CallId, response: Response, context: &mut Context) {
        // The task is put back at the end, so an early return ends it.
        let Some(mut task) = self.tasks.remove(&call.task) else { return };
        match &mut task.work {
            PendingCall::Chain { duty, request } => {
                let Some(next) = follow_up(request, response) else {
                    if let Some(duty) = duty.take() {
                        self.running.remove(&duty);
                        if matches!(duty, Duty::Fill(_) | Duty::Clear(_)) {
                            // This tells `Host::direct` that the next map of the handover is due.
                            self.completed = Some(duty);
                        }
                    }
                    return;
                };
                **request = next;
                task.deadline = context.after_elections(CHAIN_ELECTIONS);
            }
            PendingCall::Client { tag, coordinator } => {
                if let Some((response, aborts)) = coordinator.advance(response) {
                    // This attempt at the transaction is over. Another sending may have committed
                    // it.
                    aborts.into_iter().for_each(|abort| self.start(None, abort, context));
                    task.doubts.remove(&call.number);
                    let may_have_committed = !task.doubts.is_empty();
                    match outcome(response, may_have_committed) {
                        Some(outcome) => {
                            context.output.outcomes.push((*tag, outcome));
                            return;
                        }
                        None if may_have_committed && !coordinator.is_repeatable() => {
                            context.output.outcomes.push((*tag, TransactionEnd::Unknown));
                            return;
                        }
                        None => {
                            // There is no outcome yet, so the transaction starts again with a new
                            // ID.
                            **coordinator =
                                coordinator.restarted(self.next_id(context.settings.id));
                        }
                    }
                }
            }
        }

        self.tasks.insert(call.task, task);
    }
}

/// Returns what a client is told of the response that has ended an attempt, or `None` if another
/// attempt is needed. `is_doubtful` says that another sending may have committed the transaction.
fn outcome(response: Response, is_doubtful: bool) -> Option<TransactionEnd> {
    Some(match response {
        Response::Executed(Some(result)) => TransactionEnd::Executed { result, replayed: false },
        Response::Replayed(Some(result)) => TransactionEnd::Executed { result, replayed: true },
        Response::Executed(None) | Response::Replayed(None) => TransactionEnd::TooLarge,
        Response::SessionExpired | Response::SessionStale if is_doubtful => TransactionEnd::Unknown,
        Response::SessionExpired => TransactionEnd::SessionExpired,
        Response::SessionStale => TransactionEnd::SessionStale,
        _ => return None,
    })
}
