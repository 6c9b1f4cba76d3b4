//! The `harness` command: parses the arguments, calls the command, and exits with the code of its
//! outcome.

use harness::cli::{self, Cli, ListArgs, Verb};
use harness::exit::{Exit, Failure};
use harness::terminal::style::Style;
use harness::terminal::{self, listing};
use harness::{check, list, manual, series};
use std::process::ExitCode;

fn main() -> ExitCode {
    terminal::protect_colours();
    terminal::install_panic_hook();
    let outcome = std::panic::catch_unwind(|| match cli::parse(std::env::args_os())? {
        Ok(cli) => dispatch(cli),
        Err(text) => {
            terminal::to_stdout(&text)?;
            Ok(Exit::Valid)
        }
    });
    let exit = match outcome {
        Ok(Ok(exit)) => exit,
        Ok(Err(failure)) => {
            terminal::failure(&failure);
            failure.exit
        }
        Err(_) => Exit::Error,
    };
    exit.into()
}

fn dispatch(cli: Cli) -> Result<Exit, Failure> {
    match cli.verb {
        Verb::Run(args) => series::execute(&args),
        Verb::Check(args) => check::verb::execute(&args),
        Verb::Shrink(args) => harness::shrink::execute(&args),
        Verb::Nightly(args) => harness::night::execute(&args),
        Verb::Merge(args) => harness::night::merge(&args),
        Verb::Hunt(args) => harness::hunt::execute(&args),
        Verb::Generate(args) => harness::generate::execute(&args),
        Verb::Report(args) => harness::export::execute(&args),
        Verb::Serve(args) => harness::serve::execute(&args),
        Verb::List(args) => list_verb(&args),
        Verb::Help(args) => {
            terminal::to_stdout(&manual::help(args.topic.as_deref())?)?;
            Ok(Exit::Valid)
        }
        Verb::Simulate(args) => harness::simulate::execute(&args),
        Verb::Node(args) => harness::node::execute(args),
        Verb::Client(args) => harness::client::execute(args),
        Verb::Maelstrom(args) => harness::system::maelstrom::bridge::execute(&args),
        Verb::Postgres(args) => harness::system::postgres::node::execute(&args),
        Verb::Guardian(args) => harness::guardian::execute(args),
        Verb::Disk(args) => harness::disk::execute(args),
    }
}

fn list_verb(args: &ListArgs) -> Result<Exit, Failure> {
    let rows = list::rows(args.what, &args.results)?;
    terminal::to_stdout(&listing::render(&rows, &Style::stdout()))?;
    Ok(Exit::Valid)
}
