//! The run folder: `results/<yyyymmdd-hhmmss>-<workload>-<seed>/`, with all files of a run.
//!
//! Only this module builds paths within a run folder. `docs/results.md` explains each file to
//! users. Folders are created exclusively, so two runs never share one, and `latest` points at the
//! newest. If the harness is killed at any moment, `harness check` can still judge the folder: JSON
//! Lines files grow by whole lines, and whole documents are put in place by a rename.
//!
//! This module does not know the contents of the files, except that each states its format version.

mod folder;
mod observation;
mod revision;

pub use folder::{ResultsError, RunFolder, about, list_runs, write_json};
pub(crate) use folder::{point_latest, write_text};
pub use observation::{ExitCause, Observation, ObservationHeader, Observed, read_lines};
pub use revision::{Revision, RevisionHeader};
