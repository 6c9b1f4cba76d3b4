//! The command line of `harness client members`.

use crate::client::values::{address, new_node_number, node_number, period};
use clap::{Args, Subcommand};
use std::net::SocketAddr;
use std::time::Duration;

#[derive(Clone, Debug, Args)]
pub(in crate::client) struct MembersArgs {
    #[command(subcommand)]
    pub(super) command: Option<MembersCommand>,
}

#[derive(Clone, Debug, Subcommand)]
pub(super) enum MembersCommand {
    /// Show the members, their addresses, and how far each is behind the leader (the default)
    List,
    /// Add a node as a learner, and print the command that starts it
    Add {
        /// A number that no node of this cluster has ever had
        #[arg(value_parser = new_node_number)]
        id: u64,
        /// The address at which the other nodes reach the new one
        #[arg(value_parser = peer_address)]
        address: SocketAddr,
        #[command(flatten)]
        node: NewNodeArgs,
    },
    /// Wait until a learner has caught up, and make it a voter
    Promote {
        /// The number of the learner
        #[arg(value_parser = node_number)]
        id: u64,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Remove a voter or a learner, unless the remaining voters would have no majority
    Remove {
        /// The number of the member
        #[arg(value_parser = node_number)]
        id: u64,
    },
    /// Add a new node, wait until it has caught up, and exchange a voter for it
    Replace {
        /// The number of the voter that leaves
        #[arg(value_parser = node_number)]
        old: u64,
        /// A number that no node of this cluster has ever had
        #[arg(value_parser = new_node_number)]
        new: u64,
        /// The address at which the other nodes reach the new one [default: that of the old node]
        #[arg(long, value_parser = peer_address)]
        address: Option<SocketAddr>,
        #[command(flatten)]
        node: NewNodeArgs,
        #[command(flatten)]
        wait: WaitArgs,
    },
}

/// The flags that only fill in the printed command.
#[derive(Clone, Debug, Args)]
pub(super) struct NewNodeArgs {
    /// The data directory of the new node, for the printed command [default: data-ID]
    #[arg(long, value_name = "DIR")]
    pub(super) data: Option<String>,
    /// The client address of the new node, for the printed command [default: that of the node whose address it takes,
    /// or a free port]
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub(super) listen_client: Option<SocketAddr>,
}

#[derive(Clone, Debug, Args)]
pub(super) struct WaitArgs {
    /// How long to wait for the learner to start and catch up
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = period)]
    pub(super) wait: Duration,
}

/// Parses an address that other nodes can dial.
fn peer_address(text: &str) -> Result<SocketAddr, String> {
    let address = address(text)?;
    if address.ip().is_unspecified() || address.port() == 0 {
        return Err(format!("other nodes cannot dial `{text}`: name the host and the port"));
    }
    Ok(address)
}
