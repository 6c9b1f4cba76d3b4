//! `harness retest`: says whether a failure of a run is fixed in the current checkout.

use crate::args::RetestArgs;
use crate::batch::choose_failure;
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
    let failures = judging::read_failures(&folder);
    let wanted = choose_failure(&failures, args.failure.as_deref())
        .map_err(|failure| failure.within(&format!("cannot retest {}", args.run.display())))?;
    runs::retest(&folder, &path, &failures, wanted, args)
}
