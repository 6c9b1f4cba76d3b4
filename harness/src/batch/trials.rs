//! `trials.jsonl` in the folder of a failed run: a line for each later run that looked for one of its failures.
//!
//! A line is written when its run ends, so an interrupted command loses nothing. A version counts as failing once any
//! trial has failed on it. The trials on other versions say nothing about the rate, because they may have tested a fix.

use super::{FailureRate, RunCommand};
use crate::exact::TestedFiles;
use reader::output::terminal::announce;
use reader::verdicts::VerdictDocument;
use reader::verdicts::failures::{DistinctFailure, Reach, failures};
use reader::verdicts::judging;
use reader::verdicts::trials::{SoughtFailure, TrialOutcome};
use records::RunFolder;
use records::record::read_json_lines;
use records::values::secrets::masked;
use runner::plans::Plan;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const FILE: &str = "trials.jsonl";
const FORMAT: u32 = 1;

/// What a trial played. The default is the plan of the failed run, with any seed. Equal setups make one rate.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TrialSetup {
    #[serde(skip_serializing_if = "String::is_empty")]
    command: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    schedule: String,
    /// The length of the work phase, if the setup has its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    seconds: Option<u64>,
}

impl TrialSetup {
    /// `schedule` is the text of the file that the command names.
    pub(crate) fn of(command: &RunCommand, schedule: &str) -> Self {
        let mut command = command.clone();
        let others = ["seed", "fail-fast", "schedule", "time"];
        command.flags.retain(|flag, _| !others.contains(&flag.as_str()));
        Self { command: masked(&command.to_string()), schedule: masked(schedule), seconds: None }
    }

    pub(crate) fn lasting(self, time: Duration) -> Self {
        Self { seconds: Some(time.as_secs()), ..self }
    }

    fn is_longer_than(&self, other: &Self) -> bool {
        self.command == other.command
            && self.schedule == other.schedule
            && self.seconds > other.seconds
    }

    pub(crate) fn is_own_plan(&self) -> bool {
        *self == Self::default()
    }
}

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
    #[serde(flatten)]
    pub(crate) setup: TrialSetup,
}

/// Keeps the trials of one command.
pub(crate) struct TrialLog {
    version: String,
}

impl TrialLog {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self { version: TestedFiles::version(plan) }
    }

    /// Notes in the folder of the `failed` run what the `trial` says about `failure`.
    pub(crate) fn keep(
        &self,
        failed: &RunFolder,
        failure: &DistinctFailure,
        setup: &TrialSetup,
        trial: &RunFolder,
        outcome: TrialOutcome,
    ) {
        let beside = Path::new("..").join(trial.name());
        let run = trial.root().strip_prefix(failed.root()).unwrap_or(&beside).to_owned();
        write(failed, &KeptTrial { outcome, run, ..self.untested(failure, setup) });
    }

    /// Notes a run that [was overtaken](KeptTrial::is_overtaken).
    pub(crate) fn keep_overtaken(
        &self,
        failed: &RunFolder,
        failure: &DistinctFailure,
        setup: &TrialSetup,
    ) {
        write(failed, &KeptTrial { is_overtaken: true, ..self.untested(failure, setup) });
    }

    fn untested(&self, failure: &DistinctFailure, setup: &TrialSetup) -> KeptTrial {
        KeptTrial {
            failure: failure.id(),
            outcome: TrialOutcome::Untested,
            version: self.version.clone(),
            run: PathBuf::new(),
            is_overtaken: false,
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

fn write(failed: &RunFolder, trial: &KeptTrial) {
    let path = failed.root().join(FILE);
    if let Err(error) = append(&path, trial) {
        announce(false, "Warning", &format!("cannot write {}: {error}", path.display()));
    }
}

/// Appends the line with one write, so that two commands can share the file.
fn append(path: &Path, trial: &KeptTrial) -> io::Result<()> {
    let flags = libc::O_NOFOLLOW;
    let mut file = File::options().append(true).create(true).custom_flags(flags).open(path)?;
    let mut text = serde_json::to_string(trial)? + "\n";
    if file.metadata()?.len() == 0 {
        text = format!("{{\"trials\":{FORMAT}}}\n{text}");
    }
    file.write_all(text.as_bytes())
}

/// The trials of one failure on the versions that have it, the oldest first.
pub(crate) struct KeptTrials {
    failed: RunFolder,
    failure: DistinctFailure,
    trials: Vec<KeptTrial>,
    /// How many trials played the run's own plan, on any version.
    pub(crate) replay_count: usize,
    /// Whether `shrink` has tried a schedule, on any version.
    pub(crate) has_schedules: bool,
}

impl KeptTrials {
    /// Reads the trials of the `failed` run, and adds them to the `earlier` ones.
    pub(crate) fn read(
        failed: &RunFolder,
        failure: &DistinctFailure,
        earlier: Vec<KeptTrial>,
    ) -> Self {
        let mut trials = earlier;
        let kept = read_json_lines::<KeptTrial>(&failed.root().join(FILE), "trials", FORMAT);
        trials.extend(kept.present().unwrap_or_default());
        trials.retain(|trial| failure.has_id(&trial.failure));
        let replay_count = trials.iter().filter(|trial| trial.setup.is_own_plan()).count();
        let has_schedules = replay_count < trials.len();
        let with_failure = trials.iter().filter(|trial| trial.outcome == TrialOutcome::Failed);
        let failing = BTreeSet::from_iter(with_failure.map(|trial| trial.version.clone()));
        trials.retain(|trial| failing.contains(&trial.version));
        Self {
            failed: failed.clone(),
            failure: failure.clone(),
            trials,
            replay_count,
            has_schedules,
        }
    }

    pub(crate) fn setups(&self) -> BTreeSet<&TrialSetup> {
        self.trials.iter().map(|trial| &trial.setup).collect()
    }

    fn with_setup(&self, setup: &TrialSetup) -> Vec<&KeptTrial> {
        self.trials.iter().filter(|trial| trial.setup == *setup).collect()
    }

    /// Returns whether the failure has shown on the version that `log` is for.
    pub(crate) fn has_failed_on(&self, log: &TrialLog) -> bool {
        self.trials.iter().any(|trial| trial.version == log.version)
    }

    /// A search keeps the setups that were lucky. So a longer run that passed counts too, because it was a shorter one first.
    pub(crate) fn rate(&self, setup: &TrialSetup) -> FailureRate {
        let mut rate = FailureRate::of(self.with_setup(setup).iter().map(|trial| trial.outcome));
        let lowers_rate = |trial: &&KeptTrial| {
            trial.is_overtaken && trial.setup == *setup
                || trial.outcome == TrialOutcome::Passed && trial.setup.is_longer_than(setup)
        };
        rate.runs += self.trials.iter().filter(lowers_rate).count();
        rate
    }

    /// Returns the rate on the last version that was tried with `setup`. A partial fix may have lowered it.
    pub(crate) fn latest_rate(&self, setup: &TrialSetup) -> FailureRate {
        let trials = self.with_setup(setup);
        let version = trials.last().map(|trial| &trial.version);
        let latest = trials.iter().filter(|trial| Some(&trial.version) == version);
        FailureRate::of(latest.map(|trial| trial.outcome))
    }

    pub(crate) fn failed_runs(&self, setup: &TrialSetup) -> Vec<RunFolder> {
        let mut trials = self.with_setup(setup);
        trials.retain(|trial| trial.outcome == TrialOutcome::Failed);
        trials.iter().map(|trial| RunFolder::at(&self.failed.root().join(&trial.run))).collect()
    }

    /// Returns the trial in which the failure showed last, among those that still have a folder.
    pub(crate) fn slowest(&self, setup: &TrialSetup) -> Option<RunFolder> {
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

/// The `--faults` and the settings that steering has given a run of a series.
type Steered = (Option<String>, Vec<String>);

/// Keeps each run of a series as a trial of the failures of all runs that were steered alike.
#[derive(Default)]
pub(crate) struct SeriesTrials {
    /// Made at the first failure, because hashing the files takes a moment.
    log: Option<TrialLog>,
    groups: BTreeMap<Steered, RunGroup>,
    /// Whether `--time` ends the replays before the end of their plan.
    is_cut_short: bool,
}

#[derive(Default)]
struct RunGroup {
    runs: Vec<(RunFolder, Reach)>,
    /// Each failed run with one of its failures, and how many of the `runs` are already logged as its trials.
    sought: Vec<(RunFolder, SoughtFailure, usize)>,
}

impl RunGroup {
    fn seek(&mut self, folder: &RunFolder, found: &[DistinctFailure]) {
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
        if let Some(folder) = original {
            let group = trials.groups.entry(Steered::default()).or_default();
            group.seek(folder, &judging::read_failures(folder));
        }
        trials
    }

    /// Adds a run that has ended.
    pub(crate) fn add(
        &mut self,
        plan: &Plan,
        steered: Steered,
        folder: &RunFolder,
        document: &VerdictDocument,
    ) {
        let group = self.groups.entry(steered).or_default();
        let reach = Reach::of(document);
        let reach = if self.is_cut_short { reach.cut_short() } else { reach };
        group.runs.push((folder.clone(), reach));
        group.seek(folder, &failures(document));
        for (failed, sought, told) in &mut group.sought {
            let log = self.log.get_or_insert_with(|| TrialLog::new(plan));
            for (trial, reach) in &group.runs[*told..] {
                let outcome = sought.outcome(reach, None);
                log.keep(failed, &sought.failure, &TrialSetup::default(), trial, outcome);
            }
            *told = group.runs.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use TrialOutcome::{Failed, Passed, Untested};
    use reader::verdicts::failures::{FailureKind, Gravity, Signature};
    use reader::verdicts::{Check, Verdict};
    use records::values::seed::Seed;

    fn crash(error: &str) -> DistinctFailure {
        DistinctFailure::new(Signature::new(FailureKind::Crash, error), Gravity::Crash, "")
    }

    #[test]
    fn a_rate_has_the_trials_of_one_setup_on_the_failing_versions() {
        let top = tempfile::tempdir().unwrap();
        let failed = RunFolder::at(top.path());
        let setup =
            |seed, schedule| TrialSetup::of(&RunCommand::default().with("seed", seed), schedule);
        let trials = [
            ("old", "sought", "kill", Failed),
            ("old", "sought", "kill", Failed),
            ("old", "sought", "kill", Untested),
            ("old", "sought", "pause", Passed),
            ("old", "other", "kill", Passed),
            ("half fixed", "sought", "kill", Passed),
            ("half fixed", "sought", "pause", Failed),
            ("fixed", "sought", "kill", Passed),
            ("fixed", "other", "kill", Failed),
        ];
        for (seed, (version, error, schedule, outcome)) in trials.into_iter().enumerate() {
            let log = TrialLog { version: version.to_owned() };
            log.keep(&failed, &crash(error), &setup(seed, schedule), &failed, outcome);
        }
        let kept = KeptTrials::read(&failed, &crash("sought"), Vec::new());
        assert_eq!(kept.rate(&setup(0, "kill")), FailureRate { failures: 2, runs: 3 });
        assert_eq!(kept.latest_rate(&setup(0, "kill")), FailureRate { failures: 0, runs: 1 });
    }

    #[test]
    fn longer_passes_and_overtaken_runs_lower_the_rate_of_a_lucky_setup() {
        let top = tempfile::tempdir().unwrap();
        let failed = RunFolder::at(top.path());
        let setup = |seconds| {
            TrialSetup::of(&RunCommand::default().with("time", seconds), "kill")
                .lasting(Duration::from_secs(seconds))
        };
        let log = TrialLog { version: String::new() };
        for (seconds, outcome) in [(4, Failed), (4, Failed), (9, Failed), (9, Passed), (2, Passed)]
        {
            log.keep(&failed, &crash("sought"), &setup(seconds), &failed, outcome);
        }
        log.keep_overtaken(&failed, &crash("sought"), &setup(4));
        let kept = KeptTrials::read(&failed, &crash("sought"), Vec::new());
        assert_eq!(kept.rate(&setup(4)), FailureRate { failures: 2, runs: 4 });
        assert_eq!(kept.rate(&setup(9)), FailureRate { failures: 1, runs: 2 });
    }

    #[test]
    fn a_failed_run_of_a_series_learns_of_earlier_and_later_runs_with_its_faults() {
        let top = tempfile::tempdir().unwrap();
        let plan = Plan::resolve(&runner::plans::Request::default(), Seed(1)).unwrap();
        let log = Some(TrialLog { version: String::new() });
        let mut series = SeriesTrials { log, ..SeriesTrials::default() };
        let folder = |name| RunFolder::at(&top.path().join(name));
        for (name, faults, verdict) in [
            ("earlier", None, Verdict::Valid),
            ("failed", None, Verdict::Invalid),
            ("steered", Some("pause".to_owned()), Verdict::Valid),
            ("later", None, Verdict::Valid),
        ] {
            std::fs::create_dir(folder(name).root()).unwrap();
            let mut check = Check::new("crashes", verdict, "");
            check.set_failures([crash("sought")]);
            let checks = vec![check, Check::new("coverage", Verdict::Valid, "")];
            series.add(
                &plan,
                (faults, Vec::new()),
                &folder(name),
                &VerdictDocument::of(name, checks),
            );
        }
        let kept = KeptTrials::read(&folder("failed"), &crash("sought"), Vec::new());
        assert_eq!(kept.rate(&TrialSetup::default()), FailureRate { failures: 1, runs: 3 });
    }
}
