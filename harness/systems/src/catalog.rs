//! What system files and compose files can use of the drivers, which this crate does not know.

use crate::System;
use crate::described::protocol::{CreateProtocol, ProtocolSettings};
use faults::message::calls::RaftLayout;

/// The built-in systems and protocols.
#[derive(Clone, Copy)]
pub struct Catalog {
    /// The systems, some of which recognise their servers in a compose file.
    pub systems: &'static [&'static dyn System],
    /// The protocols that a file can name under `client`.
    pub protocols: &'static [(&'static str, CreateProtocol)],
    /// Finds the messages of Raft in the files that the key `raft` names.
    pub raft_layout: fn(&ProtocolSettings<'_>) -> Result<RaftLayout, String>,
}
