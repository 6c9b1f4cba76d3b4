//! The session table of a shard, with the limits of [`kv::sessions`](crate::kv::sessions).
//!
//! An answer is stored in the shard that decides the transaction. A retry has the same keys, so the
//! same shard decides it, or a shard that has inherited the table in a handover.
//!
//! The ordinary Raft group hands out session numbers in increasing order, and a shard learns of a
//! session from its first write. To tell a new session from an evicted one, the shard evicts the
//! lowest number first, and refuses all numbers up to that one.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::protocol::Response;
use super::transaction::{BoundedResult, SessionTag};
use crate::kv::sessions::{ANSWERS_MAX, SESSION_BYTES_MAX, SESSIONS_MAX, TOTAL_BYTES_MAX};

/// The sessions that have written to a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Sessions {
    /// The answers, by session and sequence number.
    pub(super) answers: OrdMap<(u64, u64), BoundedResult>,
    table: OrdMap<u64, Session>,
    /// The highest session that was evicted.
    evicted: u64,
    bytes: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Session {
    /// The answers up to this sequence number are no longer stored.
    floor: u64,
    answers: usize,
    bytes: usize,
}

pub(super) fn size(answer: &BoundedResult) -> usize {
    answer.as_ref().map_or(0, |result| result.size())
}

impl Sessions {
    /// Returns the response to an operation that must not be executed. Returns `None` if the
    /// operation is new, or has no session (0).
    pub(super) fn look_up(&self, tag: SessionTag) -> Option<Response> {
        let SessionTag { session, sequence, .. } = tag;
        if session == 0 {
            None
        } else if session <= self.evicted {
            Some(Response::SessionExpired)
        } else if let Some(answer) = self.answers.get(&(session, sequence)) {
            Some(Response::Replayed(answer.clone()))
        } else {
            (sequence <= self.table.get(&session)?.floor).then_some(Response::SessionStale)
        }
    }

    /// Stores the answer to a new operation, and drops those that the client has acknowledged.
    ///
    /// Session 0 means that the client has no session, so nothing is stored.
    pub(super) fn record(&mut self, tag: SessionTag, answer: BoundedResult) {
        let SessionTag { session: id, sequence, acknowledged } = tag;
        if id == 0 {
            return;
        }
        self.insert((id, sequence), answer);
        // A client cannot acknowledge the operation that it is sending.
        self.drop_up_to(id, acknowledged.min(sequence.saturating_sub(1)));
        // A session over its limits loses its oldest answers. A single answer may have any size.
        while let Some(Session { answers, bytes, .. }) = self.table.get(&id).copied()
            && (answers > ANSWERS_MAX || (bytes > SESSION_BYTES_MAX && answers > 1))
            && let Some(lowest) = self.lowest_answer(id)
        {
            self.drop_up_to(id, lowest);
        }
        // A table over its limits loses whole sessions.
        while (self.table.len() > SESSIONS_MAX || self.bytes > TOTAL_BYTES_MAX)
            && let Some(&(oldest, _)) = self.table.get_min()
        {
            self.drop_up_to(oldest, u64::MAX);
            self.table.remove(&oldest);
            self.evicted = oldest;
        }
    }

    fn insert(&mut self, key: (u64, u64), answer: BoundedResult) {
        let (id, _) = key;
        let session = self.table.entry(id).or_default();
        session.answers += 1;
        session.bytes += size(&answer);
        self.bytes += size(&answer);
        self.answers.insert(key, answer);
    }

    fn lowest_answer(&self, id: u64) -> Option<u64> {
        let (&(session, sequence), _) = self.answers.get_next(&(id, 0))?;
        (session == id).then_some(sequence)
    }

    /// Drops the answers of a session up to the sequence number `floor`.
    fn drop_up_to(&mut self, id: u64, floor: u64) {
        let mut answers = 0;
        let mut bytes = 0;
        while let Some(lowest) = self.lowest_answer(id).filter(|lowest| *lowest <= floor) {
            answers += 1;
            bytes += self.answers.remove(&(id, lowest)).map_or(0, |answer| size(&answer));
        }
        self.bytes -= bytes;
        if let Some(session) = self.table.get_mut(&id) {
            session.floor = session.floor.max(floor);
            session.answers -= answers;
            session.bytes -= bytes;
        }
    }

    /// Returns everything but the answers, which travel in pieces.
    pub(super) fn without_answers(&self) -> Sessions {
        Sessions { answers: OrdMap::new(), ..self.clone() }
    }

    /// Completes a handover. The source has read `later` after the answers that are here. It may
    /// have dropped some of them in between. So this takes the sessions of `later`, and keeps only
    /// the answers above each session's `floor`, the sequence number up to which answers are dropped.
    pub(super) fn adopt(&mut self, later: &Sessions) {
        let answers = std::mem::take(&mut self.answers);
        let floors = later
            .table
            .iter()
            .map(|(id, &Session { floor, .. })| (*id, Session { floor, ..Session::default() }));
        *self = Sessions { table: floors.collect(), evicted: later.evicted, ..Sessions::default() };
        for ((id, sequence), answer) in answers {
            if later.table.get(&id).is_some_and(|session| sequence > session.floor) {
                self.insert((id, sequence), answer);
            }
        }
    }
}
