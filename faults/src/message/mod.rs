//! The interface to the single messages between nodes, for the fault class `message`.
//!
//! `rule` says what happens to a message, and `calls` what is recorded about it.

pub mod calls;
mod rule;

use crate::disk::{Sightings, WatchCommand};
use crate::network::link::Link;
use history::NodeId;
pub use rule::{MessageCounts, MessageFate, MessageRule, stream};
use std::collections::{BTreeMap, BTreeSet};

/// Controls the messages between the nodes.
pub trait Messages: Send + Sync {
    /// Activates a rule on the given links, under the id of its fault. The rule applies to every message that arrives
    /// from now on. If a link has several rules, the one with the highest id applies.
    fn begin(&self, id: u64, links: BTreeSet<Link>, rule: MessageRule, seed: u64);

    /// Ends a rule and sends all delayed messages at once. Returns the rule's counters for each link; empty if the rule
    /// is not in effect.
    fn end(&self, id: u64) -> BTreeMap<Link, MessageCounts>;

    /// Ends all rules, for use in `Drop`.
    fn release(&self);

    /// Returns whether `duplicate` and `replay` in a rule have an effect.
    fn can_repeat(&self) -> bool {
        true
    }

    /// Returns the ports that have carried a protocol on which rules cannot act, each with that protocol.
    fn untouched(&self) -> BTreeSet<(u16, &'static str)> {
        BTreeSet::new()
    }

    /// Returns whether the messages are read as those of Raft. The next two methods do nothing otherwise.
    fn reads_raft(&self) -> bool {
        false
    }

    /// Like [`begin`](Self::begin), for a rule that holds the requests for votes until they have a rival.
    fn hold_votes(&self, _id: u64, _links: BTreeSet<Link>) {}

    /// Carries out a command about the moments of a node's messages, as a disk does for its own moments.
    fn watch(&self, _node: NodeId, _command: &WatchCommand) -> Sightings {
        Sightings::default()
    }
}
