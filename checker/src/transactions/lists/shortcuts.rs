//! Shortens a cycle of transactions on lists.
//!
//! The graph only connects each version with the next, so a cycle may pass through every append to
//! a list. But one read shows the order of all these appends, so a proof can skip those in between.

use crate::transactions::dependencies::Kind;
use crate::transactions::graph::Link;
use crate::transactions::history::{History, TxnId};
use crate::transactions::versions::Versions;

/// The maximum number of links that one shortcut replaces. The limit keeps the time linear.
const LONGEST: usize = 1_000;

/// Returns the cycle with paths replaced by single dependencies. The result violates the same level:
/// it gains no `rw` edge, and no `rw` edges become adjacent.
pub(super) fn shortened(history: &History, versions: &Versions, cycle: &[Link]) -> Vec<Link> {
    let mut short = Vec::new();
    let mut place = 0;
    while let Some(link) = cycle.get(place) {
        // Find the farthest link up to which one dependency can replace the path.
        let ends = place + 1..cycle.len().min(place + LONGEST);
        let found = ends.rev().filter(|last| cycle[*last].to != link.from).find_map(|last| {
            let next = cycle[(last + 1) % cycle.len()];
            let is_rw = link.kind == Kind::Overwrite && next.kind != Kind::Overwrite;
            let kind = if is_rw { Kind::Overwrite } else { Kind::Write };
            Some((last, dependency(history, versions, link.from, next.from, kind)?))
        });
        let (last, link) = found.unwrap_or((place, *link));
        short.push(link);
        place = last + 1;
    }
    short
}

/// Returns a `ww` or `rw` dependency if `to` appended a later version than `from` wrote or read.
pub(super) fn dependency(
    history: &History,
    versions: &Versions,
    from: TxnId,
    to: TxnId,
    kind: Kind,
) -> Option<Link> {
    let mut accesses =
        history.ops_of(from).filter(|(_, op)| op.is_write() == (kind == Kind::Write));
    let (_, op) = accesses.find(|(earlier, first)| {
        history.ops_of(to).any(|(later, second)| {
            second.is_write()
                && second.key() == first.key()
                && versions.of_op[*earlier] < versions.of_op[later]
        })
    })?;
    Some(Link { from, to, kind, key: op.key() })
}
