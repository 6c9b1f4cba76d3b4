//! `trials.jsonl` in the folder of a failed run: a line for each later run that looked for one of its failures.
//!
//! A line is written when its run ends, so an interrupted command loses nothing. A version counts as failing once the
//! run or any trial has failed on it. The trials on other versions say nothing about the rate, because they may have
//! tested a fix.

use super::{CopyTrials, FailureRate, Likeness, Played, failed_code};
use crate::exact::TestedFiles;
use reader::output::terminal::announce;
use reader::verdicts::VerdictDocument;
use reader::verdicts::failures::{Finding, Reach};
use reader::verdicts::judging;
use reader::verdicts::trials::{SoughtFailure, TrialOutcome};
use records::{LineFile, Record, RunFolder};
use runner::plans::Plan;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

const FILE: &str = "trials.jsonl";
const FORMAT: u32 = 1;

/// A line of the file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeptTrial {
    /// The id of the failure.
    pub(crate) failure: String,
    pub(crate) outcome: TrialOutcome,
    /// A hash of the tested files.
    pub(crate) version: String,
    /// The folder of the trial, relative to that of the failed run. It may have been deleted.
    pub(crate) run: PathBuf,
    /// Whether the run was killed after one that started later had failed. Failing runs end sooner, so the rate counts it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_overtaken: bool,
    /// The ids of the trial's other failures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) beside: Vec<String>,
    #[serde(flatten)]
    pub(crate) setup: Played,
}

impl KeptTrial {
    /// Returns whether `retest` has played the failed run's own plan.
    fn is_replay(&self) -> bool {
        self.setup.is_own_plan() && self.run.starts_with(RunFolder::at(Path::new("")).retests())
    }
}

/// Keeps the trials of one command.
#[derive(Clone)]
pub(crate) struct TrialLog {
    version: String,
    /// Holds back the trials on a copy of the old code.
    pending: Option<CopyTrials>,
}

impl TrialLog {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self::of_version(&TestedFiles::of_plan(plan).version())
    }

    pub(crate) fn of_version(version: &str) -> Self {
        Self { version: version.to_owned(), pending: None }
    }

    pub(crate) fn version(&self) -> &str {
        &self.version
    }

    pub(crate) fn of_copy(version: &str, pending: &CopyTrials) -> Self {
        Self { version: version.to_owned(), pending: Some(pending.clone()) }
    }

    /// Notes in the folder of the `failed` run what the `trial`, which has `found` these failures, says about
    /// `failure`.
    pub(crate) fn keep(
        &self,
        failed: &RunFolder,
        failure: &Finding,
        setup: &Played,
        (trial, found): (&RunFolder, &[Finding]),
        outcome: TrialOutcome,
    ) {
        let run = match trial.root().strip_prefix(failed.root()) {
            Ok(inside) => inside.to_owned(),
            Err(_) if trial.root().parent() == failed.root().parent() => {
                Path::new("..").join(trial.name())
            }
            Err(_) => std::path::absolute(trial.root()).unwrap_or_default(),
        };
        let others = found.iter().filter(|other| other.id() != failure.id());
        let beside = others.map(Finding::id).collect();

        let trial = KeptTrial { outcome, run, beside, ..self.untested(failure, setup) };
        match &self.pending {
            Some(pending) => pending.push(failed, trial),
            None => write(failed, &trial),
        }
    }

    /// Notes a run that [was overtaken](KeptTrial::is_overtaken).
    pub(crate) fn keep_overtaken(&self, failed: &RunFolder, failure: &Finding, setup: &Played) {
        write(failed, &KeptTrial { is_overtaken: true, ..self.untested(failure, setup) });
    }

    fn untested(&self, failure: &Finding, setup: &Played) -> KeptTrial {
        KeptTrial {
            failure: failure.id(),
            outcome: TrialOutcome::Untested,
            version: self.version.clone(),
            run: PathBuf::new(),
            is_overtaken: false,
            beside: Vec::new(),
            setup: setup.clone(),
        }
    }

    /// Returns the names of the trials that `retest` may replay, which must not be deleted.
    pub(crate) fn examples(failed: &RunFolder) -> Vec<String> {
        let mut names = Vec::new();
        for failure in judging::read_failures(failed) {
            let trials = KeptTrials::read(failed, &failure, Vec::new());
            let setups = trials.setups().into_iter().filter(|setup| trials.rate(setup).is_known());
            names.extend(setups.filter_map(|setup| Some(trials.slowest(setup)?.name())));
        }
        names
    }
}

fn path(failed: &RunFolder) -> PathBuf {
    failed.root().join(FILE)
}

fn file(failed: &RunFolder) -> LineFile {
    LineFile::new(path(failed), "trials", FORMAT)
}

pub(super) fn write(failed: &RunFolder, trial: &KeptTrial) {
    if let Err(error) = file(failed).append_unmasked(trial) {
        announce(false, "Warning", &format!("cannot write {}: {error}", path(failed).display()));
    }
}

/// Returns the whole lines of the file. A command reads it often, and warns of its damage once.
fn read(failed: &RunFolder) -> Vec<KeptTrial> {
    static WARNED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

    let path = path(failed);
    let (trials, warning) = match file(failed).read::<KeptTrial>() {
        Record::Present((trials, damage)) => (trials, damage.warning(path.display())),
        Record::Absent => (Vec::new(), None),
        Record::Unreadable(why) => (
            Vec::new(),
            Some(format!("the earlier runs in {} do not count: {why}", path.display())),
        ),
    };
    if let Some(warning) = warning
        && WARNED.lock().unwrap_or_else(PoisonError::into_inner).insert(path)
    {
        announce(false, "Warning", &warning);
    }
    trials
}

/// The trials of one failure on the versions that have it, the oldest first.
pub(crate) struct KeptTrials {
    failed: RunFolder,
    failure: Finding,
    trials: Vec<KeptTrial>,
    failing_versions: BTreeSet<String>,
    /// How many trials played the run's own plan, on any version.
    pub(crate) replay_count: usize,
    /// Whether `shrink` has tried a schedule, on any version.
    pub(crate) has_schedules: bool,
}

impl KeptTrials {
    /// Reads the trials of the `failed` run, and adds them to the `earlier` ones.
    pub(crate) fn read(failed: &RunFolder, failure: &Finding, earlier: Vec<KeptTrial>) -> Self {
        Self::of(&[failed], failure, earlier, read(failed))
    }

    /// Reads the trials of one failure of several runs, which must not be empty.
    pub(crate) fn read_all(failed: &[&RunFolder], failure: &Finding) -> Self {
        let mut trials = Vec::from_iter(failed.iter().flat_map(|run| read(run)));
        // The folders of retests sort by time.
        trials.sort_by(|a, b| a.run.cmp(&b.run));
        Self::of(failed, failure, Vec::new(), trials)
    }

    fn of(
        failed: &[&RunFolder],
        failure: &Finding,
        earlier: Vec<KeptTrial>,
        mut later: Vec<KeptTrial>,
    ) -> Self {
        // The original code is the oldest version, even if its copy was played after a partial fix.
        let originals =
            BTreeSet::from_iter(failed.iter().filter_map(|run| failed_code::version(run)));
        later.sort_by_key(|trial| !originals.contains(&trial.version));

        let mut trials = Vec::from_iter(earlier.into_iter().chain(later));
        trials.retain(|trial| trial.failure == failure.id());
        let replay_count = trials.iter().filter(|trial| trial.setup.is_own_plan()).count();
        let has_schedules = trials
            .iter()
            .any(|trial| !trial.setup.is_own_plan() && !trial.setup.is_like(&Played::kept_state()));

        // A version that never showed the failure may have fixed it, so its trials do not count.
        let with_failure = trials.iter().filter(|trial| trial.outcome == TrialOutcome::Failed);
        let mut failing_versions = originals;
        failing_versions.extend(with_failure.map(|trial| trial.version.clone()));
        trials.retain(|trial| failing_versions.contains(&trial.version));
        Self {
            failed: failed[0].clone(),
            failure: failure.clone(),
            trials,
            failing_versions,
            replay_count,
            has_schedules,
        }
    }

    /// Keeps only the replays of `retest`. The runs of a series are in the files of all its failed runs.
    pub(crate) fn of_retests(mut self) -> Self {
        self.trials.retain(KeptTrial::is_replay);
        self
    }

    /// Returns how many replays `retest` has played, also undecided ones, and how many of them failed.
    pub(crate) fn attempts(&self) -> FailureRate {
        let replays = self.trials.iter().filter(|trial| trial.is_replay());
        let runs = replays.clone().count();
        FailureRate { runs, ..FailureRate::of(replays.map(|trial| trial.outcome)) }
    }

    /// Returns the ids of the other failures that were seen on the versions with this one.
    pub(crate) fn other_ids(&self) -> BTreeSet<String> {
        self.trials.iter().flat_map(|trial| trial.beside.clone()).collect()
    }

    pub(crate) fn setups(&self) -> BTreeSet<&Played> {
        self.trials.iter().map(|trial| &trial.setup).collect()
    }

    /// Returns the trials that give the rate with `setup`.
    fn with_setup(&self, setup: &Played) -> Vec<&KeptTrial> {
        let mut trials =
            Vec::from_iter(self.trials.iter().filter(|trial| trial.setup.is_like(setup)));
        let other_seeds = trials.iter().filter(|trial| !trial.is_replay());
        let other_seeds = FailureRate::of(other_seeds.map(|trial| trial.outcome));
        if setup.is_own_plan() && self.attempts().replaces(other_seeds) {
            trials.retain(|trial| trial.is_replay());
        }
        trials
    }

    /// Returns whether the failure has shown on the version that `log` is for.
    pub(crate) fn has_failed_on(&self, log: &TrialLog) -> bool {
        self.failing_versions.contains(&log.version)
    }

    /// A search keeps the setups that were lucky. So a longer run that passed counts too, because it was a shorter one first.
    pub(crate) fn rate(&self, setup: &Played) -> FailureRate {
        let mut rate = FailureRate::of(self.with_setup(setup).iter().map(|trial| trial.outcome));
        let lowers_rate = |trial: &&KeptTrial| match trial.setup.likeness(setup) {
            Likeness::Alike => trial.is_overtaken,
            Likeness::More => trial.outcome == TrialOutcome::Passed,
            Likeness::Different => false,
        };
        rate.runs += self.trials.iter().filter(lowers_rate).count();
        rate
    }

    /// Returns the rate on the last version that was tried with `setup`. A partial fix may have lowered it.
    pub(crate) fn latest_rate(&self, setup: &Played) -> FailureRate {
        let trials = self.with_setup(setup);
        let version = trials.last().map(|trial| &trial.version);
        let latest = trials.iter().filter(|trial| Some(&trial.version) == version);
        FailureRate::of(latest.map(|trial| trial.outcome))
    }

    /// Like [`Self::latest_rate`], for the last version on which one of these trials has failed.
    pub(crate) fn latest_failing_rate(&self, setup: &Played) -> FailureRate {
        let trials = self.with_setup(setup);
        let failed = trials.iter().rfind(|trial| trial.outcome == TrialOutcome::Failed);
        let version = failed.map(|trial| &trial.version);
        let latest = trials.iter().filter(|trial| Some(&trial.version) == version);
        FailureRate::of(latest.map(|trial| trial.outcome))
    }

    pub(crate) fn failed_runs(&self, setup: &Played) -> Vec<RunFolder> {
        let mut trials = self.with_setup(setup);
        trials.retain(|trial| trial.outcome == TrialOutcome::Failed);
        trials.iter().map(|trial| RunFolder::at(&self.failed.root().join(&trial.run))).collect()
    }

    /// Returns the trial in which the failure showed last, among those that still have a folder.
    pub(crate) fn slowest(&self, setup: &Played) -> Option<RunFolder> {
        self.failure_shown_last(self.failed_runs(setup))
    }

    /// Returns that one of the `runs` in which the failure showed last.
    pub(crate) fn failure_shown_last(&self, runs: Vec<RunFolder>) -> Option<RunFolder> {
        let timed = runs.into_iter().filter_map(|run| {
            let time = self.failure.among(&judging::read_failures(&run))?.time;
            Some((time.map_or(u64::MAX, |time| time.0), run))
        });
        timed.max_by_key(|(time, _)| *time).map(|(_, run)| run)
    }
}

/// Keeps each run of a series as a trial of the failures of all runs that are like it.
#[derive(Default)]
pub(crate) struct SeriesTrials {
    /// Made at the first failure, because hashing the files takes a moment.
    log: Option<TrialLog>,
    groups: Vec<RunGroup>,
    /// Whether `--time` ends the replays before the end of their plan.
    is_cut_short: bool,
}

/// Runs that are alike.
#[derive(Default)]
struct RunGroup {
    played: Played,
    runs: Vec<(RunFolder, Reach)>,
    /// Each failed run with one of its failures, and how many of the `runs` are already logged as its trials.
    sought: Vec<(RunFolder, SoughtFailure, usize)>,
}

impl RunGroup {
    fn seek(&mut self, folder: &RunFolder, found: &[Finding]) {
        for failure in found {
            let sought = SoughtFailure::new(failure.clone(), found.to_vec());
            self.sought.push((folder.clone(), sought, 0));
        }
    }
}

impl SeriesTrials {
    /// `original` is the run that the series replays.
    pub(crate) fn new(original: Option<&RunFolder>, is_cut_short: bool) -> Self {
        let mut trials = Self { is_cut_short, ..Self::default() };
        if let Some(folder) = original
            && let Some(document) = judging::read_verdict(folder)
        {
            let played = Played::of_run(folder, &document);
            let mut group = RunGroup { played, ..RunGroup::default() };
            group.seek(folder, &judging::read_failures(folder));
            trials.groups.push(group);
        }
        trials
    }

    /// Names the version of a simulated system, which has no files.
    #[cfg(test)]
    pub(crate) fn with_version(self, version: &str) -> Self {
        Self { log: Some(TrialLog::of_version(version)), ..self }
    }

    /// Adds a run that has ended. `steering` has the faults and settings that the series gave it.
    pub(crate) fn add(
        &mut self,
        plan: &Plan,
        steering: Vec<String>,
        folder: &RunFolder,
        document: &VerdictDocument,
    ) {
        let mut played = Played::of_run(folder, document);
        played.steering = steering;
        let position = self.groups.iter().position(|group| group.played.is_like(&played));
        let position = position.unwrap_or_else(|| {
            self.groups.push(RunGroup { played, ..RunGroup::default() });
            self.groups.len() - 1
        });

        let group = &mut self.groups[position];
        let reach = Reach::of(document);
        let reach = if self.is_cut_short { reach.cut_short() } else { reach };
        group.runs.push((folder.clone(), reach));
        group.seek(folder, &document.failures);

        for (failed, sought, told) in &mut group.sought {
            let log = self.log.get_or_insert_with(|| TrialLog::new(plan));
            for (trial, reach) in &group.runs[*told..] {
                let outcome = sought.outcome(reach, None);
                log.keep(
                    failed,
                    &sought.failure,
                    &Played::default(),
                    (trial, reach.failures()),
                    outcome,
                );
            }
            *told = group.runs.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::RunCommand;
    use TrialOutcome::{Failed, Passed, Untested};
    use reader::verdicts::failures::{FailureKind, Gravity, Signature};
    use reader::verdicts::{Check, Verdict};
    use records::values::seed::Seed;
    use std::time::Duration;

    fn crash(error: &str) -> Finding {
        Finding::new(Signature::new(FailureKind::Crash, error), Gravity::Crash, "")
    }

    #[test]
    fn a_rate_has_the_trials_of_one_setup_on_the_failing_versions() {
        let top = tempfile::tempdir().unwrap();
        let failed = RunFolder::at(top.path());
        let setup = |seed, schedule| {
            Played::of_schedule(&RunCommand::default().with("seed", seed), schedule)
        };

        let trials = [
            ("old", "sought", "kill", Failed),
            ("old", "sought", "kill", Failed),
            // An untested run does not count.
            ("old", "sought", "kill", Untested),
            ("old", "sought", "pause", Passed),
            ("old", "other", "kill", Passed),
            // This version counts, because the failure still came under another setup.
            ("half fixed", "sought", "kill", Passed),
            ("half fixed", "sought", "pause", Failed),
            // This version does not count, because only another failure came.
            ("fixed", "sought", "kill", Passed),
            ("fixed", "other", "kill", Failed),
        ];
        for (seed, (version, error, schedule, outcome)) in trials.into_iter().enumerate() {
            let log = TrialLog::of_version(version);
            log.keep(&failed, &crash(error), &setup(seed, schedule), (&failed, &[]), outcome);
        }

        let kept = KeptTrials::read(&failed, &crash("sought"), Vec::new());
        assert_eq!(
            kept.rate(&setup(0, "kill")),
            FailureRate { failures: 2, runs: 3 },
            "two failures of the old version, and the pass of the half fixed one"
        );
        assert_eq!(
            kept.latest_rate(&setup(0, "kill")),
            FailureRate { failures: 0, runs: 1 },
            "the half fixed version has passed once"
        );
    }

    #[test]
    fn a_torn_line_costs_only_its_own_trial() {
        let top = tempfile::tempdir().unwrap();
        let failed = RunFolder::at(top.path());
        let log = TrialLog::of_version("old");
        let keep = || log.keep(&failed, &crash("a"), &Played::default(), (&failed, &[]), Failed);
        keep();
        keep();

        let text = std::fs::read(path(&failed)).unwrap();
        std::fs::write(path(&failed), &text[..text.len() - 20]).unwrap();
        keep();

        let rate = KeptTrials::read(&failed, &crash("a"), Vec::new()).rate(&Played::default());
        assert_eq!(rate, FailureRate { failures: 2, runs: 2 }, "the lines before and after count");
    }

    #[test]
    fn longer_passes_and_overtaken_runs_lower_the_rate_of_a_lucky_setup() {
        let top = tempfile::tempdir().unwrap();
        let failed = RunFolder::at(top.path());
        let setup = |seconds| {
            Played::of_schedule(&RunCommand::default().with("time", seconds), "kill")
                .lasting(Duration::from_secs(seconds))
        };

        let log = TrialLog::of_version("");
        for (seconds, outcome) in [(4, Failed), (4, Failed), (9, Failed), (9, Passed), (2, Passed)]
        {
            log.keep(&failed, &crash("sought"), &setup(seconds), (&failed, &[]), outcome);
        }
        log.keep_overtaken(&failed, &crash("sought"), &setup(4));

        let kept = KeptTrials::read(&failed, &crash("sought"), Vec::new());
        assert_eq!(
            kept.rate(&setup(4)),
            FailureRate { failures: 2, runs: 4 },
            "two failures, the longer pass and the overtaken run"
        );
        assert_eq!(
            kept.rate(&setup(9)),
            FailureRate { failures: 1, runs: 2 },
            "only the two long runs count"
        );
    }

    #[test]
    fn a_failed_run_of_a_series_learns_of_earlier_and_later_runs_that_are_like_it() {
        let top = tempfile::tempdir().unwrap();
        let plan = Plan::resolve(&runner::plans::Request::default(), Seed(1)).unwrap();
        let mut series = SeriesTrials::default().with_version("old");
        let folder = |name| RunFolder::at(&top.path().join(name));

        for (name, faults, verdict) in [
            ("earlier", None, Verdict::Valid),
            ("failed", None, Verdict::Invalid),
            ("steered", Some("pause".to_owned()), Verdict::Valid),
            ("lowered", None, Verdict::Valid),
            ("later", None, Verdict::Valid),
        ] {
            std::fs::create_dir(folder(name).root()).unwrap();
            if name == "lowered" {
                let periods = [500, 2, 100].map(|rate| {
                    serde_json::json!({"rate_per_second": rate, "from": "0s", "until": "1s"})
                });
                let file = serde_json::json!({"rates": 1, "periods": periods});
                records::write_json(&folder(name).root().join("rates.json"), &file).unwrap();
            }

            let mut check = Check::new("crashes", verdict, "");
            check.set_findings((verdict == Verdict::Invalid).then(|| crash("sought")));
            let checks = vec![check, Check::new("coverage", Verdict::Valid, "")];
            series.add(
                &plan,
                Vec::from_iter(faults),
                &folder(name),
                &VerdictDocument::of(name, checks),
            );
        }

        let kept = KeptTrials::read(&folder("failed"), &crash("sought"), Vec::new());
        assert_eq!(
            kept.rate(&Played::default()),
            FailureRate { failures: 1, runs: 3 },
            "the steered and the lowered run are not alike"
        );
    }
}
