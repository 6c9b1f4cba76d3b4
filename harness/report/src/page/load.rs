//! Loads a history file, or whichever files of a run folder exist.
//!
//! A report matters most when a run went wrong, so no file is required. If a file is missing or unreadable, the page
//! says so and shows the rest.

use super::clock::AxisClock;
use crate::exhibits::{self, Sources};
use crate::{failure_lines, next_steps};
use faults::Receipt;
use history::{History, NodeId, read_jsonl_parallel};
use records::deployment::DeploymentRecord;
use records::plan::{OwnWorkload, PlanRecord};
use records::values::exit::Failure;
use records::{LineDamage, LineFile, Observation, Observed, Record, RunFolder};
use serde::de::DeserializeOwned;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;
use verdict::explanation::{Origin, Recording, Scene, explain, scene};
use verdict::failures::failures_of;
use verdict::judging::{self, CheckInput, CheckOptions};
use verdict::{Check, CheckName, Verdict, VerdictDocument};
use workloads::ExternalModel;

const NO_SUCH_FILE: &str = "there is no such file in the run folder";

/// The contents of a run folder.
#[derive(Debug, Default)]
pub struct PageInputs {
    pub(crate) run: String,
    /// `None` for a history from a file.
    pub(super) folder: Option<RunFolder>,
    pub(crate) plan: Option<PlanRecord>,
    /// The name of the system, if the deployment file has it.
    pub(super) system: Option<String>,
    pub(super) verdict: Option<VerdictDocument>,
    pub(crate) history: Option<History>,
    pub(crate) clock: AxisClock,
    /// The first counterexample as a history file.
    pub(crate) counterexample: Option<String>,
    pub(super) receipts: Vec<Receipt>,
    pub(super) observations: Vec<Observation>,
    /// The files that exist, in the order in which the page lists them.
    pub(super) files: Vec<String>,
    /// Problems with the files, in sentences.
    pub(crate) notes: Vec<String>,
}

impl PageInputs {
    /// Returns the processes of each client. Empty if the run has not recorded them.
    pub(super) fn clients(&self) -> &[Vec<u64>] {
        let recorded = self.observations.iter().rev().find_map(|seen| match &seen.what {
            Observed::Clients { processes } => Some(processes),
            _ => None,
        });
        recorded.map_or(&[], Vec::as_slice)
    }

    /// Loads all files that exist.
    pub fn load(folder: &RunFolder) -> Self {
        let mut inputs = Self::without_history(folder);
        let notes = &mut inputs.notes;
        inputs.history = open(&folder.history(), notes).and_then(|file| {
            let read = read_jsonl_parallel(file, judging::threads());
            note(read.map_err(|e| e.to_string()), &folder.history(), notes)
        });
        let saved = || std::fs::read_to_string(folder.counterexample()).ok();
        inputs.counterexample = inputs.write_counterexample().or_else(saved);
        inputs.explain();
        inputs.add_exhibits();
        inputs
    }

    /// Loads a run and judges it. Without a readable plan, only the history is judged, and the verdict cannot be valid.
    pub(crate) fn judge_run(
        folder: &RunFolder,
        options: &CheckOptions,
        model: Option<&'static ExternalModel>,
    ) -> Self {
        let workload = OwnWorkload { model, of_test: None };
        let judged = match judging::judge_folder_of(folder, workload, options) {
            Ok(output) => Ok((output.recorded.history, output.document)),
            // Fall back to the history alone, and add an unknown check that says why.
            Err(failure) => {
                judge_history(&folder.history(), options, model).map(|(history, mut verdict)| {
                    verdict.checks.push(Check::of(
                        CheckName::Records,
                        Verdict::Unknown,
                        failure.message,
                    ));
                    verdict.sum_up();
                    (history, verdict)
                })
            }
        };

        let (mut inputs, note) = match judged {
            Ok((history, verdict)) => (
                Self::without_history(folder).with_verdict(history, verdict),
                "The recorded files were judged for this report.".to_owned(),
            ),
            Err(failure) => (
                Self::load(folder),
                format!("The run could not be judged now: {}.", failure.message),
            ),
        };
        inputs.notes.push(note);
        inputs
    }

    /// Loads a history from a file and judges it.
    pub(crate) fn judge_file(
        path: &Path,
        options: &CheckOptions,
        model: Option<&'static ExternalModel>,
    ) -> Result<Self, Failure> {
        let (history, verdict) = judge_history(path, options, model)?;
        let inputs = Self {
            run: verdict.run.clone(),
            clock: AxisClock::of_file(&history),
            ..Self::default()
        };
        Ok(inputs.with_verdict(history, verdict))
    }

    fn with_verdict(mut self, history: History, verdict: VerdictDocument) -> Self {
        self.history = Some(history);
        self.verdict = Some(verdict);
        self.counterexample = self.write_counterexample();
        self.add_exhibits();
        self
    }

    fn add_exhibits(&mut self) {
        let Self { folder, plan, history, receipts, observations, verdict, .. } = self;
        if let (Some(folder), Some(history), Some(verdict)) = (folder, history, verdict) {
            let sources = Sources { folder, plan: plan.as_ref(), history, receipts, observations };
            exhibits::attach(verdict, &sources);
        }
    }

    /// Returns the labelled lines under the headline: the faults of the gravest failure, and the list of all failures.
    pub(super) fn failure_lines(&self, checks: &[Check]) -> Vec<(&'static str, String)> {
        let mut lines = Origin::fault_lines(checks);
        let causes = self.folder.as_ref().map(records::causes::read).unwrap_or_default();
        let mut failures = failures_of(checks);
        // `shrink` takes its ids from `read_failures`, which may judge the run again.
        let is_listed = |id: &str| failures.iter().any(|failure| failure.id() == id);
        if let Some(folder) = &self.folder
            && !causes.iter().all(|cause| is_listed(&cause.id))
        {
            failures = judging::read_failures(folder);
        }
        if self.folder.is_some() || failures.len() > 1 {
            lines.extend(failure_lines::labelled(&failures, &causes));
        }
        lines
    }

    /// Returns the commands to copy after a failure, for the directory in which the run began.
    pub(super) fn commands(&self) -> Vec<(&'static str, String)> {
        let (Some(folder), Some(verdict)) = (&self.folder, &self.verdict) else {
            return Vec::new();
        };
        let base = judging::recorded_directory(folder).unwrap_or_default();
        let run = folder.root().strip_prefix(base).unwrap_or(folder.root());
        next_steps::commands(&verdict.checks, &run.to_string_lossy())
    }

    /// Returns the first counterexample as a file, if the history has all of its operations.
    fn write_counterexample(&self) -> Option<String> {
        let history = self.history.as_ref()?;
        let verdict = self.verdict.as_ref()?;
        let violation = verdict
            .violations()
            .next()
            .filter(|violation| !violation.operations.is_empty() && !self.is_history_cut())?;
        let mut bytes = Vec::new();
        judging::write_counterexample(&mut bytes, history, violation).ok()?;
        String::from_utf8(bytes).ok()
    }

    /// Returns whether the history has fewer operations than were judged.
    pub(super) fn is_history_cut(&self) -> bool {
        let judged = self.verdict.as_ref().map_or(0, |verdict| verdict.totals().total());
        self.history.as_ref().is_some_and(|history| (history.operations.len() as u64) < judged)
    }

    /// Explains the violations that the verdict has no explanation for.
    fn explain(&mut self) {
        let history = self.history.as_ref();
        let recording = Recording {
            workload: workloads::by_name(&self.workload()),
            operations: history.map_or(&[], |history| &history.operations),
            injections: &verdict::injection::injections(
                &self.receipts,
                history.map_or(&[], |history| &history.nemesis),
            ),
            observations: &self.observations,
            ..Recording::default()
        };
        let Some(verdict) = &mut self.verdict else { return };
        for check in &mut verdict.checks {
            explain(check, &recording);
        }
        verdict.sum_up();
    }

    /// Returns the time and the nodes of the failure, if the run has failed.
    pub fn scene(&self) -> Option<Scene> {
        let nemesis = self.history.as_ref().map_or(&[][..], |history| &history.nemesis);
        let injections = verdict::injection::injections(&self.receipts, nemesis);
        let kind = self.plan.as_ref().and_then(|plan| plan.main_kind());
        scene(self.verdict.as_ref()?, &injections, &Observation::of_kind(&self.observations, kind))
    }

    pub(super) fn workload(&self) -> String {
        let recorded = self.history.as_ref().map(|history| &history.header.workload);
        recorded.or(self.plan.as_ref().map(|plan| &plan.workload)).cloned().unwrap_or_default()
    }

    fn without_history(folder: &RunFolder) -> Self {
        let mut inputs =
            Self { run: folder.name(), folder: Some(folder.clone()), ..Self::default() };
        let notes = &mut inputs.notes;
        inputs.plan = document(&folder.plan_json(), notes).and_then(|mut plan| {
            records::migrate::plan(&mut plan);
            note(
                serde_json::from_value(plan).map_err(|e| e.to_string()),
                &folder.plan_json(),
                notes,
            )
        });
        // This file is missing if the run never started its nodes.
        inputs.system = std::fs::read(folder.deployment_json())
            .ok()
            .and_then(|text| serde_json::from_slice::<DeploymentRecord>(&text).ok())
            .map(|record| record.system);
        inputs.verdict = document(&folder.verdict(), notes).map(verdict::migrate::verdict);
        let receipts = LineFile::of_run(folder.faults(), "faults").read();
        inputs.receipts = lines(receipts, &folder.faults(), notes);
        inputs.observations = lines(Observation::read_all(folder), &folder.cluster(), notes);
        inputs.observations.sort_by_key(|observation| observation.time);
        inputs.files = files(folder, inputs.plan.as_ref().map_or(0, |plan| plan.nodes));
        inputs
    }
}

fn judge_history(
    path: &Path,
    options: &CheckOptions,
    model: Option<&'static ExternalModel>,
) -> Result<(History, VerdictDocument), Failure> {
    let recorded = CheckInput::from_file(path, options)?.with_model(model);
    let (verdict, _) = judging::judge(&recorded, options)?;
    Ok((recorded.history, verdict))
}

/// Opens a file. If that fails, for example because the file is missing, adds the reason to
/// `notes`.
fn open(path: &Path, notes: &mut Vec<String>) -> Option<File> {
    let opened = File::open(path).map_err(|e| match e.kind() {
        io::ErrorKind::NotFound => NO_SUCH_FILE.to_owned(),
        _ => e.to_string(),
    });
    note(opened, path, notes)
}

fn document<T: DeserializeOwned>(path: &Path, notes: &mut Vec<String>) -> Option<T> {
    let file = open(path, notes)?;
    note(serde_json::from_reader(BufReader::new(file)).map_err(|e| e.to_string()), path, notes)
}

/// Reads the whole lines of a record, and adds what was skipped to `notes`.
fn lines<T>(record: Record<(Vec<T>, LineDamage)>, path: &Path, notes: &mut Vec<String>) -> Vec<T> {
    let read = match record {
        Record::Present(lines) => Ok(lines),
        Record::Absent => Err(NO_SUCH_FILE.to_owned()),
        Record::Unreadable(why) => Err(why),
    };
    let (values, damage) = note(read, path, notes).unwrap_or_default();
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    notes.extend(damage.warning(name).map(|warning| warning + "."));
    values
}

/// If a file could not be read, adds the reason to `notes` and returns `None`.
fn note<T>(read: Result<T, String>, path: &Path, notes: &mut Vec<String>) -> Option<T> {
    read.map_err(|problem| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        notes.push(format!("{name}: {problem}."));
    })
    .ok()
}

/// Returns the files that exist, as paths relative to the page.
fn files(folder: &RunFolder, nodes: u16) -> Vec<String> {
    let top = [
        folder.history(),
        folder.counterexample(),
        folder.verdict(),
        folder.plan_json(),
        folder.deployment_json(),
        folder.faults(),
        folder.cluster(),
        folder.shards(),
        folder.revisions(),
        folder.messages(),
        folder.calls(),
        folder.network_json(),
        folder.capture(),
        folder.assertions(),
        folder.clients_log(),
    ];
    let logs = (1..=nodes).map(|number| folder.node_log(NodeId(number)));

    top.into_iter()
        .chain(logs)
        .filter(|path| path.is_file())
        .filter_map(|path| Some(path.strip_prefix(folder.root()).ok()?.to_str()?.to_owned()))
        .collect()
}
