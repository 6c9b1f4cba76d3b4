//! The flags of `harness report`.

use super::text;
use super::values::{FormatArg, budget, bytes, format, json_value};
use crate::commands::latest::LATEST;
use clap::{Args, ValueEnum};
use records::plan::workload::consistency;
use std::path::PathBuf;
use std::time::Duration;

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
    /// Check as a history of this workload
    #[arg(long, value_name = "NAME")]
    pub workload: Option<String>,
    /// The format of the history; `harness help check` lists them
    #[arg(long, value_name = "FORMAT", default_value = "auto", value_parser = format)]
    pub format: FormatArg,
    /// Read each value as a pair of a key and a value
    #[arg(long)]
    pub independent: bool,
    /// The value of a key that was never written, as JSON
    #[arg(long, value_name = "VALUE", value_parser = json_value)]
    pub initial: Option<serde_json::Value>,
    /// What the system promises, such as `serializable`
    #[arg(long, value_name = "LEVEL", value_parser = consistency)]
    pub consistency: Option<String>,
    /// Treat every failed compare-and-set as a mismatch
    #[arg(long)]
    pub cas_fail_observes: bool,
    /// Time limit for checking each history
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = budget)]
    pub budget: Duration,
    /// Memory limit for checking each history
    #[arg(long, value_name = "SIZE", default_value = "2GiB", value_parser = bytes)]
    pub memory: u64,
    /// Check by your own model, a program; `harness help own-model`
    #[arg(long, value_name = "PATH", conflicts_with = "workload")]
    pub model: Option<PathBuf>,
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
