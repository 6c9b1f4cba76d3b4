//! What a system states about itself.

use super::compose::Recognizer;
use super::{
    Administrator, BugCount, ClientProfile, Companion, FaultProfile, NodeCommand, NodeProfile,
    Scaling, SeededBug, Timing, WatchGroups,
};
use std::io;
use std::net::SocketAddrV4;
use std::path::PathBuf;
use std::time::Duration;

/// Returns the choices for a version, or those for every version.
type Thresholds = fn(Option<&str>) -> Vec<Choice>;
type CreateAdministrator = Box<dyn Fn() -> Option<Box<dyn Administrator>> + Send + Sync>;
/// Reads the counters of seeded bugs from one file for each node.
type ReadBugCounters = Box<dyn Fn(&[PathBuf]) -> Vec<BugCount> + Send + Sync>;

/// What a system offers and claims. Start from [`Profile::new`], and set what differs.
pub struct Profile {
    /// The system's name on the command line.
    pub name: String,
    /// A description in one sentence, for `harness list systems`.
    pub about: String,
    /// What `deployment.json` gives as the version, if the system has none of its own.
    pub version_note: Option<&'static str>,
    /// How the nodes are started and observed.
    pub nodes: NodeProfile,
    /// What the clients can do.
    pub clients: ClientProfile,
    /// Which faults can be injected, and which of them the system claims to survive.
    pub faults: FaultProfile,
    /// How long the other nodes need to take over from a node that is cut off, if the system states it.
    pub failover: Option<Duration>,
    /// Whether no node ever takes over from another, because there is no leader or always the same one.
    pub is_leaderless: bool,
    /// Whether the nodes talk to each other by UDP.
    pub uses_udp: bool,
    /// The TCP ports outside the test's network that nodes and clients may reach.
    pub reach: Vec<SocketAddrV4>,
    /// The user's own programs that the system's file names.
    pub programs: OwnPrograms,
    /// Creates the interface for administering the system while it runs, if there is one.
    pub administrator: CreateAdministrator,
    /// The classes of faults that [`Probe::maintain`](super::Probe::maintain) carries out.
    pub maintenance: Vec<&'static faults::OwnClass>,
    /// The flags for which `--faults all` and `--faults swarm` choose small values.
    pub thresholds: Option<Thresholds>,
    /// Starts the companion service of the nodes for one run, within a Tokio runtime. The argument seeds the random
    /// choices of the service.
    pub companion: Option<fn(u64) -> io::Result<Companion>>,
    /// The seeded bugs that the system can be started with.
    pub bugs: Vec<SeededBug>,
    /// Reads how often the code of each seeded bug ran, and how often it changed the behaviour of a node. A missing or
    /// unreadable file counts as empty, because no verdict depends on these numbers.
    pub read_bug_counters: ReadBugCounters,
    /// Set if the system's client can also serve the containers of a compose file.
    pub recognizer: Option<Recognizer>,
    /// Set if the system takes `--shards` and `--relays`.
    pub scaling: Option<Scaling>,
    /// Set if the nodes form several consensus groups.
    pub groups: Option<WatchGroups>,
}

/// A flag or a variable whose value the seed chooses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    pub name: String,
    pub values: Vec<String>,
    /// Whether `--snapshot-every` sets it too.
    pub is_snapshot_interval: bool,
}

impl Choice {
    pub fn new(name: &str, values: &[impl ToString]) -> Self {
        let values = values.iter().map(ToString::to_string).collect();
        Self { name: name.to_owned(), values, is_snapshot_interval: false }
    }
}

impl Profile {
    /// Returns the profile of a system that has no optional features.
    #[must_use]
    pub fn new(name: &str, about: &str) -> Self {
        Self {
            name: name.to_owned(),
            about: about.to_owned(),
            version_note: None,
            nodes: NodeProfile::default(),
            clients: ClientProfile::default(),
            faults: FaultProfile::default(),
            failover: None,
            is_leaderless: false,
            uses_udp: false,
            reach: Vec::new(),
            programs: OwnPrograms::default(),
            administrator: Box::new(|| None),
            maintenance: Vec::new(),
            thresholds: None,
            companion: None,
            bugs: Vec::new(),
            read_bug_counters: Box::new(|_| Vec::new()),
            recognizer: None,
            scaling: None,
            groups: None,
        }
    }
}

/// The workload and the check of a system's file.
#[derive(Clone, Debug, Default)]
pub struct OwnPrograms {
    pub workload: Option<OwnCommand>,
    pub check: Option<OwnCommand>,
    /// The folder of a test template on this machine.
    pub template: Option<PathBuf>,
}

/// A command, and the service of a compose file in which it runs. Without a service, it runs on the clients' host.
#[derive(Clone, Debug)]
pub struct OwnCommand {
    pub command: NodeCommand,
    pub service: Option<String>,
}

/// The programs of a system, as they were found on this machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Installation {
    /// The version under test, for the plan and the report. `None` if the system has no version of its own.
    pub version: Option<String>,
    /// A caveat that users should know before they trust a verdict on this version.
    pub warning: Option<String>,
}

impl Installation {
    pub fn new(version: Option<String>, warning: Option<String>) -> Self {
        Self { version, warning }
    }
}

/// The programs that one machine needs, if the nodes run on other hosts than the harness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Side {
    /// The nodes, and the commands that run beside them.
    Nodes,
    /// The clients, and the other commands that belong to no node.
    Clients,
}

/// A setting of a run that a system may refuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Setting {
    /// The number of nodes.
    Nodes(u16),
    /// The number of clients.
    Clients {
        /// How many clients there are in all.
        clients: usize,
        /// How many nodes serve them.
        nodes: u16,
    },
    /// The heartbeat interval and the election timeout.
    Timing(Timing),
}
