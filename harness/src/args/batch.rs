//! The flags of the commands that start many runs: `nightly`, `merge`, `hunt`, `shrink` and `retest`.

use super::text;
use clap::builder::ArgPredicate;
use clap::{Arg, Args, value_parser};
use records::values::duration;
use records::values::seed::Seed;
use report::commands::cli::{OutputArgs, budget};
use report::commands::latest::LATEST;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

const NIGHTLY_EXAMPLES: &str = "\
Examples:
  harness nightly plan.toml              all runs of the plan
  harness nightly plan.toml --shard 3/8  the third of eight parts
  harness merge downloads/               join the parts on one page";

const HUNT_EXAMPLES: &str = "\
Examples:
  harness hunt --bugs local-read,double-vote --seeds 5 --jobs 2";

const SHRINK_EXAMPLES: &str = "\
Examples:
  harness shrink                   the gravest failure of the latest run
  harness shrink --failure stale   the failure whose id begins with `stale`";

const RETEST_EXAMPLES: &str = "\
Examples:
  harness retest                         is the latest run's failure fixed?
  harness retest results/series.html     all failures of a series
  harness retest results/nights/latest   all failures of a night
  git bisect run harness retest          find the commit that brought it";

const NIGHT_CODES: &str = "\
Exit codes: 0 valid, 1 invalid, 2 unknown or incomplete, 130 interrupted, 254 unusable input, 255 nothing was judged.
`harness help ci` describes the plan.";

const NIGHT_JSON: &str = "Print the night's summary on stdout, as in night.json";

/// The largest number of shards.
const MAX_SHARDS: usize = 1_000;

/// One shard of a night.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NightShard {
    /// The shard number, from 1 to `count`.
    pub number: usize,
    /// The total number of shards.
    pub count: usize,
}

impl NightShard {
    /// An unsharded night.
    pub(crate) const SINGLE: Self = Self { number: 1, count: 1 };
}

/// Parses `I/N`. Part 0 stands for part N, so that the parts may be counted from 0 or from 1.
fn shard(text: &str) -> Result<NightShard, String> {
    let numbers = text.split_once('/').and_then(|(a, b)| Some((a.parse().ok()?, b.parse().ok()?)));
    match numbers {
        Some((number, count @ 1..=MAX_SHARDS)) if number <= count => {
            Ok(NightShard { number: if number == 0 { count } else { number }, count })
        }
        _ => {
            Err(format!("write a part and the number of parts (at most {MAX_SHARDS}), such as 3/8"))
        }
    }
}

/// Returns a function that replaces the help of `--json`, for a command that prints no verdict document.
fn json_help(help: &'static str) -> impl FnOnce(Arg) -> Arg {
    move |flag| flag.help(help).long_help(None)
}

/// `harness nightly`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = NIGHTLY_EXAMPLES,
    mut_arg("json", json_help(NIGHT_JSON)),
    after_help = NIGHT_CODES,
    help_template = text::TEMPLATE,
)]
pub(crate) struct NightlyArgs {
    /// The systems, workloads and faults to run
    #[arg(value_name = "PLAN.toml")]
    pub plan: PathBuf,
    /// Run only this part; count from 1 to N or from 0 to N-1, all with the same `--seed`
    #[arg(long, value_name = "I/N", value_parser = shard)]
    pub shard: Option<NightShard>,
    /// The seed of the first run of each combination [default: random; with `--shard`, 1]
    #[arg(long, value_name = "SEED", default_value_if("shard", ArgPredicate::IsPresent, "1"))]
    pub seed: Option<Seed>,
    /// The flags that `nightly` and `hunt` share.
    #[command(flatten)]
    pub night: NightArgs,
}

/// How the runs of `nightly` and `hunt` are executed.
#[derive(Clone, Debug, Args)]
pub(crate) struct NightArgs {
    /// Runs at a time; fewer if nodes starve
    #[arg(long, short, value_name = "N", default_value = "1", value_parser = value_parser!(u16).range(1..=256))]
    pub jobs: u16,
    /// The folder for this night and the earlier ones
    #[arg(long, value_name = "DIR", default_value = "results/nights")]
    pub results: PathBuf,
    /// The flags that control the output.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// `harness merge`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = NIGHTLY_EXAMPLES,
    mut_arg("json", json_help(NIGHT_JSON)),
    after_help = NIGHT_CODES,
    help_template = text::TEMPLATE,
)]
pub(crate) struct MergeArgs {
    /// The folders of the shards, or folders that contain them
    #[arg(value_name = "DIR", required = true)]
    pub shards: Vec<PathBuf>,
    /// The folder for this night and the earlier ones
    #[arg(long, value_name = "DIR", default_value = "results/nights")]
    pub results: PathBuf,
    /// The flags that control the output.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// `harness hunt`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = HUNT_EXAMPLES,
    mut_arg("json", json_help("Print the table as JSON on stdout")),
    mut_arg("results", |flag| flag.default_value("results/hunts").help("The folder for the runs")),
    after_help = "The column `triggered` counts the runs in which the bug changed what a node did.\n\
        Exit codes: 0 every bug was found, 1 the correct cluster was judged invalid, 2 a bug was missed or a correct run is undecided.",
    help_template = text::TEMPLATE,
)]
pub(crate) struct HuntArgs {
    /// Seeded bugs, separated by commas; `harness list bugs` [default: all]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub bugs: Vec<String>,
    /// Runs for each bug, and for the correct cluster
    #[arg(long, value_name = "N", default_value = "10", value_parser = value_parser!(u64).range(1..=1_000))]
    pub seeds: u64,
    /// Faults to inject, as for `harness run`
    #[arg(long, value_name = "NAMES", default_value = "all")]
    pub faults: String,
    /// How long a run looks for its bug
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration::parse)]
    pub time: Duration,
    /// The seed of the first run of each bug
    #[arg(long, value_name = "SEED", default_value = "1")]
    pub seed: Seed,
    /// The flags that `nightly` and `hunt` share.
    #[command(flatten)]
    pub night: NightArgs,
}

/// `harness shrink`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = SHRINK_EXAMPLES,
    mut_arg("json", json_help("Print the result of the search as JSON on stdout")),
    after_help = "Writes shrunk.toml, shrunk.md and causes.json into the run folder.\n\
        Exit codes: 0 the schedule failed in at least 9 of 10 runs, 2 it did not, 254 the run cannot be shrunk.\n\
        A failure on a crash state needs no schedule: only its rate is measured, and 0 means that it recurred.",
    help_template = text::TEMPLATE,
)]
pub(crate) struct ShrinkArgs {
    /// The folder of a failed run
    #[arg(value_name = "RUN", default_value = LATEST)]
    pub run: PathBuf,
    /// Time for the search and for the ten runs that confirm its result
    #[arg(long, value_name = "DURATION", default_value = "20m", value_parser = budget)]
    pub budget: Duration,
    /// Runs at a time; 0 uses the idle cores
    #[arg(long, short, value_name = "N", default_value = "0", value_parser = value_parser!(u16).range(0..=256))]
    pub jobs: u16,
    /// The flags that control the output.
    #[command(flatten)]
    pub output: OutputArgs,
    /// The id of the failure to follow, or its beginning [default: the gravest]
    #[arg(long, value_name = "ID")]
    pub failure: Option<String>,
}

/// `harness retest`.
#[derive(Clone, Debug, Args)]
#[command(
    before_help = RETEST_EXAMPLES,
    after_help = "Exit codes: 0 all failures are fixed, 1 one is not, 125 unknown, 130 interrupted, 254 RUN has no such failure.",
    help_template = text::TEMPLATE,
)]
pub(crate) struct RetestArgs {
    /// The folder of a failed run, or the folder or page of a series or a night
    #[arg(value_name = "RUN", default_value = LATEST)]
    pub(crate) run: PathBuf,
    /// Look for each failure in this many runs [default: what its rate demands]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=100_000))]
    pub(crate) count: Option<u32>,
    /// Runs at a time; 0 uses the idle cores
    #[arg(long, short, value_name = "N", default_value = "0", value_parser = value_parser!(u16).range(0..=256))]
    pub(crate) jobs: u16,
    /// The id of the one failure to look for, or its beginning [default: all]
    #[arg(long, value_name = "ID")]
    pub(crate) failure: Option<String>,
    /// Print the answers as JSON on stdout
    #[arg(long)]
    pub(crate) json: bool,
}

#[cfg(test)]
mod tests {
    use super::{NightShard, shard};

    #[test]
    fn shards_are_counted_from_zero_or_from_one() {
        assert_eq!(shard("3/8"), Ok(NightShard { number: 3, count: 8 }));
        assert_eq!(shard("0/8"), shard("8/8"));

        // A shard beyond the count, no shards, no count, a negative shard, and too many shards.
        for bad in ["9/8", "0/0", "3", "-1/2", "1/1001"] {
            assert!(shard(bad).is_err(), "{bad}");
        }
    }
}
