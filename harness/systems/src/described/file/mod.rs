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
//!
//! | module | contents |
//! |---|---|
//! | `keys` | the one declaration of each key; start here |
//! | `description` | the result |
//! | `syntax` | parses the text, and finds unknown, misplaced and missing keys |
//! | `entry` | a key with its value, as a parser gets it |
//! | the others | the parsers that need more than a line, by topic |
//!
//! The whole file is checked before any of it is used. Each error names its line and what was
//! expected there. Unknown keys are errors. Errors that depend on the number of nodes are found
//! later, by [`Description::check_nodes`]. This module does not check that the programs in the file
//! exist.

mod claims;
pub(super) mod client;
mod clocks;
mod description;
mod entry;
mod folders;
mod general;
pub(crate) mod keys;
pub(super) mod kinds;
pub(super) mod lifecycle;
pub(super) mod own_faults;
mod programs;
mod service;
mod syntax;
pub(super) mod workloads;

#[cfg(test)]
pub(super) use description::ToleratedFailures;
pub(super) use description::{Description, Version};

use super::ClientKind;
use entry::{Context, Parsed};
use keys::{Key, Parser, Rule};
use records::values::settings_file::line_of;
use std::cell::RefCell;
use std::path::Path;
use toml::de::DeTable;

/// Parses the text of a file in the folder `here`.
///
/// # Errors
/// Says what is wrong, with its line.
pub(crate) fn parse(text: &str, here: &Path, client: ClientKind) -> Result<Description, String> {
    describe(text, here, client)
        .map_err(|(offset, why)| format!("line {}: {why}", line_of(text, offset)))
}

/// Parses the text of a file that lies in the folder `here`. The keys are read in two passes, because commands are
/// checked against the names of the variables and kinds, which must be known first.
fn describe(text: &str, here: &Path, client: ClientKind) -> Parsed<Description> {
    let table = syntax::parse(text, client)?;
    let mut description = Description::new(here, folders::Folders::new(&table));
    let (first_keys, other_keys): (Vec<_>, Vec<_>) =
        keys::known().partition(|key| key.has(Rule::ReadFirst));
    // Collects the nodes whose addresses the commands use.
    let named = RefCell::default();
    let context = Context { text, client, variables: &[], kinds: &[], named: &named };
    read(&first_keys, &table, context, &mut description)?;

    let defaults = description.lifecycle.variables.clone();
    let variables = Vec::from_iter(defaults.keys().map(String::as_str));
    let kind_names = kinds::names(&description.main().name, context.entry(&table, "kind"))?;
    let context = Context { variables: &variables, kinds: &kind_names, ..context };
    read(&other_keys, &table, context, &mut description)?;

    if let Some(ports) = context.entry(&table, "ports")
        && description.kinds.iter().all(|kind| kind.ports.client.is_none())
    {
        return Err(
            ports.wrong(&format!("there is no `client`; write it like {}", ports.key.example))
        );
    }
    service::check_order(&description.kinds)?;
    description.named = named.take();
    Ok(description)
}

/// Runs the parsers of those `keys` that stand at the top of the file.
fn read(
    keys: &[&Key],
    table: &DeTable<'_>,
    context: Context<'_>,
    file: &mut Description,
) -> Parsed {
    for entry in keys.iter().filter_map(|key| context.entry(table, key.name)) {
        match entry.key.parser {
            Parser::System(parse) => parse(&entry, file)?,
            Parser::Kind(parse) => parse(&entry, &mut file.kinds[0])?,
            Parser::Compose => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
