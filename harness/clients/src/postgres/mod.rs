//! Unmodified PostgreSQL: one server, or a primary with asynchronous replicas.
//!
//! | module | contents |
//! |---|---|
//! | `installation` | where the programs are, and whether they can be used |
//! | `sandbox` | how a program is started: without root, and with private shared memory |
//! | `answer`, `connection` | a connection to a server or a pooler, and what its answers say |
//! | `probe` | a server's role and its position in the log |
//! | `statements` | the tables, and the SQL of each operation |
//! | `schemas` | other schemas for the same tables |
//! | `objects` | the requests of the workload `api`, and the state of a table |
//! | `client` | which server gets a transaction, and what each error proves |
//! | `maintenance` | checkpoints, vacuums, new indexes and small thresholds |
//! | `containers`, `protocol` | lend the client to a compose file and to a system file |
//! | `tables` | creates the tables on the servers of such files |
//! | [`node`] | the process that creates a database, runs the server and fails over |
//!
//! PostgreSQL never promotes a replica by itself, and neither does the system `postgres`. The system
//! `postgres-failover` does, and loses commits as the manual warns. Not supported: synchronous and logical
//! replication.
//!
//! The primary keeps 256 MB of log, so that replicas can catch up after a fault. The content of
//! cold keys and large values is not checked.

mod answer;
mod client;
mod connection;
mod containers;
mod installation;
mod maintenance;
pub mod node;
mod objects;
mod probe;
pub(super) mod protocol;
mod sandbox;
mod schemas;
mod statements;
mod tables;

use connection::Login;
use faults::disk::Promises;
use faults::{Budget, Capability, Target, class_name};
use installation::Installation;
use probe::StatusProbe;
use records::plan::built_in::postgres::{FIRST_PRIMARY, REPLICA_LEVEL, primary_level};
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;
use systems::{
    ClientObservers, ClientProfile, ClientSettings, FaultProfile, Isolation, NodeAddresses,
    NodeCommand, NodeProfile, NodeSpec, OWN_PROGRAM, Probe, Profile, READY_FD, Selection, Setting,
    System,
};
use workloads::{KvClient, Workload};

/// PostgreSQL's default for `max_connections`.
const DEFAULT_CONNECTIONS: usize = 100;
/// How many connections a server needs per node, for status requests, recovery checks and final reads.
const CONNECTIONS_PER_NODE: usize = 5;

/// A system whose nodes run PostgreSQL.
pub(super) struct Postgres {
    has_failover: bool,
    isolation: Isolation,
    program: Option<PathBuf>,
    arguments: Vec<String>,
    installation: OnceLock<Result<Installation, Failure>>,
    /// The login from a compose file. The servers are then its containers.
    login: Option<Login>,
    profile: Profile,
}

impl Postgres {
    pub(super) fn new(selection: &Selection, has_failover: bool) -> Self {
        let isolation = selection.isolation.unwrap_or(Isolation::Serializable);
        Self {
            has_failover,
            isolation,
            program: selection.program.clone(),
            arguments: selection.arguments.clone(),
            installation: OnceLock::new(),
            login: None,
            profile: profile(has_failover, isolation),
        }
    }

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

    fn check_clients(&self, clients: usize, nodes: u16) -> Result<(), Failure> {
        let needed = clients + CONNECTIONS_PER_NODE * usize::from(nodes);
        let most = self.max_connections();
        if needed <= most {
            return Ok(());
        }
        // Only the servers of a compose file have a `login`.
        let setting = match self.login {
            Some(_) => format!("`-c max_connections={needed}` to the service's command"),
            None => format!("`-- -c max_connections={needed}`"),
        };
        Err(Failure::usage(format!(
            "PostgreSQL would run out of connections: `--clients {clients}` needs {needed}, and `max_connections` is {most}"
        ))
        .hint(format!("add {setting}, or use fewer `--clients`")))
    }

    fn installation(&self) -> Result<&Installation, &Failure> {
        self.installation.get_or_init(|| Installation::find(self.program.as_deref())).as_ref()
    }

    fn password(&self) -> &str {
        self.installation().map_or("", |found| &found.password)
    }

    fn login(&self) -> Login {
        self.login.clone().unwrap_or_else(|| Login::superuser(self.password()))
    }

    /// Returns the value of `max_connections`, which the arguments may set.
    fn max_connections(&self) -> usize {
        // `-N 50`, `-N50` and `--max-connections=50` all become `max_connections=50`. The last one counts.
        let words = self.arguments.join(" ").replace("-N ", "-N").replace("-N", "max_connections=");
        let words = words.replace('-', "_");
        let given = words.rsplit_once("max_connections=");
        let given = given.and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
        given.unwrap_or(DEFAULT_CONNECTIONS)
    }
}

impl System for Postgres {
    fn profile(&self) -> &Profile {
        &self.profile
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
        args.extend(self.installation().map(|found| found.log_retention().to_owned()));
        args.extend(self.arguments.iter().cloned());
        let env = vec![(sandbox::PASSWORD_VARIABLE.to_owned(), self.password().to_owned())];
        NodeCommand { program: PathBuf::from(OWN_PROGRAM), args, env }
    }

    fn client(&self, settings: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        let client = client::PostgresClient::new(settings, self.isolation, self.login());
        Box::new(client.with_varied_requests(self.login.is_none()))
    }

    fn probe(&self, _: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(StatusProbe::new(address, self.login()))
    }

    fn ready(&self, line: &str) -> Result<NodeAddresses, String> {
        let address = line.parse().map_err(|_| format!("unexpected ready line: {line}"))?;
        Ok(NodeAddresses { peer: address, client: address })
    }

    fn check_prerequisites(&self) -> Result<systems::Installation, Failure> {
        let version = Some(self.installation().map_err(Clone::clone)?.version.clone());
        let warning = "replication is asynchronous, so a failover may lose commits; PostgreSQL's manual says so";
        Ok(systems::Installation::new(version, self.has_failover.then(|| warning.to_owned())))
    }

    fn check(&self, setting: Setting) -> Result<(), Failure> {
        match setting {
            Setting::Nodes(nodes) => self.check_nodes(nodes),
            Setting::Clients { clients, nodes } => self.check_clients(clients, nodes),
            _ => Ok(()),
        }
    }

    /// A server needs no quorum, and keeps its commits through any crash. So the budget allows even a single-node
    /// system to go down. Snapshots are made of transaction IDs, so isolation depends on no clock.
    fn fault_budget(&self, nodes: u16) -> Budget {
        let majority = Budget::majority(usize::from(nodes));
        Budget { down: majority.down.max(1), damaged: 0, ..majority }
    }

    /// This is the level of the whole history. With replicas, [`Primary`] adds that of the writers.
    fn consistency(&self, workload: &dyn Workload, nodes: u16) -> Option<&'static str> {
        let is_weakened = nodes > 1 && self.isolation > Isolation::ReadCommitted;
        let level = if is_weakened { REPLICA_LEVEL } else { primary_level(self.isolation) };
        has_levels(workload).then_some(level)
    }
}

/// Returns whether a workload is judged by an isolation level.
fn has_levels(workload: &dyn Workload) -> bool {
    !["bank", workloads::api::NAME].contains(&workload.name())
}

fn clients(isolation: Isolation) -> ClientProfile {
    ClientProfile {
        workloads: vec!["append", "rw-register", "predicate", "bank", workloads::api::NAME],
        default_workload: "append",
        isolation: Some(isolation),
        ..ClientProfile::default()
    }
}

fn profile(has_failover: bool, isolation: Isolation) -> Profile {
    let (name, about) = match has_failover {
        false => (
            "postgres",
            "unmodified PostgreSQL (12 or later) at an `--isolation` level; more `--nodes` are replicas",
        ),
        true => (
            "postgres-failover",
            "the same, but a replica replaces an unreachable primary, which loses commits",
        ),
    };

    let mut faults = FaultProfile::default();
    faults.not_survived = vec![(
        class_name::DISK_FULL.to_owned(),
        "PostgreSQL shuts down when its log finds no space",
    )];
    faults.disk_promises = Promises::Ext4;
    // The failover is the harness's own, so PostgreSQL is not to blame if it is slow.
    faults.recovery.is_claimed = !has_failover;
    faults.capabilities.push(Capability::Clock);
    if !has_failover {
        faults.capabilities.push(Capability::Disk);
    }

    Profile {
        nodes: NodeProfile {
            default_count: Some(if has_failover { 3 } else { 1 }),
            has_leaders: has_failover,
            may_have_replicas: true,
            // The server syncs hundreds of files whenever it creates, copies or recovers a database.
            ready_limit: Some(Duration::from_secs(120)),
            ..NodeProfile::default()
        },
        clients: clients(isolation),
        faults,
        maintenance: maintenance::classes(if has_failover {
            Target::Leader
        } else {
            Target::Node(FIRST_PRIMARY)
        }),
        thresholds: Some(maintenance::thresholds),
        is_leaderless: !has_failover,
        recognizer: (!has_failover).then_some(containers::RECOGNIZER),
        ..Profile::new(name, about)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_level_is_judged_by_what_the_manual_promises() {
        let append = workloads::by_name("append").unwrap();
        for (isolation, promises) in [
            // The promises are those with one node, and with a replica.
            (Isolation::ReadCommitted, ["read-committed", "read-committed"]),
            (Isolation::RepeatableRead, ["snapshot-isolation", "read-atomic"]),
            (Isolation::Serializable, ["serializable", "read-atomic"]),
        ] {
            let system = Postgres { isolation, ..Postgres::new(&Selection::default(), false) };
            assert_eq!([1, 2].map(|nodes| system.consistency(append, nodes).unwrap()), promises);
        }
    }

    #[test]
    fn the_last_limit_of_connections_counts_in_any_spelling() {
        for (words, expected) in
            [("", 100), ("-N 7", 7), ("-N7 -c max_connections=8 -F", 8), ("--max-connections=9", 9)]
        {
            let arguments = words.split(' ').map(str::to_owned).collect();
            assert_eq!(
                Postgres { arguments, ..Postgres::new(&Selection::default(), false) }
                    .max_connections(),
                expected
            );
        }
    }
}
