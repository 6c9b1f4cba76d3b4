//! Finds the workload of a history, and judges the history by it.

use super::super::checks;
use super::super::checks::power::note_unseen_answers;
use super::super::evidence::facts::Facts;
use super::figures::{counts, seconds};
use super::limited::ReadLimits;
use super::load::CheckInput;
use super::{CheckOptions, input, judge_options, model, readings, stop, stop_reason};
use crate::{Check, OutcomeCounts, Seconds, Verdict};
use checker::Order;
use records::values::exit::Failure;
use records::{self, plan};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;
use workloads::{DecodeError, ExternalModel, Workload};

/// Above this many operations, a separate thread counts them while the history is judged. For a smaller history,
/// starting the thread would take longer than counting.
const MANY_OPERATIONS: usize = 100_000;

/// The result of the workload's own check, and the figures of the history.
pub(super) struct WorkloadResult {
    /// `None` if the run had only programs.
    pub(super) check: Option<Check>,
    pub(super) orders: Vec<Order>,
    /// The check `planted`, if it was asked for and the history is valid.
    pub(super) planted: Option<Check>,
    pub(super) counts: BTreeMap<String, OutcomeCounts>,
    pub(super) seconds: Seconds,
}

/// Runs the workload's own check, and counts the operations meanwhile. The time limit counts from `since`.
pub(super) fn judge_workload(
    workload: &'static dyn Workload,
    recorded: &CheckInput,
    facts: Facts<'_>,
    options: &CheckOptions,
    since: Instant,
) -> Result<WorkloadResult, Failure> {
    let has_operations = recorded.plan.as_ref().is_none_or(|plan| !plan.has_only_programs());
    let main_kind = recorded.plan.as_ref().and_then(|plan| plan.main_kind());
    let observations = &records::Observation::of_kind(facts.observations, main_kind);
    let main_facts = Facts { observations, ..facts };

    let search = || {
        has_operations
            .then(|| check_workload(workload, &main_facts, options, since, &recorded.name))
    };
    let count = || (counts(&facts.history.operations), seconds(&facts));
    // A second thread pays off only for a long history.
    let (judged, (counts, seconds)) = if facts.history.operations.len() < MANY_OPERATIONS {
        (search(), count())
    } else {
        std::thread::scope(|scope| {
            let counting = scope.spawn(count);
            (search(), counting.join().expect("to count cannot panic"))
        })
    };

    let Some((mut check, orders)) = judged.transpose()? else {
        return Ok(WorkloadResult {
            check: None,
            orders: Vec::new(),
            planted: None,
            counts,
            seconds,
        });
    };

    readings::review(&mut check, recorded, options);
    model::review(&mut check, recorded, options);
    // `--prove` plants violations in a valid history, to see whether the check finds them.
    let planted = (options.prove && check.verdict() == Verdict::Valid).then(|| {
        let stop = stop(options, Instant::now());
        crate::planted(workload, facts.history, &judge_options(options, &stop))
    });

    check.warnings.extend(checks::power::unsuccessful(&facts, &counts));
    note_unseen_answers(&mut check, workload.properties().needed_answers, &facts);
    Ok(WorkloadResult { check: Some(check), orders, planted, counts, seconds })
}

/// Returns the workload of a run, if it is not a built-in one.
pub(super) fn own_workload(recorded: &CheckInput) -> Option<&'static dyn Workload> {
    let plan = recorded.plan.as_ref()?;
    let is_unlisted = workloads::by_name(&plan.workload).is_none();
    match plan.own_workload.of_test {
        Some(workload) => Some(workload),
        None if is_unlisted => plan.workload(),
        None => None,
    }
}

/// Returns the workload to judge by: the model, or else the run's own workload, or else the one that `--workload` or
/// the header names.
pub(super) fn find_workload(
    recorded: &CheckInput,
    options: &CheckOptions,
) -> Result<&'static dyn Workload, Failure> {
    if let Some(model) = recorded.model {
        return Ok(model);
    }
    if let Some(workload) = own_workload(recorded) {
        return Ok(workload);
    }
    let (name, place) = match &options.workload {
        Some(name) => (name.as_str(), "--workload"),
        None => (recorded.history.header.workload.as_str(), "the history's header"),
    };
    if name == ExternalModel::NAME {
        return Err(model::missing(recorded));
    }
    let known: Vec<&str> = workloads::all().iter().map(|workload| workload.name()).collect();
    workloads::by_name(name).ok_or_else(|| Failure::unknown_name("workload", name, place, &known))
}

/// Runs the workload's own check within the time and memory limits.
pub(super) fn check_workload(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &CheckOptions,
    since: Instant,
    name: &str,
) -> Result<(Check, Vec<Order>), Failure> {
    plan::workload::check_model(workload, facts.history.header.consistency.as_deref())?;
    let stop = stop(options, since);
    let judged =
        checks::workload::workload(workload, facts, &judge_options(options, &stop), &|| {
            stop_reason(options)
        });
    judged.map_err(|error| match &error {
        DecodeError::Operation { operation, .. } => {
            let line = input::line_of_operation(Path::new(name), &ReadLimits::new(options), *operation);
            let line = line.map(|line| format!(" (line {line})")).unwrap_or_default();
            Failure::usage(format!("{name}: {error}{line}")).hint(match workload.name() {
                ExternalModel::NAME => "the model must list it under `operations`".to_owned(),
                name => format!("it was read as workload `{name}`; name another with `--workload`, or pass `--model`"),
            })
        }
        DecodeError::Initial { .. } => Failure::usage(format!("{name}: {error}")),
    })
}
