//! What a run records: its folder, the lines of its files, and the events that it reports while it runs.
//!
//! A run folder is `results/<yyyymmdd-hhmmss>-<workload>-<seed>/`, and only [`RunFolder`] builds paths within it.
//! `docs/reference/output.md` explains each file to users. Folders are created exclusively, so two runs never share one, and
//! `latest` points at the newest. If the harness is killed at any moment, `harness check` can still judge the folder:
//! JSON Lines files grow by whole lines, and whole documents are put in place by a rename.
//!
//! The crate `recording` writes these records and `verdict` judges them, so neither needs to know the other.
//!
//! | module | question |
//! |---|---|
//! | `folder` | where does each file lie, and how is it written and read? |
//! | `plan` | what was decided before the run? |
//! | `files` | what does each other file contain? |
//! | `logs` | what did a node print, and why did it end? |
//! | `event` | what does a run report while it goes on? |
//! | `recovery` | has the system recovered? Both crates apply this rule. |
//! | `writers` | which node leads, judging by the writes? Both crates apply this rule too. |
//! | `values` | which small values do all parts use? |
//! | `migrate` | how do the files of earlier releases become today's, when they are loaded? |
//!
//! This crate is an internal part of the program.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod event;
mod files;
mod folder;
pub mod live;
pub mod logs;
pub mod migrate;
pub mod plan;
pub mod recovery;
pub mod values;
pub mod writers;

pub use files::observation::{
    Absence, CallerStats, Counters, Crash, CrashKind, ExitCause, LateSending, Observation,
    ObservationHeader, Observed, RecordedStatus, RepeatCounts, Role,
};
pub use files::revision::{Revision, RevisionHeader};
pub use files::statement::{
    Assertion, AssertionKind, Ending, ProgramRole, ProgramRun, Stated, Statement,
};
pub use files::*;
pub use folder::ignoring::create_results;
pub use folder::json_lines::JsonLines;
pub use folder::line_file::{LineDamage, LineFile, ValueReader};
pub use folder::line_reader::{Line, PIECE_BYTES, log_lines};
pub use folder::record::{self, Record};
pub use folder::writing::{
    replace_file, start_file, write_json, write_json_unmasked, write_text, write_unmasked,
};
pub use folder::{
    NODE_ASSERTIONS, ResultsError, RunFolder, about, check_latest, confine, list_runs,
    node_assertions, node_ring, node_work_folder, point_latest, shared_folder,
};
pub use logs::fatal_error;

/// The variable that tells the Antithesis SDKs where to write assertions.
pub const ASSERTIONS_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
/// The error code of an operation that a node refused with a code that the client does not know. The outcome is
/// unknown, but the node did answer.
pub const UNKNOWN_ERROR: &str = "unknown-error";
