//! The replays of one baseline, and what they say about each failure of the retested run.

use super::baseline::{Baseline, Evidence};
use super::counts::RunCounts;
use super::original::Original;
use super::result::{Doubt, RetestResult};
use super::{Replay, RetestSettings, states};
use crate::batch::TrialLog;
use reader::verdicts::VerdictDocument;
use reader::verdicts::failures::{Finding, Reach};
use reader::verdicts::trials::TrialOutcome;
use records::RunFolder;
use records::values::duration;

pub(super) struct Replays {
    /// The run that is retested.
    failed: RunFolder,
    baseline: Baseline,
    original: Original,
    log: TrialLog,
    /// The followed failure comes first.
    pub(super) answers: Vec<RetestResult>,
    /// Whether runs end at their first failure.
    fails_fast: bool,
    pub(super) running: usize,
}

impl Replays {
    /// `all` are the failures of the `failed` run.
    pub(super) fn new(
        failed: &RunFolder,
        all: &[Finding],
        baseline: Baseline,
        count: Option<usize>,
        settings: &RetestSettings,
    ) -> Self {
        let followed = &baseline.sought.failure;
        let others = all.iter().filter(|other| other.id() != followed.id());
        let mut answers = Vec::new();
        for failure in [followed].into_iter().chain(others) {
            let evidence = Evidence::read(failed, all, failure);
            // The followed failure comes first and has the baseline. The others are compared with the whole run.
            let own = if answers.is_empty() { &baseline } else { &evidence.whole() };
            let states = states::counts_of(&settings.states, failure);
            let is_of_old_code = settings.is_of_old_code;
            let counts = RunCounts { count, states, is_of_old_code, ..own.counts };
            let mut answer = RetestResult::new(own.sought.clone(), counts);
            answer.doubt = evidence.trials.has_failed_on(&settings.log).then_some(Doubt::SameFiles);
            answers.push(answer);
        }

        Self {
            failed: failed.clone(),
            original: Original::read(&baseline.folder),
            baseline,
            log: settings.log.clone(),
            answers,
            fails_fast: all.len() == 1,
            running: 0,
        }
    }

    pub(super) fn is_shrunk(&self) -> bool {
        !self.baseline.setup.is_own_plan()
    }

    /// Returns the counts of the followed failure.
    pub(super) fn counts(&self) -> &RunCounts {
        &self.answers[0].counts
    }

    pub(super) fn wants_run(&self) -> bool {
        self.counts().wants_run(self.running)
    }

    /// Says what is played, such as `the first 9s of the plan`.
    pub(super) fn describe(&self) -> String {
        match self.baseline.work_limit {
            _ if self.is_shrunk() => "the shrunk schedule".to_owned(),
            Some(limit) => format!("the first {} of the plan", duration::text(limit)),
            None => "the whole plan".to_owned(),
        }
    }

    /// Returns a further run. `position` is that of these replays in their retest.
    pub(super) fn start(&mut self, position: usize) -> Replay {
        self.running += 1;
        Replay {
            original: self.baseline.folder.clone(),
            work_limit: self.baseline.work_limit,
            fails_fast: self.fails_fast,
            retested: self.failed.clone(),
            position,
        }
    }

    /// Counts and keeps a replay for every failure. Returns what it says about the followed one.
    pub(super) fn add(
        &mut self,
        replay: &Replay,
        run: &RunFolder,
        document: &VerdictDocument,
    ) -> TrialOutcome {
        self.running -= 1;
        let found = &document.failures;
        let has_failed_fast = replay.fails_fast && !found.is_empty();
        let is_limited = replay.work_limit.is_some();
        let reach = Reach::of(document);
        let reach = if is_limited { reach.cut_short() } else { reach };
        self.add_new_failures(found, run);

        let is_shrunk = self.is_shrunk();
        let mut outcomes = Vec::new();
        for (position, answer) in self.answers.iter_mut().enumerate() {
            let mut outcome = answer.sought.outcome(&reach, Some(run));
            if outcome == TrialOutcome::Passed {
                let shortfall = self.original.shortfall(&answer.sought.failure, run, document);
                answer.shortfall = shortfall.or(answer.shortfall);
                // The schedule of one failure may lack what another needs.
                if shortfall.is_some() || (is_shrunk && position > 0) {
                    outcome = TrialOutcome::Untested;
                }
            }
            if outcome == TrialOutcome::Failed {
                answer.example = Some(run.clone());
            }

            // Later runs can go on, so a short one is no reason to give up.
            if outcome != TrialOutcome::Untested || !(has_failed_fast || is_limited) {
                answer.counts.add(outcome);
            }

            answer.watch_for_successor(found);
            // A shrunk schedule is evidence only about the followed failure.
            if !answer.is_new && (position == 0 || !is_shrunk) {
                let failure = &answer.sought.failure;
                self.log.keep(&self.failed, failure, &self.baseline.setup, (run, found), outcome);
            }
            outcomes.push(outcome);
        }

        // If a shortcut left the replay undecided, later replays go without it.
        if outcomes[0] == TrialOutcome::Untested && has_failed_fast {
            self.fails_fast = false;
        } else if outcomes[0] == TrialOutcome::Untested {
            self.baseline.work_limit = None;
        }
        outcomes[0]
    }

    fn add_new_failures(&mut self, found: &[Finding], run: &RunFolder) {
        for failure in found {
            let seen = std::slice::from_ref(failure);
            if self.answers.iter().all(|answer| answer.sought.failure.among(seen).is_none()) {
                self.answers.push(RetestResult::also_found(failure.clone(), run));
            }
        }
    }
}
