//! Client cut: a node is cut off from its clients, but not from its peers. The fault affects all
//! clients of the node or a single connection.
//!
//! The node stays in the cluster: it votes, leads and commits, but its clients get no responses. If
//! only responses are held, every request takes effect and no client learns of it. This tests
//! whether client retries are safe.
//!
//! The fault counts as effective if traffic to or from the affected clients was attempted, and none got through.

use crate::class_name;
use crate::classes::traffic::{self, TrafficDelta, TrafficDirection};
use crate::entry::Entry;
use crate::environment::Environment;
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load, NodeKind,
};
use crate::network::link::{ClientConnection, ClientRule, Heal, LinkRule, NetworkPlan};
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The random stream that chooses which connections are cut off.
const CONNECTION_STREAM: u64 = 3;

/// The fault class `client-cut`.
#[derive(Clone, Copy, Debug)]
pub struct ClientCut;

/// Which clients are cut off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum ClientScope {
    /// All clients of the chosen nodes.
    #[default]
    All,
    /// One open connection of each chosen node, picked at random. Other connections are not affected.
    One,
}

/// Which direction of the client traffic is held back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum HeldDirection {
    /// Requests and responses.
    #[default]
    Both,
    /// Only requests.
    Requests,
    /// Only responses.
    Answers,
}

/// The options of a client cut, from the `how` of a schedule entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ClientCutOptions {
    whom: ClientScope,
    held: HeldDirection,
}

impl ClientCutOptions {
    fn holds_requests(self) -> bool {
        self.held != HeldDirection::Answers
    }

    fn holds_answers(self) -> bool {
        self.held != HeldDirection::Requests
    }

    fn rule(self, hold: LinkRule) -> ClientRule {
        let only = |holds| if holds { hold } else { LinkRule::default() };
        ClientRule { inward: only(self.holds_requests()), outward: only(self.holds_answers()) }
    }

    fn directions(self, nodes: &[NodeId]) -> Vec<TrafficDirection> {
        let mut directions = Vec::new();
        if self.holds_requests() {
            directions.extend(nodes.iter().copied().map(TrafficDirection::FromClients));
        }
        if self.holds_answers() {
            directions.extend(nodes.iter().copied().map(TrafficDirection::ToClients));
        }
        directions
    }
}

/// Counters recorded when the fault took effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct SeenAtInjection {
    traffic: Value,
    connections: Vec<ConnectionBytes>,
}

/// A connection that is cut off, with its byte counts in each direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ConnectionBytes {
    id: u64,
    passed: [u64; 2],
}

const CLASS: Class = Class {
    about: "holds what clients send to a node, what it answers, or both, for all of its clients or a single \
         connection, then delivers it or resets the connections; the node's peers are not touched",
    reproduction_step: "hold back the traffic between clients and NODES for TIME",
    has_heals: true,
    ..Class::new(class_name::CLIENT_CUT, Capability::Cut)
};

impl Fault for ClientCut {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, _budget: &Budget) -> Draft {
        let target =
            random.weighted(&[(65, Target::Leader), (35, Target::One)]).unwrap_or(Target::One);
        let duration = random.between(Duration::from_secs(1), Duration::from_secs(4));
        let deliver = (60, Heal::Deliver);
        let mixed = (20, Heal::Mixed);
        let heal = random.weighted(&[deliver, mixed, (20, Heal::Cut)]);
        let whom = if random.chance(70) { ClientScope::All } else { ClientScope::One };
        let choices = [
            (45, HeldDirection::Both),
            (15, HeldDirection::Requests),
            (40, HeldDirection::Answers),
        ];
        let how = ClientCutOptions { whom, held: random.weighted(&choices).unwrap_or_default() };
        let load = load(how, target.size(nodes));
        Draft { target, shape: None, heal, duration, load, how: json!(how) }
    }

    fn load(&self, entry: &Entry, nodes: usize, _budget: &Budget) -> Load {
        load(entry.options_or_default().unwrap_or_default(), entry.target.size(nodes))
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        entry.options_or_default::<ClientCutOptions>().map(drop)
    }

    /// If any node will do, returns the nodes without a client, on which a cut has no effect.
    fn unchanged_nodes(&self, environment: &Environment<'_>, entry: &Entry) -> Vec<NodeId> {
        let kind = NodeKind::of(entry, environment.kinds);
        let leader = kind.map_or_else(
            || environment.leaders.leader(),
            |kind| environment.leaders.leader_of(kind),
        );
        let may_hit_any_node =
            entry.target == Target::One || (entry.target == Target::Leader && leader.is_none());
        if !may_hit_any_node || entry.same_as.is_some() {
            return Vec::new();
        }
        let nodes = kind.map_or_else(|| environment.processes.nodes(), |kind| kind.nodes.clone());
        unused(nodes, &environment.network.client_connections())
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let how: ClientCutOptions = context.options_or_default()?;
            let network = context.environment.network;
            let hold = LinkRule::hold(context.entry.heal.unwrap_or_default());
            let rule = how.rule(hold.seeded(context.entry.seed));

            let mut plan = NetworkPlan::default();
            match how.whom {
                ClientScope::All => {
                    plan.clients.extend(context.nodes.iter().map(|&node| (node, rule)))
                }
                ClientScope::One => {
                    let open = network.client_connections();
                    let chosen = choose(&open, context.nodes, context.entry.seed)?;
                    plan.connections.extend(chosen.into_iter().map(|id| (id, rule)));
                }
            }

            let ids: Vec<u64> = plan.connections.keys().copied().collect();
            let applied = context.add_plan(plan).await?;
            let connections = connection_bytes(&network.client_connections(), &ids);
            let directions = how.directions(context.nodes);
            let traffic = traffic::read_counters(&applied, directions);
            Ok(json!(SeenAtInjection { traffic, connections }))
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let how: ClientCutOptions = context.entry.options_or_default().unwrap_or_default();
            let seen = SeenAtInjection::deserialize(seen).unwrap_or_default();
            let network = context.environment.network;
            // Read the counters while the connections are still held.
            let ids: Vec<u64> = seen.connections.iter().map(|single| single.id).collect();
            let after = connection_bytes(&network.client_connections(), &ids);
            let deltas = traffic::end_plan(context, &seen.traffic).await?;
            Ok(match how.whom {
                ClientScope::All => prove_all(&deltas),
                ClientScope::One => prove_one(how, &deltas, &seen.connections, &after),
            })
        })
    }
}

/// Returns the load of a client cut. Cutting off all clients of a node counts towards the budget; cutting a single
/// connection does not.
fn load(how: ClientCutOptions, chosen: usize) -> Load {
    Load::Nodes(if how.whom == ClientScope::All { chosen } else { 0 })
}

/// Returns the nodes without a connection. Empty if no node has one, as when clients connect for each request.
fn unused(nodes: Vec<NodeId>, open: &[ClientConnection]) -> Vec<NodeId> {
    let (used, unused): (Vec<_>, Vec<_>) =
        nodes.into_iter().partition(|node| open.iter().any(|connection| connection.node == *node));
    if used.is_empty() { Vec::new() } else { unused }
}

/// Picks one open connection of each node.
fn choose(
    open: &[ClientConnection],
    nodes: &[NodeId],
    seed: u64,
) -> Result<Vec<u64>, EnvironmentError> {
    let mut random = Random::new(seed, CONNECTION_STREAM);
    let mut chosen = Vec::new();
    for &node in nodes {
        let here: Vec<u64> = open
            .iter()
            .filter(|connection| connection.node == node)
            .map(|connection| connection.id)
            .collect();
        let place = usize::try_from(random.below(here.len() as u64)).unwrap_or(0);
        let none = || EnvironmentError(format!("no client is connected to {node}"));
        chosen.push(*here.get(place).ok_or_else(none)?);
    }
    Ok(chosen)
}

fn connection_bytes(open: &[ClientConnection], ids: &[u64]) -> Vec<ConnectionBytes> {
    let named = open.iter().filter(|connection| ids.contains(&connection.id));
    named
        .map(|connection| ConnectionBytes { id: connection.id, passed: connection.forwarded_bytes })
        .collect()
}

/// Proves a cut of all clients: they tried, and neither bytes nor the end of a stream passed.
fn prove_all(deltas: &[TrafficDelta]) -> FaultEvidence {
    let leaked = traffic::total(deltas, |counters| counters.forwarded_bytes + counters.ends);
    let tried = traffic::total(deltas, |counters| {
        counters.read_bytes + counters.waiting_bytes + counters.dialled + counters.hung
    });
    let (effective, reason) = if deltas.is_empty() {
        (false, "it never took effect".to_owned())
    } else if leaked > 0 {
        (false, "something passed between clients and a node".to_owned())
    } else if tried == 0 {
        (false, "no request or answer was held".to_owned())
    } else {
        (true, "nothing passed between clients and a node, although clients tried".to_owned())
    };
    FaultEvidence { effective, reason, evidence: json!({ "wires": deltas }) }
}

/// Proves a cut of single connections: bytes waited, and none passed in a held direction. `before`
/// and `after` are the connections' counters at the injection and at the heal.
fn prove_one(
    how: ClientCutOptions,
    deltas: &[TrafficDelta],
    before: &[ConnectionBytes],
    after: &[ConnectionBytes],
) -> FaultEvidence {
    let held = traffic::total(deltas, |counters| counters.held_bytes);
    let passed_nothing = |earlier: &ConnectionBytes| {
        let Some(later) = after.iter().find(|other| other.id == earlier.id) else { return false };
        let [requests_before, answers_before] = earlier.passed;
        let [requests_after, answers_after] = later.passed;
        let has_leaked = (how.holds_requests() && requests_after != requests_before)
            || (how.holds_answers() && answers_after != answers_before);
        !has_leaked
    };

    let (effective, reason) = if before.is_empty() {
        (false, "it never took effect".to_owned())
    } else if !before.iter().all(passed_nothing) {
        (false, "a connection that was held passed something on, or is gone".to_owned())
    } else if held == 0 {
        (false, "nothing tried to pass".to_owned())
    } else {
        (true, format!("nothing passed over the connection, {held} bytes waited"))
    };

    let evidence = json!({ "wires": deltas, "before": before, "after": after });
    FaultEvidence { effective, reason, evidence }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::link::LinkCounters;

    fn delta(counters: LinkCounters) -> [TrafficDelta; 1] {
        [TrafficDelta { direction: TrafficDirection::ToClients(NodeId(1)), counters }]
    }

    #[test]
    fn silence_that_was_tried_is_a_proof() {
        let tried = LinkCounters { read_bytes: 4, held_bytes: 4, ..LinkCounters::default() };
        assert!(prove_all(&delta(tried)).effective);
        assert!(
            prove_all(&delta(LinkCounters { dialled: 1, ..LinkCounters::default() })).effective
        );

        assert!(!prove_all(&delta(LinkCounters::default())).effective, "no client tried");
        assert!(
            !prove_all(&delta(LinkCounters { forwarded_bytes: 1, ..tried })).effective,
            "a byte has passed"
        );
        assert!(!prove_all(&delta(LinkCounters { ends: 1, ..tried })).effective);
        assert!(!prove_all(&[]).effective, "there are no counters");
    }

    #[test]
    fn of_one_connection_only_what_is_held_must_stand_still() {
        let tried = delta(LinkCounters { held_bytes: 4, ..LinkCounters::default() });
        let how = ClientCutOptions { whom: ClientScope::One, held: HeldDirection::Answers };
        let before = ConnectionBytes { id: 7, passed: [1, 1] };
        let asked = ConnectionBytes { id: 7, passed: [9, 1] };
        assert!(
            prove_one(how, &tried, &[before], &[asked]).effective,
            "only answers are held, so requests may pass"
        );

        let answered = ConnectionBytes { id: 7, passed: [1, 2] };
        assert!(!prove_one(how, &tried, &[before], &[answered]).effective, "an answer has passed");
        assert!(!prove_one(how, &tried, &[before], &[]).effective, "the connection is gone");
        assert!(
            !prove_one(how, &delta(LinkCounters::default()), &[before], &[asked]).effective,
            "nothing tried to pass"
        );
        assert!(!prove_one(how, &tried, &[], &[]).effective, "no connection was held");
    }

    #[test]
    fn nodes_without_clients_are_spared_if_another_has_some() {
        let source = "127.0.0.1:1".parse().unwrap();
        let open = [ClientConnection { id: 7, node: NodeId(2), source, forwarded_bytes: [0, 0] }];
        assert_eq!(unused(vec![NodeId(1), NodeId(2)], &open), [NodeId(1)]);
        assert!(
            unused(vec![NodeId(1), NodeId(3)], &open).is_empty(),
            "neither node has clients, so none is spared"
        );
    }

    #[test]
    fn one_connection_costs_the_system_no_node() {
        assert_eq!(load(ClientCutOptions::default(), 1), Load::Nodes(1));
        assert_eq!(
            load(ClientCutOptions { whom: ClientScope::One, ..ClientCutOptions::default() }, 1),
            Load::Nodes(0)
        );
    }
}
