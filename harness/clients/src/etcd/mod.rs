//! Unmodified etcd: one process per node, used over its v3 API.
//!
//! No part of etcd is built into the harness. A member runs the `etcd` program of this machine, or
//! the one given by `--bin`. The messages of the API are written by hand ([`api`]).
//!
//! An etcd member has one address for all its peers, so a proxy cannot identify the caller by the
//! address that it dialled. Each member therefore runs in its own network namespace, where proxies
//! take the place of its peers. If namespaces are not available, a member listens on one address
//! and advertises another, and a single proxy for all peers listens on the advertised one.
//!
//! | module | contents |
//! |---|---|
//! | [`answer`] | what each etcd error proves about an attempt |
//! | [`client`] | an operation as several attempts before one deadline, without sessions |
//! | [`probe`] | a member's status, and which node a member ID belongs to |
//! | `administrator` | changes the members and the leader |
//! | `maintenance` | compaction, defragmentation, backups and small thresholds |
//! | `ballast` | large values and cold keys |
//! | `replica` | the digests by which members are compared |
//! | `containers`, `protocol` | lend the client to a compose file and to a system file |
//! | `version` | the version of the etcd program |
//! | [`api`] | the messages and calls |
//!
//! `docs/test/protocols.md` describes etcd for users.
//!
//! Not supported: TLS and authentication without a system file. etcd's own settings
//! can be given after `--`; they are recorded in the plan.

mod administrator;
pub mod answer;
pub mod api;
mod ballast;
pub mod client;
mod containers;
mod maintenance;
pub mod probe;
pub(super) mod protocol;
mod replica;
mod version;

use faults::disk::Promises;
use faults::{Budget, Capability, Member, class_name};
use history::NodeId;
use mechanisms::netns;
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;
use systems::{
    Addressing, ClientObservers, ClientProfile, ClientSettings, FaultProfile, FixedAddresses,
    Installation, NodeAddresses, NodeCommand, NodeProfile, NodeSpec, Probe, Profile, Recovery,
    Selection, Setting, System, Timing,
};
use workloads::KvClient;

/// etcd's default port for peers.
const PEER_PORT: u16 = 2380;
const CLIENT_PORT: u16 = 2379;
/// The default etcd binary, looked up on the PATH.
const PROGRAM: &str = "etcd";
/// Environment variables with this prefix are etcd settings.
const SETTING_PREFIX: &str = "ETCD_";
/// The beginnings of the `ETCD_` variables that are no settings. The first only lets etcd run on an unsupported
/// architecture. Kubernetes gives the others to every pod beside a Service named `etcd`.
const ALLOWED_VARIABLES: [&str; 3] = ["ETCD_UNSUPPORTED_ARCH", "ETCD_SERVICE_", "ETCD_PORT"];
/// etcd requires at least this many heartbeat intervals in an election timeout.
const MIN_HEARTBEATS: u32 = 5;
/// The longest election timeout that etcd accepts.
const LONGEST_ELECTION: Duration = Duration::from_secs(50);

/// The log line of a recovered panic. A Go panic normally ends the process, and the harness notices
/// the exit. A panic in an HTTP handler only logs this line.
const SURVIVED_PANIC: &str = "http: panic serving";

/// A system whose members run etcd, with the same program and additional arguments for all members.
pub struct Etcd {
    program: Option<PathBuf>,
    arguments: Vec<String>,
    /// The names of the members, if they are containers.
    hosts: Option<probe::Hosts>,
    version: OnceLock<Result<String, Failure>>,
    /// Only written once, so a panic cannot leave it half changed.
    profile: AssertUnwindSafe<OnceLock<Profile>>,
}

/// Makes the program's path absolute. A name without a folder stays as it is, because it is looked
/// up on the PATH.
fn absolute_program(program: &Path) -> Result<PathBuf, Failure> {
    if program.components().count() == 1 {
        return Ok(program.to_owned());
    }
    std::path::absolute(program)
        .map_err(|e| Failure::usage(format!("`--bin {}` means nothing: {e}", program.display())))
}

impl Etcd {
    pub const fn new(program: Option<PathBuf>, arguments: Vec<String>) -> Self {
        Self {
            program,
            arguments,
            hosts: None,
            version: OnceLock::new(),
            profile: AssertUnwindSafe(OnceLock::new()),
        }
    }

    pub(super) fn create(selection: &Selection) -> Result<Box<dyn System + Send>, Failure> {
        let program = selection.program.as_deref().map(absolute_program).transpose()?;
        Ok(Box::new(Self::new(program, selection.arguments.clone())))
    }

    fn path(&self) -> &Path {
        self.program.as_deref().unwrap_or(Path::new(PROGRAM))
    }
}

impl fmt::Debug for Etcd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Etcd").field(&self.path()).field(&self.arguments).finish()
    }
}

impl System for Etcd {
    fn profile(&self) -> &Profile {
        self.profile.get_or_init(|| profile(self.path()))
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        let settings = &spec.settings;
        let url = |address: SocketAddr| format!("http://{address}");
        let FixedAddresses { own, known } = spec.addresses.unwrap_or_else(|| home(spec.node));
        let mut members: BTreeMap<NodeId, SocketAddr> = spec.peers.clone();
        members.insert(spec.node, known);
        let name = administrator::name(Member { node: spec.node, incarnation: spec.incarnation });
        // A new member finds the others in this list by their addresses, whatever their names.
        let members = members.iter().map(|(node, at)| {
            let name = if *node == spec.node { name.clone() } else { node.to_string() };
            format!("{name}={}", url(*at))
        });

        let mut args = Vec::new();
        let mut flag = |name: &str, value: String| args.push(format!("--{name}={value}"));
        flag("name", name.clone());
        flag("data-dir", spec.data.display().to_string());
        flag("listen-peer-urls", url(own.peer));
        flag("initial-advertise-peer-urls", url(known));
        flag("listen-client-urls", url(own.client));
        flag("advertise-client-urls", url(own.client));
        flag("initial-cluster", members.collect::<Vec<_>>().join(","));
        flag(
            "initial-cluster-state",
            if spec.incarnation == 0 { "new" } else { "existing" }.to_owned(),
        );

        if settings.replaceable {
            // etcd would refuse every change until all members have been connected for five seconds.
            flag("strict-reconfig-check", "false".to_owned());
        }

        flag("heartbeat-interval", settings.heartbeat.as_millis().to_string());
        flag("election-timeout", settings.election.as_millis().to_string());
        if let Some(pre_vote) = settings.pre_vote {
            flag("pre-vote", pre_vote.to_string());
        }
        if let Some(entries) = settings.snapshot_every {
            flag("snapshot-count", entries.to_string());
        }

        flag("logger", "zap".to_owned());
        flag("log-outputs", "stderr".to_owned());

        // The user's arguments come last, so that they override the flags above.
        args.extend(self.arguments.iter().cloned());
        NodeCommand { program: spec.program_or(self.path()), args, env: Vec::new() }
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(
            client::EtcdClient::new(settings, observers.revisions.clone())
                .with_varied_requests(self.hosts.is_none() && ballast::fits(&self.arguments))
                .with_hosts(self.hosts.clone()),
        )
    }

    fn probe(&self, _: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(probe::EtcdProbe::new(address).with_hosts(self.hosts.clone()))
    }

    fn check_prerequisites(&self) -> Result<Installation, Failure> {
        let version = self.version.get_or_init(|| version::read_version(self.path())).clone()?;
        refuse_settings(std::env::vars_os().map(|(name, _)| name))?;
        Ok(Installation::new(Some(version), None))
    }

    fn check(&self, setting: Setting) -> Result<(), Failure> {
        if let Setting::Timing(timing) = setting { check_timing(timing) } else { Ok(()) }
    }

    /// etcd needs a majority of its members, and syncs each write before it acknowledges the write.
    /// It does not claim to detect damage in its database file. Keys depend on no clock. Leases depend on the rate of the
    /// leader's monotonic clock, and the workload `lock` allows for twice the drift of this budget.
    fn fault_budget(&self, nodes: u16) -> Budget {
        let majority = Budget::majority(usize::from(nodes));
        // A single member serves again after its restart.
        let least_down = usize::from(nodes == 1);
        Budget { down: majority.down.max(least_down), damaged: 0, ..majority }
    }
}

fn clients() -> ClientProfile {
    let workloads = vec!["kv", "register", workloads::api::NAME];
    ClientProfile { workloads, is_store: true, has_revisions: true, ..ClientProfile::default() }
}

fn profile(program: &Path) -> Profile {
    let about = "unmodified etcd (3.4 or later), each member in a network namespace of its own where that is allowed; `--bin` names its program";
    let mut faults = FaultProfile::default();
    faults.capabilities = vec![
        Capability::Cut,
        Capability::Kill,
        Capability::Pause,
        Capability::Disk,
        Capability::Clock,
        Capability::Membership,
        Capability::Transfer,
    ];
    faults.not_survived = vec![(
        class_name::DISK_FULL.to_owned(),
        "a member of etcd ends by itself when it finds no space",
    )];
    // etcd omits the sync of the parent folder that POSIX requires after creating a data folder.
    faults.disk_promises = Promises::Ext4;
    // This leaves time for a few failed elections, and for members to reconnect. Members retry every 100 ms at
    // first, and then back off.
    faults.recovery = Recovery::claimed(Duration::from_secs(30), 30);

    Profile {
        nodes: NodeProfile {
            addressing: Addressing::OneAddress {
                peers: vec![PEER_PORT],
                client: CLIENT_PORT,
                unshared: None,
            },
            has_leaders: true,
            program: Some(program.to_owned()),
            has_variants: true,
            // A leader that receives SIGTERM first transfers its leadership. If too few members are left, it waits
            // seven seconds for the transfer.
            is_killed_at_the_end: true,
            crash_marks: vec![SURVIVED_PANIC.to_owned()],
            takes_settings: true,
            // These are etcd's own defaults.
            timing: Timing {
                heartbeat: Duration::from_millis(100),
                election: Duration::from_secs(1),
            },
            has_pre_vote: true,
            is_added_before_start: true,
            ..NodeProfile::default()
        },
        clients: clients(),
        faults,
        administrator: Box::new(|| Some(Box::new(administrator::EtcdAdministrator::default()))),
        maintenance: maintenance::classes(),
        thresholds: Some(maintenance::thresholds),
        recognizer: Some(containers::RECOGNIZER),
        ..Profile::new("etcd", about)
    }
}

/// Checks etcd's own limits, so that an error is reported before anything starts.
fn check_timing(timing: Timing) -> Result<(), Failure> {
    let text = records::values::duration::text;
    for time in [timing.heartbeat, timing.election] {
        if !time.as_micros().is_multiple_of(1000) {
            let time = text(time);
            return Err(Failure::usage(format!("{time}: etcd counts in whole milliseconds")));
        }
    }
    if timing.election < timing.heartbeat * MIN_HEARTBEATS {
        let election = text(timing.election);
        let heartbeat = text(timing.heartbeat);
        return Err(Failure::usage(format!(
                "`--election {election}` with heartbeats of {heartbeat}: etcd asks for at least {MIN_HEARTBEATS} heartbeats in an election timeout"
            ))
            .hint(format!("give `--election` at least {}", text(timing.heartbeat * MIN_HEARTBEATS))));
    }
    if timing.election > LONGEST_ELECTION {
        let election = text(timing.election);
        let most = text(LONGEST_ELECTION);
        return Err(Failure::usage(format!("`--election {election}`: etcd takes at most {most}")));
    }
    Ok(())
}

/// Returns the addresses of a member in its own network namespace.
fn home(node: NodeId) -> FixedAddresses {
    let at = |port| (netns::address(node), port).into();
    FixedAddresses {
        own: NodeAddresses { peer: at(PEER_PORT), client: at(CLIENT_PORT) },
        known: at(PEER_PORT),
    }
}

/// Refuses etcd settings in the environment. Members would inherit them, but the plan would not
/// record them.
fn refuse_settings(names: impl Iterator<Item = OsString>) -> Result<(), Failure> {
    let mut names = names.map(|name| name.to_string_lossy().into_owned());
    let is_allowed = |name: &str| ALLOWED_VARIABLES.iter().any(|start| name.starts_with(start));
    match names.find(|name| name.starts_with(SETTING_PREFIX) && !is_allowed(name)) {
        None => Ok(()),
        Some(name) => Err(Failure::usage(format!(
            "the environment variable `{name}` would change how etcd behaves without being recorded in the plan"
        ))
        .hint("unset it, and give etcd's own flags after `--`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use systems::NodeSettings;

    static ON_PATH: Etcd = Etcd::new(None, Vec::new());

    fn spec(node: u16, settings: NodeSettings) -> NodeSpec {
        let peers = (1..=3).map(NodeId).filter(|peer| peer.0 != node);
        NodeSpec {
            host: None,
            node: NodeId(node),
            incarnation: 0,
            addresses: Some(home(NodeId(node))),
            peers: peers.map(|peer| (peer, home(peer).known)).collect(),
            data: PathBuf::from("/run/n2/data"),
            bug_counters: PathBuf::from("/run/n2/marks"),
            settings,
        }
    }

    #[test]
    fn a_member_is_started_like_this() {
        let settings = NodeSettings {
            election: Duration::from_millis(1000),
            pre_vote: Some(true),
            snapshot_every: Some(500),
            ..NodeSettings::default()
        };
        let arguments = vec!["--auto-compaction-retention=1".to_owned()];
        let system = Etcd::new(Some(PathBuf::from("/opt/etcd")), arguments);

        let command = system.command(&spec(2, settings));
        assert_eq!(command.program, Path::new("/opt/etcd"));
        assert_eq!(
            command.args,
            [
                "--name=n2",
                "--data-dir=/run/n2/data",
                "--listen-peer-urls=http://10.77.0.2:2380",
                "--initial-advertise-peer-urls=http://10.77.0.2:2380",
                "--listen-client-urls=http://10.77.0.2:2379",
                "--advertise-client-urls=http://10.77.0.2:2379",
                "--initial-cluster=n1=http://10.77.0.1:2380,n2=http://10.77.0.2:2380,n3=http://10.77.0.3:2380",
                "--initial-cluster-state=new",
                "--heartbeat-interval=100",
                "--election-timeout=1000",
                "--pre-vote=true",
                "--snapshot-count=500",
                "--logger=zap",
                "--log-outputs=stderr",
                "--auto-compaction-retention=1",
            ]
        );
        assert!(command.env.is_empty());
    }

    #[test]
    fn a_member_listens_where_it_lives_and_advertises_where_it_is_known() {
        let mut spec = spec(2, NodeSettings::default());
        let at = |text: &str| text.parse::<SocketAddr>().unwrap();
        let own = NodeAddresses { peer: at("127.130.5.2:2380"), client: at("127.130.5.2:2379") };
        spec.addresses = Some(FixedAddresses { own, known: at("127.130.4.2:2380") });
        let args = ON_PATH.command(&spec).args;
        for wanted in [
            "--listen-peer-urls=http://127.130.5.2:2380",
            "--initial-advertise-peer-urls=http://127.130.4.2:2380",
            "--listen-client-urls=http://127.130.5.2:2379",
            "--initial-cluster=n1=http://10.77.0.1:2380,n2=http://127.130.4.2:2380,n3=http://10.77.0.3:2380",
        ] {
            assert!(args.iter().any(|arg| arg == wanted), "{wanted}: {args:?}");
        }
    }

    #[test]
    fn all_members_are_told_the_same_cluster_and_only_what_was_chosen() {
        let cluster = |node| {
            let args = ON_PATH.command(&spec(node, NodeSettings::default())).args;
            assert!(!args.iter().any(|a| a.contains("pre-vote") || a.contains("snapshot")));
            args.into_iter().find(|arg| arg.starts_with("--initial-cluster=")).unwrap()
        };
        assert!(cluster(1) == cluster(2) && cluster(2) == cluster(3));
        assert_eq!(ON_PATH.path(), Path::new("etcd"));
    }

    #[test]
    fn a_program_with_a_folder_becomes_absolute() {
        assert!(absolute_program(Path::new("bin/etcd")).unwrap().is_absolute());
        let on_path = Path::new("etcd-3.5");
        assert_eq!(absolute_program(on_path).unwrap(), on_path);
    }

    #[test]
    fn timings_that_etcd_refuses_are_refused() {
        let check = |heartbeat, election| {
            let [heartbeat, election] = [heartbeat, election].map(Duration::from_millis);
            check_timing(Timing { heartbeat, election }).map_err(|f| f.message)
        };
        assert_eq!(check(100, 500), Ok(()));
        assert_eq!(check(100, 50_000), Ok(()));

        let said = check(100, 499).unwrap_err();
        assert!(said.contains("at least 5 heartbeats in an election timeout"), "{said}");
        assert!(check(100, 50_001).unwrap_err().contains("at most 50s"));

        let odd =
            Timing { heartbeat: Duration::from_micros(7500), ..ON_PATH.profile().nodes.timing };
        assert!(
            check_timing(odd).is_err() && check_timing(ON_PATH.profile().nodes.timing).is_ok(),
            "etcd takes only whole milliseconds"
        );
    }

    #[test]
    fn a_full_disk_is_not_what_it_claims_to_survive() {
        for fault in faults::registry::all() {
            let spared = ON_PATH.profile().faults.why_not_survived(fault.name()).is_some();
            assert_eq!(
                spared,
                ["disk-full", "truncate"].contains(&fault.name()),
                "{}",
                fault.name()
            );
        }

        assert!(faults::registry::by_name("disk-full").is_some());
        assert_eq!(ON_PATH.fault_budget(3).damaged, 0);
    }

    #[test]
    fn settings_in_the_environment_are_refused() {
        let refuse = |names: &[&str]| refuse_settings(names.iter().map(OsString::from));
        assert!(refuse(&["PATH", "ETCDCTL_API", "ETCD_UNSUPPORTED_ARCH"]).is_ok());
        assert!(refuse(&["ETCD_SERVICE_HOST", "ETCD_PORT_2379_TCP"]).is_ok(), "a pod has these");
        let said = refuse(&["PATH", "ETCD_UNSAFE_NO_FSYNC"]).unwrap_err().message;
        assert!(said.contains("`ETCD_UNSAFE_NO_FSYNC`"), "{said}");
    }
}
