//! The random values of faults. Each purpose has its own stream.

pub use history::Random;

/// The random stream that chooses how an entry partitions the network.
pub(crate) const SHAPE_STREAM: u64 = 2;
