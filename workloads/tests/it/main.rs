//! The integration tests of the crate, in one binary.

mod docs;
mod external;
mod folding;
mod oracle;
mod own_workload;
mod predicate;
mod simulated;
mod transactions;

use checker::Limits;
use workloads::JudgeOptions;

/// Returns the options for judging on one thread, within the default limits and without a time limit.
fn options() -> JudgeOptions<'static> {
    JudgeOptions { limits: Limits::default(), stop: &|| false, threads: 1, certify: false }
}
