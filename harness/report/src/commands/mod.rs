//! The commands that only read. Each is the module of its name, with a function `execute`. The modules `latest`,
//! `markdown` and `pager` serve several of them.
//!
//! [`main`] is a program with only these commands. The crate `harness` adds the others.

pub mod check;
pub mod cli;
pub mod help;
pub mod latest;
pub mod logs;
mod manual;
mod markdown;
pub mod pager;
pub mod report;

use crate::terminal;
use clap::{CommandFactory, Parser, Subcommand};
use cli::{CheckArgs, HelpArgs, ReportArgs};
use help::Manual;
use records::plan::model;
use records::values::exit::{Exit, Failure};
pub use records::values::memory::Allocator;
use std::panic::UnwindSafe;
use std::path::{Path, PathBuf};
use workloads::ExternalModel;

/// The commands of the whole program that this one lacks.
const ABSENT: &str = "run init list shrink retest nightly merge hunt simulate serve clean generate node client backup";

#[derive(Debug, Parser)]
#[command(
    name = "harness",
    bin_name = "harness",
    version,
    about = "Checks and reports recorded runs and histories. Starting a run needs the whole program, on Linux",
    disable_help_subcommand = true
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Show every fault, check and model, and log each step on stderr
    #[arg(long, short, global = true, display_order = 900)]
    verbose: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check recorded histories, or a run again
    Check(CheckArgs),
    /// Write the page of a run or history, or export it
    Report(ReportArgs),
    /// Print a run's logs, merged with its faults, roles and operations
    Logs(logs::Args),
    /// Show a page of the manual, or the help of a command
    Help(HelpArgs),
}

/// Executes the command line of this process, and prints the failure if there is one.
#[must_use]
pub fn main(manual: Manual) -> Exit {
    terminal::program::register(ABSENT);
    let outcome = guarded(|| {
        refuse_absent_command()?;
        match cli::parse(Cli::command, std::env::args_os())? {
            Ok(cli) => execute(cli, manual),
            Err(text) => terminal::to_stdout(&text).map(|()| Exit::Valid),
        }
    });
    outcome.unwrap_or_else(|failure| failure.exit)
}

/// Prepares the terminal and calls a program. Its failure or panic is printed.
pub fn guarded(
    program: impl FnOnce() -> Result<Exit, Failure> + UnwindSafe,
) -> Result<Exit, Failure> {
    terminal::protect_colours();
    terminal::install_panic_hook();
    std::panic::catch_unwind(program).unwrap_or(Ok(Exit::Error)).inspect_err(terminal::failure)
}

/// Returns whether `path` is one of the files beside the runs, which the glob `results/*` matches too.
fn is_beside_runs(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_of_one_series =
        name.starts_with("series-2") && [".html", ".jsonl"].iter().any(|end| name.ends_with(end));
    is_of_one_series || ["series.html", "series.json", "moments.json"].contains(&&*name)
}

/// Fails with advice if the typed command exists only in the whole program.
fn refuse_absent_command() -> Result<(), Failure> {
    let mut words = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let typed = words.find(|word| !word.starts_with('-')).unwrap_or_default();
    if ABSENT.split(' ').all(|name| name != typed) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "`harness {typed}` needs the whole program, which runs only on Linux; this one checks and reports"
    ))
    .hint("in a checkout, build the Docker image: `docker build --tag harness:local .`")
    .hint(format!(
        "then: `docker run --rm --volume \"$PWD/results:/work/results\" harness:local {typed} …`"
    ))
    .hint("`harness help platforms` says what each kind of fault needs in a container"))
}

fn load_model(path: &Path) -> Result<&'static ExternalModel, Failure> {
    ExternalModel::load(path, None, model::OUTPUT).map_err(|why| model::failure(path, &why))
}

fn execute(cli: Cli, manual: Manual) -> Result<Exit, Failure> {
    if cli.verbose {
        terminal::show_log();
    }
    let load = |path: &Option<PathBuf>| path.as_deref().map(load_model).transpose();
    match cli.command {
        Command::Check(args) => check::execute(&args, load(&args.history.model)?),
        Command::Report(args) => report::execute(&args, load(&args.history.model)?),
        Command::Logs(args) => logs::execute(&args),
        Command::Help(args) => manual.show(Cli::command(), &args),
    }
}
