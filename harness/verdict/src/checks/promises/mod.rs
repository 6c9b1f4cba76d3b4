//! Judges the user's own promises. The check `assertions` judges what nodes and programs stated, and the check `programs`
//! how the programs ended. Each exists only if the run recorded something for it.
//!
//! Their violations have no operations, only a moment.

pub(super) mod assertions;
pub(super) mod programs;
#[cfg(test)]
mod tests;

use crate::evidence::facts::Facts;
use crate::explanation::{EXPLAINED, fault_sentence, promise, role_sentence};
use crate::failures::Finding;
use crate::{Check, CheckName, Explanation, Overlap, Verdict, Violation};
use history::Nanos;
use records::values::text::{label, printable};
use records::{Stated, Statement};

/// The maximum lengths of a headline, and of the name of a source.
const HEADLINE_CHARACTERS: usize = 200;
const SOURCE_CHARACTERS: usize = 60;

/// Returns the checks of what was stated.
pub(super) fn checks(statements: &[Statement], facts: &Facts<'_>) -> Vec<Check> {
    assertions::check(statements, facts)
        .into_iter()
        .chain(programs::check(statements, facts))
        .collect()
}

/// Says that quiet periods may be why `coverage` is unknown.
pub(super) const QUIET_HINT: &str = "no fault is injected in the quiet periods that the programs asked for with \
    `ANTITHESIS_STOP_FAULTS`; shorter or fewer periods leave more time for faults";

/// Returns the second in which the last quiet period ended.
pub(super) fn quiet_until(statements: &[Statement]) -> Option<f64> {
    let ends = statements.iter().filter_map(|statement| match statement.what {
        Stated::Quiet { seconds } => Some(statement.time.as_seconds() + seconds),
        _ => None,
    });
    ends.reduce(f64::max)
}

/// Something that went wrong at one moment.
struct Breach<'a> {
    statement: &'a Statement,
    failure: Finding,
    headline: String,
    reasons: Vec<String>,
}

/// Returns an invalid check with a violation for each of the first breaches.
fn invalid(
    name: CheckName,
    message: String,
    breaches: Vec<Breach<'_>>,
    facts: &Facts<'_>,
) -> Check {
    let node = breaches.first().and_then(|first| first.statement.node);
    let mut check = Check::of(name, Verdict::Invalid, message).at_nodes(node.as_slice());
    check.set_findings(breaches.iter().enumerate().map(|(position, breach)| Finding {
        violation: (position < EXPLAINED).then_some(position),
        ..breach.failure.clone()
    }));

    for Breach { statement, headline, reasons, .. } in breaches.into_iter().take(EXPLAINED) {
        let time = statement.time;
        let role = statement.node.and_then(|node| role_sentence(node, time, facts.observations));
        let explanation = Explanation {
            headline: label(&headline, HEADLINE_CHARACTERS),
            promise: promise(&check, None),
            reasons: reasons.iter().map(|reason| printable(reason)).collect(),
            circumstances: fault_sentence(&check, time, facts).into_iter().chain(role).collect(),
            ..Explanation::default()
        };
        let violation = Violation {
            exact: true,
            sentences: reasons,
            faults: faults_at(time, facts),
            explanation: Some(explanation),
            ..Violation::default()
        };
        check.add_violation_at(time, violation);
    }
    check
}

fn faults_at(time: Nanos, facts: &Facts<'_>) -> Vec<Overlap> {
    facts.injections.iter().filter(|fault| fault.overlaps(time, time)).map(Overlap::from).collect()
}

/// Names the source of a statement, with its node if it runs in the container of one.
fn source(statement: &Statement) -> String {
    let name = label(&statement.source, SOURCE_CHARACTERS);
    match statement.node.map(|node| node.to_string()) {
        Some(node) if node != name => format!("{name} on {node}"),
        _ => name,
    }
}
