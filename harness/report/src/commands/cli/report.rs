//! The flags of `harness report`.

use super::{HistoryArgs, text};
use crate::commands::latest::LATEST;
use clap::{Args, ValueEnum};
use std::path::PathBuf;

const EXAMPLES: &str = "\
Examples:
  harness report history.edn               a page for a history from elsewhere
  harness report                           write the latest run's page again
  harness report results/* --as junit      junit.xml in every run folder
  harness report results/* --as github     job summary and annotations";

/// `harness report`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = EXAMPLES,
    after_help = "The exit code is 0 if everything was written, whatever the verdicts are.",
    help_template = text::TEMPLATE,
)]
pub struct ReportArgs {
    /// Folders of runs, or histories as for `harness check`
    #[arg(value_name = "RUN|FILE", default_value = LATEST)]
    pub paths: Vec<PathBuf>,
    /// What to write
    #[arg(long = "as", value_name = "KIND", default_value = "html")]
    pub kind: ReportKind,
    /// Where to write it; `-` is standard output [default: in the run folder, or beside the history]
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// With `--as edn`: only this key, as the single object that Knossos expects
    #[arg(long, value_name = "KEY")]
    pub key: Option<String>,
    /// The flags that say how to read and judge a history.
    #[command(flatten)]
    pub history: HistoryArgs,
}

/// What `harness report` writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReportKind {
    /// The page
    Html,
    /// The explanation and the checks, for an issue
    Markdown,
    /// JUnit XML with one test for each check
    Junit,
    /// Annotations on standard output, and Markdown appended to $GITHUB_STEP_SUMMARY
    Github,
    /// All operations, faults and roles, for Perfetto
    Trace,
    /// The history in Jepsen's format, for Elle and Knossos
    Edn,
    /// The operations of the first violation, as a history
    Counterexample,
}
