//! The key `programs`: the user's own workload, and a check after the last heal.

use super::keys::{self, FileError};
use super::{Command, CommandReader, CommandText, Scope};
use serde::Deserialize;
use std::path::PathBuf;
use toml::Spanned;

/// The keys of this module, each with an example.
pub(super) const KEYS: &[(&str, &str)] = &[(
    "programs",
    r#"programs = { workload = ["{here}/load.py"], check = ["{here}/check.py"] }, or with template = "FOLDER""#,
)];

/// The programs of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct ProgramKeys {
    pub(in super::super) workload: Option<Command>,
    pub(in super::super) check: Option<Command>,
    /// The folder of a test template, relative to the file.
    pub(in super::super) template: Option<PathBuf>,
}

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    programs: Table,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
struct Table {
    workload: Option<Spanned<CommandText>>,
    check: Option<Spanned<CommandText>>,
    template: Option<Spanned<PathBuf>>,
}

pub(super) fn parse(text: &str, reader: &mut CommandReader<'_>) -> Result<ProgramKeys, FileError> {
    let Table { workload, check, template } = keys::read::<File>(text)?.programs;
    if let Some(template) = template.as_ref()
        && workload.is_some()
    {
        let why = "`programs`: there is a `workload` and a `template`; keep one of them";
        return Err((template.span().start, why.to_owned()));
    }
    Ok(ProgramKeys {
        workload: reader.optional("programs.workload", workload, Scope::Run)?,
        check: reader.optional("programs.check", check, Scope::Run)?,
        template: template.map(Spanned::into_inner),
    })
}
