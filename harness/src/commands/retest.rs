//! `harness retest`: says whether the failure of a run is fixed in the current checkout.

use crate::args::RetestArgs;
use crate::batch::failure_of;
use crate::runs;
use reader::verdicts::judging;
use records::RunFolder;
use records::values::exit::{Exit, Failure};

/// The exit code for an unknown answer. `git bisect run` skips such a commit, but would take 2 for a bad one.
pub(super) const SKIP_COMMIT: u8 = 125;

/// Replays a failed run until the counts suffice, and prints whether its failure is fixed.
pub(super) fn execute(args: &RetestArgs) -> Result<Exit, Failure> {
    let path = judging::locate(&args.run)?;
    let folder = RunFolder::open(&path).map_err(|e| Failure::usage(e.to_string()))?;
    let wanted = failure_of(&folder).ok_or_else(|| {
        Failure::usage(format!("{} has no violation to look for", args.run.display()))
            .hint("name an invalid run; `harness list runs` shows the verdicts")
    })?;
    runs::retest(&folder, &path, &wanted, args)
}
