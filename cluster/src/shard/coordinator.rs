//! Leads a client's transaction through its shards, in the order of their keys.
//!
//! The coordinator prepares one shard after another, and asks the last one to commit. It cuts each
//! part only when it is needed, by the newest map, so a split between two parts does no harm. If a
//! coordinator dies, the shards finish without it (see `duties`).

use bytes::Bytes;

use super::map::{End, Shard, ShardMap};
use super::part::{Part, Vote};
use super::protocol::{Commit, Request, Response};
use super::transaction::{SessionTag, TransactionId};
use crate::kv::{KeyRange, Transaction};

/// One attempt at a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Coordinator {
    id: TransactionId,
    session: SessionTag,
    whole: Part,
    /// The keys below this one are prepared.
    from: Bytes,
    votes: Vote,
    /// Where the prepared parts end.
    participants: Vec<End>,
    /// The range that the current request was cut by, and that request.
    current: Option<(KeyRange, Request)>,
}

impl Coordinator {
    pub(super) fn new(id: TransactionId, session: SessionTag, transaction: Transaction) -> Self {
        // A read may be aborted while its commit is on the way. The answer of that commit was not
        // protected by locks, so it must not be stored for a retry.
        let session = if transaction.is_read() { SessionTag::default() } else { session };
        Coordinator::of_part(id, session, Part::whole(transaction))
    }

    fn of_part(id: TransactionId, session: SessionTag, whole: Part) -> Coordinator {
        let from = Bytes::new();
        let votes = Vote::new();
        let participants = Vec::new();
        Coordinator { id, session, whole, from, votes, participants, current: None }
    }

    /// Returns a new attempt at the same transaction.
    pub(super) fn restarted(&self, id: TransactionId) -> Coordinator {
        Coordinator::of_part(id, self.session, self.whole.clone())
    }

    /// Checks whether the client's operation takes effect at most once, however often it is sent.
    pub(super) fn is_repeatable(&self) -> bool {
        self.session.session != 0 || self.whole.is_read()
    }

    /// Checks whether the current request can make a write take effect.
    pub(super) fn is_committing(&self) -> bool {
        matches!(self.current, Some((_, Request::Commit(_)))) && !self.whole.is_read()
    }

    /// Checks whether a request of this attempt can make it take effect twice if it is sent twice.
    pub(super) fn can_take_effect_twice(&self) -> bool {
        !self.is_repeatable() && self.participants.is_empty()
    }

    /// Returns the shards that hold locks for this attempt, each with its id.
    pub(super) fn prepared_shards<'a>(
        &self,
        map: &'a ShardMap,
    ) -> impl Iterator<Item = (&'a Shard, TransactionId)> {
        self.participants.iter().map(|end| (map.shard_before(end), self.id))
    }

    /// Returns the request to send according to `map`, and whether it differs from the last one.
    pub(super) fn request(&mut self, map: &ShardMap) -> (&Request, bool) {
        let start = self.whole.first_key(&self.from);
        let range = KeyRange { end: map.shard_of(&start).range.end.clone(), start };
        let current = self.current.take().filter(|(cut_by, _)| *cut_by == range);
        let is_new = current.is_none();
        let current = current.unwrap_or_else(|| (range.clone(), self.cut(&range)));
        let (_, request) = self.current.insert(current);
        (&*request, is_new)
    }

    /// Returns the request for the keys in `range`: a prepare if later keys remain, and otherwise
    /// the read or commit that ends the transaction.
    fn cut(&self, range: &KeyRange) -> Request {
        let part = self.whole.within(range);
        // The shard with the transaction's last key decides it.
        let decider = self.whole.end();
        let is_alone = self.participants.is_empty();
        if decider > End::of(range) {
            Request::Prepare { id: self.id, part, decider }
        } else if is_alone && part.is_read() {
            Request::Read(part)
        } else {
            Request::Commit(Box::new(Commit {
                id: (!is_alone).then_some(self.id),
                session: self.session,
                part,
                votes: self.votes.clone(),
                participants: self.participants.clone(),
            }))
        }
    }

    /// Takes the response to the current request. Returns it if it ends this attempt, together with
    /// the requests that release the locks.
    pub(super) fn advance(&mut self, response: Response) -> Option<(Response, Vec<Request>)> {
        match (self.current.take(), response) {
            (Some((range, Request::Prepare { part, .. })), Response::Voted(vote)) => {
                self.votes.join(vote, &part);
                self.participants.push(part.end());
                self.from = range.end;
                None
            }
            // The deciding shard delivers a commit itself.
            (_, response @ (Response::Executed(Some(_)) | Response::Committed(_))) => {
                Some((response, Vec::new()))
            }
            (_, response) => Some((response, self.aborts())),
        }
    }

    /// Returns the requests that abort this attempt. They may be sent only if it cannot commit any more.
    pub(super) fn aborts(&self) -> Vec<Request> {
        let unanswered = match &self.current {
            Some((_, Request::Prepare { part, .. })) => Some(part.end()),
            _ => None,
        };
        let abort = |at| Request::Resolve { id: self.id, at, committed: None, decider: None };
        self.participants.iter().cloned().chain(unanswered).map(abort).collect()
    }
}
