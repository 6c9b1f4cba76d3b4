//! The keys that say how nodes are configured, prepared, started again and set up.

use super::keys::{self, FileError};
use super::{CommandReader, CommandText, limit};
use crate::systems::Choice;
use crate::systems::described::command::{Command, check_word};
use crate::systems::described::template::{self, SHARED, Scope};
use history::NodeId;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;
use toml::Spanned;

/// The keys of this module, each with an example.
pub(super) const KEYS: &[(&str, &str)] = &[
    ("prepare", r#"prepare = ["my-store", "--create", "{data}"]"#),
    ("restart", r#"restart = ["my-store", "--recover", "{data}"]"#),
    ("ready", r#"ready = 7001, or a command: ready = ["my-cli", "--host", "{address}", "ping"]"#),
    ("setup", r#"setup = ["my-cli", "create-cluster", "{each:{address}:7001}"]"#),
    ("start_limit", r#"start_limit = "5m""#),
    ("user", r#"user = "nobody""#),
    ("files", r#"files = { "my.conf" = "id = {number}" }, a name and a text"#),
    (
        "variables",
        r#"variables = { sync = "always" }, a name and its default, or a list to choose from"#,
    ),
    (
        "node",
        r#"node.n1.first_args = ["--bootstrap"], or its own start, restart, prepare or variables"#,
    ),
];
/// The default of the key `start_limit`.
const START_LIMIT: Duration = Duration::from_secs(120);
/// How the name of a file in the data folder begins.
const IN_DATA: &str = "{data}/";

/// What the file says about the life of its nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// Returns the commands that run as single nodes, in place of those of their kinds.
    pub(in super::super) fn node_commands(&self) -> impl Iterator<Item = &Command> {
        self.nodes.values().flat_map(|node| [&node.start, &node.restart, &node.prepare]).flatten()
    }
}

type Variables = BTreeMap<String, Spanned<toml::Value>>;

#[derive(Deserialize)]
struct File {
    setup: Option<Spanned<CommandText>>,
    start_limit: Option<Spanned<String>>,
    #[serde(default)]
    variables: Variables,
    #[serde(default)]
    node: BTreeMap<Spanned<String>, NodeTable>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a port or a command")]
pub(super) enum ReadyValue {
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
    first_args: Vec<Spanned<String>>,
    #[serde(default)]
    variables: Variables,
}

/// Parses the variables, which all commands may use.
pub(super) fn variables(text: &str) -> Result<BTreeMap<String, String>, FileError> {
    #[derive(Deserialize)]
    struct VariablesKey {
        #[serde(default)]
        variables: Variables,
    }
    let first = |entry| choice(entry).map(|mut choice| (choice.name, choice.values.swap_remove(0)));
    keys::read::<VariablesKey>(text)?.variables.into_iter().map(first).collect()
}

/// Parses a variable with one value or a list of them. The result has at least one value.
fn choice((name, value): (String, Spanned<toml::Value>)) -> Result<Choice, FileError> {
    let listed = value.get_ref().as_array().filter(|values| !values.is_empty());
    let values = listed.map_or(std::slice::from_ref(value.get_ref()), Vec::as_slice).iter();
    let texts = values.map(|alternative| {
        let alternative = Spanned::new(value.span(), alternative.clone());
        variable((name.clone(), alternative)).map(|(_, text)| text)
    });
    Ok(Choice::new(&name, &texts.collect::<Result<Vec<String>, FileError>>()?))
}

pub(super) fn parse(
    text: &str,
    variables: &BTreeMap<String, String>,
    reader: &mut CommandReader<'_>,
) -> Result<LifecycleKeys, FileError> {
    let file: File = keys::read(text)?;
    let start_limit = file.start_limit.map(|value| limit("start_limit", value));
    let lists = file.variables.into_iter().filter(|(_, value)| value.get_ref().is_array());
    let choices: Vec<Choice> = lists.map(choice).collect::<Result<_, _>>()?;
    for (name, value) in file.node.values().flat_map(|table| &table.variables) {
        if choices.iter().any(|choice| choice.name == *name) {
            let why =
                format!("the seed chooses `{name}` for all nodes; give this node another variable");
            return Err((value.span().start, why));
        }
    }
    let nodes = file.node.into_iter().map(|(name, table)| node(&name, table, variables, reader));
    let nodes = nodes.collect::<Result<_, _>>()?;
    Ok(LifecycleKeys {
        setup: reader.optional("setup", file.setup, Scope::Cluster)?,
        start_limit: start_limit.unwrap_or(Ok(START_LIMIT))?,
        variables: variables.clone(),
        choices,
        nodes,
    })
}

/// Returns whether a text has the form of a variable's name.
pub(crate) fn is_variable_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

/// Checks the name of a variable, and returns it with its value as text.
fn variable((name, value): (String, Spanned<toml::Value>)) -> Result<(String, String), FileError> {
    let start = value.span().start;
    let wrong = |why: &str| Err((start, format!("`variables`: `{name}` {why}")));
    if !is_variable_name(&name) {
        return wrong("is not a valid name; use lowercase letters, digits and `_`");
    }
    // Released files may have a variable such as `shared` or `certificate`, which then hides the placeholder.
    if template::is_built_in(&name) && name != SHARED && !template::is_certificate(&name) {
        return wrong("gets its value from the harness; choose another name");
    }
    if super::claims::KEYS.iter().any(|(key, _)| *key == name) {
        return wrong("is a claim, which the command line can change too; choose another name");
    }
    let value = match value.into_inner() {
        toml::Value::String(text) if !text.contains('\0') => text,
        toml::Value::Integer(number) => number.to_string(),
        toml::Value::Float(number) => number.to_string(),
        toml::Value::Boolean(flag) => flag.to_string(),
        _ => return wrong("must be a text, a number, true or false"),
    };
    Ok((name, value))
}

pub(super) fn ready(
    value: Spanned<ReadyValue>,
    reader: &mut CommandReader<'_>,
) -> Result<Ready, FileError> {
    let span = value.span();
    match value.into_inner() {
        ReadyValue::Port(port) => Ok(Ready::Port(port.get())),
        ReadyValue::Command(text) => {
            reader.command("ready", Spanned::new(span, text), Scope::Node).map(Ready::Command)
        }
    }
}

/// Checks an entry of `files`: its path, and the placeholders in its text.
pub(super) fn file_template(
    name: &str,
    text: Spanned<String>,
    reader: &mut CommandReader<'_>,
) -> Result<FileTemplate, FileError> {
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
    reader.names(Scope::Node).check(&text).map_err(wrong)?;
    reader.note_nodes(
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
    reader: &mut CommandReader<'_>,
) -> Result<(NodeId, NodeKeys), FileError> {
    let wrong = |why: String| (name.span().start, format!("`node.{}`: {why}", name.get_ref()));
    let node = name.get_ref().parse::<NodeId>().ok().filter(|node| node.0 > 0);
    let node = node.ok_or_else(|| wrong("expected the name of a node, such as `n1`".to_owned()))?;
    let first_args: Vec<String> = table.first_args.into_iter().map(Spanned::into_inner).collect();
    first_args
        .iter()
        .try_for_each(|word| check_word(word, reader.names(Scope::Node)))
        .map_err(wrong)?;
    let variables = table.variables.into_iter().map(variable).collect::<Result<_, _>>();
    let variables: BTreeMap<_, _> =
        variables.map_err(|(at, why)| (at, format!("`node.{node}`: {why}")))?;
    if let Some(unknown) = variables.keys().find(|name| !declared.contains_key(*name)) {
        return Err(wrong(format!(
            "`{unknown}` needs a default for the other nodes, in `[variables]`"
        )));
    }
    let keys = NodeKeys {
        start: reader.optional(&format!("node.{node}.start"), table.start, Scope::Node)?,
        restart: reader.optional(&format!("node.{node}.restart"), table.restart, Scope::Node)?,
        prepare: reader.optional(&format!("node.{node}.prepare"), table.prepare, Scope::Node)?,
        first_args,
        variables,
    };
    Ok((node, keys))
}
