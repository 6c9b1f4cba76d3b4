//! What is under test: the trait [`System`], and the systems that files describe.
//!
//! A system says three things: what it is ([`Profile`]), how a node is started, and how a client is created. The other
//! methods of the trait have defaults. Everything else (processes, proxies, faults, recording, checking) is shared by
//! all systems and never refers to one of them by name.
//!
//! A system file describes a system without any Rust code (`described`), and a compose file starts one in containers
//! (`compose`). The built-in systems and protocols are in the crate `clients`, which lends them to these files as a
//! `Catalog`.
//!
//! The files beside this one hold the types that the trait uses. Two folders serve all systems: `connector` opens
//! connections, and `process` runs auxiliary processes. A system with several consensus groups watches them as `groups` says.
//!
//! Nodes reach each other in one of two ways ([`Addressing`]). In some systems, a node can be given
//! a separate address for each of its peers. It then listens on any free port and reports that
//! port. In other systems, all peers use the same address of a node. The harness then gives each
//! node [`FixedAddresses`], and the node is ready once it listens there. These are in
//! a network namespace of its own or, where the kernel does not allow namespaces, on a loopback
//! address of the machine.
//!
//! Invariants:
//!
//! - The command line of a node depends only on the plan and on addresses, never on a clock or a
//!   random source.
//! - A client runs past its deadline only as long as its caller asks (`patience`). It reports that an operation failed
//!   definitely only if the node itself said so, or if nothing was sent.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

mod administrator;
mod backups;
mod bugs;
mod catalog;
mod claims;
mod client_notes;
mod clients;
mod companion;
pub mod compose;
pub mod connector;
pub mod described;
mod groups;
mod nodes;
pub mod patience;
pub mod process;
mod profile;
pub mod retry_timer;
#[cfg(any(test, feature = "samples"))]
pub mod samples;
mod selection;
mod shards_and_relays;
mod status;
mod workplace;

pub use administrator::{Administrator, AdministratorView, Change};
pub(crate) use backups::TryBackup;
pub use backups::{BackupTrial, RestoredState};
pub use bugs::{BugCount, SeededBug};
pub use catalog::Catalog;
pub use claims::{FaultProfile, Recovery};
pub use client_notes::{ClientNotes, ClientObservers, NoNotes, ProtocolBreach};
pub use clients::{ClientProfile, ClientSettings, Isolation, PROGRAMS, Route, SetUp, SetUpError};
pub use companion::Companion;
pub use connector::Connector;
pub use described::{Lifecycle, NodeFile, RepeatSchedule, RetriedCommand, is_file};
pub use groups::{Groups, OneGroup, RunningCluster, WatchGroups};
pub use nodes::{
    Addressing, FixedAddresses, INCARNATIONS, KindProfile, NodeAddresses, NodeCommand, NodeProfile,
    NodeSettings, NodeSpec, NodeVariant, OWN_PROGRAM, Ports, ProtocolMarks, READY_FD, Timing,
};
pub use process::{Background, CommandOutput, call};
pub use profile::{Choice, Installation, OwnCommand, OwnPrograms, Profile, Setting, Side};
pub use records::Role;
pub use records::plan::Layers;
pub use records::plan::workload::RESTORE_WORKLOADS;
pub use selection::{Selection, SharedSystem};
pub use shards_and_relays::Scaling;
pub use status::{NoProbe, NodeStatus, Probe, RaftState, ReplicaState};
pub use workplace::{Account, Workplace};

use faults::{Budget, NodeKind};
use history::NodeId;
use mechanisms::netns::NamespaceHandle;
use records::values::exit::Failure;
use records::values::secrets::{Secret, Secrets};
use std::any::Any;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use workloads::{KvClient, Workload};

/// A database that can be put under test. Only the first three methods are required.
pub trait System: Any + Sync {
    /// Returns the system's name, and what it offers and claims.
    fn profile(&self) -> &Profile;

    /// Returns how to start the node that `spec` describes.
    fn command(&self, spec: &NodeSpec) -> NodeCommand;

    /// Creates a client for a new process of the history, without a session, a connection or any
    /// state of earlier clients. The client connects on its first call, so creating it cannot fail.
    /// The client reports side information, such as revisions, to `observers`.
    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient>;

    /// Like [`client`](Self::client), for a client that is a program and can run on a `host` of the test's network.
    fn client_on(
        &self,
        _host: Option<&NamespaceHandle>,
        settings: &ClientSettings,
        observers: &ClientObservers,
    ) -> Box<dyn KvClient> {
        self.client(settings, observers)
    }

    /// Like [`client_on`](Self::client_on), for the server on a crash state. The client shares no versions, tokens or
    /// files with other clients. `shared` is its copy of the run's shared folder.
    fn isolated_client(
        &self,
        host: Option<&NamespaceHandle>,
        _shared: &Path,
        settings: &ClientSettings,
    ) -> Result<Box<dyn KvClient>, String> {
        Ok(self.client_on(host, settings, &ClientObservers::discarding()))
    }

    /// Creates a probe that reads the status of the node at `address`. `spec` describes the node,
    /// and is `None` if the node has just stopped. Needed if the nodes report a leader.
    fn probe(&self, _spec: Option<&NodeSpec>, _address: SocketAddr) -> Box<dyn Probe> {
        Box::new(NoProbe)
    }

    /// Parses the addresses from the line that a node writes to [`READY_FD`] when it is ready. Only nodes with
    /// [`Addressing::Pairs`] write one. By default, the line is [`NodeAddresses`] as JSON.
    ///
    /// # Errors
    /// Says what is wrong with the line, as a sentence fragment.
    fn ready(&self, line: &str) -> Result<NodeAddresses, String> {
        serde_json::from_str(line).map_err(|error| format!("unexpected ready line: {error}"))
    }

    /// Prepares a node for the SIGTERM that follows, for at most `limit`. The node is the process
    /// `pid` and answers at `address`. This call blocks, and is made for all nodes in parallel.
    fn stop(&self, _spec: &NodeSpec, _address: SocketAddr, _pid: i32, _limit: Duration) {}

    /// Checks that this machine has the programs that the nodes run, and returns their version. Called before
    /// anything starts.
    ///
    /// # Errors
    /// Says what is missing, and what to do about it.
    fn check_prerequisites(&self) -> Result<Installation, Failure> {
        Ok(Installation::default())
    }

    /// Like [`check_prerequisites`](Self::check_prerequisites), for a machine that runs only one side of a test.
    fn check_side(&self, side: Side) -> Result<Installation, Failure> {
        match side {
            Side::Nodes => self.check_prerequisites(),
            Side::Clients => Ok(Installation::default()),
        }
    }

    /// Checks that the system can run with a setting.
    ///
    /// # Errors
    /// Names the limit, and says how to stay within it.
    fn check(&self, _setting: Setting) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns the faults that a cluster of `nodes` nodes claims to survive. Within this budget,
    /// the cluster breaks no promise, and it recovers within the recovery limit after the last
    /// fault. Schedules beyond the budget are refused. By default, a minority of the nodes may be down, and nothing
    /// is claimed about files and clocks.
    fn fault_budget(&self, nodes: u16) -> Budget {
        Budget { down: Budget::majority(usize::from(nodes)).down, ..Budget::default() }
    }

    /// Returns the consistency model that a cluster of this size promises for a workload, one of
    /// [`history::CONSISTENCY_MODELS`]. `None` means the workload's default model.
    fn consistency(&self, _workload: &dyn Workload, _nodes: u16) -> Option<&'static str> {
        None
    }
}

impl dyn System {
    /// Returns the system's name on the command line.
    pub fn name(&self) -> &str {
        &self.profile().name
    }

    /// Returns the kinds of node in a cluster of `nodes` nodes, the main one first. There is at least one.
    pub fn kinds(&self, nodes: u16) -> Vec<NodeKind> {
        match &self.profile().nodes.kinds[..] {
            [] => {
                let all = (1..=nodes).map(NodeId).collect();
                vec![NodeKind::new(self.name(), all, self.fault_budget(nodes))]
            }
            several => several.iter().map(|profile| profile.kind.clone()).collect(),
        }
    }

    /// Returns the further steps in the life of the nodes, if a file describes them.
    pub fn lifecycle(&self) -> Option<&Lifecycle> {
        self.profile().nodes.lifecycle.as_deref()
    }

    /// Returns the classes of faults that the system defines itself.
    pub fn own_classes(&self) -> faults::OwnClasses {
        match self.lifecycle() {
            Some(lifecycle) => lifecycle.own_classes(),
            None => self.profile().maintenance.iter().copied().collect(),
        }
    }

    /// Makes the secrets of the system's containers known to the process. No part of a crash mark stays a secret,
    /// because masking it would hide a crash.
    pub fn make_secrets_known(&self) {
        let nodes = &self.profile().nodes;
        let all = nodes.containers.iter().flat_map(|project| &project.secrets);
        Secrets::new(all.cloned().collect()).make_known_except(&nodes.crash_marks);
    }

    /// Returns the secrets that other hosts may learn. A variable of this machine's environment is included only if the
    /// system's file names the variable, or if its value was `typed` on the command line.
    pub fn secrets_for_hosts(&self, typed: &[Secret]) -> Vec<Secret> {
        let is_named = |name: &str| self.lifecycle().is_some_and(|file| file.mentions(name));
        let mut all = Secrets::known().all().to_vec();
        all.retain(|secret| {
            std::env::var_os(&secret.name).is_none()
                || is_named(&secret.name)
                || typed.contains(secret)
        });
        all
    }

    /// Returns the version under test, or a text that says why there is none.
    pub fn version(&self) -> String {
        let found = self.check_prerequisites().ok().and_then(|found| found.version);
        found.unwrap_or_else(|| self.profile().version_note.unwrap_or("unknown").to_owned())
    }
}
