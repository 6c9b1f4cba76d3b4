//! Carries traffic through one proxy for each pair of nodes, and one for each node's clients.
//!
//! A slow node's latency applies for the whole run. Relays stand in front of the proxies.

use super::Traffic;
use crate::error::DeployError;
use crate::settings::DeploySettings;
use faults::{Link, Messages, Network, NetworkPlan};
use history::NodeId;
use mechanisms::message::Relays;
use mechanisms::netns::Namespaces;
use mechanisms::packets::PacketNetwork;
use mechanisms::proxy::Upstream;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::NodeAddresses;

/// The additional latency of a slow node's connections, in each direction.
const SLOW_NODE_LATENCY: Duration = Duration::from_millis(40);

/// The proxies of a deployment.
pub struct ProxyTraffic {
    pub hub: mechanisms::proxy::Proxies,
    /// Relays between the nodes and the proxies, if the plan has faults that act on individual
    /// messages.
    pub(crate) relays: Option<Relays>,
    /// The ports for probes, if they cannot dial the nodes. These ports never get a rule.
    pub(super) probes: Option<mechanisms::proxy::Proxies>,
    /// The packet network in which the proxies run, if any. It must outlive them.
    pub(super) network: Option<Arc<PacketNetwork>>,
}

impl ProxyTraffic {
    /// Starts proxies for nodes that are given a separate address for each peer.
    pub(super) fn for_pairs(
        nodes: &[NodeId],
        settings: &DeploySettings,
    ) -> Result<Self, DeployError> {
        let hub = mechanisms::proxy::Proxies::start(nodes)
            .map_err(|error| DeployError::Hub(error.to_string()))?;
        Self::new(hub, nodes, settings)
    }

    /// Adds the slow node and the relays that the settings ask for to a running hub.
    pub(super) fn new(
        hub: mechanisms::proxy::Proxies,
        nodes: &[NodeId],
        settings: &DeploySettings,
    ) -> Result<Self, DeployError> {
        Self::on(hub, None, nodes, settings)
    }

    /// Like [`new`](Self::new), for a hub whose ports for peers may be on a `host` of the packet network.
    pub(super) fn on(
        hub: mechanisms::proxy::Proxies,
        host: Option<(&Namespaces, NodeId)>,
        nodes: &[NodeId],
        settings: &DeploySettings,
    ) -> Result<Self, DeployError> {
        if settings.slow_node.is_some() {
            slow_down(&hub, base_plan(nodes, settings))?;
        }
        let relays = settings.relays.then(|| relays(&hub, host, nodes)).transpose()?;
        Ok(Self { hub, relays, probes: None, network: None })
    }
}

impl Traffic for ProxyTraffic {
    fn peer_address(&self, from: NodeId, to: NodeId) -> Option<SocketAddr> {
        match &self.relays {
            Some(relays) => relays.address(Link::new(from, to)),
            None => self.hub.peer_address(from, to),
        }
    }

    fn joining_address(&self, from: NodeId, to: NodeId) -> Option<SocketAddr> {
        self.hub.peer_address(from, to)
    }

    fn client_address(&self, node: NodeId) -> Option<SocketAddr> {
        self.hub.client_address(node)
    }

    fn probe_address(&self, node: NodeId, own: NodeAddresses) -> Option<SocketAddr> {
        self.probes.as_ref().map_or(Some(own.client), |probes| probes.client_address(node))
    }

    fn set_upstream(&self, node: NodeId, own: Option<NodeAddresses>) {
        for hub in [&self.hub].into_iter().chain(&self.probes) {
            hub.set_upstream(node, own.map(|own| Upstream { peer: own.peer, client: own.client }));
        }
    }

    fn network(&self) -> &dyn Network {
        &self.hub
    }

    fn messages(&self) -> Option<&dyn Messages> {
        self.relays.as_ref().map(|relays| relays as &dyn Messages)
    }
}

/// Returns the rules that hold for the whole run.
pub(super) fn base_plan(nodes: &[NodeId], settings: &DeploySettings) -> NetworkPlan {
    let slow = |node| NetworkPlan::slow_node(node, nodes, SLOW_NODE_LATENCY);
    settings.slow_node.map(slow).unwrap_or_default()
}

/// Sets the base network plan for the whole run. Uses its own runtime on a new thread, so it can be
/// called from both sync and async code.
fn slow_down(hub: &mechanisms::proxy::Proxies, plan: NetworkPlan) -> Result<(), DeployError> {
    let ask = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        runtime.block_on(hub.set_base(plan)).map_err(|error| error.to_string())
    };
    let asked = std::thread::scope(|scope| scope.spawn(ask).join());
    match asked {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(reason)) => Err(DeployError::Hub(reason)),
        Err(_) => Err(DeployError::Hub("the thread that asks them panicked".to_owned())),
    }
}

/// Starts a relay in front of every port on which nodes reach each other.
fn relays(
    hub: &mechanisms::proxy::Proxies,
    host: Option<(&Namespaces, NodeId)>,
    nodes: &[NodeId],
) -> Result<Relays, DeployError> {
    let links = nodes.iter().flat_map(|&from| nodes.iter().map(move |&to| Link::new(from, to)));
    let ports = links.filter_map(|link| Some((link, hub.peer_address(link.from, link.to)?)));
    let started = match host {
        Some((namespaces, host)) => Relays::start_on(&ports.collect(), namespaces, host),
        None => Relays::start(&ports.collect()),
    };
    started.map_err(|error| DeployError::Hub(error.to_string()))
}
