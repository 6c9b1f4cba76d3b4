//! The replicated state of a shard: its keys, its locks and its decisions.
//!
//! Every replica executes the same requests in the same order, so the result depends only on the
//! log. A request first has to pass [`Machine::refusal`]; a refused request changes nothing.

use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::finished::Finished;
use super::handover::{Cursor, Outgoing};
use super::map::{End, GroupId};
use super::part::{Locks, Part};
use super::protocol::{Commit, Refusal, Request, Response};
use super::seeded_bugs::SeededBugs;
use super::sessions::Sessions;
use super::transaction::{Committed, TransactionId};
use crate::bug::LayerBug;
use crate::kv::KeyRange;
use crate::kv::values::Values;

/// The maximum number of prepared transactions and of undelivered decisions in a shard, each.
const OPEN_MAX: usize = 1024;

/// The state of a shard. A copy is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Machine {
    /// The keys that this group serves. `None` before it has received them, and after it has moved.
    pub(super) range: Option<KeyRange>,
    /// The highest revision that this shard has seen.
    pub(super) revision: u64,
    pub(super) values: Values,
    pub(super) sessions: Sessions,
    pub(super) prepared: OrdMap<TransactionId, Arc<Prepared>>,
    /// The commits that this shard has decided, until all participants have executed them.
    pub(super) decisions: OrdMap<TransactionId, Decision>,
    pub(super) finished: Finished,
    /// What the target of a handover needs next.
    pub(super) incoming: Cursor,
    pub(super) outgoing: Option<Outgoing>,
    /// The keys of `outgoing` that have changed since the handover began.
    pub(super) changed: OrdSet<Bytes>,
    /// The target of the latest handover. Late steps of earlier ones are ignored.
    pub(super) last_target: GroupId,
}

/// A part that has voted, and waits for the decision.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Prepared {
    pub(super) part: Part,
    locks: Locks,
    pub(super) decider: End,
}

/// A commit that some participants have not executed yet. Aborts are not stored: a transaction that
/// is finished and has no decision here counts as aborted.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Decision {
    pub(super) committed: Committed,
    /// Where the keys of the transaction end.
    pub(super) at: End,
    pub(super) participants: Vec<End>,
}

impl Machine {
    /// Creates the state before the first log entry. Without a range, the group waits for a handover.
    pub(super) fn new(range: Option<KeyRange>) -> Machine {
        let incoming = if range.is_some() { Cursor::Done } else { Cursor::default() };
        Machine { range, incoming, ..Machine::default() }
    }

    /// Returns the numbers of keys, prepared transactions and undelivered decisions.
    pub(crate) fn counts(&self) -> [usize; 3] {
        [self.values.len(), self.prepared.len(), self.decisions.len()]
    }

    /// Returns why a request cannot be executed in this state: `Moved` if this group does not serve
    /// its keys, or else `Blocked` if it has to wait for a lock, a handover or room in a table.
    pub(super) fn refusal(&self, request: &Request, bugs: &mut SeededBugs) -> Option<Refusal> {
        let serves = |part: &Part| self.range.as_ref().is_some_and(|range| part.is_in(range));
        let is_locked = |part: &Part| {
            let held = self.prepared.values().map(|prepared| &prepared.locks);
            !self.prepared.is_empty() && part.locks().conflict_with_any(held)
        };

        let is_served;
        let mut is_blocked = false;
        match request {
            Request::Read(part) => {
                let has_begun_handover = self.last_target != 0;
                is_served = serves(part)
                    || (has_begun_handover && bugs.apply(LayerBug::MovedRangeServes, true));
                let meets_lock = is_locked(part);
                let ignores_locks = bugs.apply(LayerBug::ReadPassesPrepare, meets_lock);
                is_blocked = meets_lock && !ignores_locks;
            }
            // A repeated prepare holds its locks already, and a late one takes none.
            Request::Prepare { id, .. } if self.prepared.contains_key(id) => return None,
            Request::Prepare { id, part, .. } if self.finished.contains(*id) => {
                is_served = serves(part);
            }
            Request::Prepare { part, .. } => {
                let is_full = self.prepared.len() >= OPEN_MAX;
                is_served = serves(part);
                is_blocked = is_locked(part) || is_full || self.is_draining(&part.end());
            }
            Request::Commit(commit) => {
                let part = &commit.part;
                is_served = serves(part);
                // Only a transaction across shards has an id.
                is_blocked = match commit.id {
                    None => is_locked(part),
                    Some(id) if self.finished.contains(id) => false,
                    Some(_) if self.decisions.len() >= OPEN_MAX => true,
                    Some(_) => is_locked(part) || self.is_draining(&part.end()),
                };
            }
            Request::Resolve { at, .. }
            | Request::Delivered { at, .. }
            | Request::Settle { at, .. } => {
                is_served = self.range.as_ref().is_some_and(|range| at.is_in(range));
            }
            Request::Handover { step, .. } => {
                is_served = true;
                is_blocked = self.is_blocked(step);
            }
        }

        if !is_served {
            return Some(Refusal::Moved);
        }
        is_blocked.then_some(Refusal::Blocked)
    }

    /// Executes a request. One that [`Request::is_read`] changes nothing.
    pub(super) fn execute(
        &mut self,
        request: &Request,
        bugs: &mut SeededBugs,
    ) -> Result<Response, Refusal> {
        if let Some(refusal) = self.refusal(request, bugs) {
            return Err(refusal);
        }

        let response = match request {
            Request::Read(part) => {
                let vote = part.vote(&self.values, self.revision);
                Response::Executed(vote.into_answer(self.revision))
            }
            Request::Commit(commit) => self.commit(commit),
            Request::Prepare { id, part, decider } => self.prepare(*id, part, decider, bugs),
            Request::Resolve { id, committed, .. } => {
                self.finished.insert(*id);
                // The locks are released either way. `committed` is `None` after an abort.
                let prepared = self.prepared.remove(id);
                if let (Some(prepared), Some(committed)) = (prepared, *committed) {
                    self.write(&prepared.part, committed);
                }
                Response::Done
            }
            Request::Delivered { id, participant, .. } => {
                if let Some(mut decision) = self.decisions.remove(id) {
                    decision.participants.retain(|other| other != participant);
                    if !decision.participants.is_empty() {
                        self.decisions.insert(*id, decision);
                    }
                }
                Response::Done
            }
            // A transaction that has no decision yet counts as aborted from now on.
            Request::Settle { id, .. } => {
                self.finished.insert(*id);
                self.decision(*id)
            }
            Request::Handover { target, step, .. } => self.hand_over(*target, step, bugs),
        };

        if !request.is_read() {
            self.freeze_if_drained(bugs);
        }
        Ok(response)
    }

    /// Locks the keys of a part and votes. A repeated prepare only votes again.
    fn prepare(
        &mut self,
        id: TransactionId,
        part: &Part,
        decider: &End,
        bugs: &mut SeededBugs,
    ) -> Response {
        if !self.prepared.contains_key(&id) {
            // A late prepare takes no locks, because its transaction is over and would never release them.
            if self.finished.contains(id) {
                return Response::Finished;
            }
            let mut locks = part.locks();
            if bugs.has(LayerBug::LockReleasedEarly) {
                bugs.apply(LayerBug::LockReleasedEarly, locks != locks.only_writes());
                locks = locks.only_writes();
            }
            let prepared = Prepared { part: part.clone(), locks, decider: decider.clone() };
            self.prepared.insert(id, Arc::new(prepared));
        }
        Response::Voted(part.vote(&self.values, self.revision))
    }

    /// Decides a transaction. Its last part needs no locks, because it is executed right here.
    fn commit(&mut self, Commit { id, session, part, votes, participants }: &Commit) -> Response {
        if let Some(id) = *id {
            if self.finished.contains(id) {
                return self.decision(id);
            }
            self.finished.insert(id);
        }

        // A retry of the client gets the stored answer, and is not executed again.
        if let Some(response) = self.sessions.look_up(*session) {
            return response;
        }

        let mut votes = votes.clone();
        votes.join(part.vote(&self.values, self.revision), part);
        let committed = votes.decision();
        let answer = votes.into_answer(committed.revision);

        // There is no answer if a value or the result is too large. Nothing is written then.
        if answer.is_some() {
            self.write(part, committed);
            if let Some(id) = *id {
                let participants = participants.clone();
                self.decisions.insert(id, Decision { committed, at: part.end(), participants });
            }
        }

        self.sessions.record(*session, answer.clone());
        Response::Executed(answer)
    }

    /// Returns what has become of a finished transaction.
    fn decision(&self, id: TransactionId) -> Response {
        let decision = self.decisions.get(&id);
        decision.map_or(Response::Finished, |decision| Response::Committed(decision.committed))
    }

    /// Executes a committed part, and notes the keys that a running handover must send again.
    fn write(&mut self, part: &Part, committed: Committed) {
        self.revision = self.revision.max(committed.revision);
        let written = part.execute(&mut self.values, committed);
        if let Some(outgoing) = &self.outgoing {
            self.changed.extend(written.filter(|key| outgoing.range.contains(key)).cloned());
        }
    }
}
