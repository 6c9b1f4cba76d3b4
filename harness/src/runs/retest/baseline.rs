//! The run that a retest replays, how often it failed, and what a replay of it says about a failure.

use super::counts::Outcome;
use super::onset::Onset;
use crate::batch::{FailureRate, RunCommand};
use crate::nights::journal::NightJournal;
use crate::runs::planning::replay_plan;
use reader::verdicts::failures::{DistinctFailure, Reach, failures};
use reader::verdicts::{Verdict, VerdictDocument, judging};
use records::values::exit::{Exit, Failure};
use records::{RunFolder, causes, list_runs};
use runner::plans::Plan;

/// The failed run itself, or the example of its shrunk schedule.
pub(super) struct Baseline {
    pub(super) folder: RunFolder,
    pub(super) is_shrunk: bool,
    /// The followed failure as this run has it, if it was shrunk. An example is the slowest run of the confirmation.
    followed: Option<DistinctFailure>,
}

impl Baseline {
    /// Without a `shrunk` failure, only complete replays pass: a single run does not say how late a failure may show.
    pub(super) fn of_whole(run: &RunFolder, shrunk: Option<&DistinctFailure>) -> Self {
        Self { folder: run.clone(), is_shrunk: false, followed: shrunk.cloned() }
    }

    pub(super) fn of_shrunk(run: &RunFolder, wanted: &DistinctFailure) -> Option<Self> {
        let mut ids = std::iter::once(wanted.id()).chain(wanted.former_ids.clone());
        let cause = ids.find_map(|id| causes::find(run, &id))?;
        let mut trials = list_runs(&run.shrink_trials()).ok()?.into_iter();
        let folder = trials.find(|trial| trial.name() == cause.example)?;
        // A run that was shrunk from elsewhere names the original files, which a replay would not move to this checkout.
        if judging::original_directory(&folder) != judging::original_directory(run) {
            return None;
        }
        let seen = wanted.among(&judging::read_failures(&folder))?.clone();
        let shrunk = DistinctFailure { signature: wanted.signature.clone(), ..seen };
        Some(Self { folder, is_shrunk: true, followed: Some(shrunk) })
    }

    /// Returns the command and the plan that replay this run in the current checkout.
    pub(super) fn replay(&self) -> Result<(RunCommand, Plan), Failure> {
        let root = self.folder.root();
        let is_exact = self.folder.exact_json().exists();
        let command = RunCommand::default().with("replay", root.display());
        let command = command.with_switch("exact", is_exact).with_switch("new-timing", is_exact);
        // A checkout without the system's files says nothing about the fix, so the result is unknown.
        let needs_checkout = true;
        let plan = replay_plan(&command.parse()?.completed()?, root, needs_checkout)
            .map_err(|failure| Failure { exit: Exit::Unknown, ..failure })?;
        Ok((command, plan))
    }

    /// Returns the rate from the run's night or from its folder, whichever saw more failures.
    pub(super) fn rate(&self, id: &str) -> FailureRate {
        let in_night = rate_in_night(&self.folder, id).unwrap_or_default();
        std::cmp::max_by_key(in_night, FailureRate::read(&self.folder, id), |rate| rate.failures)
    }

    /// Returns what the replay in `run` says about `failure`. `original` are the failures of the failed run.
    pub(super) fn outcome(
        &self,
        run: &RunFolder,
        replay: &VerdictDocument,
        failure: &DistinctFailure,
        original: &[DistinctFailure],
    ) -> Outcome {
        if failure.among(&failures(replay)).is_some() {
            return Outcome::Failed;
        }
        let reach = Reach::of(replay);
        let could_show = |wanted| reach.could_show(wanted) && !reach.halts_before(wanted, original);
        let is_tested = match &self.followed {
            Some(followed) if followed.signature == failure.signature => {
                could_show(followed)
                    || Onset::read(&self.folder, followed)
                        .is_some_and(|onset| onset.is_outlasted(run, replay, followed))
            }
            // The schedule of one failure may lack what another needs.
            _ => !self.is_shrunk && could_show(failure),
        };
        if is_tested { Outcome::Passed } else { Outcome::Undecided }
    }
}

/// Returns how often the failure occurred among the runs with the same flags, if the run belongs to a night.
fn rate_in_night(folder: &RunFolder, id: &str) -> Option<FailureRate> {
    let journal = NightJournal::read(folder.root().parent()?.parent()?).ok()?;
    let own = journal.runs.iter().find(|run| run.folder == folder.name())?;
    let mut rate = FailureRate::default();
    for run in &journal.runs {
        if run.id.combination != own.id.combination || run.faults != own.faults {
            continue;
        }
        // The journals of earlier releases have no ids, so the folders of their failed runs are read.
        let found = if run.reach.is_none() && run.verdict == Verdict::Invalid {
            judging::read_failures(&RunFolder::at(&folder.root().with_file_name(&run.folder)))
        } else {
            run.failures.iter().map(|recorded| recorded.failure.clone()).collect()
        };
        rate.runs += 1;
        rate.failures += usize::from(found.iter().any(|seen| seen.has_id(id)));
    }
    Some(rate)
}
