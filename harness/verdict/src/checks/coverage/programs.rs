//! The check `coverage` of a run whose whole workload is the user's programs, so that its history is empty.

use crate::checks::promises::programs;
use crate::evidence::facts::Facts;
use crate::{Check, Doubt, Reason, Subject};
use records::event::Phase;
use records::{Stated, Statement};

/// Judges how much a run tested in which only programs worked. The `causes` explain other doubts.
pub(crate) fn coverage(
    statements: &[Statement],
    facts: &Facts<'_>,
    causes: Vec<Doubt>,
    is_halted: bool,
) -> Check {
    let during = runs_during_faults(statements, facts);
    let runs = if during == 1 { "run" } else { "runs" };
    let work = format!("{during} {runs} of programs during faults");
    let mut check = super::coverage_of_faults(facts, None, &work, causes, is_halted);

    if facts.phase(Phase::FinalReads).is_none() || facts.phase(Phase::Stop).is_none() {
        check.add_doubt(super::cut_short("the run ended before its final checks"));
        check.set_reason(Some(Reason::EndedEarly));
    }
    if !facts.injections.is_empty() && during == 0 {
        check.add_doubt(Doubt::untested(
            Subject::Work,
            "no program ran during a fault",
            Doubt::MORE_TIME,
        ));
    }
    if !statements.iter().any(can_fail) {
        check.add_doubt(Doubt::untested(
            Subject::Work,
            "no `always` was stated and no check program came to a result, so no answer was judged",
            "state an `always`, or add a check program; `harness help own-model` shows both",
        ));
    }
    check
}

/// Counts the runs of the workload's programs that overlapped a fault with an effect.
fn runs_during_faults(statements: &[Statement], facts: &Facts<'_>) -> usize {
    let drivers = programs::runs(statements).filter(|(_, run)| run.role.works());
    let effective = || facts.injections.iter().filter(|fault| fault.ineffective.is_none());
    drivers
        .filter(|(ended, run)| effective().any(|fault| fault.overlaps(run.began, ended.time)))
        .count()
}

/// Returns whether a statement of this kind could have reported a failure.
fn can_fail(statement: &Statement) -> bool {
    match &statement.what {
        Stated::Assertion(assertion) => assertion.kind.must_hold(),
        Stated::Program(run) => run.role.checks() && programs::has_result(run),
        Stated::Quiet { .. } | Stated::Gap { .. } => false,
    }
}
