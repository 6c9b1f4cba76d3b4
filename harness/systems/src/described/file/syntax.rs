//! Parses the text as TOML, and finds the keys that are unknown, misplaced or missing.

use super::ClientKind;
use super::entry::{FileError, Parsed};
use super::keys::{self, Key, Rule};
use records::values::exit::nearest;
use records::values::settings_file::{line_of, toml_error};
use toml::de::{DeTable, DeValue, Error};

/// How many lines above a syntax error the start of its value is looked for.
const MAX_VALUE_LINES: usize = 100;

/// Returns the top of the file. All its keys are known, and the required ones are present.
pub(super) fn parse(text: &str, client: ClientKind) -> Parsed<DeTable<'_>> {
    let table = DeTable::parse(text).map_err(|error| explain(text, &error))?.into_inner();
    check_unknown(&table)?;
    check_misplaced(&table)?;
    let programs = table.get("programs").and_then(|value| value.get_ref().as_table());
    let has_workload =
        programs.is_some_and(|own| own.contains_key("workload") || own.contains_key("template"));
    let needs_client = client == ClientKind::Program && !has_workload;
    for key in keys::known().filter(|key| is_missing(key, &table)) {
        if key.name == "client" && !needs_client {
            continue;
        }
        let Key { name, example, .. } = key;
        // A missing key has no position, so the error points to the end of the file.
        return Err((text.len(), format!("there is no `{name}`; write it like {example}")));
    }
    Ok(table)
}

/// Refuses an unknown key at the top of the file, and suggests a known key.
fn check_unknown(table: &DeTable<'_>) -> Parsed {
    for word in table.keys() {
        let name = word.get_ref().as_ref();
        if keys::find(name).is_none() {
            let known: Vec<&str> = keys::known().map(|key| key.name).collect();
            let near = nearest(name, &known).map(|near| format!("; did you mean `{near}`?"));
            let near = near.unwrap_or_else(|| format!("; there are {}", known.join(", ")));
            return Err((word.span().start, format!("unknown word `{name}`{near}")));
        }
    }
    Ok(())
}

fn is_missing(key: &Key, file: &DeTable<'_>) -> bool {
    key.has(Rule::Required) && !file.contains_key(key.name)
}

/// Finds a key of the file that stands below a heading such as `[ports]`, where TOML makes it a part of that table.
fn check_misplaced(file: &DeTable<'_>) -> Parsed {
    let mut tables =
        Vec::from_iter(file.iter().map(|(name, value)| (name.get_ref().to_string(), value)));
    if let Some(nodes) = file.get("node").and_then(|value| value.get_ref().as_table()) {
        for (name, value) in nodes {
            tables.push((format!("node.{}", name.get_ref()), value));
        }
    }
    for (name, table) in tables {
        for (key, value) in table.get_ref().as_table().into_iter().flatten() {
            let word: &str = key.get_ref().as_ref();
            if is_misplaced(word, value.get_ref(), &name, file) {
                let can_be_renamed = ["variables", "files"].contains(&name.as_str());
                let alternative = if can_be_renamed { ", or choose another name" } else { "" };
                let why = format!(
                    "`{word}` is a key of the file, but stands in `[{name}]`; move it above the first table{alternative}"
                );
                return Err((key.span().start, why));
            }
        }
    }
    Ok(())
}

/// Returns whether `word = value`, which stands below `[heading]`, was meant for the top of the `file`.
fn is_misplaced(word: &str, value: &DeValue<'_>, heading: &str, file: &DeTable<'_>) -> bool {
    let Some(known) = keys::find(word) else { return false };
    let outer_table = heading.split('.').next().unwrap_or_default();
    match outer_table {
        "variables" | "files" | "programs" => {
            let may_be_own_name = known.has(Rule::MayNameVariable) && !value.is_table();
            !may_be_own_name
        }
        // The user chooses the names in these tables, and their values are texts. A text counts as misplaced only
        // if the top of the file lacks a required key of that name.
        "environment" | "needs" => !value.is_str() || (is_missing(known, file) && word != "client"),
        // `client` is also the name of a port, but a port is never a list.
        "ports" => word != "client" || (value.is_array() && is_missing(known, file)),
        "node" => !["start", "restart", "prepare", "variables"].contains(&word),
        _ => false,
    }
}

/// Converts a syntax error, and adds its likely cause.
fn explain(text: &str, error: &Error) -> FileError {
    let (at, why) = toml_error(text, error);
    // The usual second `client` is the command, below the heading `[ports]`.
    let is_client = error.span().and_then(|span| text.get(span)) == Some("client");
    let remedy = "; the command `client` must stand above the first table";
    let note = if is_client { Some(remedy.to_owned()) } else { unfinished_value(text, at) };
    (at, why + &note.unwrap_or_default())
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
