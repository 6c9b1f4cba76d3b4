//! The session table: the commands that were already applied, and their answers.
//!
//! A client that gets no answer sends its command again, and both copies may end up in the log. The
//! table prevents the second copy from taking effect. It is part of the replicated state and
//! changes only when entries are applied, so all nodes agree on it, and a new leader knows the
//! earlier answers.
//!
//! The table is bounded in two ways:
//!
//! * With more than `SESSIONS_MAX` sessions, the least recently used one is evicted, and its
//!   commands are answered with "expired". Use is measured in log indexes, not in time, so all
//!   nodes evict the same session.
//! * With more than `ANSWERS_MAX` answers in a session, the one with the lowest sequence number
//!   is dropped, and its command is answered with "stale" if it is retried.
//!
//! The answers to transactions contain values. Their total size is therefore limited too. A session
//! that exceeds `SESSION_BYTES_MAX` drops answers. If all sessions together exceed
//! `TOTAL_BYTES_MAX`, sessions are evicted.
//!
//! A retried command is rejected once its answer or session is gone, because the command may
//! already have been applied.

use std::collections::BTreeMap;

use imbl::OrdMap;

use super::Answer;
use crate::raft::Index;

/// The maximum number of open sessions.
pub(crate) const SESSIONS_MAX: usize = 4096;
/// The maximum number of stored answers for each session.
pub(crate) const ANSWERS_MAX: usize = 1024;
/// The maximum size of the values in the stored answers of a session, in bytes.
pub(crate) const SESSION_BYTES_MAX: usize = 4 << 20;
/// The maximum size of the values in the stored answers of all sessions, in bytes.
pub(crate) const TOTAL_BYTES_MAX: usize = 64 << 20;

/// The sessions of all clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sessions {
    pub(super) table: OrdMap<u64, Session>,
    /// Sessions in LRU order, keyed by the index of their last use. The first is evicted next.
    pub(super) by_use: OrdMap<Index, u64>,
    pub(super) evicted: u64,
    /// The size of the values in all stored answers.
    pub(super) bytes: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Session {
    /// The index of the last command that used this session.
    pub(super) used: Index,
    /// The answers to commands up to this sequence number are no longer stored.
    pub(super) floor: u64,
    pub(super) answers: BTreeMap<u64, Answer>,
    /// The size of the values in the stored answers.
    pub(super) bytes: usize,
}

impl Session {
    /// Removes the stored answer with the lowest sequence number.
    fn drop_lowest(&mut self) {
        if let Some((sequence, answer)) = self.answers.pop_first() {
            self.floor = self.floor.max(sequence);
            self.bytes -= value_bytes(&answer);
        }
    }
}

/// Returns the size of the values in an answer. Only transactions return values.
pub(super) fn value_bytes(answer: &Answer) -> usize {
    match answer {
        Answer::Transaction(result) => result.size(),
        _ => 0,
    }
}

/// The result of looking up a command in the session table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// The command was not applied yet.
    New,
    /// The command was applied, with this answer.
    Applied(Answer),
    /// The answer is no longer stored.
    Stale,
    /// The session does not exist.
    Expired,
}

impl Sessions {
    /// Opens a session. The session ID is the index of its log entry.
    pub(super) fn open(&mut self, index: Index) {
        if self.table.len() >= SESSIONS_MAX {
            self.evict();
        }
        self.table.insert(index, Session { used: index, ..Session::default() });
        self.by_use.insert(index, index);
    }

    /// Removes the least recently used session.
    fn evict(&mut self) {
        if let Some((used, id)) = self.by_use.get_min().copied() {
            self.by_use.remove(&used);
            self.bytes -= self.table.remove(&id).map_or(0, |session| session.bytes);
            self.evicted += 1;
        }
    }

    /// Looks up a command, and records that its session was used at `index`.
    pub(super) fn look_up(&mut self, index: Index, id: u64, sequence: u64) -> Lookup {
        let Some(session) = self.table.get_mut(&id) else { return Lookup::Expired };
        self.by_use.remove(&session.used);
        session.used = index;
        self.by_use.insert(index, id);
        match session.answers.get(&sequence) {
            Some(answer) => Lookup::Applied(answer.clone()),
            None if sequence <= session.floor => Lookup::Stale,
            None => Lookup::New,
        }
    }

    /// Stores the answer to command `sequence` of session `id`, and drops the answers up to
    /// `acknowledged`. Then enforces the limits: the session loses its lowest answers, and the
    /// table loses whole sessions.
    pub(super) fn record(&mut self, id: u64, sequence: u64, acknowledged: u64, answer: Answer) {
        let Some(session) = self.table.get_mut(&id) else { return };
        let bytes_before = session.bytes;
        session.bytes += value_bytes(&answer);
        if let Some(replaced) = session.answers.insert(sequence, answer) {
            session.bytes -= value_bytes(&replaced);
        }

        // A client cannot acknowledge the command that it is sending, because it has no answer yet.
        let acknowledged = acknowledged.min(sequence.saturating_sub(1));
        if acknowledged > session.floor {
            while session.answers.keys().next().is_some_and(|lowest| *lowest <= acknowledged) {
                session.drop_lowest();
            }
            session.floor = acknowledged;
        }

        // The last answer stays even if it exceeds the size limit alone.
        while session.answers.len() > ANSWERS_MAX
            || (session.bytes > SESSION_BYTES_MAX && session.answers.len() > 1)
        {
            session.drop_lowest();
        }

        self.bytes = self.bytes + session.bytes - bytes_before;
        while self.bytes > TOTAL_BYTES_MAX {
            self.evict();
        }
    }

    /// Returns the number of open sessions.
    pub(crate) fn open_count(&self) -> usize {
        self.table.len()
    }

    /// Returns the number of sessions evicted so far.
    pub(crate) fn evicted_count(&self) -> u64 {
        self.evicted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_kept_until_it_is_acknowledged() {
        let mut sessions = Sessions::default();
        sessions.open(1);
        assert_eq!(sessions.look_up(2, 1, 1), Lookup::New);
        sessions.record(1, 1, 0, Answer::Swapped);
        assert_eq!(sessions.look_up(3, 1, 1), Lookup::Applied(Answer::Swapped));
        sessions.record(1, 2, 1, Answer::Done);
        assert_eq!(sessions.look_up(4, 1, 1), Lookup::Stale);
        assert_eq!(sessions.look_up(5, 1, 2), Lookup::Applied(Answer::Done));
        assert_eq!(sessions.look_up(6, 9, 1), Lookup::Expired);
    }

    #[test]
    fn a_client_that_acknowledges_too_much_still_gets_its_answer_again() {
        let mut sessions = Sessions::default();
        sessions.open(1);
        sessions.record(1, 5, u64::MAX, Answer::Done);
        assert_eq!(sessions.look_up(2, 1, 5), Lookup::Applied(Answer::Done));
        assert_eq!(sessions.look_up(3, 1, 4), Lookup::Stale);
    }

    #[test]
    fn the_session_used_longest_ago_is_evicted_first() {
        let mut sessions = Sessions::default();
        for index in 1..=SESSIONS_MAX as u64 {
            sessions.open(index);
        }

        let next = SESSIONS_MAX as u64 + 1;
        assert_eq!(sessions.look_up(next, 1, 1), Lookup::New);
        sessions.open(next + 1);

        assert_eq!(sessions.open_count(), SESSIONS_MAX);
        assert_eq!(sessions.evicted_count(), 1);
        assert_eq!(
            sessions.look_up(next + 2, 1, 1),
            Lookup::New,
            "session 1 was used again, so it stays"
        );
        assert_eq!(
            sessions.look_up(next + 3, 2, 1),
            Lookup::Expired,
            "session 2 was used longest ago"
        );
    }

    #[test]
    fn the_window_of_a_session_is_bounded() {
        let mut sessions = Sessions::default();
        sessions.open(1);
        for sequence in 1..=ANSWERS_MAX as u64 + 10 {
            sessions.record(1, sequence, 0, Answer::Done);
        }
        assert_eq!(sessions.look_up(2, 1, 10), Lookup::Stale);
        assert_eq!(sessions.look_up(3, 1, 11), Lookup::Applied(Answer::Done));
    }
}
