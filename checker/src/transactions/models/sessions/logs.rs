//! For each session and key, the writes that the session made and those that it read, in its order.

use crate::hash::Table;
use crate::transactions::anomaly::{Access, Reason, Step};
use crate::transactions::history::{History, KeyId, OddRead, Outcome, TxnId, ValueId};
use crate::transactions::models::model::Source;
use crate::{Budget, Halt};

/// The estimated memory of an entry with its index, in bytes.
const BYTES_PER_ENTRY: u64 = 64;

/// A transaction, and the number of one of its operations.
pub(super) type Point = (TxnId, u32);

/// A write that did not fail.
#[derive(Clone, Copy)]
pub(super) struct Write {
    pub(super) point: Point,
    pub(super) key: KeyId,
    pub(super) value: ValueId,
}

/// The point at which a session first knew of a write.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) write: u32,
    pub(super) point: Point,
    /// The entries of all logs are numbered on from the last write.
    pub(super) number: u32,
}

/// The writes that a session knew of before a point.
#[derive(Clone, Copy)]
pub(super) struct Past {
    pub(super) source: Source,
    pub(super) point: Point,
    /// The write that made this past visible to a reader, and the transaction that read it.
    pub(super) via: Option<(u32, TxnId)>,
}

/// The logs of all sessions. A write is identified by its index in `writes`, and a session by its
/// first transaction.
pub(super) struct Logs<'a> {
    pub(super) history: &'a History,
    /// The session of each transaction.
    pub(super) sessions: Vec<TxnId>,
    pub(super) writes: Vec<Write>,
    pub(super) logs: Table<(Source, TxnId, KeyId), Vec<Entry>>,
    /// The index of each write in the log of a session.
    pub(super) indexes: Table<(Source, TxnId, u32), u32>,
    by_value: Table<(KeyId, ValueId), u32>,
    odd_reads: Table<TxnId, Vec<&'a OddRead>>,
}

impl<'a> Logs<'a> {
    /// Builds the logs of what each session wrote and, if `needs_reads`, of the writes that it
    /// read.
    pub(super) fn new(
        history: &'a History,
        needs_reads: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Self, Halt> {
        let mut new = Self {
            history,
            sessions: (0..history.len() as TxnId).collect(),
            writes: Vec::new(),
            logs: Table::default(),
            indexes: Table::default(),
            by_value: Table::default(),
            odd_reads: Table::default(),
        };

        for read in &history.odd_reads {
            new.odd_reads.entry(read.txn).or_default().push(read);
        }
        for txn in 0..history.len() as TxnId {
            if history.outcome[txn as usize] != Outcome::Fail {
                budget.spend(1)?;
                new.continue_session(txn);
                new.collect_writes(txn);
            }
        }

        for write in 0..new.writes.len() {
            new.enter(Source::Written, write as u32, new.writes[write].point);
        }
        if needs_reads {
            new.enter_reads(budget)?;
        }

        budget.reserve(BYTES_PER_ENTRY * new.indexes.len() as u64)?;
        Ok(new)
    }

    /// Puts the next transaction of the same process, if any, into the session of `txn`.
    fn continue_session(&mut self, txn: TxnId) {
        let session = self.sessions[txn as usize];
        let next = self.history.next_in_process[txn as usize];
        if let Some(session_of_next) = self.sessions.get_mut(next as usize) {
            *session_of_next = session;
        }
    }

    /// Numbers the writes of a transaction, and indexes them by their values.
    fn collect_writes(&mut self, txn: TxnId) {
        for (point, key, access) in self.accesses(txn) {
            if let Access::Write(value) = access {
                self.by_value.insert((key, value), self.writes.len() as u32);
                self.writes.push(Write { point, key, value });
            }
        }
    }

    /// Enters each write that a read shows into the log of the reader's session.
    fn enter_reads(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        for txn in 0..self.history.len() as TxnId {
            for (point, key, access) in self.accesses(txn) {
                let Access::Read(values) = access else { continue };
                budget.spend(1 + values.len() as u64)?;
                for write in self.writes_of(key, &values) {
                    self.enter(Source::Read, write, point);
                }
            }
            budget.hold(BYTES_PER_ENTRY * self.indexes.len() as u64)?;
        }
        Ok(())
    }

    /// Adds a write to the log of the session at `point`, unless the log already has it.
    fn enter(&mut self, source: Source, write: u32, point: Point) {
        let session = self.session(point);
        let key = self.writes[write as usize].key;
        // Writes and entries share one numbering, in which the entries come last.
        let number = (self.writes.len() + self.indexes.len()) as u32;
        self.indexes.entry((source, session, write)).or_insert_with(|| {
            let log = self.logs.entry((source, session, key)).or_default();
            log.push(Entry { write, point, number });
            log.len() as u32 - 1
        });
    }

    pub(super) fn session(&self, (txn, _): Point) -> TxnId {
        self.sessions[txn as usize]
    }

    /// Returns the operations of a transaction, also the reads that disagree with the longest list.
    pub(super) fn accesses(&self, txn: TxnId) -> Vec<(Point, KeyId, Access)> {
        let mut all = Vec::from_iter(
            self.history.ops_of(txn).map(|(_, op)| (op.key(), self.history.access(op))),
        );
        for read in self.odd_reads.get(&txn).into_iter().flatten().rev() {
            all.insert(read.after, (read.key, Access::Read(read.list.clone())));
        }
        (0..).zip(all).map(|(number, (key, access))| ((txn, number), key, access)).collect()
    }

    /// Returns the writes that a read shows, without failed ones.
    pub(super) fn writes_of(&self, key: KeyId, values: &[ValueId]) -> Vec<u32> {
        values.iter().filter_map(|value| self.by_value.get(&(key, *value)).copied()).collect()
    }

    /// Returns the past of the session that made a write, up to that write.
    pub(super) fn before(&self, source: Source, write: u32) -> Past {
        Past { source, point: self.writes[write as usize].point, via: None }
    }

    /// Returns the writes of a past to a key.
    pub(super) fn entries(&self, past: Past, key: KeyId) -> &[Entry] {
        let log = self
            .logs
            .get(&(past.source, self.session(past.point), key))
            .map_or(&[][..], Vec::as_slice);
        &log[..log.partition_point(|entry| entry.point < past.point)]
    }

    /// Returns the index of a write in the log of which `past` is the beginning.
    pub(super) fn index(&self, past: Past, write: u32) -> Option<usize> {
        self.indexes
            .get(&(past.source, self.session(past.point), write))
            .map(|index| *index as usize)
    }

    /// Returns the steps by which a write of a past precedes the transaction `to`. Some steps may stay
    /// within one transaction.
    ///
    /// A *past* is the writes that a session knew of before some point.
    pub(super) fn steps(&self, write: u32, past: Past, to: TxnId) -> Vec<Step> {
        let read_by = |write: u32, reader, to| {
            let Write { point: (writer, _), key, value } = self.writes[write as usize];
            [
                Step { from: writer, to: reader, reason: Reason::Read { key, value } },
                Step { from: reader, to, reason: Reason::Process },
            ]
        };
        let entries = self.entries(past, self.writes[write as usize].key);
        let mut steps = Vec::new();
        // From the write to where the session first knew of it, and on to the end of the past.
        if let Some(index) = self.index(past, write) {
            let (reader, _) = entries[index].point;
            let (end_of_past, _) = past.point;
            steps.extend(read_by(write, reader, end_of_past));
        }
        // The past of another session became visible when `reader` read its write `carrier`.
        if let Some((carrier, reader)) = past.via {
            steps.extend(read_by(carrier, reader, to));
        }
        steps
    }
}
