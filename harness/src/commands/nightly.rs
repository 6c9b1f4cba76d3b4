//! `harness nightly`: executes a batch of runs (a night), and summarizes it on one page.

use crate::args::{NightShard, NightlyArgs};
use crate::campaigns::nights::{execution, plan_file, publish};
use crate::campaigns::runs::given_or_drawn_seed;
use engine::Signals;
use records::values::exit::{Exit, Failure};

/// Executes a plan, and writes the page of the night.
///
/// # Errors
/// When the plan is unusable, or the night's folder cannot be written.
pub(super) fn execute(args: &NightlyArgs) -> Result<Exit, Failure> {
    let plan = plan_file::read(&args.plan)?;
    let shard = args.shard.unwrap_or(NightShard::SINGLE);
    let seed = given_or_drawn_seed(args.seed)?;
    let signals = Signals::listen()?;
    let journal = execution::run(plan, shard, seed, &args.night, &signals)?;
    let exit = publish(&journal, &args.night.results, args.night.output)?;
    Ok(if signals.any() && exit != Exit::Invalid { Exit::Interrupted } else { exit })
}
