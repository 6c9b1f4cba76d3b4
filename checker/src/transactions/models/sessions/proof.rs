//! Describes the violation of a session guarantee as a cycle.

use super::logs::{Logs, Past, Write};
use crate::transactions::anomaly::{Access, Anomaly, AnomalyKind, Proof, Reason, Step};
use crate::transactions::cases::{Basis, Case, Finding};
use crate::transactions::history::{TxnId, ValueId};
use crate::transactions::level::Level;

/// A write to a register must precede another, because it belongs to `past`.
pub(super) struct Constraint {
    pub(super) earlier: u32,
    pub(super) later: u32,
    pub(super) past: Past,
    /// The transaction that had to see the past and read `later`. `None` if it is the past of `later`.
    pub(super) reader: Option<TxnId>,
}

/// Describes a read that lacks a write of a past.
pub(super) fn missing(
    logs: &Logs<'_>,
    write: u32,
    past: Past,
    reader: TxnId,
    read: &[ValueId],
) -> Finding {
    let case =
        closed(logs.steps(write, past, reader), miss(logs, write, reader, read), Basis::Shown);
    finding(vec![case], Vec::new())
}

/// Describes a list that shows `later` ahead of a write of its past.
pub(super) fn swapped(
    logs: &Logs<'_>,
    write: u32,
    past: Past,
    later: u32,
    reader: TxnId,
) -> Finding {
    let case = closed(logs.steps(write, past, reader), ahead(logs, later, write), Basis::Shown);
    finding(vec![case], vec![reader])
}

/// Describes a cycle of constraints. Every order breaks one of them, so each is a case of the proof.
pub(super) fn no_order(logs: &Logs<'_>, cycle: &[Constraint]) -> Finding {
    let mut cases =
        Vec::from_iter(cycle.iter().map(|&Constraint { earlier, later, past, reader }| {
            // Suppose that `later` took effect first. A reader of `later` then missed `earlier`.
            let breaking_step = match reader {
                Some(reader) => miss(logs, earlier, reader, &[logs.writes[later as usize].value]),
                None => ahead(logs, later, earlier),
            };
            closed(logs.steps(earlier, past, breaking_step.from), breaking_step, Basis::Supposed)
        }));
    let transactions = cases.iter().flatten().map(|(step, _)| step.from).collect();
    // If one step between the two writers settles their order, there is no second case.
    if let [first, second] = &mut cases[..]
        && cycle[1].reader.is_none()
        && let Some((_, basis)) = first.last_mut()
        && let [(cause, _), _] = &second[..]
    {
        *basis = Basis::Follows(cause.clone());
        cases.pop();
    }
    finding(cases, transactions)
}

/// Returns the `rw` step from a reader to a write that it did not see.
fn miss(logs: &Logs<'_>, write: u32, reader: TxnId, read: &[ValueId]) -> Step {
    let Write { point: (writer, _), key, value } = logs.writes[write as usize];
    Step {
        from: reader,
        to: writer,
        reason: Reason::Overwrite { key, read: read.to_vec(), written: value },
    }
}

/// Returns the `ww` step between two writes to one key.
fn ahead(logs: &Logs<'_>, earlier: u32, later: u32) -> Step {
    let [earlier, later] = [earlier, later].map(|write| logs.writes[write as usize]);
    let reason = Reason::Write { key: earlier.key, earlier: earlier.value, later: later.value };
    Step { from: earlier.point.0, to: later.point.0, reason }
}

/// Closes a path with a last step. Steps within one transaction are left out, unless there is no other.
fn closed(path: Vec<Step>, last: Step, basis: Basis) -> Case {
    let steps = path.into_iter().filter(|step| step.from != step.to);
    let mut case = Case::from_iter(steps.map(|step| (step, Basis::Shown)));
    if case.is_empty() || last.from != last.to {
        case.push((last, basis));
    }
    case
}

/// Builds a finding from its cases. `others` are further transactions that the proof needs.
fn finding(mut cases: Vec<Case>, others: Vec<TxnId>) -> Finding {
    // A transaction that contradicts itself has no cycle to show.
    let within = match &cases[0][..] {
        [(Step { from, reason: Reason::Overwrite { key, read, written }, .. }, _)] => {
            let first = (*from, Access::Write(*written));
            let second = (*from, Access::Read(read.clone()));
            Some((AnomalyKind::Internal, Proof::Conflict { key: *key, first, second }))
        }
        [(Step { from, reason: Reason::Write { key, earlier, .. }, .. }, _)] => {
            let proof = Proof::Access {
                txn: *from,
                key: *key,
                value: Some(*earlier),
                other: others.last().copied(),
            };
            Some((AnomalyKind::IncompatibleOrder, proof))
        }
        _ => None,
    };

    if cases.iter().any(|case| case.len() == 1) {
        cases.truncate(1);
    }
    let finding = Finding::from_cases(cases, Level::Causal, others);
    match within {
        Some((kind, proof)) => Anomaly { kind, proof, ..finding.anomaly }.into(),
        None => finding,
    }
}
