//! The dependencies between transactions on lists, as a graph whose edges are computed on demand.
//!
//! An edge means that one transaction took effect before another. Two kinds of helper vertices keep
//! the number of edges small:
//!
//! - A *moment* for each transaction, just before the transaction began. A transaction has an edge
//!   to the first moment after its end. A moment has edges to its transaction and to the next
//!   moment. So real time needs three edges for each transaction, instead of one for each pair.
//! - A *tail* for each key, which stands for the appends to the key that no read shows. The tail
//!   has edges to the transactions that made these appends.

use super::history::{History, KeyId, NONE, PackedOp, TxnId};
use super::level::{Isolation, Order};
use super::versions::{Tail, Versions};

/// Why one transaction took effect before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The first transaction wrote an earlier version of a key (`ww`).
    Write,
    /// The second transaction read what the first wrote (`wr`).
    Read,
    /// The first transaction read a version that the second replaced (`rw`).
    Overwrite,
    /// The first transaction came earlier in the same process.
    Process,
    /// The first transaction had ended before the second began.
    RealTime,
}

/// An outgoing edge, without its source vertex.
#[derive(Clone, Copy, Debug)]
pub(super) struct Successor {
    pub(super) vertex: u32,
    pub(super) kind: Kind,
    /// The key of a `ww`, `wr` or `rw` edge.
    pub(super) key: KeyId,
}

/// The dependency graph, restricted to the kinds of edges that matter for a level.
pub(super) struct Dependencies<'a> {
    pub(super) history: &'a History,
    pub(super) versions: &'a Versions,
    pub(super) isolation: Isolation,
    pub(super) order: Order,
}

/// A cursor over the successors of a vertex.
pub(super) struct Frame {
    pub(super) vertex: u32,
    /// The index of the current operation, or `NONE` after the last.
    op: u32,
    /// How many successors of the current operation were returned.
    taken: u32,
}

impl Dependencies<'_> {
    fn transactions(&self) -> u32 {
        self.history.len() as u32
    }

    /// Returns how many vertices there are: transactions, moments and tails.
    pub(super) fn vertices(&self) -> u32 {
        2 * self.transactions() + self.history.longest.len() as u32
    }

    /// Returns whether the vertex is a transaction.
    pub(super) fn is_transaction(&self, vertex: u32) -> bool {
        vertex < self.transactions()
    }

    /// Restricts the sorted `vertices` to the first `transactions` transactions, their moments, and
    /// all tails.
    pub(super) fn first(&self, vertices: &[u32], transactions: usize) -> Vec<u32> {
        let count = self.transactions();
        let last = vertices.get(transactions).copied().unwrap_or(count);
        let is_first = |vertex: &u32| *vertex >= 2 * count || *vertex % count < last;
        vertices.iter().copied().filter(is_first).collect()
    }

    /// Returns the moment before a transaction, if real time matters.
    pub(super) fn moment(&self, txn: TxnId) -> Option<u32> {
        (self.order == Order::RealTime).then_some(self.transactions() + txn)
    }

    /// Returns whether `is_met` holds for all successors of a vertex. This is much faster than
    /// listing the successors, but may return false if the vertex leads to a tail.
    ///
    /// A *tail* stands for the appends to a key that no read shows. The vertices are numbered in
    /// this order: all transactions, as many moments, the tails.
    #[inline]
    pub(super) fn leads_only_to(&self, vertex: u32, is_met: impl Fn(u32) -> bool) -> bool {
        let count = self.transactions();
        if vertex >= count {
            let first_tail = 2 * count;
            if vertex >= first_tail {
                return false;
            }
            // A moment leads to its transaction and to the next moment.
            let txn = vertex - count;
            let next_moment = vertex + 1;
            return is_met(txn) && (next_moment == first_tail || is_met(next_moment));
        }

        // A transaction that did not commit has no successors.
        if !self.versions.committed[vertex as usize] {
            return true;
        }

        let first_after_end = self.history.next_after[vertex as usize];
        if first_after_end < count
            && let Some(moment) = self.moment(first_after_end)
            && !is_met(moment)
        {
            return false;
        }

        let next_in_process = self.history.next_in_process[vertex as usize];
        if next_in_process != NONE && self.order != Order::Any && !is_met(next_in_process) {
            return false;
        }

        // An operation leads to the next writer of its key, and a write also leads to its readers.
        self.history.ops_of(vertex).all(|(place, op)| {
            let version = self.versions.of_op[place];
            let tail = self.versions.tail_version(op.key());
            let is_self_or_met = |txn: &TxnId| *txn == vertex || is_met(*txn);
            if version == tail {
                return true;
            }

            let is_next_writer_met = match self.versions.next_writer(version, tail) {
                Some(next) => is_self_or_met(&next),
                None => !self.versions.tails.contains_key(&op.key()),
            };
            is_next_writer_met
                && (!op.is_write() || self.versions.readers(version).iter().all(is_self_or_met))
        })
    }

    /// Returns a cursor at the first successor of a vertex.
    #[inline]
    pub(super) fn frame(&self, vertex: u32) -> Frame {
        let op = self.history.first_op.get(vertex as usize).copied().unwrap_or(NONE);
        Frame { vertex, op, taken: 0 }
    }

    /// Returns the next successor of the frame's vertex.
    ///
    /// The frame is a cursor. It passes the successors of each operation, and then those by process
    /// order and real time. A transaction that did not commit has none.
    #[inline]
    pub(super) fn next(&self, frame: &mut Frame) -> Option<Successor> {
        if !self.is_transaction(frame.vertex) {
            return self.next_of_helper(frame);
        }
        if !self.versions.committed[frame.vertex as usize] {
            return None;
        }
        while frame.op != NONE {
            let op = self.history.ops[frame.op as usize];
            let version = self.versions.of_op[frame.op as usize];
            let tail = self.versions.tail_version(op.key());
            while let Some(successor) =
                self.by_operation(frame.vertex, op, version, tail, frame.taken)
            {
                frame.taken += 1;
                if successor.vertex != frame.vertex && successor.vertex != NONE {
                    return Some(successor);
                }
            }
            frame.taken = 0;
            frame.op = if op.is_last() { NONE } else { frame.op + 1 };
        }
        self.by_time(frame)
    }

    /// Returns the n-th successor that results from an operation, or `None` if there are no more.
    /// The successor may be `NONE` or the transaction itself, which the caller skips.
    ///
    /// `number` is n, counted from 0. `version` is the version that `op` read or wrote. `tail` is
    /// the version that stands for all appends to the key that no read shows.
    #[inline]
    fn by_operation(
        &self,
        txn: TxnId,
        op: PackedOp,
        version: u32,
        tail: u32,
        number: u32,
    ) -> Option<Successor> {
        let key = op.key();
        let kind = if op.is_write() { Kind::Write } else { Kind::Overwrite };
        if version == tail {
            return None;
        }

        // A read precedes the next writer (`rw`) only at levels above read committed.
        let precedes_next_writer = op.is_write() || self.isolation > Isolation::ReadCommitted;
        // The successors are numbered: first the next writer, then the readers of a write, and then
        // the tail if no next writer is known.
        if number == 0 {
            let next =
                if precedes_next_writer { self.versions.next_writer(version, tail) } else { None };
            return Some(Successor { vertex: next.unwrap_or(NONE), kind, key });
        }

        let mut number = number as usize - 1;
        if op.is_write() && self.isolation > Isolation::ReadUncommitted {
            let readers = self.versions.readers(version);
            if let Some(reader) = readers.get(number) {
                return Some(Successor { vertex: *reader, kind: Kind::Read, key });
            }
            number -= readers.len();
        }

        if !precedes_next_writer || self.versions.next_writer(version, tail).is_some() {
            return None;
        }
        let vertex = self.in_tail(txn, op, self.versions.tails.get(&key)?, number)?;
        Some(Successor { vertex, kind, key })
    }

    /// Returns the n-th successor in the tail of a key, for a transaction that wrote or read the
    /// last known version.
    ///
    /// A transaction that read the last known version may be in the tail itself. That transaction
    /// precedes the others in the tail, but not itself. If there are several such readers, each
    /// precedes all the others. To keep the number of edges linear, all of them have an edge to
    /// `tail.reader`, and only `tail.reader` has edges to the others.
    fn in_tail(&self, txn: TxnId, op: PackedOp, tail: &Tail, number: usize) -> Option<u32> {
        if op.is_write() || tail.reader == Some(txn) {
            return tail.txns.get(number).copied();
        }
        let vertex = match tail.reader {
            Some(reader) if tail.txns.binary_search(&txn).is_ok() => reader,
            // The vertices of the tails follow those of the transactions and the moments.
            _ => 2 * self.transactions() + op.key(),
        };
        (number == 0).then_some(vertex)
    }

    /// Returns the next successor by process order or real time.
    ///
    /// `frame.taken` counts the candidates that were tried: first the next transaction of the
    /// process, then the first moment after the transaction's end.
    #[inline]
    fn by_time(&self, frame: &mut Frame) -> Option<Successor> {
        let txn = frame.vertex as usize;
        if frame.taken == 0 {
            frame.taken = 1;
            let next = self.history.next_in_process[txn];
            if self.order >= Order::Process && next != NONE {
                return Some(Successor { vertex: next, kind: Kind::Process, key: NONE });
            }
        }
        if frame.taken == 1 {
            frame.taken = 2;
            let next = self.history.next_after[txn];
            if self.order == Order::RealTime && next < self.transactions() {
                let vertex = self.transactions() + next;
                return Some(Successor { vertex, kind: Kind::RealTime, key: NONE });
            }
        }
        None
    }

    /// Returns the next successor of a tail (its transactions) or of a moment (its transaction, and
    /// then the next moment).
    fn next_of_helper(&self, frame: &mut Frame) -> Option<Successor> {
        let count = self.transactions();
        let taken = frame.taken;
        frame.taken += 1;
        // The vertices are numbered in this order: all transactions, as many moments, the tails.
        if frame.vertex >= 2 * count {
            let key = frame.vertex - 2 * count;
            let txn = *self.versions.tails.get(&key)?.txns.get(taken as usize)?;
            return Some(Successor { vertex: txn, kind: Kind::Overwrite, key });
        }
        let txn = frame.vertex - count;
        let vertex = match taken {
            0 => txn,
            1 if txn + 1 < count => frame.vertex + 1,
            _ => return None,
        };
        Some(Successor { vertex, kind: Kind::RealTime, key: NONE })
    }
}
