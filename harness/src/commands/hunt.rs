//! `harness hunt`: measures how reliably and how fast runs find the seeded bugs.

use crate::args::{HuntArgs, NightShard};
use crate::campaigns::nights::{execution, hunt};
use engine::Signals;
use records::values::exit::{Exit, Failure};

/// Runs every bug with every seed, and prints a table in Markdown.
///
/// # Errors
/// When a bug or fault is unknown, or the results cannot be written.
pub(super) fn execute(args: &HuntArgs) -> Result<Exit, Failure> {
    let signals = Signals::listen()?;
    let journal =
        execution::run(hunt::plan(args)?, NightShard::SINGLE, args.seed, &args.night, &signals)?;
    Ok(hunt::publish(&journal, args.night.output, &signals))
}
