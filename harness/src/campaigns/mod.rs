//! Everything that starts runs and compares them. Each part uses only those above it.
//!
//! | part | answers |
//! |---|---|
//! | `batch` | how are many runs started, and their failures compared; read it first |
//! | `nights` | how is a plan of many runs executed and summarized |
//! | `runs` | how is one run, a series or a retest executed and shown |
//! | `shrinking` | which few faults repeat a failure |
//!
//! What happens within a run is in `engine`.

pub(crate) mod batch;
mod migrate;
pub(crate) mod nights;
pub(crate) mod runs;
pub(crate) mod shrinking;
