//! What the user asks of a run. A plan is a request with every default and every random choice decided.
//!
//! The command line and the builder for tests both fill in a [`Request`]. Its doc comments are the help of
//! `harness run`, and its defaults are declared once, for both.

use super::key_bound::{KeyBound, key_count};
use clap::builder::ArgPredicate;
use clap::{Args, FromArgMatches};
use history::NodeId;
use records::plan::workload::consistency;
use records::values::duration;
use records::values::seed::Seed;
use std::path::PathBuf;
use std::time::Duration;
use systems::{Isolation, Profile, Selection};

/// The default of `--timeout`.
pub(super) const USUAL_ATTEMPT: Duration = Duration::from_millis(500);
/// The default of `--rate`.
pub(super) const USUAL_RATE: u32 = 500;
/// The default of `--clients` with shards. More clients mostly wait for each other's locks until they time out.
const SHARDED_CLIENTS: &str = "12";
/// The value of `--keys` that `shards_and_relays::complete` replaces by a number for each shard.
pub(super) const CHOSEN_KEYS: &str = "4294967295+";

/// The settings of a run, as the user gave them.
#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct Request {
    /// The system under test: a name, a FILE.toml or a compose.yaml; `harness list systems`
    #[arg(long, value_name = "NAME|FILE", default_value = "reference")]
    pub system: String,
    /// The program that the nodes run, for systems such as `maelstrom`
    #[arg(long, value_name = "PATH")]
    pub bin: Option<PathBuf>,
    /// Upgrade the nodes during the run: a program, an image or NAME=VALUE; `harness help upgrades`
    ///
    /// Several of these are separated by commas.
    #[arg(long, value_name = "VARIANT")]
    pub upgrade_to: Option<String>,
    /// What clients do, or a program of yours; `harness list workloads` [default: mostly kv]
    #[arg(long, value_name = "NAME|PATH")]
    pub workload: Option<String>,
    /// Your own operations and their rules, as a program; `harness help own-model`
    #[arg(long, value_name = "PATH", conflicts_with = "workload")]
    pub(crate) model: Option<PathBuf>,
    /// A program of yours that must succeed after the last heal; `harness help assertions`
    #[arg(long, value_name = "PATH")]
    pub check: Option<PathBuf>,
    /// PostgreSQL's read-committed, repeatable-read or serializable (default)
    #[arg(long, value_name = "LEVEL", hide_possible_values = true)]
    pub isolation: Option<Isolation>,
    /// Judge by this level instead of what the system promises
    #[arg(long, value_name = "LEVEL", value_parser = consistency)]
    pub consistency: Option<String>,
    /// Faults to inject, separated by commas, or `none`, `all` or `swarm` (a random part of all);
    /// `harness list faults` [default: partition, and those that test the claims of a system file]
    ///
    /// `all,-kill` leaves out a class. A single server is killed and paused in place of partitions.
    #[arg(long, value_name = "NAMES")]
    pub faults: Option<String>,
    /// Draw faults only for these comma-separated kinds of node; `harness help system-file`
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    #[arg(conflicts_with = "schedule")]
    pub(crate) faults_on: Vec<String>,
    /// Number of nodes, 1 to 9, or to 25 for the reference cluster [default: the system's, or 5; with `--faults all` or `swarm`, the seed chooses 3 to 6]
    #[arg(long, value_name = "N", value_parser = node_count)]
    pub nodes: Option<u16>,
    /// Run the nodes on these hosts, through `ssh`; `harness help hosts`
    ///
    /// The hosts are separated by commas, or stand in a file with one on each line.
    #[arg(long, value_name = "HOSTS|FILE")]
    pub hosts: Option<String>,
    /// Divide the keys among this many Raft groups; `harness help shards`
    #[arg(long, value_name = "N")]
    pub shards: Option<u32>,
    /// Let this many followers pass entries on to the others
    #[arg(long, value_name = "N")]
    pub relays: Option<u32>,
    /// Number of concurrent clients, 1 to 1000
    ///
    /// With the default, each node of a usual cluster has clients of its own. With shards, the default is 12.
    #[arg(long, value_name = "N", default_value = "20")]
    #[arg(default_value_ifs = with_shards(SHARDED_CLIENTS))]
    pub clients: usize,
    /// Operations per second, of all clients together [default: 500; with shards 100]
    #[arg(long, value_name = "N")]
    pub rate: Option<u32>,
    /// How long clients work at least; a run that has tested too little goes on for up to 2m
    // This field comes first, so that the default of `time` does not count as present.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    #[arg(conflicts_with = "time", default_value_if("time", ArgPredicate::IsPresent, None))]
    pub min_time: Option<Duration>,
    /// How long clients work; not with --min-time [default: 30s, and longer if too little was tested]
    #[arg(hide_default_value = true)]
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    pub time: Duration,
    /// Fixes the plan of the run, but not its timing; random by default
    #[arg(long, value_name = "SEED")]
    pub seed: Option<Seed>,
    /// Start every node with a seeded bug; `harness list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    #[command(flatten)]
    pub(crate) key_bound: KeyBound,
    /// Use only N keys, at least 2; with `N+`, use N at a time, and replace them by new ones
    ///
    /// The first write and each node have one further key. With shards, the default is three keys for each shard, and at least 8.
    #[arg(long, value_name = "N", default_value = "8+", value_parser = key_count)]
    #[arg(default_value_ifs = with_shards(CHOSEN_KEYS))]
    pub keys: usize,
    /// How long a client waits for an answer [default: 500ms; with `--faults all` often less]
    ///
    /// It limits one attempt of an operation. `--attempt` means the same.
    #[arg(long = "timeout", alias = "attempt", value_name = "DURATION", value_parser = duration::parse)]
    pub attempt: Option<Duration>,
    /// Make one node slow for the whole run
    #[arg(long, value_name = "NODE")]
    pub slow_node: Option<NodeId>,
    /// Take a snapshot and compact the log after this many entries
    ///
    /// Nodes of the reference cluster do so about once a second by default. In fast rounds, each start of a node draws its own interval.
    #[arg(long, value_name = "N")]
    pub snapshot_every: Option<u64>,
    /// Allow lease reads, with this maximum clock drift in parts per million
    ///
    /// Clients that only read use lease reads. All other reads, and the final ones, ask a quorum. Clock faults stay
    /// within this drift.
    #[arg(long, value_name = "PPM")]
    pub lease_drift: Option<u32>,
    /// Heartbeat interval of a leader; the system's own default if not given
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub heartbeat: Option<Duration>,
    /// Minimum election timeout; the system's own default if not given
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub election: Option<Duration>,
    /// Whether nodes hold a pre-vote before an election, for systems that let you choose [default: true]
    #[arg(long, value_name = "BOOL")]
    pub pre_vote: Option<bool>,
    /// Inject the faults of this file (TOML or JSON) instead of random ones
    #[arg(long, value_name = "FILE", conflicts_with = "faults")]
    pub schedule: Option<PathBuf>,
    /// Arguments for every node, for a system that takes some
    #[arg(last = true, value_name = "ARGS")]
    pub arguments: Vec<String>,
    /// Whether the run shares what it learns with others, as in a series or a night.
    #[arg(skip)]
    pub has_memory: bool,
}

impl Default for Request {
    /// Returns the request of `harness run --time 30s`.
    fn default() -> Self {
        let matches = Self::augment_args(clap::Command::new("run")).get_matches_from(["run"]);
        Self { min_time: None, ..Self::from_arg_matches(&matches).expect("every flag is optional") }
    }
}

impl Request {
    /// Returns how long the clients work at least.
    pub fn least_time(&self) -> Duration {
        self.min_time().unwrap_or(self.time)
    }

    /// Returns `None` if the time is exact. A program may have set `time` after the flags were parsed.
    pub(super) fn min_time(&self) -> Option<Duration> {
        let has_default_time = self.time == Duration::from_secs(30);
        if has_default_time { self.min_time } else { None }
    }

    /// Returns `all` or `swarm` if `--faults` begins with that word, so that the seed chooses the classes.
    pub fn drawn_faults(&self) -> Option<&str> {
        let first = self.faults.as_deref()?.split(',').next()?;
        matches!(first, "all" | "swarm").then_some(first)
    }

    /// Returns the system with its program and arguments.
    pub fn selection(&self) -> Selection {
        let name = self.system.clone();
        let program = self.bin.clone();
        Selection { name, program, arguments: self.arguments.clone(), isolation: self.isolation }
    }
}

/// Parses `--nodes`. Names in its place are probably the services of a compose file.
fn node_count(text: &str) -> Result<u16, String> {
    text.parse().map_err(|error| match text.starts_with(char::is_alphabetic) {
        true => format!(
            "`{text}` is not a number; services of a compose file go last, as `-- nodes={text}`"
        ),
        false => format!("{error}"),
    })
}

/// Returns the conditions under which a flag has the default `value`: with `--shards`, or with a bug that implies it.
fn with_shards(value: &'static str) -> Vec<(&'static str, ArgPredicate, &'static str)> {
    let bugs = crate::catalog::all().iter().flat_map(|system| {
        let Profile { bugs, scaling, .. } = system.profile();
        bugs.iter().filter(|bug| {
            scaling.is_some_and(|scaling| (scaling.layers_of_bug)(bug.name).shards.is_some())
        })
    });
    let bugs = bugs.map(|bug| ("bug", ArgPredicate::Equals(bug.name.into()), value));
    bugs.chain([("shards", ArgPredicate::IsPresent, value)]).collect()
}
