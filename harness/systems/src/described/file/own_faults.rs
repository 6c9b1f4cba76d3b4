//! The key `faults`: the classes that the file defines by commands.

use super::super::command::Command;
use super::super::template::Scope;
use super::entry::{CommandText, Context, Entry, Parsed, limit};
use super::kinds::KindKeys;
use faults::CommandStep::{self, Add, CaughtUp, Evidence, Heal, Inject, Join, Remove};
use faults::{OwnClass, Target, class_name};
use records::values::duration;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use toml::Spanned;

/// The placeholder for the address of another running node.
pub(in super::super) const PEER: &str = "peer";
/// The placeholder for the last line that `inject` printed.
pub(in super::super) const INJECTED: &str = "injected";
/// The default of `limit`.
const COMMAND_LIMIT: Duration = Duration::from_secs(10);
/// The words that mean something else in `--faults`, or as the name of a round.
const RESERVED: [&str; 4] = ["all", "none", "swarm", faults::Round::FAILOVER];

/// One table below `faults`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct OwnFault {
    pub(in super::super) class: &'static OwnClass,
    pub(in super::super) commands: Vec<(CommandStep, Command)>,
    /// How long each command may take, with all its attempts.
    pub(in super::super) limit: Duration,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
struct Table {
    inject: Option<Spanned<CommandText>>,
    evidence: Option<Spanned<CommandText>>,
    heal: Option<Spanned<CommandText>>,
    remove: Option<Spanned<CommandText>>,
    add: Option<Spanned<CommandText>>,
    join: Option<Spanned<CommandText>>,
    caught_up: Option<Spanned<CommandText>>,
    kind: Option<String>,
    loses_node: Option<bool>,
    target: Option<Target>,
    lasts: Option<String>,
    limit: Option<Spanned<String>>,
}

/// Parses the tables below `faults`. Their commands may also use `{peer}` and `{injected}`.
pub(super) fn parse(entry: &Entry<'_>, kinds: &[KindKeys]) -> Parsed<Vec<OwnFault>> {
    let variables = [entry.context.variables, &[PEER, INJECTED]].concat();
    let context = Context { variables: &variables, ..entry.context };
    let tables: BTreeMap<Spanned<String>, Table> = entry.parse()?;
    tables.into_iter().map(|(name, table)| fault(&name, table, kinds, context)).collect()
}

/// Checks the table `[faults.NAME]`, and collects its commands.
fn fault(
    name: &Spanned<String>,
    table: Table,
    kinds: &[KindKeys],
    context: Context<'_>,
) -> Parsed<OwnFault> {
    let key = format!("faults.{}", name.get_ref());
    let wrong = |why: String| (name.span().start, format!("`{key}`: {why}"));
    let class = class(name.get_ref(), &table, kinds).map_err(wrong)?;

    let texts = [
        (Inject, table.inject),
        (Evidence, table.evidence),
        (Heal, table.heal),
        (Remove, table.remove),
        (Add, table.add),
        (Join, table.join),
        (CaughtUp, table.caught_up),
    ];

    let given_steps = texts.iter().filter(|(_, text)| text.is_some());
    let mut given_keys = Vec::from_iter(given_steps.map(|(step, _)| step.name()));
    for (setting, is_given) in [
        ("loses_node", table.loses_node.is_some()),
        ("target", table.target.is_some()),
        ("lasts", table.lasts.is_some()),
    ] {
        if is_given {
            given_keys.push(setting);
        }
    }
    check_keys(name.get_ref(), &given_keys).map_err(wrong)?;

    let mut commands = Vec::new();
    for (step, text) in texts {
        let command = context.optional(&format!("{key}.{}", step.name()), text, Scope::Node)?;
        if let Some(command) = command {
            commands.push((step, command));
        }
    }

    let limit = table.limit.map(|value| limit(&format!("{key}.limit"), value)).transpose()?;
    Ok(OwnFault { class, commands, limit: limit.unwrap_or(COMMAND_LIMIT) })
}

/// Checks the name and the settings of a fault, and creates its class. It hits the main kind unless it names another.
fn class(name: &str, table: &Table, kinds: &[KindKeys]) -> Result<&'static OwnClass, String> {
    if !is_valid_name(name) {
        return Err(
            "a name has up to 24 lowercase letters, digits and `-`, and begins with a letter"
                .to_owned(),
        );
    }

    let loses_node = table.loses_node.unwrap_or(false);
    match table.target {
        None | Some(Target::One | Target::Leader | Target::Follower) => {}
        Some(Target::All) if !loses_node && name != OwnClass::WIPE => {}
        Some(_) => {
            let all = "or \"all\" for a fault that loses no node";
            return Err(format!("`target` is \"one\", \"leader\" or \"follower\", {all}"));
        }
    }
    let lasts = table.lasts.as_deref().map(parse_lasts).transpose()?;

    let known: Vec<&str> = kinds.iter().map(|kind| kind.name.as_str()).collect();
    let main_kind = known.first().copied();
    let kind = table.kind.as_deref().or(main_kind);
    if let Some(kind) = kind.filter(|kind| !known.contains(kind)) {
        return Err(format!("there is no kind `{kind}`, only {}", known.join(", ")));
    }
    // The class names its kind only if there are several.
    let kind = if known.len() > 1 { kind } else { None };

    Ok(OwnClass::new(name, kind, loses_node, table.target, lasts))
}

fn is_valid_name(name: &str) -> bool {
    let is_name_character = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.len() <= 24
        && name.chars().all(is_name_character)
}

/// Parses the key `lasts`, which is the duration of a fault.
fn parse_lasts(text: &str) -> Result<Duration, String> {
    let time = duration::parse(text).map_err(|error| format!("`lasts`: {error}"))?;
    let range = Duration::from_millis(1)..=Duration::from_secs(60);
    let is_whole_millis = time.subsec_nanos().is_multiple_of(1_000_000);
    if !range.contains(&time) || !is_whole_millis {
        return Err("`lasts` is out of range: whole milliseconds, from 1ms to 1m".to_owned());
    }
    Ok(time)
}

/// Checks that the table of the class `name` has the keys that it needs, and no others.
fn check_keys(name: &str, given: &[&str]) -> Result<(), String> {
    let is_built_in = faults::registry::all().iter().any(|class| class.name() == name);
    let (required, optional): (&[&str], &[&str]) = match name {
        OwnClass::WIPE => (&["caught_up"], &["target", "lasts"]),
        class_name::MEMBERSHIP => (&["remove", "caught_up"], &["add", "join"]),
        class_name::TRANSFER | class_name::SNAPSHOT => (&["inject", "evidence"], &["heal"]),
        _ if is_built_in || RESERVED.contains(&name) => {
            return Err("the harness uses this name itself; choose another".to_owned());
        }
        _ => (&["inject", "evidence", "loses_node"], &["heal", "target", "lasts"]),
    };

    let takes = format!(
        "it needs {}, and may have {}, kind, limit",
        required.join(", "),
        optional.join(", ")
    );
    if let Some(word) = given.iter().find(|key| !required.contains(key) && !optional.contains(key))
    {
        return Err(format!("this fault has no `{word}`; {takes}"));
    }
    match required.iter().find(|word| !given.contains(word)) {
        Some(word) => Err(format!("there is no `{word}`; {takes}")),
        None => Ok(()),
    }
}
