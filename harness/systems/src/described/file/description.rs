//! What a system file says after all checks, and what holds where it says nothing.

use super::super::command::{Command, OWN_CONTAINER};
use super::kinds::KindKeys;
use super::{claims, client, folders, lifecycle, own_faults, programs, workloads};
use crate::{KindProfile, Profile};
use faults::disk::Promises;
use faults::{Budget, Capability, NodeKind};
use history::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The contents of a system's file, after all checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Description {
    pub(in super::super) name: String,
    pub(in super::super) about: String,
    pub(in super::super) version: Version,
    /// Required programs, each with the package that contains it.
    pub(in super::super) needs: BTreeMap<String, String>,
    /// The kinds of node, the main one first. There is at least one.
    pub(in super::super) kinds: Vec<KindKeys>,
    /// `None` if the client is written in Rust.
    pub(in super::super) client: Option<Command>,
    /// The key `client`, if it names a protocol instead of a command.
    pub(in super::super) protocol: Option<client::ClientKey>,
    /// The key `raft`, as a table.
    pub(in super::super) raft: Option<client::ClientKey>,
    pub(in super::super) capabilities: Vec<Capability>,
    /// The fault classes that the system does not claim to survive.
    pub(in super::super) does_not_survive: Vec<String>,
    /// What the nodes' file system guarantees after a power loss.
    pub(in super::super) file_system: Promises,
    /// How long after a fault every node must serve requests again.
    pub(in super::super) recovery_limit: Duration,
    /// Whether the file sets the recovery limit. Only then is a late recovery a violation.
    pub(in super::super) claims_recovery: bool,
    /// Whether the nodes can listen on one address and advertise another.
    pub(in super::super) shareable: bool,
    pub(in super::super) workloads: Vec<&'static str>,
    /// Whether the file has the key `workloads`.
    pub(in super::super) lists_workloads: bool,
    /// The operations that the client supports, or `None` if it supports all.
    pub(in super::super) operations: Option<Vec<&'static str>>,
    /// The fields that the workload `api` does not compare.
    pub(in super::super) ignored_paths: Vec<String>,
    /// The consistency model that the system promises.
    pub(in super::super) consistency: Option<&'static str>,
    pub(in super::super) crashes: Vec<String>,
    pub(in super::super) claims: claims::Claims,
    /// How long the other nodes need to take over from a node that is cut off.
    pub(super) failover: Option<Duration>,
    pub(super) is_leaderless: bool,
    pub(super) uses_udp: bool,
    /// The TCP ports outside the test's network that nodes and clients may reach.
    pub(super) reach: Vec<SocketAddrV4>,
    pub(in super::super) folders: folders::Folders,
    pub(in super::super) lifecycle: lifecycle::LifecycleKeys,
    pub(in super::super) programs: programs::ProgramKeys,
    pub(in super::super) own_faults: Vec<own_faults::OwnFault>,
    /// The folder that contains the file.
    pub(in super::super) here: PathBuf,
    /// The nodes whose addresses the commands use, each with the line and the key of the command.
    pub(super) named: Vec<(usize, String, NodeId)>,
}

impl Description {
    /// Returns the defaults of all keys.
    pub(super) fn new(here: &Path, folders: folders::Folders) -> Self {
        let start_limit = Duration::from_secs(120);
        Self {
            kinds: vec![KindKeys::default()],
            capabilities: vec![Capability::Cut, Capability::Kill, Capability::Pause],
            // Most programs are run on ext4, and some rely on its guarantees without documenting it.
            file_system: Promises::Ext4,
            recovery_limit: Duration::from_secs(30),
            workloads: workloads::DEFAULT_WORKLOADS.to_vec(),
            lifecycle: lifecycle::LifecycleKeys { start_limit, ..Default::default() },
            folders,
            here: here.to_owned(),
            ..Self::default()
        }
    }

    /// Adds the claims to the system's profile, and the values that only the rest of the harness uses.
    pub(in super::super) fn add_to(&self, profile: &mut Profile) {
        self.claims.add_to(profile);
        profile.faults.stated_claims = claims::stated(self);
        profile.failover = self.failover;
        profile.is_leaderless = self.is_leaderless;
        profile.uses_udp = self.uses_udp;
        profile.reach = self.reach.clone();
    }

    /// Returns whether no fault may take a stored vote from a node. An own fault could delete any file.
    pub(in super::super) fn keeps_votes(&self) -> bool {
        self.claims.durable && !self.claims.survives_damage && self.own_faults.is_empty()
    }

    /// Returns the kind that the keys at the top of the file describe.
    pub(in super::super) fn main(&self) -> &KindKeys {
        &self.kinds[0]
    }

    /// Returns the kind of a node.
    pub(in super::super) fn kind_of(&self, node: NodeId) -> &KindKeys {
        let found = self.numbered_kinds().find(|(_, nodes)| nodes.contains(&node));
        found.map_or(self.main(), |(kind, _)| kind)
    }

    /// Returns each kind with its nodes. Returns nothing for a single kind, whose size the run chooses.
    pub(in super::super) fn numbered_kinds(
        &self,
    ) -> impl Iterator<Item = (&KindKeys, Vec<NodeId>)> {
        let mut numbers = (1..).map(NodeId);
        let kinds: &[KindKeys] = if self.kinds.len() > 1 { &self.kinds } else { &[] };
        kinds.iter().map(move |kind| {
            (kind, numbers.by_ref().take(kind.count.unwrap_or_default().into()).collect())
        })
    }

    /// Returns what the rest of the harness knows about several kinds.
    pub(in super::super) fn kind_profiles(&self) -> Vec<KindProfile> {
        let profile = |(keys, nodes): (&KindKeys, _)| KindProfile {
            kind: NodeKind::new(&keys.name, nodes, self.budget_of(keys, keys.count.unwrap_or(0))),
            ports: keys.ports.clone(),
            has_probe: keys.probe.is_some(),
        };
        self.numbered_kinds().map(profile).collect()
    }

    /// Returns the default number of nodes of all kinds together.
    pub(in super::super) fn count(&self) -> Option<u16> {
        self.kinds.iter().map(|kind| kind.count).sum()
    }

    /// Returns the budget for faults that may hit nodes of any kind.
    pub(in super::super) fn budget(&self, nodes: u16) -> Budget {
        let budgets = self.kind_profiles().into_iter().map(|profile| profile.kind.budget);
        match budgets.map(|budget| budget.down).min() {
            Some(down) => {
                self.claims.extend(Budget { down, crash: down, ..Budget::default() }, nodes)
            }
            None => self.budget_of(self.main(), nodes),
        }
    }

    /// Returns the fault budget of a kind. A single-node system claims that its node can be stopped and restarted
    /// without losing data, unless the file says otherwise. Beside other kinds, a kind may be lost altogether.
    fn budget_of(&self, kind: &KindKeys, nodes: u16) -> Budget {
        let tolerating = |down| Budget { down, crash: down, ..Budget::default() };
        let budget = match (self.count(), nodes, kind.survives) {
            (Some(1), 1, ToleratedFailures::Minority) => tolerating(1),
            (_, _, ToleratedFailures::Nodes(count)) if self.kinds.len() > 1 => tolerating(count),
            _ => kind.survives.budget(nodes),
        };
        let extended = self.claims.extend(budget, nodes);
        // `durable` lets a single node be down. Among several kinds that node may be a proxy, which
        // the claim does not cover, so `down` stays as it was.
        if self.kinds.len() > 1 { Budget { down: budget.down, ..extended } } else { extended }
    }

    /// Returns all commands of the file.
    pub(in super::super) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.commands_of_nodes().chain(self.commands_of_clients())
    }

    /// Returns the commands that run on the machine of a node.
    pub(in super::super) fn commands_of_nodes(&self) -> impl Iterator<Item = &Command> {
        let version = match &self.version {
            Version::Command(command) => Some(command),
            Version::Unknown | Version::Text(_) => None,
        };
        let general = self.kinds.iter().flat_map(KindKeys::commands);
        let of_faults =
            self.own_faults.iter().flat_map(|fault| &fault.commands).map(|(_, command)| command);
        general.chain(version).chain(self.lifecycle.node_commands()).chain(of_faults)
    }

    /// Returns whether the file has a key that lets each node run in a folder of its own. `start_limit` does not count,
    /// because raising it must not move the nodes of a file that relies on the working directory of the harness.
    pub(in super::super) fn wants_folders(&self) -> bool {
        let keys = &self.lifecycle;
        self.kinds.len() > 1
            || self.main().wants_folders()
            || keys.setup.is_some()
            || !keys.variables.is_empty()
            || !keys.nodes.is_empty()
    }

    /// Returns the commands that run beside the harness.
    pub(in super::super) fn commands_of_clients(&self) -> impl Iterator<Item = &Command> {
        let programs = &self.programs;
        [&self.client, &programs.workload, &programs.check, &self.lifecycle.setup]
            .into_iter()
            .flatten()
    }

    /// Returns the services that commands run in. A node's own container is not listed.
    pub(crate) fn services(&self) -> impl Iterator<Item = &str> {
        self.commands().filter_map(Command::service).filter(|name| *name != OWN_CONTAINER)
    }

    /// Checks that the voters and witnesses under `raft` exist. A voter too many would raise the majority.
    fn check_voters(&self, nodes: u16) -> Result<(), String> {
        let keys =
            ["voters", "witnesses"].into_iter().filter_map(|key| self.raft.as_ref()?.get(key));
        for item in keys.flat_map(client::ClientKey::items) {
            if let Some(Ok(node)) = item.value.as_str().map(str::parse::<NodeId>)
                && node.0 > nodes
            {
                return Err(item.wrong(&format!("with `--nodes {nodes}` there is no {node}")));
            }
        }
        Ok(())
    }

    /// Checks everything in the file that depends on the number of nodes.
    ///
    /// # Errors
    /// Says what is wrong, with its line.
    pub(in super::super) fn check_nodes(&self, nodes: u16) -> Result<(), String> {
        // `named` has each node that a placeholder refers to, with the line and the key.
        let unknown = self.named.iter().find(|(_, _, node)| !(1..=nodes).contains(&node.0));
        if let Some((line, word, node)) = unknown {
            let there = match nodes {
                1 => "there is only n1".to_owned(),
                _ => format!("there are n1 to n{nodes}"),
            };
            return Err(format!(
                "line {line}: `{word}`: `{{address:{node}}}` refers to a node that does not exist; with `--nodes {nodes}` {there}"
            ));
        }

        self.check_voters(nodes)?;
        if self.kinds.len() > 1 {
            return self.check_kinds(nodes);
        }
        match self.main().survives {
            ToleratedFailures::Nodes(count) if count >= usize::from(nodes) => {
                let line = self.main().survives_line;
                let most = nodes.saturating_sub(1);
                Err(format!(
                    "line {line}: `survives`: with `--nodes {nodes}` at most {most} can be down while the others continue, not {count}"
                ))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the kinds have `total` nodes together, and that none claims to lose more nodes than it has.
    fn check_kinds(&self, total: u16) -> Result<(), String> {
        if self.count() != Some(total) {
            return Err(format!(
                "`--nodes {total}`: each kind has its own number of nodes; change `nodes` in the file"
            ));
        }
        for (KindKeys { name, survives, survives_line: line, .. }, nodes) in self.numbered_kinds() {
            if matches!(survives, ToleratedFailures::Nodes(count) if *count > nodes.len()) {
                let most = nodes.len();
                return Err(format!("line {line}: `survives`: the kind `{name}` has only {most}"));
            }
        }
        Ok(())
    }
}

/// Where the system's version comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in super::super) enum Version {
    /// The file does not contain the version.
    #[default]
    Unknown,
    /// The file contains the version as text.
    Text(String),
    /// The first line that this command prints is the version.
    Command(Command),
}

/// How many nodes may be down or partitioned away at once while the others continue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in super::super) enum ToleratedFailures {
    /// Any number of nodes that leaves a majority.
    #[default]
    Minority,
    /// This number of nodes.
    Nodes(usize),
}

impl ToleratedFailures {
    /// Returns the fault budget. Other keys add claims about damaged files and clocks. A file
    /// claims that no data is lost as long as at most `survives` nodes have crashed.
    pub(in super::super) fn budget(self, nodes: u16) -> Budget {
        let nodes = usize::from(nodes);
        let down = match self {
            Self::Minority => nodes.saturating_sub(1) / 2,
            Self::Nodes(count) => count.min(nodes.saturating_sub(1)),
        };
        Budget { down, crash: down, ..Budget::default() }
    }
}
