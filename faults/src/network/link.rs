//! Rules for the network: links between nodes, the rule of each link, and a plan of all rules.
//!
//! A link is an ordered pair of nodes. It covers the bytes from the first node to the second on every connection
//! between the two, whichever of them dialled it. A node that is cut off can therefore neither be reached nor
//! reach others, and a one-way cut does not depend on which node connected first.
//!
//! Everything here is a plain value. A [`Network`](crate::Network) puts a plan into effect.

use crate::network::pace::{AcceptPolicy, Distribution, FlapPeriod, Pace};
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

/// A link from one node to another. It covers all bytes in that direction, whichever of the two
/// nodes dialled the connection. Serialized as `["n1","n2"]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "(NodeId, NodeId)", into = "(NodeId, NodeId)")]
pub struct Link {
    /// The node that sends the bytes.
    pub from: NodeId,
    /// The node that receives the bytes.
    pub to: NodeId,
}

impl Link {
    /// Returns the link from `from` to `to`.
    #[must_use]
    pub const fn new(from: NodeId, to: NodeId) -> Self {
        Self { from, to }
    }

    /// Returns the link in the opposite direction.
    #[must_use]
    pub const fn reversed(self) -> Self {
        Self { from: self.to, to: self.from }
    }
}

impl From<(NodeId, NodeId)> for Link {
    fn from((from, to): (NodeId, NodeId)) -> Self {
        Self { from, to }
    }
}

impl From<Link> for (NodeId, NodeId) {
    fn from(link: Link) -> Self {
        (link.from, link.to)
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} → {}", self.from, self.to)
    }
}

/// Whether the bytes of a link are delivered. Bytes are never dropped from the middle of a stream, because TCP never
/// does that, and a correct system may fail if it happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkMode {
    /// Bytes are passed on in order.
    #[default]
    Deliver,
    /// Bytes wait, and so do the ends of connections (FIN and RST).
    Hold,
}

/// What happens to the connections over a held link when the link is released. In real networks, TCP retransmission
/// carries connections through a short outage, but a long outage breaks them.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Heal {
    /// The held bytes are delivered in order and exactly once.
    #[default]
    Deliver,
    /// The rule's seed decides for each connection between `Deliver` and `Cut`.
    Mixed,
    /// Both ends see a reset (RST), and the held bytes are lost with the connection.
    Cut,
}

/// The behaviour of one link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LinkRule {
    /// Whether the link delivers bytes or holds them.
    pub mode: LinkMode,
    /// The latency added to each byte, in whole milliseconds. Order is preserved. The delay limits throughput only once
    /// the queue is full.
    #[serde(with = "crate::entry::milliseconds")]
    pub delay: Duration,
    /// What happens to connections when the hold ends.
    pub heal: Heal,
    /// Further limits on speed, such as jitter or a rate.
    pub pace: Pace,
    /// If set, the link alternates between held and released while `mode` is `Hold`. Otherwise it is held continuously.
    pub flap: Option<FlapPeriod>,
    /// How new connections from the sender are treated. While the link is held, this also applies to new
    /// connections from the receiver, because a connection needs both directions.
    pub accept: AcceptPolicy,
}

impl LinkRule {
    /// A rule without any effect, equal to [`LinkRule::default`], for use in constants.
    const DELIVER: Self = Self {
        mode: LinkMode::Deliver,
        delay: Duration::ZERO,
        heal: Heal::Deliver,
        pace: Pace {
            jitter: Duration::ZERO,
            distribution: Distribution::Uniform,
            bytes_per_second: 0,
            slice_bytes: 0,
            slice_pause: Duration::ZERO,
            stall_percent: 0,
            seed: 0,
        },
        flap: None,
        accept: AcceptPolicy::Serve,
    };

    /// Returns a rule that holds the link. `heal` says what happens to connections when the hold ends.
    #[must_use]
    pub const fn hold(heal: Heal) -> Self {
        Self { mode: LinkMode::Hold, heal, ..Self::DELIVER }
    }

    /// Returns a rule that delivers everything with a delay.
    #[must_use]
    pub const fn delayed(delay: Duration) -> Self {
        Self { delay, ..Self::DELIVER }
    }

    /// Returns a rule that only affects new connections.
    #[must_use]
    pub const fn accepting(accept: AcceptPolicy) -> Self {
        Self { accept, ..Self::DELIVER }
    }

    /// Returns the same rule with a seed. The seed decides which connections [`Heal::Mixed`] resets, and all random
    /// delays.
    #[must_use]
    pub const fn seeded(mut self, seed: u64) -> Self {
        self.pace.seed = seed;
        self
    }

    /// Returns whether the rule holds bytes back.
    #[must_use]
    pub fn holds(&self) -> bool {
        self.mode == LinkMode::Hold
    }

    /// Returns whether the rule slows bytes down.
    #[must_use]
    pub fn is_slow(&self) -> bool {
        !self.delay.is_zero() || !self.pace.is_plain()
    }

    /// Combines two rules. The result holds the link if either rule does, and flaps only if neither rule holds the link
    /// continuously. The delays add up. The harsher [`AcceptPolicy`] and the harsher [`Heal`] win, but a rule that does
    /// not hold the link has no influence on the heal.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let seed = if self.holds() { self.pace.seed } else { other.pace.seed };
        let mut both = Self {
            mode: if self.holds() || other.holds() { LinkMode::Hold } else { LinkMode::Deliver },
            delay: self.delay.saturating_add(other.delay),
            heal: self.heals().max(other.heals()),
            pace: self.pace.and(other.pace),
            flap: match (self.holds(), other.holds()) {
                (true, true) if other.flap.is_none() => None,
                (true, _) => self.flap,
                (false, _) => other.flap,
            },
            accept: self.accept.max(other.accept),
        };
        // Without random delays, the seed serves only the hold, so it comes from the rule that holds.
        if both.pace.is_plain() {
            both.pace.seed = seed;
        }
        both
    }

    fn heals(self) -> Heal {
        if self.holds() { self.heal } else { Heal::Deliver }
    }
}

/// The rules for both directions between clients and a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClientRule {
    /// Bytes from the client to the node.
    pub inward: LinkRule,
    /// Bytes from the node to the client.
    pub outward: LinkRule,
}

/// Rules for the whole network. Links without a rule deliver at once. A plan takes effect on all
/// links at the same moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetworkPlan {
    /// Rules for links between nodes.
    pub rules: BTreeMap<Link, LinkRule>,
    /// Rules for all client connections of a node.
    pub clients: BTreeMap<NodeId, ClientRule>,
    /// Rules for individual client connections, keyed by the id that the proxy assigned. They take precedence over
    /// `clients`.
    pub connections: BTreeMap<u64, ClientRule>,
}

impl NetworkPlan {
    /// Returns a plan that holds these links.
    #[must_use]
    pub fn hold(links: impl IntoIterator<Item = Link>, heal: Heal) -> Self {
        let rules = links.into_iter().map(|link| (link, LinkRule::hold(heal))).collect();
        Self { rules, ..Self::default() }
    }

    /// Returns a plan that makes a node slow: it delays everything to and from the node, including client traffic.
    #[must_use]
    pub fn slow_node(node: NodeId, nodes: &[NodeId], delay: Duration) -> Self {
        let rule = LinkRule::delayed(delay);
        let mut plan = Self::default();
        for &other in nodes.iter().filter(|&&other| other != node) {
            plan.rules.insert(Link::new(node, other), rule);
            plan.rules.insert(Link::new(other, node), rule);
        }
        plan.clients.insert(node, ClientRule { inward: rule, outward: rule });
        plan
    }

    /// Combines two plans, link by link ([`LinkRule::and`]).
    #[must_use]
    pub fn and(mut self, other: &Self) -> Self {
        for (&link, &rule) in &other.rules {
            let mine = self.rules.entry(link).or_default();
            *mine = mine.and(rule);
        }
        let clients = other.clients.iter().map(|(&node, &rule)| (node, rule));
        merge(&mut self.clients, clients);
        merge(&mut self.connections, other.connections.iter().map(|(&id, &rule)| (id, rule)));
        self
    }

    /// Returns the rule of a link, or the default rule if the plan has none.
    #[must_use]
    pub fn rule(&self, link: Link) -> LinkRule {
        self.rules.get(&link).copied().unwrap_or_default()
    }
}

fn merge<K: Ord>(
    into: &mut BTreeMap<K, ClientRule>,
    rules: impl IntoIterator<Item = (K, ClientRule)>,
) {
    for (key, rule) in rules {
        let mine = into.entry(key).or_default();
        *mine = ClientRule {
            inward: mine.inward.and(rule.inward),
            outward: mine.outward.and(rule.outward),
        };
    }
}

/// Counters of one link since the proxy started. The difference of two readings shows what happened in between.
/// Bytes are counted when the proxy reads or writes them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkCounters {
    /// Bytes read from the sender.
    pub read_bytes: u64,
    /// Bytes written to the receiver.
    pub forwarded_bytes: u64,
    /// Bytes read but not yet written. They are lost if their connection is reset.
    pub waiting_bytes: u64,
    /// Bytes that were read while the link was held, or were waiting when the hold began.
    pub held_bytes: u64,
    /// Ends of a stream (FIN or RST) passed to the receiver. A held link must not pass any.
    pub ends: u64,
    /// Connections that the sender dialled to the receiver, whatever their outcome.
    pub dialled: u64,
    /// Dialled connections that reached the receiver.
    pub opened: u64,
    /// Connections that had to wait because the link was held, whichever of its ends dialled them.
    pub hung: u64,
    /// Dialled connections that were reset because the receiver was down or the proxy had too many connections.
    pub refused: u64,
    /// Connections over this link that were reset by a heal.
    pub reset: u64,
    /// Connection attempts by the sender that got no answer. Updated whenever a plan takes effect.
    pub unanswered: u64,
    /// How often the proxy connected to its own port and confirmed that the sender's connections are refused.
    pub closed: u64,
    /// Dialled connections that the proxy had to accept to identify the caller, although the rule would refuse them or
    /// leave them unanswered. The proxy then reset them or kept them waiting.
    #[serde(default)]
    pub taken: u64,
    /// Chunks of data that were passed on with a delay, because the link was slow.
    pub slowed: u64,
    /// Delayed chunks that were forwarded earlier than the rule's delay allows.
    pub prompt: u64,
    /// How many times a flapping link was held.
    pub flaps: u64,
    /// Bytes forwarded while a flapping link was held. Should be 0.
    pub leaked_bytes: u64,
}

impl LinkCounters {
    /// Returns how much the counters grew since `before`. `waiting_bytes` keeps its current value.
    #[must_use]
    pub fn since(&self, before: &Self) -> Self {
        Self {
            read_bytes: self.read_bytes.saturating_sub(before.read_bytes),
            forwarded_bytes: self.forwarded_bytes.saturating_sub(before.forwarded_bytes),
            waiting_bytes: self.waiting_bytes,
            held_bytes: self.held_bytes.saturating_sub(before.held_bytes),
            ends: self.ends.saturating_sub(before.ends),
            dialled: self.dialled.saturating_sub(before.dialled),
            opened: self.opened.saturating_sub(before.opened),
            hung: self.hung.saturating_sub(before.hung),
            refused: self.refused.saturating_sub(before.refused),
            reset: self.reset.saturating_sub(before.reset),
            unanswered: self.unanswered.saturating_sub(before.unanswered),
            closed: self.closed.saturating_sub(before.closed),
            taken: self.taken.saturating_sub(before.taken),
            slowed: self.slowed.saturating_sub(before.slowed),
            prompt: self.prompt.saturating_sub(before.prompt),
            flaps: self.flaps.saturating_sub(before.flaps),
            leaked_bytes: self.leaked_bytes.saturating_sub(before.leaked_bytes),
        }
    }
}

/// Counters of the traffic between all clients and one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientCounters {
    /// Traffic from the clients to the node.
    pub inward: LinkCounters,
    /// Traffic from the node to the clients.
    pub outward: LinkCounters,
}

/// An open client connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientConnection {
    /// The id of the connection, as used in [`NetworkPlan::connections`].
    pub id: u64,
    /// The node that the client connected to.
    pub node: NodeId,
    /// The address of the client's socket. A client can recognise its own connection by it.
    pub source: SocketAddr,
    /// Bytes forwarded so far: client to node, then node to client.
    pub forwarded_bytes: [u64; 2],
}
