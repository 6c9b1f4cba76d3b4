//! The check `programs`. A check that fails after the last heal is a violation. A driver that fails may only have met a
//! fault that it does not handle, so the verdict is then unknown.

use super::{Breach, invalid, source};
use crate::causes::advice::READ_LOGS;
use crate::evidence::facts::{Facts, Injection};
use crate::failures::{FailureKind, Finding, Gravity, Signature};
use crate::{Check, CheckName, Doubt};
use faults::{Capability, registry};
use records::values::text::{first_of, label};
use records::{Ending, ProgramRun, Stated, Statement};

/// The maximum length of the sentence about a program whose end leaves the verdict unknown.
const DOUBT_CHARACTERS: usize = 300;
const DRIVER_HINT: &str = "a program that runs beside the faults must handle their errors; to report a violation, \
    it states an `always` that is false (`harness help own-model`)";

pub(crate) fn runs(statements: &[Statement]) -> impl Iterator<Item = (&Statement, &ProgramRun)> {
    statements.iter().filter_map(|statement| match &statement.what {
        Stated::Program(run) => Some((statement, run)),
        _ => None,
    })
}

/// Returns whether the program ended by itself, with an exit code.
pub(crate) fn has_result(run: &ProgramRun) -> bool {
    matches!(run.ending, Ending::Passed | Ending::Failed { .. })
}

/// Judges how the programs ended. Returns `None` if no program ran.
pub(crate) fn check(statements: &[Statement], facts: &Facts<'_>) -> Option<Check> {
    let has_run = runs(statements).next().is_some();
    if !has_run {
        return None;
    }

    let mut breaches = Vec::new();
    let mut doubts = Vec::new();
    let drivers = runs(statements).filter(|(_, run)| run.role.works()).count();
    let checks = runs(statements).filter(|(_, run)| run.role.checks()).count();
    for (statement, run) in runs(statements) {
        match &run.ending {
            Ending::Passed => {}
            // A checking program must not fail. A driver (`works`) may be stopped. Any other ending is excused only
            // by a fault that stopped the program's node.
            Ending::Failed { .. } if run.role.checks() => breaches.push(breach(statement, run)),
            Ending::Stopped if run.role.works() => {}
            _ if facts.injections.iter().any(|fault| stops(fault, statement, run)) => {}
            _ => {
                let text = format!("{} {}", source(statement), run.ending);
                let remedy = if run.role.works() { DRIVER_HINT } else { READ_LOGS };
                doubts.push(Doubt::suspicious(label(&text, DOUBT_CHARACTERS), remedy));
            }
        }
    }

    let failed: Vec<String> = breaches.iter().map(|breach| breach.headline.clone()).collect();
    let mut check = match first_of(&failed) {
        Some(message) => invalid(CheckName::Programs, message, breaches, facts),
        None => Check::passed(
            CheckName::Programs,
            format!("none failed: {drivers} beside the faults, {checks} after the last heal"),
        ),
    };
    check.add_doubts(doubts);
    Some(check.figure("drivers", drivers).figure("checks", checks))
}

/// Returns whether the fault killed or paused the node in whose container the program ran.
fn stops(fault: &Injection, statement: &Statement, run: &ProgramRun) -> bool {
    /// A fault is in effect only once the engine has confirmed it, and a program notices it earlier.
    const CONFIRMATION_NANOS: u64 = 2_000_000_000;
    let until = history::Nanos(statement.time.0.saturating_add(CONFIRMATION_NANOS));
    let capabilities = [Capability::Kill, Capability::Pause, Capability::Disk];
    // An unknown class is one of the system's own, whose commands may stop a node.
    registry::by_name(&fault.fault).is_none_or(|class| capabilities.contains(&class.class().power))
        && statement.node.is_some_and(|node| fault.nodes.contains(&node))
        && fault.overlaps(run.began, until)
}

fn breach<'a>(statement: &'a Statement, run: &ProgramRun) -> Breach<'a> {
    let source = source(statement);
    let began = run.began.as_seconds();
    let reasons =
        vec![format!("It began at {began:.2} s, after all faults had ended, and {}", run.ending)];
    // The failure has no time, because the program runs long after what it finds.
    let signature = Signature::new(FailureKind::Program, &statement.source);
    let title = format!("the check {} failed", statement.source);
    let failure = Finding::new(signature, Gravity::WrongAnswer, title);
    Breach { statement, failure, headline: format!("the check {source} failed"), reasons }
}
