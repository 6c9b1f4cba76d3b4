//! The pending requests of a simulated node. They are answered by the same rules as in the real
//! server.
//!
//! A proposal succeeds once its own entry is applied. It fails if it never entered the log or
//! another entry was committed in its place, and its outcome is unknown if leadership is lost.
//! Reads have no effect.

use super::requests::{Call, Reply, Request, RequestKind};
use crate::kv::{Action, Answer, Applied, Command, Store};
use crate::raft::{Index, Position, Term};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The unanswered requests of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct Server {
    waiting: BTreeMap<u64, WaitingRequest>,
    by_index: BTreeMap<Index, Vec<(Term, u64)>>,
}

/// A request, with the position of its entry if it has one.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingRequest {
    pub(super) request: Request,
    position: Option<Position>,
}

impl Server {
    pub(super) fn add(&mut self, tag: u64, request: Request) {
        self.waiting.insert(tag, WaitingRequest { request, position: None });
    }

    pub(super) fn appended(&mut self, tag: u64, position: Position) {
        if let Some(waiting) = self.waiting.get_mut(&tag) {
            waiting.position = Some(position);
            self.by_index.entry(position.index).or_default().push((position.term, tag));
        }
    }

    pub(super) fn take(&mut self, tag: u64) -> Option<Request> {
        Some(self.waiting.remove(&tag)?.request)
    }

    pub(super) fn get(&self, tag: u64) -> Option<(Request, Option<Position>)> {
        self.waiting.get(&tag).map(|waiting| (waiting.request, waiting.position))
    }

    /// Returns the requests whose outcome an applied entry decides, with their answers.
    pub(super) fn applied(
        &mut self,
        index: Index,
        term: Term,
        applied: Option<&Applied>,
    ) -> Vec<(Request, Reply)> {
        let decided = self.by_index.remove(&index).unwrap_or_default();
        // If the terms differ, the entry of another leader has taken the index of the proposal.
        let reply = |(proposed_term, tag)| {
            let request = self.take(tag)?;
            let reply = match applied {
                Some(applied) if proposed_term == term => to_reply(&applied.answer),
                _ => Reply::Refused("superseded"),
            };
            Some((request, reply))
        };
        decided.into_iter().filter_map(reply).collect()
    }

    /// Removes and returns all proposals, because this node no longer leads and cannot decide their
    /// outcome.
    pub(super) fn lose_leadership(&mut self) -> Vec<Request> {
        self.by_index.clear();
        let (lost, kept) = std::mem::take(&mut self.waiting)
            .into_iter()
            .partition(|(_, waiting)| !is_read(waiting.request.kind));
        self.waiting = kept;
        let lost: BTreeMap<u64, WaitingRequest> = lost;
        lost.into_values().map(|waiting| waiting.request).collect()
    }

    /// Drops all requests, because the node has crashed.
    pub(super) fn clear(&mut self) {
        self.waiting.clear();
        self.by_index.clear();
    }
}

pub(super) fn is_read(kind: RequestKind) -> bool {
    matches!(kind, RequestKind::Call(Call::Read { .. }))
}

/// Checks whether a request succeeds unconditionally, as writes and deletes do.
pub(super) fn always_succeeds(kind: RequestKind) -> bool {
    matches!(kind, RequestKind::Call(Call::Write { .. } | Call::Delete { .. }))
}

fn to_reply(answer: &Answer) -> Reply {
    match *answer {
        Answer::Done | Answer::Swapped => Reply::Done,
        Answer::Mismatch => Reply::Mismatch,
        Answer::Opened(session) => Reply::Opened(session),
        Answer::SessionExpired => Reply::Refused("session-expired"),
        // The command may have been applied, but its answer is no longer kept.
        Answer::SessionStale => Reply::Unknown,
        Answer::Malformed => Reply::Refused("malformed"),
        // These clients only write, compare-and-set and delete.
        Answer::Transaction(_)
        | Answer::Leased { .. }
        | Answer::LeaseNotFound
        | Answer::Acquired(_)
        | Answer::Released
        | Answer::Held(_)
        | Answer::TooLarge => Reply::Unknown,
    }
}

/// Encodes a request as a command. `decided` is set if a bug has already decided the
/// compare-and-set.
pub(super) fn command(request: &Request, decided: bool) -> Arc<[u8]> {
    let value = |value: i64| Bytes::copy_from_slice(&value.to_le_bytes());
    let action = match request.kind {
        // A read never gets here, because the caller serves it without a log entry. It is listed
        // only to complete the match.
        RequestKind::OpenSession | RequestKind::Call(Call::Read { .. }) => Action::OpenSession,
        RequestKind::Call(Call::Write { key, value: to }) => {
            Action::Write { key: encode_key(key), value: value(to) }
        }
        RequestKind::Call(Call::Delete { key }) => Action::Delete { key: encode_key(key) },
        RequestKind::Call(Call::Cas { key, from, to }) => {
            Action::Cas { key: encode_key(key), from: from.map(value), to: value(to), decided }
        }
    };
    let (session, sequence) = match request.kind {
        RequestKind::OpenSession => (0, 0),
        RequestKind::Call(_) => (request.session, request.sequence),
    };
    Command { session, sequence, acknowledged: sequence.saturating_sub(1), action }.encode()
}

/// Returns the value of a key.
pub(super) fn read(store: &Store, key: u64) -> Option<i64> {
    let value = store.read(&encode_key(key))?;
    decode_value(value.as_ref())
}

/// Checks whether a compare-and-set would succeed now.
pub(super) fn matches(store: &Store, key: u64, from: Option<i64>) -> bool {
    read(store, key) == from
}

fn encode_key(key: u64) -> Bytes {
    Bytes::copy_from_slice(&key.to_le_bytes())
}

pub(super) fn decode_key(key: &[u8]) -> Option<u64> {
    key.try_into().ok().map(u64::from_le_bytes)
}

pub(super) fn decode_value(value: &[u8]) -> Option<i64> {
    value.try_into().ok().map(i64::from_le_bytes)
}
