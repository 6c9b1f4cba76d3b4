//! The released flags of `harness node`. They parse with their successor.

use crate::commands::node::{self, Bug, Bugs};
use records::values::exit::{Exit, Failure};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Declares `Args` with the fields that are the same in its successor, and with `bugs`, which is not.
macro_rules! args {
    ($($field:ident: $type:ty,)*) => {
        #[derive(Clone, Debug)]
        pub struct Args {
            $(pub $field: $type,)*
            pub bugs: Vec<Bug>,
        }

        impl From<Args> for node::Args {
            fn from(old: Args) -> Self {
                let bugs = old.bugs.into_iter().map(Bugs::from).collect();
                Self { $($field: old.$field,)* bugs, listen_metrics: None, cluster: None, shards: None, relays: None }
            }
        }

        impl From<node::Args> for Args {
            fn from(new: node::Args) -> Self {
                let bugs = new.bugs.into_iter().flat_map(|bugs| bugs.iter()).collect();
                Self { $($field: new.$field,)* bugs }
            }
        }
    };
}

args! {
    id: u64,
    data: PathBuf,
    peers: Vec<(u64, SocketAddr)>,
    dial: Vec<(u64, SocketAddr)>,
    join: bool,
    listen_peer: SocketAddr,
    listen_client: SocketAddr,
    ready_fd: Option<i32>,
    heartbeat: Duration,
    election: Duration,
    lease_drift: Option<u32>,
    segment_size: u64,
    message_size: usize,
    snapshot_every: u64,
    snapshot_tail: Option<u64>,
    marks: Option<PathBuf>,
    parent_death_signal: bool,
}

pub fn execute(args: Args) -> Result<Exit, Failure> {
    node::execute(args.into())
}
