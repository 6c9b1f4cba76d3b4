//! Systems that a compose file starts: `harness run --system compose.yaml`.
//!
//! Compose resolves the file, and this module reads the result into a `Project`, which the deployment runs. The
//! client is that of a built-in system, if one recognises the nodes, or else a program as in any system file.
//!
//! | module | contents |
//! |---|---|
//! | `project` | the services, networks and volumes as plain data |
//! | `files`, `keys` | what the user has said: files, words after `--`, and the keys of a system file |
//! | `programs`, `engine` | the calls of Compose and Docker |
//! | `yaml`, `resolved`, `provisions` | reading their answers |
//! | `support` | the keys of a service that a run refuses |
//! | `nodes`, `kinds`, `data` | which services are nodes, of which kind, and where their data lies |
//! | `secrets` | which values must not appear in a run folder |
//! | `server` | how a built-in system recognises its servers |
//! | `system` | the [`System`] that results |
//!
//! The resolved file holds passwords. It stays in memory, and only a client's login, the `Provisions` and the secrets
//! to mask are kept of it.

mod data;
mod engine;
mod files;
mod keys;
mod kinds;
mod nodes;
mod programs;
mod project;
mod provisions;
mod resolved;
mod secrets;
mod server;
mod support;
mod system;
mod yaml;

pub use engine::TEMPLATES;
pub(crate) use files::is_compose_file;
pub use files::typed_in;
pub use programs::ComposePrograms;
pub(crate) use project::ImageRecord;
pub use project::{
    Attachment, Compose, ComposeContainer, ComposeMount, ComposeNetwork, ComposeService, Condition,
    Hook, InlineFile, MountSource, Project, ProjectRecord, ProtectedMount, Provisions, Volume,
};
pub use server::{Adapter, Recognizer, ServiceConfig};

use super::described::ClientKind;
use super::{Selection, System, is_file};
use crate::Catalog;
use engine::Images;
use files::Inputs;
use kinds::Kinds;
use records::values::exit::Failure;
use serde_json::Value;
use std::collections::BTreeMap;

/// Returns whether `--system` names a compose file, or a system file that names one.
pub fn starts_containers(name: &str) -> bool {
    is_compose_file(name) || is_file(name) && files::own_keys(name).is_some()
}

/// Reads the system of a compose file, or of a system file that names one.
pub fn create_with(
    programs: &ComposePrograms,
    selection: &Selection,
    client: ClientKind,
    catalog: Catalog,
) -> Result<Box<dyn System + Send>, Failure> {
    if selection.program.is_some() {
        return Err(Failure::usage("`--bin`: the compose file says what its containers run"));
    }

    let inputs = Inputs::read(programs, &selection.name, &selection.arguments)?;
    let (engine, resolved) = std::thread::scope(|scope| {
        let resolved = scope.spawn(|| resolve(programs, &inputs));
        (engine::check(programs), resolved.join().expect("errors are returned"))
    });
    let engine = engine?;
    let (mut project, resolved) = resolved?;

    provisions::read(&resolved, &mut project)?;
    let is_built = |name: &str| !resolved["services"][name]["build"].is_null();
    let images = engine::fetch(programs, &project, is_built)?;
    project.record.engine = engine;
    project.secrets = inputs.secrets(&resolved);

    let services = configure(&mut project, &resolved, &images, catalog);
    system::create(selection, inputs, project, &services, client, catalog, &|project| {
        engine::has_templates(programs, project)
    })
}

/// Lets Compose resolve the files. Returns the project without its nodes, and the resolved file.
fn resolve(programs: &ComposePrograms, inputs: &Inputs) -> Result<(Project, Value), Failure> {
    let compose = programs.find_compose(inputs.arguments());
    let (printed, version) = programs::resolve(&compose)?;
    let resolved = resolved::parse(&printed)?;
    let is_legacy = version.starts_with("1.");
    let mut project = Project {
        name: yaml::text(&resolved["name"]).unwrap_or_else(|| inputs.legacy_name()),
        compose: Compose { is_legacy, file_version: inputs.file_version(), ..compose },
        lines: inputs.lines(),
        ..Project::default()
    };
    project.record.compose = version;
    project.record.sha256 = inputs.hash.clone();
    let active = inputs.active_profiles();
    // Only Compose 1 also prints the services of inactive profiles.
    let is_active = |profiles: &[String]| {
        !is_legacy || profiles.is_empty() || profiles.iter().any(|profile| active.contains(profile))
    };
    resolved::read(&resolved, is_active, &mut project)?;
    Ok((project, resolved))
}

/// Adds what the images say to the project, and returns what each service runs.
fn configure(
    project: &mut Project,
    resolved: &Value,
    images: &Images,
    catalog: Catalog,
) -> Vec<ServiceConfig> {
    for (name, image) in images {
        let id = yaml::text(&image["Id"]).unwrap_or_default();
        let digest = yaml::texts(&image["RepoDigests"]).into_iter().next();
        project.record.images.insert(name.clone(), ImageRecord { id, digest });
    }
    let configure = |(name, service): (&String, &mut ComposeService)| {
        let image = images.get(&service.image).unwrap_or(&Value::Null);
        service.has_health_check = resolved::has_health_check(&resolved["services"][name], image);
        ServiceConfig::new(name, service, resolved, image, catalog)
    };
    project.services.iter_mut().map(configure).collect()
}

/// What `harness init` finds in a compose file.
#[derive(Debug)]
pub struct Outline {
    pub name: String,
    /// The services that seem to be nodes. Empty if that is unclear.
    pub nodes: Vec<String>,
    /// The services of each further kind of node.
    pub kinds: BTreeMap<String, Vec<String>>,
    pub services: Vec<String>,
    /// The port for clients, if the nodes have just one.
    pub port: Option<u16>,
    /// The built-in system whose client can be used.
    pub built_in: Option<&'static str>,
}

/// Summarizes a compose file: its services, the likely nodes, their port, and the built-in system that fits them. Needs
/// no engine, and fetches no image. Whatever cannot be guessed is left empty.
pub fn outline(file: &str, catalog: Catalog) -> Result<Outline, Failure> {
    let programs = ComposePrograms::default();
    let inputs = Inputs::read(&programs, file, &[])?;
    let (mut project, resolved) = resolve(&programs, &inputs)?;
    // Without an engine, the outline does without what the images say.
    let images = engine::check(&programs).map(|_| engine::inspect(&programs, &project));
    let services = configure(&mut project, &resolved, &images.unwrap_or_default(), catalog);
    let kinds = Kinds::choose(&project, &services, &inputs, None).unwrap_or_default();
    let mut all_nodes = kinds.all();
    let adapted = system::adapt(&mut all_nodes, &Selection::default()).ok();
    let main_nodes = if kinds.further.is_empty() { all_nodes } else { kinds.main };
    let names = |nodes: &[ServiceConfig]| nodes.iter().map(|node| node.name.clone()).collect();
    Ok(Outline {
        name: system::plain_name(&project.name),
        nodes: names(&main_nodes),
        kinds: kinds.further.iter().map(|(name, nodes)| (name.clone(), names(nodes))).collect(),
        services: project.services.keys().cloned().collect(),
        port: system::only_port(&main_nodes),
        built_in: adapted.map(|(name, _)| name),
    })
}
