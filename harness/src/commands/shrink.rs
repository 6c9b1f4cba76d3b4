//! `harness shrink`: reduces a failed run to a small schedule that fails reliably.

use crate::args::ShrinkArgs;
use crate::campaigns::shrinking;
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use report::commands::latest;
use verdict::judging;

/// Shrinks a failure of a run, and writes the schedule and its steps into the run's folder.
///
/// # Errors
/// When the run has no failure or cannot be repeated on this machine, or when its failure cannot be reproduced.
pub(super) fn execute(args: &ShrinkArgs) -> Result<Exit, Failure> {
    latest::announce(&args.run, args.output.quiet)?;
    let folder =
        RunFolder::open(&judging::locate(&args.run)?).map_err(|e| Failure::usage(e.to_string()))?;
    shrinking::shrink(&folder, args.failure.as_deref(), args)
}
