//! The relays that drop, duplicate, delay and replay single messages, for the fault class `message`.
//!
//! A relay terminates HTTP/2 on both sides: it is a server for the node that dials it, and a client of the target. It
//! therefore handles calls and gRPC messages, and not HTTP/2 frames, whose header compression and flow control depend
//! on the connection. A rule knows where a message begins and ends, but not what it contains, so it works for every
//! system that speaks gRPC without TLS. Only `calls` and `rivals` look inside, for a system that claims to speak Raft.
//!
//! ```text
//!     n1 ──dials──▶ relay (n1, n2) ──dials──▶ proxy port (n1, n2) ──▶ n2
//! ```
//!
//! Only connections between nodes are relayed, in runs that plan this fault or watch the calls. Client connections are not
//! relayed, because a duplicated client call would make a correct system without sessions look wrong.
//!
//! **The relay is in front of the proxy.** Messages that a relay delays or repeats on the way to the target still have to
//! pass the proxy. A held link therefore holds them too, and the proxy's counters still prove that nothing crossed the
//! link. A delayed reply has crossed the link already, and so may arrive after a hold has begun. A node that dials over
//! a held link hangs, because the relay answers only after the target has answered the relay. On the packet network,
//! the relay runs on the caller's host, and the switch takes the place of the proxy.
//!
//! **Invariants.** Without a rule in effect, a call arrives unchanged: its data, order, trailers, errors, resets and
//! flow control. With a rule in effect, the fate of each message depends only on the seed, the link and the message
//! number. When the rule ends, all delayed messages are sent at once, and calls that still wait for a lost message
//! are reset. The relay limits the number of calls and connections, and the number and size of delayed or remembered
//! messages.
//!
//! **Differences from a direct connection.** The relay answers a ping itself if the other node has just sent a frame.
//! If a proxy refuses a connection, the node sees a connection that ends at once. If the target resets an HTTP/2
//! connection (RST), the node sees an ordinary end. Messages above 1 MiB are never lost or repeated.

#[cfg(feature = "mechanisms")]
mod active;
#[cfg(feature = "mechanisms")]
mod call;
pub mod calls;
#[cfg(feature = "mechanisms")]
mod connection;
#[cfg(feature = "mechanisms")]
mod frame;
#[cfg(feature = "mechanisms")]
mod http2;
#[cfg(feature = "mechanisms")]
mod pings;
#[cfg(feature = "mechanisms")]
mod relay_link;
#[cfg(feature = "mechanisms")]
mod relays;
#[cfg(feature = "mechanisms")]
mod replies;
#[cfg(feature = "mechanisms")]
mod requests;
#[cfg(feature = "mechanisms")]
mod rivals;
mod rule;

use crate::disk::{Sightings, WatchCommand};
use crate::network::link::Link;
use history::NodeId;
#[cfg(feature = "mechanisms")]
pub use relays::Relays;
pub use rule::{MessageCounts, MessageRule};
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
