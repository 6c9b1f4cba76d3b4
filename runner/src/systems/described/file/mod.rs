//! Parses and checks the TOML file that describes a system.
//!
//! ```toml
//! name = "tiny"
//! about = "one register behind three nodes"
//! start = ["python3", "{here}/tiny_node.py", "{node}"]   # a command is a list of words, or a line for `sh`
//! client = ["python3", "{here}/tiny_client.py"]
//! ports = { peers = [7000], client = 7001 }
//! ```
//!
//! These five keys are required, except `client` if a test brings a client in Rust or a program is the workload.
//! The others are optional, and some have a module of their own here. `docs/reference/system-keys.md` explains all keys.
//!
//! The whole file is checked before any of it is used. Each error names its line and what was
//! expected there. Unknown keys are errors. Errors that depend on the number of nodes are found
//! later, by [`Description::check_nodes`]. This module does not check that the programs in the file
//! exist.

mod claims;
pub(super) mod client;
mod clocks;
mod failover;
mod folders;
mod keys;
pub(super) mod kinds;
pub(super) mod lifecycle;
mod network;
pub(super) mod own_faults;
mod programs;
mod service;
pub(super) mod workloads;

use super::ClientKind;
use super::command::{Command, OWN_CONTAINER};
use super::template::{Names, Scope};
use crate::systems::KindProfile;
use faults::disk::Promises;
use faults::{Budget, Capability, NodeKind};
use history::NodeId;
use keys::FileError;
use kinds::KindKeys;
use records::values::duration;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use toml::Spanned;

/// The default of the key `recovery_limit`: how long after a fault every node must serve
/// requests again.
const RECOVERY_LIMIT: Duration = Duration::from_secs(30);
/// The maximum value of the keys `recovery_limit` and `start_limit`.
const MAX_LIMIT: Duration = Duration::from_secs(600);
/// The possible values of the key `powers`: the ways in which faults can act on the nodes.
const CAPABILITIES: [(&str, Capability); 4] = [
    ("cut", Capability::Cut),
    ("kill", Capability::Kill),
    ("pause", Capability::Pause),
    ("disk", Capability::Disk),
];
/// The default for the key `powers`.
const DEFAULT_CAPABILITIES: [Capability; 3] =
    [Capability::Cut, Capability::Kill, Capability::Pause];

/// The contents of a system's file, after all checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::systems) struct Description {
    pub(super) name: String,
    pub(super) about: String,
    pub(super) version: Version,
    /// Required programs, each with the package that contains it.
    pub(super) needs: BTreeMap<String, String>,
    /// The kinds of node, the main one first. There is at least one.
    pub(super) kinds: Vec<KindKeys>,
    /// `None` if the client is written in Rust.
    pub(super) client: Option<Command>,
    /// The key `client`, if it names a protocol instead of a command.
    pub(super) protocol: Option<client::ClientKey>,
    pub(super) capabilities: Vec<Capability>,
    /// The fault classes that the system does not claim to survive.
    pub(super) does_not_survive: Vec<String>,
    /// What the nodes' file system guarantees after a power loss.
    pub(super) file_system: Promises,
    pub(super) recovery_limit: Duration,
    /// Whether the file sets the recovery limit. Only then is a late recovery a violation.
    pub(super) claims_recovery: bool,
    /// Whether the nodes can listen on one address and advertise another.
    pub(super) shareable: bool,
    pub(super) workloads: Vec<&'static str>,
    /// Whether the file has the key `workloads`.
    pub(super) lists_workloads: bool,
    /// The operations that the client supports, or `None` if it supports all.
    pub(super) operations: Option<Vec<&'static str>>,
    /// The consistency model that the system promises.
    pub(super) consistency: Option<&'static str>,
    pub(super) crashes: Vec<String>,
    pub(super) claims: claims::Claims,
    pub(super) failover: failover::Failover,
    pub(super) network: network::Network,
    pub(super) folders: folders::Folders,
    pub(super) lifecycle: lifecycle::LifecycleKeys,
    pub(super) programs: programs::ProgramKeys,
    pub(super) own_faults: Vec<own_faults::OwnFault>,
    /// The folder that contains the file.
    pub(super) here: PathBuf,
    /// The nodes whose addresses the commands use, each with the line and the key of the command.
    named: Vec<(usize, String, NodeId)>,
}

impl Description {
    /// Returns the kind that the keys at the top of the file describe.
    pub(super) fn main(&self) -> &KindKeys {
        &self.kinds[0]
    }

    /// Returns the kind of a node.
    pub(super) fn kind_of(&self, node: NodeId) -> &KindKeys {
        let found = self.numbered_kinds().find(|(_, nodes)| nodes.contains(&node));
        found.map_or(self.main(), |(kind, _)| kind)
    }

    /// Returns each kind with its nodes. Returns nothing for a single kind, whose size the run chooses.
    pub(super) fn numbered_kinds(&self) -> impl Iterator<Item = (&KindKeys, Vec<NodeId>)> {
        let mut numbers = (1..).map(NodeId);
        let kinds: &[KindKeys] = if self.kinds.len() > 1 { &self.kinds } else { &[] };
        kinds.iter().map(move |kind| {
            (kind, numbers.by_ref().take(kind.count.unwrap_or_default().into()).collect())
        })
    }

    /// Returns what the rest of the harness knows about several kinds.
    pub(super) fn kind_profiles(&self) -> Vec<KindProfile> {
        let profile = |(keys, nodes): (&KindKeys, _)| KindProfile {
            kind: NodeKind::new(&keys.name, nodes, self.budget_of(keys, keys.count.unwrap_or(0))),
            ports: keys.ports.clone(),
            has_probe: keys.probe.is_some(),
        };
        self.numbered_kinds().map(profile).collect()
    }

    /// Returns the default number of nodes of all kinds together.
    pub(super) fn count(&self) -> Option<u16> {
        self.kinds.iter().map(|kind| kind.count).sum()
    }

    /// Returns the budget for faults that may hit nodes of any kind.
    pub(super) fn budget(&self, nodes: u16) -> Budget {
        let budgets = self.kind_profiles().into_iter().map(|profile| profile.kind.budget);
        match budgets.map(|budget| budget.down).min() {
            Some(down) => {
                self.claims.extend(Budget { down, crash: down, ..Budget::default() }, nodes)
            }
            None => self.budget_of(self.main(), nodes),
        }
    }

    /// Returns the fault budget of a kind. A single-node system claims that its node can be stopped and restarted
    /// without losing data, unless the file says otherwise. Beside other kinds, a kind may be lost altogether.
    fn budget_of(&self, kind: &KindKeys, nodes: u16) -> Budget {
        let all = |down| Budget { down, crash: down, ..Budget::default() };
        let budget = match (self.count(), nodes, kind.survives) {
            (Some(1), 1, ToleratedFailures::Minority) => all(1),
            (_, _, ToleratedFailures::Nodes(count)) if self.kinds.len() > 1 => all(count),
            _ => kind.survives.budget(nodes),
        };
        let extended = self.claims.extend(budget, nodes);
        // `durable` lets a single server be down, which says nothing about a single proxy.
        if self.kinds.len() > 1 { Budget { down: budget.down, ..extended } } else { extended }
    }

    /// Returns all commands of the file.
    pub(super) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.commands_of_nodes().chain(self.commands_of_clients())
    }

    /// Returns the commands that run on the machine of a node.
    pub(super) fn commands_of_nodes(&self) -> impl Iterator<Item = &Command> {
        let version = match &self.version {
            Version::Command(command) => Some(command),
            Version::Unknown | Version::Text(_) => None,
        };
        let general = self.kinds.iter().flat_map(KindKeys::commands);
        let of_faults =
            self.own_faults.iter().flat_map(|fault| &fault.commands).map(|(_, command)| command);
        general.chain(version).chain(self.lifecycle.node_commands()).chain(of_faults)
    }

    /// Returns whether the file has a key that lets each node run in a folder of its own. `start_limit` does not count,
    /// because raising it must not move the nodes of a file that relies on the working directory of the harness.
    pub(super) fn wants_folders(&self) -> bool {
        let keys = &self.lifecycle;
        self.kinds.len() > 1
            || self.main().wants_folders()
            || keys.setup.is_some()
            || !keys.variables.is_empty()
            || !keys.nodes.is_empty()
    }

    /// Returns the commands that run beside the harness.
    pub(super) fn commands_of_clients(&self) -> impl Iterator<Item = &Command> {
        let programs = &self.programs;
        [&self.client, &programs.workload, &programs.check, &self.lifecycle.setup]
            .into_iter()
            .flatten()
    }

    /// Returns the services that commands run in. A node's own container is not listed.
    pub(in crate::systems) fn services(&self) -> impl Iterator<Item = &str> {
        self.commands().filter_map(Command::service).filter(|name| *name != OWN_CONTAINER)
    }

    /// Checks everything in the file that depends on the number of nodes.
    ///
    /// # Errors
    /// Says what is wrong, with its line.
    pub(super) fn check_nodes(&self, nodes: u16) -> Result<(), String> {
        let unknown = self.named.iter().find(|(_, _, node)| !(1..=nodes).contains(&node.0));
        if let Some((line, word, node)) = unknown {
            let there = match nodes {
                1 => "there is only n1".to_owned(),
                _ => format!("there are n1 to n{nodes}"),
            };
            return Err(format!(
                "line {line}: `{word}`: `{{address:{node}}}` refers to a node that does not exist; with `--nodes {nodes}` {there}"
            ));
        }
        if self.kinds.len() > 1 {
            return self.check_kinds(nodes);
        }
        match self.main().survives {
            ToleratedFailures::Nodes(count) if count >= usize::from(nodes) => {
                let line = self.main().survives_line;
                let most = nodes.saturating_sub(1);
                Err(format!(
                    "line {line}: `survives`: with `--nodes {nodes}` at most {most} can be down while the others continue, not {count}"
                ))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the kinds have `total` nodes together, and that none claims to lose more nodes than it has.
    fn check_kinds(&self, total: u16) -> Result<(), String> {
        if self.count() != Some(total) {
            return Err(format!(
                "`--nodes {total}`: each kind has its own number of nodes; change `nodes` in the file"
            ));
        }
        for (KindKeys { name, survives, survives_line: line, .. }, nodes) in self.numbered_kinds() {
            if matches!(survives, ToleratedFailures::Nodes(count) if *count > nodes.len()) {
                let most = nodes.len();
                return Err(format!("line {line}: `survives`: the kind `{name}` has only {most}"));
            }
        }
        Ok(())
    }
}

/// Where the system's version comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Version {
    /// The file does not contain the version.
    Unknown,
    /// The file contains the version as text.
    Text(String),
    /// The first line that this command prints is the version.
    Command(Command),
}

/// How many nodes may be down or partitioned away at once while the others continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ToleratedFailures {
    /// Any number of nodes that leaves a majority.
    Minority,
    /// This number of nodes.
    Nodes(usize),
}

impl ToleratedFailures {
    /// Returns the fault budget. Other keys add claims about damaged files and clocks. A file
    /// claims that no data is lost as long as at most `survives` nodes have crashed.
    pub(super) fn budget(self, nodes: u16) -> Budget {
        let nodes = usize::from(nodes);
        let down = match self {
            Self::Minority => nodes.saturating_sub(1) / 2,
            Self::Nodes(count) => count.min(nodes.saturating_sub(1)),
        };
        Budget { down, crash: down, ..Budget::default() }
    }
}

/// The general keys of the file, parsed but not checked yet. Other modules parse the keys of their topics.
#[derive(Deserialize)]
struct File {
    name: Spanned<String>,
    about: Spanned<String>,
    version: Option<Spanned<CommandText>>,
    #[serde(default)]
    needs: BTreeMap<String, String>,
    powers: Option<Vec<Spanned<String>>>,
    #[serde(default)]
    does_not_survive: Vec<Spanned<String>>,
    file_system: Option<Spanned<String>>,
    recovery_limit: Option<Spanned<String>>,
    #[serde(default)]
    shared_network: bool,
    workloads: Option<Vec<Spanned<String>>>,
    operations: Option<Spanned<Vec<Spanned<String>>>>,
    consistency: Option<Spanned<String>>,
    #[serde(default)]
    crashes: Vec<Spanned<String>>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a list of words, or one line of text")]
enum CommandText {
    List(Vec<String>),
    Line(String),
    InService {
        #[serde(rename = "in")]
        service: String,
        run: Box<CommandText>,
    },
}

impl CommandText {
    fn to_command(&self, names: Names<'_>) -> Result<Command, String> {
        match self {
            Self::List(words) => Command::of_words(words.clone(), names),
            Self::Line(line) => Command::of_line(line.clone()),
            Self::InService { service, run } => run.to_command(names)?.in_service(service, names),
        }
    }
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected \"minority\" or a number of nodes")]
enum SurvivesValue {
    Word(String),
    Nodes(usize),
}

/// Parses the text of a file in the folder `here`.
///
/// # Errors
/// Says what is wrong, with its line.
pub(in crate::systems) fn parse(
    text: &str,
    here: &Path,
    client: ClientKind,
) -> Result<Description, String> {
    let at = |offset: usize, why: String| format!("line {}: {why}", line_of(text, offset));
    let locate = |(offset, why)| at(offset, why);
    keys::check(text, client).map_err(locate)?;
    let file: File = keys::read(text).map_err(locate)?;
    describe(file, here, text, client).map_err(locate)
}

/// Checks the general keys in `file`, and lets each topic's module read its own keys from `text`.
fn describe(
    file: File,
    here: &Path,
    text: &str,
    kind: ClientKind,
) -> Result<Description, FileError> {
    let (command, protocol) = client::parse(text)?;
    check_name("name", &file.name)?;
    check_text("about", &file.about)?;
    let variables = lifecycle::variables(text)?;
    let names: Vec<&str> = variables.keys().map(String::as_str).collect();
    let tables = kinds::Tables::read(text)?;
    let kind_names = tables.names();
    let mut reader =
        CommandReader { text, variables: &names, kinds: &kind_names, named: Vec::new() };
    let version = file.version.map_or(Ok(Version::Unknown), |value| version(value, &mut reader))?;
    let patterns = file.crashes.iter().map(|piece| check_text("crashes", piece));
    patterns.collect::<Result<(), FileError>>()?;
    let kinds = tables.parse(&mut reader)?;
    let command = if kind == ClientKind::Program { command } else { None };
    let client = reader.optional("client", command, Scope::Run)?;
    let lifecycle = lifecycle::parse(text, &variables, &mut reader)?;
    let programs = programs::parse(text, &mut reader)?;
    let recovery_limit = file.recovery_limit.map(|value| limit("recovery_limit", value));
    let lists_workloads = file.workloads.is_some();
    let workloads = workloads::names(file.workloads)?;
    let operations = file.operations.map(|words| workloads::operations(&words, &workloads));
    Ok(Description {
        own_faults: own_faults::parse(text, &kinds, &mut reader)?,
        named: reader.named,
        version,
        kinds,
        client,
        protocol,
        lifecycle,
        programs,
        capabilities: capabilities(file.powers)?,
        does_not_survive: file.does_not_survive.into_iter().map(class).collect::<Result<_, _>>()?,
        // Most programs are run on ext4, and some rely on its guarantees without documenting it.
        file_system: file.file_system.map_or(Ok(Promises::Ext4), file_system)?,
        claims_recovery: recovery_limit.is_some(),
        recovery_limit: recovery_limit.unwrap_or(Ok(RECOVERY_LIMIT))?,
        shareable: file.shared_network,
        workloads,
        lists_workloads,
        operations: operations.transpose()?,
        consistency: file.consistency.map(workloads::consistency).transpose()?,
        crashes: file.crashes.into_iter().map(Spanned::into_inner).collect(),
        claims: claims::parse(text)?,
        failover: failover::parse(text)?,
        network: network::parse(text)?,
        folders: folders::parse(text)?,
        name: file.name.into_inner(),
        about: file.about.into_inner(),
        needs: file.needs,
        here: here.to_owned(),
    })
}

fn check_name(key: &str, name: &Spanned<String>) -> Result<(), FileError> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let text = name.get_ref();
    if !text.is_empty() && text.len() <= 40 && text.chars().all(plain) {
        return Ok(());
    }
    let why =
        format!("`{key}`: `{text}` is not a valid name; use lowercase letters, digits and `-`");
    Err((name.span().start, why))
}

fn check_text(key: &str, text: &Spanned<String>) -> Result<(), FileError> {
    if text.get_ref().trim().is_empty() || text.get_ref().contains('\n') {
        return Err((text.span().start, format!("`{key}`: expected a non-empty line")));
    }
    Ok(())
}

fn version(
    value: Spanned<CommandText>,
    reader: &mut CommandReader<'_>,
) -> Result<Version, FileError> {
    match value.get_ref() {
        CommandText::Line(_) | CommandText::InService { .. } => {
            version_text(value).map(Version::Text)
        }
        CommandText::List(_) => reader.command("version", value, Scope::File).map(Version::Command),
    }
}

/// Extracts a version that is given as text.
fn version_text(value: Spanned<CommandText>) -> Result<String, FileError> {
    let start = value.span().start;
    match value.into_inner() {
        CommandText::Line(text) if !text.trim().is_empty() => Ok(text.trim().to_owned()),
        _ => Err((start, "`version`: expected some text".to_owned())),
    }
}

/// Checks the commands of one file.
struct CommandReader<'a> {
    text: &'a str,
    /// The names of the file's variables.
    variables: &'a [&'a str],
    /// The names of the kinds of node.
    kinds: &'a [String],
    /// See [`Description::named`].
    named: Vec<(usize, String, NodeId)>,
}

impl<'a> CommandReader<'a> {
    fn names(&self, scope: Scope) -> Names<'a> {
        Names { scope, variables: self.variables, kinds: self.kinds }
    }

    fn note_nodes(&mut self, key: &str, offset: usize, nodes: impl Iterator<Item = NodeId>) {
        self.named.extend(nodes.map(|node| (line_of(self.text, offset), key.to_owned(), node)));
    }

    fn command(
        &mut self,
        key: &str,
        value: Spanned<CommandText>,
        scope: Scope,
    ) -> Result<Command, FileError> {
        let start = value.span().start;
        let made = value.get_ref().to_command(self.names(scope));
        let command = made.map_err(|why| (start, format!("`{key}`: {why}")))?;
        self.note_nodes(key, start, command.nodes());
        Ok(command)
    }

    fn optional(
        &mut self,
        key: &str,
        value: Option<Spanned<CommandText>>,
        scope: Scope,
    ) -> Result<Option<Command>, FileError> {
        value.map(|value| self.command(key, value, scope)).transpose()
    }
}

/// Checks the names and values under the key `environment`.
fn environment(
    variables: BTreeMap<String, Spanned<String>>,
) -> Result<BTreeMap<String, String>, FileError> {
    for (name, value) in &variables {
        let refused = if name.is_empty() || name.contains(['=', '\0']) {
            format!("`{name}` is not a valid variable name")
        } else if name.starts_with("HARNESS_") {
            format!("`{name}`: variables that begin with HARNESS_ are set for every node")
        } else if value.get_ref().contains('\0') {
            format!("`{name}`: a value cannot hold a zero byte")
        } else {
            continue;
        };
        return Err((value.span().start, format!("`environment`: {refused}")));
    }
    Ok(variables.into_iter().map(|(name, value)| (name, value.into_inner())).collect())
}

fn class(name: Spanned<String>) -> Result<String, FileError> {
    let start = name.span().start;
    let name = name.into_inner();
    if faults::registry::by_name(&name).is_none() {
        let why = format!("`does_not_survive`: unknown fault `{name}`; see `harness list faults`");
        return Err((start, why));
    }
    Ok(name)
}

/// Parses the key `powers`.
fn capabilities(names: Option<Vec<Spanned<String>>>) -> Result<Vec<Capability>, FileError> {
    let Some(names) = names else { return Ok(DEFAULT_CAPABILITIES.to_vec()) };
    let parse_word = |word: &Spanned<String>| {
        let found = CAPABILITIES.iter().find(|(name, _)| name == word.get_ref());
        found.map(|(_, capability)| *capability).ok_or_else(|| {
            let known = CAPABILITIES.map(|(name, _)| name).join(", ");
            (
                word.span().start,
                format!("`powers`: unknown `{}`; write some of {known}", word.get_ref()),
            )
        })
    };
    names.iter().map(parse_word).collect()
}

fn file_system(value: Spanned<String>) -> Result<Promises, FileError> {
    match value.get_ref().as_str() {
        "ext4" => Ok(Promises::Ext4),
        "posix" => Ok(Promises::Posix),
        word => {
            let why = format!("`file_system`: `{word}` is neither \"ext4\" nor \"posix\"");
            Err((value.span().start, why))
        }
    }
}

fn survives(value: Spanned<SurvivesValue>) -> Result<ToleratedFailures, FileError> {
    let start = value.span().start;
    match value.into_inner() {
        SurvivesValue::Nodes(count) => Ok(ToleratedFailures::Nodes(count)),
        SurvivesValue::Word(word) if word == "minority" => Ok(ToleratedFailures::Minority),
        SurvivesValue::Word(word) => {
            let why = format!("`survives`: `{word}` is neither \"minority\" nor a number of nodes");
            Err((start, why))
        }
    }
}

fn limit(key: &str, value: Spanned<String>) -> Result<Duration, FileError> {
    let wrong = |why: String| (value.span().start, format!("`{key}`: {why}"));
    let limit = duration::parse(value.get_ref()).map_err(|error| wrong(error.to_string()))?;
    if !(Duration::from_secs(1)..=MAX_LIMIT).contains(&limit) {
        return Err(wrong(format!("`{}` is out of range: 1s to 10m", value.get_ref())));
    }
    Ok(limit)
}

fn nodes(value: Spanned<u64>) -> Result<u16, FileError> {
    let count = u16::try_from(*value.get_ref()).ok().filter(|count| (1..=9).contains(count));
    count.ok_or_else(|| {
        (value.span().start, format!("`nodes`: {} is out of range: 1 to 9", value.get_ref()))
    })
}

fn line_of(text: &str, offset: usize) -> usize {
    text.as_bytes().iter().take(offset).filter(|byte| **byte == b'\n').count() + 1
}

#[cfg(test)]
mod tests;
