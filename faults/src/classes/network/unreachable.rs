//! Unreachable: some nodes cannot be dialled. Existing connections either continue or are reset once.
//!
//! A full accept queue, a reloaded firewall or a proxy with outdated routes can cause this. How fast callers recover
//! depends on what they see. An unanswered attempt costs a connect timeout, and after the heal, the wait until the
//! caller's next retry.
//!
//! The fault counts as effective if no connection got through, and at least one was attempted. The proxy counts attempts
//! that get no answer or are reset. It cannot count attempts that are refused. Instead, it connects to the port itself
//! at the beginning and at the end of the fault, to verify the refusal. If the fault has reset existing connections,
//! that proves that callers had a reason to reconnect.
//!
//! If all callers of a node share a port, the proxy must accept a connection to identify its caller. It then counts the
//! connection, and resets it or leaves it waiting.

use crate::class_name;
use crate::classes::traffic::{self, TrafficDelta, TrafficDirection};
use crate::entry::Entry;
use crate::error::TryFuture;
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence};
use crate::network::link::{ClientRule, Heal, Link, LinkRule, NetworkPlan};
use crate::network::pace::AcceptPolicy;
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `unreachable`.
#[derive(Clone, Copy, Debug)]
pub struct Unreachable;

/// What happens to existing connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum ExistingConnections {
    /// Existing connections continue.
    #[default]
    Keep,
    /// Existing connections are reset when the fault begins, so that the callers must connect again.
    Reset,
}

/// The options of an unreachable node, from the `how` of a schedule entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct UnreachableOptions {
    accept: AcceptPolicy,
    established: ExistingConnections,
    /// Whether clients are blocked too.
    clients: bool,
}

impl Default for UnreachableOptions {
    fn default() -> Self {
        Self { accept: AcceptPolicy::Hang, established: ExistingConnections::Keep, clients: false }
    }
}

impl UnreachableOptions {
    /// Returns the plan that blocks new connections and applies `established` to existing ones.
    fn plan(&self, nodes: &[NodeId], chosen: &[NodeId], established: LinkRule) -> NetworkPlan {
        let dialled = LinkRule { accept: self.accept, ..established };
        let mut plan = NetworkPlan::default();
        for link in links_to(nodes, chosen) {
            plan.rules.insert(link, dialled);
            // A hold covers both directions of the existing connections.
            if established.holds() {
                plan.rules.entry(link.reversed()).or_insert(established);
            }
        }
        let rule = ClientRule { inward: dialled, outward: established };
        if self.clients {
            plan.clients.extend(chosen.iter().map(|&node| (node, rule)));
        }
        plan
    }
}

fn links_to(nodes: &[NodeId], chosen: &[NodeId]) -> impl Iterator<Item = Link> {
    let others = |to: NodeId| nodes.iter().copied().filter(move |&from| from != to);
    chosen.iter().flat_map(move |&to| others(to).map(move |from| Link::new(from, to)))
}

const CLASS: Class = Class {
    about: "blocks new connections to nodes: calls stay unanswered, are refused, or are accepted and reset; connections \
         that exist go on, or are reset once when it begins; the nodes themselves can still dial others",
    reproduction_step: "block new connections to NODES for TIME",
    fewest_nodes: (2, "a cluster of one node has no peers that could call it"),
    ..Class::new(class_name::UNREACHABLE, Capability::Cut)
};

impl Fault for Unreachable {
    fn class(&self) -> &Class {
        &CLASS
    }

    /// Draws a fault that resets existing connections. Otherwise, callers would have no reason to reconnect.
    fn draw(&self, random: &mut Random, nodes: usize, _budget: &Budget) -> Draft {
        let target =
            random.weighted(&[(60, Target::Leader), (40, Target::One)]).unwrap_or(Target::One);
        let duration = random.between(Duration::from_millis(1500), Duration::from_secs(5));
        let choices =
            [(50, AcceptPolicy::Hang), (25, AcceptPolicy::Refuse), (25, AcceptPolicy::Reset)];
        let accept = random.weighted(&choices).unwrap_or(AcceptPolicy::Hang);
        let how = UnreachableOptions {
            accept,
            established: ExistingConnections::Reset,
            clients: random.chance(50),
        };
        Draft { how: json!(how), ..Draft::new(target, nodes, duration) }
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        match entry.options_or_default::<UnreachableOptions>()?.accept {
            AcceptPolicy::Serve => Err("an unreachable node does not `serve`".to_owned()),
            AcceptPolicy::Reset | AcceptPolicy::Refuse | AcceptPolicy::Hang => Ok(()),
        }
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let how: UnreachableOptions = context.options_or_default()?;
            let nodes = context.environment.processes.nodes();
            let mut touched: Vec<TrafficDirection> =
                links_to(&nodes, context.nodes).map(TrafficDirection::Link).collect();
            if how.clients {
                touched.extend(context.nodes.iter().copied().map(TrafficDirection::FromClients));
            }
            let plan = how.plan(&nodes, context.nodes, LinkRule::default());
            let begin = match how.established {
                ExistingConnections::Keep => context.add_plan(plan).await?,
                ExistingConnections::Reset => {
                    // To reset the existing connections, hold the links for a moment and let the heal reset them. New
                    // connections are blocked during the hold and after it.
                    let cut = how.plan(&nodes, context.nodes, LinkRule::hold(Heal::Cut));
                    let begin = context.add_plan(cut).await?;
                    context.add_plan(plan).await?;
                    begin
                }
            };
            Ok(traffic::read_counters(&begin, touched))
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let deltas = traffic::end_plan(context, seen).await?;
            let accept =
                context.entry.options_or_default::<UnreachableOptions>().unwrap_or_default().accept;
            Ok(prove(accept, &deltas))
        })
    }
}

/// The fault is effective if no connection was opened, and the counters show an attempt that met
/// the `accept` policy. Attempts at a closed port cannot be counted, so there it is enough that the
/// ports refused the probes of the proxy and that existing connections were reset.
fn prove(accept: AcceptPolicy, deltas: &[TrafficDelta]) -> FaultEvidence {
    let opened = traffic::total(deltas, |counters| counters.opened);
    let unanswered = traffic::total(deltas, |counters| counters.unanswered);
    let refused = traffic::total(deltas, |counters| counters.refused);
    let accepted_to_identify = traffic::total(deltas, |counters| counters.taken);
    let reset = traffic::total(deltas, |counters| counters.reset);

    // The proxy tests each port at the beginning and at the end of the fault, and `closed`
    // counts the probes that were refused.
    let refused_both_probes = deltas.iter().all(|delta| delta.counters.closed >= 2);
    let is_portless = |delta: &TrafficDelta| delta.counters.closed == 0;
    let evidence = json!({ "wires": deltas });

    let (effective, reason) = match accept {
        _ if deltas.is_empty() => (false, "it never took effect".to_owned()),
        _ if opened > 0 => (false, format!("{opened} connections got through")),
        AcceptPolicy::Hang if unanswered > 0 => {
            (true, format!("{unanswered} calls stayed unanswered, none got through"))
        }
        AcceptPolicy::Hang | AcceptPolicy::Refuse if accepted_to_identify > 0 => {
            let fate = if accept == AcceptPolicy::Hang { "left waiting" } else { "reset at once" };
            (
                true,
                format!(
                    "{accepted_to_identify} calls were accepted to identify the caller and then {fate}, none got through"
                ),
            )
        }
        AcceptPolicy::Reset if refused > 0 => {
            (true, format!("{refused} connections were reset at once, none got through"))
        }
        // A packet network has no ports to close, and sees each call that it refuses.
        AcceptPolicy::Refuse if deltas.iter().any(is_portless) => {
            (refused > 0, format!("{refused} calls were refused, none got through"))
        }
        AcceptPolicy::Refuse if !refused_both_probes => {
            (false, "a port did not refuse a call".to_owned())
        }
        AcceptPolicy::Refuse if reset > 0 => (
            true,
            format!(
                "each port refused a call at both ends, {reset} connections had been reset, none got through"
            ),
        ),
        _ => return traffic::idle("no connection attempt was observed", evidence),
    };
    FaultEvidence { effective, reason, evidence }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::link::LinkCounters;

    fn proof(accept: AcceptPolicy, counters: LinkCounters) -> bool {
        let direction = TrafficDirection::FromClients(NodeId(1));
        prove(accept, &[TrafficDelta { direction, counters }]).effective
    }

    #[test]
    fn a_try_that_failed_is_a_proof_and_one_that_got_through_is_none() {
        let all = LinkCounters {
            unanswered: 1,
            refused: 1,
            reset: 1,
            closed: 2,
            ..LinkCounters::default()
        };

        for accept in [AcceptPolicy::Hang, AcceptPolicy::Refuse, AcceptPolicy::Reset] {
            assert!(proof(accept, all), "{accept:?}");
            assert!(!proof(accept, LinkCounters { opened: 1, ..all }), "{accept:?}");
            assert!(
                !proof(accept, LinkCounters { closed: 2, ..LinkCounters::default() }),
                "{accept:?}"
            );
        }
        assert!(
            !proof(AcceptPolicy::Refuse, LinkCounters { closed: 1, ..all }),
            "it let somebody in"
        );

        let taken = LinkCounters { taken: 1, ..LinkCounters::default() };
        for (accept, enough) in
            [(AcceptPolicy::Hang, true), (AcceptPolicy::Refuse, true), (AcceptPolicy::Reset, false)]
        {
            assert_eq!(proof(accept, taken), enough, "{accept:?}");
            assert!(!proof(accept, LinkCounters { opened: 1, ..taken }), "{accept:?}");
        }
        assert!(!prove(AcceptPolicy::Hang, &[]).effective, "there are no counters");

        assert!(
            proof(AcceptPolicy::Refuse, LinkCounters { closed: 0, ..all }),
            "on a packet network"
        );
        assert!(
            !proof(AcceptPolicy::Refuse, LinkCounters { closed: 0, refused: 0, ..all }),
            "a packet network that refused no call proves nothing"
        );
    }

    #[test]
    fn the_node_itself_may_dial_and_others_are_not_touched() {
        let nodes = [1, 2, 3].map(NodeId);
        let how = UnreachableOptions::default();
        let plan = how.plan(&nodes, &[NodeId(2)], LinkRule::default());
        let links: Vec<Link> = plan.rules.keys().copied().collect();
        assert_eq!(links, [1, 3].map(|from| Link::new(NodeId(from), NodeId(2))));
        assert!(plan.rules.values().all(|rule| rule.accept == AcceptPolicy::Hang && !rule.holds()));

        let cut = how.plan(&nodes, &[NodeId(2)], LinkRule::hold(Heal::Cut));
        assert_eq!(cut.rules[&Link::new(NodeId(2), NodeId(1))].accept, AcceptPolicy::Serve);
        assert_eq!(cut.rules.len(), 4, "connections are two links");
    }
}
