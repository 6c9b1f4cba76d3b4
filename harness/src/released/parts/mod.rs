//! The released modules whose items lie in more than one crate of the program, or take a released plan.

pub mod judging;
pub(super) mod plan;

use crate::engine::{self, Options, RunResult, Signals};
use ::records::RunFolder;
use ::records::event::Sink;
use ::records::values::exit::Failure;
use std::sync::Arc;

/// What a run records: its folder, the lines of its files, and the events that it reports while it runs.
pub mod records {
    pub use ::records::released::{Observation, Observed};
    pub use ::records::{
        CallerStats, Counters, ExitCause, ObservationHeader, ResultsError, Revision,
        RevisionHeader, Role, RunFolder, about, event, fatal_error, list_runs, lost_output,
        read_lines, write_json,
    };
    pub use runner::recording::{recorder, stall};
}

/// The plan of a run: everything that is decided before the run starts.
pub mod plans {
    pub use super::plan::Plan;
    pub use ::records::released::Omitted;
    pub use runner::plans::{ClientCounts, Request};
}

/// The checks that decide the verdict of a run or a foreign history.
pub mod verdicts {
    pub use super::judging;
    pub use reader::verdicts::*;
}

/// Executes a plan in `folder`, and judges the run.
///
/// # Errors
/// If the harness or its environment fails, and the history contains no violation.
pub fn execute(
    plan: &plan::Plan,
    folder: &RunFolder,
    options: &Options,
    sink: Arc<dyn Sink>,
    signals: &Signals,
) -> Result<RunResult, Failure> {
    engine::execute_plan(&plan.successor(), folder, options, sink, signals)
}
