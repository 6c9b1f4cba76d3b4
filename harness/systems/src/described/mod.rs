//! Systems that a user describes in a file: `harness run --system my.toml`.
//!
//! The file defines how a node is started, stopped and probed, the ports on which it listens, which
//! faults the system claims to survive, and which program is its client. `docs/test/system-file.md` explains
//! the format with an example. The harness has no other information about such a system.
//!
//! | module | contents |
//! |---|---|
//! | `file` | parses and checks the file |
//! | `system` | offers the file to a run, as a [`System`] |
//! | `command` | the commands in the file |
//! | `template`, `values` | the placeholders in commands and configuration files, and what replaces them |
//! | `certificates` | the authority that signs the certificates of a run |
//! | `variant` | the variables and arguments from the command line |
//! | `lifecycle` | how a node is configured, prepared, started and restarted, and how the cluster is set up |
//! | `request` | the operations that a client is asked for, and their results |
//! | `client` | a client that runs as a separate process |
//! | `protocol` | what the file tells the built-in client of a protocol |
//! | `repeats` | the ids of requests, and when either kind of client sends a request again |
//! | `ignoring` | adds the file's `api.ignore` to either kind of client |
//! | `probe` | reads a node's role by running a command |
//!
//! Each node runs in its own network namespace and uses the same ports as the other nodes. Where
//! namespaces are not available, nodes share a network if the file allows it. Each node then has
//! its own address and the same ports.
//!
//! Not supported: seeded bugs. A system that needs them must be implemented in Rust, in the crate `clients`.

mod certificates;
mod client;
mod command;
mod file;
mod ignoring;
mod lifecycle;
mod probe;
pub mod protocol;
pub mod repeats;
pub mod request;
mod system;
pub mod template;
mod values;
mod variant;

pub use super::clients::ClientKind;
pub(crate) use client::protocol::quoted;
pub use file::client::ClientKey;
pub use file::lifecycle::is_variable_name;
pub use file::workloads::{DEFAULT_WORKLOADS, missing_operation};
pub(super) use file::{keys, parse};
pub use lifecycle::{Lifecycle, NodeFile, RetriedCommand};
pub use repeats::RepeatSchedule;
pub use request::ClientRequest;
pub use system::default_workload;

use super::compose::{Project, is_compose_file};
use super::process::{self, Program};
use super::{ClientObservers, ClientSettings, Installation, Isolation, Profile, Selection, System};
use crate::Catalog;
use client::ChildClient;
use command::Command;
use file::{Description, Version};
use mechanisms::netns::NamespaceHandle;
use probe::Answers;
use protocol::{CreateProtocol, Protocol, ProtocolSettings};
use records::values::exit::Failure;
use records::values::secrets::excerpt;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use system::profile;
use values::Values;
use variant::Variant;
use workloads::KvClient;

/// The maximum size of a system's file, in bytes.
const FILE_LIMIT_BYTES: u64 = 1 << 20;
/// The timeout of the command that prints the version.
const VERSION_LIMIT: Duration = Duration::from_secs(5);
/// The maximum length of the version, in characters.
const VERSION_LENGTH: usize = 200;

/// Returns whether `name` is the path of a file instead of the name of a built-in system.
#[must_use]
pub fn is_file(name: &str) -> bool {
    let is_toml = Path::new(name).extension().is_some_and(|end| end == "toml");
    name.contains('/') || is_toml || is_compose_file(name)
}

/// Reads the system that a file describes, and applies `--bin` and the words after `--` to it.
///
/// # Errors
/// The file cannot be read or is invalid, the selection sets an unknown variable, or `--bin` and `{bin}` are not used together.
pub fn create_for(
    selection: &Selection,
    client: ClientKind,
    catalog: Catalog,
) -> Result<Box<dyn System + Send>, Failure> {
    let name = &selection.name;
    let mut description = read(name, client).map_err(|why| unusable(name, &why))?;
    if description.services().next().is_some() {
        let why = "`in` names a service, but there is no `compose = \"compose.yaml\"`";
        return Err(unusable(name, why));
    }

    let words = description.claims.take_overrides(&selection.arguments).map_err(Failure::usage)?;
    let bin = selection.program.clone();
    let variant = Variant::parse(&words, bin, &description.lifecycle.variables)?;
    let mut system = DescribedSystem::new(name, description, variant, None);
    system
        .add_protocol(selection.isolation, client, catalog)
        .map_err(|why| unusable(name, &why))?;
    system.add_raft(catalog).map_err(|why| unusable(name, &why))?;

    check_bin(&system, selection)?;
    if let Some(class) = system.lifecycle.class_deleting_nothing() {
        let why =
            format!("`faults.{class}` deletes the folder `{{data}}`, which its nodes never use");
        return Err(unusable(name, &why));
    }
    system.lifecycle.check_environment().map_err(|why| unusable(name, &why))?;
    system.lifecycle.make_keys().map_err(Failure::environment)?;
    Ok(Box::new(system))
}

/// Checks that `--bin` is given if the file needs `{bin}`, and only if the file uses it.
fn check_bin(system: &DescribedSystem, selection: &Selection) -> Result<(), Failure> {
    let name = &selection.name;
    if selection.program.is_some() && !system.lifecycle.uses("bin") {
        return Err(Failure::usage(format!("`--bin`: what `{name}` runs is set in that file"))
            .hint("write `{bin}` in its commands to refer to this program"));
    }
    let is_bin = |name: &str| name == "bin";
    let needs_bin = system.lifecycle.texts_use("bin")
        || system.description.commands().any(|command| command.placeholders().any(is_bin));
    if selection.program.is_none() && needs_bin {
        return Err(unusable(name, "its commands use `{bin}`, and no `--bin` names a program"));
    }
    Ok(())
}

fn read(file: &str, client: ClientKind) -> Result<Description, String> {
    let path = Path::new(file);
    let about = std::fs::metadata(path).map_err(|error| error.to_string())?;
    if !about.is_file() || about.len() > FILE_LIMIT_BYTES {
        return Err("it is not a file, or larger than 1 MiB".to_owned());
    }
    let text = records::values::settings_file::read_settings(path)?;
    let path = std::path::absolute(path).map_err(|error| error.to_string())?;
    parse(&text, path.parent().unwrap_or(Path::new("/")), client)
}

fn unusable(file: &str, why: &str) -> Failure {
    Failure::usage(format!("cannot use the system {file}: {why}"))
        .hint("`harness help system-file` shows how one is written; examples/systems holds some")
}

/// A system that is described by a file.
pub(super) struct DescribedSystem {
    /// The file's path, as given by the user.
    file: String,
    description: Description,
    lifecycle: Arc<Lifecycle>,
    profile: Profile,
    version: OnceLock<String>,
    answers: Answers,
    /// The protocol that the key `client` names.
    protocol: Option<Box<dyn Protocol>>,
    create_protocol: Option<CreateProtocol>,
}

impl DescribedSystem {
    /// Creates a system from the harness's keys for a compose file, and refuses what containers do not support.
    /// `words`, from the command line, set its variables and claims.
    pub(super) fn of_containers(
        file: &str,
        mut description: Description,
        words: &[String],
        project: Arc<Project>,
    ) -> Result<Self, Failure> {
        let words = description.claims.take_overrides(words).map_err(Failure::usage)?;
        let variant = Variant::parse(&words, None, &description.lifecycle.variables)?;
        let system = Self::new(file, description, variant, Some(project));

        let deleting = system.lifecycle.deleting_classes().next();
        if let Some(class) = deleting.map(|fault| faults::Fault::class(fault).name) {
            let why =
                format!("`faults.{class}`: the harness cannot replace a container by a new one");
            return Err(unusable(file, &why));
        }

        if system.lifecycle.has_certificates {
            let why = "the run makes no certificates for containers; name your own, as in `{here}/ca.pem`";
            return Err(unusable(file, why));
        }
        system.lifecycle.check_environment().map_err(|why| unusable(file, &why))?;
        for name in ["data", "folder", "bin"] {
            if system.lifecycle.uses(name) {
                return Err(unusable(file, &format!("containers have no `{{{name}}}`")));
            }
        }
        if system.lifecycle.shares_folder() {
            return Err(unusable(
                file,
                "containers have no `{shared}`; let them share a named volume",
            ));
        }
        Ok(system)
    }

    pub(super) fn profile_mut(&mut self) -> &mut Profile {
        &mut self.profile
    }

    fn new(
        file: &str,
        description: Description,
        variant: Variant,
        project: Option<Arc<Project>>,
    ) -> Self {
        let lifecycle = Arc::new(Lifecycle::new(description.clone(), variant, project));
        lifecycle.secrets().make_known();
        let mut profile = profile(&description);
        profile.programs = lifecycle.programs();
        profile.nodes.lifecycle = Some(Arc::clone(&lifecycle));
        Self {
            file: file.to_owned(),
            description,
            lifecycle,
            profile,
            version: OnceLock::new(),
            answers: Answers::default(),
            protocol: None,
            create_protocol: None,
        }
    }

    /// Takes the client and the probe from the protocol that the key `client` names, if it names one.
    pub(super) fn add_protocol(
        &mut self,
        isolation: Option<Isolation>,
        client: ClientKind,
        catalog: Catalog,
    ) -> Result<(), String> {
        let file = &self.description;
        let Some(table) = &file.protocol else { return Ok(()) };
        let create = protocol::find(table, catalog)?;

        let uses_client_of_file = client == ClientKind::Program;
        let mut settings = self.protocol_settings(table, isolation);
        settings.read_login(uses_client_of_file)?;
        protocol::secrets::find(&settings, self.lifecycle.typed_variables()).make_known();
        let protocol = create(&settings)?;

        if uses_client_of_file {
            self.profile.clients = protocol::clients(&*protocol, table, file)?;
        }

        let main = file.main();
        let nodes = &mut self.profile.nodes;
        nodes.is_main_probe_built_in =
            protocol.has_roles() && main.probe.is_none() && main.ports.client.is_some();
        // A probe that the file describes may also show spares and witnesses.
        nodes.may_have_replicas = nodes.is_main_probe_built_in && table.get("probe").is_none();
        nodes.has_leaders |= nodes.is_main_probe_built_in && !self.profile.is_leaderless;
        if let Some(main_kind) = nodes.kinds.first_mut() {
            main_kind.has_probe = nodes.has_leaders;
        }

        self.protocol = Some(protocol);
        self.create_protocol = Some(create);
        Ok(())
    }

    /// Finds the messages of Raft in the files that the key `raft` names.
    fn add_raft(&mut self, catalog: Catalog) -> Result<(), String> {
        if let Some(table) = &self.description.raft {
            let layout = (catalog.raft_layout)(&self.protocol_settings(table, None))?;
            self.profile.faults.raft = Some(layout);
        }
        Ok(())
    }

    /// Returns the settings of the protocol in `table`, without the login.
    fn protocol_settings<'a>(
        &'a self,
        table: &'a ClientKey,
        isolation: Option<Isolation>,
    ) -> ProtocolSettings<'a> {
        let file = &self.description;
        let mut variables = file.lifecycle.variables.clone();
        variables.extend(self.lifecycle.typed_variables().clone());
        ProtocolSettings {
            table,
            variables,
            user: None,
            password: None,
            isolation,
            workloads: file.lists_workloads.then_some(&file.workloads[..]),
            mentions_repeats: file.claims.detects_repeats.is_some(),
            hosts: Arc::clone(&self.lifecycle.hosts),
            lifecycle: &self.lifecycle,
        }
    }

    /// Creates a client that runs the file's command `client`, filled with `values`.
    fn program_client(
        &self,
        host: Option<&NamespaceHandle>,
        values: &Values,
        settings: &ClientSettings,
        observers: &ClientObservers,
    ) -> Box<dyn KvClient> {
        // A file lacks `client` only if the run never asks it for a client.
        let command = self.description.client.as_ref().expect("a test uses its own client");
        let program =
            Program { host: host.cloned(), ..self.lifecycle.fill(command, values).into() };
        let mut client = ChildClient::new(program, settings, Arc::clone(&observers.notes));
        client.gets_ids = self.description.claims.detects_repeats.is_some();
        Box::new(client)
    }

    fn ask_version(&self) -> String {
        let command = match &self.description.version {
            Version::Unknown => return "unknown".to_owned(),
            Version::Text(text) => return text.clone(),
            Version::Command(command) => command,
        };
        let command = self.lifecycle.fill(command, &self.lifecycle.file_values());
        let printed = process::run(&command.into(), VERSION_LIMIT);
        match printed {
            Ok(text) => match text.lines().map(str::trim).find(|line| !line.is_empty()) {
                Some(line) => excerpt(line, VERSION_LENGTH),
                None => "unknown (its command printed nothing)".to_owned(),
            },
            Err(why) => format!("unknown (its command {why})"),
        }
    }

    /// Checks that this machine has the programs of these commands, except those that depend on the node.
    fn check_programs<'a>(
        &self,
        commands: impl Iterator<Item = &'a Command>,
    ) -> Result<(), Failure> {
        let values = self.lifecycle.file_values();
        let mut programs = commands.filter_map(|command| command.program(&values));
        let Some(program) =
            programs.find(|program| !program.contains('{') && which::which(program).is_err())
        else {
            return Ok(());
        };
        let system = &self.description.name;
        Err(Failure::usage(format!(
            "system `{system}` runs `{program}`, which is not an executable on this machine"
        ))
        .hint("install it on the PATH, or check its path and `chmod +x` it"))
    }

    /// Checks `needs`, the programs of `commands` and the user of the nodes, and asks for the version.
    fn check_installation<'a>(
        &self,
        commands: impl Iterator<Item = &'a Command>,
    ) -> Result<Installation, Failure> {
        let system = &self.description.name;
        for (program, package) in &self.description.needs {
            if which::which(program).is_err() {
                let missing =
                    format!("system `{system}` needs `{program}`, which is not on the PATH");
                return Err(
                    Failure::usage(missing).hint(format!("install the package `{package}`"))
                );
            }
        }
        self.check_programs(commands)?;
        let mut warnings = self.lifecycle.misleading_texts();
        warnings.extend(self.lifecycle.check_user()?);
        let warning = (!warnings.is_empty()).then(|| warnings.join("; "));
        let version = self.version.get_or_init(|| self.ask_version()).clone();
        Ok(Installation { version: Some(version), warning })
    }
}

#[cfg(test)]
mod tests;
