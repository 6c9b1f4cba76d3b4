//! Reads the output of `compose config`. Compose 1 keeps the short forms of the file, and later versions expand them.

use super::yaml::{self, entries, items, text, texts};
use super::{
    Attachment, ComposeMount, ComposeNetwork, ComposeService, Condition, MountSource, Project,
    Volume, support,
};
use records::values::exit::Failure;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Fills in the services, networks and volumes of `project`. `is_active` says whether a service of these profiles runs.
///
/// # Errors
/// A service has a key that a run cannot honour, or uses a network whose packets the harness cannot carry.
pub(super) fn read(
    resolved: &Value,
    is_active: impl Fn(&[String]) -> bool,
    project: &mut Project,
) -> Result<(), Failure> {
    for (name, keys) in entries(&resolved["services"]) {
        if is_active(&texts(&keys["profiles"])) {
            let service = service(name, keys, resolved, project)?;
            support::check(project, name, keys, service.replicas)?;
            project.services.insert(name.clone(), service);
        }
    }
    mark_one_shot_services(project);
    for key in project.services.values().flat_map(|service| service.networks.keys()) {
        let network = network(key, &resolved["networks"][key], project)?;
        project.networks.insert(key.clone(), network);
    }
    for mount in project.services.values().flat_map(|service| &service.mounts) {
        let MountSource::Volume(key) = &mount.source else { continue };
        let volume = named_volume(key, &resolved["volumes"][key], &project.name);
        project.volumes.insert(key.clone(), volume);
    }
    Ok(())
}

/// Reads the `keys` of the volume that the file lists as `key`.
fn named_volume(key: &str, keys: &Value, project_name: &str) -> Volume {
    let default_name = format!("{project_name}_{key}");
    Volume {
        is_external: is_external(keys),
        has_fixed_name: text(&keys["name"]).is_some_and(|name| name != default_name),
        has_own_driver: text(&keys["driver"]).is_some_and(|driver| driver != "local")
            || entries(&keys["driver_opts"]).next().is_some(),
    }
}

/// Marks the services for whose completion another service waits.
fn mark_one_shot_services(project: &mut Project) {
    let dependencies: Vec<_> =
        project.services.values().flat_map(|service| service.depends_on.clone()).collect();
    for (name, condition) in dependencies {
        if matches!(condition, Condition::Completed)
            && let Some(service) = project.services.get_mut(&name)
        {
            service.is_one_shot = true;
        }
    }
}

/// Returns a usage error that begins with the line of the key at `path`.
pub(super) fn refusal(project: &Project, path: &[&str], why: &str) -> Failure {
    Failure::usage(project.line_of(path).map_or(why.to_owned(), |line| format!("{line}: {why}")))
}

pub(super) fn is_external(keys: &Value) -> bool {
    keys["external"] == true || keys["external"].is_object()
}

/// Reads a network. Refuses one whose packets the harness cannot carry.
fn network(key: &str, keys: &Value, project: &Project) -> Result<ComposeNetwork, Failure> {
    let refuse = |setting: &str, what: &str, remedy: &str| {
        let why = format!("the network `{key}` {what}, so the harness cannot carry its packets");
        Err(refusal(project, &["networks", key, setting], &why)
            .hint(format!("remove `{setting}` in a copy of the file{remedy}")))
    };
    if is_external(keys) {
        return refuse("external", "is external", "; the run then creates the network");
    } else if keys["enable_ipv4"] == false {
        return refuse("enable_ipv4", "has no IPv4", "");
    }
    let of_address_pools =
        |setting| items(&keys["ipam"]["config"]).filter_map(move |pool| text(&pool[setting]));
    Ok(ComposeNetwork {
        subnets: of_address_pools("subnet").collect(),
        gateways: of_address_pools("gateway").filter_map(|address| address.parse().ok()).collect(),
        name: text(&keys["name"]).unwrap_or_else(|| format!("{}_{key}", project.name)),
        is_internal: keys["internal"] == true,
    })
}

/// Reads the `keys` of a service. `all` is the whole resolved file.
fn service(
    name: &str,
    keys: &Value,
    all: &Value,
    project: &Project,
) -> Result<ComposeService, Failure> {
    let mode = text(&keys["network_mode"]);
    let shares_network_of = mode.as_deref().and_then(|mode| mode.strip_prefix("service:"));
    if let Some(mode) = &mode
        && mode != "none"
        && shares_network_of.is_none()
    {
        let why = format!(
            "service `{name}` has `network_mode: {mode}`, so the harness cannot carry its packets"
        );
        return Err(refusal(project, &["services", name, "network_mode"], &why)
            .hint("remove `network_mode`; services then reach each other by their names")
            .hint(super::programs::WITHOUT_CONTAINERS));
    }

    let mut networks: BTreeMap<_, _> = entries(&keys["networks"]).map(attachment).collect();
    // As in Compose, a service that says nothing about networks joins `default`.
    if mode.is_none() && networks.is_empty() {
        networks.insert("default".into(), Attachment::default());
    }

    check_volumes_from(name, keys, project)?;
    let replicas = [&keys["scale"], &keys["deploy"]["replicas"]].into_iter().find_map(text);
    // Compose names an image that it builds after the project and the service. Compose 1 joins them by `_`.
    let separator = if project.compose.is_legacy { '_' } else { '-' };
    Ok(ComposeService {
        replicas: replicas.and_then(|count| count.parse().ok()).unwrap_or(1),
        image: text(&keys["image"]).unwrap_or_else(|| format!("{}{separator}{name}", project.name)),
        container_name: text(&keys["container_name"]),
        hostname: text(&keys["hostname"]),
        networks,
        shares_network_of: shares_network_of.map(str::to_owned),
        // The image is not known yet. `configure` asks again with its description.
        has_health_check: has_health_check(keys, &Value::Null),
        depends_on: implied_dependencies(keys)
            .chain(entries(&keys["depends_on"]).map(dependency))
            .filter(|(other, _)| all["services"].get(other).is_some())
            .collect(),
        optional: entries(&keys["depends_on"])
            .filter(|(_, keys)| keys["required"] == false)
            .map(|(other, _)| other.clone())
            .collect(),
        shares_processes: text(&keys["pid"]).is_some_and(|mode| mode.starts_with("service:")),
        devices: items(&keys["devices"]).filter_map(writable_device).collect(),
        pull_policy: text(&keys["pull_policy"]),
        has_log_server: text(&keys["logging"]["driver"])
            .is_some_and(|driver| !["json-file", "local", "none"].contains(&driver.as_str())),
        mounts: service_mounts(keys, &all["volumes"]),
        ..ComposeService::default()
    })
}

/// Reads the `volumes` and `tmpfs` among the `keys` of a service. `volumes` has the named volumes of the file.
fn service_mounts(keys: &Value, volumes: &Value) -> Vec<ComposeMount> {
    let tmpfs = texts(&keys["tmpfs"]).into_iter().map(|entry| ComposeMount {
        source: MountSource::Tmpfs,
        target: entry.split(':').next().unwrap_or_default().to_owned(),
        is_read_only: false,
        label: None,
    });
    items(&keys["volumes"]).map(|entry| mount(entry, volumes)).chain(tmpfs).collect()
}

/// Refuses a service that may write to the volumes of a container outside the project.
fn check_volumes_from(name: &str, keys: &Value, project: &Project) -> Result<(), Failure> {
    let borrowed = texts(&keys["volumes_from"]);
    if let Some(entry) =
        borrowed.iter().find(|entry| entry.starts_with("container:") && !entry.ends_with(":ro"))
    {
        let why =
            format!("`{name}` writes to the volumes of `{entry}`: the test would change your data");
        return Err(refusal(project, &["services", name, "volumes_from"], &why)
            .hint("use a named volume there, or add `:ro`"));
    }
    Ok(())
}

/// Returns the services that must start first because of other keys. Compose 1 does not add them to `depends_on`.
fn implied_dependencies(keys: &Value) -> impl Iterator<Item = (String, Condition)> {
    let shared = ["volumes_from", "pid", "ipc"].into_iter().flat_map(|key| texts(&keys[key]));
    let shared = shared.filter_map(|entry| Some(entry.strip_prefix("service:")?.to_owned()));
    let entries = texts(&keys["links"]).into_iter().chain(shared);
    entries
        .map(|entry| (entry.split(':').next().unwrap_or_default().to_owned(), Condition::Started))
}

/// Returns the machine's path of an entry of `devices`, if it may be written to. The short form of an entry is
/// `SOURCE[:TARGET][:PERMISSIONS]`.
fn writable_device(entry: &Value) -> Option<PathBuf> {
    let (source, permissions) = match entry.as_str() {
        Some(short) => {
            let mut parts = short.split(':');
            (parts.next(), parts.next_back().filter(|last| !last.starts_with('/')))
        }
        None => (entry["source"].as_str(), entry["permissions"].as_str()),
    };
    let is_writable = permissions.is_none_or(|letters| letters.contains('w'));
    if is_writable { source.map(PathBuf::from) } else { None }
}

/// Returns whether a service has a health check, of its own or from its image.
pub(super) fn has_health_check(keys: &Value, image: &Value) -> bool {
    let tests = [&keys["healthcheck"]["test"], &image["Config"]["Healthcheck"]["Test"]];
    let test = tests.into_iter().find_map(|test| texts(test).into_iter().next());
    keys["healthcheck"]["disable"] != true && test.is_some_and(|test| test != "NONE")
}

fn attachment((network, keys): (&String, &Value)) -> (String, Attachment) {
    let address = text(&keys["ipv4_address"]).and_then(|address| address.parse().ok());
    (network.clone(), Attachment { aliases: texts(&keys["aliases"]), address })
}

fn dependency((service, keys): (&String, &Value)) -> (String, Condition) {
    let condition = match keys["condition"].as_str() {
        Some("service_healthy") => Condition::Healthy,
        Some("service_completed_successfully") => Condition::Completed,
        _ => Condition::Started,
    };
    (service.clone(), condition)
}

/// Reads an entry of a service's `volumes`: a mapping, or `[SOURCE:]TARGET[:MODES]`. `volumes` has the named volumes
/// of the file.
fn mount(entry: &Value, volumes: &Value) -> ComposeMount {
    let MountEntry { source, target, is_read_only } = MountEntry::parse(entry);
    let source = match source {
        _ if entry["type"] == "tmpfs" => MountSource::Tmpfs,
        Some(path) if path.starts_with('/') || entry["type"] == "bind" => {
            MountSource::Bind(path.into())
        }
        Some(volume) if volumes[volume]["driver_opts"]["type"] == "tmpfs" => MountSource::Tmpfs,
        Some(volume) if entry["type"] != "image" => MountSource::Volume(volume.to_owned()),
        _ => MountSource::Anonymous,
    };
    let label = selinux_label(entry);
    ComposeMount { source, target: target.to_owned(), is_read_only, label }
}

/// What both forms of an entry in a service's `volumes` state.
struct MountEntry<'a> {
    source: Option<&'a str>,
    target: &'a str,
    is_read_only: bool,
}

impl<'a> MountEntry<'a> {
    fn parse(entry: &'a Value) -> Self {
        let Some(short_form) = entry.as_str() else {
            return Self {
                source: entry["source"].as_str(),
                target: entry["target"].as_str().unwrap_or_default(),
                is_read_only: entry["read_only"] == true,
            };
        };
        let Some((source, rest)) = short_form.split_once(':') else {
            return Self { source: None, target: short_form, is_read_only: false };
        };
        let (target, modes) = rest.split_once(':').unwrap_or((rest, ""));
        let is_read_only = modes.split(',').any(|mode| mode == "ro");
        Self { source: Some(source), target, is_read_only }
    }
}

/// Returns the mode `z` or `Z` of an entry of `volumes`, in its short or long form.
fn selinux_label(entry: &Value) -> Option<String> {
    let modes = entry.as_str().and_then(|short| short.splitn(3, ':').nth(2));
    let mut modes = modes.or(entry["bind"]["selinux"].as_str()).unwrap_or_default().split(',');
    modes.find(|mode| mode.eq_ignore_ascii_case("z")).map(str::to_owned)
}

/// Parses the output of `compose config`, in which every dollar sign is doubled.
pub(super) fn parse(printed: &str) -> Result<Value, Failure> {
    let document = yaml::parse(&printed.replace("$$", "$"));
    document.map(|document| document.value).map_err(|why| {
        Failure::environment(format!("cannot read the output of `compose config`: {why}"))
    })
}
