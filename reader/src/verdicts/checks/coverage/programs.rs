//! The check `coverage` of a run whose whole workload is the user's programs, so that its history is empty.

use crate::verdicts::checks::promises::programs;
use crate::verdicts::evidence::facts::Facts;
use crate::verdicts::{Check, Coverage, Reason};
use records::event::Phase;
use records::{Stated, Statement};

/// Judges how much a run tested in which only programs worked.
pub(crate) fn coverage(statements: &[Statement], facts: &Facts<'_>) -> (Check, Coverage) {
    let during = runs_during_faults(statements, facts);
    let has_ended_early =
        facts.phase(Phase::FinalReads).is_none() || facts.phase(Phase::Stop).is_none();
    let mut missing = Vec::new();
    if has_ended_early {
        missing.push("the run ended before its final checks");
    }
    if !facts.injections.is_empty() && during == 0 {
        missing.push("no program ran during a fault");
    }
    if !statements.iter().any(can_fail) {
        missing
            .push("no `always` was stated and no program ended by itself, so nothing could fail");
    }
    let runs = if during == 1 { "run" } else { "runs" };
    let work = format!("{during} {runs} of programs during faults");
    let (mut check, coverage) = super::coverage_of_faults(facts, &missing, &work);
    check.set_reason(has_ended_early.then_some(Reason::EndedEarly));
    (check, coverage)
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
        Stated::Program(run) => {
            run.role != records::ProgramRole::First && programs::has_result(run)
        }
        Stated::Quiet { .. } | Stated::Gap { .. } => false,
    }
}
