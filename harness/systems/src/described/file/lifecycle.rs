//! The keys that say how nodes are configured, prepared, started again and set up.

use super::claims::Claims;
use super::entry::{CommandText, Context, Entry, Parsed};
use crate::Choice;
use crate::described::command::{Command, check_word};
use crate::described::template::{self, SHARED, Scope};
use history::NodeId;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;
use toml::Spanned;

/// How the name of a file in the data folder begins.
const IN_DATA: &str = "{data}/";

/// What the file says about the life of its nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct LifecycleKeys {
    pub(in super::super) setup: Option<Command>,
    pub(in super::super) start_limit: Duration,
    /// The variables with their defaults.
    pub(in super::super) variables: BTreeMap<String, String>,
    /// The variables that list values. The first value is their default.
    pub(in super::super) choices: Vec<Choice>,
    /// What differs for single nodes.
    pub(in super::super) nodes: BTreeMap<NodeId, NodeKeys>,
}

/// When a node counts as ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) enum Ready {
    /// When it listens on this TCP port.
    Port(u16),
    /// When this command succeeds.
    Command(Command),
}

/// A configuration file of every node of a kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct FileTemplate {
    /// Whether `path` is relative to the data folder instead of the node's own folder.
    pub(in super::super) is_data: bool,
    pub(in super::super) path: PathBuf,
    pub(in super::super) text: String,
}

/// What differs for one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct NodeKeys {
    pub(in super::super) start: Option<Command>,
    pub(in super::super) restart: Option<Command>,
    pub(in super::super) prepare: Option<Command>,
    /// Words for the end of the first start.
    pub(in super::super) first_args: Vec<String>,
    pub(in super::super) variables: BTreeMap<String, String>,
}

impl LifecycleKeys {
    /// Reads the table `variables`. A list gives the values among which the seed chooses, and its first
    /// value is the default.
    pub(super) fn read_variables(&mut self, entry: &Entry<'_>) -> Parsed {
        for (name, value) in entry.parse::<Variables>()? {
            let listed = value.get_ref().as_array().filter(|values| !values.is_empty());
            let mut texts = Vec::new();
            for alternative in listed.map_or(std::slice::from_ref(value.get_ref()), Vec::as_slice) {
                texts.push(variable(&name, alternative).map_err(|why| (value.span().start, why))?);
            }
            if listed.is_some() {
                self.choices.push(Choice::new(&name, &texts));
            }
            self.variables.insert(name, texts.swap_remove(0));
        }
        Ok(())
    }

    pub(super) fn read_nodes(&mut self, entry: &Entry<'_>) -> Parsed {
        let tables: BTreeMap<Spanned<String>, NodeTable> = entry.parse()?;
        for (name, value) in tables.values().flat_map(|table| &table.variables) {
            if self.choices.iter().any(|choice| choice.name == *name) {
                let why = format!(
                    "the seed chooses `{name}` for all nodes; give this node another variable"
                );
                return Err((value.span().start, why));
            }
        }
        for (name, table) in tables {
            let (node, keys) = node(&name, table, &self.variables, entry.context)?;
            self.nodes.insert(node, keys);
        }
        Ok(())
    }

    /// Returns the commands that run as single nodes, in place of those of their kinds.
    pub(in super::super) fn node_commands(&self) -> impl Iterator<Item = &Command> {
        self.nodes.values().flat_map(|node| [&node.start, &node.restart, &node.prepare]).flatten()
    }
}

type Variables = BTreeMap<String, Spanned<toml::Value>>;

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a port or a command")]
enum ReadyValue {
    Port(std::num::NonZeroU16),
    Command(CommandText),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
struct NodeTable {
    start: Option<Spanned<CommandText>>,
    restart: Option<Spanned<CommandText>>,
    prepare: Option<Spanned<CommandText>>,
    #[serde(default)]
    first_args: Vec<String>,
    #[serde(default)]
    variables: Variables,
}

/// Returns whether a text has the form of a variable's name.
pub fn is_variable_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

/// Checks the name of a variable, and returns its value as text.
fn variable(name: &str, value: &toml::Value) -> Result<String, String> {
    let wrong = |why: &str| Err(format!("`variables`: `{name}` {why}"));
    if !is_variable_name(name) {
        return wrong("is not a valid name; use lowercase letters, digits and `_`");
    }
    // Released files may have a variable such as `shared` or `certificate`, which then hides the placeholder.
    let may_hide_placeholder = name == SHARED || template::is_certificate(name);
    if template::is_built_in(name) && !may_hide_placeholder {
        return wrong("gets its value from the harness; choose another name");
    }
    if Claims::default().flag(name).is_some() {
        return wrong("is a claim, which the command line can change too; choose another name");
    }
    match value {
        toml::Value::String(text) if !text.contains('\0') => Ok(text.clone()),
        toml::Value::Integer(number) => Ok(number.to_string()),
        toml::Value::Float(number) => Ok(number.to_string()),
        toml::Value::Boolean(flag) => Ok(flag.to_string()),
        _ => wrong("must be a text, a number, true or false"),
    }
}

pub(super) fn ready(entry: &Entry<'_>) -> Parsed<Ready> {
    match entry.parse()? {
        ReadyValue::Port(port) => Ok(Ready::Port(port.get())),
        ReadyValue::Command(text) => {
            let text = Spanned::new(entry.value.span(), text);
            entry.context.command(entry.key.name, text, Scope::Node).map(Ready::Command)
        }
    }
}

pub(super) fn files(entry: &Entry<'_>) -> Parsed<Vec<FileTemplate>> {
    let files: BTreeMap<String, Spanned<String>> = entry.parse()?;
    files.into_iter().map(|(name, text)| file_template(&name, text, entry.context)).collect()
}

/// Checks an entry of `files`: its path, and the placeholders in its text.
fn file_template(name: &str, text: Spanned<String>, context: Context<'_>) -> Parsed<FileTemplate> {
    let start = text.span().start;
    let wrong = |why: String| (start, format!("`files`: `{name}`: {why}"));
    let in_data = name.strip_prefix(IN_DATA);
    let path = in_data.or_else(|| name.strip_prefix("{folder}/")).unwrap_or(name);
    let is_below = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    if path.is_empty() || !is_below || path.contains(['{', '\0']) || path.ends_with('/') {
        let why = "expected a path below the node's folder, as `my.conf`, or below its data, as `{data}/myid`";
        return Err(wrong(why.to_owned()));
    }
    let text = text.into_inner();
    context.names(Scope::Node).check(&text).map_err(wrong)?;
    context.note_nodes(
        "files",
        start,
        template::names(&text).into_iter().filter_map(template::addressed_node),
    );
    Ok(FileTemplate { is_data: in_data.is_some(), path: path.into(), text })
}

/// Checks a table such as `[node.n1]`. It may set only the `declared` variables.
fn node(
    name: &Spanned<String>,
    table: NodeTable,
    declared: &BTreeMap<String, String>,
    context: Context<'_>,
) -> Parsed<(NodeId, NodeKeys)> {
    let wrong = |why: String| (name.span().start, format!("`node.{}`: {why}", name.get_ref()));
    let node = name.get_ref().parse::<NodeId>().ok().filter(|node| node.0 > 0);
    let node = node.ok_or_else(|| wrong("expected the name of a node, such as `n1`".to_owned()))?;

    for word in &table.first_args {
        check_word(word, context.names(Scope::Node)).map_err(wrong)?;
    }

    let mut variables = BTreeMap::new();
    for (name, value) in &table.variables {
        let in_node = |why| (value.span().start, format!("`node.{node}`: {why}"));
        variables.insert(name.clone(), variable(name, value.get_ref()).map_err(in_node)?);
    }
    if let Some(unknown) = variables.keys().find(|name| !declared.contains_key(*name)) {
        return Err(wrong(format!(
            "`{unknown}` needs a default for the other nodes, in `[variables]`"
        )));
    }

    let keys = NodeKeys {
        start: context.optional(&format!("node.{node}.start"), table.start, Scope::Node)?,
        restart: context.optional(&format!("node.{node}.restart"), table.restart, Scope::Node)?,
        prepare: context.optional(&format!("node.{node}.prepare"), table.prepare, Scope::Node)?,
        first_args: table.first_args,
        variables,
    };
    Ok((node, keys))
}
