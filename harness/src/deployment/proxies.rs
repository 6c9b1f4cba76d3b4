//! Starts the proxies of a deployment, as its system and settings require.
//!
//! The `faults` crate implements the proxies and what they do to connections. This module only
//! selects the kind of proxies, sets the latency that applies to the whole run, and starts the
//! relays in front of the proxies.

use super::DeployError;
use super::callers::{CallerFinder, Running};
use super::networks::NodeNetworks;
use crate::systems::Addressing;
use faults::message::Relays;
use faults::netns::Namespaces;
use faults::proxy::{AddressBlock, Callers, HubError};
use faults::{Hub, Link, NetworkPlan};
use history::NodeId;
use std::sync::Arc;

/// Starts the proxies. If the nodes have a single address for all peers, also gives them fixed
/// addresses: in this machine's network if `shared`, and otherwise in network namespaces.
pub(super) fn start(
    addressing: &Addressing,
    nodes: &[NodeId],
    shared: bool,
    running: Running,
) -> Result<(Hub, Option<NodeNetworks>), DeployError> {
    let unstarted = |error: HubError| DeployError::Hub(error.to_string());
    let Addressing::OneAddress { peers, client, .. } = addressing else {
        return Ok((Hub::start(nodes).map_err(unstarted)?, None));
    };
    let ports = [peers.first().copied().unwrap_or(*client), *client];
    if shared {
        let refused = |error: std::io::Error| DeployError::Shared(error.to_string());
        let finder = Arc::new(CallerFinder::start(running).map_err(refused)?);
        let callers: Arc<dyn Callers> = finder.clone();
        let block = AddressBlock::reserve().map_err(refused)?;
        let hub = Hub::start_shared(nodes, &block, peers, &callers).map_err(|error| {
            let why =
                "another program that listens at all addresses of this machine may be in the way";
            DeployError::Shared(format!("{error}; {why}"))
        })?;
        let networks = NodeNetworks::shared(block, nodes, ports, finder).map_err(refused)?;
        return Ok((hub, Some(networks)));
    }
    let refused = |error: String| DeployError::Namespaces(error);
    let namespaces = Namespaces::start(nodes).map_err(|e| refused(e.to_string()))?;
    let hub = Hub::start_within(&namespaces, peers).map_err(unstarted)?;
    let networks = NodeNetworks::isolated(Arc::new(namespaces), ports);
    Ok((hub, Some(networks.map_err(|e| refused(e.to_string()))?)))
}

/// Sets the base network plan for the whole run. Uses its own runtime on a new thread, so it can be
/// called from both sync and async code.
pub(super) fn slow_down(hub: &Hub, plan: NetworkPlan) -> Result<(), DeployError> {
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
pub(super) fn relays(hub: &Hub, nodes: &[NodeId]) -> Result<Relays, DeployError> {
    let links = nodes.iter().flat_map(|&from| nodes.iter().map(move |&to| Link::new(from, to)));
    let ports = links.filter_map(|link| Some((link, hub.peer_address(link.from, link.to)?)));
    Relays::start(&ports.collect()).map_err(|error| DeployError::Hub(error.to_string()))
}
