//! The addresses and names of a run's containers. A container keeps its addresses for the whole run.

use super::subnets;
use mechanisms::packets::Subnet;
use records::values::exit::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use systems::compose::{ComposeContainer, Project};

/// The networks and containers of one run.
#[derive(Debug)]
pub(super) struct Layout {
    /// The name of the run's project.
    pub(super) name: String,
    /// By the key of the network in the file.
    pub(super) networks: BTreeMap<String, Network>,
    /// The address of every container in each of its networks.
    pub(super) addresses: BTreeMap<ComposeContainer, BTreeMap<String, Ipv4Addr>>,
}

/// A network of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Network {
    pub(super) subnet: Subnet,
    /// Where the default route leads. The switch passes nothing on from there.
    pub(super) gateway: Ipv4Addr,
}

/// What else uses addresses on this machine.
pub(super) struct Neighbours<'a> {
    pub(super) routes: Vec<Subnet>,
    /// The subnets of the engine, each with the name of its network.
    pub(super) networks: Vec<(Subnet, String)>,
    /// Reserves a subnet. Returns `false` if another run holds it.
    pub(super) reserve: &'a mut dyn FnMut(Subnet) -> bool,
}

impl Layout {
    /// Chooses the name, the subnets and the addresses. Those that the file fixes are kept.
    pub(super) fn new(
        project: &Project,
        random: u64,
        neighbours: Neighbours<'_>,
    ) -> Result<Self, Failure> {
        let replicas = project.services.iter().flat_map(|(name, service)| {
            (1..=service.replicas)
                .map(|replica| ComposeContainer { service: name.clone(), replica })
        });
        let addresses = replicas.map(|container| (container, BTreeMap::new())).collect();
        let name = format!("harness-{:012x}", random & 0xffff_ffff_ffff);
        let mut layout = Self { name, networks: BTreeMap::new(), addresses };
        for (key, subnet) in choose_subnets(project, random as u32, neighbours)? {
            layout.add_network(project, key, subnet)?;
        }
        Ok(layout)
    }

    /// Gives the gateway and each container of a network an address: the one in the file, or else the next free one.
    fn add_network(&mut self, project: &Project, key: &str, subnet: Subnet) -> Result<(), Failure> {
        let attachments = project.services.values().filter_map(|service| service.networks.get(key));
        let fixed: BTreeSet<Ipv4Addr> =
            attachments.filter_map(|attachment| attachment.address).collect();
        let gateway = project.networks[key]
            .gateways
            .iter()
            .copied()
            .find(|address| subnet.contains(*address));

        let mut free = subnet
            .addresses()
            .filter(|address| !fixed.contains(address) && Some(*address) != gateway);
        let mut next_free = || {
            free.next().ok_or_else(|| {
                Failure::environment(format!(
                    "the subnet {subnet} of the network `{key}` is too small"
                ))
                .hint("give the network a larger `subnet`")
            })
        };

        let gateway = match gateway {
            Some(given) => given,
            None => next_free()?,
        };
        self.networks.insert(key.to_owned(), Network { subnet, gateway });

        for (container, addresses) in &mut self.addresses {
            if let Some(attachment) = project.services[&container.service].networks.get(key) {
                let address = match attachment.address {
                    Some(given) => given,
                    None => next_free()?,
                };
                addresses.insert(key.to_owned(), address);
            }
        }
        Ok(())
    }

    /// Returns the engine's name of a network or a volume of the file.
    pub(super) fn name_of(&self, key: &str) -> String {
        format!("{}_{key}", self.name)
    }

    /// Returns the options of `docker` that give a container its address and names in a network. The option for a name
    /// differs between commands.
    pub(super) fn endpoint_options(
        &self,
        project: &Project,
        container: &ComposeContainer,
        key: &str,
        alias_option: &str,
    ) -> Vec<String> {
        let names = aliases(project, container, key).into_iter();
        let address = format!("--ip={}", self.addresses[container][key]);
        names.map(|name| format!("{alias_option}={name}")).chain([address]).collect()
    }

    /// Returns the address of a container's name server, where the switch says that no name exists. The engine answers
    /// for the names of containers, and would pass others on to the machine's own resolver, outside the test's network.
    pub(super) fn name_server(&self, container: &ComposeContainer) -> Option<Ipv4Addr> {
        let first_network = self.addresses.get(container)?.keys().next()?;
        Some(self.networks[first_network].gateway)
    }

    /// Returns the engine's name of a container. Both versions of Compose number the replicas in this way.
    pub(super) fn container_name(&self, project: &Project, container: &ComposeContainer) -> String {
        let separator = if project.compose.is_legacy { "_" } else { "-" };
        [self.name.as_str(), &container.service, &container.replica.to_string()].join(separator)
    }
}

/// Returns the names by which a container is known in a network when Compose starts it without the harness.
pub(super) fn aliases(
    project: &Project,
    container: &ComposeContainer,
    network: &str,
) -> Vec<String> {
    let name = &container.service;
    let service = &project.services[&container.service];
    let replica = container.replica.to_string();
    let usual = ["-", "_"].map(|separator| [project.name.as_str(), name, &replica].join(separator));
    let mut names = vec![name.clone()];
    match &service.container_name {
        Some(given) => names.push(given.clone()),
        None => names.extend(usual),
    }
    names.extend(service.hostname.clone());
    if let Some(attachment) = service.networks.get(network) {
        names.extend(attachment.aliases.clone());
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    // The engine resolves `NAME.NETWORK` too, but a run's networks have other names.
    let qualified = names.iter().map(|name| format!("{name}.{}", project.networks[network].name));
    names.iter().cloned().chain(qualified.filter(|name| !seen.contains(name))).collect()
}

/// Reserves a subnet for each network: the one that the file fixes, or else a free one.
fn choose_subnets<'a>(
    project: &'a Project,
    random: u32,
    neighbours: Neighbours<'_>,
) -> Result<BTreeMap<&'a str, Subnet>, Failure> {
    // `reserve` claims a subnet for this run, and returns `false` if another run has it.
    let Neighbours { routes, networks, reserve } = neighbours;
    let mut chosen = fixed_subnets(project);
    for (key, subnet) in &chosen {
        if let Some((_, other)) = networks.iter().find(|(other, _)| other.overlaps(*subnet)) {
            return Err(collision(project, key, *subnet, &format!("the network `{other}`")));
        } else if !reserve(*subnet) {
            return Err(collision(project, key, *subnet, "another run"));
        }
    }

    let engine = networks.iter().map(|(subnet, _)| *subnet);
    let taken: Vec<Subnet> =
        routes.into_iter().chain(engine).chain(chosen.values().copied()).collect();
    let mut free = subnets::free(&taken, random).filter(|subnet| reserve(*subnet));
    for key in project.networks.keys() {
        if !chosen.contains_key(key.as_str()) {
            let none = || {
                Failure::environment(format!("no private subnet is free for the network `{key}`"))
                    .hint("give the network a `subnet` in the compose file")
            };
            chosen.insert(key, free.next().ok_or_else(none)?);
        }
    }

    Ok(chosen)
}

/// Returns the first usable subnet that the file gives each network, by the key of the network.
fn fixed_subnets(project: &Project) -> BTreeMap<&str, Subnet> {
    let mut fixed = BTreeMap::new();
    for (key, network) in &project.networks {
        if let Some(subnet) = network.subnets.iter().find_map(|text| text.parse::<Subnet>().ok()) {
            fixed.insert(key.as_str(), subnet);
        }
    }
    fixed
}

/// Creates the error for a fixed subnet that is in use. It lists the lines that fix the subnet and its addresses.
fn collision(project: &Project, key: &str, subnet: Subnet, user: &str) -> Failure {
    let line = |path: &[&str], what: String| {
        project.line_of(path).map_or(what.clone(), |line| format!("{line}: {what}"))
    };
    let addresses = project.services.iter().filter_map(|(name, service)| {
        let address = service.networks.get(key)?.address?;
        Some(line(
            &["services", name, "networks", key, "ipv4_address"],
            format!("ipv4_address: {address}"),
        ))
    });
    Failure::environment(format!("the file fixes the subnet {subnet}, which {user} uses"))
        .details([line(&["networks", key, "ipam", "config", "subnet"], format!("subnet: {subnet}"))])
        .details(addresses)
        .hint("stop what uses the subnet, or remove these lines; `harness clean` removes the networks of dead runs")
}
