//! The systems that can be tested: one [`System`] per database, each in its own folder.
//!
//! A system implements four traits:
//!
//! | trait | says |
//! |---|---|
//! | [`NodeProgram`] | how its nodes are started, stopped and observed |
//! | [`ClientFactory`] | which operations it supports, and how its clients are created |
//! | [`FaultTolerance`] | which faults can be injected, and which of them it claims to survive |
//! | [`System`] | its name and version, and optional features such as membership changes and seeded bugs |
//!
//! Most methods have a default, so a new system implements only what it has. Everything else
//! (processes, proxies, faults, recording, checking) is shared by all systems and never refers to
//! one of them by name.
//!
//! To add a system, write a folder here that implements the traits, and add a line to [`all`] and
//! to [`select`]. A system can also be described in a file, without any Rust code: see [`written`].
//!
//! Nodes reach each other in one of two ways ([`Addressing`]). In some systems, a node can be given
//! a separate address for each of its peers. It then listens on any free port and reports that
//! port. In other systems, all peers use the same address of a node. The harness then gives each
//! node a [`Home`] with fixed addresses, and the node is ready once it listens there. A home is in
//! a network namespace of its own or, where the kernel does not allow namespaces, on a loopback
//! address of the machine.
//!
//! Invariants:
//!
//! - Only `system::reference` and the command `harness node` use the `cluster` crate.
//! - The command line of a node depends only on the plan and on addresses, never on a clock or a
//!   random source.
//! - A client never runs past its deadline. It reports that an operation failed definitely only if
//!   the node itself said so, or if nothing was sent.

mod administrator;
mod client_factory;
mod client_notes;
mod companion;
pub mod etcd;
mod isolation;
pub mod maelstrom;
mod node_program;
pub mod postgres;
pub mod reference;
mod selection;
mod status;
mod tolerance;
pub mod written;

pub use administrator::{Administrator, AdministratorView, Change};
pub use client_factory::{ClientFactory, ClientSettings, Route};
pub use client_notes::{ClientNotes, ClientObservers, Finding, NoNotes};
pub use companion::Companion;
pub use isolation::Isolation;
pub use node_program::{
    Addressing, Home, LIVES, NodeAddresses, NodeCommand, NodeProgram, NodeSettings, NodeSpec,
    ProtocolMarks, Timing,
};
pub use selection::{Selection, all, select};
pub use status::{Counters, NodeStatus, Probe, RaftState, ReplicaState, Role};
pub use tolerance::FaultTolerance;

use crate::exit::Failure;
use std::path::PathBuf;

/// A database that can be put under test.
pub trait System: NodeProgram + ClientFactory + FaultTolerance + Sync {
    /// Returns the system's name on the command line.
    fn name(&self) -> &str;

    /// Returns a description of the system in one sentence, for `harness list systems`.
    fn about(&self) -> &str;

    /// Returns the version under test, for the plan and the report.
    fn version(&self) -> String;

    /// Returns whether the system under test has its own version number instead of the harness's.
    fn has_own_version(&self) -> bool {
        true
    }

    /// Checks that this machine has the programs that the nodes run. Called before anything starts.
    ///
    /// # Errors
    /// Says what is missing, and what to do about it.
    fn machine(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns a caveat that users should know before they trust a verdict on this version.
    fn warning(&self) -> Option<String> {
        None
    }

    /// Describes the known stale-read bug after a node pause, if `version` is affected.
    fn stale_read_bug(&self, _version: &str) -> Option<String> {
        None
    }

    /// Describes the known bug that ends leases early after a leader change, if `version` is
    /// affected.
    fn lease_bug(&self, _version: &str) -> Option<String> {
        None
    }

    /// Starts the companion service of the nodes for one run, if the system needs one. `seed` seeds
    /// the random choices of the service. Must be called within a Tokio runtime.
    ///
    /// # Errors
    /// The service cannot be started.
    fn companion(&self, _seed: u64) -> std::io::Result<Option<Companion>> {
        Ok(None)
    }

    /// Returns the interface for administering the system while it runs, if there is one.
    fn administrator(&self) -> Option<Box<dyn Administrator>> {
        None
    }

    /// Returns the seeded bugs that the system can be started with.
    fn bugs(&self) -> Vec<SeededBug> {
        Vec::new()
    }

    /// Reads how often the code of each seeded bug ran, and how often it changed the behaviour of a
    /// node. The nodes count this in the given files. A missing or unreadable file counts as empty,
    /// because no verdict depends on these numbers.
    fn marks(&self, _files: &[PathBuf]) -> Vec<MarkCount> {
        Vec::new()
    }
}

/// A seeded bug: a deliberate mistake that the harness should find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeededBug {
    /// The bug's name on the command line.
    pub name: &'static str,
    /// What the bug changes, in one sentence.
    pub about: &'static str,
    /// The maximum clock drift that the nodes must assume, in parts per million. Set only for bugs
    /// that need lease reads.
    pub lease_drift_ppm: Option<u32>,
    /// The workloads that can reveal the bug, the most effective first. Empty if the bug needs no special
    /// workload.
    pub workloads: &'static [&'static str],
}

/// How often the code of a seeded bug ran on one node, and how often it had an effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkCount {
    /// The index of the node's file in the argument of [`System::marks`].
    pub file: usize,
    /// The bug's name.
    pub bug: &'static str,
    /// How often the code of the bug ran.
    pub reached: u64,
    /// How often the bug changed the behaviour of the node.
    pub triggered: u64,
}
