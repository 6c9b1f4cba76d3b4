//! An auxiliary service that the nodes of some systems need. It runs in the harness, so faults do
//! not affect it.
//!
//! A companion starts before the first node and ends after the last one, when it is dropped.
//! Nothing of it outlives the run.

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;

/// A running service for the nodes of one run.
pub struct Companion {
    /// The address at which nodes reach the service. The connection does not pass through any
    /// proxy.
    pub address: SocketAddr,
    /// Dropping this value stops the service.
    pub keeper: Box<dyn Any + Send>,
}

impl fmt::Debug for Companion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Companion").field("address", &self.address).finish_non_exhaustive()
    }
}
