//! A network that spans several machines. Each machine runs a *part* of it: the namespaces of its own nodes, and a switch.
//!
//! Part 0 is the *main* part. It has no nodes, but the hosts of the clients and the probes, and its [`PacketNetwork`]
//! stands for the whole network. A frame for a host on another machine goes straight there, over the `trunk`.
//!
//! Each pair of hosts has one *deciding* part: the lower one of their two parts. Both directions pass it anyway, so its
//! switch applies the rules, tracks the connections and counts the bytes exactly as the switch of one machine does. A
//! plan is in effect when every part has confirmed it.
//!
//! This module does not reach the other machines by itself. Its requests travel through [`OtherParts`].

#[cfg(test)]
mod tests;
pub(super) mod trunk;

use super::devices::{self, SWITCH};
use super::table::{Interface, NUMBERED, Port, Spread, Table};
use super::traffic::PastTraffic;
use super::{CLIENTS, PROBES, PacketNetwork, PacketTotals, host_name};
use crate::netns::{NamespaceError, Namespaces, address};
use faults::{
    Disturbance, EnvironmentError, Link, LinkCounters, LinkRule, NetworkPlan, PacketCounts,
    PowerEffect, PowerStep,
};
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};
use trunk::Trunk;

/// The number of the main part.
pub const MAIN_PART: u16 = 0;

/// What all parts must know about their network. It contains a secret key.
#[derive(Clone, Serialize, Deserialize)]
pub struct Layout {
    places: BTreeMap<NodeId, u16>,
    addresses: Vec<Vec<SocketAddr>>,
    base: Vec<(Link, LinkRule)>,
    is_central: bool,
    key: [u8; 32],
}

impl Layout {
    /// Creates a layout with a new key. `places` has the part of each node, and `addresses` the addresses at which the
    /// parts from 1 on may be reached. The rules of `base` are combined with every plan.
    ///
    /// # Errors
    /// The kernel gives no random bytes.
    pub fn new(
        places: BTreeMap<NodeId, u16>,
        addresses: Vec<Vec<SocketAddr>>,
        base: &NetworkPlan,
    ) -> io::Result<Self> {
        let mut key = [0; 32];
        std::fs::File::open("/dev/urandom")?.read_exact(&mut key)?;
        let base = base.rules.clone().into_iter().collect();
        Ok(Self { places, addresses, base, is_central: false, key })
    }

    /// Lets the main part decide every link. All packets then take a detour through it, so that it can capture them.
    #[must_use]
    pub fn central(self) -> Self {
        Self { is_central: true, ..self }
    }

    /// Creates the namespaces of the part with the number `own`, and connects them to its switch. The returned table
    /// has the hosts of all parts.
    fn hosts(&self, own: u16) -> Result<(Namespaces, Table), NamespaceError> {
        let mut places = self.places.clone();
        places.extend([(CLIENTS, MAIN_PART), (PROBES, MAIN_PART)]);
        let port = |host, part| if part == own { Port::Host(host) } else { Port::Trunk(part) };
        let interface = |(&host, &part)| {
            (address(host), Interface { host, subnet: NUMBERED, port: port(host, part) })
        };

        let (nodes, mut other_hosts): (Vec<NodeId>, Vec<NodeId>) = (places.keys().copied())
            .filter(|host| places[host] == own)
            .partition(|host| self.places.contains_key(host));
        let local_names =
            nodes.iter().chain(&other_hosts).map(|host| (*host, host_name(*host))).collect();
        let all_names: Vec<_> =
            places.keys().map(|host| (address(*host), host_name(*host))).collect();

        other_hosts.push(SWITCH);
        let mut namespaces = Namespaces::empty(&nodes, &other_hosts)?;
        let table = Table {
            nodes: self.places.keys().copied().collect(),
            interfaces: places.iter().map(interface).collect(),
            spread: Some(Spread { own, is_central: self.is_central, places }),
        };
        devices::connect(&namespaces, &table)?;
        namespaces.name_hosts(local_names, &all_names);

        if own == MAIN_PART {
            namespaces.share(PROBES, &table.nodes);
        }
        Ok((namespaces, table))
    }
}

/// The way from the main part to all others.
pub trait OtherParts: std::fmt::Debug + Send + Sync {
    /// Lets each other part [`serve`](PacketNetwork::serve) a request, all at the same time, and returns their replies.
    ///
    /// # Errors
    /// A part did not reply in time.
    fn ask(&self, request: &PartRequest) -> Result<Vec<PartReply>, EnvironmentError>;
}

/// A request of the main part.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PartRequest(pub(super) Request);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Apply(Vec<(Link, LinkRule)>),
    EndAll,
    Begin { id: u64, links: Vec<Link>, disturbance: Disturbance, percent: u8, seed: u64 },
    End(u64),
    Power(NodeId, PowerStep),
    Totals,
    Traffic,
    Reception,
}

/// The reply of a part. It names only the links that the part decides, and is empty where nothing was asked.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PartReply {
    pub(super) counters: Vec<(Link, LinkCounters)>,
    pub(super) disturbed: Vec<(Link, PacketCounts)>,
    pub(super) effects: Vec<PowerEffect>,
    pub(super) totals: PacketTotals,
    pub(super) traffic: PastTraffic,
    reception: Option<Reception>,
}

/// What one part has received over the trunk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reception {
    /// The number of the part.
    pub part: u16,
    /// Each other part, and for how long nothing has come from it. `None` if nothing ever has.
    pub silences: Vec<(u16, Option<Duration>)>,
    /// How many datagrams were dropped, because they lacked the network's key or had come before.
    pub dropped: u64,
}

impl PacketNetwork {
    /// Starts the main part, which sends and receives on `socket`. The namespace of [`PROBES`] stands in for those of the
    /// nodes. `base` is the plan that the layout was made with.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    pub fn start_main(
        layout: &Layout,
        socket: UdpSocket,
        base: NetworkPlan,
        others: Box<dyn OtherParts>,
    ) -> Result<Self, NamespaceError> {
        let (namespaces, table) = layout.hosts(MAIN_PART)?;
        let trunk = Trunk::new(layout, MAIN_PART, socket)?;
        let mut network = Self::run(namespaces, table, base, Some(trunk))?;
        network.others = Some(others);
        Ok(network)
    }

    /// Starts one of the other parts, which sends and receives on `socket`.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    pub fn start_part(
        layout: &Layout,
        part: u16,
        socket: UdpSocket,
    ) -> Result<Self, NamespaceError> {
        let (namespaces, table) = layout.hosts(part)?;
        let trunk = Trunk::new(layout, part, socket)?;
        Self::run(namespaces, table, plan_of(layout.base.clone()), Some(trunk))
    }

    /// Carries out a request of the main part.
    ///
    /// # Errors
    /// The thread that carries packets has ended.
    pub fn serve(&self, request: PartRequest) -> Result<PartReply, EnvironmentError> {
        let mut reply = PartReply::default();
        match request.0 {
            Request::Apply(rules) => {
                reply.counters.extend(self.replace_plan(plan_of(rules))?.counters)
            }
            Request::EndAll => self.end_all(),
            Request::Begin { id, links, disturbance, percent, seed } => {
                self.shared.switch().disturbances.begin(id, &links, disturbance, percent, seed);
            }
            Request::End(id) => reply.disturbed.extend(self.shared.switch().disturbances.end(id)),
            Request::Power(node, step) => reply.effects = self.switch_power(node, step)?,
            Request::Totals => reply.totals = self.totals(),
            Request::Traffic => {
                let own = self.traffic();
                let links = own.links.into_iter().collect();
                reply.traffic = PastTraffic { age: own.start.elapsed(), bucket: own.bucket, links };
            }
            Request::Reception => reply.reception = self.reception(),
        }

        let switch = self.shared.switch();
        // A part reports only the links that it decides.
        reply.counters.retain(|(link, _)| switch.table.other_decider(*link).is_none());
        reply.disturbed.retain(|(link, _)| switch.table.other_decider(*link).is_none());
        Ok(reply)
    }

    /// Returns what each part has received from the others. Empty for a network on one machine.
    ///
    /// # Errors
    /// A part did not reply.
    pub fn receptions(&self) -> Result<Vec<Reception>, EnvironmentError> {
        let others = self.ask_others(Request::Reception)?.into_iter().map(|reply| reply.reception);
        Ok(std::iter::once(self.reception()).chain(others).flatten().collect())
    }

    fn reception(&self) -> Option<Reception> {
        self.shared.switch().ports.trunk.as_ref().map(|trunk| trunk.reception(Instant::now()))
    }

    pub(super) fn ask_others(&self, request: Request) -> Result<Vec<PartReply>, EnvironmentError> {
        self.others.as_ref().map_or(Ok(Vec::new()), |others| others.ask(&PartRequest(request)))
    }
}

fn plan_of(rules: Vec<(Link, LinkRule)>) -> NetworkPlan {
    NetworkPlan { rules: rules.into_iter().collect(), ..NetworkPlan::default() }
}
