//! What an audit reports: the ways in which processes of nodes can bypass the proxies.

use super::node_process::NodeProcess;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;

/// A connection between nodes that bypasses the proxies. The `network` fields name the network for
/// error messages.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Leak {
    /// Two nodes hold the two ends of a connection, or one connects to the other.
    Direct {
        /// The processes that hold the two ends of the connection.
        between: [NodeProcess; 2],
        /// The addresses of the two ends, in the order of `between`.
        ends: [SocketAddr; 2],
        /// The network of the connection.
        network: String,
    },
    /// A node's process is not in the network of its node.
    WrongNetwork {
        /// The process.
        process: NodeProcess,
        /// The network that the process is in.
        network: String,
    },
    /// A node's process holds a socket in the network of another node.
    ForeignSocket {
        /// The process.
        process: NodeProcess,
        /// The local and the remote address of the socket.
        ends: [SocketAddr; 2],
        /// The network of the socket.
        network: String,
    },
    /// Two nodes hold the same socket.
    SharedSocket {
        /// The processes that hold the socket.
        holders: [NodeProcess; 2],
        /// The local and the remote address of the socket.
        ends: [SocketAddr; 2],
        /// The network of the socket.
        network: String,
    },
    /// A process that cannot be traced back to its node holds a socket in the shared network.
    UnassignedProcess {
        /// The process ID.
        pid: i32,
        /// The local and the remote address of the socket.
        ends: [SocketAddr; 2],
        /// The network of the socket.
        network: String,
    },
    /// One end of a connection in a node's network is not held by any process of this run.
    UnknownPeer {
        /// The local and remote addresses of the unattributed end.
        ends: [SocketAddr; 2],
        /// The network of the connection.
        network: String,
    },
    /// A node's network has a device that may connect it to other networks.
    Device {
        /// The node.
        node: NodeId,
        /// The name of the device.
        name: String,
    },
}

impl fmt::Display for Leak {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Direct { between: [a, b], ends: [from, to], network } => {
                write!(f, "{a} is connected to {b} past the proxies, {from} to {to} in {network}")
            }
            Self::WrongNetwork { process, network } => {
                write!(f, "{process} is not in the network of its node but in {network}")
            }
            Self::ForeignSocket { process, ends: [from, to], network } => {
                write!(f, "{process} holds a socket in {network}, {from} to {to}")
            }
            Self::SharedSocket { holders: [a, b], ends: [from, to], network } => {
                write!(f, "{a} and {b} hold the same socket, {from} to {to} in {network}")
            }
            Self::UnassignedProcess { pid, ends: [from, to], network } => {
                write!(
                    f,
                    "process {pid}, which has left its node, holds a socket in {network}, {from} to {to}"
                )
            }
            Self::UnknownPeer { ends: [from, to], network } => {
                write!(
                    f,
                    "no process of this run holds the end {from} of a connection to {to} in {network}"
                )
            }
            Self::Device { node, name } => {
                write!(
                    f,
                    "the network of {node} has a device that the harness did not create: {name}"
                )
            }
        }
    }
}
