//! Checks the session guarantees of Terry et al. (1994), and PRAM as the sum of three of them.
//!
//! Each guarantee says that a read must see a *past*: what some session had written or read before
//! some point. That is the reader's own session, or the session of a write that the reader has seen.
//! `logs` finds the writes of a past. A list must contain them. A register must hold a value that is
//! not older, which `registers` decides. `proof` describes a violation.
//!
//! No isolation is assumed, and sessions need not agree on the order of the writes.

mod logs;
mod proof;
mod registers;

use super::model::{Guarantees, Source};
use crate::hash::Table;
use crate::transactions::anomaly::Access;
use crate::transactions::cases::Finding;
use crate::transactions::history::{DataType, History, KeyId, TxnId, ValueId};
use crate::{Budget, Halt, sort};
use logs::{Logs, Past};
use registers::WriteOrder;
use std::collections::BTreeMap;

/// Returns a violation of the guarantees, if there is one.
pub(super) fn check(
    history: &History,
    guarantees: Guarantees,
    budget: &mut Budget<'_>,
) -> Result<Option<Finding>, Halt> {
    // A read must see the `own` pasts of its session, and the `carried` past of each seen write.
    let Guarantees { own, carried } = guarantees;
    let needs_reads = own.contains(&Source::Read) || carried == Some(Source::Read);
    let logs = Logs::new(history, needs_reads, budget)?;

    // Lists show the order of their writes. For registers, the check has to build that order.
    let mut order = (history.data_type == DataType::Register).then(|| WriteOrder::new(&logs));
    // A session that sees its own writes sees them in their order.
    let ordering_source = match carried {
        None if own.contains(&Source::Written) => Some(Source::Written),
        _ => carried,
    };
    if let (Some(order), Some(source)) = (&mut order, ordering_source)
        && let Some(finding) = order.follow_sessions(source, budget)?
    {
        return Ok(Some(finding));
    }

    let mut transactions = Vec::from_iter(0..history.len() as TxnId);
    let session_of = |txn: &TxnId| logs.sessions[*txn as usize];
    sort::by_key(&mut transactions, |txn| session_of(txn).into());
    for session in transactions.chunk_by(|a, b| session_of(a) == session_of(b)) {
        if let Some(finding) = check_session(&logs, session, guarantees, &mut order, budget)? {
            return Ok(Some(finding));
        }
    }
    Ok(None)
}

/// Checks each read of one session against the pasts that it must see. `order` is `None` for lists.
fn check_session(
    logs: &Logs<'_>,
    session: &[TxnId],
    Guarantees { own, carried }: Guarantees,
    order: &mut Option<WriteOrder<'_>>,
    budget: &mut Budget<'_>,
) -> Result<Option<Finding>, Halt> {
    order.iter_mut().for_each(WriteOrder::forget_reads);

    // The longest past of each session that has become visible.
    let mut visible = BTreeMap::<TxnId, Past>::new();
    for (point, key, access) in session.iter().flat_map(|txn| logs.accesses(*txn)) {
        let (reader, operation) = point;
        // Without monotonic reads, the next transaction may run on a node that knows less.
        if operation == 0 && !own.contains(&Source::Read) {
            visible.clear();
        }

        let Access::Read(values) = access else { continue };
        budget.spend((1 + values.len() + visible.len()) as u64)?;
        let shown = logs.writes_of(key, &values);

        if let (Some(source), Some(&write)) = (carried, shown.last()) {
            let mut past = Past { via: Some((write, reader)), ..logs.before(source, write) };
            // The writes of one transaction to different keys may become visible in any order.
            if source == Source::Written {
                let (writer, _) = past.point;
                past.point = (writer, 0);
            }
            let longest = visible.entry(logs.session(past.point)).or_insert(past);
            if longest.point <= past.point {
                *longest = past;
            }
        }

        let pasts = own
            .iter()
            .map(|&source| Past { source, point, via: None })
            .chain(visible.values().copied());
        let finding = match (order.as_mut(), shown.last()) {
            (Some(order), Some(write)) => order.read(reader, *write, pasts, budget)?,
            // The write of a failed transaction has no place in the order.
            (Some(_), None) if !values.is_empty() => None,
            // A read of a list, or of a register's initial value, shows directly what it lacks.
            _ => check_contents(logs, (reader, key, &values), &shown, pasts, carried),
        };
        if finding.is_some() {
            return Ok(finding);
        }
    }
    Ok(None)
}

/// Checks that a read shows the writes of all `pasts`, and each write after the past that it carries.
///
/// `shown` holds the writes of `values`, in the same order. `carried` says whether a write carries
/// what its session had written, what it had read, or nothing.
fn check_contents(
    logs: &Logs<'_>,
    (reader, key, values): (TxnId, KeyId, &[ValueId]),
    shown: &[u32],
    pasts: impl Iterator<Item = Past>,
    carried: Option<Source>,
) -> Option<Finding> {
    let places: Table<u32, usize> = shown.iter().copied().zip(0..).collect();
    for past in pasts {
        for entry in logs.entries(past, key) {
            if !places.contains_key(&entry.write) {
                return Some(proof::missing(logs, entry.write, past, reader, values));
            }
        }
    }

    let source = carried?;
    // How many entries of each session's log are known to come earlier in the list.
    let mut checked = Table::<TxnId, usize>::default();
    for (place, write) in shown.iter().copied().enumerate() {
        let past = logs.before(source, write);
        let checked = checked.entry(logs.session(past.point)).or_default();
        for entry in logs.entries(past, key).iter().skip(*checked) {
            match places.get(&entry.write) {
                Some(earlier) if *earlier <= place => *checked += 1,
                Some(_) => return Some(proof::swapped(logs, entry.write, past, write, reader)),
                None => {
                    let past = Past { via: Some((write, reader)), ..past };
                    return Some(proof::missing(logs, entry.write, past, reader, values));
                }
            }
        }
    }
    None
}
