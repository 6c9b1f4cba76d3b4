//! Clients that use leases, locks and transactions, and the check that no lease ends early.
//!
//! These clients only exist if [`Plan::locks`](super::Plan::locks) is set. They send random
//! commands to random leaders, including deposed ones, and ignore the answers. The oracle compares
//! the answers of the nodes with each other. This file checks in addition that locks are held by
//! one client at a time, and that leases do not end before their time to live has passed since the
//! last renewal.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::event_queue::SimulationEvent;
use super::node::Node;
use super::random::{Purpose, Random};
use super::random_settings::RandomSettings;
use super::story::Subject;
use super::world::World;
use super::{MS, Plan, Promise, Time, place, words};
use crate::kv::{Action, Answer, Command, Condition, Operation, Test, Transaction};
use crate::raft::{Entry, Event, Index, NodeId, Payload, Proposal, Role};

/// The time between two commands of these clients.
const STEP: Time = 20 * MS;
/// The number of leases in use at a time.
const LEASES: usize = 4;
/// The number of locks.
const LOCKS: u64 = 3;

/// The leases and locks as of the highest index applied on any node.
pub(super) struct Locks {
    random: Random,
    /// The index of that entry.
    applied: Index,
    renewals: BTreeMap<u64, Renewal>,
    /// The fencing token and the lease of each lock that is held.
    held: BTreeMap<Bytes, (u64, u64)>,
    /// The newest fencing token.
    token: u64,
    /// The index of the entry that got that token.
    acquired: Index,
}

/// The last renewal of a lease.
struct Renewal {
    index: Index,
    /// When the renewal was first applied on any node.
    time: Time,
    ttl: Time,
}

impl Locks {
    pub(super) fn new(plan: &Plan) -> Locks {
        let random = Random::new(plan.seed, plan.episode, Purpose::Locks);
        let renewals = BTreeMap::new();
        let held = BTreeMap::new();
        Locks { random, applied: 0, renewals, held, token: 0, acquired: 0 }
    }

    /// Draws the next command.
    fn action(&mut self) -> Action {
        // The ids of the leases in use.
        let newest: Vec<u64> = self.renewals.keys().rev().take(LEASES).copied().collect();
        let lease = self.random.one_of(&newest);
        let name = Bytes::from(format!("lock {}", self.random.below(LOCKS)));
        let kind = self.random.below(100);
        match kind {
            _ if newest.len() < LEASES => Action::GrantLease { ttl_ms: 1000 },
            0..3 => Action::GrantLease { ttl_ms: self.random.between(200, 3000) as u32 },
            3..60 => Action::RenewLease { lease },
            60..62 => Action::RevokeLease { lease },
            62..80 => Action::AcquireLock { name, value: Bytes::new(), lease },
            80..90 => Action::ReleaseLock { name, token: self.token },
            _ => {
                let test = Test::Created(self.token);
                let append = |key| Operation::Append { key, value: Bytes::from_static(b"+") };
                let data = Bytes::from_static(b"guarded");
                let transaction = Transaction {
                    conditions: vec![Condition { key: name.clone(), test }],
                    then: vec![append(data.clone()), Operation::Read(data)],
                    otherwise: vec![Operation::Read(name)],
                };
                Action::Transaction { transaction: Box::new(transaction), decided: None }
            }
        }
    }

    /// Records the effect of a command. Returns false if a lock was granted twice, granted with a
    /// token that did not increase, or released with a wrong token.
    fn apply(&mut self, index: Index, now: Time, action: Action, answer: &Answer) -> bool {
        match (action, answer) {
            (_, Answer::Leased { lease, ttl_ms }) => {
                let ttl = Time::from(*ttl_ms) * MS;
                self.renewals.insert(*lease, Renewal { index, time: now, ttl });
                true
            }
            (Action::AcquireLock { name, lease, .. }, Answer::Acquired(token)) => {
                let has_token_grown = *token > self.token;
                self.token = *token;
                self.acquired = index;
                let was_free = self.held.insert(name, (*token, lease)).is_none();
                was_free && has_token_grown
            }
            (Action::ReleaseLock { name, token }, Answer::Released) => {
                self.held.remove(&name).is_some_and(|(held, _)| held == token)
            }
            (Action::RevokeLease { lease }, _) => self.end_lease(lease),
            // An expiry counts only if the lease was not renewed after the entry `renewed`.
            (Action::EndLease { lease, renewed }, _)
                if self.renewals.get(&lease).is_some_and(|last| last.index == renewed) =>
            {
                self.end_lease(lease)
            }
            _ => true,
        }
    }

    /// Ends a lease and releases its locks. Returns true, because that is always allowed.
    fn end_lease(&mut self, ended: u64) -> bool {
        self.renewals.remove(&ended);
        self.held.retain(|_, (_, lease)| *lease != ended);
        true
    }
}

impl World {
    /// Sends a command to a random node that considers itself the leader. That node also ends the
    /// leases that have expired.
    pub(super) fn use_locks(&mut self) {
        self.queue.add(self.now + STEP, SimulationEvent::UseLocks);
        let leads = |node: &Node| node.is_awake() && node.role == Role::Leader;
        let nodes = (1..).zip(&self.nodes).filter(|(_, node)| leads(node));
        let leaders: Vec<NodeId> = nodes.map(|(id, _)| id).collect();
        if leaders.is_empty() || self.clients.stopped {
            return;
        }
        let id = self.locks.random.one_of(&leaders);
        let mut actions = vec![self.locks.action()];
        let node = &mut self.nodes[place(id)];
        let now = node.clocks(self.now, &self.settings).steady;
        node.lease_timers.update(&mut node.store, now);
        let due = node.lease_timers.take_due(now).into_iter();
        actions.extend(due.map(|(lease, renewed)| Action::EndLease { lease, renewed }));
        for action in actions {
            let command = Command { session: 0, sequence: 0, acknowledged: 0, action }.encode();
            let proposal = Proposal { tag: self.new_tag(), command };
            self.event(id, Event::Propose(vec![proposal]));
        }
    }

    /// Checks the effect of an entry on leases and locks, the first time any node applies it.
    pub(super) fn observe_locks(&mut self, id: NodeId, entry: &Entry, answer: Option<&Answer>) {
        let (Payload::Command(command), Some(answer)) = (&entry.payload, answer) else { return };
        if !self.plan.has_locks() || entry.index <= self.locks.applied {
            return;
        }
        self.locks.applied = entry.index;
        let Some(Command { action, .. }) = Command::decode(command) else { return };
        if let Action::EndLease { lease, renewed } = action {
            self.check_lease_end(id, entry, lease, renewed);
        }

        // The token of a lock is the index of the entry that acquired it.
        let holder = match &action {
            Action::AcquireLock { name, .. } | Action::ReleaseLock { name, .. } => {
                self.locks.held.get(name)
            }
            _ => None,
        };
        let earlier = holder.map_or(self.locks.acquired, |(token, _)| *token);
        let objection = match (holder, answer) {
            (Some((token, _)), _) => format!("although the lock is held with token {token}"),
            (None, Answer::Released) => "although the lock is free".to_owned(),
            (None, _) => format!("although entry {earlier} got token {}", self.locks.token),
        };

        let is_answer_allowed = self.locks.apply(entry.index, self.now, action, answer);
        let subject = Subject::Commands { node: id, earlier, index: entry.index };
        self.oracle.check(is_answer_allowed, Promise::LocksKept, subject, || match answer {
            Answer::Acquired(token) => {
                format!("{} gets token {token}, {objection}", words::entry(entry))
            }
            _ => format!("{} succeeds, {objection}", words::entry(entry)),
        });
    }

    /// Checks that the time to live of a lease has passed when `entry` ends it. The entry takes
    /// effect only if `renewed` is the index of the last renewal.
    fn check_lease_end(&mut self, id: NodeId, entry: &Entry, lease: u64, renewed: Index) {
        if let Some(renewal) = self.locks.renewals.get(&lease)
            && renewal.index == renewed
        {
            self.oracle.facts.leases_ended += 1;
            let lasted = self.now - renewal.time;
            // The leader's clock may be fast by `DRIFT` parts per thousand.
            let shortest_ttl = renewal.ttl * 1000 / (1000 + RandomSettings::DRIFT);
            let is_over = lasted + MS >= shortest_ttl;
            let (lasted, ttl) = (lasted / MS, renewal.ttl / MS);
            let subject = Subject::Commands { node: id, earlier: renewed, index: entry.index };
            self.oracle.check(is_over, Promise::LocksKept, subject, || {
                format!("n{id} ends lease {lease} of {ttl} ms only {lasted} ms after its renewal")
            });
        }
    }
}
