//! What a compose file starts, as plain data.

use history::NodeId;
use parking_lot::Mutex;
pub(crate) use records::plan::ImageRecord;
pub use records::plan::ProjectRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

/// The services of a compose file, as Compose has resolved them. Variables and commands may contain passwords, so only
/// the [`Provisions`] hold any.
#[derive(Debug, Default)]
pub struct Project {
    /// The name that Compose would give the project by itself. A run uses another.
    pub name: String,
    pub compose: Compose,
    /// The services of the active profiles.
    pub services: BTreeMap<String, ComposeService>,
    /// The networks that the services use, by their keys in the file. `default` is listed like any other.
    pub networks: BTreeMap<String, ComposeNetwork>,
    /// The named volumes that the services use, by their keys in the file.
    pub volumes: BTreeMap<String, Volume>,
    pub nodes: BTreeMap<NodeId, ComposeContainer>,
    /// The services that look like set-up jobs, although no other service waits for them.
    pub jobs: Vec<String>,
    /// The services that are no nodes, and whose entry points look like workloads.
    pub drivers: Vec<String>,
    /// Whether the system file has a `setup` command, without which a health check may never pass.
    pub has_setup: bool,
    /// The service in which the client program runs.
    pub client_service: Option<String>,
    pub record: ProjectRecord,
    /// The values that are masked in the run folder.
    pub secrets: Vec<records::values::secrets::Secret>,
    /// The file and line of each key, such as `compose.yaml:12`, by its path.
    pub(super) lines: BTreeMap<Vec<String>, String>,
    /// The engine's ID of each container of the current run.
    pub(super) ids: Mutex<BTreeMap<ComposeContainer, String>>,
}

impl Project {
    /// Returns where a key such as `["services", "db", "networks"]` stands, or else the nearest key above it.
    pub fn line_of(&self, path: &[&str]) -> Option<&str> {
        let path: Vec<String> = path.iter().map(|key| (*key).to_owned()).collect();
        (1..=path.len()).rev().find_map(|end| self.lines.get(&path[..end])).map(String::as_str)
    }

    /// Returns the node of each host name and fixed address. Replicas share their names, so they are left out.
    pub fn node_hosts(&self) -> BTreeMap<String, NodeId> {
        let hosts_of_node =
            |(node, ComposeContainer { service: name, .. }): (&NodeId, &ComposeContainer)| {
                let service = self.services.get(name).filter(|service| service.replicas == 1)?;
                Some(Vec::from_iter(service.hosts(name).map(|host| (host, *node))))
            };
        self.nodes.iter().filter_map(hosts_of_node).flatten().collect()
    }

    /// Records the ID of a container that was just created, so that commands can run in it.
    pub fn set_id(&self, container: ComposeContainer, id: String) {
        self.ids.lock().insert(container, id);
    }

    /// Returns the ID of a container of the current run.
    pub(crate) fn id(&self, container: &ComposeContainer) -> Option<String> {
        self.ids.lock().get(container).cloned()
    }
}

/// The Compose program, with the user's files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Compose {
    /// `docker compose` or `docker-compose`, as words.
    pub(crate) program: Vec<String>,
    /// Every `-f`, `--profile` and `--env-file`, with absolute paths.
    pub arguments: Vec<String>,
    /// Whether this is Compose 1, which is written in Python.
    pub is_legacy: bool,
    /// The `version` that the first file states. Compose 1 needs the same one in every further file.
    pub file_version: Option<String>,
}

impl Compose {
    /// Returns the program with the user's arguments. Further options and a subcommand can follow.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.program[0]);
        command.args(&self.program[1..]).args(&self.arguments);
        command
    }
}

/// One replica of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ComposeContainer {
    pub service: String,
    /// Counts from 1, like the label `com.docker.compose.container-number`.
    pub replica: u16,
}

impl fmt::Display for ComposeContainer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.service, self.replica)
    }
}

/// A service of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComposeService {
    pub replicas: u16,
    /// The name of the image. A service that is only built gets the name that `compose up` gives its image. That name
    /// depends on the project's, so a run must state it as `image`.
    pub image: String,
    pub container_name: Option<String>,
    pub hostname: Option<String>,
    /// The networks that the service joins. Empty if it uses the network of another service, or none.
    pub networks: BTreeMap<String, Attachment>,
    /// The service named by `network_mode: service:…`.
    pub shares_network_of: Option<String>,
    /// Whether the file or the image has a health check that is not disabled.
    pub has_health_check: bool,
    pub depends_on: BTreeMap<String, Condition>,
    /// The keys of `depends_on` that have `required: false`.
    pub optional: BTreeSet<String>,
    /// Whether it has `pid: service:…`, and so ends with that service.
    pub shares_processes: bool,
    /// Whether another service waits for this one to complete.
    pub is_one_shot: bool,
    /// The entries of `volumes` and `tmpfs`.
    pub mounts: Vec<ComposeMount>,
    /// The user's files and folders that the file lets the service change, and that the run mounts read-only.
    pub protected: Vec<ProtectedMount>,
    /// The paths on the machine of the `devices` that it may write to.
    pub devices: Vec<PathBuf>,
    pub pull_policy: Option<String>,
    /// Whether the engine would pass its output on to a log server.
    pub has_log_server: bool,
    pub provisions: Provisions,
}

impl ComposeService {
    /// Returns the names and fixed addresses by which other containers reach the service of this name.
    pub(super) fn hosts<'a>(&'a self, name: &'a str) -> impl Iterator<Item = String> + 'a {
        let Self { container_name, hostname, networks, .. } = self;
        let aliases = networks.values().flat_map(|network| &network.aliases);
        let addresses = networks.values().filter_map(|network| network.address);
        let names = container_name.iter().chain(hostname).chain(aliases).cloned();
        [name.to_owned()]
            .into_iter()
            .chain(names)
            .chain(addresses.map(|address| address.to_string()))
    }
}

/// What Compose gives a container when it starts or stops it. `Debug` shows nothing of it, because of passwords.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Provisions {
    pub files: Vec<InlineFile>,
    pub pre_start: Vec<Hook>,
    pub post_start: Vec<Hook>,
    pub pre_stop: Vec<Hook>,
}

impl fmt::Debug for Provisions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Provisions").finish_non_exhaustive()
    }
}

/// A secret or a config that is copied into a container.
#[derive(Clone, PartialEq, Eq)]
pub struct InlineFile {
    /// The absolute path in the container.
    pub target: String,
    pub content: Vec<u8>,
    pub mode: u32,
    /// The IDs of the user and of the group.
    pub owner: [u32; 2],
}

/// An entry of `pre_start`, `post_start` or `pre_stop`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Hook {
    pub words: Vec<String>,
    pub environment: BTreeMap<String, String>,
    pub user: Option<String>,
    pub folder: Option<String>,
    pub is_privileged: bool,
    /// Only a hook of `pre_start` has an image.
    pub image: Option<String>,
    /// Whether a hook of `pre_start` runs for every replica, and not just for the first.
    pub is_per_replica: bool,
}

/// How a service joins a network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    pub aliases: Vec<String>,
    pub address: Option<Ipv4Addr>,
}

/// What a service waits for before it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Started,
    Healthy,
    Completed,
}

/// Something that is mounted into a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComposeMount {
    pub source: MountSource,
    /// The path in the container.
    pub target: String,
    pub is_read_only: bool,
    /// `z` or `Z`, if the engine labels the source for SELinux.
    pub label: Option<String>,
}

/// A bind mount that the run makes read-only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtectedMount {
    pub source: PathBuf,
    /// The path in the container. Compose 1 replaces an entry only by one that spells this path alike.
    pub target: String,
    pub label: Option<String>,
}

impl ProtectedMount {
    /// Returns the entry of `volumes` that replaces the user's.
    pub fn entry(&self) -> String {
        let label = self.label.as_ref().map_or(String::new(), |label| format!(",{label}"));
        format!("{}:{}:ro{label}", self.source.display(), self.target)
    }
}

/// What a mount shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MountSource {
    /// A key of [`Project::volumes`].
    Volume(String),
    Anonymous,
    /// A path of the machine.
    Bind(PathBuf),
    Tmpfs,
}

/// A network of the file. External networks are refused.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComposeNetwork {
    /// The subnets that the file fixes, such as `10.5.0.0/24`.
    pub subnets: Vec<String>,
    /// The gateways that the file fixes.
    pub gateways: Vec<Ipv4Addr>,
    /// The name that Compose would give the network by itself. A run uses another.
    pub name: String,
    /// Whether its containers get no default route.
    pub is_internal: bool,
}

/// A named volume of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Volume {
    /// Whether the volume belongs to the user. It is never wiped or removed.
    pub is_external: bool,
    /// Whether the file gives it a `name`. Unless the volume is external, a run must replace that name, or it would
    /// use and remove the user's own data.
    pub has_fixed_name: bool,
    /// Whether it has a `driver` other than `local`, or `driver_opts`. Its data may then lie anywhere.
    pub has_own_driver: bool,
}
