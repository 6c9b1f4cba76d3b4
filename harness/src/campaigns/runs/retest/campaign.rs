//! The decisions of a retest: which run to replay next, and what each replay says.

use super::answer::{Answer, Status};
use super::evidence::Evidence;
use super::original::Original;
use super::sample::Length;
use super::scope::Scope;
use crate::campaigns::batch::trials;
use records::RunFolder;
use records::values::exit::Exit;
use std::slice;
use std::time::Duration;
use verdict::VerdictDocument;
use verdict::failures::Finding;
use verdict::trials::{RunRow, TrialOutcome};

/// A run to play.
#[derive(Clone, Debug)]
pub(crate) struct Replay {
    /// The folder with the plan.
    pub(crate) played: RunFolder,
    /// The failed run. The replay is stored in its folder.
    pub(crate) failed: RunFolder,
    /// How long clients work, if the replay need not play the whole plan.
    pub(crate) work_limit: Option<Duration>,
    pub(crate) fails_fast: bool,
    /// The position of the plan among the originals.
    pub(super) position: usize,
}

/// A failure of the replays that the retest does not look for.
pub(super) struct OtherFailure {
    pub(super) failure: Finding,
    pub(super) runs: usize,
    pub(super) example: RunFolder,
}

pub(crate) struct Retest {
    /// The failed runs of the scope, followed by shrunk schedules.
    pub(super) originals: Vec<Original>,
    pub(crate) answers: Vec<Answer>,
    pub(super) also_found: Vec<OtherFailure>,
    pub(super) gaps: Vec<String>,
    /// Whether `--failure` has named a failure, which then decides the exit code alone.
    follows_one: bool,
    /// The replays that are not yet in the trials of their failed runs.
    unsaved: Vec<(RunFolder, RunRow)>,
}

impl Retest {
    pub(crate) fn new(scope: &Scope) -> Self {
        let trials = Vec::from_iter(scope.failed.iter().map(|run| trials::read(&run.past.folder)));
        let mut originals = Vec::from_iter(scope.failed.iter().map(Original::of_run));
        let mut answers = Vec::new();
        for (system, failure) in scope.sought() {
            let evidence = Evidence::new(scope, &trials, system, failure);
            let mut answer = Answer::new(system, failure, &evidence, &mut originals);
            answer.own.counts.states =
                scope.states.get(&(system.to_owned(), failure.id())).copied();
            answers.push(answer);
        }

        Self {
            originals,
            answers,
            also_found: Vec::new(),
            gaps: scope.gaps.clone(),
            follows_one: scope.wanted.is_some(),
            unsaved: Vec::new(),
        }
    }

    /// Returns a further run to play beside those in progress. The plan that was played least comes first.
    pub(crate) fn next(&mut self) -> Option<Replay> {
        let wanted = |position| {
            let lengths = self.answers.iter().filter_map(|it| it.wants(position, &self.originals));
            Some((position, lengths.max()?))
        };
        let candidates = (0..self.originals.len()).filter_map(wanted);
        let (position, length) = candidates.min_by_key(|(at, _)| self.originals[*at].started)?;

        let original = &mut self.originals[position];
        let work_limit = match length {
            Length::Limited(limit) if original.can_end_after(limit) => Some(limit),
            _ => None,
        };
        // One failure must not end a replay that also looks for another.
        let mut of_system = self.answers.iter().filter(|answer| answer.system == original.system);
        let fails_fast = original.may_end_early && of_system.all(Answer::is_alone);

        original.started += 1;
        original.running += 1;
        original.running_whole += usize::from(work_limit.is_none());
        let played = original.played.clone();
        let failed = original.failed.clone();
        Some(Replay { played, failed, work_limit, fails_fast, position })
    }

    /// Counts a `replay` that has ended in the folder `run`. Returns a word for what it says.
    pub(crate) fn add(
        &mut self,
        replay: &Replay,
        run: &RunFolder,
        document: &VerdictDocument,
    ) -> &'static str {
        self.cancel(replay);
        let original = &mut self.originals[replay.position];
        let mut outcomes = Vec::new();
        for answer in self.answers.iter_mut().filter(|answer| answer.system == original.system) {
            outcomes.extend(answer.add(replay, original, run, document));
        }
        let is_undecided = outcomes.contains(&TrialOutcome::Untested);
        original.may_end_early &= !is_undecided;

        let code = original.code.as_deref().unwrap_or_default();
        let row = RunRow::new(&original.failed, run, document, &original.setup, code);
        self.unsaved.push((original.failed.clone(), row));
        let system = original.system.clone();
        self.add_other_failures(&system, run, &document.failures);

        if outcomes.contains(&TrialOutcome::Failed) {
            "failed"
        } else if is_undecided {
            "undecided"
        } else if document.failures.is_empty() {
            "passed"
        } else {
            "passed, apart from another failure"
        }
    }

    /// Notes that a replay is no longer in progress.
    pub(super) fn cancel(&mut self, replay: &Replay) {
        let original = &mut self.originals[replay.position];
        original.running -= 1;
        original.running_whole -= usize::from(replay.work_limit.is_none());
    }

    fn add_other_failures(&mut self, system: &str, run: &RunFolder, found: &[Finding]) {
        for failure in found {
            let is_sought = |answer: &Answer| {
                answer.system == system && answer.failure.among(slice::from_ref(failure)).is_some()
            };
            if self.answers.iter().any(is_sought) {
                continue;
            }
            match self.also_found.iter_mut().find(|other| other.failure.id() == failure.id()) {
                Some(other) => other.runs += 1,
                None => {
                    let example = run.clone();
                    self.also_found.push(OtherFailure {
                        failure: failure.clone(),
                        runs: 1,
                        example,
                    });
                }
            }
        }
    }

    /// Appends the replays so far to the trials of their failed runs.
    pub(crate) fn save(&mut self) {
        for (failed, row) in self.unsaved.drain(..) {
            trials::append(&failed, &row);
        }
    }

    /// Drops the unsaved replays on this code.
    pub(super) fn discard(&mut self, code: &str) {
        self.unsaved.retain(|(_, row)| row.code != code);
    }

    /// Returns the exit code of the worst answer.
    pub(crate) fn exit(&self) -> Exit {
        let statuses = Vec::from_iter(self.answers.iter().map(Answer::status));
        let is_all_known = self.gaps.is_empty() && (self.follows_one || self.also_found.is_empty());
        if statuses.contains(&Status::NotFixed) {
            Exit::Invalid
        } else if statuses.contains(&Status::Unknown) || !is_all_known {
            Exit::Unknown
        } else {
            Exit::Valid
        }
    }
}
