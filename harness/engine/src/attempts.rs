//! Starts a seed again with a gentler plan, if the system is too slow for the default rate or for shortened timers.
//!
//! A run never changes its plan. The attempt ends and is judged, because the load may have caused a failure. If it has
//! found nothing, the next attempt takes its place, and keeps its folder.

use super::{RunOptions, RunResult};
use faults::disk::Confined;
use plans::{Plan, Request};
use records::plan::PlanRecord;
use records::values::exit::{Exit, Failure};
use records::{Observed, RunFolder};
use verdict::{judging, migrate};

/// The rates that are tried in turn.
const LOWER_RATES: [u32; 3] = [100, 20, 5];

/// One execution of a plan.
pub struct RunAttempt {
    pub plan: Plan,
    pub folder: RunFolder,
    pub ended: Result<RunResult, Failure>,
}

/// Executes the `first` plan of `request`, and then gentler ones as needed. Returns the last attempt.
pub fn execute(
    first: Plan,
    request: &Request,
    mut execute_one: impl FnMut(Plan) -> Result<RunAttempt, Failure>,
) -> Result<RunAttempt, Failure> {
    let mut earlier = Vec::new();
    let mut attempt = execute_one(first)?;
    while let Ok(result) = &attempt.ended
        && let Some(plan) = gentler_plan(&attempt.plan, request, &attempt.folder, result)?
    {
        earlier.push(attempt.folder);
        attempt = execute_one(plan)?;
    }

    // One run leaves one folder. An attempt that cannot be moved stays beside it.
    let attempts = Confined::entry(&attempt.folder.attempts());
    for folder in earlier {
        let place = attempts.join(folder.name());
        let _ =
            attempts.create_folder().and_then(|_| Confined::entry(folder.root()).rename(&place));
    }
    Ok(attempt)
}

/// Returns the plan that takes the place of an attempt, or `None` if its `result` stands.
pub(crate) fn gentler_plan(
    plan: &Plan,
    request: &Request,
    folder: &RunFolder,
    result: &RunResult,
) -> Result<Option<Plan>, Failure> {
    if !is_replaceable(result) {
        return Ok(None);
    }
    if plan.subject.needs_slower_timers.as_ref().is_some_and(|need| need.get().is_some()) {
        let mut slower = plan.with_slower_timers(request)?;
        slower.subject.needs_slower_timers = None;
        return Ok(Some(slower));
    }

    if !was_overloaded(folder) {
        return Ok(None);
    }
    let Some(rate) = lower_rate(plan) else { return Ok(None) };
    let mut gentler = plan.clone();
    gentler.rate_per_second = rate;
    gentler.load.keeps_rate = true;
    gentler.load.has_lower_rate = true;
    Ok(Some(gentler))
}

/// Returns the next rate below that of the plan, if there is one.
pub(super) fn lower_rate(plan: &Plan) -> Option<u32> {
    LOWER_RATES.into_iter().find(|lower| *lower < plan.rate_per_second)
}

fn was_overloaded(run: &RunFolder) -> bool {
    let (_, observations) = judging::read_cluster_events(run);
    observations.iter().any(|seen| seen.what == Observed::Overloaded)
}

/// Prepares the first plan of a run that has the default rate, which may be lowered.
pub fn allow_lower_rate(plan: &mut Plan, options: &mut RunOptions) {
    // The default rate was chosen for the systems whose timing the harness sets.
    options.may_lower_rate = !plan.system().profile().nodes.takes_settings;
    plan.load.watches_rate = options.may_lower_rate;
}

/// Prepares the plan of a replay, so that it does what its `original` did.
pub fn repeat(original: &RunFolder, plan: &mut PlanRecord, options: &mut RunOptions) {
    // Only the replay of an overloaded attempt may go on to lower rates.
    let overloaded_at = was_overloaded(original).then_some(plan.rate_per_second);
    if let Some(rate) = migrate::first_rate(original).or(overloaded_at) {
        plan.rate_per_second = rate;
        plan.load.watches_rate = true;
        options.may_lower_rate = true;
    }
}

/// Returns whether an attempt has found nothing, and nobody has interrupted it.
fn is_replaceable(result: &RunResult) -> bool {
    // A slow system explains why too little succeeded, but no other suspicion.
    let others = result.verdict.checks.iter().filter(|check| !check.judges_liveness());
    let is_unsuspicious =
        others.flat_map(|check| &check.doubts).all(|doubt| doubt.subject().is_some());
    let has_ended = matches!(result.exit, Exit::Valid | Exit::Unknown);
    has_ended && result.verdict.failures.is_empty() && is_unsuspicious
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::{Check, CheckName, Verdict, VerdictDocument};

    #[test]
    fn only_an_attempt_that_has_found_nothing_gives_way() {
        for (name, verdict, exit, expected, why) in [
            (CheckName::Coverage, Verdict::Unknown, Exit::Unknown, true, "it only ended early"),
            (CheckName::Crashes, Verdict::Invalid, Exit::Invalid, false, "it has found a bug"),
            (CheckName::Coverage, Verdict::Unknown, Exit::Interrupted, false, "the user left"),
        ] {
            let checks = vec![Check::of(name, verdict, String::new())];
            let result = RunResult { exit, verdict: VerdictDocument::of("run", checks) };
            assert_eq!(is_replaceable(&result), expected, "{why}");
        }
    }
}
