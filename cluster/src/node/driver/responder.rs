//! Applies committed entries to the state machine, and answers the client requests that wait for
//! them.
//!
//! The rules for answers:
//! * A proposal has succeeded once its own entry (same index and term) was applied.
//! * A proposal was definitely not applied if it never entered the log, or if an entry of another
//!   term was applied at its index.
//! * In all other cases the outcome of a proposal is unknown: at its deadline, when leadership is
//!   lost, and when the node stops.
//! * Reads have no effect, so a failed read is always reported as "not applied".

use tokio::time::Instant;

use super::backups::Backups;
use super::pending::{PENDING_MAX, PendingRequests};
use super::state::AwaitedStates;
use crate::bug::{Bugs, LayerBug};
use crate::kv::{Action, Answer, Applied, Store};
use crate::node::reply::{
    PendingRequest, Query, Reply, ReplyBody, RequestKind, STOPPING, not_applied, rejection_error,
    unknown_outcome,
};
use crate::proto::{ReadKind, Reason};
use crate::raft::{Effect, Entry, NodeId, Position, Term};

/// The state machine and the pending client requests.
pub(crate) struct Responder {
    pub(crate) store: Store,
    pub(crate) bugs: Bugs,
    pub(crate) awaited_states: AwaitedStates,
    pub(crate) backups: Backups,
    /// The bugs that were reached, and whether each was triggered. The driver drains this list.
    pub(super) marks: Vec<(LayerBug, bool)>,
    pending: PendingRequests,
}

impl Responder {
    /// Creates a responder without waiting requests.
    pub(crate) fn new(store: Store, bugs: Bugs) -> Responder {
        let awaited_states = AwaitedStates::default();
        let backups = Backups::default();
        let pending = PendingRequests::default();
        Responder { store, bugs, awaited_states, backups, marks: Vec::new(), pending }
    }

    /// Adds a request, and returns the tag that identifies it in Raft.
    pub(crate) fn add(&mut self, request: PendingRequest) -> u64 {
        self.pending.add(request)
    }

    /// Checks whether no more requests can be added.
    pub(crate) fn is_full(&self) -> bool {
        self.pending.count() >= PENDING_MAX
    }

    /// Returns the number of waiting requests.
    pub(crate) fn count(&self) -> usize {
        self.pending.count()
    }

    /// Returns the deadline of a waiting request.
    pub(crate) fn deadline(&self, tag: u64) -> Option<Instant> {
        self.pending.deadline(tag)
    }

    /// Returns when to next check for expired requests.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.pending.next_deadline()
    }

    /// Carries out an effect that concerns the waiting requests or the state machine.
    pub(crate) fn carry_out(&mut self, effect: Effect, term: Term) {
        match effect {
            Effect::Appended { tag, term, index } => {
                self.pending.appended(tag, Position { term, index });
            }
            Effect::AckEarly { tag } => self.answer_early(tag, term),
            Effect::Rejected { tag, reason } | Effect::ReadFailed { tag, reason } => {
                self.answer_tag(tag, Reply::error(term, rejection_error(reason)));
            }
            Effect::Apply(entries) => entries.into_iter().for_each(|entry| self.apply(entry, term)),
            // A lease read ends here too if it was confirmed by a quorum instead of the lease.
            Effect::ReadReady { tag, .. } => {
                if let Some(RequestKind::Read(query) | RequestKind::LeaseRead(query)) =
                    self.pending.get(tag)
                {
                    let reply = self.read(query, ReadKind::Index, term);
                    self.answer_tag(tag, reply);
                }
            }
            Effect::LeaseReady { tag, .. } => {
                if let Some(RequestKind::LeaseRead(query)) = self.pending.get(tag) {
                    let reply = self.read(query, ReadKind::Lease, term);
                    self.answer_tag(tag, reply);
                }
            }
            Effect::ChangeDone { tag } => {
                self.answer_tag(tag, Reply::new(term, ReplyBody::Changed))
            }
            Effect::TransferEnded { tag, moved: false } => {
                let message = "the target did not take over within an election timeout";
                self.answer_tag(
                    tag,
                    Reply::error(term, unknown_outcome(Reason::Deadline, message)),
                );
            }
            // The driver handles these effects itself.
            Effect::SetTimer(_)
            | Effect::StopTimer(_)
            | Effect::Persist(_)
            | Effect::Send(_)
            | Effect::Role { .. }
            | Effect::SendSnapshot { .. }
            | Effect::Forgotten(_)
            | Effect::Restore(_)
            | Effect::Membership(_)
            | Effect::TransferEnded { moved: true, .. }
            | Effect::Mark(..) => {}
        }
    }

    /// Replaces the state machine and returns the old one. Waiting proposals get an unknown
    /// outcome, because the new state may or may not include them.
    pub(crate) fn restore(&mut self, store: Store, term: Term) -> Store {
        self.lose_leadership(term);
        std::mem::replace(&mut self.store, store)
    }

    /// Answers a read from the current state. `kind` tells the client how recent that state is.
    pub(crate) fn read(&self, query: &Query, kind: ReadKind, term: Term) -> Reply {
        let applied = self.store.applied();
        let outcome = match query {
            Query::Key(key) => {
                // For a single key, only a stale read reports the applied index.
                let applied = if kind == ReadKind::Stale { applied } else { 0 };
                ReplyBody::Value(self.store.read(key), kind, applied)
            }
            Query::Range(read) => ReplyBody::Range(self.store.range(read), kind, applied),
            Query::Transaction(transaction) => match self.store.query(transaction) {
                Some(result) => ReplyBody::Transaction(result, kind),
                None => ReplyBody::Answer(Answer::TooLarge),
            },
        };
        Reply::new(term, outcome)
    }

    /// Answers a leadership transfer after `leader` has taken over.
    pub(crate) fn leadership_moved(&mut self, tag: u64, leader: Option<NodeId>, term: Term) {
        self.answer_tag(tag, Reply::new(term, ReplyBody::Moved(leader)));
    }

    /// Applies an entry, and answers the proposals that were appended at its index.
    fn apply(&mut self, entry: Entry, term: Term) {
        if self.bugs.has_layer(LayerBug::ExpiryIgnoresRenewal)
            && let Some(is_outdated) = self.store.is_outdated_expiry(&entry)
        {
            self.marks.push((LayerBug::ExpiryIgnoresRenewal, is_outdated));
        }
        let applied = self.store.apply_entry(&entry);
        self.awaited_states.applied(&self.store);
        while let Some((proposed_in, request)) = self.pending.take_applied(entry.index) {
            let reply = match &applied {
                Some(Applied { answer, replayed }) if proposed_in == entry.term => {
                    let outcome = ReplyBody::Answer(answer.clone());
                    Reply { term, replayed: *replayed, outcome }
                }
                _ => {
                    let message = format!("an entry of term {} took its place", entry.term);
                    Reply::error(term, not_applied(Reason::Superseded, message))
                }
            };
            request.reply.send(reply);
        }
    }

    /// Implements the bug `ack-on-append`: answers a write or delete with success before it is
    /// committed. A compare-and-set and a new session still have to wait, because their answers
    /// depend on the state.
    fn answer_early(&mut self, tag: u64, term: Term) {
        let Some(RequestKind::Command(command)) = self.pending.get(tag) else { return };
        if matches!(command.action, Action::Write { .. } | Action::Delete { .. }) {
            self.answer_tag(tag, Reply::new(term, ReplyBody::Answer(Answer::Done)));
        }
    }

    fn answer_tag(&mut self, tag: u64, reply: Reply) {
        if let Some(request) = self.pending.take(tag) {
            request.reply.send(reply);
        }
    }

    /// Answers the requests whose deadline has passed.
    pub(crate) fn expire(&mut self, now: Instant, term: Term) {
        for request in self.pending.take_expired(now) {
            give_up(request, term, Reason::Deadline, "the deadline passed");
        }
    }

    /// Answers all proposals with an unknown outcome, because another leader may still commit their
    /// entries.
    pub(crate) fn lose_leadership(&mut self, term: Term) {
        for request in self.pending.take_proposals() {
            give_up(request, term, Reason::LeadershipLost, "this node no longer leads");
        }
    }

    /// Answers all waiting requests.
    pub(crate) fn stop(&mut self, term: Term, storage_failed: bool) {
        let (reason, message) = if storage_failed {
            (Reason::StorageFailed, "writing to the log failed")
        } else {
            (Reason::Stopping, STOPPING)
        };
        for request in self.pending.take_all() {
            give_up(request, term, reason, message);
        }
    }
}

/// Gives up on a pending request. A read definitely fails; any other request may still take effect.
fn give_up(request: PendingRequest, term: Term, reason: Reason, message: &str) {
    let error = match request.kind {
        RequestKind::Read(_) | RequestKind::LeaseRead(_) | RequestKind::StaleRead(_) => {
            not_applied(reason, message)
        }
        RequestKind::Command(_) | RequestKind::Transfer(_) | RequestKind::Change(_) => {
            unknown_outcome(reason, message)
        }
    };
    request.reply.send(Reply::error(term, error));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use tokio::sync::oneshot::{self, Receiver};

    use super::*;
    use crate::kv::Command;
    use crate::node::reply::ReplyTo;
    use crate::proto::ErrorCode;
    use crate::raft::Payload;

    /// Creates a responder with one waiting write, which was appended at index 5 in term 1.
    fn appended() -> (Responder, Receiver<Reply>) {
        let mut responder = Responder::new(Store::new(Bugs::NONE), Bugs::NONE);
        let (reply, received) = oneshot::channel();
        let kind = RequestKind::Command(write());
        let deadline = Instant::now() + Duration::from_secs(1);
        let tag = responder.add(PendingRequest { kind, deadline, reply: ReplyTo::Call(reply) });
        responder.carry_out(Effect::Appended { tag, term: 1, index: 5 }, 1);
        (responder, received)
    }

    fn write() -> Command {
        let action = Action::Write { key: Bytes::new(), value: Bytes::new() };
        Command { session: 0, sequence: 0, acknowledged: 0, action }
    }

    fn apply(responder: &mut Responder, term: Term) {
        let payload = Payload::Command(write().encode());
        responder.carry_out(Effect::Apply(vec![Entry { term, index: 5, payload }]), term);
    }

    fn error(mut received: Receiver<Reply>) -> (ErrorCode, Reason) {
        match received.try_recv().unwrap().outcome {
            ReplyBody::Error(error) => (error.code(), error.reason()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_write_is_ok_when_its_own_entry_is_applied() {
        let (mut responder, mut received) = appended();
        apply(&mut responder, 1);
        assert_eq!(received.try_recv().unwrap().outcome, ReplyBody::Answer(Answer::Done));
    }

    #[test]
    fn a_write_is_definitely_not_applied_when_another_entry_took_its_place() {
        let (mut responder, received) = appended();
        apply(&mut responder, 2);
        assert_eq!(error(received), (ErrorCode::DefinitelyNotApplied, Reason::Superseded));
    }

    #[test]
    fn a_write_is_unknown_at_its_deadline_without_leadership_and_at_the_end() {
        let (mut responder, received) = appended();
        responder.expire(Instant::now() + Duration::from_secs(2), 1);
        assert_eq!(error(received), (ErrorCode::UnknownOutcome, Reason::Deadline));
        let (mut responder, received) = appended();
        responder.lose_leadership(2);
        assert_eq!(error(received), (ErrorCode::UnknownOutcome, Reason::LeadershipLost));
        let (mut responder, received) = appended();
        responder.stop(1, true);
        assert_eq!(error(received), (ErrorCode::UnknownOutcome, Reason::StorageFailed));
    }

    #[test]
    fn a_write_is_unknown_once_the_state_was_replaced() {
        let (mut responder, received) = appended();
        let mut store = Store::new(Bugs::NONE);
        // The write waits at index 5. A state at index 9 does not show which entry was there.
        store.skip(9);
        responder.restore(store, 2);
        assert_eq!(error(received), (ErrorCode::UnknownOutcome, Reason::LeadershipLost));
        assert_eq!(responder.store.applied(), 9);
    }

    #[test]
    fn a_read_that_waits_too_long_is_definite_and_survives_a_lost_leadership() {
        let mut responder = Responder::new(Store::new(Bugs::NONE), Bugs::NONE);
        let (reply, mut received) = oneshot::channel();
        let deadline = Instant::now() + Duration::from_secs(1);
        responder.add(PendingRequest {
            kind: RequestKind::Read(Query::Key(Bytes::new())),
            deadline,
            reply: ReplyTo::Call(reply),
        });
        responder.lose_leadership(2);
        assert!(received.try_recv().is_err(), "Raft itself says when a read has failed");
        responder.expire(deadline, 2);
        assert_eq!(error(received), (ErrorCode::DefinitelyNotApplied, Reason::Deadline));
    }
}
