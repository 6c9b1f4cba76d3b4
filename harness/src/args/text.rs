//! The examples in the help.

pub(super) use report::commands::cli::text::{SEE_HELP, TEMPLATE, exit_codes_and_files};

/// Examples for `harness --help`.
pub(super) const EXAMPLES: &str = "\
Examples:
  harness run                            test the bundled Raft store
  harness run --bug follower-read        give it a bug, to see it caught
  harness shrink                         make that failure small and repeatable
  harness init my-store                  start to test a system of your own
  harness check history.edn              judge a history from elsewhere";

/// What stands between the core and the parts with little use, for `harness --help`. The README says the same.
pub(super) const PROVEN: &str = "\
Also proven on real servers: power loss and other disk faults, transactions,
compose files, and the clients for Redis, PostgreSQL, etcd, HTTP and gRPC.

";

/// Examples for `harness run --help`.
pub(super) const RUN_EXAMPLES: &str = "\
Examples:
  harness run                                    five nodes, 30 s of partitions
  harness run --faults kill,pause --time 2m      other faults, for longer
  harness run --faults none --nodes 3            nothing goes wrong
  harness run --bug local-read --until-failure   how long until it is caught?
  harness run --replay                           the latest run's plan again";

/// Examples for `harness simulate --help`.
pub(super) const SIMULATE_EXAMPLES: &str = "\
Examples:
  harness simulate --seed 1                             ten minutes of faults
  harness simulate --seed 1 --nodes 3 --seconds 3600    an hour of three nodes
  harness simulate --seed 1 --bug double-vote           see a bug caught";
