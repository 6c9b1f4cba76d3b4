//! Turns the judgement of a workload into a check.

use super::super::coverage::overlapping;
use super::replace_stop_reason;
use crate::evidence::facts::{Facts, completed};
use crate::{
    Blocked, Check, CheckName, Doubt, Earlier, EventPositions, OperationRow, OutcomeKind, Reason,
    Step, UnknownKey, Verdict, Violation,
};
use checker::{CheckResult, Halt};
use history::{Operation, Order, Outcome};
use records::values::text::counted;
use std::collections::BTreeMap;
use workloads::{Rule, Workload};

/// Converts the checker's result to a [`Check`], and returns the legal orders beside it.
pub(super) fn render(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    mut judgement: CheckResult,
    stop_reason: &dyn Fn() -> String,
) -> (Check, Vec<checker::Order>) {
    let orders = std::mem::take(&mut judgement.orders);
    replace_stop_reason(&mut judgement, stop_reason);
    let verdict = convert_verdict(judgement.ruling);
    let hints = hints(&judgement, workload);

    let mut check = Check::new(workload.check(), verdict, judgement.message)
        .figure("keys_valid", judgement.valid as u64);
    check.details.keys = Some(judgement.partitions as u64);
    check.details.algorithms = Some(algorithms(&judgement.algorithms));
    // A history with a single key also names the one algorithm that checked it.
    if let [(name, 1)] = Vec::from_iter(judgement.algorithms)[..]
        && judgement.partitions == 1
    {
        check.details.algorithm = Some(name.to_owned());
    }

    if verdict == Verdict::Invalid && !judgement.unknown.is_empty() {
        let keys = counted(judgement.unknown.len() as u64, "key");
        check.add_doubt(Doubt::suspicious(format!("the search left {keys} undecided"), ""));
    }
    for doubt in &mut check.doubts {
        doubt.remedy = hints.first().cloned().unwrap_or_default();
    }
    check.hints = hints;

    let fallback_reason = check.is(CheckName::Linearizable).then_some(Reason::IllegalOrder);
    for violation in judgement.violations {
        let broken_rule = Rule::of(&violation).map(Reason::Broken);
        let violation = prove(workload, facts, violation);
        if let Some(reason) = violation.order_reason().or(broken_rule).or(fallback_reason) {
            check.add_reason(reason);
        }
        check.violations.push(violation);
    }

    check.unknown = judgement
        .unknown
        .into_iter()
        .map(|unknown| UnknownKey {
            key: unknown.key,
            reason: match unknown.declined {
                Some(why) => format!("{} (no faster algorithm: {why})", unknown.reason),
                None => unknown.reason,
            },
            explored: unknown.explored,
            reached: unknown.reached,
        })
        .collect();
    (check, orders)
}

pub(super) fn convert_verdict(verdict: checker::Verdict) -> Verdict {
    match verdict {
        checker::Verdict::Valid => Verdict::Valid,
        checker::Verdict::Invalid => Verdict::Invalid,
        checker::Verdict::Unknown => Verdict::Unknown,
    }
}

/// Returns hints on how to decide the keys that are still undecided.
pub(super) fn hints(judgement: &CheckResult, workload: &dyn Workload) -> Vec<String> {
    let ended_by = |halt| judgement.unknown.iter().any(|unknown| unknown.halt == Some(halt));
    let mut hints = Vec::new();
    if ended_by(Halt::Stopped) {
        hints.push("search longer on the same history: `harness check … --budget 10m`".to_owned());
    }
    if ended_by(Halt::Bytes) {
        hints.push("search with more memory: `harness check … --memory 8GiB`".to_owned());
    }
    if !hints.is_empty() {
        hints.push("fewer clients or more keys lead to fewer concurrent operations".to_owned());
        hints.extend(workload.properties().advice_if_slow.map(str::to_owned));
    }
    hints
}

/// Returns how many keys each algorithm decided, such as `blocks 412, search 3`.
fn algorithms(counts: &BTreeMap<&'static str, usize>) -> String {
    let texts: Vec<String> = counts.iter().map(|(name, keys)| format!("{name} {keys}")).collect();
    texts.join(", ")
}

/// Converts the checker's violation for the document, with a row for each operation and the overlapping faults.
pub(super) fn prove(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    violation: checker::Violation,
) -> Violation {
    let operations = &facts.history.operations;
    let rows = violation
        .operations
        .iter()
        .filter_map(|index| operations.binary_search_by_key(index, |op| op.index).ok())
        .map(|place| row(workload, &operations[place], facts.history.order))
        .collect();

    Violation {
        faults: overlapping(facts, &violation.operations),
        key: violation.key,
        exact: violation.exact,
        unconfirmed: violation.is_unconfirmed,
        operations: rows,
        earlier: violation
            .earlier
            .map(|earlier| Earlier { operations: earlier.operations, state: earlier.state }),
        steps: violation
            .steps
            .into_iter()
            .map(|s| Step {
                operation: s.operation,
                text: s.text,
                before: s.before,
                after: s.after,
            })
            .collect(),
        blocked: violation
            .blocked
            .into_iter()
            .map(|b| Blocked { operation: b.operation, text: b.text, why: b.why })
            .collect(),
        sentences: violation.sentences,
        ..Violation::default()
    }
}

pub(super) fn row(workload: &dyn Workload, operation: &Operation, order: Order) -> OperationRow {
    let (outcome, error) = match &operation.outcome {
        Outcome::Ok { .. } => (OutcomeKind::Ok, None),
        Outcome::Fail { error, .. } => (OutcomeKind::Fail, error.clone()),
        Outcome::Info { error, .. } => (OutcomeKind::Info, error.clone()),
    };
    OperationRow {
        operation: operation.index,
        process: operation.process.to_string(),
        node: operation.node,
        text: workload.describe(operation),
        outcome,
        invoked: operation.invoked,
        completed: completed(operation),
        error: error.map(|error| error.to_string()),
        place: (order == Order::Position)
            .then_some(EventPositions { start: operation.start, end: operation.end }),
    }
}
