//! The life of the nodes of a system's file: what is written, run and awaited at each step.
//!
//! A node gets its files, is prepared, starts, and becomes ready. The cluster is then set up once. After a kill, a
//! node may start with another command. This module only says what each step is; the deployment and the engine decide
//! when it happens.
//!
//! `own_faults` has the commands of the file's faults, and `accounts` the users that nodes run as.

mod accounts;
mod own_faults;
mod placeholders;
mod secrets;

use super::command::{Command, OWN_CONTAINER};
use super::file::Description;
use super::file::kinds::KindKeys;
use super::file::lifecycle::{NodeKeys, Ready};
use super::template::{CERTIFICATES, SHARED};
use super::values::Values;
use super::variant::Variant;
use crate::compose::{ComposeContainer, Project};
use crate::described::protocol::HostNames;
use crate::process::{self, CommandOutput, Program};
use crate::{Account, NodeCommand, NodeSpec, OwnCommand, OwnPrograms, Workplace};
use accounts::is_root;
use history::NodeId;
use mechanisms::netns::NamespaceHandle;
use parking_lot::Mutex;
use records::{node_work_folder, shared_folder};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A system's file in the variant that the command line has chosen.
#[derive(Debug)]
pub struct Lifecycle {
    description: Description,
    variant: Variant,
    /// Whether each node runs in its own folder instead of the working directory of the harness.
    has_folders: bool,
    /// Whether the file names certificates that the run makes.
    pub(super) has_certificates: bool,
    /// The shared folder of the current run.
    shared: Mutex<Option<PathBuf>>,
    /// The users that the file names and the harness can become, by their names there.
    accounts: BTreeMap<String, Account>,
    /// The project whose containers are the nodes.
    project: Option<Arc<Project>>,
    /// The names by which servers may refer a built-in client to other nodes.
    pub hosts: Arc<HostNames>,
    /// The warning about the first `stop` command that failed. The end of a run takes it.
    pub failed_stop: Mutex<Option<String>>,
    /// The files that the gRPC client and the key `raft` have read.
    pub proto_files: Mutex<Vec<PathBuf>>,
}

/// A configuration file of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFile {
    /// Whether `path` is relative to the data folder instead of the node's own folder.
    pub is_data: bool,
    pub path: PathBuf,
    pub text: String,
}

/// A command that is run until it succeeds.
#[derive(Clone, Debug)]
pub struct RetriedCommand(Program);

impl RetriedCommand {
    /// Returns a command that runs on a `host` of the test's network, or else in this machine's network.
    pub fn on(host: Option<NamespaceHandle>, command: NodeCommand) -> Self {
        Self(Program { host, ..command.into() })
    }

    /// Runs the command once. It is ended when `is_over` returns true.
    pub fn attempt(&self, is_over: &dyn Fn() -> bool) -> CommandOutput {
        process::run_until(&self.0, is_over)
    }

    /// Like [`Self::attempt`], for a command that may leave processes behind. Returns `None` if it was ended.
    pub fn attempt_lasting(
        self,
        is_over: &dyn Fn() -> bool,
    ) -> std::io::Result<Option<(CommandOutput, process::Background)>> {
        process::run_lasting(self.0, is_over)
    }

    /// Like [`Self::attempt`], and passes the output to `log` as it arrives.
    pub fn attempt_logged(&self, is_over: &dyn Fn() -> bool, log: &dyn Fn(&[u8])) -> CommandOutput {
        process::run_logged(&self.0, is_over, log)
    }
}

impl Lifecycle {
    /// Looks up the accounts under which the nodes run, which only root can switch to. Also decides whether the run
    /// makes certificates, and whether each node runs in a folder of its own. `project` is `Some` for containers.
    pub(super) fn new(
        description: Description,
        variant: Variant,
        project: Option<Arc<Project>>,
    ) -> Self {
        let mut accounts = BTreeMap::new();
        for kind in &description.kinds {
            if let Some(user) = &kind.user
                && is_root()
                && let Some(account) = Account::find(user)
                && account.uid != 0
            {
                accounts.insert(user.clone(), account);
            }
        }

        let hosts = Arc::new(HostNames::new(project.as_deref()));
        let mut lifecycle = Self {
            description,
            variant,
            has_folders: false,
            has_certificates: false,
            shared: Mutex::default(),
            accounts,
            project,
            hosts,
            failed_stop: Mutex::default(),
            proto_files: Mutex::default(),
        };

        lifecycle.has_certificates =
            CERTIFICATES.iter().any(|(name, _)| lifecycle.uses_built_in(name));
        lifecycle.has_folders = lifecycle.project.is_none()
            && (lifecycle.description.wants_folders()
                || lifecycle.has_certificates
                || lifecycle.uses("folder")
                || lifecycle.shares_folder());
        if lifecycle.has_folders {
            // A node that runs in its own folder would not find a relative path.
            lifecycle.variant.bin = lifecycle.variant.bin.take().map(anchored);
        }
        lifecycle
    }

    /// Returns whether a command of the file contains this name.
    pub(crate) fn mentions(&self, name: &str) -> bool {
        self.description.commands().flat_map(Command::texts).any(|text| text.contains(name))
    }

    /// Returns the words of a node's `ready` and `probe` that may be names of files, without their folders.
    pub fn polled_names(&self, spec: &NodeSpec) -> Vec<String> {
        let kind = self.kind(spec);
        let mut commands = Vec::from_iter(&kind.probe);
        if let Some(Ready::Command(ready)) = &kind.ready {
            commands.push(ready);
        }
        let values = self.node_values(spec);
        let texts = commands.into_iter().flat_map(Command::texts).map(|text| values.fill(text));
        let line = Vec::from_iter(texts).join(" ");
        let paths = line.split(|c: char| !c.is_alphanumeric() && !"/._-".contains(c));
        paths.filter_map(|path| Some(Path::new(path).file_name()?.to_str()?.to_owned())).collect()
    }

    /// Returns the programs that the commands start, and the existing files among their arguments.
    pub fn named_files(&self) -> Vec<PathBuf> {
        let values = self.file_values();
        let programs = self.description.commands().filter_map(|command| command.program(&values));
        let words = self.description.commands().flat_map(Command::words);
        let files = words.map(|word| values.fill(word)).filter(|word| Path::new(word).is_file());
        programs.chain(files).map(|word| anchored(word.into())).collect()
    }

    /// Returns how long each step of the start may take.
    pub fn start_limit(&self) -> Duration {
        self.description.lifecycle.start_limit
    }

    /// Returns how long a restart may take, if the file claims a limit.
    pub fn claimed_restart_limit(&self) -> Option<Duration> {
        // An older file states its limit for serving, and relies on a fixed time for the restart itself.
        let least = if self.has_folders { Duration::ZERO } else { Duration::from_secs(10) };
        self.description.claims_recovery.then_some(self.description.recovery_limit.max(least))
    }

    /// Returns whether the file uses the folder that all nodes share.
    pub fn shares_folder(&self) -> bool {
        self.uses_built_in(SHARED)
    }

    /// Returns whether each node has a working directory of its own.
    pub fn has_folders(&self) -> bool {
        self.has_folders
    }

    /// Returns where the node with this data folder runs. `None` means where the harness runs, as its user.
    pub fn workplace(&self, node: NodeId, data: &Path) -> Option<Workplace> {
        let folder = node_work_folder(data);
        let mut needed = vec![folder.clone(), data.to_owned(), self.description.here.clone()];
        let bin = self.variant.bin.as_deref().filter(|bin| bin.is_absolute());
        needed.extend(bin.and_then(Path::parent).map(Path::to_owned));
        if self.shares_folder() {
            needed.push(shared_folder(data));
        }
        self.has_folders.then(|| Workplace { folder, account: self.account(node).cloned(), needed })
    }

    /// Returns which of `/run`, `/tmp` and `/dev/shm` each node has for itself, and what must stay visible in them.
    pub fn own_folders(&self) -> (Vec<&'static str>, Vec<PathBuf>) {
        let Variant { bin, variables, args } = &self.variant;
        let words = variables.values().chain(args).cloned();
        let more = words.chain(bin.iter().map(|bin| bin.display().to_string()));
        let (own, mut needed) = self.description.folders.choose(&self.description.here, more);
        needed.extend(bin.iter().chain([&self.description.here]).cloned());
        (own, needed)
    }

    /// Returns the configuration files of a node.
    pub fn files(&self, spec: &NodeSpec) -> Vec<NodeFile> {
        let values = self.node_values(spec);
        let templates = self.kind(spec).files.iter();
        templates
            .map(|file| NodeFile {
                is_data: file.is_data,
                path: file.path.clone(),
                text: values.fill(&file.text),
            })
            .collect()
    }

    /// Returns the command that runs in place of a node before its first start.
    pub fn prepare(&self, spec: &NodeSpec) -> Option<NodeCommand> {
        let own = self.keys_of(spec).and_then(|keys| keys.prepare.as_ref());
        let command = own.or(self.kind(spec).prepare.as_ref())?;
        Some(self.as_node(command, &self.node_values(spec), &[]))
    }

    /// Returns the command of a node's first start.
    pub(super) fn start(&self, spec: &NodeSpec) -> NodeCommand {
        let command = self.start_command(spec);
        let values = self.node_values(spec);
        let first = self.keys_of(spec).into_iter().flat_map(|keys| &keys.first_args);
        let mut more: Vec<String> = first.flat_map(|word| values.fill_word(word)).collect();
        more.extend_from_slice(self.unplaced_args(spec, command));
        self.as_node(command, &values, &more)
    }

    /// Returns the command of a node's later starts.
    pub fn restart(&self, spec: &NodeSpec) -> NodeCommand {
        let own = self.keys_of(spec).and_then(|keys| keys.restart.as_ref());
        let command = own.or(self.kind(spec).restart.as_ref());
        let command = command.unwrap_or_else(|| self.start_command(spec));
        self.as_node(command, &self.node_values(spec), self.unplaced_args(spec, command))
    }

    /// Returns the exit codes after which a node is started again.
    pub fn restart_codes(&self, node: NodeId) -> &[i32] {
        &self.description.kind_of(node).restart_on
    }

    pub fn is_same_kind(&self, node: NodeId, other: NodeId) -> bool {
        self.description.kind_of(node).name == self.description.kind_of(other).name
    }

    /// Returns whether `node` starts only when `other` is ready.
    pub fn starts_after(&self, node: NodeId, other: NodeId) -> bool {
        let mut awaited = self.description.kind_of(node).start_after.iter();
        awaited.any(|name| *name.get_ref() == self.description.kind_of(other).name)
    }

    /// Returns the port on which a ready node listens, if the file names one.
    pub fn ready_port(&self, spec: &NodeSpec) -> Option<u16> {
        let Some(Ready::Port(port)) = self.kind(spec).ready else { return None };
        Some(port)
    }

    /// Returns the command that succeeds once a node is ready, if the file has one.
    pub fn ready_command(&self, spec: &NodeSpec) -> Option<RetriedCommand> {
        let Some(Ready::Command(command)) = &self.kind(spec).ready else { return None };
        Some(RetriedCommand(self.beside(spec, command, &self.node_values(spec))))
    }

    /// Returns the command that asks a running node for its version, if its kind has one.
    pub fn version_command(&self, spec: &NodeSpec) -> Option<RetriedCommand> {
        let command = self.description.kind_of(spec.node).running_version.as_ref()?;
        Some(RetriedCommand(self.beside(spec, command, &self.node_values(spec))))
    }

    /// Returns the variables whose values the seed chooses.
    pub fn choices(&self) -> &[crate::Choice] {
        &self.description.lifecycle.choices
    }

    /// Returns the value of a variable, if the file declares it.
    pub fn variable(&self, name: &str) -> Option<&String> {
        self.variant.variables.get(name).or(self.description.lifecycle.variables.get(name))
    }

    /// Returns the variables that the command line sets.
    pub(super) fn typed_variables(&self) -> &BTreeMap<String, String> {
        &self.variant.variables
    }

    /// Returns the command that sets up the nodes at `addresses` from `host`, if the file has one. `data` is the data
    /// folder of any node.
    pub fn setup(
        &self,
        addresses: BTreeMap<NodeId, IpAddr>,
        data: &Path,
        host: Option<NamespaceHandle>,
    ) -> Option<RetriedCommand> {
        let values = self.client_values().with_cluster(addresses, data);
        let command = self.fill(self.description.lifecycle.setup.as_ref()?, &values);
        Some(RetriedCommand::on(host, command))
    }

    /// Returns the user's own workload and check, for the current run.
    pub fn programs(&self) -> OwnPrograms {
        let own = |command: &Command| OwnCommand {
            command: command.to_node_command(
                &self.client_values(),
                &[],
                &self.description.main().environment,
            ),
            service: command.service().map(str::to_owned),
        };
        let keys = &self.description.programs;
        OwnPrograms {
            workload: keys.workload.as_ref().map(own),
            check: keys.check.as_ref().map(own),
            template: keys.template.as_ref().map(|folder| self.description.here.join(folder)),
        }
    }

    /// Fills in a command's placeholders and environment.
    pub(super) fn fill(&self, command: &Command, values: &Values) -> NodeCommand {
        self.fill_with(command, values, &[])
    }

    /// Returns a command that runs beside a node: in its network and folder, and with its host name.
    pub(super) fn beside(&self, spec: &NodeSpec, command: &Command, values: &Values) -> Program {
        let folder = self.has_folders.then(|| node_work_folder(&spec.data));
        Program { command: self.fill(command, values), host: spec.host.clone(), folder }
    }

    /// Fills in a command, with `more` words at its end. A command for a container is wrapped in `docker exec`.
    fn fill_with(&self, command: &Command, values: &Values, more: &[String]) -> NodeCommand {
        let environment = &mut self.description.main().environment.clone();
        let kind = values.node().map(|node| self.description.kind_of(node));
        if let Some(kind) = kind {
            environment.extend(kind.environment.clone());
        }

        if let (Some(project), Some(service)) = (&self.project, command.service()) {
            let container = if service == OWN_CONTAINER
                && let Some(node) = values.node()
                && let Some(of_node) = project.nodes.get(&node)
            {
                of_node.clone()
            } else {
                ComposeContainer { service: service.to_owned(), replica: 1 }
            };
            // An unknown container gets an empty ID, which the engine refuses. Its name could hit a container of the user.
            let id = project.id(&container).unwrap_or_default();
            return in_container(id, command.to_node_command(values, more, environment));
        }

        let command = command.to_node_command(values, more, environment);
        if self.has_folders || self.project.is_some() {
            return NodeCommand { program: anchored(command.program), ..command };
        }
        command
    }

    fn kind(&self, spec: &NodeSpec) -> &KindKeys {
        self.description.kind_of(spec.node)
    }

    fn keys_of(&self, spec: &NodeSpec) -> Option<&NodeKeys> {
        self.description.lifecycle.nodes.get(&spec.node)
    }

    fn start_command(&self, spec: &NodeSpec) -> &Command {
        self.keys_of(spec).and_then(|keys| keys.start.as_ref()).unwrap_or(&self.kind(spec).start)
    }

    /// Returns the words after `--` for the end of `command`, unless the file has a place for them. Only the main kind
    /// gets them.
    fn unplaced_args(&self, spec: &NodeSpec, command: &Command) -> &[String] {
        let is_main = self.kind(spec).name == self.description.main().name;
        if !is_main || command.uses("args") || self.texts_use("args") {
            &[]
        } else {
            &self.variant.args
        }
    }
}

/// Returns the command that runs `command` in the container `id`, with its standard input.
fn in_container(id: String, command: NodeCommand) -> NodeCommand {
    let mut args = vec!["exec".to_owned(), "--interactive".to_owned()];
    args.extend(command.env.iter().map(|(name, value)| format!("--env={name}={value}")));
    args.extend([id, command.program.display().to_string()].into_iter().chain(command.args));
    NodeCommand { program: "docker".into(), args, env: Vec::new() }
}

/// Makes the path of a program independent of the working directory. A bare name stays, because it is looked up on
/// the PATH.
fn anchored(program: PathBuf) -> PathBuf {
    match program.components().count() {
        0 | 1 => program,
        _ => std::path::absolute(&program).unwrap_or(program),
    }
}

#[cfg(test)]
mod tests;
