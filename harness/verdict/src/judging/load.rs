//! Loads histories and run folders from disk.

use super::CheckOptions;
use super::input::{self, malformed};
use super::inventory::{LoadedRecords, history_entries};
use super::limited::{LimitedReader, ReadLimits};
use super::open::Pipes;
use crate::evidence::damage::Dependents;
use crate::evidence::facts::{Facts, Injection};
use crate::evidence::{FurtherRecords, RunEvidence};
use crate::{CheckName, RaftRules, Verdict, VerdictDocument};
use faults::Receipt;
use history::{Header, History, HistoryError, Order, read_jsonl_parallel};
use records::calls::{CallRecord, CallsHeader};
use records::deployment::DeploymentRecord;
use records::event::Phase;
use records::limits::LimitNote;
use records::plan::{PlanRecord, built_in};
use records::record::read_json;
use records::recovery::{Timeout, WaitRecord};
use records::values::exit::{Exit, Failure};
use records::{LineFile, Observation, Observed, Record, Revision, RunFolder, Statement, inventory};
use serde::de::DeserializeOwned;
use std::fs::File;
use std::path::{Path, PathBuf};

/// The format version of `network.json`.
const NETWORK_FORMAT: u32 = 1;

/// The input of the checks: what was recorded about one run, or a history from a file.
#[derive(Debug)]
pub struct CheckInput {
    /// The name of the run folder or of the file.
    pub name: String,
    /// The plan of the run; `None` for a history from a file.
    pub plan: Option<PlanRecord>,
    /// What the clients saw.
    pub history: History,
    /// The receipts of the faults.
    pub receipts: Vec<Receipt>,
    /// Observations of the nodes and of the harness, up to the start of the check.
    pub observations: Vec<Observation>,
    /// The store revisions that came with answers; `None` if the system has no revisions.
    pub revisions: Option<Vec<Revision>>,
    /// What nodes and the user's programs have stated.
    pub statements: Vec<Statement>,
    /// The lines of `waits.jsonl`, if it exists and can be read.
    pub waits: Option<Vec<WaitRecord>>,
    /// The timeouts in that file, sorted by invocation.
    pub(super) timeouts: Vec<Timeout>,
    /// The model that the command line names. It replaces the recorded workload.
    pub model: Option<&'static workloads::ExternalModel>,
    /// Warnings about the files.
    pub notes: Vec<String>,
    pub further: FurtherRecords,
    /// Where a history without a run folder can be read again.
    pub(super) origin: Option<Origin>,
}

/// The path of a history, with what has come through pipes.
#[derive(Debug)]
pub(super) struct Origin {
    pub(super) path: PathBuf,
    pub(super) pipes: Pipes,
}

impl CheckInput {
    /// Loads a history without a run folder.
    ///
    /// # Errors
    /// When the file cannot be read or is not a history. The exit code is unknown if reading reaches the time or memory
    /// limit.
    pub fn from_file(path: &Path, options: &CheckOptions) -> Result<Self, Failure> {
        let limits = ReadLimits::new(options);
        let history = input::read(path, &limits);
        if let Some(halt) = limits.halt() {
            // The hint names no command, because several commands take these flags.
            let (message, hint) = super::why_unread(options, halt, "");
            let failure = Failure::usage(message).within(&input::name(path)).hint(hint);
            return Err(Failure { exit: Exit::Unknown, ..failure });
        }
        Ok(Self::of_file(path, history?, &limits))
    }

    /// Returns a history that was read from `path` within these limits.
    pub(super) fn of_file(path: &Path, history: History, limits: &ReadLimits<'_>) -> Self {
        let origin = Some(Origin { path: path.to_owned(), pipes: limits.pipes.clone() });
        Self { origin, ..Self::of_history(input::name(path), history) }
    }

    /// Returns a history without a run folder.
    pub fn of_history(name: String, history: History) -> Self {
        Self {
            name,
            plan: None,
            notes: history.warnings.clone(),
            history,
            receipts: Vec::new(),
            observations: Vec::new(),
            revisions: None,
            statements: Vec::new(),
            waits: None,
            timeouts: Vec::new(),
            model: None,
            further: FurtherRecords::default(),
            origin: None,
        }
    }

    /// Returns the evidence that these records give, before the history is searched.
    pub(super) fn evidence<'a>(&'a self, facts: Facts<'a>) -> RunEvidence<'a> {
        RunEvidence {
            plan: self.plan.as_ref(),
            receipts: &self.receipts,
            statements: &self.statements,
            revisions: self.revisions.as_deref(),
            further: &self.further,
            ..RunEvidence::of(facts)
        }
    }

    /// Returns the input of the checks, given what was derived from the files.
    pub(super) fn facts<'a>(
        &'a self,
        requested: &'a [String],
        functions: &'a [&'static str],
        injections: &'a [Injection],
    ) -> Facts<'a> {
        let plan = self.plan.as_ref();
        Facts {
            requested,
            nodes: plan.map_or(0, |plan| plan.nodes),
            own_clients: plan.is_some_and(|plan| !plan.has_client_program()),
            recovery_claimed: plan.is_none_or(|plan| !plan.recovery_unclaimed),
            recovery_limit: plan.map(|plan| plan.recovery_limit).unwrap_or_default(),
            has_revisions: self.revisions.is_some(),
            functions,
            history: &self.history,
            injections,
            observations: &self.observations,
            waits: self.waits.as_deref(),
            timeouts: &self.timeouts,
            effects: None,
        }
    }

    /// Loads a run folder. The run may be unfinished.
    ///
    /// # Errors
    /// When the plan or the history cannot be parsed.
    pub fn from_folder(folder: &RunFolder) -> Result<Self, Failure> {
        Self::from_folder_within(folder, &ReadLimits::new(&CheckOptions::unlimited()))
    }

    /// Like [`Self::from_folder`], but also fails when reading the history reaches a limit.
    ///
    /// A history that is missing or empty counts as one without operations.
    pub fn from_folder_within(
        folder: &RunFolder,
        limits: &ReadLimits<'_>,
    ) -> Result<Self, Failure> {
        let plan: PlanRecord = read_plan_to_judge(folder)?;
        let empty_history = || {
            History::from_events(Header::new(&plan.workload), Vec::new(), Order::Time)
                .map_err(|error| malformed(&folder.history(), &error))
        };

        let history = if folder.history().exists() {
            let parsed = open_history(&folder.history(), limits)?;
            match parsed {
                Ok(history) => Record::Present(history),
                Err(HistoryError::Empty) => Record::Present(empty_history()?),
                Err(error) => return Err(malformed(&folder.history(), &error)),
            }
        } else {
            Record::Absent
        };

        let mut loaded = LoadedRecords::default();
        let history = loaded.take(folder.history(), Dependents::All, history, history_entries);
        let history = match history {
            Some(history) => history,
            None => empty_history()?,
        };

        let mut recorded = Self::of_history(folder.name(), history);
        recorded.notes.splice(..0, plan.warning.clone());
        recorded.read_records(folder, &plan, &mut loaded);
        recorded.read_calls(folder, &mut loaded);
        recorded.read_figures(folder);
        recorded.plan = Some(plan);
        recorded.compare_with_verdict(folder, loaded);
        Ok(recorded)
    }

    /// Reads the records that can change a verdict. A record that can excuse any failure has all checks as dependents.
    fn read_records(&mut self, folder: &RunFolder, plan: &PlanRecord, loaded: &mut LoadedRecords) {
        use CheckName::{
            Assertions, Coverage, Crashes, Programs, Recovery, Revisions, Shards, States,
        };
        use Dependents::{All, Only};

        self.receipts = lines(loaded, folder.faults(), "faults", All).unwrap_or_default();
        let observations = Observation::read_all(folder);
        let observations = observations.map(|(lines, damage)| (until_check(lines), damage));
        self.observations =
            loaded.take_lines(folder.cluster(), All, observations, Vec::len).unwrap_or_default();

        self.waits = lines(loaded, folder.waits(), "waits", Only(&[Crashes, Recovery, Coverage]));
        self.timeouts = sorted_timeouts(self.waits.as_deref().unwrap_or_default());
        self.statements = lines(
            loaded,
            folder.assertions(),
            "assertions",
            Only(&[Assertions, Programs, Coverage]),
        )
        .unwrap_or_default();

        self.revisions = lines(loaded, folder.revisions(), "revisions", Only(&[Revisions]));
        if built_in::find(plan.adapter()).is_some_and(|system| system.has_revisions) {
            self.revisions.get_or_insert_default();
        }

        let further = &mut self.further;
        further.states = lines(loaded, folder.states(), "states", Only(&[States, Coverage]));
        if plan.shards.is_some() {
            further.shards = Some(
                lines(loaded, folder.shards(), "shards", Only(&[Shards, Recovery]))
                    .unwrap_or_default(),
            );
        }

        further.limits = lines(loaded, folder.limits(), "limits", All).unwrap_or_default();
        let disks = loaded.take(folder.disks(), All, records::disks::read(folder), Vec::len);
        further.has_simulated_disks = disks.is_some();
        further.limits.extend(disks.into_iter().flatten().map(LimitNote::from));
    }

    /// Judges the calls between nodes as they are read, because they may be too many to keep.
    fn read_calls(&mut self, folder: &RunFolder, loaded: &mut LoadedRecords) {
        let mut rules = RaftRules::default();
        let mut count = 0;
        let calls = CallsHeader::file(folder.calls()).open();
        let header = calls.map(|mut calls| {
            let header = calls.header::<CallsHeader>();
            while let Some(record) = calls.next_value::<CallRecord>() {
                count += 1;
                self.further.failed_calls.push(&record);
                // A lost line may be the vote or the acknowledgement that justifies a later message.
                if !calls.damage().has_damaged_lines() {
                    rules.push(&record);
                }
            }
            (header, calls.damage().clone())
        });

        let dependents = Dependents::Only(&[CheckName::Raft]);
        let header = loaded.take_lines(folder.calls(), dependents, header, |_| count);
        if header.flatten().is_some_and(|header| header.raft) {
            self.further.raft = Some(rules.check());
        }
    }

    /// Reads the files that only add figures to a verdict, so that a warning suffices if one is unreadable.
    fn read_figures(&mut self, folder: &RunFolder) {
        match records::moments::read(folder) {
            Ok(moments) => self.further.moments = moments,
            Err(error) => self.notes.push(error.to_string()),
        }
        match read_json::<serde_json::Value>(&folder.network_json(), "network", NETWORK_FORMAT) {
            Record::Present(network) => self.further.messages = network["messages"].as_u64(),
            Record::Absent => {}
            Record::Unreadable(why) => self.notes.push(format!("network.json was not used: {why}")),
        }
    }

    /// Finds the errors that the run has stored, and the records that were damaged since its verdict.
    fn compare_with_verdict(&mut self, folder: &RunFolder, mut loaded: LoadedRecords) {
        self.further.inventory = loaded.inventory();
        let verdict =
            read_json::<VerdictDocument>(&folder.verdict(), "format", VerdictDocument::FORMAT);
        // Each of these two documents counts as one entry, and no check depends on it.
        let verdict = loaded.take(folder.verdict(), Dependents::Only(&[]), verdict, |_| 1);
        let expected =
            loaded.take(folder.inventory(), Dependents::Only(&[]), inventory::read(folder), |_| 1);
        let expected = expected.unwrap_or_else(|| loaded.implied(folder, self, verdict.as_ref()));
        self.further.damage = loaded.damage(&expected);
        self.notes.extend(loaded.warnings(&self.further.damage));
        let stored = verdict.into_iter().flat_map(|verdict| verdict.checks);
        self.further.run_errors = stored
            .filter(|check| check.is(CheckName::Run) && check.verdict() == Verdict::Error)
            .collect();
    }
}

/// Drops the observations after the start of the check. The run's own verdict could not see them, and judging the
/// folder again must give the same verdict.
fn until_check(mut observations: Vec<Observation>) -> Vec<Observation> {
    let check = Observed::Phase { phase: Phase::Check };
    if let Some(position) = observations.iter().position(|observation| observation.what == check) {
        observations.truncate(position + 1);
    }
    // A panic is recorded after the stop, with the time of its line in the log.
    observations.sort_by_key(|observation| observation.time);
    observations
}

/// Reads the receipts and observations of a run without its history. Skips what cannot be read.
pub fn read_cluster_events(folder: &RunFolder) -> (Vec<Receipt>, Vec<Observation>) {
    let receipts = LineFile::of_run(folder.faults(), "faults").read().present();
    let observations = Observation::read_all(folder).present();
    (receipts.unwrap_or_default().0, observations.unwrap_or_default().0)
}

/// Reads the plan of a run for a replay.
///
/// # Errors
/// When the plan is missing, malformed, or of a format version that would give a different run.
pub fn read_plan(folder: &RunFolder) -> Result<PlanRecord, Failure> {
    let (version, value) = plan_value(folder)?;
    let oldest = PlanRecord::OLDEST_REPLAYABLE_VERSION;
    let newest = PlanRecord::FORMAT;
    if !(u64::from(oldest)..=u64::from(newest)).contains(&version) {
        let message = format!(
            "its format version is {version}, and this version of harness plays versions {oldest} to {newest}"
        );
        return Err(unreadable(folder, message).hint(
            "`harness check RUN` still judges the run; to play it, use the version of harness that wrote it",
        ));
    }
    serde_json::from_value(value).map_err(|e| unreadable(folder, e.to_string()))
}

/// Returns the original run's working directory, against which the plan's relative paths resolve. Returns `None` if
/// that directory no longer exists or is the current one.
#[must_use]
pub fn original_directory(folder: &RunFolder) -> Option<PathBuf> {
    let here = std::env::current_dir().ok();
    recorded_directory(folder)
        .filter(|directory| directory.is_dir() && here.as_ref() != Some(directory))
}

/// Returns the base directory of a run's relative paths, which may no longer exist.
pub fn recorded_directory(folder: &RunFolder) -> Option<PathBuf> {
    let text = std::fs::read(folder.deployment_json()).ok()?;
    serde_json::from_slice::<DeploymentRecord>(&text).ok()?.directory
}

/// Reads the plan of a run for judging.
fn read_plan_to_judge(folder: &RunFolder) -> Result<PlanRecord, Failure> {
    let (version, value) = plan_value(folder)?;
    if !(1..=u64::from(PlanRecord::FORMAT)).contains(&version) {
        let known = PlanRecord::FORMAT;
        let message = format!("its format version is {version}, known are 1 to {known}");
        return Err(unreadable(folder, message));
    }
    serde_json::from_value(value).map_err(|e| unreadable(folder, e.to_string()))
}

fn unreadable(folder: &RunFolder, why: String) -> Failure {
    Failure::usage(format!("cannot read the plan {}: {why}", folder.plan_json().display()))
}

/// Returns the format version of the plan, and the plan as JSON.
fn plan_value(folder: &RunFolder) -> Result<(u64, serde_json::Value), Failure> {
    // A plan may have been edited for a replay, and saved in another encoding.
    let bytes = std::fs::read(folder.plan_json()).map_err(|e| unreadable(folder, e.to_string()))?;
    let text = history::decode(&bytes).map_err(|e| unreadable(folder, e.to_string()))?;
    let mut value: serde_json::Value =
        serde_json::from_str(&text).map_err(|e| unreadable(folder, e.to_string()))?;
    let version = value.get("plan").and_then(serde_json::Value::as_u64);
    let version =
        version.ok_or_else(|| unreadable(folder, "it states no format version".to_owned()))?;
    records::migrate::plan(&mut value);
    Ok((version, value))
}

/// Reads a history. The outer error means that the file cannot be opened, and the inner one that reading failed.
fn open_history(
    path: &Path,
    limits: &ReadLimits<'_>,
) -> Result<Result<History, HistoryError>, Failure> {
    let file = File::open(path).map_err(|e| input::unreadable(path, &e))?;
    Ok(read_jsonl_parallel(LimitedReader::new(file, limits), crate::judging::threads()))
}

/// Reads the whole lines of a record, and notes its state.
fn lines<T: DeserializeOwned>(
    loaded: &mut LoadedRecords,
    path: PathBuf,
    field: &'static str,
    dependents: Dependents,
) -> Option<Vec<T>> {
    let record = LineFile::of_run(path.clone(), field).read();
    loaded.take_lines(path, dependents, record, Vec::len)
}

fn sorted_timeouts(waits: &[WaitRecord]) -> Vec<Timeout> {
    let mut timeouts = Vec::from_iter(waits.iter().filter_map(|wait| match wait {
        WaitRecord::Timeout(timeout) => Some(*timeout),
        WaitRecord::Machine(_) | WaitRecord::Round { .. } => None,
    }));
    timeouts.sort_by_key(|timeout| timeout.invoked);
    timeouts
}
