//! Runs the nodes on other hosts: `harness run --hosts a,b,c`.
//!
//! ```text
//!  harness ──ssh──▶ agent ──▶ supervisor ──▶ n1, n4      requests, logs and files
//!     ╰────UDP────▶   ╰──UDP──▶ the other agents         packets
//! ```
//!
//! An *agent* is this same program on a host. It reads the same system, and does for its nodes what the local launcher
//! does on one machine. Commands are filled in there, so no path of this machine has to exist on a host. Clients, the
//! nemesis and the recorder stay here, and the history has one clock.
//!
//! | read | for |
//! |---|---|
//! | `names` | what `--hosts` names |
//! | `ssh` | how the agent gets to a host and starts |
//! | `protocol`, `connection` | what the harness and an agent say to each other |
//! | `survey` | what is copied and checked before a plan is made |
//! | `archive` | how folders travel |
//! | `clock` | how the time of a host becomes the time of the run |
//! | `fleet` | all hosts of one run, and what happens when one is lost |
//! | `launcher` | the fleet as a launcher |
//! | `paths` | whether datagrams pass between all machines |
//! | `agent` | the other end |
//!
//! Invariants:
//!
//! - The loss of any host ends all connections, and every later request fails at once.
//! - An agent ends when its connection does, or falls silent. Its supervisor then kills the nodes, and the shell that has
//!   started the agent removes the run's folder.

pub mod agent;
mod archive;
mod clock;
mod connection;
mod fleet;
mod launcher;
mod names;
mod paths;
mod protocol;
mod ssh;
mod ssh_options;
mod survey;

pub use super::settings::HostSetup;
pub use names::names;
pub use protocol::HostFacts;
pub use survey::survey;

use super::launcher::{FileKind, OnWait};
use super::{Clock, DeployError, DeploySettings, Deployment, traffic};
use fleet::Fleet;
use launcher::HostLauncher;
use mechanisms::packets::{Layout, PacketNetwork};
use protocol::{NodeRequest, Orders, Request};
use records::values::exit::Failure;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use systems::Addressing;

/// Starts the nodes on the hosts, and waits until they are ready.
///
/// If the start fails, this fetches the nodes' files and leaves the hosts.
pub(super) fn start(
    setup: &HostSetup,
    settings: DeploySettings,
    clock: Clock,
    on_wait: OnWait<'_>,
) -> Result<Deployment, Failure> {
    on_wait("for the hosts".to_owned());
    let fleet = Fleet::new(survey::take_connections(setup)?, &settings, &clock)?;
    let started = join(&fleet, &settings).and_then(|network| {
        let asked = Arc::clone(&fleet);
        let is_listening =
            move |node, at| asked.ask(node, NodeRequest::IsListening(at)).unwrap_or(false);
        let started = Deployment::launch(settings, clock, on_wait, |settings, _| {
            let traffic =
                traffic::hosts::start(Arc::clone(&network), settings, Box::new(is_listening))?;
            Ok((Box::new(HostLauncher::new(Arc::clone(&fleet), network, settings)), traffic))
        });
        started.map_err(|error| failure_with_host(&fleet, error))
    });

    started.map_err(|failure| {
        // A lost host explains the failure better than the error that followed from the loss.
        let failure = fleet.loss().unwrap_or(failure);
        // The files may explain the failure, but their absence must not hide it.
        let _ = (fleet.close(), fleet.fetch(FileKind::Other), fleet.fetch(FileKind::Data));
        fleet.leave();
        failure
    })
}

/// Converts an error of the start. If a node did not become ready, a hint names its host.
fn failure_with_host(fleet: &Fleet, error: DeployError) -> Failure {
    if let DeployError::NotReady { node, .. } = &error
        && let Some(host) = fleet.host_of(*node)
    {
        let hint = format!(
            "it ran on the host {host}, which has only the files that `harness help platforms` lists as copied"
        );
        return Failure::from(error).hint(hint);
    }
    Failure::from(error)
}

/// Joins all machines by one packet network, and lets the agents prepare for their nodes.
fn join(fleet: &Arc<Fleet>, settings: &DeploySettings) -> Result<Arc<PacketNetwork>, Failure> {
    let failed = |error: &dyn std::fmt::Display| {
        Failure::environment(format!("the network between the hosts cannot start: {error}"))
    };

    let ports: Vec<SocketAddr> =
        fleet.ask_all(|_| Request::Listen).map_err(|error| failed(&error))?;
    let own_ip = wildcard_address(&ports)?;
    let socket = UdpSocket::bind(SocketAddr::new(own_ip, 0)).map_err(|error| failed(&error))?;

    let rules = traffic::hosts::base_rules(settings);
    let addresses = fleet.addresses(&ports);
    let mut layout =
        Layout::new(fleet.parts(), addresses, &rules).map_err(|error| failed(&error))?;
    if settings.capture.is_some() || settings.system.profile().nodes.addressing == Addressing::Pairs
    {
        // All packets then pass through this machine, where the capture and the proxies run.
        layout = layout.central();
    }

    let agents = Box::new(paths::Agents(Arc::clone(fleet)));
    let network = PacketNetwork::start_main(&layout, socket, rules, agents);
    let network = Arc::new(network.map_err(|error| failed(&error))?);

    deploy_on_agents(fleet, &layout, settings)?;
    paths::check(fleet, &network, &ports)?;
    paths::watch(fleet, &network).map_err(|error| failed(&error))?;
    Ok(network)
}

/// Returns the wildcard address of the IP version that the `ports` of all hosts share. Fails if they differ in it.
fn wildcard_address(ports: &[SocketAddr]) -> Result<IpAddr, Failure> {
    if ports.iter().any(SocketAddr::is_ipv4) && ports.iter().any(SocketAddr::is_ipv6) {
        return Err(Failure::usage(
            "`ssh` reaches some hosts by IPv4 and others by IPv6, so they cannot reach each other",
        )
        .hint("choose one for all of them in ~/.ssh/config, such as `AddressFamily inet`"));
    }
    Ok(match ports.first() {
        Some(SocketAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    })
}

/// Tells each agent to prepare for the nodes in its part of the `layout`.
fn deploy_on_agents(
    fleet: &Arc<Fleet>,
    layout: &Layout,
    settings: &DeploySettings,
) -> Result<(), Failure> {
    let has_disks = settings.has_disks;
    let secrets = settings.system.secrets_for_hosts(&settings.typed_secrets);
    let orders =
        |part| Orders { layout: layout.clone(), part, has_disks, secrets: secrets.clone() };
    let deployed = fleet.ask_all::<()>(|part| Request::Deploy(Box::new(orders(part))));
    deployed.map_err(|error| Failure::environment(error.to_string()))?;
    Ok(())
}
