//! The keys that differ between kinds of node. At the top of the file they describe the main kind, and each table
//! `[kind.NAME]` adds a kind. The nodes are numbered in that order.

use super::super::command::Command;
use super::description::{Description, ToleratedFailures};
use super::entry::{self, Context, Entry, Parsed};
use super::keys::{self, Parser};
use super::lifecycle::{FileTemplate, Ready};
use crate::Ports;
use records::values::settings_file::line_of;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use toml::Spanned;
use toml::de::DeTable;

/// The number of nodes of a kind, if there are several kinds.
const USUAL_COUNT: u16 = 3;
/// The maximum number of nodes of all kinds together.
const MAX_TOTAL: u16 = 9;

/// What the file says about one kind of node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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

/// Only for `KindKeys::default`. The key `start` is required, so this command is always replaced.
impl Default for Command {
    fn default() -> Self {
        Self::Words(Vec::new())
    }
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
#[serde(deny_unknown_fields, expecting = "a table")]
struct PortsTable {
    peers: Option<Vec<u16>>,
    client: Option<u16>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected \"minority\" or a number of nodes")]
enum SurvivesValue {
    Word(String),
    Nodes(usize),
}

/// Returns the tables below `kind` with their names, in the order of the file.
fn tables<'a>(entry: &Entry<'a>) -> Parsed<Vec<(Spanned<String>, &'a DeTable<'a>)>> {
    let names: BTreeMap<Spanned<String>, BTreeMap<String, IgnoredAny>> = entry.parse()?;
    let mut tables = Vec::new();
    for name in names.into_keys() {
        let value = entry.value.get_ref().get(name.get_ref().as_str());
        let table = value.and_then(|value| value.get_ref().as_table());
        let table = table.ok_or_else(|| entry.wrong_at(&name, "expected a table"))?;
        tables.push((name, table));
    }
    tables.sort_by_key(|(name, _)| name.span().start);
    Ok(tables)
}

/// Checks the names and keys of the tables below `kind`. Returns the names of all kinds, which commands may use.
pub(super) fn names(main: &str, entry: Option<Entry<'_>>) -> Parsed<Vec<String>> {
    let mut names = vec![main.to_owned()];
    let Some(entry) = entry else { return Ok(names) };
    for (name, table) in tables(&entry)? {
        check_keys(name.get_ref(), table)?;
        names.push(entry::name(entry.key.name, &name)?);
        if name.get_ref() == main {
            let why = format!(
                "`kind.{main}`: the keys at the top describe the kind `{main}`; rename that one with `main_kind`"
            );
            return Err((name.span().start, why));
        }
    }
    Ok(names)
}

/// Refuses unknown keys in the table of a kind. A key of the whole file ends up there if it stands below a heading.
fn check_keys(name: &str, table: &DeTable<'_>) -> Parsed {
    let known = Vec::from_iter(keys::known().filter(|key| key.is_of_kind()).map(|key| key.name));
    for word in table.keys() {
        let why = match keys::find(word.get_ref()) {
            Some(key) if key.is_of_kind() => continue,
            Some(_) => format!("`{word}` holds for all kinds; move it above the first table"),
            None => format!("unknown word `{word}`; there are {}", known.join(", ")),
        };
        return Err((word.span().start, format!("`kind.{name}`: {why}")));
    }
    Ok(())
}

/// Adds the kinds below `kind` to the main kind.
pub(super) fn read(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    for (name, table) in tables(entry)? {
        let in_kind = |(offset, why)| (offset, format!("`kind.{name}`: {why}"));
        file.kinds.push(further_kind(&name, table, entry.context).map_err(in_kind)?);
        let mut total = 0;
        for kind in &mut file.kinds {
            total += *kind.count.get_or_insert(USUAL_COUNT);
        }
        if total > MAX_TOTAL {
            let why = format!("that makes {total} nodes in all, and the limit is {MAX_TOTAL}");
            return Err(in_kind((name.span().start, why)));
        }
    }
    Ok(())
}

fn further_kind(
    name: &Spanned<String>,
    table: &DeTable<'_>,
    context: Context<'_>,
) -> Parsed<KindKeys> {
    if !table.contains_key("start") {
        return Err((name.span().start, "there is no `start`".to_owned()));
    }
    let mut kind = KindKeys { name: name.to_string(), ..KindKeys::default() };
    for entry in keys::known().filter_map(|key| context.entry(table, key.name)) {
        if let Parser::Kind(parse) = entry.key.parser {
            parse(&entry, &mut kind)?;
        }
    }
    Ok(kind)
}

pub(super) fn count(entry: &Entry<'_>, kind: &mut KindKeys) -> Parsed {
    let count: u64 = entry.parse()?;
    match u16::try_from(count) {
        Ok(count @ 1..=MAX_TOTAL) => kind.count = Some(count),
        _ => return Err(entry.wrong(&format!("{count} is out of range: 1 to {MAX_TOTAL}"))),
    }
    Ok(())
}

pub(super) fn survives(entry: &Entry<'_>, kind: &mut KindKeys) -> Parsed {
    kind.survives_line = line_of(entry.context.text, entry.value.span().start);
    kind.survives = match entry.parse()? {
        SurvivesValue::Nodes(count) => ToleratedFailures::Nodes(count),
        SurvivesValue::Word(word) if word == "minority" => ToleratedFailures::Minority,
        SurvivesValue::Word(word) => {
            let why = format!("`{word}` is neither \"minority\" nor a number of nodes");
            return Err(entry.wrong(&why));
        }
    };
    Ok(())
}

pub(super) fn environment(entry: &Entry<'_>, kind: &mut KindKeys) -> Parsed {
    for (name, value) in entry.parse::<BTreeMap<String, Spanned<String>>>()? {
        let refused = if name.is_empty() || name.contains(['=', '\0']) {
            format!("`{name}` is not a valid variable name")
        } else if name.starts_with("HARNESS_") {
            format!("`{name}`: variables that begin with HARNESS_ are set for every node")
        } else if value.get_ref().contains('\0') {
            format!("`{name}`: a value cannot hold a zero byte")
        } else {
            kind.environment.insert(name, value.into_inner());
            continue;
        };
        return Err(entry.wrong_at(&value, &refused));
    }
    Ok(())
}

/// Checks the key `ports`. Without `peers`, the peers use the port for clients.
pub(super) fn ports(entry: &Entry<'_>) -> Parsed<Ports> {
    let PortsTable { peers, client } = entry.parse()?;
    let wrong = |why: &str| Err(entry.wrong(why));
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
