//! The key `programs`: the user's own workload, and a check after the last heal.

use super::super::command::Command;
use super::super::template::Scope;
use super::entry::{CommandText, Entry, Parsed};
use serde::Deserialize;
use std::path::PathBuf;
use toml::Spanned;

/// The programs of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct ProgramKeys {
    pub(in super::super) workload: Option<Command>,
    pub(in super::super) check: Option<Command>,
    /// The folder of a test template, relative to the file.
    pub(in super::super) template: Option<PathBuf>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
struct Table {
    workload: Option<Spanned<CommandText>>,
    check: Option<Spanned<CommandText>>,
    template: Option<Spanned<PathBuf>>,
}

pub(super) fn parse(entry: &Entry<'_>) -> Parsed<ProgramKeys> {
    let Table { workload, check, template } = entry.parse()?;
    if let Some(template) = template.as_ref()
        && workload.is_some()
    {
        let why = "`programs`: there is a `workload` and a `template`; keep one of them";
        return Err((template.span().start, why.to_owned()));
    }
    Ok(ProgramKeys {
        workload: entry.context.optional("programs.workload", workload, Scope::Run)?,
        check: entry.context.optional("programs.check", check, Scope::Run)?,
        template: template.map(Spanned::into_inner),
    })
}
