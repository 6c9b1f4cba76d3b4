//! The interface to a network that can disturb single packets.

use crate::network::link::Link;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// What happens to the packets that chance picks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Disturbance {
    /// The packet never arrives.
    Lose,
    /// The packet arrives twice.
    Repeat,
    /// The packet waits for at most this long, while later ones pass it.
    Reorder(Duration),
    /// The first TCP segment with data that is picked, and all later ones of its connection, wait until the end.
    HoldConnection,
    /// The first TCP segment with data that is picked is lost, and its connection is reset.
    ResetConnection,
}

/// What a disturbance did on one link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PacketCounts {
    /// The packets that were sent over the link.
    pub sent: u64,
    /// The packets that were lost, held, repeated, or passed by a later one.
    pub affected: u64,
}

/// Disturbs single packets. Only a network that carries packets can do that.
pub trait Packets: Send + Sync {
    /// Begins to disturb `percent` of the packets on these links. `id` names the fault.
    fn begin(&self, id: u64, links: &[Link], disturbance: Disturbance, percent: u8, seed: u64);

    /// Ends a disturbance, and returns what it did. Empty if it never began.
    fn end(&self, id: u64) -> BTreeMap<Link, PacketCounts>;
}
