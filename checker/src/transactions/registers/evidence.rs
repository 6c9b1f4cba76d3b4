//! Tells a proof which operations on registers cause a dependency.

use super::Registers;
use crate::transactions::accesses::INITIAL;
use crate::transactions::anomaly::{Reason, Step};
use crate::transactions::cases::{Evidence, Part, open_orders};
use crate::transactions::dependencies::Kind;
use crate::transactions::graph::Link;
use crate::transactions::history::{KeyId, NONE, TxnId, ValueId};
use crate::transactions::level::Level;

impl Evidence for Registers<'_> {
    /// Returns the known dependencies among `transactions`. The order of every two writes to a key
    /// is left open.
    fn part(&self, transactions: Vec<TxnId>, level: Level) -> Part {
        let part = Self::new(self.history, self.reads, transactions);
        let mut graph = part.graph(level);
        let places = 0..part.transactions.len() as u32;
        // A reader of the initial value precedes every other writer of the key.
        for reader in places.clone() {
            for read in part.accesses.reads(reader).iter().filter(|read| read.writer == INITIAL) {
                let writes = |writer: &u32| part.accesses.writes(*writer).contains(&read.key);
                for writer in places.clone().filter(|writer| *writer != reader).filter(writes) {
                    graph.connect(reader, writer, Kind::Overwrite, read.key);
                }
            }
        }
        Part { graph, open: open_orders(&part.accesses, |_, _| true), accesses: part.accesses }
    }

    /// Describes a dependency by its values, and adds the transactions that show it to `shown_by`.
    fn step(&self, link: Link, shown_by: &mut Vec<TxnId>) -> Step {
        let Link { from, to, kind, key } = link;
        shown_by.push(from);
        // A read from `from` itself shows that `from` committed. Other kinds may need a witness.
        if kind != Kind::Read {
            shown_by.extend(self.witness(from));
        }

        let written = |txn| self.values(txn, key, /* is_write */ true).last().unwrap_or(0);
        let reason = match kind {
            Kind::Process => Reason::Process,
            Kind::RealTime => Reason::RealTime,
            Kind::Write => Reason::Write { key, earlier: written(from), later: written(to) },
            Kind::Read => {
                let mut values = self.values(to, key, /* is_write */ false);
                let value = values.find(|value| self.reads.writer(key, *value) == Some(from));
                Reason::Read { key, value: value.unwrap_or(0) }
            }
            Kind::Overwrite => {
                let read = self.first_read(from, key);
                shown_by.extend(read.and_then(|value| self.reads.writer(key, value)));
                Reason::Overwrite { key, read: Vec::from_iter(read), written: written(to) }
            }
        };
        Step { from, to, reason }
    }

    fn witness(&self, txn: TxnId) -> Option<TxnId> {
        self.reads.shown_by.get(&txn).copied()
    }

    fn is_open(&self, link: Link) -> bool {
        link.kind == Kind::Write
            || (link.kind == Kind::Overwrite && self.first_read(link.from, link.key).is_some())
    }
}

impl Registers<'_> {
    /// Returns the values that a transaction wrote to a key, or read from it.
    fn values(&self, txn: TxnId, key: KeyId, is_write: bool) -> impl Iterator<Item = ValueId> {
        let ops = self.history.ops_of(txn).map(|(_, op)| op);
        ops.filter(move |op| op.key() == key && op.is_write() == is_write).map(|op| op.data)
    }

    /// Returns the first value that a transaction read from a key, or `None` for the initial value.
    fn first_read(&self, txn: TxnId, key: KeyId) -> Option<ValueId> {
        self.values(txn, key, false).next().filter(|value| *value != NONE)
    }
}
