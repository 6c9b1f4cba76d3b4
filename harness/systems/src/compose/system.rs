//! The system of a compose file: its keys as in any system file, and the adapter of a built-in system if one fits.

use super::data::{self, Storage};
use super::files::{Inputs, absolute};
use super::kinds::Kinds;
use super::{Adapter, ComposeContainer, Project, ServiceConfig, nodes};
use crate::described::{self, ClientKind, DescribedSystem};
use crate::{
    Catalog, ClientObservers, ClientProfile, ClientSettings, FaultProfile, Installation,
    NodeCommand, NodeSpec, PROGRAMS, Probe, Profile, Selection, Setting, System,
};
use faults::{Budget, Capability, class_name};
use history::NodeId;
use mechanisms::netns::NamespaceHandle;
use records::values::exit::Failure;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use workloads::{KvClient, Workload};

/// The hint for nodes that no built-in client can serve.
const OWN_CLIENT: &str =
    "`harness init FOLDER --from FILE` writes a system file and a client to start from";

struct ComposeSystem {
    described: DescribedSystem,
    /// The built-in system whose client, probe and claims apply.
    built_in: Option<Box<dyn System + Send>>,
    project: Arc<Project>,
    /// The version that the image of the first node suggests.
    version: String,
    warning: Option<String>,
}

/// Builds the system of a project: chooses its nodes and its client, protects the user's data, and limits the faults to
/// those that the containers allow. Without a client of the user, a built-in system lends its own. If none fits, the
/// user's programs or test templates are the workload.
pub(super) fn create(
    selection: &Selection,
    mut inputs: Inputs,
    mut project: Project,
    services: &[ServiceConfig],
    mut client: ClientKind,
    catalog: Catalog,
    has_templates: &dyn Fn(&Project) -> bool,
) -> Result<Box<dyn System + Send>, Failure> {
    let client_key = inputs.keys.get("client");
    let programs_key = inputs.keys.get("programs").unwrap_or(&Value::Null);
    let client_service = client_key.unwrap_or(&programs_key["workload"])["in"].as_str();
    let kinds = Kinds::choose(&project, services, &inputs, client_service)?;
    let mut node_services = kinds.all();
    project.client_service = client_service.map(str::to_owned);
    let has_own_workload =
        !programs_key["workload"].is_null() || !programs_key["template"].is_null();
    project.drivers = nodes::drivers(services, &node_services);

    let has_programs = has_own_workload || client == ClientKind::Unused;
    let mut built_in_name = None;
    let mut adapter = None;
    if client_key.is_none() && client != ClientKind::Rust {
        match adapt(&mut node_services, selection) {
            Ok((name, found)) => {
                built_in_name = Some(name);
                adapter = Some(found);
            }
            // No built-in client fits, but programs or templates can do the work without a client.
            Err(_) if has_programs || has_templates(&project) => client = ClientKind::Unused,
            Err(failure) => return Err(with_driver_hint(failure, &project)),
        }
    }
    inputs.keys.check(built_in_name).map_err(|why| inputs.wrong(&why))?;

    number_nodes(&mut project, &node_services);
    project.jobs = awaited_jobs(&project, services, &node_services, client);
    project.has_setup = inputs.keys.get("setup").is_some();
    project.record.built_in = built_in_name.map(str::to_owned);
    let folders = adapter.as_ref().map(|adapter| adapter.data.clone()).unwrap_or_default();
    let mut warnings = Vec::from_iter(data::protect(&mut project, &folders, &inputs)?);
    warnings.extend(node_services.iter().find_map(ServiceConfig::sanitizer_warning));
    let warning = (!warnings.is_empty()).then(|| warnings.join("; "));
    let project = Arc::new(project);
    let storage = Storage::new(&project, &folders);

    // The client of a built-in system is Rust code, so the keys need not name a program.
    let client = if adapter.is_some() { ClientKind::Rust } else { client };
    let mut described = describe_with_client(
        selection,
        &mut inputs,
        &project,
        &kinds,
        adapter.as_ref(),
        client,
        catalog,
    )?;
    let profile = described.profile_mut();
    let has_only_own_workload = has_own_workload && inputs.keys.get("client").is_none();
    if has_only_own_workload || client == ClientKind::Unused {
        profile.clients.default_workload = PROGRAMS;
    }
    if client == ClientKind::Unused {
        profile.clients.workloads.clear();
    }
    fit_to_containers(profile, &project, &storage, &inputs);
    let version = version(&node_services[0], built_in_name);
    let built_in = adapter.map(|adapter| adapter.system);
    Ok(Box::new(ComposeSystem { described, built_in, project, version, warning }))
}

/// Returns the services that the start of the project awaits as set-up jobs.
fn awaited_jobs(
    project: &Project,
    services: &[ServiceConfig],
    node_services: &[ServiceConfig],
    client: ClientKind,
) -> Vec<String> {
    let mut jobs = nodes::jobs(services, node_services, project.client_service.as_deref());
    if client == ClientKind::Unused {
        // The drivers are the workload, which must still run when the faults begin.
        jobs.retain(|job| !project.drivers.contains(job));
    }
    jobs
}

/// Returns the system that the keys describe, with the port and the protocol of its client. The `adapter` of a built-in
/// system supplies the port and a part of the profile.
fn describe_with_client(
    selection: &Selection,
    inputs: &mut Inputs,
    project: &Arc<Project>,
    kinds: &Kinds,
    adapter: Option<&Adapter>,
    client: ClientKind,
    catalog: Catalog,
) -> Result<DescribedSystem, Failure> {
    let port = adapter.map(|adapter| adapter.port).or_else(|| only_port(&kinds.main));
    // The user's programs know their ports themselves.
    let has_ports = inputs.keys.get("ports").is_some() || inputs.keys.has_serving_kind();
    let is_port_unknown = client == ClientKind::Unused && port.is_none() && !has_ports;

    kinds.complete(&mut inputs.keys);
    // A description needs a port, so an unknown port gets a placeholder.
    let port = if is_port_unknown { Some(1) } else { port };
    let mut described = describe(inputs, project, port, client)?;
    described
        .add_protocol(selection.isolation, client, catalog)
        .map_err(|why| inputs.wrong(&why))?;

    let profile = described.profile_mut();
    profile.nodes.is_port_unknown = is_port_unknown;
    if let Some(adapter) = adapter {
        adopt(profile, adapter);
    }
    Ok(described)
}

/// Records in the profile that the nodes are containers, and rules out the faults that these do not allow.
fn fit_to_containers(
    profile: &mut Profile,
    project: &Arc<Project>,
    storage: &Storage<'_>,
    inputs: &Inputs,
) {
    limit_faults(profile, storage, inputs.keys.get("powers").is_some());
    if let Some(why) = why_not_replaceable(project, storage) {
        profile.faults.impossible.push((class_name::UPGRADE, why));
    }
    // A shell that is the first process of a container ignores SIGTERM.
    profile.nodes.is_killed_at_the_end = true;
    profile.nodes.containers = Some(Arc::clone(project));
}

/// The name of a service is only a guess, so the user decides whether it is the workload.
fn with_driver_hint(failure: Failure, project: &Project) -> Failure {
    let Some(driver) = project.drivers.first() else { return failure };
    failure.hint(format!(
        "if `{driver}` states assertions, it can be the workload: `--workload programs`"
    ))
}

/// Finds the built-in system that can be the client of all nodes.
pub(super) fn adapt(
    chosen: &mut [ServiceConfig],
    selection: &Selection,
) -> Result<(&'static str, Adapter), Failure> {
    let names = Vec::from_iter(chosen.iter().map(|node| node.name.as_str())).join(", ");
    let found = chosen.first().and_then(|node| node.built_in);
    let Some((name, recognizer)) =
        found.filter(|(_, recognizer)| chosen.iter().all(|node| recognizer.knows(node)))
    else {
        return Err(Failure::usage(format!("the harness has no client for the nodes {names}"))
            .hint(OWN_CLIENT)
            .hint("for a standard protocol, add `--client` and its name: `harness help protocols`")
            .hint("if other services are the nodes, name them: `-- nodes=a,b,c`"));
    };
    let adapter = (recognizer.adapt)(chosen, selection).map_err(|why| {
        Failure::usage(format!("the client of system `{name}` cannot be used: {why}"))
            .hint(OWN_CLIENT)
    })?;
    Ok((name, adapter))
}

/// Makes each replica of the chosen services a node, numbered from n1.
fn number_nodes(project: &mut Project, chosen: &[ServiceConfig]) {
    let mut names = Vec::new();
    for ServiceConfig { name, service, .. } in chosen {
        for replica in 1..=service.replicas {
            let node = NodeId(project.nodes.keys().last().map_or(1, |last| last.0 + 1));
            let container = ComposeContainer { service: name.clone(), replica };
            names.push(if service.replicas == 1 { name.clone() } else { container.to_string() });
            project.nodes.insert(node, container);
        }
    }
    project.record.nodes = names;
}

/// Returns the one port that all nodes publish or expose.
pub(super) fn only_port(chosen: &[ServiceConfig]) -> Option<u16> {
    let ports: BTreeSet<u16> = chosen.iter().flat_map(|node| node.ports.clone()).collect();
    if ports.len() == 1 { ports.first().copied() } else { None }
}

/// Returns a name as that of a system or of a kind of node.
pub(super) fn plain_name(name: &str) -> String {
    const MAX_CHARACTERS: usize = 40;
    let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    name.chars().map(plain).take(MAX_CHARACTERS).collect()
}

/// Returns the image's tag if it is a release of the built-in system, or else the image.
fn version(node: &ServiceConfig, built_in: Option<&str>) -> String {
    let (image, tag) = node.image_parts();
    let release = tag.trim_start_matches('v');
    match built_in == Some(image) && release.starts_with(|c: char| c.is_ascii_digit()) {
        true => release.to_owned(),
        false => node.service.image.clone(),
    }
}

/// Fills in defaults for the keys `ports`, `name` and `about`, and reads all keys as a system file. `port` is the
/// default port for clients, if one is known.
fn describe(
    inputs: &mut Inputs,
    project: &Arc<Project>,
    port: Option<u16>,
    client: ClientKind,
) -> Result<DescribedSystem, Failure> {
    if inputs.keys.has_serving_kind() {
        // Another kind of node serves the clients, so the main kind needs no port for them.
        inputs.keys.set_default("ports", json!({}));
    } else if let Some(port) = port {
        inputs.keys.set_default("ports", json!({ "client": port }));
    }
    if inputs.keys.get("ports").is_none() {
        return Err(inputs.wrong(
            "the nodes expose no port or several; name the one for clients, as in `ports = { client = 7001 }`",
        ));
    }

    inputs.keys.set_default("name", plain_name(&project.name).into());
    inputs.keys.set_default("about", "the containers of a compose file".into());
    let here = absolute(&inputs.keys_file);
    let here = here.parent().unwrap_or(&here);
    let description = described::parse(&inputs.keys.to_toml(), here, client);
    let description = description.map_err(|why| inputs.wrong(&why))?;

    let unknown = description.services().find(|name| !project.services.contains_key(*name));
    if let Some(name) = unknown {
        return Err(nodes::unknown(project, name));
    }
    let file = inputs.keys_file.display().to_string();
    DescribedSystem::of_containers(&file, description, &inputs.words, Arc::clone(project))
}

/// Takes over the client, the probe and the claims of a built-in system.
fn adopt(profile: &mut Profile, adapter: &Adapter) {
    let built_in = adapter.system.profile();
    profile.clients = ClientProfile {
        workloads: built_in.clients.workloads.clone(),
        operations: built_in.clients.operations.clone(),
        described: built_in.clients.described.clone(),
        set_up: built_in.clients.set_up.clone(),
        connector: built_in.clients.connector.clone(),
        ..built_in.clients
    };

    let not_survived_by_file = std::mem::take(&mut profile.faults.not_survived);
    let survives_downgrade = profile.faults.survives_downgrade;
    profile.faults = FaultProfile { survives_downgrade, ..built_in.faults.clone() };
    // The other abilities need nodes that the built-in system starts itself.
    let abilities =
        [Capability::Cut, Capability::Kill, Capability::Pause, Capability::Disk, Capability::Clock];
    profile.faults.capabilities.retain(|capability| abilities.contains(capability));
    profile.faults.try_backup = None;
    profile.faults.not_survived.extend(not_survived_by_file);
    // The entry points of images do not sync what they create.
    profile.faults.is_set_up_durable = true;
    // Containers restart slowly, so drawn faults rarely come to an outage by themselves.
    profile.faults.opens_with_outage = true;

    profile.nodes.has_leaders = built_in.nodes.has_leaders;
    profile.nodes.may_have_replicas = built_in.nodes.may_have_replicas;
    profile.nodes.is_probe_a_program = false;
    profile.nodes.timing = adapter.timing.unwrap_or(built_in.nodes.timing);
    profile.nodes.crash_marks.extend(built_in.nodes.crash_marks.clone());
}

/// Leaves out the faults that containers do not allow. The key `powers` overrides the guess about data in memory.
fn limit_faults(profile: &mut Profile, storage: &Storage<'_>, lists_capabilities: bool) {
    let faults = &mut profile.faults;
    if storage.is_in_memory() && !lists_capabilities {
        let why = "a node keeps its data on tmpfs, and rightly loses it when it is killed";
        faults.rule_out(Capability::Kill, why);
        faults.rule_out(Capability::Disk, why);
    }
    if !storage.is_in_volumes() {
        faults.rule_out(
            Capability::Disk,
            "not every node keeps its data in a named volume of its own",
        );
    }
    faults.rule_out(Capability::Message, described::keys::NO_RELAYS);
    faults.impossible.push((class_name::STARVE, "the CPU of a container cannot be rationed"));
}

/// Returns why the container of a node cannot be replaced by one with another image, or `None` if it can.
fn why_not_replaceable(project: &Project, storage: &Storage<'_>) -> Option<&'static str> {
    let is_node = |name: &String| project.nodes.values().any(|node| node.service == *name);
    if !storage.is_in_volumes() {
        Some("a new container loses its data, unless each node has a named volume of its own")
    } else if project.nodes.values().any(|node| node.replica > 1) {
        Some("Compose replaces all replicas of a service together")
    } else {
        let mut shared =
            project.services.values().filter_map(|service| service.shares_network_of.as_ref());
        shared.any(is_node).then_some("another service uses the network of a node's container")
    }
}

impl ComposeSystem {
    /// Returns the system whose client, probe and claims apply.
    fn adapter(&self) -> &dyn System {
        self.built_in.as_deref().unwrap_or(&self.described)
    }
}

impl System for ComposeSystem {
    fn profile(&self) -> &Profile {
        self.described.profile()
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        self.described.command(spec)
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
        self.adapter().client_on(host, settings, observers)
    }

    fn probe(&self, spec: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        self.adapter().probe(spec, address)
    }

    fn check_prerequisites(&self) -> Result<Installation, Failure> {
        let stated =
            self.described.check_prerequisites()?.version.filter(|version| version != "unknown");
        let version = Some(stated.unwrap_or_else(|| self.version.clone()));
        Ok(Installation { version, warning: self.warning.clone() })
    }

    fn check(&self, setting: Setting) -> Result<(), Failure> {
        match setting {
            Setting::Nodes(count) if usize::from(count) != self.project.nodes.len() => {
                let names = self.project.record.nodes.join(", ");
                Err(Failure::usage(format!("`--nodes {count}`: the nodes of the file are {names}"))
                    .hint("leave `--nodes` out; `-- nodes=a,b,c` chooses other services"))
            }
            Setting::Timing(_) => Ok(()),
            _ => self.described.check(setting).and_then(|()| self.adapter().check(setting)),
        }
    }

    fn fault_budget(&self, nodes: u16) -> Budget {
        self.adapter().fault_budget(nodes)
    }

    fn consistency(&self, workload: &dyn Workload, nodes: u16) -> Option<&'static str> {
        self.adapter().consistency(workload, nodes)
    }
}
