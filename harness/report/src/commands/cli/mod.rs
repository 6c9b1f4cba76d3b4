//! The flags of the commands that only read, and how a command line is parsed.

mod hints;
mod parse;
mod report;
pub mod text;
mod values;

pub use parse::parse;
pub use report::ReportArgs;
pub(crate) use report::ReportKind;
pub(crate) use values::FormatArg;
pub use values::{OutputArgs, budget};

use super::latest::LATEST;
use clap::Args;
use records::plan::workload::consistency;
use std::path::PathBuf;
use std::time::Duration;
use values::{bytes, format, json_value, word};
use verdict::judging::CheckOptions;
use workloads::ExternalModel;

/// `harness check`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = text::CHECK_EXAMPLES,
    after_help = text::SEE_HELP,
    after_long_help = text::exit_codes_and_files(),
    help_template = text::TEMPLATE,
)]
pub struct CheckArgs {
    /// Histories (also as .gz, or `-` for standard input) or folders of runs
    ///
    /// With several, each gets a few lines, followed by a summary. An unreadable one does not stop the others.
    /// The exit code is the worst of all.
    ///
    /// A history may also have one record for each operation, with a start and an end, as JSON or CSV; `harness help histories`.
    #[arg(value_name = "FILE|RUN", default_value = LATEST)]
    pub paths: Vec<PathBuf>,
    /// Check the files as one history, such as one file for each client; their times must come from one clock
    #[arg(long)]
    pub join: bool,
    /// The flags that say how to read and judge a history.
    #[command(flatten)]
    pub history: HistoryArgs,
    /// Write a legal order of each key's operations to this file, if the history is valid
    #[arg(long, value_name = "FILE")]
    pub certificate: Option<PathBuf>,
    /// If the history is valid, plant violations into copies and count how many are caught
    #[arg(long)]
    pub prove: bool,
    /// The flags that control the output.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The flags that `harness check` and `harness report` share.
#[derive(Clone, Debug, Args)]
pub struct HistoryArgs {
    /// Check as a history of this workload, whatever its header says; `harness list workloads`
    #[arg(long, value_name = "NAME")]
    pub workload: Option<String>,
    /// The format of the history
    ///
    /// auto (look at it), jsonl (ours), edn (Jepsen's history.edn), txt (its history.txt), log (old `INFO jepsen.util`
    /// lines), porcupine (its key-value logs), elle (elle-cli's JSON), awdit, isovista (their text of
    /// registers), csv and records (a table or JSON with a start and an end for each operation; txt and elle read them too)
    #[arg(long, value_name = "FORMAT", default_value = "auto", value_parser = format)]
    pub format: FormatArg,
    /// Read each value as a pair of a key and a value, as Jepsen's `independent` writes them
    #[arg(long)]
    pub independent: bool,
    /// Say what a field of the file means, such as `op=kind`; may be repeated
    ///
    /// The usual meanings are client, op, key, value, result, read-result, swapped, status, error, start, end, time and
    /// ignore. A field that is named as `key` joins the other fields of the key.
    #[arg(long = "field", value_name = "MEANING=NAME")]
    pub fields: Vec<history::FieldName>,
    /// The answer or the error that the file has for a missing key or an empty queue, such as `0`; may be repeated
    ///
    /// `--absent null` says that no other answer or error means that.
    #[arg(long, value_name = "WORD", value_parser = word, allow_negative_numbers = true)]
    pub absent: Vec<serde_json::Value>,
    /// The value of a key that was never written, as JSON, instead of the header's
    #[arg(long, value_name = "VALUE", value_parser = json_value, allow_negative_numbers = true)]
    pub initial: Option<serde_json::Value>,
    /// What the system promises, instead of the header's, such as `serializable`
    ///
    /// Without it, the strictest promise of the workload is judged. `harness help workloads` lists the weaker promises
    /// of keys, transactions and queues.
    #[arg(long, value_name = "LEVEL", value_parser = consistency)]
    pub consistency: Option<String>,
    /// Treat every failed compare-and-set as a mismatch: the value was another one
    #[arg(long)]
    pub cas_fail_observes: bool,
    /// Time limit for each history; keys that are undecided by then are unknown
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = budget)]
    pub budget: Duration,
    /// Memory limit for the whole process, the history included
    #[arg(long, value_name = "SIZE", default_value = "2GiB", value_parser = bytes)]
    pub memory: u64,
    /// Check by your own model, a program; `harness help own-model`
    #[arg(long, value_name = "PATH", conflicts_with = "workload")]
    pub model: Option<PathBuf>,
}

impl HistoryArgs {
    pub(super) fn options(&self) -> CheckOptions {
        let own_model = self.model.is_some().then(|| ExternalModel::NAME.to_owned());
        CheckOptions {
            workload: self.workload.clone().or(own_model),
            initial: self.initial.clone(),
            consistency: self.consistency.clone(),
            cas_fail_observes: self.cas_fail_observes,
            format: self.format.0,
            independent: self.independent,
            fields: self.fields.clone(),
            absent: self.absent.clone(),
            budget: self.budget,
            memory_bytes: self.memory,
            ..CheckOptions::default()
        }
    }
}

/// `harness help`.
#[derive(Clone, Debug, Args)]
#[command(help_template = text::TEMPLATE)]
pub struct HelpArgs {
    /// A page, such as `guide`, or a command; without it, all pages are listed
    #[arg(value_name = "TOPIC")]
    pub topic: Option<String>,
}
