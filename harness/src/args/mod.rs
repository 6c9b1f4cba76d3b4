//! The command line: commands, flags and their help texts.
//!
//! Arguments are handled in two steps. This module parses them one by one, and [`plans`] decides what they mean
//! together. Every invalid argument becomes a [`Failure`](records::values::exit::Failure) with one sentence, often a hint, and
//! exit code 254.
//!
//! `exact`, `scaffold` and the crate `tools` declare their own flags. The module is not part of `commands`, because
//! `batch` parses the command lines of its runs too.

#[cfg(test)]
#[cfg(feature = "reference")]
mod advice_tests;
mod batch;
mod groups;
#[cfg(test)]
mod manual;
#[cfg(test)]
mod reference;
mod text;

pub(crate) use batch::{
    HuntArgs, MergeArgs, NightArgs, NightShard, NightlyArgs, RetestArgs, ShrinkArgs,
};
pub(crate) use groups::command;
pub(crate) use report::commands::cli::{CheckArgs, HelpArgs, OutputArgs, ReportArgs};

use crate::exact;
use clap::{Args, Parser, Subcommand, ValueEnum};
use deploy::containers::Removal;
use plans::{Request, check_range};
use records::values::exit::Failure;
use report::commands::latest::LATEST;
use std::path::PathBuf;
use std::time::Duration;

/// Parses the command line. The inner `Err` is a text to print on stdout, such as help or version.
pub(crate) fn parse(
    arguments: impl IntoIterator<Item = std::ffi::OsString>,
) -> Result<Result<Cli, String>, Failure> {
    report::commands::cli::parse(command, arguments)
}

/// Tests a distributed system by breaking it and judging what its clients saw.
#[derive(Debug, Parser)]
#[command(
    name = "harness",
    version,
    about = "Breaks a real cluster on purpose and judges what its clients saw",
    before_help = text::EXAMPLES,
    after_help = text::SEE_HELP,
    after_long_help = text::exit_codes_and_files(),
    disable_help_subcommand = true,
)]
pub(crate) struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Show every fault, check and model, and log each step on stderr
    #[arg(long, short, global = true, display_order = 900)]
    pub(crate) verbose: bool,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start a cluster, inject faults and check what its clients saw
    Run(Box<RunArgs>),
    /// Write a system file and a client, to adapt or for a real server
    Init(crate::scaffold::Args),
    /// Check recorded histories, or a run again
    Check(CheckArgs),
    /// List workloads, faults, systems, bugs or runs
    List(ListArgs),
    /// Reduce a failed run to a few faults that fail again and again
    Shrink(ShrinkArgs),
    /// Repeat a failed run until it is clear whether it is fixed
    Retest(RetestArgs),
    /// Execute a plan of many runs, and group their failures on a page
    Nightly(NightlyArgs),
    /// Join the parts of a nightly plan that ran on several machines
    Merge(MergeArgs),
    /// Measure how often and how fast the seeded bugs are found
    Hunt(HuntArgs),
    /// Simulate the Raft store with faults, reproducibly from a seed
    #[cfg(feature = "reference")]
    #[command(
    before_help = text::SIMULATE_EXAMPLES,
    after_help = text::SEE_HELP,
    after_long_help = text::exit_codes_and_files(),
    help_template = text::TEMPLATE,
)]
    Simulate(tools::simulate::SimulateArgs),
    /// Write the page of a run or history, or export it
    Report(ReportArgs),
    /// Print a run's logs, merged with its faults, roles and operations
    Logs(report::commands::logs::Args),
    /// List the runs of a folder in a browser
    Serve(ServeArgs),
    /// Empty the cache, and remove what dead runs have left in Docker
    Clean(CleanArgs),
    /// Show a page of the manual, or the help of a command
    Help(HelpArgs),
    /// Print shell completions or the man page
    Generate(GenerateArgs),
    /// Start three local nodes, and kill, pause or cut them off by hand
    #[cfg(feature = "reference")]
    #[command(after_help = tools::playground::after_help())]
    Playground,
    /// Run one node of the Raft store
    #[cfg(feature = "reference")]
    Node(tools::node::Args),
    /// Read, write, watch, lock and measure a running cluster
    #[cfg(feature = "reference")]
    Client(tools::client::ClientArgs),
    /// Verify, restore or salvage a backup of the Raft store
    #[cfg(feature = "reference")]
    Backup(tools::client::backup::files::Args),
    /// Run one Maelstrom node, and carry its messages; started by a deployment
    #[command(hide = true)]
    Maelstrom(clients::maelstrom::bridge::Args),
    /// Run one PostgreSQL server; started by a deployment
    #[command(hide = true)]
    #[cfg(feature = "postgres")]
    Postgres(clients::postgres::node::Args),
    /// Own the processes of one run; started by `run` itself
    #[command(hide = true, name = "guardian")]
    Supervisor(deploy::supervisor::Args),
    /// Be the first process of an emulated machine; started by its kernel
    #[command(hide = true)]
    Guest,
    /// Be the disks under the nodes of one run; started by its supervisor
    #[command(hide = true)]
    Disk(deploy::disk_server::Args),
    /// Run the nodes of one run on this host; started by `run` itself, through `ssh`
    #[command(hide = true)]
    Agent {
        /// The folder of the run on this host
        folder: PathBuf,
        /// Remove the folder, because the run has ended
        #[arg(long)]
        ended: bool,
    },
    /// Create the network devices of one run; started by `run` itself, in a container
    #[command(hide = true)]
    Uplinks {
        /// The file of the run's network namespace
        namespace: PathBuf,
        /// The names of the devices
        devices: Vec<String>,
    },
}

/// `harness run`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = text::RUN_EXAMPLES,
    after_help = text::SEE_HELP,
    after_long_help = text::exit_codes_and_files(),
    help_template = text::TEMPLATE,
)]
pub(crate) struct RunArgs {
    /// What the run does.
    #[command(flatten)]
    pub(crate) request: Request,
    /// Repeat the plan of a run, by default the latest; timing will differ
    ///
    /// A run with `--exact` is repeated with its timing.
    #[arg(long, value_name = "RUN", conflicts_with_all = FIXED_BY_PLAN)]
    #[arg(num_args = 0..=1, default_missing_value = LATEST)]
    pub(crate) replay: Option<PathBuf>,
    /// Number of runs, each with the next seed; `--jobs N` at a time
    #[arg(long, value_name = "N", conflicts_with = "until_failure")]
    pub(crate) count: Option<u64>,
    /// Repeat until a run is invalid
    #[arg(long)]
    pub(crate) until_failure: bool,
    /// Runs of a series at a time; fewer if nodes starve
    #[arg(long, short, value_name = "N", default_value = "1")]
    pub(crate) jobs: u16,
    /// Carry the moments seen and struck from run to run in this file; `harness help disks`
    ///
    /// A series of runs uses moments.json in the folder of `--results` by default.
    #[arg(long, value_name = "FILE")]
    pub(crate) moments: Option<PathBuf>,
    /// End a run as soon as a violation is found
    #[arg(long)]
    pub(crate) fail_fast: bool,
    /// Write the packets to capture.pcapng, up to 256 MiB; needs the packet network
    #[arg(long)]
    pub(crate) capture: bool,
    /// Plant violations into a valid history, and count those caught
    #[arg(long)]
    pub(crate) prove: bool,
    /// The folder for run folders
    #[arg(long, value_name = "DIR", default_value = "results")]
    pub(crate) results: PathBuf,
    /// The flags that control the output.
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    /// The flags for a run in an emulated machine.
    #[command(flatten)]
    pub(crate) exact: exact::Args,
}

impl RunArgs {
    /// Returns whether the flags ask for a series of runs.
    pub(crate) fn is_series(&self) -> bool {
        self.count.is_some() || self.until_failure
    }

    /// Returns the file that carries moments from run to run. By default, only a series with drawn faults has one.
    pub(crate) fn moments_file(&self) -> Option<PathBuf> {
        // Nothing may enter an emulated machine while it runs.
        if self.exact.is_on {
            return None;
        }
        let learns = self.is_series() && self.replay.is_none() && self.request.schedule.is_none();
        let usual = learns.then(|| records::moments::usual_shared_file(&self.results));
        self.moments.clone().or(usual)
    }

    /// Returns the `--time` of a replay, which then ends before its plan does.
    pub(crate) fn work_limit(&self) -> Option<Duration> {
        // `--min-time` has its default unless `--time` was typed.
        (self.replay.is_some() && self.request.min_time.is_none()).then_some(self.request.time)
    }

    /// Returns the arguments with everything that follows from other flags, and from the run that `--replay` names.
    pub(crate) fn completed(&self) -> Result<Self, Failure> {
        let mut args = self.clone();
        args.exact.options = exact::ExactOptions {
            fail_fast: self.fail_fast,
            prove: self.prove,
            capture: self.capture,
        };
        args.exact.complete(&mut args.replay, &self.request, self.is_series())?;
        if args.exact.is_on && self.work_limit().is_some() {
            return Err(Failure::usage("an exact replay cannot have `--time`"));
        }
        args.request.has_memory = args.moments_file().is_some();
        Ok(args)
    }

    /// Checks that `--count` and `--jobs` are in their ranges.
    pub(crate) fn check_count(&self) -> Result<(), Failure> {
        check_range("--jobs", u64::from(self.jobs), &(1..=256))?;
        check_range("--count", self.count.unwrap_or(1), &(1..=100_000))
    }
}

/// The flags that conflict with `--replay`, because the plan already fixes their values.
const FIXED_BY_PLAN: [&str; 27] = [
    "schedule",
    "system",
    "bin",
    "upgrade_to",
    "arguments",
    "heartbeat",
    "election",
    "pre_vote",
    "workload",
    "model",
    "isolation",
    "consistency",
    "faults",
    "faults_on",
    "nodes",
    "shards",
    "relays",
    "clients",
    "rate",
    "min_time",
    "seed",
    "bug",
    "keys",
    "attempt",
    "slow_node",
    "snapshot_every",
    "lease_drift",
];

/// `harness list`.
#[derive(Clone, Debug, Args)]
#[command(help_template = text::TEMPLATE)]
pub(crate) struct ListArgs {
    /// What to list
    #[arg(value_name = "WHAT")]
    pub what: ListTopic,
    /// The folder with the run folders
    #[arg(long, value_name = "DIR", default_value = "results")]
    pub results: PathBuf,
}

/// `harness serve`.
#[derive(Clone, Debug, Args)]
#[command(help_template = text::TEMPLATE)]
pub(crate) struct ServeArgs {
    /// The folder with the run folders
    #[arg(value_name = "DIR", default_value = "results")]
    pub results: PathBuf,
    /// The port on 127.0.0.1; 0 chooses a free one
    #[arg(long, value_name = "N", default_value = "8080")]
    pub port: u16,
}

/// `harness clean`.
#[derive(Clone, Debug, Args)]
pub(crate) struct CleanArgs {
    #[command(flatten)]
    pub(crate) removal: Removal,
}

/// `harness generate`.
#[derive(Clone, Debug, Args)]
#[command(help_template = text::TEMPLATE)]
pub(crate) struct GenerateArgs {
    /// What to print
    #[arg(value_name = "WHAT")]
    pub what: GeneratedFile,
}

/// What `harness generate` prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum GeneratedFile {
    /// Completions for Bash
    Bash,
    /// Completions for Zsh
    Zsh,
    /// Completions for fish
    Fish,
    /// The man page
    Man,
}

/// What can be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ListTopic {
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
    use super::command;

    #[test]
    fn the_command_is_well_formed() {
        command().debug_assert();
    }
}
