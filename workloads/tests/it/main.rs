//! The integration tests of the crate, in one binary.

mod docs;
mod external;
mod oracle;
mod own_workload;
mod predicate;
mod simulated;
mod transactions;
