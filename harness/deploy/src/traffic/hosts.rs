//! Carries the traffic of nodes on other hosts, over a packet network that spans those hosts.
//!
//! Nodes with fixed addresses use that network as they would on one machine. Nodes with an address for each peer keep
//! their proxies and relays, so that they meet the same faults: these run here, on the network's host for probes.

use super::Traffic;
use super::fixed::numbered;
use super::forwarders::Forwarders;
use super::packets::{AskListening, PacketTraffic, open_ways};
use super::proxies::{ProxyTraffic, base_plan};
use crate::error::DeployError;
use crate::settings::DeploySettings;
use faults::{Heal, Link, NetworkPlan};
use history::NodeId;
use mechanisms::netns::Namespaces;
use mechanisms::packets::{PROBES, PacketNetwork};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use systems::{Addressing, Profile};

/// Returns the rules that hold in the packet network for the whole run.
pub(crate) fn base_rules(settings: &DeploySettings) -> NetworkPlan {
    let nodes: Vec<NodeId> = settings.nodes.keys().copied().collect();
    if settings.system.profile().nodes.addressing != Addressing::Pairs {
        return base_plan(&nodes, settings);
    }
    // No node may reach another past the proxies.
    let links = nodes.iter().flat_map(|from| nodes.iter().map(|to| Link::new(*from, *to)));
    NetworkPlan::hold(links, Heal::Cut)
}

/// Starts the proxies and forwarded ports in this machine's part of the network. `is_listening`
/// asks the agent of a node whether a port is open.
pub(crate) fn start(
    network: Arc<PacketNetwork>,
    settings: &DeploySettings,
    is_listening: AskListening,
) -> Result<Arc<dyn Traffic>, DeployError> {
    let nodes: Vec<NodeId> = settings.nodes.keys().copied().collect();
    let profile = &settings.system.profile().nodes;
    if profile.addressing != Addressing::Pairs {
        let addresses = numbered(&nodes, profile);
        let mut traffic = PacketTraffic::around(network, addresses, &[], settings)?;
        traffic.ask_listening = Some(is_listening);
        return Ok(Arc::new(traffic));
    }
    let failed = |error: mechanisms::proxy::ProxyError| DeployError::Hub(error.to_string());
    let namespaces = network.namespaces();
    let hub = mechanisms::proxy::Proxies::start_on(namespaces, PROBES).map_err(failed)?;
    let mut proxies = ProxyTraffic::on(hub, Some((namespaces, PROBES)), &nodes, settings)?;
    proxies.probes =
        Some(mechanisms::proxy::Proxies::start_for_clients(namespaces).map_err(failed)?);
    proxies.network = Some(network);
    Ok(Arc::new(proxies))
}

/// Opens the ports that an agent needs inside the namespaces of its nodes: for their probe programs, and for `reach`.
pub(crate) fn open_node_ports(
    namespaces: &Arc<Namespaces>,
    profile: &Profile,
) -> io::Result<Forwarders> {
    let nodes: Vec<NodeId> = namespaces.nodes().collect();
    let probed = match &profile.nodes.addressing {
        Addressing::OneAddress { .. } if profile.nodes.is_probe_a_program => {
            numbered(&nodes, &profile.nodes)
        }
        _ => BTreeMap::new(),
    };
    open_ways(namespaces, &probed, &nodes, profile)
}
