//! The workload of a plan: a built-in one, that of a test, a model, or the user's programs.

use super::PlanRecord;
use crate::values::exit::Failure;
use checker::CheckResult;
use history::{History, NodeId, Operation};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::PathBuf;
use workloads::{
    DecodeError, ExternalModel, Generator, Invocation, JudgeOptions, Settings, Workload,
};

/// The name of the workload in which only the user's own programs work, and no client.
pub const PROGRAMS: &str = "programs";

/// The workloads whose histories say which values each key of the store had.
pub const RESTORE_WORKLOADS: [&str; 4] = ["kv", "register", "append", "rw-register"];

/// The programs that the command line names, as they were typed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Programs {
    /// A program, or the folder of a test template.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<PathBuf>,
}

impl Programs {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A workload that cannot be found by its name.
#[derive(Clone, Copy, Default)]
pub struct OwnWorkload {
    /// The workload that a test brings along.
    pub of_test: Option<&'static dyn Workload>,
    /// The running model. Reading a plan never starts it: only resolving or checking the plan for a run does.
    pub model: Option<&'static ExternalModel>,
}

impl OwnWorkload {
    pub fn get(self) -> Option<&'static dyn Workload> {
        self.of_test.or(self.model.map(|model| model as &dyn Workload))
    }

    /// Returns whether the `workload` of this name stands for the user's programs.
    pub fn is_programs(self, workload: Option<&str>) -> bool {
        workload == Some(PROGRAMS) && self.of_test.is_none()
    }
}

impl PartialEq for OwnWorkload {
    fn eq(&self, other: &Self) -> bool {
        self.of_test.map(Workload::name) == other.of_test.map(Workload::name)
    }
}

impl fmt::Debug for OwnWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.of_test.map(Workload::name).fmt(f)
    }
}

impl PlanRecord {
    /// Returns whether only the user's programs work, and no client of the harness.
    pub fn has_only_programs(&self) -> bool {
        self.own_workload.is_programs(Some(&self.workload))
    }
}

/// Returns the built-in workload of this name, or the one that stands for the user's programs.
pub fn by_name(name: &str) -> Option<&'static dyn Workload> {
    if name == PROGRAMS { Some(&NoOperations) } else { workloads::by_name(name) }
}

/// Refuses a model that is not defined for the workload.
pub fn check_model(workload: &dyn Workload, model: Option<&str>) -> Result<(), Failure> {
    let hint = "choose another `--consistency` or `--workload`; `harness help workloads` lists the promises";
    workloads::why_model_does_not_fit(workload, model)
        .map_or(Ok(()), |why| Err(Failure::usage(why).hint(hint)))
}

/// Returns why restored states cannot be compared with a history of this workload, or `None` if they can.
pub fn why_not_compared(workload: &str) -> Option<String> {
    (!RESTORE_WORKLOADS.contains(&workload)).then(|| {
        let known = RESTORE_WORKLOADS.join("`, `");
        format!("backups are compared only with the workloads `{known}`, not with `{workload}`")
    })
}

/// Stands for the user's programs where a run needs a workload. It has no operations, so its history is empty.
struct NoOperations;

impl Workload for NoOperations {
    fn name(&self) -> &'static str {
        PROGRAMS
    }

    fn about(&self) -> &'static str {
        "your own programs, with their assertions"
    }

    fn functions(&self) -> &'static [&'static str] {
        &[]
    }

    fn generator(&self, _: &Settings) -> Option<Box<dyn Generator>> {
        None
    }

    fn recovery(&self, _: NodeId, _: u64) -> Vec<Invocation> {
        Vec::new()
    }

    fn judge(&self, _: &History, _: &JudgeOptions<'_>) -> Result<CheckResult, DecodeError> {
        unreachable!("a run of programs is judged by what they state")
    }

    fn describe(&self, operation: &Operation) -> String {
        operation.f.to_string()
    }
}

/// Parses the name of a consistency model.
pub fn consistency(text: &str) -> Result<String, String> {
    history::Header::consistency_model(text).map(str::to_owned).ok_or_else(|| {
        let known = Vec::from_iter(history::Header::consistency_models());
        match crate::values::exit::nearest(text, &known) {
            Some(near) => format!("no such consistency model; did you mean `{near}`?"),
            None => format!("no such consistency model; there are {}", known.join(", ")),
        }
    })
}
