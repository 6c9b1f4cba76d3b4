//! The steps by which the machine of a node loses power and comes back, and the parts of that which a network simulates.

use serde::{Deserialize, Serialize};

/// A step in the power loss of a machine. The steps come in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PowerStep {
    /// Nothing leaves or reaches the machine any more. Its processes are killed next.
    Off,
    /// The processes are dead, and the machine forgets what its kernel kept in memory.
    Reset,
    /// The machine is on the network again. Its node is started next.
    On,
}

/// One way in which a power loss differs from a kill, apart from the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PowerEffect {
    /// Peers and clients hear nothing while the machine is off.
    Silence,
    /// A peer keeps its connection until it sends on it.
    HalfOpenPeers,
    /// A client keeps its connection until it sends on it.
    HalfOpenClients,
    /// No socket outlives the loss.
    NewNetworkStack,
    /// The boot id changes.
    NewBootId,
    /// What the node wrote to `/run` is gone.
    EmptyRun,
    /// What the node wrote to `/tmp` is gone.
    EmptyTmp,
    /// What the node wrote to `/dev/shm` is gone.
    EmptyShm,
}

impl PowerEffect {
    /// All effects, each with its name in a sentence.
    pub(crate) const ALL: [(Self, &str); 8] = [
        (Self::Silence, "silence"),
        (Self::HalfOpenPeers, "half-open peers"),
        (Self::HalfOpenClients, "half-open clients"),
        (Self::NewNetworkStack, "new network stack"),
        (Self::NewBootId, "new boot id"),
        (Self::EmptyRun, "empty /run"),
        (Self::EmptyTmp, "empty /tmp"),
        (Self::EmptyShm, "empty /dev/shm"),
    ];
}
