//! A described system as a [`System`](crate::System): its profile, its commands and its clients.

use super::super::{
    Addressing, ClientObservers, ClientProfile, ClientSettings, FaultProfile, Installation,
    NoProbe, NodeCommand, NodeProfile, NodeSpec, PROGRAMS, Probe, Profile, Recovery, Setting, Side,
    System, process,
};
use super::file::Description;
use super::ignoring::IgnoringClient;
use super::probe::CommandProbe;
use super::{DescribedSystem, unusable};
use faults::Budget;
use mechanisms::netns::NamespaceHandle;
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};
use workloads::{KvClient, Workload};

impl System for DescribedSystem {
    fn profile(&self) -> &Profile {
        &self.profile
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        self.lifecycle.start(spec)
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        self.client_on(None, settings, observers)
    }

    fn client_on(
        &self,
        host: Option<&NamespaceHandle>,
        settings: &ClientSettings,
        observers: &ClientObservers,
    ) -> Box<dyn KvClient> {
        let client = match &self.protocol {
            Some(protocol) => protocol.client(settings, observers),
            None => self.program_client(host, &self.lifecycle.client_values(), settings, observers),
        };
        if settings.workload != workloads::api::NAME {
            return client;
        }
        Box::new(IgnoringClient { client, paths: self.description.ignored_paths.clone() })
    }

    fn isolated_client(
        &self,
        host: Option<&NamespaceHandle>,
        shared: &Path,
        settings: &ClientSettings,
    ) -> Result<Box<dyn KvClient>, String> {
        let observers = &ClientObservers::discarding();
        let Some(table) = &self.description.protocol else {
            let values = self.lifecycle.client_values_in(shared);
            return Ok(self.program_client(host, &values, settings, observers));
        };
        // The clients of a protocol share what they learn, so this one gets a protocol of its own.
        let mut protocol_settings = self.protocol_settings(table, self.profile.clients.isolation);
        protocol_settings.read_login(/* is_needed */ true)?;
        let create = self.create_protocol.expect("`add_protocol` has found the file's protocol");
        Ok(create(&protocol_settings)?.client(settings, observers))
    }

    fn probe(&self, spec: Option<&NodeSpec>, probe_address: SocketAddr) -> Box<dyn Probe> {
        let is_built_in =
            spec.is_some_and(|spec| !self.profile.nodes.is_probed_by_program(spec.node));
        if let Some(protocol) = self.protocol.as_ref()
            && is_built_in
        {
            return protocol.probe(probe_address);
        }
        let Some(spec) = spec else { return Box::new(NoProbe) };
        let Some(command) = &self.description.kind_of(spec.node).probe else {
            return Box::new(NoProbe);
        };
        let values = self.lifecycle.node_values(spec).with_probe_address(probe_address);
        let program = self.lifecycle.beside(spec, command, &values);
        let mut probe = CommandProbe::new(program, &self.answers);
        probe.keeps_votes = self.description.keeps_votes();
        Box::new(probe)
    }

    fn stop(&self, spec: &NodeSpec, probe_address: SocketAddr, pid: i32, limit: Duration) {
        if let Some(command) = &self.description.kind_of(spec.node).stop {
            // The port of a built-in probe is not in the node's network, where the command runs.
            let address = match spec.addresses {
                Some(fixed) if !self.profile.nodes.is_probed_by_program(spec.node) => {
                    fixed.own.client
                }
                _ => probe_address,
            };
            let values = self.lifecycle.node_values(spec).with_probe_address(address).with_pid(pid);

            let began = Instant::now();
            let program = self.lifecycle.beside(spec, command, &values);
            let output = process::run_until(&program, &|| began.elapsed() >= limit);
            if output.is_success() {
                return;
            }

            let why = if output.is_cancelled() {
                format!("was cut short after {} s", limit.as_secs_f64())
            } else {
                output.failure()
            };
            let warning = format!("the `stop` command of {} {why}", spec.node);
            self.lifecycle.failed_stop.lock().get_or_insert(warning);
        }
    }

    fn check_prerequisites(&self) -> Result<Installation, Failure> {
        self.check_installation(self.description.commands())
    }

    fn check_side(&self, side: Side) -> Result<Installation, Failure> {
        match side {
            Side::Nodes => self.check_installation(self.description.commands_of_nodes()),
            Side::Clients => self
                .check_programs(self.description.commands_of_clients())
                .map(|()| Installation::default()),
        }
    }

    fn check(&self, setting: Setting) -> Result<(), Failure> {
        let Setting::Nodes(nodes) = setting else { return Ok(()) };
        self.description.check_nodes(nodes).map_err(|why| unusable(&self.file, &why))
    }

    fn fault_budget(&self, nodes: u16) -> Budget {
        self.description.budget(nodes)
    }

    fn consistency(&self, workload: &dyn Workload, _: u16) -> Option<&'static str> {
        self.description.consistency.or_else(|| self.protocol.as_ref()?.consistency(workload))
    }
}

/// Builds the profile of the system that a file describes.
pub(super) fn profile(file: &Description) -> Profile {
    let with_reason =
        |class: &String| (class.clone(), "the system's file lists it under `does_not_survive`");
    let has_own_workload = file.programs.workload.is_some() || file.programs.template.is_some();
    let only_programs = vec![PROGRAMS];
    let workloads =
        if has_own_workload && file.client.is_none() { &only_programs } else { &file.workloads };

    let mut profile = Profile {
        nodes: NodeProfile {
            addressing: addressing(file),
            kinds: file.kind_profiles(),
            default_count: file.count(),
            has_leaders: file.main().probe.is_some(),
            crash_marks: file.crashes.clone(),
            is_probe_a_program: true,
            ready_limit: Some(file.lifecycle.start_limit),
            ..NodeProfile::default()
        },
        clients: ClientProfile {
            workloads: workloads.clone(),
            default_workload: default_workload(workloads),
            operations: file.operations.clone(),
            is_program: file.client.is_some(),
            ..ClientProfile::default()
        },
        faults: FaultProfile {
            capabilities: file.capabilities.clone(),
            not_survived: file.does_not_survive.iter().map(with_reason).collect(),
            disk_promises: file.file_system,
            recovery: match file.claims_recovery {
                // With 0 election timeouts, the limit does not depend on the nodes' timing.
                true => Recovery::claimed(file.recovery_limit, 0),
                false => Recovery::unclaimed(file.recovery_limit),
            },
            ..FaultProfile::default()
        },
        ..Profile::new(&file.name, &file.about)
    };

    file.add_to(&mut profile);
    profile
}

/// Returns the ports of the nodes: the first port for clients, and the distinct ports for peers of all kinds.
fn addressing(file: &Description) -> Addressing {
    let unshared = (!file.shareable).then(|| {
        format!("the file of system `{}` does not say `shared_network = true`", file.name)
    });
    let ports = || file.kinds.iter().map(|kind| &kind.ports);
    let client = ports().find_map(|ports| ports.client).unwrap_or_default();
    let mut peers: Vec<u16> = ports().flat_map(|ports| ports.peers.clone()).collect();
    let mut seen = std::collections::BTreeSet::new();
    peers.retain(|port| seen.insert(*port));
    Addressing::OneAddress { peers, client, unshared }
}

/// Returns `kv` if it is among the workloads, or else the first one.
pub fn default_workload(workloads: &[&'static str]) -> &'static str {
    match workloads.first() {
        Some(&first) if !workloads.contains(&"kv") => first,
        _ => "kv",
    }
}
