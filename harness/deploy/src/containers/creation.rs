//! Creates the networks, volumes and containers of a run, with one call of Compose. Nothing is started here.

use super::docker::{Docker, Inspected};
use super::labels;
use super::layout::Layout;
use super::supervision::ProjectSupervisor;
use crate::launcher::{LaunchError, OnWait};
use crate::logs::last_lines;
use crate::supervisor::Spawn;
use records::RunFolder;
use records::values::exit::Failure;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};
use systems::compose::{ComposeContainer, Project};

/// How long Compose may take. The images are present, but the engine may copy much of them into volumes.
const CREATION_LIMIT: Duration = Duration::from_secs(600);
/// How often to report that Compose is still at work.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
/// What the engine says if the parent device of a network is not in its own network namespace.
const NO_PARENT: [&str; 3] = ["invalid subinterface vlan name", "parent interface", "parent link"];

/// Creates the containers with `compose up --no-start` and the further `options`, and waits for that.
///
/// Compose runs under the supervisor, so that it creates nothing more once the harness is gone.
pub(super) fn compose_up(
    supervisor: &ProjectSupervisor,
    project: &Project,
    project_name: &str,
    folder: &RunFolder,
    options: &[&str],
    on_wait: OnWait<'_>,
) -> Result<(), Failure> {
    let mut command = project.compose.command();
    command.arg("-f").arg(folder.compose_override()).args([
        "-p",
        project_name,
        "up",
        "--no-start",
        "--no-build",
    ]);
    command.args(options);

    let log = folder.compose_log();
    let failed = |error: LaunchError| {
        Failure::environment(format!("Compose cannot create the project: {error}"))
    };
    let spawn = Spawn {
        node: super::COMPOSE_KEY,
        program: command.get_program().into(),
        args: command.get_args().map(|arg| arg.to_string_lossy().into_owned()).collect(),
        env: Vec::new(),
        log: log.clone(),
        network: None,
    };
    let pid = supervisor.process.spawn(spawn).map_err(failed)?;

    let deadline = Instant::now() + CREATION_LIMIT;
    let problem = loop {
        match supervisor.process.await_exit(pid, REPORT_INTERVAL) {
            Ok(exit) if exit.status.is_success() => return Ok(()),
            Ok(exit) => break format!("could not create the project ({})", exit.status),
            Err(LaunchError::Timeout { .. }) if Instant::now() < deadline => {
                on_wait("for Compose to create the containers".to_owned());
            }
            Err(LaunchError::Timeout { .. }) => {
                break format!("did not create the project in {} s", CREATION_LIMIT.as_secs());
            }
            Err(error) => return Err(failed(error)),
        }
    };
    Err(compose_failure(&problem, &log))
}

/// Creates the error for a `problem` of Compose, with the end of its log.
fn compose_failure(problem: &str, log: &Path) -> Failure {
    let lines = last_lines(log);
    let mut failure = Failure::environment(format!("Compose {problem}"));
    // These texts mean that the engine cannot find the parent device of a network.
    if lines.iter().any(|line| NO_PARENT.iter().any(|text| line.contains(text))) {
        failure = failure.hint(
            "the engine does not see the network devices of the harness; use a local engine that runs as root, and \
             `--network host` if the harness runs in a container",
        );
    }
    failure.details(lines).hint(format!("its whole output is {}", log.display()))
}

/// Returns what the engine says about each container of the layout.
pub(super) fn find(
    docker: &Docker,
    layout: &Layout,
) -> Result<BTreeMap<ComposeContainer, Inspected>, String> {
    let filter = format!("label={}={}", labels::RUN, layout.name);
    let ids = docker.call(&["ps", "--all", "--quiet", "--filter", &filter])?;

    let identify = |inspected: Inspected| {
        let label = |name: &str| inspected.config.labels.get(&format!("com.docker.compose.{name}"));
        let service = label("service")?.clone();
        let replica = label("container-number")?.parse().ok()?;
        Some((ComposeContainer { service, replica }, inspected))
    };

    let inspected = docker.inspect(&ids.lines().collect::<Vec<_>>())?;
    let found: BTreeMap<ComposeContainer, Inspected> =
        inspected.into_iter().filter_map(identify).collect();
    if found.keys().eq(layout.addresses.keys()) {
        return Ok(found);
    }

    let names = |all: Vec<&ComposeContainer>| {
        all.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    };
    let created = names(found.keys().collect());
    let wanted = names(layout.addresses.keys().collect());
    Err(format!(
        "Compose has created the containers [{created}], but the file describes [{wanted}]"
    ))
}

/// Refuses a container that would start in a network which does not lead to the harness.
pub(super) fn check_networks(
    project: &Project,
    layout: &Layout,
    found: &BTreeMap<ComposeContainer, Inspected>,
) -> Result<(), Failure> {
    let is_ours = |name: &str| {
        name == "none" || layout.networks.keys().any(|key| layout.name_of(key) == name)
    };
    for (container, inspected) in found {
        let mut networks = inspected.network_settings.networks.iter().flatten();
        let Some((name, _)) = networks.find(|(name, _)| !is_ours(name)) else { continue };
        let failure = Failure::environment(format!(
            "Compose has put the container {container} into the network `{name}`, where no fault reaches it"
        ));
        return Err(match project.services[&container.service].shares_network_of {
            Some(_) if project.compose.is_legacy => {
                failure.hint("`network_mode: service:…` needs Compose 2 or later")
            }
            _ => failure,
        });
    }
    Ok(())
}

/// Refuses a container that could write to a file of the user, because Compose has kept the user's own entry.
pub(super) fn check_mounts(
    project: &Project,
    found: &BTreeMap<ComposeContainer, Inspected>,
) -> Result<(), Failure> {
    for (container, inspected) in found {
        let is_writable = |target: &Path| {
            inspected
                .mounts
                .iter()
                .flatten()
                .any(|mount| mount.is_writable && mount.destination == target)
        };

        let mut protected = project.services[&container.service].protected.iter();
        if let Some(mount) = protected.find(|mount| is_writable(Path::new(&mount.target))) {
            let why = format!(
                "`{}` can change {}, and Compose did not make that read-only",
                container.service,
                mount.source.display()
            );
            return Err(Failure::usage(why)
                .hint("add `:ro` in the file, or allow writes with `-- keep_data=true`"));
        }
    }
    Ok(())
}

/// Changes what the override file cannot: the engine must restart no container, and each replica needs its own address.
pub(super) fn adjust(
    docker: &Docker,
    project: &Project,
    layout: &Layout,
    found: &BTreeMap<ComposeContainer, Inspected>,
) -> Result<(), String> {
    let restarting =
        found.values().filter(|container| container.host_config.restart_policy.restarts());
    let ids: Vec<&str> = restarting.map(|container| container.id.as_str()).collect();
    if !ids.is_empty() {
        docker.call(&[&["update", "--restart=no"], &ids[..]].concat())?;
    }
    let replicas =
        found.iter().filter(|(container, _)| project.services[&container.service].replicas > 1);
    let reconnect_replica = |(container, inspected): (&ComposeContainer, &Inspected)| {
        reconnect(docker, project, layout, container, inspected)
    };
    super::side_by_side(replicas, reconnect_replica).into_iter().collect()
}

/// Connects a container to each of its networks anew, with its address from the layout and the links that it had.
fn reconnect(
    docker: &Docker,
    project: &Project,
    layout: &Layout,
    container: &ComposeContainer,
    inspected: &Inspected,
) -> Result<(), String> {
    for key in layout.addresses[container].keys() {
        let network = layout.name_of(key);
        docker.call(&["network", "disconnect", &network, &inspected.id])?;
        let endpoint =
            inspected.network_settings.networks.as_ref().and_then(|all| all.get(&network));
        let links = endpoint.into_iter().flat_map(|endpoint| endpoint.links.iter().flatten());
        let mut args = vec!["network", "connect"];
        args.extend(links.flat_map(|link| ["--link", link]));
        let options = layout.endpoint_options(project, container, key, "--alias");
        args.extend(options.iter().map(String::as_str));
        args.extend([network.as_str(), inspected.id.as_str()]);
        docker.call(&args)?;
    }
    Ok(())
}
