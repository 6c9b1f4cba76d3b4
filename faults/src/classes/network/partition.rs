//! Partition: some links between nodes hold their bytes until the fault is healed, and then deliver them or reset the
//! connections.
//!
//! The fault counts as effective only if traffic tried to cross a held link during the fault, and none got through. An
//! attempt to cross means that bytes were read from a sender or were waiting, or that a handshake was blocked. The proxy
//! reads the counters at exactly the moments when the plan takes effect and when it ends.
//!
//! A new connection over a held link is either accepted and left waiting, or gets no answer, as in a real network. The
//! entry's `how` says which, and random schedules use each half of the time. An unanswered attempt tests the caller's
//! connect timeout. The caller then connects only when its kernel retries, which may be a second or more after the
//! heal. With an accepted connection, traffic resumes immediately after the heal, while the two sides still have
//! different states.

use crate::class_name;
use crate::classes::traffic::{self, TrafficDelta, TrafficDirection};
use crate::entry::Entry;
use crate::environment::{Environment, Shards};
use crate::error::TryFuture;
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::network::link::{Heal, Link, LinkCounters, LinkRule};
use crate::network::pace::AcceptPolicy;
use crate::network::shape::{PartitionShape, splits};
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The random stream that chooses a peer for a partial partition.
const PEER_STREAM: u64 = 7;

/// The fault class `partition`.
#[derive(Clone, Copy, Debug)]
pub struct Partition;

/// Shapes and targets with their weights. Most bugs are found by separating the leader. An isolated leader goes on
/// serving its connected clients. If the system has a bug, a leader with a minority of the nodes may even commit. If
/// the leader's messages still go out but no replies come back, operations take effect after their clients have given
/// up.
const CHOICES: [(u64, (PartitionShape, Target)); 15] = [
    (34, (PartitionShape::Isolate, Target::Leader)),
    (6, (PartitionShape::Isolate, Target::One)),
    (22, (PartitionShape::Halves, Target::Leader)),
    (6, (PartitionShape::Halves, Target::One)),
    (6, (PartitionShape::MajoritiesRing, Target::All)),
    (7, (PartitionShape::Bridge, Target::One)),
    (14, (PartitionShape::OneWayIn, Target::Leader)),
    (6, (PartitionShape::OneWayOut, Target::Leader)),
    (2, (PartitionShape::OneWayIn, Target::One)),
    (3, (PartitionShape::OneWayOut, Target::One)),
    (4, (PartitionShape::OneWayRing, Target::All)),
    (4, (PartitionShape::RandomHalves, Target::All)),
    (4, (PartitionShape::MinorityThird, Target::Leader)),
    (12, (PartitionShape::Split, Target::All)),
    (16, (PartitionShape::NoMajority, Target::Leader)),
];

/// Returns how much of the system a partition disables. A partition that leaves no majority is an outage, because no
/// operation completes.
fn partition_load(shape: PartitionShape, chosen: usize, nodes: usize, budget: &Budget) -> Load {
    match shape {
        PartitionShape::NoMajority => Load::Outage,
        _ => Load::Nodes(shape.load(chosen, nodes, budget.most_away())),
    }
}

/// Returns whether the system claims to survive a partition that leaves no majority. It does if it claims to survive
/// the loss of any minority.
fn survives_no_majority(nodes: usize, budget: &Budget) -> bool {
    budget.down >= Budget::majority(nodes).down
}

/// Checks that the nodes of `side` exist, and that the smaller side of the split fits the budget.
fn check_split(side: &[NodeId], nodes: usize, budget: &Budget) -> Result<(), String> {
    if let Some(node) = side.iter().find(|node| !(1..=nodes).contains(&usize::from(node.0))) {
        return Err(format!("there is no {node} among {nodes} nodes"));
    }
    let named = side.iter().collect::<std::collections::BTreeSet<_>>().len();
    let smaller_side = named.min(nodes - named);
    let most = budget.most_away();
    if smaller_side == 0 || smaller_side > most {
        return Err(format!(
            "the smaller side of a split has 1 to {most} nodes here, not {smaller_side}"
        ));
    }
    Ok(())
}

/// The options of a partition, from the `how` of a schedule entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct PartitionOptions {
    /// How new connections over a held link are treated.
    accept: AcceptPolicy,
    /// For a split: the nodes of one side.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    side: Vec<NodeId>,
    /// Limits the partition to the links between the target and some of the other nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<PeerScope>,
}

/// The nodes from which a partial partition separates its target, in a system with shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PeerScope {
    /// The other replicas of the target's shard.
    Replicas,
    /// The nodes without a replica of the target's shard.
    OtherNodes,
    /// The leader of the group that keeps the map. If that is the target, one other node.
    Map,
}

impl PeerScope {
    /// Returns the nodes from which `target` is cut off. `Map` means the leader of the group that
    /// keeps the shard map, or a random peer if that leader is unknown or the target itself.
    fn peers(
        self,
        shards: &dyn Shards,
        nodes: &[NodeId],
        target: NodeId,
        seed: u64,
    ) -> Vec<NodeId> {
        let replicas = shards.shard_of(target).unwrap_or_default().nodes;
        let mut peers: Vec<NodeId> = nodes.iter().copied().filter(|node| *node != target).collect();
        match (self, shards.map_leader()) {
            (Self::Replicas, _) => peers.retain(|node| replicas.contains(node)),
            (Self::OtherNodes, _) => peers.retain(|node| !replicas.contains(node)),
            (Self::Map, Some(leader)) if leader != target => peers = vec![leader],
            (Self::Map, _) => {
                Random::new(seed, PEER_STREAM).shuffle(&mut peers);
                peers.truncate(1);
            }
        }
        peers
    }
}

impl Partition {
    /// Returns whether the options limit the partition to some peers, even if they do so wrongly.
    #[must_use]
    pub fn names_peer_scope(how: &Value) -> bool {
        how.get("from").is_some()
    }

    /// Returns the peers to which the partition is limited.
    #[must_use]
    pub fn peer_scope(how: &Value) -> Option<PeerScope> {
        PeerScope::deserialize(&how["from"]).ok()
    }

    /// Lets new connections be accepted. Options without a policy already do that, and stay as they are.
    pub fn reset_accept_policy(how: &mut Value) {
        if let Some(accept) = how.get_mut("accept") {
            *accept = json!(AcceptPolicy::Serve);
        }
    }

    pub(crate) fn set_accept_policy(how: &mut Value, accept: AcceptPolicy) {
        how["accept"] = json!(accept);
    }

    /// Draws the smaller side of a split.
    pub(crate) fn draw_side(how: &mut Value, nodes: usize, random: &mut Random) {
        how["side"] = json!(splits(nodes, 1, random).first());
    }
}

const CLASS: Class = Class {
    about: "holds the bytes of some links between nodes, one way or both, then delivers them in order \
         or resets the connections, all or some; a new connection over a held link \
         waits for the heal, or the call stays unanswered",
    reproduction_step: "hold back LINKS for TIME",
    fewest_nodes: (2, "a cluster of one node has no link to cut"),
    is_core: true,
    several_at_once: true,
    has_shapes: true,
    has_heals: true,
    ..Class::new(class_name::PARTITION, Capability::Cut)
};

impl Fault for Partition {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let fits = |shape: PartitionShape, target: Target| {
            nodes >= shape.least_nodes()
                && match partition_load(shape, target.size(nodes), nodes, budget) {
                    Load::Nodes(load) => load <= budget.most_away() && shape.permits_leader(nodes),
                    Load::Outage => survives_no_majority(nodes, budget),
                }
        };
        let choices: Vec<(u64, (PartitionShape, Target))> =
            CHOICES.into_iter().filter(|&(_, (shape, target))| fits(shape, target)).collect();
        let (shape, target) =
            random.weighted(&choices).unwrap_or((PartitionShape::Isolate, Target::Leader));

        // Most partitions last long enough for the other nodes to elect a leader and accept writes.
        let long = Duration::from_millis(1500)..Duration::from_secs(4);
        let duration = match random.below(100) {
            _ if shape == PartitionShape::NoMajority => {
                random.between(Duration::from_millis(500), Duration::from_secs(2))
            }
            0..10 => random.between(Duration::from_millis(800), long.start),
            10..90 => random.between(long.start, long.end),
            _ => random.between(long.end, Duration::from_secs(6)),
        };

        let heal = random.weighted(&[(60, Heal::Deliver), (20, Heal::Mixed), (20, Heal::Cut)]);
        let accept = if random.chance(50) { AcceptPolicy::Hang } else { AcceptPolicy::Serve };
        let how = json!(PartitionOptions { accept, side: Vec::new(), from: None });
        let load = partition_load(shape, target.size(nodes), nodes, budget);
        Draft { target, shape: Some(shape), heal, duration, load, how }
    }

    fn load(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Load {
        let chosen = entry.target.size(nodes);
        entry
            .shape
            .map_or(Load::Nodes(chosen), |shape| partition_load(shape, chosen, nodes, budget))
    }

    fn check(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Result<(), String> {
        let PartitionOptions { accept, side, from } = entry.options_or_default()?;
        let is_isolated = entry.shape.is_none_or(|shape| shape == PartitionShape::Isolate);
        let isolates_one_node = is_isolated && entry.target.size(nodes) == 1;
        if from.is_some() && !isolates_one_node {
            return Err("`from` needs the shape `isolate` and a target of one node".to_owned());
        }

        if !matches!(accept, AcceptPolicy::Serve | AcceptPolicy::Hang) {
            return Err(
                "over a held link a caller can only be `serve`d late or left to `hang`".to_owned()
            );
        }
        if entry.shape == Some(PartitionShape::NoMajority) && !survives_no_majority(nodes, budget) {
            let most = budget.down;
            return Err(format!(
                "no majority is left; the system claims to survive without {most} nodes"
            ));
        }

        let is_split = entry.shape == Some(PartitionShape::Split);
        let has_side = !side.is_empty();
        if is_split != has_side {
            return Err("a split, and only a split, names one `side` in its `how`".to_owned());
        }
        if is_split { check_split(&side, nodes, budget) } else { Ok(()) }
    }

    /// Returns the links that the shape cuts. In a sharded system, the option `from` limits them to
    /// some peers of the target.
    fn cut(
        &self,
        environment: &Environment<'_>,
        entry: &Entry,
        nodes: &[NodeId],
        chosen: &[NodeId],
    ) -> Vec<Link> {
        let shape = entry.shape.unwrap_or(PartitionShape::Isolate);
        let mut random = Random::new(entry.seed, crate::random::SHAPE_STREAM);
        let PartitionOptions { side, from, .. } = entry.options_or_default().unwrap_or_default();
        let side = if side.is_empty() { chosen } else { &side };
        let mut links = Vec::from_iter(shape.links(nodes, side, &mut random));

        if let Some(from) = from
            && let Some(shards) = environment.shards
            && let [target] = chosen
        {
            let peers = from.peers(shards, nodes, *target, entry.seed);
            links.retain(|link| peers.contains(&link.from) || peers.contains(&link.to));
        }
        links
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let PartitionOptions { accept, .. } = context.options_or_default()?;
            let hold = LinkRule::hold(context.entry.heal.unwrap_or_default());
            let rule = LinkRule { accept, ..hold.seeded(context.entry.seed) };
            traffic::hold_links(context, rule).await
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move { Ok(prove(&traffic::end_plan(context, seen).await?)) })
    }
}

/// What happened on one link while it was held.
#[derive(Clone, Copy, Debug, Serialize)]
struct HeldLink {
    link: Link,
    forwarded_bytes: u64,
    ends: u64,
    read_bytes: u64,
    waiting_bytes: u64,
    dialled: u64,
    unanswered: u64,
    hung: u64,
}

impl HeldLink {
    fn new(delta: &TrafficDelta) -> Option<Self> {
        let TrafficDirection::Link(link) = delta.direction else { return None };
        let LinkCounters {
            forwarded_bytes,
            ends,
            read_bytes,
            waiting_bytes,
            dialled,
            unanswered,
            hung,
            ..
        } = delta.counters;
        Some(Self {
            link,
            forwarded_bytes,
            ends,
            read_bytes,
            waiting_bytes,
            dialled,
            unanswered,
            hung,
        })
    }

    fn leaked(&self) -> bool {
        self.forwarded_bytes > 0 || self.ends > 0
    }

    fn was_tried(&self) -> bool {
        let called = self.dialled > 0 || self.unanswered > 0 || self.hung > 0;
        self.read_bytes > 0 || self.waiting_bytes > 0 || called
    }
}

/// Returns whether the fault held some links, and all of them were idle.
pub(crate) fn are_unused(deltas: &[TrafficDelta]) -> bool {
    let links: Vec<HeldLink> = deltas.iter().filter_map(HeldLink::new).collect();
    !links.is_empty() && !links.iter().any(|link| link.leaked() || link.was_tried())
}

/// Proves that traffic tried to cross the held links, and that none got through.
pub(crate) fn prove(deltas: &[TrafficDelta]) -> FaultEvidence {
    let links: Vec<HeldLink> = deltas.iter().filter_map(HeldLink::new).collect();
    let tried = links.iter().filter(|link| link.was_tried()).count();
    let evidence = json!({ "links": links });
    let (effective, reason) = match links.iter().find(|link| link.leaked()) {
        _ if links.is_empty() => (false, "it never took effect".to_owned()),
        Some(leak) => (false, format!("{} bytes crossed {}", leak.forwarded_bytes, leak.link)),
        None if tried == 0 => return traffic::idle("nothing tried to cross a held link", evidence),
        None => (
            true,
            format!("nothing crossed {} held links; {tried} of them were tried", links.len()),
        ),
    };
    FaultEvidence { effective, reason, evidence }
}
