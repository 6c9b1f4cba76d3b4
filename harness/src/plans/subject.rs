//! A system and a workload that are given as values, because no list knows their names.

use crate::systems::{self, PROGRAMS, Selection, System};
use crate::values::exit::Failure;
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use workloads::Workload;

/// What a test brings along. `None` means that the plan's name is looked up.
#[derive(Clone, Copy, Default)]
pub(crate) struct Subject {
    pub(crate) system: Option<&'static dyn System>,
    pub(crate) workload: Option<&'static dyn Workload>,
    /// Whether the caller's type of plan cannot hold paced rounds, so that it gets a schedule with fixed times.
    pub(crate) needs_fixed_times: bool,
}

impl Subject {
    /// Returns whether the `workload` of this name stands for the user's programs.
    pub(super) fn is_programs(&self, workload: Option<&str>) -> bool {
        workload == Some(PROGRAMS) && self.workload.is_none()
    }

    fn names(&self) -> (Option<&str>, Option<&str>) {
        (self.system.map(|system| system.name()), self.workload.map(Workload::name))
    }
}

/// Returns the system of the subject, or else the selected one. It needs no client if the `workload` is the user's programs.
pub(super) fn find_system(
    subject: Subject,
    selection: &Selection,
    workload: Option<&str>,
) -> Result<&'static dyn System, Failure> {
    match subject.system {
        Some(system) => Ok(system),
        None if subject.is_programs(workload) => systems::select_for_programs(selection),
        None => systems::select(selection),
    }
}

// A plan is a plain value in all other respects, and a run only reads its subject.
impl UnwindSafe for Subject {}
impl RefUnwindSafe for Subject {}

impl PartialEq for Subject {
    fn eq(&self, other: &Self) -> bool {
        self.names() == other.names()
    }
}

impl fmt::Debug for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.names().fmt(f)
    }
}
