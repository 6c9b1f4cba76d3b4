//! Chooses the workload of a run, its operations, and the consistency model to check.
//!
//! `model` starts a workload that is the user's own model.

pub(super) mod model;

use super::request::Request;
use super::{Plan, TestSubject, programs};
use records::plan::workload::{by_name, check_model};
use records::values::exit::Failure;
use systems::{PROGRAMS, System};
use workloads::{ExternalModel, Workload};

/// Returns the workload that the subject brings or the request names, or else the system's default.
pub(super) fn requested_workload(
    request: &Request,
    system: &dyn System,
    subject: &TestSubject,
) -> Result<&'static dyn Workload, Failure> {
    if let Some(own) = subject.own.get() {
        return Ok(own);
    }
    let default = system.profile().clients.default_workload;
    find_workload(programs::workload_name(request).unwrap_or(default), system)
}

/// Returns the workload as it runs under the model to check, and that model: the one on the command line, or else the
/// one that the system promises. `None` means the workload's default.
pub(super) fn find_promise(
    request: &Request,
    system: &dyn System,
    workload: &'static dyn Workload,
    nodes: u16,
) -> Result<(&'static dyn Workload, Option<String>), Failure> {
    let model = request.consistency.as_deref().or_else(|| system.consistency(workload, nodes));
    check_model(workload, model)?;
    Ok((workloads::under_model(workload, model), model.map(str::to_owned)))
}

/// Finds a workload that can be run with this system.
pub(super) fn find_workload(
    name: &str,
    system: &dyn System,
) -> Result<&'static dyn Workload, Failure> {
    let runs = |workload: &&&dyn Workload| workload.runs();
    let known: Vec<&str> =
        workloads::all().iter().filter(runs).map(|workload| workload.name()).collect();
    match by_name(name) {
        Some(workload) if name == PROGRAMS => Ok(workload),
        None if name == ExternalModel::NAME => {
            Err(Failure::usage("a model is a program of yours").hint("name it with `--model PATH`"))
        }
        None => Err(Failure::unknown_name("workload", name, "--workload", &known)),
        Some(workload) if !workload.runs() => Err(Failure::usage(format!(
            "histories of workload `{}` can be judged, but the workload cannot be run; choose one of: {}",
            workload.name(),
            known.join(", ")
        ))),
        Some(workload) if system.profile().clients.supports(workload) => Ok(workload),
        Some(_) => Err(unsupported_workload(name, system)),
    }
}

/// Returns the error for a workload that the system does not support. It lists the supported ones.
fn unsupported_workload(name: &str, system: &dyn System) -> Failure {
    let supported =
        workloads::all().iter().filter(|workload| system.profile().clients.supports(**workload));
    let mut supported: Vec<&str> = supported.map(|workload| workload.name()).collect();
    if supported.is_empty() && system.profile().clients.can_perform_model() {
        let message = format!("system `{}` has only operations of its own", system.name());
        return Failure::usage(message).hint("name their model with `--model PATH`");
    }
    if supported.is_empty() {
        supported.push(PROGRAMS);
    }
    Failure::usage(format!(
        "system `{}` does not support workload `{name}`; it supports: {}",
        system.name(),
        supported.join(", ")
    ))
}

/// Returns the operations of the workload that a run uses. The list is empty if it uses all of them.
pub(super) fn find_operations(
    workload: &dyn Workload,
    system: &dyn System,
    consistency: Option<&str>,
) -> Vec<String> {
    let is_used = |f: &&str| why_omitted(f, workload, system, consistency).is_none();
    let (used, unused): (Vec<&str>, Vec<&str>) =
        workload.functions().iter().copied().partition(is_used);
    if unused.is_empty() { Vec::new() } else { used.into_iter().map(str::to_owned).collect() }
}

/// Says why a run does not use the function `f` of its workload, or returns `None` if it does.
fn why_omitted(
    f: &str,
    workload: &dyn Workload,
    system: &dyn System,
    consistency: Option<&str>,
) -> Option<String> {
    // A system lists only functions of built-in workloads.
    let is_supported = match &system.profile().clients.operations {
        Some(functions) if workload.name() != ExternalModel::NAME => functions.contains(&f),
        _ => !workload.properties().opt_in.contains(&f),
    };
    if !is_supported {
        return Some(format!("system `{}` has no such operation", system.name()));
    }

    // Weaker models that follow sessions ignore real time, so they run without deletes.
    let omits_deletes = workloads::weaker_register_promise(workload, consistency).is_some()
        && workloads::register_model(workload, consistency)
            .is_none_or(|model| model.has_sessions());
    let model = consistency?;
    (omits_deletes && f == "delete").then(|| {
        format!("under `{model}`, almost any delete could explain a missing key, and would hide violations")
    })
}

impl Plan {
    /// Returns the functions of the workload that clients do not invoke, each with the reason.
    pub fn omitted_functions(&self) -> Vec<(&'static str, String)> {
        let Some(workload) = self.workload() else { return Vec::new() };
        let used = self.functions(workload);
        let with_reason = |f: &&'static str| {
            let why = why_omitted(f, workload, &**self.system(), self.consistency.as_deref());
            (*f, why.unwrap_or_else(|| "the replayed run did not use it".to_owned()))
        };
        workload.functions().iter().filter(|f| !used.contains(f)).map(with_reason).collect()
    }
}
