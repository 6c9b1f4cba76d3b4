//! The HTML report: one self-contained `report.html` for a run, or for a history from a file.
//!
//! [`write()`] reads the files of the folder (`load`), builds one typed value from them (`content`, filled by `build`
//! and its submodules) and renders it (`html`, with a style sheet and scripts that are embedded in the binary). Text,
//! tables and the counterexample are plain HTML and can be read without scripts. The scripts draw everything that has
//! a time axis. `markdown` renders the first screen for an issue. `logs`
//! adds what the nodes logged, and `messages` what they said to each other.
//!
//! Invariants: The same files give the same bytes. The page loads nothing from the network. If something is missing,
//! the page says so, and the report does not fail. The page does not judge anything; it shows the verdict document.
//! For long runs it shows a sample of the operations and says so.

mod build;
mod clock;
pub mod content;
mod html;
mod load;
pub(crate) mod logs;
pub mod markdown;
pub mod markup;
pub mod messages;

#[cfg(test)]
mod tests;

pub(crate) use build::page as build;
pub(crate) use clock::AxisClock;
pub(crate) use html::html;
pub use load::PageInputs;
pub(crate) use markdown::markdown;

use records::RunFolder;
use std::io;
use std::path::PathBuf;

/// A report could not be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {}: {source}", path.display())]
pub struct ReportError {
    /// The path of the report.
    path: PathBuf,
    /// The underlying I/O error.
    source: io::Error,
}

/// Writes the report of a run from the files in its folder, and replaces an older report.
///
/// # Errors
/// When the report cannot be written. Missing or unreadable files only become notes on the page.
pub fn write(folder: &RunFolder) -> Result<(), ReportError> {
    let path = folder.report();
    records::replace_file(&path, render(folder)).map_err(|source| ReportError { path, source })
}

/// Returns the contents of a run's report, before they are rendered.
#[must_use]
pub fn page(folder: &RunFolder) -> content::Page {
    build(&PageInputs::load(folder))
}

/// Returns the page as HTML.
pub fn render(folder: &RunFolder) -> String {
    let inputs = PageInputs::load(folder);
    html(&inputs, &build(&inputs))
}
