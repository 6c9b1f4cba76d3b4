//! The released form of a system: four traits with a method for each property.

mod adapter;
mod traits;

#[cfg(feature = "reference")]
pub use crate::systems::reference;
pub use crate::systems::{
    Addressing, Administrator, AdministratorView, BugCount as MarkCount, Change, ClientNotes,
    ClientObservers, ClientSettings, Companion, Finding, FixedAddresses as Home,
    INCARNATIONS as LIVES, Isolation, NoNotes, NodeAddresses, NodeCommand, NodeStatus, Probe,
    ProtocolMarks, RaftState, ReplicaState, Role, Route, SeededBug, Selection, Timing,
};
pub(super) use adapter::{adapt, released};
pub use records::Counters;
pub use traits::{ClientFactory, FaultTolerance, NodeProgram, System};

use crate::systems;
use history::NodeId;
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

predecessor! {
    #[derive(Clone, Debug, PartialEq, Eq)]
    NodeSettings of systems::NodeSettings {
        heartbeat: Duration,
        election: Duration,
        segment_bytes: u64,
        snapshot_every: Option<u64>,
        snapshot_seed: Option<u64>,
        replaceable: bool,
        lease_drift_ppm: Option<u32>,
        pre_vote: Option<bool>,
        bug: Option<String>,
        companion: Option<SocketAddr>,
        token: String,
    } new {
        layers: systems::Layers::default(),
        variant: None,
    }
}

impl Default for NodeSettings {
    fn default() -> Self {
        systems::NodeSettings::default().into()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSpec {
    pub node: NodeId,
    pub life: u32,
    pub home: Option<Home>,
    pub peers: BTreeMap<NodeId, SocketAddr>,
    pub data: PathBuf,
    pub marks: PathBuf,
    pub settings: NodeSettings,
}

impl From<&NodeSpec> for systems::NodeSpec {
    fn from(old: &NodeSpec) -> Self {
        let NodeSpec {
            node,
            life: incarnation,
            home: addresses,
            peers,
            data,
            marks: bug_counters,
            settings,
        } = old.clone();
        let settings = settings.into();
        Self { node, incarnation, addresses, peers, data, bug_counters, settings, host: None }
    }
}

impl From<&systems::NodeSpec> for NodeSpec {
    fn from(new: &systems::NodeSpec) -> Self {
        let systems::NodeSpec {
            node,
            incarnation: life,
            addresses: home,
            peers,
            data,
            bug_counters: marks,
            settings,
            ..
        } = new.clone();
        Self { node, life, home, peers, data, marks, settings: settings.into() }
    }
}

#[must_use]
pub fn all() -> &'static [&'static dyn System] {
    static ALL: LazyLock<Vec<&dyn System>> =
        LazyLock::new(|| systems::all().iter().copied().map(released).collect());
    &ALL
}

pub fn select(selection: &Selection) -> Result<&'static dyn System, Failure> {
    systems::select(selection).map(released)
}

/// Selects the built-in system `name` with the program and the arguments of `selection`.
fn select_as(name: &str, selection: &Selection) -> Result<&'static dyn systems::System, Failure> {
    systems::select(&Selection { name: name.to_owned(), isolation: None, ..selection.clone() })
}

pub mod etcd {
    use super::{Failure, Selection};
    pub use crate::systems::etcd::{Etcd, answer, api, client, probe};

    pub static ON_PATH: Etcd = Etcd::new(None, Vec::new());

    pub fn select(selection: &Selection) -> Result<&'static Etcd, Failure> {
        if selection.program.is_none() && selection.arguments.is_empty() {
            return Ok(&ON_PATH);
        }
        let system: &dyn std::any::Any = super::select_as("etcd", selection)?;
        Ok(system.downcast_ref().expect("the system of this name is etcd"))
    }
}

pub mod maelstrom {
    pub use crate::systems::maelstrom::{Maelstrom, NAME, answer, bridge, client, probe};
    pub use records::lost_output;

    pub fn select(selection: &super::Selection) -> &'static dyn super::System {
        super::released(super::select_as(NAME, selection).expect("every program is accepted"))
    }
}

#[cfg(feature = "postgres")]
pub mod postgres {
    pub use crate::systems::postgres::node;
}

pub mod written {
    pub use crate::systems::described::is_file;
}
