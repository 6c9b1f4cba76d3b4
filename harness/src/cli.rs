//! The command line: commands, flags and their help texts.
//!
//! Arguments are handled in two steps. This module parses them one by one, and [`crate::plan`] decides what they mean
//! together. Every invalid argument becomes a [`Failure`](crate::exit::Failure) with one sentence, often a hint, and
//! exit code 254.

mod batch;
mod parse;
mod report;
mod text;
mod values;

pub use batch::{HuntArgs, MergeArgs, NightArgs, NightlyArgs, Shard, ShrinkArgs};
pub use parse::parse;
pub use report::{ReportArgs, ReportKind, ServeArgs};
pub use values::{FormatArg, OutputArgs};

use crate::duration;
use crate::seed::Seed;
use crate::system::Isolation;
use clap::{Args, Parser, Subcommand, ValueEnum};
use history::NodeId;
use std::path::PathBuf;
use std::time::Duration;
use values::{budget, bytes, consistency, format, json_value};

/// Tests a distributed system by breaking it and judging what its clients saw.
#[derive(Debug, Parser)]
#[command(
    name = "harness",
    version,
    about = "Breaks a real cluster on purpose and judges what its clients saw",
    before_help = text::EXAMPLES,
    after_help = text::SEE_HELP,
    after_long_help = text::exit_codes_and_files(),
    help_template = text::TEMPLATE,
    disable_help_subcommand = true,
)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub verb: Verb,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Start a cluster, inject faults and check what its clients saw
    Run(Box<RunArgs>),
    /// Check recorded histories, or a run again
    Check(CheckArgs),
    /// List workloads, faults, systems, bugs or runs
    List(ListArgs),
    /// Reduce a failed run to a few faults that fail again and again
    Shrink(ShrinkArgs),
    /// Execute a plan of many runs, and group their failures on one page
    Nightly(NightlyArgs),
    /// Join the shards of a night
    Merge(MergeArgs),
    /// Measure how often and how fast the seeded bugs are found
    Hunt(HuntArgs),
    /// Simulate the reference cluster with faults, reproducibly from a seed
    Simulate(SimulateArgs),
    /// Write the page of a run or history, or export it
    Report(ReportArgs),
    /// List the runs of a folder in a browser
    Serve(ServeArgs),
    /// Show a page of the manual, or the help of a command
    Help(HelpArgs),
    /// Print shell completions or the man page
    Generate(GenerateArgs),
    /// Run one node of the reference cluster
    Node(crate::node::Args),
    /// Read, write, watch, lock and measure a running cluster
    Client(crate::client::ClientArgs),
    /// Run one Maelstrom node, and carry its messages; started by a deployment
    #[command(hide = true)]
    Maelstrom(crate::system::maelstrom::bridge::Args),
    /// Run one PostgreSQL server; started by a deployment
    #[command(hide = true)]
    Postgres(crate::system::postgres::node::Args),
    /// Own the processes of one run; started by `run` itself
    #[command(hide = true)]
    Guardian(crate::guardian::Args),
    /// Be the disks under the nodes of one run; started by its guardian
    #[command(hide = true)]
    Disk(crate::disk::Args),
}

/// `harness run`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = text::RUN_EXAMPLES,
    after_help = text::SEE_HELP,
    after_long_help = text::exit_codes_and_files(),
    help_template = text::TEMPLATE,
)]
pub struct RunArgs {
    /// The system under test, or a FILE.toml that describes yours; `harness list systems`
    #[arg(long, value_name = "NAME|FILE", default_value = "reference")]
    pub system: String,
    /// The program that the nodes run, for systems such as `maelstrom`
    #[arg(long, value_name = "PATH")]
    pub bin: Option<PathBuf>,
    /// What clients do; `harness list workloads` [default: mostly kv]
    #[arg(long, value_name = "NAME")]
    pub workload: Option<String>,
    /// PostgreSQL's read-committed, repeatable-read or serializable (default)
    #[arg(long, value_name = "LEVEL", hide_possible_values = true)]
    pub isolation: Option<Isolation>,
    /// Judge by this level instead of what the system promises
    #[arg(long, value_name = "LEVEL", value_parser = consistency)]
    pub consistency: Option<String>,
    /// Faults to inject, separated by commas, or `none`, `all` or `swarm` (a random part of all);
    /// `harness list faults` [default: partition]
    ///
    /// A system that is a single server is killed and paused by default.
    #[arg(long, value_name = "NAMES")]
    pub faults: Option<String>,
    /// Number of nodes, 1 to 9 [default: the system's, or 5; with `--faults all` or `swarm`, the seed chooses 3 to 6]
    #[arg(long, value_name = "N")]
    pub nodes: Option<u16>,
    /// Number of concurrent clients, 1 to 1000
    ///
    /// With the default, each node of a usual cluster has clients of its own
    #[arg(long, value_name = "N", default_value = "20")]
    pub clients: usize,
    /// Operations per second, of all clients together [default: 500]
    #[arg(long, value_name = "N")]
    pub rate: Option<u32>,
    /// How long clients work
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    pub time: Duration,
    /// Fixes the plan of the run, but not its timing; random by default
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Start every node with a seeded bug; `harness list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Number of keys in use at a time
    #[arg(long, value_name = "N", default_value = "8")]
    pub keys: usize,
    /// Timeout of one attempt of an operation [default: 500ms; in rounds less]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub attempt: Option<Duration>,
    /// Make one node slow for the whole run
    #[arg(long, hide_short_help = true, value_name = "NODE")]
    pub slow_node: Option<NodeId>,
    /// Take a snapshot and compact the log after this many entries
    ///
    /// Nodes of the reference cluster do so about once a second by default. In rounds, each start of a node draws its own interval.
    #[arg(long, value_name = "N")]
    pub snapshot_every: Option<u64>,
    /// Allow lease reads, with this maximum clock drift in parts per million
    ///
    /// Clients that only read use lease reads. All other reads, and the final ones, ask a quorum. Clock faults stay
    /// within this drift.
    #[arg(long, value_name = "PPM")]
    pub lease_drift: Option<u32>,
    /// Heartbeat interval of a leader; the system's own default if not given
    #[arg(long, hide_short_help = true, value_name = "DURATION", value_parser = duration::parse)]
    pub heartbeat: Option<Duration>,
    /// Minimum election timeout; the system's own default if not given
    #[arg(long, hide_short_help = true, value_name = "DURATION", value_parser = duration::parse)]
    pub election: Option<Duration>,
    /// Whether nodes hold a pre-vote before an election, for systems that let you choose [default: true]
    #[arg(long, hide_short_help = true, value_name = "BOOL")]
    pub pre_vote: Option<bool>,
    /// Inject the faults of this file (TOML or JSON) instead of random ones
    #[arg(long, value_name = "FILE", conflicts_with_all = ["replay", "faults"])]
    pub schedule: Option<PathBuf>,
    /// Repeat the plan of an earlier run; timing will differ
    #[arg(long, value_name = "RUN", conflicts_with_all = FIXED_BY_PLAN)]
    pub replay: Option<PathBuf>,
    /// Number of runs, one after the other, each with the next seed
    #[arg(long, value_name = "N", conflicts_with = "until_failure")]
    pub count: Option<u64>,
    /// Repeat until a run is invalid
    #[arg(long)]
    pub until_failure: bool,
    /// End a run as soon as a violation is found
    #[arg(long)]
    pub fail_fast: bool,
    /// Plant violations into a valid history, and count those caught
    #[arg(long)]
    pub prove: bool,
    /// The folder for run folders
    #[arg(long, value_name = "DIR", default_value = "results")]
    pub results: PathBuf,
    /// The flags that control the output.
    #[command(flatten)]
    pub output: OutputArgs,
    /// Arguments for every node, for a system that takes some
    #[arg(last = true, value_name = "ARGS")]
    pub arguments: Vec<String>,
}

/// The flags that conflict with `--replay`, because the plan already fixes their values.
const FIXED_BY_PLAN: [&str; 21] = [
    "system",
    "bin",
    "arguments",
    "heartbeat",
    "election",
    "pre_vote",
    "workload",
    "isolation",
    "consistency",
    "faults",
    "nodes",
    "clients",
    "rate",
    "time",
    "seed",
    "bug",
    "keys",
    "attempt",
    "slow_node",
    "snapshot_every",
    "lease_drift",
];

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
    #[arg(value_name = "FILE|RUN", required = true)]
    pub paths: Vec<PathBuf>,
    /// Check as a history of this workload, whatever its header says; `harness list workloads`
    #[arg(long, value_name = "NAME")]
    pub workload: Option<String>,
    /// The format of the history
    ///
    /// auto (look at it), jsonl (ours), edn (Jepsen's history.edn), txt (its history.txt), log (old `INFO jepsen.util`
    /// lines), porcupine (its key-value logs), elle (elle-cli's JSON), awdit, isovista (their text of
    /// registers)
    #[arg(long, value_name = "FORMAT", default_value = "auto", value_parser = format)]
    pub format: FormatArg,
    /// Read each value as a pair of a key and a value, as Jepsen's `independent` writes them
    #[arg(long)]
    pub independent: bool,
    /// The value of a key that was never written, as JSON, instead of the header's
    #[arg(long, value_name = "VALUE", value_parser = json_value)]
    pub initial: Option<serde_json::Value>,
    /// What the system promises, instead of the header's, such as `serializable`
    ///
    /// Transactions are judged by this level; without it, by strict serializability, and a table shows the other
    /// levels. Other workloads are unknown if they are not linearizable and promise less.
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

/// `harness list`.
#[derive(Clone, Debug, Args)]
#[command(help_template = text::TEMPLATE)]
pub struct ListArgs {
    /// What to list
    #[arg(value_name = "WHAT")]
    pub what: ListTopic,
    /// The folder with the run folders
    #[arg(long, value_name = "DIR", default_value = "results")]
    pub results: PathBuf,
}

/// `harness help`.
#[derive(Clone, Debug, Args)]
#[command(help_template = text::TEMPLATE)]
pub struct HelpArgs {
    /// A page, such as `guide`, or a command; without it, all pages are listed
    #[arg(value_name = "TOPIC")]
    pub topic: Option<String>,
}

/// `harness generate`.
#[derive(Clone, Debug, Args)]
#[command(help_template = text::TEMPLATE)]
pub struct GenerateArgs {
    /// What to print
    #[arg(value_name = "WHAT")]
    pub what: GeneratedFile,
}

/// What `harness generate` prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum GeneratedFile {
    /// Completions for Bash
    Bash,
    /// Completions for Zsh
    Zsh,
    /// Completions for fish
    Fish,
    /// The man page
    Man,
}

/// `harness simulate`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = text::SIMULATE_EXAMPLES,
    after_help = text::SEE_HELP,
    after_long_help = text::exit_codes_and_files(),
    help_template = text::TEMPLATE,
)]
pub struct SimulateArgs {
    /// Fixes every event of the run
    #[arg(long, value_name = "SEED")]
    pub seed: Seed,
    /// Number of nodes, 3 to 7
    #[arg(long, value_name = "N", default_value = "5")]
    pub nodes: u64,
    /// Length of the run in simulated seconds, at least 10
    #[arg(long, value_name = "N", default_value = "600")]
    pub seconds: u64,
    /// Start every node with a seeded bug; `harness list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// The flags that control the output.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// What can be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ListTopic {
    /// What clients can do
    Workloads,
    /// What can go wrong
    Faults,
    /// What can be tested
    Systems,
    /// Bugs that a system can be started with
    Bugs,
    /// Runs so far
    Runs,
}

#[cfg(test)]
mod tests {
    use super::{Cli, bytes};
    use clap::CommandFactory;

    #[test]
    fn the_command_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn sizes() {
        assert_eq!(bytes("2GiB"), Ok(2 << 30));
        assert_eq!(bytes("512MiB"), Ok(512 << 20));
        assert_eq!(bytes("7"), Ok(7));
        for bad in ["", "GiB", "0", "2GB", "-1", "99999999999GiB"] {
            assert!(bytes(bad).is_err(), "{bad}");
        }
    }
}
