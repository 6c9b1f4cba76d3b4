//! The keys of a system's file, and error messages with an example for each.
//!
//! [`check`] runs before the file is parsed. [`read`] improves the messages of the parser, which
//! do not say how to correct the file.

use super::{
    ClientKind, claims, clocks, failover, folders, kinds, lifecycle, network, own_faults, programs,
    service,
};
use records::values::exit::nearest;
use records::values::settings_file::{line_of, toml_error};
use serde::de::DeserializeOwned;
use toml::de::{DeTable, DeValue, Error};

/// The byte offset of an error in the file, and its description.
pub(super) type FileError = (usize, String);

/// The general keys, each with an example. The required keys come first.
const KEYS: [(&str, &str); 22] = [
    ("name", r#"name = "my-store""#),
    ("about", r#"about = "what it is, in one sentence""#),
    ("start", r#"start = ["my-store", "--listen", "{address}:7001", "--data", "{data}"]"#),
    (
        "client",
        r#"client = ["python3", "{here}/my_client.py"], or client = { protocol = "redis" }"#,
    ),
    ("ports", "ports = { peers = [7000], client = 7001 }, each from 1 to 65535"),
    ("version", r#"version = "1.2", or a command: version = ["my-store", "--version"]"#),
    ("running_version", r#"running_version = ["my-cli", "--host={address}", "version"]"#),
    ("needs", r#"needs = { python3 = "python3" }, a program and its package"#),
    ("stop", r#"stop = ["kill", "-INT", "{pid}"]"#),
    ("probe", r#"probe = ["python3", "{here}/my_probe.py", "{probe}"]"#),
    ("environment", r#"environment = { LEVEL = "debug" }"#),
    ("powers", r#"powers = ["cut", "kill", "pause"], or fewer, or with "disk""#),
    ("file_system", r#"file_system = "ext4", or file_system = "posix""#),
    ("survives", r#"survives = 1, or survives = "minority""#),
    ("does_not_survive", r#"does_not_survive = ["disk-full"], classes of faults"#),
    ("recovery_limit", r#"recovery_limit = "60s""#),
    ("shared_network", "shared_network = true"),
    ("workloads", r#"workloads = ["kv", "append"]"#),
    ("operations", r#"operations = ["read", "write"], and "cas" and "delete" if it has them"#),
    ("consistency", r#"consistency = "serializable""#),
    ("nodes", "nodes = 1"),
    ("crashes", r#"crashes = ["PANIC"], pieces of lines in a node's log"#),
];
/// The number of required keys.
const REQUIRED_KEYS: usize = 5;
/// How many lines above a syntax error the start of its value is looked for.
const MAX_VALUE_LINES: usize = 100;
/// Phrases in the TOML parser's error messages, and their user-facing replacements.
const PARSER_PHRASES: [(&str, &str); 7] = [
    ("expected a string", "expected a text in quotes"),
    ("expected a sequence", "expected a list in brackets"),
    ("expected a map", "expected a table in braces"),
    ("expected u16", "expected a port"),
    ("expected u64", "expected a number"),
    ("unknown field", "unknown word"),
    ("missing field", "there is no"),
];

/// Checks that all keys are known and the required ones are present.
///
/// # Errors
/// The byte offset of the error, and its description.
pub(super) fn check(text: &str, client: ClientKind) -> Result<(), FileError> {
    // If the text is not TOML, the parser reports it later.
    let Ok(table) = DeTable::parse(text) else { return Ok(()) };
    for word in table.get_ref().keys() {
        let name = word.get_ref().as_ref();
        if example(name).is_none() {
            let known: Vec<&str> = all_keys().map(|(word, _)| *word).collect();
            let near = nearest(name, &known).map(|near| format!("; did you mean `{near}`?"));
            let near = near.unwrap_or_else(|| format!("; there are {}", known.join(", ")));
            return Err((word.span().start, format!("unknown word `{name}`{near}")));
        }
    }
    check_misplaced(table.get_ref())?;
    let programs = table.get_ref().get("programs").and_then(|value| value.get_ref().as_table());
    let has_workload =
        programs.is_some_and(|own| own.contains_key("workload") || own.contains_key("template"));
    let is_required =
        |word: &str| word != "client" || client == ClientKind::Program && !has_workload;
    let is_missing = |word: &str| is_required(word) && !table.get_ref().contains_key(word);
    match KEYS[..REQUIRED_KEYS].iter().find(|(word, _)| is_missing(word)) {
        Some((word, example)) => {
            Err((text.len(), format!("there is no `{word}`; write it like {example}")))
        }
        None => Ok(()),
    }
}

/// Finds a key of the file that stands below a heading such as `[ports]`, where TOML makes it a part of that table.
fn check_misplaced(file: &DeTable<'_>) -> Result<(), FileError> {
    let is_missing = |word: &str| {
        KEYS[..REQUIRED_KEYS].iter().any(|(key, _)| *key == word) && !file.contains_key(word)
    };
    let mut tables =
        Vec::from_iter(file.iter().map(|(name, value)| (name.get_ref().to_string(), value)));
    if let Some(nodes) = file.get("node").and_then(|value| value.get_ref().as_table()) {
        for (name, value) in nodes {
            tables.push((format!("node.{}", name.get_ref()), value));
        }
    }
    for (name, table) in tables {
        for (key, value) in table.get_ref().as_table().into_iter().flatten() {
            let word = key.get_ref().as_ref();
            let value = value.get_ref();
            let is_misplaced = match name.split('.').next().unwrap_or_default() {
                // Released files may have a variable of these names.
                "variables" | "files" | "programs" => {
                    !["kind", "restart_on", "start_after"].contains(&word) || value.is_table()
                }
                // The user chooses the names in these tables.
                "environment" | "needs" => !value.is_str() || is_missing(word) && word != "client",
                // `client` is also the name of a port, but a port is never a list.
                "ports" => word != "client" || value.is_array() && is_missing(word),
                "node" => !["start", "restart", "prepare", "variables"].contains(&word),
                _ => false,
            };
            if is_misplaced && example(word).is_some() {
                let is_free = ["variables", "files"].contains(&name.as_str());
                let other = if is_free { ", or choose another name" } else { "" };
                let why = format!(
                    "`{word}` is a key of the file, but stands in `[{name}]`; move it above the first table{other}"
                );
                return Err((key.span().start, why));
            }
        }
    }
    Ok(())
}

/// Parses the keys that `T` has, and ignores the others.
pub(super) fn read<T: DeserializeOwned>(text: &str) -> Result<T, FileError> {
    toml::from_str(text).map_err(|error| explain(text, &error))
}

/// Converts a parser error, adding the affected key and an example.
fn explain(text: &str, error: &Error) -> FileError {
    let (at, mut why) = toml_error(text, error);
    for (theirs, ours) in PARSER_PHRASES {
        why = why.replace(theirs, ours);
    }
    let Ok(table) = DeTable::parse(text) else {
        // The usual second `client` is the command, below the heading `[ports]`.
        let is_client = error.span().and_then(|span| text.get(span)) == Some("client");
        let remedy = "; the command `client` must stand above the first table";
        let note = if is_client { Some(remedy.to_owned()) } else { unfinished_value(text, at) };
        return (at, why + &note.unwrap_or_default());
    };
    // The error belongs to the last key that begins before it. The parts of a table may be spread over the file.
    let starts = table.get_ref().iter().filter_map(|(word, value)| {
        let own = Some(word.span().start).filter(|start| *start <= at);
        let within_value = last_start(value.get_ref(), value.span().start, at);
        own.max(within_value).map(|start| (start, word.get_ref()))
    });
    match starts.max().and_then(|(_, word)| Some((word, example(word)?))) {
        Some((word, example)) => (at, format!("`{word}`: {why}; write it like {example}")),
        None => (at, why),
    }
}

/// Names the key whose value began in an earlier line than the syntax error at `at`. The parser notices a missing bracket
/// only at the next key.
fn unfinished_value(text: &str, at: usize) -> Option<String> {
    let starts = text.get(..at)?.rmatch_indices('\n').map(|(end, _)| end + 1).chain([0]);
    let mut starts = starts.take(MAX_VALUE_LINES).enumerate();
    // The value begins in the nearest line before which the file is valid.
    let (lines_above, start) = starts.find(|(_, start)| DeTable::parse(&text[..*start]).is_ok())?;
    if lines_above == 0 {
        return None;
    }
    let (key, _) = text[start..].lines().next()?.split_once('=')?;
    let key = key.trim();
    let line = line_of(text, start);
    Some(format!(
        "; this is still the value of `{key}` from line {line}, which may lack a closing bracket or quote"
    ))
}

/// Returns the last offset up to `limit` at which a value, or a key or value within it, begins. A table begins at the
/// bracket of its heading.
fn last_start(value: &DeValue<'_>, start: usize, limit: usize) -> Option<usize> {
    let inner = value.as_table().into_iter().flatten().flat_map(|(key, value)| {
        [Some(key.span().start), last_start(value.get_ref(), value.span().start, limit)]
    });
    inner.flatten().chain([start]).filter(|start| *start <= limit).max()
}

pub(super) fn example(word: &str) -> Option<&'static str> {
    all_keys().find(|(key, _)| *key == word).map(|(_, example)| *example)
}

fn all_keys() -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    KEYS.iter()
        .chain(lifecycle::KEYS)
        .chain(claims::KEYS)
        .chain(clocks::KEYS)
        .chain(failover::KEYS)
        .chain(network::KEYS)
        .chain(folders::KEYS)
        .chain(programs::KEYS)
        .chain(kinds::KEYS)
        .chain(own_faults::KEYS)
        .chain(service::KEYS)
}
