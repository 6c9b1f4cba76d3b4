//! The released form of a system: four traits with a method for each property.

#![allow(deprecated, reason = "released items name each other")]

mod adapter;
mod traits;

pub use adapter::{adapt, released};
pub use traits::{ClientFactory, FaultTolerance, NodeProgram, System};

use crate::{
    Addressing, Administrator, BugCount as MarkCount, ClientObservers, ClientSettings, Companion,
    FixedAddresses as Home, Isolation, NodeAddresses, NodeCommand, Probe, ProtocolMarks, SeededBug,
    Timing,
};
use history::NodeId;
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Declares a released struct, and the conversions to and from its successor. The successor must have every field of the
/// released struct. The block `new` lists the successor's additional fields, with their default values.
#[macro_export]
macro_rules! predecessor {
    (
        $(#[$attribute:meta])* $old:ident of $new:path {
            $($field:ident: $type:ty,)*
        } $(new { $($added:ident: $default:expr,)* })?
    ) => {
        $(#[$attribute])*
        pub struct $old {
            $(pub $field: $type,)*
        }

        impl From<$old> for $new {
            fn from(old: $old) -> Self {
                Self { $($field: old.$field,)* $($($added: $default,)*)? }
            }
        }

        impl From<$new> for $old {
            fn from(new: $new) -> Self {
                Self { $($field: new.$field,)* }
            }
        }
    };
}

predecessor! {
    #[derive(Clone, Debug, PartialEq, Eq)]
    NodeSettings of crate::NodeSettings {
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
        layers: crate::Layers::default(),
        variant: None,
    }
}

impl Default for NodeSettings {
    fn default() -> Self {
        crate::NodeSettings::default().into()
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

impl From<&NodeSpec> for crate::NodeSpec {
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

impl From<&crate::NodeSpec> for NodeSpec {
    fn from(new: &crate::NodeSpec) -> Self {
        let crate::NodeSpec {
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
