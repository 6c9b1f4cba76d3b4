//! Prepares the violations of a verdict document for the page.

use crate::drawing::{Drawing, drawn_rows};
use crate::page::clock::{AxisClock, micros};
use crate::page::content::{Arrow, FaultBand, ProofOperation, ViolationPanel};
use history::{History, Operation};
use records::values::text::label;
use verdict::explanation::{describe_value_after, has_shorter_proof};
use verdict::{Check, OperationRow, OutcomeKind, VerdictDocument, Violation};
use workloads::Object;

/// How much of the run is shown on each side of a violation that has no operations.
const MOMENT_MARGIN_MICROS: u64 = 250_000;

/// Returns the violations that have an explanation. The first one proves the gravest failure, so there are none if that
/// has only exhibits.
pub(super) fn panels(
    verdict: &VerdictDocument,
    history: Option<&History>,
    clock: AxisClock,
) -> Vec<ViolationPanel> {
    let all = history.map_or(&[][..], |history| &history.operations);
    let find = |index: u64| -> Option<&Operation> {
        Some(&all[all.binary_search_by_key(&index, |operation| operation.index).ok()?])
    };
    let span = |row: &OperationRow| match find(row.operation) {
        Some(operation) => clock.span(operation),
        None => (micros(row.invoked), row.completed.map(micros)),
    };

    let workload = history.and_then(|history| workloads::by_name(&history.header.workload));
    let is_register =
        workload.is_some_and(|workload| workload.properties().object == Object::Register);
    let value_after =
        |index| if is_register { find(index).map(describe_value_after) } else { None };

    let Some(gravest) = verdict.gravest_check().filter(|check| !check.violations.is_empty()) else {
        return Vec::new();
    };
    let others = verdict.checks.iter().filter(|check| check.name != gravest.name);
    let numbered = std::iter::once(gravest)
        .chain(others)
        .flat_map(|check| (0..check.violations.len()).map(move |number| (check, number)));
    numbered.filter_map(|(check, number)| panel(check, number, span, value_after)).collect()
}

/// Prepares the violation at index `number` of a check. Returns `None` if it has no explanation. `span` gives the
/// start and the end of an operation on the page's axis, and `value_after` the value of a register after it.
fn panel(
    check: &Check,
    number: usize,
    span: impl Fn(&OperationRow) -> (u64, Option<u64>),
    value_after: impl Fn(u64) -> Option<String>,
) -> Option<ViolationPanel> {
    let violation = &check.violations[number];
    let moment = check.moment(number).map(micros);
    let explains_cycle = !has_shorter_proof(check, number);
    let explanation = violation.explanation.clone()?;
    let rows = drawn_rows(check, number, &explanation).into_iter();
    let operations: Vec<ProofOperation> =
        rows.map(|row| proof_operation(row, span(row), violation)).collect();

    let first =
        operations.iter().map(|operation| operation.start).min().or(moment).unwrap_or_default();
    let last = operations.iter().map(|operation| operation.end.unwrap_or(operation.start)).max();
    let last = last.unwrap_or(first);
    // Add a margin, so that no bar touches the edge.
    let margin =
        if moment.is_some() { MOMENT_MARGIN_MICROS } else { last.saturating_sub(first) / 5 + 1 };

    let mut drawing = Drawing::new(check, number, &explanation);
    for (bar, operation) in drawing.bars.iter_mut().zip(&operations) {
        // Any other object has a state only in an order, which need not be that of the rows.
        let step = operation.place.zip(operation.states.as_ref());
        let step = step.map(|(place, (_, after))| format!("step {place}: {after}"));
        bar.state = value_after(operation.index).or(step).unwrap_or_default();
    }

    Some(ViolationPanel {
        key: violation.key.clone(),
        exact: violation.exact,
        is_unconfirmed: violation.unconfirmed,
        begins_later: violation.earlier.is_some(),
        sentences: violation.sentences.clone(),
        // The arrows are numbered like the sentences of the violation, which a shorter proof may have replaced.
        cycle: if explains_cycle { cycle(violation, &operations) } else { Vec::new() },
        operations,
        faults: faults(violation),
        start: first.saturating_sub(margin),
        end: last.saturating_add(margin),
        drawing,
        explanation,
    })
}

/// Returns the arrows of a cycle. Empty if any of its operations is not drawn.
fn cycle(violation: &Violation, drawn: &[ProofOperation]) -> Vec<Arrow> {
    let row = |index| drawn.iter().position(|row| row.index == index);
    let arrows = violation.cycle.iter().map(|edge| {
        Some(Arrow { from: row(edge.from)?, to: row(edge.to)?, why: edge.why.clone() })
    });
    arrows.collect::<Option<_>>().unwrap_or_default()
}

/// Prepares an operation of a violation for the page. If it is one of the violation's ordered steps, it gets its number
/// and the states before and after it. If it could not be ordered, it gets the reason.
fn proof_operation(
    row: &OperationRow,
    (start, end): (u64, Option<u64>),
    violation: &Violation,
) -> ProofOperation {
    let step_index = violation.steps.iter().position(|step| step.operation == row.operation);
    let step = step_index.map(|at| &violation.steps[at]);
    let blocked = violation.blocked.iter().find(|blocked| blocked.operation == row.operation);

    ProofOperation {
        index: row.operation,
        process: row.process.clone(),
        node: row.node,
        text: label(&row.text, 300),
        outcome: match row.outcome {
            OutcomeKind::Ok => "ok",
            OutcomeKind::Fail => "fail",
            OutcomeKind::Info => "info",
        },
        start,
        // An operation of unknown outcome may take effect at any later time.
        end: if row.outcome == OutcomeKind::Info { None } else { end },
        place: step_index.map(|at| at + 1),
        states: step.map(|step| (label(&step.before, 100), label(&step.after, 100))),
        blocked: blocked.map(|blocked| blocked.why.clone()),
    }
}

/// Returns the faults that were in effect during the violation. Details from their receipts are
/// only shown on the time axis of the whole run.
fn faults(violation: &Violation) -> Vec<FaultBand> {
    let band = |(id, overlap): (usize, &verdict::Overlap)| FaultBand {
        id: id as u64,
        fault: overlap.fault.clone(),
        detail: overlap.detail.clone(),
        planned: String::new(),
        start: micros(overlap.start),
        end: overlap.end.map(micros),
        effective: None,
        reason: String::new(),
    };
    violation.faults.iter().enumerate().map(band).collect()
}
