//! `harness simulate`: runs the reference cluster in simulated time and judges it.

mod episode;
mod judging;

use records::values::exit::{Exit, Failure};
use records::values::seed::Seed;
use reference::simulate::{Layers, StoreSimulation};
use report::commands::cli::OutputArgs;
use report::terminal::style::Style;
use report::terminal::{self, summary};
use verdict::{Seconds, VerdictDocument};

/// The arguments of `harness simulate`.
#[derive(Clone, Debug, clap::Args)]
pub struct SimulateArgs {
    /// Fixes every event of the run
    #[arg(long, value_name = "SEED")]
    seed: Seed,
    /// Number of nodes, 3 to 7
    #[arg(long, value_name = "N", default_value = "5")]
    nodes: u64,
    /// Simulated seconds with faults, at least 10; time to recover is added
    #[arg(long, value_name = "N", default_value = "600")]
    seconds: u64,
    /// Start every node with a seeded bug; `harness list bugs`
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// The flags that control the output.
    #[command(flatten)]
    output: OutputArgs,
    /// Let each leader send its entries through this many followers; `harness help shards`
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    relays: Option<u32>,
    /// Simulate a cluster with this many shards, with transactions, splits and moves
    #[arg(long, value_name = "N")]
    shards: Option<u32>,
}

/// Runs the simulation, judges it and prints the result.
///
/// # Errors
/// When an argument is out of range, or when the result cannot be printed.
pub fn execute(args: &SimulateArgs) -> Result<Exit, Failure> {
    let layers = Layers { relays: args.relays, shards: args.shards };
    let simulation = StoreSimulation {
        seed: args.seed.0,
        nodes: args.nodes,
        seconds: args.seconds,
        bug: args.bug.clone(),
    };
    simulation.check_bug_is_simulated()?;
    let layers = simulation.complete(layers)?;
    let (document, smallest) = judging::run(&simulation, layers, args.output.quiet)?;
    let exit = Exit::from(document.verdict);
    let text = if args.output.json {
        // The measured durations are cleared, so that a seed always prints the same document.
        summary::json(&VerdictDocument { seconds: Seconds::default(), ..document })?
    } else {
        let again = repeat_command(&simulation, layers);
        episode::render(&document, smallest.as_ref(), &again, &Style::stdout())
    };
    terminal::to_stdout(&text)?;
    Ok(exit)
}

/// Returns the command that repeats a simulation.
fn repeat_command(simulation: &StoreSimulation, layers: Layers) -> String {
    let StoreSimulation { seed, nodes, seconds, bug } = simulation;
    let mut command = format!("harness simulate --seed {seed} --nodes {nodes} --seconds {seconds}");
    if let Some(relays) = layers.relays {
        command += &format!(" --relays {relays}");
    }
    if let Some(shards) = layers.shards {
        command += &format!(" --shards {shards}");
    }
    if let Some(bug) = bug {
        command += &format!(" --bug {bug}");
    }
    command
}
