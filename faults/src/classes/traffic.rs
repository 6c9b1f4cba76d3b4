//! Helpers shared by the network faults, for selecting the affected traffic and measuring what got through during a
//! fault.
//!
//! The proxy reads its counters at exactly the moments when a plan takes effect. The difference between two readings is
//! therefore exactly what happened under that plan.

use crate::environment::{AppliedPlan, Cause};
use crate::error::EnvironmentError;
use crate::fault::{FaultContext, FaultEvidence};
use crate::network::link::{Link, LinkCounters, LinkRule, NetworkPlan};
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// One direction of the traffic between two nodes, or between a node and its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TrafficDirection {
    /// From one node to another.
    Link(Link),
    /// From the clients of a node to the node.
    FromClients(NodeId),
    /// From a node to its clients.
    ToClients(NodeId),
}

/// The counters of one direction: either a single reading, or the difference between two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrafficDelta {
    #[serde(rename = "wire")]
    pub(crate) direction: TrafficDirection,
    pub(crate) counters: LinkCounters,
}

/// Returns all links that begin or end at a chosen node.
pub(crate) fn links_touching(nodes: &[NodeId], chosen: &[NodeId]) -> Vec<Link> {
    let pairs = nodes.iter().flat_map(|&a| nodes.iter().map(move |&b| Link::new(a, b)));
    let touched = |link: &Link| chosen.contains(&link.from) || chosen.contains(&link.to);
    pairs.filter(|link| link.from != link.to && touched(link)).collect()
}

/// Applies a rule to the links that the fault holds. Returns their counters at the moment when the rule took effect.
pub(crate) async fn hold_links(
    context: &FaultContext<'_>,
    rule: LinkRule,
) -> Result<Value, EnvironmentError> {
    let rules = context.cut.iter().map(|&link| (link, rule)).collect();
    let plan = NetworkPlan { rules, ..NetworkPlan::default() };
    let applied = context.add_plan(plan).await?;
    Ok(read_counters(&applied, context.cut.iter().copied().map(TrafficDirection::Link)))
}

/// Removes the fault's plan from the network. Returns the counter deltas since the reading in `seen`.
pub(crate) async fn end_plan(
    context: &FaultContext<'_>,
    seen: &Value,
) -> Result<Vec<TrafficDelta>, EnvironmentError> {
    let network = context.environment.network;
    let applied = context.wiring.remove(network, context.entry.id).await?;
    Ok(deltas_since(seen, &applied))
}

/// Reads the counters of these directions at the moment when a plan took effect.
pub(crate) fn read_counters(
    applied: &AppliedPlan,
    directions: impl IntoIterator<Item = TrafficDirection>,
) -> Value {
    let clients = |node: NodeId| applied.clients.get(&node).copied().unwrap_or_default();
    let counters = |direction| match direction {
        TrafficDirection::Link(link) => applied.counters.get(&link).copied().unwrap_or_default(),
        TrafficDirection::FromClients(node) => clients(node).inward,
        TrafficDirection::ToClients(node) => clients(node).outward,
    };
    let reading = |direction| TrafficDelta { direction, counters: counters(direction) };
    json!(directions.into_iter().map(reading).collect::<Vec<_>>())
}

/// Returns the counter deltas of each direction since the reading in `seen`. Empty if the fault never took effect, so
/// that there is no reading.
pub(crate) fn deltas_since(seen: &Value, now: &AppliedPlan) -> Vec<TrafficDelta> {
    let before = Vec::<TrafficDelta>::deserialize(seen).unwrap_or_default();
    let after = read_counters(now, before.iter().map(|delta| delta.direction));
    let after = Vec::<TrafficDelta>::deserialize(&after).unwrap_or_default();
    let difference = |(first, last): (&TrafficDelta, TrafficDelta)| TrafficDelta {
        counters: last.counters.since(&first.counters),
        ..last
    };
    before.iter().zip(after).map(difference).collect()
}

/// Returns the sum of one counter over all directions.
pub(crate) fn total(deltas: &[TrafficDelta], counter: impl Fn(&LinkCounters) -> u64) -> u64 {
    deltas.iter().map(|delta| counter(&delta.counters)).sum()
}

/// Returns the evidence of a fault that was in place, and found no traffic to act on.
pub(crate) fn idle(reason: &str, mut evidence: Value) -> FaultEvidence {
    Cause::NoTraffic.store(&mut evidence);
    FaultEvidence { effective: false, reason: reason.to_owned(), evidence }
}
