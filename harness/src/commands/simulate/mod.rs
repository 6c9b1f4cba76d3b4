//! `harness simulate`: runs the reference cluster in simulated time and judges it.

pub(super) mod episode;

use crate::args::SimulateArgs;
use crate::store;
use clients::reference::simulate::{Layers, Simulation};
use records::values::exit::{Exit, Failure};
use report::terminal::style::Style;
use report::terminal::{self, summary};
use verdict::{Seconds, VerdictDocument};

/// Runs the simulation, judges it and prints the result.
///
/// # Errors
/// When an argument is out of range, or when the result cannot be printed.
pub(super) fn execute(args: &SimulateArgs) -> Result<Exit, Failure> {
    let layers = Layers { relays: args.relays, shards: args.shards };
    let simulation = Simulation {
        seed: args.seed.0,
        nodes: args.nodes,
        seconds: args.seconds,
        bug: args.bug.clone(),
    };
    simulation.check_bug_is_simulated()?;
    let layers = simulation.complete(layers)?;
    let (document, smallest) = store::simulation::run(&simulation, layers, args.output.quiet)?;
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
fn repeat_command(simulation: &Simulation, layers: Layers) -> String {
    let Simulation { seed, nodes, seconds, bug } = simulation;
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
