//! The commands of the `harness` program. Each has a function `execute`, which turns its arguments into calls.
//!
//! [`main`] parses the command line, which `args` declares, and calls the command that was typed. The work is done in the
//! other parts of this crate. Commands that only read are in the crate `report`. The hidden commands are helper
//! processes of a run, so their code is beside the code that starts them.

mod clean;
mod generate;
mod hunt;
mod list;
mod merge;
mod nightly;
mod retest;
mod run;
mod serve;
mod shrink;

use crate::args::{self, Cli, Command};
use crate::exact;
use crate::scaffold;
use clients::maelstrom;
use deploy::{disk_server, hosts, supervisor, traffic};
use plans::load_model;
use records::values::exit::{Exit, Failure};
use report::commands::help::Manual;
use report::commands::{check, guarded, logs};
use report::terminal;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
#[cfg(feature = "reference")]
use tools::{client, node, simulate};

/// Executes the command line of this process, prints the failure if there is one, and returns the exit code.
#[must_use]
pub fn main(manual: Manual) -> u8 {
    if std::env::args_os().len() == 1 {
        terminal::to_stderr(&args::command().render_help().to_string());
        return Exit::Usage.code();
    }
    let mut is_retest = false;
    let outcome = guarded(AssertUnwindSafe(|| match args::parse(std::env::args_os())? {
        Ok(cli) => {
            is_retest = matches!(cli.command, Command::Retest(_));
            execute(cli, manual)
        }
        Err(help_or_version) => terminal::to_stdout(&help_or_version).map(|()| Exit::Valid),
    }));
    let exit = outcome.unwrap_or_else(|failure| {
        #[cfg(feature = "reference")]
        if let Some(line) = client::failure_line(std::env::args_os(), &failure) {
            return terminal::print(&line, failure.exit);
        }
        failure.exit
    });
    if is_retest && exit == Exit::Unknown { retest::SKIP_COMMIT } else { exit.code() }
}

fn execute(cli: Cli, manual: Manual) -> Result<Exit, Failure> {
    if cli.verbose {
        terminal::show_log();
    }
    tracing::debug!("harness {}", env!("CARGO_PKG_VERSION"));

    let load = |path: &Option<PathBuf>| path.as_deref().map(load_model).transpose();
    match cli.command {
        Command::Run(args) => run::execute(&args),
        Command::Init(args) => scaffold::execute(&args),
        Command::Check(args) => check::execute(&args, load(&args.history.model)?),
        Command::List(args) => list::execute(&args),
        Command::Shrink(args) => shrink::execute(&args),
        Command::Retest(args) => retest::execute(&args),
        Command::Nightly(args) => nightly::execute(&args),
        Command::Merge(args) => merge::execute(&args),
        Command::Hunt(args) => hunt::execute(&args),
        #[cfg(feature = "reference")]
        Command::Simulate(args) => simulate::execute(&args),
        Command::Report(args) => {
            report::commands::report::execute(&args, load(&args.history.model)?)
        }
        Command::Logs(args) => logs::execute(&args),
        Command::Serve(args) => serve::execute(&args),
        Command::Clean(args) => clean::execute(&args),
        Command::Help(args) => manual.show(args::command(), &args),
        Command::Generate(args) => generate::execute(&args),
        #[cfg(feature = "reference")]
        Command::Playground => tools::playground::execute(),
        #[cfg(feature = "reference")]
        Command::Node(args) => node::execute(args),
        #[cfg(feature = "reference")]
        Command::Client(args) => client::execute(args),
        #[cfg(feature = "reference")]
        Command::Backup(args) => client::backup::files::execute(args),
        Command::Maelstrom(args) => maelstrom::bridge::execute(&args),
        #[cfg(feature = "postgres")]
        Command::Postgres(args) => clients::postgres::node::execute(&args),
        Command::Supervisor(args) => supervisor::execute(args),
        Command::Guest => exact::guest::execute(),
        Command::Disk(args) => disk_server::execute(args),
        Command::Agent { folder, ended } => {
            hosts::agent::execute(&folder, ended, plans::catalog::load)
        }
        Command::Uplinks { namespace, devices } => traffic::add_uplinks(&namespace, &devices)
            .map(|()| Exit::Valid)
            .map_err(Failure::environment),
    }
}
