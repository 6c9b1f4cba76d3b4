//! Sends the state of a shard in small pieces, so that no step of a node takes long.
//!
//! A handover sends some of the items. A snapshot for a follower that is too far behind sends all of
//! them, from a copy of the machine, and waits for an acknowledgement after each piece.

use std::iter::Peekable;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Time;
use super::handover::Opening;
use super::machine::{Decision, Machine, Prepared};
use super::transaction::{BoundedResult, TransactionId};
use crate::kv::StoredValue;
use crate::raft::{NodeId, Snapshot, Term};

/// A small part of a [`Machine`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Fragment {
    /// A key with its value, or without one if it was deleted.
    Value(Bytes, Option<StoredValue>),
    Answer((u64, u64), BoundedResult),
    Opening(Box<Opening>),
    /// The first item of a snapshot: the machine without its large collections.
    Head(Box<Machine>),
    Changed(Bytes),
    Prepared(TransactionId, Arc<Prepared>),
    Decision(TransactionId, Decision),
}

/// Takes the next items, until they have at least `size` bytes.
pub(super) fn take_piece(items: &mut impl Iterator<Item = Fragment>, size: usize) -> Vec<Fragment> {
    let mut piece = Vec::new();
    let mut bytes = 0;
    while bytes < size
        && let Some(item) = items.next()
    {
        let encoded_size =
            postcard::serialize_with_flavor(&item, postcard::ser_flavors::Size::default());
        // The constant limits the number of items, each of which costs the receiver an insertion.
        bytes += 64 + encoded_size.unwrap_or(size);
        piece.push(item);
    }
    piece
}

impl Machine {
    /// Splits the machine into items. The first is the machine itself, with its large tables
    /// emptied.
    fn into_items(mut self) -> impl Iterator<Item = Fragment> + Send {
        use std::mem::take;
        let values = take(&mut self.values).into_iter().map(|(k, v)| Fragment::Value(k, Some(v)));
        let answers =
            take(&mut self.sessions.answers).into_iter().map(|(k, a)| Fragment::Answer(k, a));
        let changed = take(&mut self.changed).into_iter().map(Fragment::Changed);
        let prepared =
            take(&mut self.prepared).into_iter().map(|(id, p)| Fragment::Prepared(id, p));
        let decisions =
            take(&mut self.decisions).into_iter().map(|(id, d)| Fragment::Decision(id, d));
        let head = [Fragment::Head(Box::new(self))].into_iter();
        head.chain(values).chain(answers).chain(changed).chain(prepared).chain(decisions)
    }

    pub(super) fn insert(&mut self, item: Fragment) {
        match item {
            Fragment::Value(key, Some(stored)) => drop(self.values.insert(key, stored)),
            Fragment::Value(key, None) => drop(self.values.remove(&key)),
            Fragment::Answer(key, answer) => drop(self.sessions.answers.insert(key, answer)),
            Fragment::Opening(opening) => self.open(*opening),
            Fragment::Head(head) => *self = *head,
            Fragment::Changed(key) => drop(self.changed.insert(key)),
            Fragment::Prepared(id, prepared) => drop(self.prepared.insert(id, prepared)),
            Fragment::Decision(id, decision) => drop(self.decisions.insert(id, decision)),
        }
    }
}

/// A piece of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Piece {
    /// The term of the sender.
    term: Term,
    snapshot: Snapshot,
    /// Counted from 0.
    number: u64,
    items: Vec<Fragment>,
    is_last: bool,
}

/// A snapshot that a leader is sending.
pub(super) struct SnapshotSender {
    term: Term,
    pub(super) snapshot: Snapshot,
    items: Peekable<Box<dyn Iterator<Item = Fragment> + Send>>,
    /// The number of pieces that were sent.
    pub(super) sent: u64,
    /// When the transfer has failed, unless the latest piece is acknowledged.
    pub(super) until: Time,
}

impl SnapshotSender {
    pub(super) fn new(term: Term, snapshot: Snapshot, machine: Machine) -> SnapshotSender {
        let items: Box<dyn Iterator<Item = Fragment> + Send> = Box::new(machine.into_items());
        SnapshotSender { term, snapshot, items: items.peekable(), sent: 0, until: 0 }
    }

    /// Returns the next piece, or `None` after the last one.
    pub(super) fn next_piece(&mut self, size: usize) -> Option<Piece> {
        self.items.peek()?;
        let items = take_piece(&mut self.items, size);
        let term = self.term;
        let snapshot = self.snapshot.clone();
        let number = self.sent;
        self.sent += 1;
        Some(Piece { term, snapshot, number, items, is_last: self.items.peek().is_none() })
    }
}

/// A snapshot that a follower is receiving.
pub(super) struct SnapshotReceiver {
    pub(super) from: NodeId,
    pub(super) term: Term,
    pub(super) snapshot: Snapshot,
    pub(super) machine: Machine,
    /// The number of pieces that have arrived.
    pub(super) taken: u64,
    pub(super) is_complete: bool,
}

impl SnapshotReceiver {
    /// Adds a piece to the snapshot in `slot`, or starts a new one there. Returns false if the piece
    /// does not fit. A complete snapshot stays until it is installed.
    pub(super) fn take(slot: &mut Option<SnapshotReceiver>, from: NodeId, piece: Piece) -> bool {
        let Piece { term, snapshot, number, items, is_last } = piece;
        let awaits_installation = slot.as_ref().is_some_and(|receiver| receiver.is_complete);
        if number == 0 && !awaits_installation {
            let snapshot = snapshot.clone();
            let machine = Machine::default();
            *slot = Some(SnapshotReceiver {
                from,
                term,
                snapshot,
                machine,
                taken: 0,
                is_complete: false,
            });
        }

        let Some(receiver) = slot else { return false };
        let is_same_transfer = receiver.from == from
            && receiver.term == term
            && receiver.snapshot.last == snapshot.last;
        let is_next_piece = is_same_transfer && receiver.taken == number;
        if !is_next_piece {
            return false;
        }

        items.into_iter().for_each(|item| receiver.machine.insert(item));
        receiver.taken += 1;
        receiver.is_complete = is_last;
        true
    }
}
