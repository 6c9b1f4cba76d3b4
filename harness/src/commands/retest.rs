//! `harness retest`: says whether the failures of a run, a series or a night are fixed in the current checkout.

use crate::args::RetestArgs;
use crate::campaigns::batch::choose_failure;
use crate::campaigns::nights::past::PastRuns;
use crate::campaigns::runs::retest::{self, Scope};
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use report::commands::latest;
use verdict::failures::Finding;
use verdict::judging;

/// The exit code for an unknown answer. `git bisect run` skips such a commit, but would take 2 for a bad one.
pub(super) const SKIP_COMMIT: u8 = 125;

/// Replays failed runs until the counts suffice, and prints whether their failures are fixed.
pub(super) fn execute(args: &RetestArgs) -> Result<Exit, Failure> {
    latest::announce(&args.run, false)?;
    let mut scope = match PastRuns::at(&args.run)? {
        Some(series) => Scope::of_series(series),
        None => {
            let run = RunFolder::open(&judging::locate(&args.run)?);
            Scope::of_run(&run.map_err(|error| Failure::usage(error.to_string()))?)
        }
    };

    let mut failures =
        Vec::from_iter(scope.failed.iter().flat_map(|run| run.past.failures.clone()));
    failures.sort_by_key(Finding::id);
    failures.dedup_by_key(|failure| failure.id());
    let chosen = choose_failure(&failures, args.failure.as_deref())
        .map_err(|failure| failure.within(&format!("cannot retest {}", args.run.display())))?;
    if args.failure.is_some() {
        scope.wanted = Some(chosen.id());
    }
    scope.count = args.count.map(|count| count as usize);
    retest::execute(scope, args)
}
