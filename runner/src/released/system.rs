//! The released module of systems, in which a system has four traits with a method for each property.

#![allow(deprecated, reason = "released items name each other")]

#[cfg(feature = "reference")]
pub use crate::systems::reference;
pub use crate::systems::{
    Addressing, Administrator, AdministratorView, BugCount as MarkCount, Change, ClientNotes,
    ClientObservers, ClientSettings, Companion, Finding, FixedAddresses as Home,
    INCARNATIONS as LIVES, Isolation, NoNotes, NodeAddresses, NodeCommand, NodeStatus, Probe,
    ProtocolMarks, RaftState, ReplicaState, Role, Route, SeededBug, Selection, Timing,
};
pub use ::systems::released::{
    ClientFactory, FaultTolerance, NodeProgram, NodeSettings, NodeSpec, System,
};
pub use records::Counters;

use crate::systems;
use ::systems::released::released;
use records::values::exit::Failure;
use std::sync::LazyLock;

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
