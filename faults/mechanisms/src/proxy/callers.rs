//! Identifies the callers of a port that several nodes share, before any bytes are passed on.
//!
//! The proxy knows the two addresses of an accepted connection, but not which process dialled it. The code that starts
//! the nodes knows their processes, and answers through [`Callers`]. The proxy never guesses: if the caller cannot be
//! identified, the connection is reset and counted. While the proxy waits for the answer, it does not read from the
//! connection, but keeps accepting others.

use faults::BoxFuture;
use history::NodeId;
use std::net::SocketAddrV4;

/// The addresses of a connection that the proxy has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcceptedConnection {
    /// The address of the caller.
    pub from: SocketAddrV4,
    /// The address on which the proxy accepted the connection.
    pub to: SocketAddrV4,
}

/// Identifies the callers of shared ports.
pub trait Callers: Send + Sync {
    /// Returns the node whose process owns the caller's end of the connection. Returns `None` if that end has no owner
    /// any more, or belongs to several nodes or to another program. Must complete in bounded time, and must not block
    /// the calling thread.
    fn who(&self, call: AcceptedConnection) -> BoxFuture<'_, Option<NodeId>>;
}
