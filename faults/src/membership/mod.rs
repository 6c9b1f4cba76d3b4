//! Administrative faults: replacing members, transferring leadership and taking snapshots.
//!
//! These faults need a system that supports the operations in `administration`.

pub(crate) mod administration;
pub(crate) mod replace;
pub(crate) mod snapshot;
pub(crate) mod transfer;
