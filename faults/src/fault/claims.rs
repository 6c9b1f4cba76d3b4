//! What the harness may do to a system under test, and which faults the system claims to survive.
//!
//! Each fault needs some access to the system ([`Capability`]) and disables a part of the system
//! ([`Load`]). A system declares which capabilities it grants, and a [`Budget`] of what it survives. A
//! schedule that exceeds the budget is refused: even a correct system may fail under it, so a
//! violation would prove nothing. The crate `mechanisms` checks what the *machine* must provide.

use super::Class;
use serde::{Deserialize, Serialize};

/// Access to the system that a fault needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Capability {
    /// The links between the nodes can be cut.
    Cut,
    /// Nodes can be killed and restarted.
    Kill,
    /// Nodes can be paused and resumed.
    Pause,
    /// Nodes can be removed and added while the system runs.
    Membership,
    /// The leader can be told to transfer its leadership.
    Transfer,
    /// Nodes can be told to take a snapshot.
    Snapshot,
    /// The system can be backed up, and a backup can be restored as a new cluster.
    Backups,
    /// The system has shards, which can be split and moved.
    Shards,
    /// The data folders of the nodes can be placed on a disk that the harness controls.
    Disk,
    /// Each node can have its own clocks ([`crate::clock`]).
    Clock,
    /// Nodes speak gRPC without TLS, and tolerate messages that are lost, duplicated, delayed or replayed.
    Message,
}

impl Capability {
    /// Describes what the harness cannot do without this capability, as a sentence fragment: `its links cannot be cut`.
    #[must_use]
    pub fn lacking(self) -> &'static str {
        match self {
            Self::Cut => "its links cannot be cut",
            Self::Kill => "its nodes cannot be killed",
            Self::Pause => "its nodes cannot be paused",
            Self::Membership => "its members cannot be changed",
            Self::Transfer => "its leadership cannot be handed over",
            Self::Snapshot => "its nodes take no snapshot on demand",
            Self::Backups => "the harness cannot back it up",
            Self::Shards => "it has no shards",
            Self::Disk => "its data folders cannot be put on a simulated disk",
            Self::Clock => "its nodes cannot be given clocks of their own",
            Self::Message => "the messages between its nodes cannot be handled one by one",
        }
    }

    /// Returns what the machine must provide for this capability, in a few words, or `None` if it needs nothing
    /// special.
    #[must_use]
    pub fn needs(self) -> Option<&'static str> {
        (self == Self::Disk).then_some("FUSE and a mount namespace")
    }
}

/// The faults that a system claims to survive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Budget {
    /// How many nodes may be down or cut off at once while operations still complete.
    pub down: usize,
    /// How many nodes may crash at once, even by power loss, without losing data after they restart. Operations need
    /// not complete while more than `down` nodes are down.
    pub crash: usize,
    /// How many nodes may have damaged files at once. Such a node may refuse to start.
    #[serde(default)]
    pub damaged: usize,
    /// The maximum clock drift in either direction, in parts per million.
    #[serde(default)]
    pub drift_ppm: u32,
    /// Whether the system tolerates wall clock steps on any node, at any time. They may have any size, unless
    /// [`crate::Environment::max_clock_skew`] gives a bound.
    #[serde(default)]
    pub wall_steps: bool,
}

impl Budget {
    /// Returns the budget of a quorum system with this many nodes. The system is assumed to sync before it
    /// acknowledges, not to read the wall clock, and to have timeouts that tolerate a drift of 5%.
    #[must_use]
    pub const fn majority(nodes: usize) -> Self {
        let down = nodes.saturating_sub(1) / 2;
        Self { down, crash: nodes, damaged: down, drift_ppm: 50_000, wall_steps: true }
    }

    /// Returns how many nodes faults may take away at once. A system that need not serve without a node must still be
    /// right afterwards, so it loses one at a time, to the classes that it [admits](Self::admits).
    #[must_use]
    pub const fn most_away(&self) -> usize {
        if self.down == 0 { 1 } else { self.down }
    }

    /// Returns whether faults of this class may hit one of `nodes` nodes. If the system need not serve without a node,
    /// they must destroy nothing that the other nodes would have to repair.
    #[must_use]
    pub fn admits(&self, class: &Class, nodes: usize) -> bool {
        let ends_processes = class.takes_down && !class.only_stops;
        let keeps_files =
            !class.damages_files && !class.is_own && class.power != Capability::Membership;
        self.down > 0 || !ends_processes || (keeps_files && self.crash >= nodes)
    }

    /// Returns whether the system survives the loss of any minority and a crash of all nodes. Such a system may stop
    /// while it has no majority, but must not lose data.
    #[must_use]
    pub const fn survives_outage(&self, nodes: usize) -> bool {
        self.down >= Self::majority(nodes).down && self.crash >= nodes
    }
}

/// How much of the system a fault disables while it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// The fault separates this many nodes from the others, or takes them down.
    Nodes(usize),
    /// Operations need not complete until the fault is healed. No other fault may be in effect at the same time,
    /// because the two together could exceed the budget.
    Outage,
}

impl Load {
    /// Returns how many nodes count towards the budget when faults overlap. An outage counts as 0, because it never
    /// overlaps another fault.
    #[must_use]
    pub fn nodes(self) -> usize {
        match self {
            Self::Nodes(nodes) => nodes,
            Self::Outage => 0,
        }
    }
}
