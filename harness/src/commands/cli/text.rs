//! The examples in the help.

pub(super) use reader::commands::cli::text::{SEE_HELP, TEMPLATE, exit_codes_and_files};

/// Examples for `harness --help`.
pub(super) const EXAMPLES: &str = "\
Examples:
  harness run --workload kv --faults partition          a first verdict within a minute
  harness run --bug local-read --faults partition,kill,pause --fail-fast --seed 8
                                                        a cluster with a bug, to see it caught
  harness shrink results/latest                         make that failure small and repeatable
  harness check results/latest                          judge what was recorded again
  harness check history.edn                             judge a history from elsewhere";

/// Examples for `harness run --help`.
pub(super) const RUN_EXAMPLES: &str = "\
Examples:
  harness run                                           five nodes, thirty seconds of partitions
  harness run --faults partition,kill,pause --time 2m   longer and harder
  harness run --faults none --nodes 3                   nothing goes wrong
  harness run --bug local-read --until-failure          how long until it is caught?
  harness run --replay results/latest                   the same plan once more";

/// Examples for `harness simulate --help`.
pub(super) const SIMULATE_EXAMPLES: &str = "\
Examples:
  harness simulate --seed 1                             ten minutes of five nodes, in seconds
  harness simulate --seed 1 --nodes 3 --seconds 3600    an hour of three
  harness simulate --seed 1 --bug double-vote           with a bug, to see it caught";
