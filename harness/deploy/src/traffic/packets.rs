//! Carries the traffic of nodes with fixed addresses over the packet network.
//!
//! Client programs run on a host of that network. Clients in this process cannot enter it, so they get one proxy for
//! each node, and faults of clients act there. Forwarded ports serve probes, and the ports outside the network that the
//! system may reach.

use super::Traffic;
use super::fixed::numbered;
use super::forwarders::{ForwardTarget, Forwarders, inside};
use super::proxies::{ProxyTraffic, base_plan};
use crate::error::DeployError;
use crate::launcher::create_machines;
use crate::settings::DeploySettings;
use faults::disk::Confined;
use faults::{
    AppliedPlan, BoxFuture, ClientConnection, EnvironmentError, Messages, Network, NetworkPlan,
    Packets, PowerEffect, PowerStep,
};
use history::NodeId;
use mechanisms::message::Relays;
use mechanisms::netns::{NamespaceHandle, Namespaces};
use mechanisms::packets::{CLIENTS, PacketNetwork, PacketTotals};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;
use systems::{FixedAddresses, NodeAddresses, Profile};
use tokio::net::TcpSocket;

/// Asks the host of a node whether the node listens at an address.
pub(crate) type AskListening = Box<dyn Fn(NodeId, SocketAddr) -> bool + Send + Sync>;

/// The loopback ports by which probe programs reach their nodes. The kernel hands out only lower ones.
const PROBE_PORTS: Range<u16> = 61_000..65_096;
/// How long a service outside may go on answering after its caller has closed its side.
const REACH_CLOSING_LIMIT: Duration = Duration::from_secs(600);

/// The packet network of a deployment, and the ways into and out of it.
pub(super) struct PacketTraffic {
    /// `None` if the clients are programs.
    client_proxies: Option<ProxyTraffic>,
    forwarders: Forwarders,
    /// Set if the plan has faults that act on individual messages, or if the calls are watched.
    relays: Option<Relays>,
    network: Arc<PacketNetwork>,
    addresses: BTreeMap<NodeId, FixedAddresses>,
    /// Set if the nodes are on other hosts.
    pub(super) ask_listening: Option<AskListening>,
}

impl PacketTraffic {
    /// Starts the network.
    pub(super) fn start(nodes: &[NodeId], settings: &DeploySettings) -> Result<Self, DeployError> {
        let network = PacketNetwork::start(nodes, base_plan(nodes, settings))
            .map_err(|error| DeployError::Namespaces(error.to_string()))?;
        create_machines(network.namespaces(), &*settings.system, &settings.nodes);
        let addresses = numbered(nodes, &settings.system.profile().nodes);
        let mut traffic = Self::around(Arc::new(network), addresses, nodes, settings)?;
        if settings.relays || settings.calls.is_some() {
            let relays = traffic.start_relays(settings.system.profile())?;
            if let Some(calls) = &settings.calls {
                relays.show_calls_to(Arc::clone(calls));
            }
            traffic.relays = Some(relays);
        }
        Ok(traffic)
    }

    /// Starts relays for the ports for peers. A node without such a port is called on its port for clients.
    fn start_relays(&self, profile: &Profile) -> Result<Relays, DeployError> {
        let mut targets = BTreeSet::new();
        for (&node, addresses) in &self.addresses {
            targets.insert((node, addresses.known.port()));
            targets.extend(profile.nodes.ports(node).peers.iter().map(|&port| (node, port)));
        }
        Relays::start_within(&self.network, &targets, profile.faults.survives_replays)
            .map_err(|error| DeployError::Hub(error.to_string()))
    }

    /// Adds to a running network what a run needs: the packet capture if requested, the forwarded ports, and proxies
    /// for clients in this process. `hosts` are the network's hosts besides that of the clients.
    pub(super) fn around(
        network: Arc<PacketNetwork>,
        addresses: BTreeMap<NodeId, FixedAddresses>,
        hosts: &[NodeId],
        settings: &DeploySettings,
    ) -> Result<Self, DeployError> {
        let failed = |error: &dyn std::fmt::Display| DeployError::Namespaces(error.to_string());
        if let Some(path) = &settings.capture {
            let capture = Confined::entry(path);
            let created = capture.create().inspect(|_| capture.close_to_others());
            let started = created.and_then(|file| network.start_capture(file));
            started
                .map_err(|error| failed(&format!("cannot write {}: {error}", path.display())))?;
        }

        let namespaces = network.namespaces();
        let profile = settings.system.profile();
        let hosts = [hosts, &[CLIENTS]].concat();
        let forwarders =
            open_ways(namespaces, &addresses, &hosts, profile).map_err(|error| failed(&error))?;

        let client_proxies = if profile.clients.is_program {
            None
        } else {
            let hub = mechanisms::proxy::Proxies::start_for_clients(namespaces)
                .map_err(|error| DeployError::Hub(error.to_string()))?;
            let nodes: Vec<NodeId> = addresses.keys().copied().collect();
            Some(ProxyTraffic::new(hub, &nodes, settings)?)
        };

        Ok(Self {
            client_proxies,
            forwarders,
            relays: None,
            network,
            addresses,
            ask_listening: None,
        })
    }
}

/// Opens a port for the probe of each of the `probed` nodes, and lets `hosts` reach what the system may reach.
pub(super) fn open_ways(
    namespaces: &Arc<Namespaces>,
    probed: &BTreeMap<NodeId, FixedAddresses>,
    hosts: &[NodeId],
    profile: &Profile,
) -> io::Result<Forwarders> {
    let probe = |node, to| probe_port(namespaces, node, to, profile);
    Forwarders::open(ways_out(namespaces, hosts, &profile.reach)?, probed, probe)
}

/// Returns whether a node has a TCP or a UDP port at this address, as seen from its namespace.
pub(crate) fn is_listening_in(namespaces: &Namespaces, node: NodeId, at: SocketAddr) -> bool {
    matches!(at, SocketAddr::V4(at) if namespaces.can_connect(node, at))
        || namespaces.has_udp_port(node, at.port())
}

/// Opens the port by which a probe reaches `node`, in the network in which the probe runs.
fn probe_port(
    namespaces: &Arc<Namespaces>,
    node: NodeId,
    to: SocketAddr,
    profile: &Profile,
) -> io::Result<ForwardTarget> {
    let new_socket = inside(namespaces, node);
    if !profile.nodes.is_probed_by_program(node) {
        return ForwardTarget::on_loopback(to, new_socket);
    }
    // The address identifies the node, also among several runs in one process, so each gets another port.
    static OPENED: AtomicU16 = AtomicU16::new(0);
    let number = OPENED.fetch_add(1, Ordering::Relaxed) % (PROBE_PORTS.end - PROBE_PORTS.start);
    let at = SocketAddrV4::new(Ipv4Addr::LOCALHOST, PROBE_PORTS.start + number);
    ForwardTarget::on_host(namespaces, node, at, to, new_socket)
}

/// Opens each of these addresses on `hosts`, and forwards it to the same address in this machine's
/// network.
fn ways_out(
    namespaces: &Arc<Namespaces>,
    hosts: &[NodeId],
    reach: &[SocketAddrV4],
) -> io::Result<Vec<ForwardTarget>> {
    let pairs = hosts.iter().flat_map(|host| reach.iter().map(move |at| (*host, *at)));
    let open = |(host, at): (NodeId, SocketAddrV4)| {
        let target =
            ForwardTarget::on_host(namespaces, host, at, at.into(), Arc::new(TcpSocket::new_v4))
                .map_err(|error| io::Error::other(format!("`reach` {at}: {error}")))?;
        Ok(ForwardTarget { closing_limit: REACH_CLOSING_LIMIT, ..target })
    };
    pairs.map(open).collect()
}

impl Traffic for PacketTraffic {
    fn peer_address(&self, _from: NodeId, to: NodeId) -> Option<SocketAddr> {
        Some(self.addresses.get(&to)?.known)
    }

    fn client_address(&self, node: NodeId) -> Option<SocketAddr> {
        match &self.client_proxies {
            Some(proxies) => proxies.client_address(node),
            None => Some(self.addresses.get(&node)?.own.client),
        }
    }

    fn probe_address(&self, node: NodeId, _own: NodeAddresses) -> Option<SocketAddr> {
        self.forwarders.probes.get(&node).copied()
    }

    fn set_upstream(&self, node: NodeId, own: Option<NodeAddresses>) {
        self.client_proxies.iter().for_each(|proxies| proxies.set_upstream(node, own));
    }

    fn network(&self) -> &dyn Network {
        self
    }

    fn messages(&self) -> Option<&dyn Messages> {
        self.relays.as_ref().map(|relays| relays as &dyn Messages)
    }

    fn fixed_addresses(&self, node: NodeId) -> Option<FixedAddresses> {
        self.addresses.get(&node).copied()
    }

    fn is_listening(&self, node: NodeId, at: SocketAddr) -> bool {
        match &self.ask_listening {
            Some(ask) => ask(node, at),
            None => is_listening_in(self.network.namespaces(), node, at),
        }
    }

    fn listen_advice(&self, _node: NodeId, _log_lines: &[String]) -> Option<String> {
        outside_advice(&self.network.totals())
    }

    fn namespaces(&self) -> Option<&Namespaces> {
        Some(self.network.namespaces())
    }

    fn clients_host(&self) -> Option<NamespaceHandle> {
        self.network.namespaces().handle(CLIENTS)
    }

    fn packet_network(&self) -> Option<&PacketNetwork> {
        Some(&self.network)
    }
}

impl Network for PacketTraffic {
    fn apply(&self, plan: NetworkPlan) -> BoxFuture<'_, Result<AppliedPlan, EnvironmentError>> {
        Box::pin(async move {
            let mut applied = self.network.apply(plan.clone()).await?;
            if let Some(proxies) = &self.client_proxies {
                applied.clients = proxies.network().apply(plan).await?.clients;
            }
            Ok(applied)
        })
    }

    fn release(&self) {
        self.network.release();
        self.client_proxies.iter().for_each(|proxies| proxies.network().release());
    }

    fn client_connections(&self) -> Vec<ClientConnection> {
        self.client_proxies
            .as_ref()
            .map_or(&*self.network as &dyn Network, ProxyTraffic::network)
            .client_connections()
    }

    fn opened_connections(&self, link: faults::Link) -> u64 {
        self.network.opened_connections(link)
    }

    fn packets(&self) -> Option<&dyn Packets> {
        self.network.packets()
    }

    fn power(
        &self,
        node: NodeId,
        step: PowerStep,
    ) -> BoxFuture<'_, Result<Vec<PowerEffect>, EnvironmentError>> {
        let network = Arc::clone(&self.network);
        Box::pin(async move {
            let switched = tokio::task::spawn_blocking(move || network.switch_power(node, step));
            let mut effects =
                switched.await.map_err(|error| EnvironmentError(error.to_string()))??;
            if let Some(proxies) = &self.client_proxies {
                proxies.network().power(node, step).await?;
                // These clients are connected to a proxy, so the packet network's effect is not theirs.
                effects.retain(|effect| *effect != PowerEffect::HalfOpenClients);
            }
            Ok(effects)
        })
    }
}

/// Says which addresses outside the test's network were called in vain. Lookups of names are left out, because most
/// servers make some and do without the answer.
pub fn outside_advice(totals: &PacketTotals) -> Option<String> {
    const MAX_SHOWN: usize = 3;
    const DNS: u16 = 53;
    let called = totals.outside.iter().filter(|at| at.port() != DNS);
    let called: Vec<String> = called.take(MAX_SHOWN).map(SocketAddrV4::to_string).collect();
    (!called.is_empty()).then(|| {
        format!(
            "calls to {} were refused, because they would leave the test's network; `reach` in a system file allows them, except from containers",
            called.join(", ")
        )
    })
}
