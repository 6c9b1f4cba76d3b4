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
use crate::transactions::registers::RegisterReads;
use crate::transactions::versions::Versions;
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
        // `support` lists the transactions that the refutation needs.
        for exponent in (0..best.support.len().ilog2()).rev() {
            let run_length = 2_usize.pow(exponent);
            let mut start = 0;
            while start < best.support.len()
                && budget.spend(SETUP_STEPS * best.support.len() as u64).is_ok()
            {
                let mut rest = best.support.clone();
                rest.drain(start..rest.len().min(start + run_length));
                let rest = Committed::new(all.history, all.writers, rest);
                match search::decide(&rest, rule, budget) {
                    Ok(Some(smaller)) => {
                        best = smaller;
                        part = Some(rest);
                    }
                    _ => start += run_length,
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
    // A transaction is represented by its first append to a list, or its last write to a register.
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
    match members.writers {
        Writers::Registers(reads) => with_register_readers(members, reads),
        Writers::Lists(versions) => with_list_readers(members, versions, &is_ordered),
    }
}

/// Returns the members, and a reader for each member of unknown outcome that no member read from.
fn with_register_readers(members: &Committed<'_>, reads: &RegisterReads) -> Vec<TxnId> {
    let mut all = members.transactions.clone();
    let reads_of_members = members.places().flat_map(|place| members.reads(place));
    let read_from = BTreeSet::from_iter(reads_of_members.map(|op| op.writer));
    for place in members.places().filter(|place| !read_from.contains(place)) {
        all.extend(reads.shown_by.get(&members.transactions[place as usize]));
    }
    all
}

/// Returns the members, and readers that show their appends of unknown outcome and their appends to
/// the keys that `is_ordered` accepts.
fn with_list_readers(
    members: &Committed<'_>,
    versions: &Versions,
    is_ordered: &dyn Fn(KeyId) -> bool,
) -> Vec<TxnId> {
    let history = members.history;
    let mut versions_to_show = BTreeSet::new();
    for (place, txn) in members.places().zip(&members.transactions) {
        let has_unknown_outcome = history.outcome[*txn as usize] == Outcome::Info;
        for Op { key, .. } in members.writes(place) {
            if (has_unknown_outcome || is_ordered(key))
                && let Some(version) = members.version(place, key)
            {
                versions_to_show.insert((version, key));
            }
        }
    }

    let mut all = members.transactions.clone();
    // The newest versions go first, because their readers also show the older versions.
    for (version, key) in versions_to_show.into_iter().rev() {
        let shows_version = |txn: &TxnId| {
            history.ops_of(*txn).any(|(index, op)| {
                !op.is_write() && op.key() == key && versions.of_op[index] >= version
            })
        };
        if !all.iter().rev().any(shows_version) {
            all.extend(versions.witness(key, version));
        }
    }
    all
}
