//! Counts that the observations of a run contain.

use history::Nanos;
use serde::{Deserialize, Serialize};

/// A node's event counters since its process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// How often the node removed entries from the end of its log.
    pub truncations: u64,
    /// How often the node installed a snapshot that another node sent.
    pub snapshots_installed: u64,
    /// How many of the node's campaigns elected no leader, so that it had to campaign again.
    pub leaderless_elections: u64,
}

/// Statistics on caller lookups: their outcomes and how long they took.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallerStats {
    /// Connections whose node was found.
    pub found: u64,
    /// Connections whose caller had already closed its socket.
    pub gone: u64,
    /// Connections whose caller is unknown: no node or two nodes held the socket, or the kernel did
    /// not answer.
    pub unknown: u64,
    /// The median response time, in microseconds.
    pub p50_us: u32,
    /// The 99th percentile of the response times, in microseconds.
    pub p99_us: u32,
}

/// A request that was sent again after its operation had ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateSending {
    /// When the operation was invoked, which tells it from all others.
    pub invoked: Nanos,
    /// How long after the end of the operation the repeat began and ended.
    pub after: [Nanos; 2],
}

/// How a store has met the requests that clients sent again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepeatCounts {
    pub answered: u64,
    pub refused: u64,
    /// The longest time from the end of an operation to one of these repeats.
    pub longest_delay_s: u64,
}

impl RepeatCounts {
    /// The beginning of the remark that marks a repeat in a proof.
    pub const REMARK: &str = "sent again";

    pub fn describe(self) -> String {
        let noun = if self.answered == 1 { "repeat" } else { "repeats" };
        let mut text = format!("{} {noun} answered", self.answered);
        if self.refused > 0 {
            text += &format!(" and {} refused", self.refused);
        }
        format!("{text}, up to {} s late", self.longest_delay_s)
    }
}
