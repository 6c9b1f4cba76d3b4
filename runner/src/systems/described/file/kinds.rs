//! The keys that differ between kinds of node. At the top of the file they describe the main kind, and each table
//! `[kind.NAME]` adds a kind. The nodes are numbered in that order.

use super::keys::{self, FileError};
use super::lifecycle::{self, FileTemplate, Ready, ReadyValue};
use super::service::{self, ExitCodes};
use super::{Command, CommandReader, CommandText, Scope, SurvivesValue, ToleratedFailures};
use crate::systems::Ports;
use serde::Deserialize;
use std::collections::BTreeMap;
use toml::Spanned;

/// The keys of this module, each with an example.
pub(super) const KEYS: &[(&str, &str)] = &[
    ("kind", r#"kind.store = { nodes = 3, start = ["my-store"], ports = { peers = [7000] } }"#),
    ("main_kind", r#"main_kind = "server", the name of the nodes that are not under `kind`"#),
];
/// The keys of a table `[kind.NAME]`.
const OWN_KEYS: [&str; 15] = [
    "nodes",
    "start",
    "restart",
    "prepare",
    "stop",
    "ready",
    "probe",
    "running_version",
    "ports",
    "survives",
    "user",
    "files",
    "environment",
    "restart_on",
    "start_after",
];
/// The number of nodes of a kind, if there are several kinds.
const USUAL_COUNT: u16 = 3;
/// The maximum number of nodes of all kinds together.
const MAX_TOTAL: u16 = 9;

/// What the file says about one kind of node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct KindKeys {
    pub(in super::super) name: String,
    /// The number of nodes. For the only kind, it is just the default of `--nodes`.
    pub(in super::super) count: Option<u16>,
    pub(in super::super) start: Command,
    pub(in super::super) restart: Option<Command>,
    pub(in super::super) prepare: Option<Command>,
    pub(in super::super) stop: Option<Command>,
    pub(in super::super) ready: Option<Ready>,
    pub(in super::super) probe: Option<Command>,
    /// Asks a running node for its version.
    pub(in super::super) running_version: Option<Command>,
    pub(in super::super) ports: Ports,
    pub(in super::super) survives: ToleratedFailures,
    /// The line of the key `survives`; 0 if it is missing.
    pub(super) survives_line: usize,
    pub(in super::super) user: Option<String>,
    pub(in super::super) files: Vec<FileTemplate>,
    /// Those of the main kind apply to all commands of the file.
    pub(in super::super) environment: BTreeMap<String, String>,
    /// The exit codes after which a node is started again.
    pub(in super::super) restart_on: Vec<i32>,
    /// The kinds that must be ready before a node starts.
    pub(in super::super) start_after: Vec<Spanned<String>>,
}

impl KindKeys {
    /// Returns the commands that run as a node.
    pub(in super::super) fn node_commands(&self) -> impl Iterator<Item = &Command> {
        [&self.start].into_iter().chain(&self.prepare).chain(&self.restart)
    }

    /// Returns the commands that run as a node or beside it.
    pub(super) fn commands(&self) -> impl Iterator<Item = &Command> {
        let ready = match &self.ready {
            Some(Ready::Command(command)) => Some(command),
            Some(Ready::Port(_)) | None => None,
        };
        self.node_commands()
            .chain(&self.stop)
            .chain(&self.probe)
            .chain(&self.running_version)
            .chain(ready)
    }

    /// Returns whether the kind has a key that lets each node run in a folder of its own.
    pub(super) fn wants_folders(&self) -> bool {
        self.prepare.is_some()
            || self.restart.is_some()
            || self.ready.is_some()
            || self.user.is_some()
            || !self.files.is_empty()
    }
}

#[derive(Deserialize)]
struct File {
    name: Spanned<String>,
    main_kind: Option<Spanned<String>>,
    #[serde(default)]
    kind: BTreeMap<Spanned<String>, KindTable>,
}

#[derive(Deserialize)]
#[serde(expecting = "a table")]
struct KindTable {
    nodes: Option<Spanned<u64>>,
    start: Option<Spanned<CommandText>>,
    restart: Option<Spanned<CommandText>>,
    prepare: Option<Spanned<CommandText>>,
    stop: Option<Spanned<CommandText>>,
    ready: Option<Spanned<ReadyValue>>,
    probe: Option<Spanned<CommandText>>,
    running_version: Option<Spanned<CommandText>>,
    ports: Option<Spanned<PortsTable>>,
    survives: Option<Spanned<SurvivesValue>>,
    user: Option<Spanned<String>>,
    #[serde(default)]
    files: BTreeMap<String, Spanned<String>>,
    #[serde(default)]
    environment: BTreeMap<String, Spanned<String>>,
    restart_on: Option<ExitCodes>,
    #[serde(default)]
    start_after: Vec<Spanned<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
struct PortsTable {
    peers: Option<Vec<u16>>,
    client: Option<u16>,
}

/// The kinds of a file, before their commands are checked.
pub(super) struct Tables(Vec<(Spanned<String>, KindTable)>);

impl Tables {
    /// Reads the main kind, and then the other kinds in the order of the file.
    pub(super) fn read(text: &str) -> Result<Self, FileError> {
        let File { name, main_kind, kind } = keys::read(text)?;
        check_keys(text)?;
        main_kind.iter().try_for_each(|name| super::check_name("main_kind", name))?;
        let main = main_kind.unwrap_or(name);
        let mut tables = Vec::from_iter(kind);
        for (name, _) in &tables {
            super::check_name("kind", name)?;
            if *name == main {
                let why = format!(
                    "`kind.{main}`: the keys at the top describe the kind `{main}`; rename that one with `main_kind`"
                );
                return Err((name.span().start, why));
            }
        }
        tables.sort_by_key(|(name, _)| name.span().start);
        tables.insert(0, (main, keys::read(text)?));
        Ok(Self(tables))
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.0.iter().map(|(name, _)| name.get_ref().clone()).collect()
    }

    /// Checks each kind, and then what concerns them all: the number of nodes, a port for clients, and the start order.
    pub(super) fn parse(self, reader: &mut CommandReader<'_>) -> Result<Vec<KindKeys>, FileError> {
        let is_alone = self.0.len() == 1;
        let (_, main_table) = &self.0[0];
        let ports_start = main_table.ports.as_ref().map_or(0, |ports| ports.span().start);
        let mut kinds = Vec::<KindKeys>::new();
        let mut total = 0;
        for (name, table) in self.0 {
            let place = if kinds.is_empty() { String::new() } else { format!("`kind.{name}`: ") };
            let kind = kind(&name, table, reader);
            let mut kind = kind.map_err(|(at, why)| (at, format!("{place}{why}")))?;
            if !is_alone {
                total += *kind.count.get_or_insert(USUAL_COUNT);
            }
            if total > MAX_TOTAL {
                let why =
                    format!("{place}that makes {total} nodes in all, and the limit is {MAX_TOTAL}");
                return Err((name.span().start, why));
            }
            kinds.push(kind);
        }
        if kinds.iter().all(|kind| kind.ports.client.is_none()) {
            let example = keys::example("ports").unwrap_or_default();
            let why = format!("`ports`: there is no `client`; write it like {example}");
            return Err((ports_start, why));
        }
        service::check_order(&kinds)?;
        Ok(kinds)
    }
}

/// Refuses unknown keys in the tables. A key of the whole file ends up there if it stands below a heading.
fn check_keys(text: &str) -> Result<(), FileError> {
    #[derive(Deserialize)]
    struct Words {
        #[serde(default)]
        kind: BTreeMap<String, BTreeMap<Spanned<String>, serde::de::IgnoredAny>>,
    }
    for (name, table) in keys::read::<Words>(text)?.kind {
        if let Some(key) = table.keys().find(|key| !OWN_KEYS.contains(&key.get_ref().as_str())) {
            let why = match keys::example(key.get_ref()) {
                Some(_) => format!("`{key}` holds for all kinds; move it above the first table"),
                None => format!("unknown word `{key}`; there are {}", OWN_KEYS.join(", ")),
            };
            return Err((key.span().start, format!("`kind.{name}`: {why}")));
        }
    }
    Ok(())
}

/// Checks the table of one kind, and fills in its defaults.
fn kind(
    name: &Spanned<String>,
    table: KindTable,
    reader: &mut CommandReader<'_>,
) -> Result<KindKeys, FileError> {
    let start = table.start.ok_or_else(|| (name.span().start, "there is no `start`".to_owned()))?;
    table.user.iter().try_for_each(|user| super::check_text("user", user))?;
    let line = |value: &Spanned<_>| super::line_of(reader.text, value.span().start);
    let survives_line = table.survives.as_ref().map_or(0, line);
    let files = table.files.into_iter();
    let files = files.map(|(name, text)| lifecycle::file_template(&name, text, reader));
    Ok(KindKeys {
        files: files.collect::<Result<_, _>>()?,
        name: name.get_ref().clone(),
        count: table.nodes.map(super::nodes).transpose()?,
        start: reader.command("start", start, Scope::Node)?,
        restart: reader.optional("restart", table.restart, Scope::Node)?,
        prepare: reader.optional("prepare", table.prepare, Scope::Node)?,
        stop: reader.optional("stop", table.stop, Scope::Process)?,
        ready: table.ready.map(|value| lifecycle::ready(value, reader)).transpose()?,
        probe: reader.optional("probe", table.probe, Scope::Probe)?,
        running_version: reader.optional("running_version", table.running_version, Scope::Node)?,
        ports: table.ports.map(ports).transpose()?.unwrap_or_default(),
        survives: table.survives.map_or(Ok(ToleratedFailures::Minority), super::survives)?,
        survives_line,
        user: table.user.map(Spanned::into_inner),
        environment: super::environment(table.environment)?,
        restart_on: table.restart_on.map(ExitCodes::into_list).unwrap_or_default(),
        start_after: table.start_after,
    })
}

/// Checks the key `ports`. Without `peers`, the peers use the port for clients.
fn ports(value: Spanned<PortsTable>) -> Result<Ports, FileError> {
    let start = value.span().start;
    let PortsTable { peers, client } = value.into_inner();
    let wrong = |why: &str| Err((start, format!("`ports`: {why}")));
    if peers.as_ref().is_some_and(Vec::is_empty) {
        return wrong("expected at least one port in `peers`");
    }
    let peers = peers.unwrap_or_else(|| Vec::from_iter(client));
    if client == Some(0) || peers.contains(&0) {
        return wrong(
            "0 is not a valid port; nodes listen on fixed ports, each in a network of its own",
        );
    }
    if (1..peers.len()).any(|place| peers[..place].contains(&peers[place])) {
        return wrong("a port is named twice in `peers`");
    }
    Ok(Ports { peers, client })
}
