//! Judges a run folder or a history from a file.
//!
//! `harness run` judges the run with this module at its end, and `harness check` can do so again at any time with the
//! same result. This module reads the files and passes their contents to the pure checks of [`crate`]. The
//! clock is only used for the time limit of the search. Reaching the limit can only change the verdict to unknown.
//!
//! If the harness was killed, the folder is judged by what it contains. Complete lines count, and a torn last line
//! does not. `inventory` finds the files that were damaged later.
//!
//! `workload` judges the history, and `stored` writes and reads the results.

pub mod certificate;
pub mod crash_states;
mod figures;
mod input;
mod inventory;
mod limited;
mod load;
mod locate;
mod marks;
mod memory;
mod model;
mod open;
mod readings;
pub mod shortfall;
mod stored;
mod streamed;
mod workload;

pub use figures::counts;
pub use input::{is_native, name as input_name};
pub use limited::ReadLimits;
pub use load::{
    CheckInput, original_directory, read_cluster_events, read_plan, recorded_directory,
};
pub use locate::locate;
pub use memory::resident as resident_bytes;
pub use model::{model_flag, try_model};
pub use open::STDIN;
pub use stored::{
    read_comparable_verdict, read_failures, read_verdict, save, write_counterexample,
};

use super::annotations;
use super::checks::{self, coverage};
use super::evidence::RunEvidence;
use super::evidence::facts::Facts;
use super::evidence::injection::injections;
use crate::{Check, CheckName, Doubt, Seconds, VerdictDocument};
use checker::{Halt, Limits, Order};
use figures::harness_facts;
use history::{FieldName, Format, Header, History};
use records::plan::OwnWorkload;
use records::values::duration;
use records::values::exit::Failure;
use records::{self, Observed, RunFolder};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use workload::{WorkloadResult, check_workload, find_workload, judge_workload, own_workload};
use workloads::{ExternalModel, JudgeOptions};

/// The options for judging a run or history.
#[derive(Clone, Debug)]
pub struct CheckOptions {
    /// Overrides the workload in the header.
    pub workload: Option<String>,
    /// Overrides the initial value of keys in the header.
    pub initial: Option<Value>,
    /// Overrides the promised consistency model in the header.
    pub consistency: Option<String>,
    /// Whether every failed compare-and-set counts as a mismatch.
    pub cas_fail_observes: bool,
    /// The format of a history file; `None` to detect it.
    pub format: Option<Format>,
    /// Whether each value of a foreign history is a pair of a key and a value.
    pub independent: bool,
    /// The meanings of a foreign history's fields that do not have their usual names.
    pub fields: Vec<FieldName>,
    /// The answers and errors that stand for an absent value in a foreign history.
    pub absent: Vec<Value>,
    /// Further files that belong to the same history.
    pub joined: Vec<PathBuf>,
    /// Whether to return a legal order of the operations of each valid key.
    pub certify: bool,
    /// Whether to plant violations into copies of a valid history. This step gets a separate time limit of `budget`.
    pub prove: bool,
    /// The time limit of reading a file and of the search. The verdict is unknown for keys that are undecided by then.
    pub budget: Duration,
    /// The memory limit of the whole process, including the history, in bytes.
    pub memory_bytes: u64,
    /// Set to true to stop the search early, for example after a signal. Undecided keys then stay unknown.
    pub cancelled: Arc<AtomicBool>,
}

impl Default for CheckOptions {
    fn default() -> Self {
        Self {
            workload: None,
            initial: None,
            consistency: None,
            cas_fail_observes: false,
            format: None,
            independent: false,
            fields: Vec::new(),
            absent: Vec::new(),
            joined: Vec::new(),
            certify: false,
            prove: false,
            budget: Duration::from_secs(60),
            memory_bytes: 2 << 30,
            cancelled: Arc::default(),
        }
    }
}

impl CheckOptions {
    fn unlimited() -> Self {
        Self { budget: Duration::MAX, memory_bytes: u64::MAX, ..Self::default() }
    }
}

/// The contents of a run or history, and its verdict.
#[derive(Debug)]
pub struct CheckOutput {
    /// The files that were judged.
    pub recorded: CheckInput,
    /// The verdict.
    pub document: VerdictDocument,
    /// A legal order of the operations of each valid key, if requested.
    pub orders: Vec<Order>,
}

/// Judges a history file with the workload's check only. The other checks need a run folder.
///
/// # Errors
/// When the file cannot be read, or is not a history of a known workload.
pub fn judge_file(path: &Path, options: &CheckOptions) -> Result<CheckOutput, Failure> {
    read_and_judge(path, options, None, &|_| ())
}

/// Judges a history file. A large file of transactions is judged as it streams in. Any other is read into memory
/// first, and passed to `on_read` before it is judged.
pub fn read_and_judge(
    path: &Path,
    options: &CheckOptions,
    model: Option<&'static ExternalModel>,
    on_read: &dyn Fn(&CheckInput),
) -> Result<CheckOutput, Failure> {
    let limits = ReadLimits::new(options);
    if model.is_none()
        && let Some(output) = streamed::judge(path, &limits)
    {
        return Ok(output);
    }
    let history = input::read(path, &limits);
    // Reaching a limit while reading gives a verdict, so it takes precedence over the read error.
    if let Some(output) = unread(path, CheckName::History, &limits) {
        return Ok(output);
    }
    let recorded = CheckInput::of_file(path, history?, &limits).with_model(model);
    on_read(&recorded);
    let (document, orders) = judge_since(&recorded, None, options, limits.started)?;
    Ok(CheckOutput { recorded, document, orders })
}

/// Returns an unknown verdict if reading was cut short by the time or memory limit.
pub fn unread(path: &Path, name: CheckName, limits: &ReadLimits<'_>) -> Option<CheckOutput> {
    let (message, hint) = why_unread(limits.options, limits.halt()?, "harness check … ");
    let check = Check::doubted(name, Doubt::suspicious(message, hint));
    let name = input::name(path);
    let document = VerdictDocument::of(&name, vec![check]);
    let history =
        History::from_events(Header::new("unread"), Vec::new(), history::Order::Time).ok()?;
    Some(CheckOutput {
        recorded: CheckInput::of_history(name, history),
        document,
        orders: Vec::new(),
    })
}

/// Returns the message and the hint for a file whose reading was cut short. `command` precedes the flag in the hint.
fn why_unread(options: &CheckOptions, halt: Halt, command: &str) -> (String, String) {
    let (reason, hint) = match halt {
        Halt::Bytes => (
            format!(
                "the memory limit of {} MiB was reached",
                options.memory_bytes.min(records::values::memory::allowed_bytes()) >> 20
            ),
            format!("allow more memory: `{command}--memory 8GiB`"),
        ),
        _ => (stop_reason(options), format!("allow more time: `{command}--budget 10m`")),
    };
    (format!("{reason} before the whole file was read"), hint)
}

/// Judges a run folder with all checks. If the folder says that the run failed, its files may be incomplete. The
/// verdict is then an error, unless there is a violation.
///
/// # Errors
/// When the folder does not contain a run, or when an operation does not belong to the workload.
pub fn judge_folder(folder: &RunFolder, options: &CheckOptions) -> Result<CheckOutput, Failure> {
    judge_folder_of(folder, OwnWorkload::default(), options)
}

/// Like [`judge_folder`], for a run whose workload cannot be found by the name in the folder.
pub fn judge_folder_of(
    folder: &RunFolder,
    own: OwnWorkload,
    options: &CheckOptions,
) -> Result<CheckOutput, Failure> {
    let mut recorded = CheckInput::from_folder(folder)?.with_model(own.model);
    if let Some(plan) = &mut recorded.plan {
        plan.own_workload = own;
    }
    judge_run(folder, recorded, options, Instant::now())
}

/// Judges a run whose files have been read. The time limit counts from `since`.
pub fn judge_run(
    folder: &RunFolder,
    mut recorded: CheckInput,
    options: &CheckOptions,
    since: Instant,
) -> Result<CheckOutput, Failure> {
    if let Some(document) = unjudgeable(&recorded) {
        return Ok(CheckOutput { recorded, document, orders: Vec::new() });
    }
    marks::add(&mut recorded, options);
    input::override_with(&mut recorded.history, options);
    let (document, orders) = judge_since(&recorded, Some(folder), options, since)?;
    Ok(CheckOutput { recorded, document, orders })
}

/// Returns an error document if the run must not be judged: nodes bypassed the proxies, the audit could not rule
/// that out, or a node crashed and none ever served. Even a violation in such a run proves nothing.
fn unjudgeable(recorded: &CheckInput) -> Option<VerdictDocument> {
    let seen = recorded.observations.iter().find_map(|observation| match &observation.what {
        Observed::Unaudited { text } => Some(text),
        _ => None,
    })?;
    Some(error_document(&recorded.name, &Failure::environment(seen.clone())))
}

/// Returns the verdict document of a run that failed before anything was judged.
#[must_use]
pub fn error_document(run: &str, failure: &Failure) -> VerdictDocument {
    let remedy = failure.hints.first().cloned().unwrap_or_default();
    let doubt = Doubt::suspicious(&failure.message, remedy);
    VerdictDocument::of(run, vec![Check::doubted(CheckName::Run, doubt)])
}

/// Judges the contents of a run or history.
///
/// # Errors
/// When the workload is unknown, or when an operation does not belong to it.
pub fn judge(
    recorded: &CheckInput,
    options: &CheckOptions,
) -> Result<(VerdictDocument, Vec<Order>), Failure> {
    judge_since(recorded, None, options, Instant::now())
}

/// Runs the workload's check and then all others. Returns the verdict document and the legal orders that were found.
/// The time limit counts from `since`. Some checks need the `folder` of the run.
fn judge_since(
    recorded: &CheckInput,
    folder: Option<&RunFolder>,
    options: &CheckOptions,
    since: Instant,
) -> Result<(VerdictDocument, Vec<Order>), Failure> {
    let model = recorded.history.header.consistency.as_deref();
    let workload = workloads::under_model(find_workload(recorded, options)?, model);
    let injections = injections(&recorded.receipts, &recorded.history.nemesis);
    let requested =
        coverage::requested_classes(recorded.plan.as_ref(), &injections, &recorded.observations);
    let functions = match &recorded.plan {
        Some(plan) => plan.functions(workload),
        None => workload.functions().to_vec(),
    };
    let facts = recorded.facts(&requested, &functions, &injections);

    let started = Instant::now();
    let WorkloadResult { check: workload_check, orders, planted, counts, seconds } =
        judge_workload(workload, recorded, facts, options, since)?;

    let effects = model::effects(recorded, workload_check.as_ref(), options);
    let facts = Facts { effects: effects.as_ref(), ..facts };
    // With several kinds of node, `watched` has only the roles and indexes of the first kind that faults aim at.
    let watched_kind = recorded.plan.as_ref().and_then(|plan| plan.watched_kind());
    let observations = &records::Observation::of_kind(facts.observations, watched_kind);
    let evidence = RunEvidence {
        watched: Facts { observations, ..facts },
        folder,
        workload: Some(workload),
        search: workload_check.as_ref(),
        planted: planted.as_ref(),
        ..recorded.evidence(facts)
    };

    let checks = checks::judge(&evidence);
    let check_seconds =
        if workload_check.is_some() { started.elapsed().as_secs_f64() } else { 0.0 };
    let mut document = VerdictDocument {
        counts,
        coverage: coverage::figures(&evidence),
        harness: harness_facts(&facts),
        seconds: Seconds { check: check_seconds, ..seconds },
        ..VerdictDocument::of(&recorded.name, checks)
    };
    document.checks[0].warnings.extend(recorded.notes.iter().cloned());
    annotations::add(&mut document, &evidence);
    document.sum_up();
    Ok((document, orders))
}

/// Returns a function that says whether the time limit has passed or the check was cancelled.
fn stop(options: &CheckOptions, since: Instant) -> impl Fn() -> bool + Sync + '_ {
    let deadline = since.checked_add(options.budget);
    move || {
        options.cancelled.load(Ordering::Relaxed)
            || deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }
}

/// Says why a check was stopped.
fn stop_reason(options: &CheckOptions) -> String {
    match options.cancelled.load(Ordering::Relaxed) {
        true => "the run was interrupted, and the check with it".to_owned(),
        false => format!("the time limit of {} was reached", duration::text(options.budget)),
    }
}

fn judge_options<'a>(
    options: &CheckOptions,
    stop: &'a (dyn Fn() -> bool + Sync),
) -> JudgeOptions<'a> {
    JudgeOptions {
        // Time is the limit here, so the number of steps is not limited.
        limits: Limits { bytes: memory::remaining(options.memory_bytes), steps: u64::MAX },
        stop,
        threads: threads(),
        certify: options.certify,
    }
}

/// Returns whether a run has its final verdict, which is never overwritten. A run that failed has no final verdict.
#[must_use]
pub fn is_finished(folder: &RunFolder) -> bool {
    read_verdict(folder).is_some_and(|document| document.is_final())
}

/// Returns the number of threads that can run in parallel. The value is cached, because determining it reads system
/// files and takes as long as judging a short history.
pub fn threads() -> usize {
    static THREADS: OnceLock<usize> = OnceLock::new();
    *THREADS.get_or_init(|| std::thread::available_parallelism().map_or(1, usize::from))
}
