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
    while place < cycle.len() {
        let shortcut = longest_shortcut(history, versions, cycle, place);
        let (last_replaced, link) = shortcut.unwrap_or((place, cycle[place]));
        short.push(link);
        place = last_replaced + 1;
    }
    short
}

/// Finds the longest path `cycle[first..=last]` of several links that a single dependency can
/// replace. Returns `last` and that dependency.
fn longest_shortcut(
    history: &History,
    versions: &Versions,
    cycle: &[Link],
    first: usize,
) -> Option<(usize, Link)> {
    let start = cycle[first];
    let limit = cycle.len().min(first + LONGEST);
    for last in (first + 1..limit).rev() {
        if cycle[last].to == start.from {
            continue;
        }
        let next = cycle[(last + 1) % cycle.len()];
        // The cycle must gain no `rw` edge, and no `rw` edges may become adjacent.
        let is_rw = start.kind == Kind::Overwrite && next.kind != Kind::Overwrite;
        let kind = if is_rw { Kind::Overwrite } else { Kind::Write };
        if let Some(shortcut) = dependency(history, versions, start.from, next.from, kind) {
            return Some((last, shortcut));
        }
    }
    None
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
