//! `harness retest`: says whether the failures of a run, a series or a night are fixed in the current checkout.

use crate::args::RetestArgs;
use crate::batch::choose_failure;
use crate::nights::series::PastSeries;
use crate::runs;
use reader::commands::latest;
use reader::verdicts::judging;
use records::RunFolder;
use records::values::exit::{Exit, Failure};

/// The exit code for an unknown answer. `git bisect run` skips such a commit, but would take 2 for a bad one.
pub(super) const SKIP_COMMIT: u8 = 125;

/// Replays failed runs until the counts suffice, and prints whether their failures are fixed.
pub(super) fn execute(args: &RetestArgs) -> Result<Exit, Failure> {
    latest::announce(&args.run, false)?;
    if let Some(series) = PastSeries::at(&args.run)? {
        return runs::retest_series(series, args);
    }

    let path = judging::locate(&args.run)?;
    let folder = RunFolder::open(&path).map_err(|e| Failure::usage(e.to_string()))?;
    let failures = judging::read_failures(&folder);
    let wanted = choose_failure(&failures, args.failure.as_deref())
        .map_err(|failure| failure.within(&format!("cannot retest {}", args.run.display())))?;
    runs::retest_run(&folder, &path, &failures, wanted, args)
}
