//! Tells a proof which operations on lists cause a dependency.

use super::Component;
use super::shortcuts::dependency;
use crate::transactions::anomaly::{Reason, Step};
use crate::transactions::cases::{Evidence, Part, open_orders};
use crate::transactions::certain;
use crate::transactions::dependencies::{Dependencies, Kind};
use crate::transactions::graph::Link;
use crate::transactions::history::{History, KeyId, Outcome, TxnId};
use crate::transactions::level::Level;
use crate::transactions::versions::Versions;

impl Evidence for Component<'_> {
    /// Returns the known dependencies between every two `transactions`, and the pairs of appends
    /// that are `open`: no read shows their order.
    fn part(&self, transactions: Vec<TxnId>, level: Level) -> Part {
        let Dependencies { history, versions, .. } = *self.dependencies;
        let accesses = self.accesses(&transactions);
        let mut graph = certain::with_reads(history, &transactions, Some(&accesses), level);
        for (from, from_txn) in (0..).zip(&transactions) {
            for (to, to_txn) in (0..).zip(&transactions).filter(|(to, _)| *to != from) {
                for kind in [Kind::Write, Kind::Overwrite] {
                    if let Some(link) = dependency(history, versions, *from_txn, *to_txn, kind) {
                        graph.connect(from, to, kind, link.key);
                    }
                }
            }
        }
        let open =
            open_orders(&accesses, |key, place| self.is_unread(transactions[place as usize], key));
        Part { graph, accesses, open }
    }

    fn step(&self, link: Link, shown_by: &mut Vec<TxnId>) -> Step {
        let Dependencies { history, versions, .. } = *self.dependencies;
        let (reason, reader) = reason(history, versions, link);
        shown_by.push(link.from);
        // Any other step already names a read of an append of `link.from`, if its outcome is unknown.
        shown_by.extend(if self.is_open(link) { self.witness(link.from) } else { reader });
        Step { from: link.from, to: link.to, reason }
    }

    fn witness(&self, txn: TxnId) -> Option<TxnId> {
        let Dependencies { history, versions, .. } = *self.dependencies;
        if history.outcome[txn as usize] != Outcome::Info {
            return None;
        }
        let mut ops = history.ops_of(txn);
        ops.find_map(|(place, op)| versions.witness(op.key(), versions.of_op[place]))
    }

    fn is_open(&self, link: Link) -> bool {
        link.kind == Kind::Write && self.is_unread(link.from, link.key)
    }
}

impl Component<'_> {
    /// Returns whether no read shows any append of a transaction to a key.
    fn is_unread(&self, txn: TxnId, key: KeyId) -> bool {
        let Dependencies { history, versions, .. } = *self.dependencies;
        let mut appends = history.ops_of(txn).filter(|(_, op)| op.is_write() && op.key() == key);
        appends.all(|(place, _)| versions.of_op[place] == versions.tail_version(key))
    }
}

/// A read or an append, with the version of the list that it saw or made.
#[derive(Clone, Copy)]
struct ListAccess {
    version: u32,
    /// The value of an append, or the length of a read.
    data: u32,
}

/// The accesses of transactions to the list in `key`.
struct ListAccesses<'a> {
    history: &'a History,
    versions: &'a Versions,
    key: KeyId,
}

impl ListAccesses<'_> {
    /// Returns the appends of a transaction if `is_write`, and otherwise its reads.
    fn of(&self, txn: TxnId, is_write: bool) -> impl Iterator<Item = ListAccess> {
        let ops = self.history.ops_of(txn);
        ops.filter(move |(_, op)| op.key() == self.key && op.is_write() == is_write).map(
            move |(place, op)| ListAccess { version: self.versions.of_op[place], data: op.data },
        )
    }

    /// Returns the value of `writer` that `reader` saw at the end of the list.
    fn value_read(&self, writer: TxnId, reader: TxnId) -> Option<u32> {
        let mut reads = self.of(reader, /* is_write */ false);
        let read = reads.find(|read| self.versions.writer[read.version as usize] == writer)?;
        let mut appends = self.of(writer, /* is_write */ true);
        appends.find(|append| append.version == read.version).map(|append| append.data)
    }

    /// Returns the access and the later append that cause a `ww` or `rw` link, with the fewest
    /// versions between them. Two unread appends may be in this order, and are the last resort.
    fn closest_pair(&self, link: Link) -> Option<(ListAccess, ListAccess)> {
        let unread = self.versions.tail_version(self.key);
        let firsts = self.of(link.from, link.kind == Kind::Write);
        let pairs = firsts.flat_map(|first| {
            let appends = self.of(link.to, /* is_write */ true);
            appends.map(move |second| (first, second))
        });
        let ordered = pairs.filter(|(first, second)| {
            let are_both_unread = first.version == unread && second.version == unread;
            first.version < second.version || are_both_unread
        });
        ordered
            .min_by_key(|(first, second)| (first.version == unread, second.version - first.version))
    }
}

/// Returns the operations that cause a dependency. If these operations do not show their order,
/// also returns a read that does.
fn reason(history: &History, versions: &Versions, link: Link) -> (Reason, Option<TxnId>) {
    let Link { from, to, kind, key } = link;
    let accesses = ListAccesses { history, versions, key };
    let pair = match kind {
        Kind::Process => return (Reason::Process, None),
        Kind::RealTime => return (Reason::RealTime, None),
        Kind::Read => {
            let value = accesses.value_read(from, to).unwrap_or(0);
            return (Reason::Read { key, value }, None);
        }
        Kind::Write | Kind::Overwrite => accesses.closest_pair(link),
    };
    let Some((first, second)) = pair else { return (Reason::Process, None) };
    if kind == Kind::Overwrite {
        let length_read = first.data as usize;
        let read = history.longest[key as usize][..length_read].to_vec();
        return (Reason::Overwrite { key, read, written: second.data }, None);
    }
    // The tail stands for all unread appends, so a read shows at most the version before it.
    let shown = second.version.min(versions.tail_version(key) - 1);
    let reason = Reason::Write { key, earlier: first.data, later: second.data };
    (reason, versions.witness(key, shown))
}
