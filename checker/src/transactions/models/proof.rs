//! Turns a refutation into an anomaly with few transactions.

use super::committed::{Cause, Committed, Hop, Op, Writers};
use super::model::{Isolation, Scope};
use super::search::{self, Refutation};
use crate::Budget;
use crate::hash::Table;
use crate::transactions::anomaly::{Access, Anomaly, AnomalyKind, Proof, Reason, Step};
use crate::transactions::cases::{Basis, Case, Finding};
use crate::transactions::history::{DataType, KeyId, Outcome, TxnId};
use crate::transactions::level::Level;
use std::collections::BTreeSet;

/// How many steps the removal of transactions may take: about half a second of work.
const STEPS: u64 = 10_000_000;
/// The steps that it takes to prepare a search, for each transaction.
const SETUP_STEPS: u64 = 30;

/// Finds two transactions that read the same version of a key and both wrote it, if `rule` forbids that.
pub(super) fn lost_update(committed: &Committed<'_>, rule: Isolation) -> Option<Anomaly> {
    if !matches!(rule.writes, Scope::SameKey | Scope::All) {
        return None;
    }
    // For each version, the last transaction that read it and also wrote its key.
    let mut updaters = Table::<(KeyId, u32), u32>::default();
    for place in committed.places() {
        for Op { key, writer, .. } in committed.reads(place) {
            if committed.write(place, key).is_none() {
                continue;
            }
            let Some(first) = updaters.insert((key, writer), place) else { continue };
            if first == place {
                continue;
            }
            let [txn, other] = [first, place].map(|place| committed.transactions[place as usize]);
            let mut transactions = vec![txn, other];
            // The initial version has no writer.
            transactions.extend(committed.transactions.get(writer as usize));
            transactions.sort_unstable();
            return Some(Anomaly {
                kind: AnomalyKind::LostUpdate,
                rules_out: Level::SnapshotIsolation,
                transactions,
                proof: Proof::Access { txn, key, value: None, other: Some(other) },
            });
        }
    }
    None
}

/// Shrinks a refutation, and describes it as an anomaly that rules out the level `rules_out`.
pub(super) fn prove(
    all: &Committed<'_>,
    rule: Isolation,
    rules_out: Level,
    refutation: Refutation,
    budget: &mut Budget<'_>,
) -> Finding {
    let (best, part) = shrink_refutation(all, rule, refutation, budget);
    let part = part.as_ref().unwrap_or(all);
    let case = |cycle: &Vec<Hop>| {
        Case::from_iter(cycle.iter().map(|hop| (step(part, *hop), basis(part, *hop))))
    };
    // A premise is an order of two commits that the cycle needs, but that no read shows.
    let premises = best.cycle.iter().filter_map(|hop| part.premise(*hop)).count();
    let has_premises = premises > 0;
    let mut cases = vec![case(&best.cycle)];
    // If the opposite of every premise has a cycle, these cycles are the other cases.
    if premises == best.opposites.len() {
        // A single read is given as the basis of its step instead.
        cases.extend(best.opposites.iter().filter(|cycle| cycle.len() > 2).map(case));
    }
    let mut members = BTreeSet::from_iter(cases.iter().flatten().map(|(step, _)| step.from));
    if has_premises {
        members.extend(best.support.iter());
    }
    let members = Committed::new(all.history, all.writers, Vec::from_iter(members));
    let needs_order = |key| {
        has_premises
            || best.cycle.iter().any(|hop| matches!(hop.cause, Cause::Write(other) if other == key))
    };
    Finding::from_cases(cases, rules_out, with_witnesses(&members, needs_order))
}

/// Removes ever smaller runs of transactions while the rest is refuted. Returns the last refutation,
/// and the transactions that its places refer to, or `None` if these are still `all`.
fn shrink_refutation<'a>(
    all: &Committed<'a>,
    rule: Isolation,
    mut best: Refutation,
    budget: &mut Budget<'_>,
) -> (Refutation, Option<Committed<'a>>) {
    let mut part = None;
    budget.at_most(STEPS, |budget| {
        for shift in (0..best.support.len().ilog2()).rev() {
            let mut start = 0;
            while start < best.support.len()
                && budget.spend(SETUP_STEPS * best.support.len() as u64).is_ok()
            {
                let mut rest = best.support.clone();
                rest.drain(start..rest.len().min(start + (1 << shift)));
                let rest = Committed::new(all.history, all.writers, rest);
                match search::decide(&rest, rule, budget) {
                    Ok(Some(smaller)) => (best, part) = (smaller, Some(rest)),
                    _ => start += 1 << shift,
                }
            }
        }
    });
    (best, part)
}

/// Describes a hop by its transactions and the values that they read and wrote.
fn step(committed: &Committed<'_>, hop: Hop) -> Step {
    let history = committed.history;
    let values = |op: Op| match history.access(history.ops[op.index as usize]) {
        Access::Read(values) => values,
        Access::Write(value) => vec![value],
    };
    let written = |place, key| {
        let mut writes = committed.writes(place).filter(|op| op.key == key);
        let write = if history.data_type == DataType::List { writes.next() } else { writes.last() };
        write.map_or(0, |op| values(op)[0])
    };
    let reason = match hop.cause {
        Cause::Read(op) => Reason::Read { key: op.key, value: values(op).pop().unwrap_or(0) },
        Cause::Write(key) => {
            Reason::Write { key, earlier: written(hop.from, key), later: written(hop.to, key) }
        }
        Cause::Miss(op) => {
            Reason::Overwrite { key: op.key, read: values(op), written: written(hop.to, op.key) }
        }
        Cause::Commit => unreachable!("a refutation has only dependencies"),
    };
    let [from, to] = [hop.from, hop.to].map(|place| committed.transactions[place as usize]);
    Step { from, to, reason }
}

/// Returns how the order of writes that a hop needs is known: the reads show it, the later writer
/// read from the earlier one, or it is only supposed.
fn basis(committed: &Committed<'_>, hop: Hop) -> Basis {
    let Some(order) = committed.premise(hop) else { return Basis::Shown };
    let read = committed.reads(order.to).find(|read| read.writer == order.from);
    read.map_or(Basis::Supposed, |read| {
        Basis::Follows(step(committed, Hop { cause: Cause::Read(read), ..order }))
    })
}

/// Adds readers that show that the members committed, and in which order they appended to the keys
/// that `is_ordered` accepts.
fn with_witnesses(members: &Committed<'_>, is_ordered: impl Fn(KeyId) -> bool) -> Vec<TxnId> {
    let history = members.history;
    let mut all = members.transactions.clone();
    let has_unknown_outcome = |place: u32| {
        history.outcome[members.transactions[place as usize] as usize] == Outcome::Info
    };
    match members.writers {
        Writers::Registers(reads) => {
            let read_writers = BTreeSet::from_iter(
                members.places().flat_map(|place| members.reads(place)).map(|op| op.writer),
            );
            let unread = members.places().filter(|place| !read_writers.contains(place));
            // A member that another member read from needs no further reader.
            for place in unread {
                all.extend(reads.shown_by.get(&members.transactions[place as usize]));
            }
        }
        Writers::Lists(versions) => {
            let writes = members.places().flat_map(|place| members.writes(place));
            let needed = writes.filter(|op| has_unknown_outcome(op.writer) || is_ordered(op.key));
            let needed = BTreeSet::from_iter(
                needed.filter_map(|op| Some((members.version(op.writer, op.key)?, op.key))),
            );
            // The newest versions go first, because their readers also show the older ones.
            for (version, key) in needed.into_iter().rev() {
                let mut ops = all.iter().rev().flat_map(|txn| history.ops_of(*txn));
                let is_shown = ops.any(|(index, op)| {
                    !op.is_write() && op.key() == key && versions.of_op[index] >= version
                });
                drop(ops);
                if !is_shown {
                    all.extend(versions.witness(key, version));
                }
            }
        }
    }
    all
}
