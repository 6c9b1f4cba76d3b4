//! The retest of one run. It follows one failure, and answers for the others with the same replays.

use super::baseline::Evidence;
use super::counts::{ORIGINAL_RUNS, RunCounts};
use super::replays::Replays;
use super::{Replay, Retest, RetestResult, RetestSettings};
use reader::output::terminal::status;
use reader::verdicts::VerdictDocument;
use reader::verdicts::failures::Finding;
use reader::verdicts::trials::TrialOutcome;
use records::RunFolder;
use records::values::exit::Exit;
use std::time::Duration;

pub(crate) struct RunRetest {
    deciding: Replays,
    /// The run's own plan, if a shrunk schedule decides.
    confirming: Option<Replays>,
}

impl RunRetest {
    /// Follows the `wanted` one of `all` failures of the run in `folder`, with the replays that decide soonest.
    pub(crate) fn new(
        folder: &RunFolder,
        all: &[Finding],
        wanted: &Finding,
        settings: &RetestSettings,
    ) -> Self {
        let evidence = Evidence::read(folder, all, wanted);
        let deciding = Replays::new(folder, all, evidence.shortest(), settings.count, settings);
        let confirming = deciding.is_shrunk().then(|| {
            Replays::new(folder, all, evidence.up_to_failure(), Some(ORIGINAL_RUNS), settings)
        });
        Self { deciding, confirming }
    }

    /// Like [`Self::new`], but plays only the run's own plan.
    pub(super) fn of_own_plan(
        folder: &RunFolder,
        all: &[Finding],
        wanted: &Finding,
        settings: &RetestSettings,
    ) -> Self {
        let baseline = Evidence::read(folder, all, wanted).whole();
        let deciding = Replays::new(folder, all, baseline, settings.count, settings);
        Self { deciding, confirming: None }
    }

    fn all_replays(&self) -> impl Iterator<Item = &Replays> {
        [&self.deciding].into_iter().chain(&self.confirming)
    }

    /// Returns the counts that decide about the followed failure.
    pub(super) fn counts(&self) -> &RunCounts {
        self.deciding.counts()
    }

    /// Returns the counts of the followed failure in the shrunk schedule, if that is played, and in the run's own plan.
    pub(super) fn counts_by_plan(&self) -> (Option<&RunCounts>, &RunCounts) {
        match &self.confirming {
            Some(own_plan) => (Some(self.counts()), own_plan.counts()),
            None => (None, self.counts()),
        }
    }

    /// Says what will be played.
    pub(super) fn describe(&self) -> String {
        Vec::from_iter(self.all_replays().map(Replays::describe)).join(" and ")
    }

    /// Says what was played, unless that was only the run's own plan.
    pub(super) fn played(&self) -> Option<String> {
        let own_plan = self.confirming.as_ref()?;
        let plan = own_plan.describe();
        Some(match *own_plan.counts() {
            _ if self.counts().failures > 0 => "the shrunk schedule".to_owned(),
            RunCounts { failures: 0, passes: 0, .. } => {
                format!("the shrunk schedule, and {plan}, which was undecided")
            }
            RunCounts { failures: 0, passes, .. } => {
                let runs = status::count(passes as u64, "run");
                format!("the shrunk schedule, and {plan}, which passed in {runs}")
            }
            _ => format!(
                "the shrunk schedule, and {plan}, which failed; shrink one of the new failed runs"
            ),
        })
    }
}

impl Retest for RunRetest {
    /// The replays that confirm take longest, so they start early.
    fn next(&mut self, _elapsed: Duration) -> Option<Replay> {
        let deciding = &mut self.deciding;
        if let Some(confirming) = &mut self.confirming {
            if confirming.counts().failures > 0 {
                return None;
            }
            let is_due = deciding.running > 0 || deciding.counts().exit() == Exit::Valid;
            if is_due && deciding.counts().failures == 0 && confirming.wants_run() {
                return Some(confirming.start(1));
            }
        }
        deciding.wants_run().then(|| deciding.start(0))
    }

    fn add(&mut self, replay: &Replay, run: &RunFolder, document: &VerdictDocument) -> String {
        let replays = match &mut self.confirming {
            Some(confirming) if replay.position == 1 => confirming,
            _ => &mut self.deciding,
        };
        let has_failure = !document.failures.is_empty();
        let words = match replays.add(replay, run, document) {
            TrialOutcome::Failed => "failed",
            TrialOutcome::Passed if has_failure => "passed, apart from another failure",
            TrialOutcome::Passed => "passed",
            TrialOutcome::Untested if has_failure => "undecided, with another failure",
            TrialOutcome::Untested => "undecided",
        };
        words.to_owned()
    }

    /// Failing runs may be faster than the others, so a rate with a failure needs every run that has started.
    fn is_waiting(&self) -> bool {
        let is_refuted = self.counts().failures > 0;
        self.all_replays()
            .any(|replays| replays.running > 0 && (!is_refuted || replays.counts().failures > 0))
    }

    fn results(&self) -> Vec<RetestResult> {
        let own_plan = self.confirming.as_ref().map_or(&[][..], |replays| &replays.answers);
        merged(&self.deciding.answers, own_plan)
    }

    fn exit(&self) -> Exit {
        self.results()[0].exit()
    }
}

/// Returns one answer for each failure. The passes of the `shrunk` schedule count only if the own plan passed too.
fn merged(shrunk: &[RetestResult], own_plan: &[RetestResult]) -> Vec<RetestResult> {
    let mut merged = shrunk.to_vec();
    for answer in own_plan {
        let signature = &answer.sought.failure.signature;
        let position = merged.iter().position(|known| known.sought.failure.signature == *signature);
        let Some(position) = position else {
            merged.push(answer.clone());
            continue;
        };

        let known = &mut merged[position];
        let doubt = known.doubt.clone().or(answer.doubt.clone());
        let has_failed_more = answer.counts.failures > known.counts.failures;
        let lacks_pass = answer.counts.passes == 0 && known.counts.exit() == Exit::Valid;
        if has_failed_more || (position == 0 && lacks_pass) {
            *known = answer.clone();
        }
        known.doubt = doubt;
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::super::result::Doubt;
    use super::*;
    use crate::batch::FailureRate;
    use reader::verdicts::failures::{FailureKind, Gravity, Signature};
    use reader::verdicts::trials::SoughtFailure;

    #[test]
    fn a_fix_needs_a_pass_of_the_own_plan_and_no_failure() {
        let answer = |failures, passes| {
            let failure = Finding::new(Signature::new(FailureKind::Crash, ""), Gravity::Crash, "");
            let before = FailureRate { failures: 10, runs: 10 };
            let counts = RunCounts { before, failures, passes, ..RunCounts::default() };
            RetestResult::new(SoughtFailure::new(failure, Vec::new()), counts)
        };
        let replaced =
            RetestResult { doubt: Some(Doubt::Successor(String::new())), ..answer(0, 1) };

        for (own_plan, expected, why) in [
            (answer(0, 1), Exit::Valid, "both passed"),
            (answer(1, 1), Exit::Invalid, "the own plan still fails"),
            (answer(0, 0), Exit::Unknown, "the own plan has tested nothing"),
            (replaced, Exit::Unknown, "the own plan has a new failure"),
        ] {
            assert_eq!(merged(&[answer(0, 8)], &[own_plan])[0].exit(), expected, "{why}");
        }
    }
}
