//! `harness node`: runs one node of the reference cluster.
//!
//! The node runs until SIGTERM or SIGHUP (exit code 0) or until it fails: 254 for invalid settings, 255 for
//! anything else. It writes the reason to stderr, which is its log. `harness node --id 1 --data
//! DIR` starts a cluster of a single node. This module turns the flags into a
//! `cluster::node::Config` and its `Options`. Only this module and `system::reference` depend on the crate `cluster`.

pub(crate) use cluster::backup as backup_files;
pub(crate) use cluster::bug::Bugs;
use cluster::node::{Config, NodeError, Options};
use cluster::shard::SHARDS_MAX;
use records::values::duration;
use records::values::exit::{Exit, Failure};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// The flags of `harness node`.
#[derive(Clone, Debug, clap::Args)]
#[non_exhaustive]
pub struct Args {
    /// Number of this node, starting at 1
    #[arg(long, value_name = "N")]
    pub id: u64,
    /// Data directory; created if missing, and locked while the node runs
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Number and address of another founder of the cluster; once for each, and the same numbers at every start
    #[arg(long = "peer", value_name = "N=ADDRESS", value_parser = parse_peer)]
    pub peers: Vec<(u64, SocketAddr)>,
    /// Number and address of a node that may join later; once for each
    #[arg(long, value_name = "N=ADDRESS", value_parser = parse_peer)]
    pub dial: Vec<(u64, SocketAddr)>,
    /// Join a running cluster: wait until its leader adds this node
    #[arg(long)]
    pub join: bool,
    /// ID of the cluster; needed only to join a restored cluster [default: that of the data directory, or 1]
    #[arg(long, value_name = "ID")]
    pub cluster: Option<u64>,
    /// Divide the keys of a new cluster into this many shards; every node needs the flag; `harness help shards`
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(SHARDS_MAX)))]
    pub shards: Option<u32>,
    /// While this node leads, send the entries through this many followers; `harness help shards`
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub relays: Option<u32>,
    /// Address to listen on for other nodes; port 0 chooses a free port
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:0")]
    pub listen_peer: SocketAddr,
    /// Address to listen on for clients; port 0 chooses a free port
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:0")]
    pub listen_client: SocketAddr,
    /// Address to serve /metrics for Prometheus and /ready on, over HTTP; `harness help metrics`
    #[arg(long, value_name = "ADDRESS")]
    pub listen_metrics: Option<SocketAddr>,
    /// Open file descriptor to which the node writes one JSON line with its addresses when it is ready
    #[arg(long, value_name = "FD")]
    pub ready_fd: Option<i32>,
    /// Heartbeat interval of a leader
    #[arg(long, value_name = "DURATION", default_value = "100ms", value_parser = duration::parse)]
    pub heartbeat: Duration,
    /// Minimum election timeout; the maximum is twice as long
    #[arg(long, value_name = "DURATION", default_value = "300ms", value_parser = duration::parse)]
    pub election: Duration,
    /// Allow lease reads, with this maximum clock drift in parts per million; must be the same on every node
    #[arg(long, value_name = "PPM")]
    pub lease_drift: Option<u32>,
    /// Size of a segment of the log, in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 64 << 20)]
    pub segment_size: u64,
    /// Maximum size of the entries in an append, in bytes; chunks of snapshots shrink with it
    #[arg(long, value_name = "BYTES", default_value_t = 1 << 20)]
    pub message_size: usize,
    /// Take a snapshot after this many entries [default: after 32 MiB of log]
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub snapshot_every: u64,
    /// Keep this many entries before a snapshot in the log [default: half of --snapshot-every, or 4096]
    #[arg(long, value_name = "N")]
    pub snapshot_tail: Option<u64>,
    /// A deliberate bug; `harness list bugs`
    #[arg(long = "bug", value_name = "NAME", value_parser = parse_bug)]
    pub bugs: Vec<Bugs>,
    /// A file that counts how often each deliberate bug was reached and had an effect
    #[arg(long, value_name = "FILE")]
    pub marks: Option<PathBuf>,
    /// Kill this node when the thread that started it ends
    #[arg(long)]
    pub parent_death_signal: bool,
}

/// Runs a node until it is stopped or fails.
///
/// # Errors
/// A [`Failure`] that says why the node could not start or continue.
pub fn execute(args: Args) -> Result<Exit, Failure> {
    // Restore the default panic hook, because the harness searches the node's log for the standard panic message.
    drop(std::panic::take_hook());
    reference::messages::record();
    let options = options(&args);
    match cluster::node::run_with(config(args)?, options) {
        Ok(()) => Ok(Exit::Valid),
        Err(NodeError::Config(problem)) => Err(Failure::usage(problem)),
        Err(error) => Err(Failure::environment(error.to_string())),
    }
}

fn options(args: &Args) -> Options {
    let mut options = Options::default();
    options.listen_metrics = args.listen_metrics;
    options.shards = args.shards.unwrap_or(0);
    options.relays = args.relays.unwrap_or(0);
    options
}

fn config(args: Args) -> Result<Config, Failure> {
    let mut config = Config::new(args.id, args.data);
    for (peer, address) in args.peers {
        if config.peers.insert(peer, address).is_some() {
            return Err(Failure::usage(format!("peer {peer} is given twice in `--peer`")));
        }
    }
    for (node, address) in args.dial {
        if config.dial.insert(node, address).is_some() {
            return Err(Failure::usage(format!("node {node} is given twice in `--dial`")));
        }
    }

    if let Some(fd) = args.ready_fd
        && std::fs::symlink_metadata(format!("/proc/self/fd/{fd}")).is_err()
    {
        return Err(Failure::usage(format!("descriptor {fd} in `--ready-fd` is not open")));
    }

    config.join = args.join;
    config.cluster = args.cluster.unwrap_or(config.cluster);
    config.listen_peer = args.listen_peer;
    config.listen_client = args.listen_client;
    config.ready_fd = args.ready_fd;
    config.heartbeat = args.heartbeat;
    config.election = args.election;
    config.lease_drift_ppm = args.lease_drift;
    config.segment_size = args.segment_size;
    config.message_size = args.message_size;
    config.snapshot_entries = args.snapshot_every;
    config.snapshot_tail = args.snapshot_tail;
    config.bugs = args.bugs.into_iter().fold(Bugs::NONE, Bugs::union);
    config.marks = args.marks;
    config.parent_death_signal = args.parent_death_signal;
    Ok(config)
}

fn parse_peer(text: &str) -> Result<(u64, SocketAddr), String> {
    let wrong = || format!("`{text}` is not like `2=127.0.0.1:7002`");
    let (node, address) = text.split_once('=').ok_or_else(wrong)?;
    Ok((node.parse().map_err(|_| wrong())?, address.parse().map_err(|_| wrong())?))
}

fn parse_bug(name: &str) -> Result<Bugs, String> {
    Bugs::named(name).map_err(|_| {
        let known: Vec<&str> = Bugs::all().names().collect();
        format!("unknown bug `{name}`; known: {}", known.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use history::NodeId;
    use reference::Reference;
    use systems::{NodeSettings, NodeSpec, System};

    #[derive(Parser)]
    enum Command {
        Node(Args),
    }

    #[test]
    fn the_command_line_of_the_reference_system_is_understood() {
        let command = Reference.command(&NodeSpec {
            host: None,
            node: NodeId(2),
            addresses: None,
            incarnation: 0,
            peers: [(NodeId(1), ([127, 0, 0, 1], 7001).into())].into(),
            data: "/tmp/data".into(),
            bug_counters: "/tmp/marks".into(),
            settings: NodeSettings {
                bug: Some("local-read".to_owned()),
                snapshot_every: Some(200),
                snapshot_seed: Some(1),
                replaceable: true,
                lease_drift_ppm: Some(300),
                ..NodeSettings::default()
            },
        });

        let words = std::iter::once("harness".to_owned()).chain(command.args);
        let Command::Node(mut args) = Command::try_parse_from(words).expect("its own flags");
        // The descriptor is not open in this process, so `config` would refuse it.
        assert!(args.ready_fd.take().is_some());
        let config = config(args).expect("sensible");

        assert_eq!((config.id, config.peers.len(), config.join), (2, 1, false));
        assert_eq!(config.dial.keys().next(), Some(&1001), "the peer in its second life");
        // The size of a segment and the timing come from `NodeSettings::default`.
        assert_eq!((config.segment_size, config.snapshot_entries), (4 << 20, 200));
        // With a snapshot seed, the tail depends on whether the number of the node is even.
        assert_eq!((config.snapshot_tail, config.lease_drift_ppm), (Some(2), Some(300)));
        assert!(config.bugs.has(cluster::bug::Bug::LocalRead));
        assert_eq!(config.marks, Some("/tmp/marks".into()));
        assert_eq!((config.heartbeat.as_millis(), config.election.as_millis()), (100, 300));
    }

    #[test]
    fn leases_are_on_only_with_a_declared_drift() {
        let lease = |words: &[&str]| {
            let words = ["harness", "node", "--id", "1", "--data", "d"].iter().chain(words);
            let Command::Node(args) = Command::try_parse_from(words).expect("its own flags");
            config(args).expect("sensible").lease_drift_ppm
        };
        assert_eq!(lease(&[]), None);
        assert_eq!(lease(&["--lease-drift", "50000"]), Some(50_000));
    }

    #[test]
    fn nonsense_is_refused_in_one_sentence() {
        // A peer is written as `ID=ADDRESS`, with a number for the id.
        for peer in ["2", "x=127.0.0.1:1", "2=nowhere", ""] {
            assert!(parse_peer(peer).is_err(), "{peer}");
        }
        assert!(parse_bug("stale").expect_err("no bug").contains("local-read"));
    }
}
