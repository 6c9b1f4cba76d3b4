//! Decides which services are the nodes.

use super::resolved::refusal;
use super::{MountSource, Project, ServiceConfig};
use records::values::exit::{Failure, nearest};
use std::borrow::Borrow;
use std::collections::BTreeMap;

const MAX_NODES: u16 = 9;
/// Words in the name of a service, or in its subcommand, that mark a program which only calls the servers.
const DRIVER_WORDS: [&str; 9] =
    ["workload", "driver", "client", "cli", "bench", "benchmark", "load", "loadgen", "tester"];
/// Programs that stand in front of servers, and often come in their image.
const PROXIES: [&str; 6] = ["haproxy", "nginx", "envoy", "traefik", "pgbouncer", "proxysql"];

/// What a service seems to be for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Server,
    /// It sets the servers up, and ends.
    Job,
    /// It keeps running beside the servers: a toolbox, a driver or a proxy.
    Companion,
}

/// Returns the services of these names.
pub(super) fn find(
    project: &Project,
    services: &[ServiceConfig],
    names: &[String],
) -> Result<Vec<ServiceConfig>, Failure> {
    let find = |name: &String| services.iter().find(|service| service.name == *name).cloned();
    names.iter().map(|name| find(name).ok_or_else(|| unknown(project, name))).collect()
}

/// Checks that these services can be the nodes. The service of the `client` is never a node.
pub(super) fn check(
    project: &Project,
    nodes: &[ServiceConfig],
    client: Option<&str>,
) -> Result<(), Failure> {
    for (place, node) in nodes.iter().enumerate() {
        let is_repeated = nodes[..place].iter().any(|other| other.name == node.name);
        let why = obstacle(node, client).or(is_repeated.then_some("it is named twice"));
        if let Some(why) = why {
            let why = format!("service `{}` cannot be a node: {why}", node.name);
            return Err(refusal(project, &["services", &node.name], &why));
        }
    }
    match count(nodes) {
        1..=MAX_NODES => Ok(()),
        count => Err(Failure::usage(format!("a run has 1 to {MAX_NODES} nodes, not {count}"))
            .hint("name the services that are nodes: `-- nodes=a,b,c`")),
    }
}

/// Returns the error for a service that the file does not have.
pub(super) fn unknown(project: &Project, name: &str) -> Failure {
    let known: Vec<&str> = project.services.keys().map(String::as_str).collect();
    let near = nearest(name, &known).map(|near| format!("did you mean `{near}`?"));
    near.into_iter()
        .fold(Failure::usage(format!("there is no service `{name}`")), Failure::hint)
        .hint(format!("the services of the active profiles are {}", known.join(", ")))
}

/// Returns how many containers the services have.
pub(super) fn count(services: &[impl Borrow<ServiceConfig>]) -> u16 {
    services.iter().fold(0, |sum, config| sum.saturating_add(config.borrow().service.replicas))
}

/// Sorts services by name, with `db2` before `db10`.
pub(super) fn in_order(mut services: Vec<&ServiceConfig>) -> Vec<&ServiceConfig> {
    services.sort_by_key(|config| {
        (
            config.name.trim_end_matches(|c: char| c.is_ascii_digit()),
            config.name.len(),
            &config.name,
        )
    });
    services
}

/// Returns why a service cannot be a node, or `None` if it can.
fn obstacle(node: &ServiceConfig, client: Option<&str>) -> Option<&'static str> {
    let service = &node.service;
    [
        (service.is_one_shot, "another service waits for it to end"),
        (service.shares_network_of.is_some(), "it belongs to the service whose network it uses"),
        (service.shares_processes, "it ends with the service whose processes it sees"),
        (service.networks.is_empty(), "it has no network"),
        (service.replicas == 0, "it has no replicas"),
        (client == Some(&node.name), "the client runs in it, and faults must not hit the client"),
    ]
    .into_iter()
    .find_map(|(applies, why)| applies.then_some(why))
}

/// Guesses the kinds of node among the services that are not `taken`, the main kind first.
///
/// The main kind is the only image with several containers, apart from clusters of built-in systems, which it is taken
/// to rely on. Without such an image, it is the only service, or the only known server. Once there are several kinds,
/// proxies are one too.
pub(super) fn guess(
    services: &[ServiceConfig],
    taken: &[ServiceConfig],
    client: Option<&str>,
) -> Result<Vec<Vec<ServiceConfig>>, Failure> {
    let is_candidate = |config: &&ServiceConfig| {
        obstacle(config, client).is_none() && taken.iter().all(|other| other.name != config.name)
    };
    let groups = server_groups(services.iter().filter(is_candidate), services);
    let likely = likely_groups(&groups);
    let cloned = |group: &[&ServiceConfig]| Vec::from_iter(group.iter().copied().cloned());

    if taken.is_empty()
        && let [only] = &likely[..]
    {
        return Ok(vec![cloned(only)]);
    }

    let servers = likely.iter().copied().filter(|group| !is_proxy(group[0]));
    let (built_in_clusters, other_clusters): (Vec<_>, Vec<_>) =
        servers.partition(|group| group[0].built_in.is_some());
    let has_other_kinds = !built_in_clusters.is_empty() || !taken.is_empty();
    if other_clusters.len() != 1 || !has_other_kinds {
        return Err(ambiguous_nodes(&groups, &likely));
    }
    let mut kinds = Vec::from_iter(
        other_clusters.into_iter().chain(built_in_clusters).map(|group| cloned(group)),
    );

    let is_node =
        |config: &ServiceConfig| kinds.iter().flatten().any(|node| node.name == config.name);
    let proxies =
        services.iter().filter(is_candidate).filter(|config| is_proxy(config) && !is_node(config));
    let proxies = in_order(proxies.collect());
    kinds.extend(proxies.into_iter().map(|proxy| vec![proxy.clone()]));
    Ok(kinds)
}

/// Returns the groups of several containers. Without any, returns the only group, or else the groups of known servers.
fn likely_groups<'a>(groups: &'a [Vec<&'a ServiceConfig>]) -> Vec<&'a Vec<&'a ServiceConfig>> {
    let clusters = Vec::from_iter(groups.iter().filter(|group| count(group) > 1));
    if !clusters.is_empty() {
        return clusters;
    }
    groups.iter().filter(|group| groups.len() == 1 || group[0].built_in.is_some()).collect()
}

/// Returns the error that lists the `groups` of servers, and asks the user to name the nodes.
fn ambiguous_nodes(groups: &[Vec<&ServiceConfig>], likely: &[&Vec<&ServiceConfig>]) -> Failure {
    let names = |group: &[&ServiceConfig]| {
        group.iter().map(|config| config.name.as_str()).collect::<Vec<_>>().join(",")
    };
    let example = match likely.first().copied().or(groups.first()) {
        Some(group) => names(group),
        None => "a,b,c".to_owned(),
    };
    Failure::usage("cannot tell which services are the nodes")
        .details(groups.iter().map(|group| format!("{}: {}", names(group), group[0].service.image)))
        .hint(format!("name them at the end of the command, as in `-- nodes={example}`"))
}

/// Groups the servers among `candidates` by origin and system. Groups of workloads count only if there is no other.
fn server_groups<'a>(
    candidates: impl Iterator<Item = &'a ServiceConfig>,
    services: &[ServiceConfig],
) -> Vec<Vec<&'a ServiceConfig>> {
    let mut groups: BTreeMap<&str, Vec<&ServiceConfig>> = BTreeMap::new();
    for service in candidates {
        if role(service, services) == Role::Server {
            groups.entry(&service.origin).or_default().push(service);
        }
    }
    let mut groups: Vec<_> = groups.into_values().flat_map(split_by_system).map(in_order).collect();
    let has_servers = |group: &Vec<&ServiceConfig>| !group.iter().all(|config| is_workload(config));
    if groups.iter().any(has_servers) {
        groups.retain(has_servers);
    }
    groups
}

/// Splits the services of an image that runs a cluster of a known system beside a cluster of another one, as the image
/// of Patroni does with etcd.
fn split_by_system(group: Vec<&ServiceConfig>) -> Vec<Vec<&ServiceConfig>> {
    let (known, others): (Vec<_>, Vec<_>) =
        group.iter().partition(|config| config.built_in.is_some());
    if count(&known) > 1 && count(&others) > 1 { vec![known, others] } else { vec![group] }
}

/// Returns the services that look like set-up jobs.
pub(super) fn jobs(
    services: &[ServiceConfig],
    nodes: &[ServiceConfig],
    client: Option<&str>,
) -> Vec<String> {
    let is_job = |config: &&ServiceConfig| {
        let has_role =
            client == Some(&config.name) || nodes.iter().any(|node| node.name == config.name);
        role(config, services) == Role::Job && !has_role && !config.service.has_health_check
    };
    services.iter().filter(is_job).map(|job| job.name.clone()).collect()
}

/// Returns the services whose entry points look like workloads.
pub(super) fn drivers(services: &[ServiceConfig], nodes: &[ServiceConfig]) -> Vec<String> {
    let others = services.iter().filter(|config| nodes.iter().all(|node| node.name != config.name));
    others.filter(|config| is_workload(config)).map(|driver| driver.name.clone()).collect()
}

fn is_workload(config: &ServiceConfig) -> bool {
    // `client` and `cli` are as often a console, or a job that sets the servers up.
    let is_named =
        has_word(config, |word| DRIVER_WORDS.contains(&word) && !word.starts_with("cli"));
    let is_proxy = is_proxy(config) || has_word(config, |word| word == "balancer");
    is_named && !is_proxy && !is_idle(config) && !config.service.is_one_shot
}

/// Returns whether a service only keeps its container alive.
fn is_idle(config: &ServiceConfig) -> bool {
    let programs = config.programs();
    programs.len() == 1 && (programs.contains("sleep") || programs.contains("tail"))
}

/// Guesses what a service is for, by comparing it with the other services of its image: its *siblings*.
fn role(config: &ServiceConfig, services: &[ServiceConfig]) -> Role {
    if is_idle(config) {
        return Role::Companion;
    }
    let service = &config.service;
    let is_sibling = |other: &&ServiceConfig| {
        other.origin == config.origin && other.name != config.name && !is_idle(other)
    };
    let siblings = Vec::from_iter(services.iter().filter(is_sibling));
    let mut awaited = siblings.clone();
    awaited.retain(|sibling| service.depends_on.contains_key(&sibling.name));
    let keeps_data =
        service.mounts.iter().any(|mount| matches!(mount.source, MountSource::Volume(_)));
    let is_known_server = config.built_in.is_some();
    let may_be_job =
        !awaited.is_empty() && !is_known_server && !keeps_data && service.replicas <= 1;

    // It waits for siblings, and runs another program.
    if may_be_job && !awaited.iter().any(|sibling| shares_program(config, sibling)) {
        return Role::Job;
    }
    // Its name or command marks it as a driver or a proxy, which comes in the image of the servers.
    let has_server_sibling =
        siblings.iter().any(|sibling| !is_marked(sibling) && !sibling.service.is_one_shot);
    if !is_known_server && is_marked(config) && has_server_sibling {
        return Role::Companion;
    }
    // It waits for a cluster, and runs the servers' program with another subcommand.
    if may_be_job && count(&awaited) > 1 && is_only_caller(config, &siblings) {
        return Role::Job;
    }
    let has_twin = || siblings.iter().any(|sibling| sibling.programs() == config.programs());
    if only_waits(config) && !has_twin() { Role::Companion } else { Role::Server }
}

/// Returns whether a single container waits for something, and starts nothing afterwards.
fn only_waits(config: &ServiceConfig) -> bool {
    let programs = config.programs();
    let waits = |name: &&str| *name == "until" || name.starts_with("wait-for");
    let idles = |name: &&str| ["sleep", "tail", "echo", "true", "done"].contains(name);
    // As in `wait-for-it db:5432 -- server`.
    let has_next_command = config.words.iter().any(|word| word == "--");
    programs.iter().any(waits)
        && programs.iter().all(|name| waits(name) || idles(name))
        && config.service.replicas == 1
        && !config.is_declared_server
        && !has_next_command
}

fn shares_program(config: &ServiceConfig, other: &ServiceConfig) -> bool {
    let own = config.programs();
    let theirs = other.programs();
    own == theirs || !own.is_disjoint(&theirs)
}

/// Returns whether the name or the command of a service says that it is a driver or a proxy.
fn is_marked(config: &ServiceConfig) -> bool {
    has_word(config, |word| DRIVER_WORDS.contains(&word)) || is_proxy(config)
}

fn is_proxy(config: &ServiceConfig) -> bool {
    PROXIES.iter().any(|proxy| config.programs().contains(proxy))
}

/// Returns whether a word in the name or the subcommand of a service is wanted.
fn has_word(config: &ServiceConfig, is_wanted: impl Fn(&str) -> bool) -> bool {
    // A folder such as `/opt/client` says nothing about the program in it.
    let texts = config.subcommand().iter().filter_map(|word| word.rsplit('/').next());
    let texts = texts.chain([config.name.as_str()]);
    let mut words = texts.flat_map(|text| text.split(|c: char| !c.is_ascii_alphabetic()));
    words.any(|word| is_wanted(&word.to_ascii_lowercase()))
}

/// Returns whether a service has a subcommand of its own, while two of its siblings have the same, and shows no sign of
/// a server.
fn is_only_caller(config: &ServiceConfig, siblings: &[&ServiceConfig]) -> bool {
    let alike = |to: &ServiceConfig| {
        let alike =
            siblings.iter().copied().filter(|sibling| sibling.subcommand() == to.subcommand());
        count(&Vec::from_iter(alike))
    };
    !config.is_declared_server
        && alike(config) == 0
        && siblings.iter().any(|sibling| alike(sibling) > 1)
}
