//! Unmodified PostgreSQL: one server, or a primary with asynchronous replicas.
//!
//! | module | contents |
//! |---|---|
//! | `installation` | where the programs are, and whether they can be used |
//! | `sandbox` | how a program is started: without root, and with private shared memory |
//! | `connection` | a connection to a server, and the server's role |
//! | `statements` | the tables, and the SQL of each operation |
//! | `client` | which server gets a transaction, and what each error proves |
//! | [`node`] | the process that creates a database, runs the server and fails over |
//!
//! PostgreSQL never promotes a replica by itself, and neither does the system `postgres`. The system
//! `postgres-failover` does, and loses commits as the manual warns. Not supported: TLS, synchronous and logical
//! replication.

mod client;
mod connection;
mod installation;
pub mod node;
mod sandbox;
mod statements;

use super::{
    ClientFactory, ClientObservers, ClientSettings, FaultTolerance, Isolation, NodeAddresses,
    NodeCommand, NodeProgram, NodeSpec, Probe, Selection, System,
};
use crate::exit::Failure;
use crate::guardian::READY_FD;
use crate::plan::Plan;
use connection::StatusProbe;
use faults::disk::Promises;
use faults::{Budget, Power};
use history::NodeId;
use installation::Installation;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;
use workloads::{KvClient, Workload};

/// PostgreSQL's default for `max_connections`.
const DEFAULT_CONNECTIONS: usize = 100;
/// How many connections a server needs per node, for status requests, recovery checks and final reads.
const CONNECTIONS_PER_NODE: usize = 5;

/// The node that creates the database.
const FIRST_PRIMARY: NodeId = NodeId(1);
/// The level of a history with reads on replicas. A replica shows transactions atomically, but possibly in a different
/// order than the primary, and it does not support the serializable level.
const REPLICA_LEVEL: &str = "read-atomic";

/// The system `postgres` with its defaults.
pub(super) static FIXED_PRIMARY: Postgres = Postgres::new(false);
/// The system `postgres-failover` with its defaults.
pub(super) static FAILOVER: Postgres = Postgres::new(true);

/// A system whose nodes run PostgreSQL.
pub(super) struct Postgres {
    has_failover: bool,
    isolation: Isolation,
    program: Option<PathBuf>,
    arguments: Vec<String>,
    installation: OnceLock<Result<Installation, Failure>>,
}

/// Returns the system for a selection, if it names PostgreSQL. Equal selections return the same value.
pub(super) fn select(selection: &Selection) -> Option<&'static dyn System> {
    static KNOWN: Mutex<BTreeMap<Selection, &'static Postgres>> = Mutex::new(BTreeMap::new());
    let named = [&FIXED_PRIMARY, &FAILOVER].into_iter().find(|one| one.name() == selection.name)?;
    // One value is leaked per selection, because a system lives as long as this process.
    let create = || {
        &*Box::leak(Box::new(Postgres {
            isolation: selection.isolation.unwrap_or(named.isolation),
            program: selection.program.clone(),
            arguments: selection.arguments.clone(),
            ..Postgres::new(named.has_failover)
        }))
    };
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    Some(*known.entry(selection.clone()).or_insert_with(create))
}

/// What a primary promises beyond its replicas.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Primary {
    /// The level of all transactions that write, and of those that read on `node`.
    pub(crate) level: &'static str,
    /// The node that is the primary for the whole run, or `None` if another may take over.
    pub(crate) node: Option<NodeId>,
}

/// Returns the promise of the primary, if the plan is that of PostgreSQL with replicas that promise less.
pub(crate) fn primary(plan: &Plan) -> Option<Primary> {
    let system = [&FIXED_PRIMARY, &FAILOVER].into_iter().find(|one| one.name() == plan.system)?;
    let isolation = plan.isolation.filter(|isolation| *isolation > Isolation::ReadCommitted)?;
    (plan.nodes > 1 && plan.consistency.as_deref() == Some(REPLICA_LEVEL)).then(|| Primary {
        level: primary_level(isolation),
        node: (!system.has_failover).then_some(FIRST_PRIMARY),
    })
}

/// Returns the level that one server promises. PostgreSQL's repeatable read is snapshot isolation.
fn primary_level(isolation: Isolation) -> &'static str {
    match isolation {
        Isolation::ReadCommitted => "read-committed",
        Isolation::RepeatableRead => "snapshot-isolation",
        Isolation::Serializable => "serializable",
    }
}

impl Postgres {
    const fn new(has_failover: bool) -> Self {
        let isolation = Isolation::Serializable;
        let installation = OnceLock::new();
        Self { has_failover, isolation, program: None, arguments: Vec::new(), installation }
    }

    fn installation(&self) -> Result<&Installation, &Failure> {
        self.installation.get_or_init(|| Installation::find(self.program.as_deref())).as_ref()
    }

    fn password(&self) -> &str {
        self.installation().map_or("", |found| &found.password)
    }

    /// Returns the value of `max_connections`, which the arguments may set.
    fn max_connections(&self) -> usize {
        let words = self.arguments.join(" ").replace("-N ", "-N").replace("-N", "max_connections=");
        let words = words.replace('-', "_");
        let given = words.rsplit_once("max_connections=");
        let given = given.and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
        given.unwrap_or(DEFAULT_CONNECTIONS)
    }
}

impl System for Postgres {
    fn name(&self) -> &'static str {
        if self.has_failover { "postgres-failover" } else { "postgres" }
    }

    fn about(&self) -> &'static str {
        match self.has_failover {
            false => {
                "unmodified PostgreSQL (13 or later) at an `--isolation` level; more `--nodes` are replicas"
            }
            true => "the same, but a replica replaces an unreachable primary, which loses commits",
        }
    }

    fn version(&self) -> String {
        self.installation().map_or("unknown", |found| &found.version).to_owned()
    }

    fn machine(&self) -> Result<(), Failure> {
        self.installation().map(drop).map_err(Clone::clone)
    }

    fn warning(&self) -> Option<String> {
        let warning = "replication is asynchronous, so a failover may lose commits; PostgreSQL's manual says so";
        self.has_failover.then(|| warning.to_owned())
    }
}

impl NodeProgram for Postgres {
    fn check_nodes(&self, nodes: u16) -> Result<(), Failure> {
        if self.has_failover && nodes < 3 {
            let message =
                format!("`--nodes {nodes}`: a failover needs a majority without the primary");
            return Err(
                Failure::usage(message).hint("use at least 3 nodes, or `--system postgres`")
            );
        }
        Ok(())
    }

    fn default_nodes(&self) -> Option<u16> {
        Some(if self.has_failover { 3 } else { 1 })
    }

    fn has_leaders(&self) -> bool {
        self.has_failover
    }

    fn takes_settings(&self) -> bool {
        false
    }

    /// The limit is long, because the server syncs hundreds of files whenever it creates, copies or recovers a
    /// database.
    fn ready_limit(&self) -> Option<Duration> {
        Some(Duration::from_secs(120))
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        let mut args = vec!["postgres".to_owned(), format!("--id={}", spec.node)];
        args.extend(spec.peers.values().map(|address| format!("--peer={address}")));
        args.extend(self.installation().map(|found| format!("--bin={}", found.server.display())));
        args.extend(self.has_failover.then(|| "--failover".to_owned()));
        args.extend([
            format!("--data={}", spec.data.display()),
            format!("--ready-fd={READY_FD}"),
            "--".to_owned(),
        ]);
        args.extend(self.arguments.iter().cloned());
        let env = vec![(sandbox::PASSWORD_VARIABLE.to_owned(), self.password().to_owned())];
        NodeCommand { program: PathBuf::from("/proc/self/exe"), args, env }
    }

    fn ready(&self, line: &str) -> Result<NodeAddresses, String> {
        let address = line.parse().map_err(|_| format!("unexpected ready line: {line}"))?;
        Ok(NodeAddresses { peer: address, client: address })
    }

    fn probe(&self, _: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(StatusProbe::new(address, self.password()))
    }
}

impl ClientFactory for Postgres {
    fn workloads(&self) -> &[&str] {
        &["append", "rw-register", "bank"]
    }

    fn default_workload(&self) -> &'static str {
        "append"
    }

    fn isolation(&self) -> Option<Isolation> {
        Some(self.isolation)
    }

    /// This is the level of the whole history. With replicas, [`primary`] adds that of the writers.
    fn consistency(&self, workload: &dyn Workload, nodes: u16) -> Option<&'static str> {
        let is_weakened = nodes > 1 && self.isolation > Isolation::ReadCommitted;
        let level = if is_weakened { REPLICA_LEVEL } else { primary_level(self.isolation) };
        (workload.name() != "bank").then_some(level)
    }

    fn check_clients(&self, clients: usize, nodes: u16) -> Result<(), Failure> {
        let (needed, most) =
            (clients + CONNECTIONS_PER_NODE * usize::from(nodes), self.max_connections());
        if needed <= most {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "PostgreSQL would run out of connections: `--clients {clients}` needs {needed}, and `max_connections` is {most}"
        ))
        .hint(format!("add `-- -c max_connections={needed}`, or use fewer `--clients`")))
    }

    fn client(&self, settings: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(client::PostgresClient::new(settings, self.isolation, self.password()))
    }
}

impl FaultTolerance for Postgres {
    fn powers(&self) -> &[Power] {
        match self.has_failover {
            false => &[Power::Cut, Power::Kill, Power::Pause, Power::Disk],
            true => &[Power::Cut, Power::Kill, Power::Pause],
        }
    }

    /// A server needs no quorum, and keeps its commits through any crash. So the budget allows even a single-node
    /// system to go down.
    fn fault_budget(&self, nodes: u16) -> Budget {
        let Budget { down, crash, .. } = Budget::majority(usize::from(nodes));
        Budget { down: down.max(1), crash, ..Budget::default() }
    }

    fn does_not_survive(&self, class: &str) -> Option<&'static str> {
        (class == "disk-full").then_some("PostgreSQL shuts down when its log finds no space")
    }

    fn disk_promises(&self) -> Promises {
        Promises::Ext4
    }

    fn recovery_limit(&self, _: Duration) -> Duration {
        Duration::from_secs(60)
    }

    fn claims_recovery(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_level_is_judged_by_what_the_manual_promises() {
        let append = workloads::by_name("append").unwrap();
        for (isolation, promises) in [
            (Isolation::ReadCommitted, ["read-committed", "read-committed"]),
            (Isolation::RepeatableRead, ["snapshot-isolation", "read-atomic"]),
            (Isolation::Serializable, ["serializable", "read-atomic"]),
        ] {
            let system = Postgres { isolation, ..Postgres::new(false) };
            assert_eq!([1, 2].map(|nodes| system.consistency(append, nodes).unwrap()), promises);
        }
    }

    #[test]
    fn the_last_limit_of_connections_counts_in_any_spelling() {
        for (words, expected) in
            [("", 100), ("-N 7", 7), ("-N7 -c max_connections=8 -F", 8), ("--max-connections=9", 9)]
        {
            let arguments = words.split(' ').map(str::to_owned).collect();
            assert_eq!(Postgres { arguments, ..Postgres::new(false) }.max_connections(), expected);
        }
    }
}
