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

/// Returns the operations that cause a dependency. If these operations do not show their order,
/// also returns a read that does.
fn reason(history: &History, versions: &Versions, link: Link) -> (Reason, Option<TxnId>) {
    let Link { from, to, kind, key } = link;
    match kind {
        Kind::Process => return (Reason::Process, None),
        Kind::RealTime => return (Reason::RealTime, None),
        Kind::Write | Kind::Read | Kind::Overwrite => {}
    }
    let accesses = |txn, is_write| {
        let ops = history.ops_of(txn);
        ops.filter(move |(_, op)| op.key() == key && op.is_write() == is_write)
            .map(|(place, op)| ListAccess { version: versions.of_op[place], data: op.data })
    };
    let reads = |txn| accesses(txn, false);
    let appends = |txn| accesses(txn, true);
    if kind == Kind::Read {
        let read = reads(to).find(|read| versions.writer[read.version as usize] == from);
        let seen = read.map(|read| read.version);
        let written = appends(from).find(|write| Some(write.version) == seen);
        return (Reason::Read { key, value: written.map_or(0, |write| write.data) }, None);
    }
    // Report the closest pair of operations that is in the right order, or may be.
    let tail = versions.tail_version(key);
    let first_is_append = kind == Kind::Write;
    let pairs = accesses(from, first_is_append)
        .flat_map(|first| appends(to).map(move |second| (first, second)))
        .filter(|(first, second)| {
            let are_both_unread = first.version == tail && second.version == tail;
            first.version < second.version || are_both_unread
        });
    let Some((first, second)) =
        pairs.min_by_key(|(first, second)| (first.version == tail, second.version - first.version))
    else {
        return (Reason::Process, None);
    };
    if kind == Kind::Overwrite {
        let read = history.longest[key as usize][..first.data as usize].to_vec();
        return (Reason::Overwrite { key, read, written: second.data }, None);
    }
    // The tail stands for all unread appends, so a read shows at most the version before it.
    let shown = second.version.min(tail - 1);
    let reason = Reason::Write { key, earlier: first.data, later: second.data };
    (reason, versions.witness(key, shown))
}
