//! The replays of one baseline: their commands, and what they say about each failure.

use super::baseline::{Baseline, Evidence};
use super::counts::RunCounts;
use super::summary::RetestResult;
use crate::batch::{RunCommand, TrialLog};
use reader::verdicts::VerdictDocument;
use reader::verdicts::failures::{DistinctFailure, Reach, failures};
use reader::verdicts::trials::{SoughtFailure, TrialOutcome};
use records::RunFolder;
use records::values::duration;
use records::values::exit::Failure;
use runner::plans::Plan;

pub(super) struct Replays<'a> {
    /// The run that is retested.
    failed: &'a RunFolder,
    baseline: Baseline,
    command: RunCommand,
    pub(super) plan: Plan,
    /// The followed failure comes first.
    pub(super) answers: Vec<RetestResult>,
    /// Whether runs end at their first failure.
    fails_fast: bool,
    pub(super) running: usize,
}

impl<'a> Replays<'a> {
    /// `all` are the failures of the `failed` run.
    pub(super) fn new(
        failed: &'a RunFolder,
        all: &[DistinctFailure],
        baseline: Baseline,
        count: Option<usize>,
        is_quiet: bool,
    ) -> Result<Self, Failure> {
        let (command, plan) = baseline.replay(is_quiet)?;
        let answer = |baseline: &Baseline| RetestResult {
            sought: baseline.sought.clone(),
            is_new: false,
            counts: RunCounts { count, ..baseline.counts },
        };
        let mut answers = vec![answer(&baseline)];
        for other in all.iter().filter(|other| other.id() != baseline.sought.failure.id()) {
            answers.push(answer(&Evidence::read(failed, all, other).whole()));
        }
        let fails_fast = all.len() == 1;
        Ok(Self { failed, baseline, command, plan, answers, fails_fast, running: 0 })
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

    /// Returns the command of a further run.
    pub(super) fn start(&mut self) -> RunCommand {
        self.running += 1;
        let command = self.command.clone().with_switch("fail-fast", self.fails_fast);
        match self.baseline.work_limit {
            Some(limit) => command.with("time", duration::text(limit)),
            None => command,
        }
    }

    /// Counts and keeps the run of `command` for every failure. Returns what it says about the followed one.
    pub(super) fn add(
        &mut self,
        command: &RunCommand,
        run: &RunFolder,
        document: &VerdictDocument,
        log: &TrialLog,
    ) -> TrialOutcome {
        self.running -= 1;
        let found = failures(document);
        let has_failed_fast = command.flags.contains_key("fail-fast") && !found.is_empty();
        let is_limited = command.value("time").is_some();
        self.add_new_failures(found);
        let reach = Reach::of(document);
        let reach = if is_limited { reach.cut_short() } else { reach };
        let is_shrunk = self.is_shrunk();
        let mut outcomes = Vec::new();
        for (position, answer) in self.answers.iter_mut().enumerate() {
            let outcome = match answer.sought.outcome(&reach, Some(run)) {
                // The schedule of one failure may lack what another needs.
                TrialOutcome::Passed if is_shrunk && position > 0 => TrialOutcome::Untested,
                outcome => outcome,
            };
            // Later runs can go on, so a short one is no reason to give up.
            if outcome != TrialOutcome::Untested || !(has_failed_fast || is_limited) {
                answer.counts.add(outcome);
            }
            if !answer.is_new && (position == 0 || !is_shrunk) {
                log.keep(self.failed, &answer.sought.failure, &self.baseline.setup, run, outcome);
            }
            outcomes.push(outcome);
        }
        if outcomes[0] == TrialOutcome::Untested && has_failed_fast {
            self.fails_fast = false;
        } else if outcomes[0] == TrialOutcome::Untested {
            self.baseline.work_limit = None;
        }
        outcomes[0]
    }

    fn add_new_failures(&mut self, found: Vec<DistinctFailure>) {
        for failure in found {
            let seen = std::slice::from_ref(&failure);
            if self.answers.iter().all(|answer| answer.sought.failure.among(seen).is_none()) {
                let sought = SoughtFailure::new(failure, Vec::new());
                self.answers.push(RetestResult {
                    sought,
                    is_new: true,
                    counts: RunCounts::default(),
                });
            }
        }
    }
}
