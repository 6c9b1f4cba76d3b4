//! The list of built-in systems, and the choice of one by name or file.

use super::{Isolation, System, etcd, maelstrom, postgres, reference, written};
use crate::exit::Failure;
use std::path::{Path, PathBuf};

/// The system to test, as selected on the command line or in a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Selection {
    /// The system's name, or the path of its file.
    pub name: String,
    /// The program that the nodes run, if the system allows a choice.
    pub program: Option<PathBuf>,
    /// Additional arguments for each node.
    pub arguments: Vec<String>,
    /// The level that transactions request, if the system allows a choice.
    pub isolation: Option<Isolation>,
}

impl Selection {
    /// Selects a system by name, with its default program and arguments.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    /// Resolves the selection's relative paths against `folder`. A program name without a folder
    /// stays as it is, because it is looked up on the PATH. The program of a Maelstrom node is
    /// always a path, even without a folder.
    #[must_use]
    pub fn typed_in(self, folder: &Path) -> Self {
        let on_path =
            |program: &Path| self.name != maelstrom::NAME && program.components().count() == 1;
        let program = self.program.as_deref().map(|program| match on_path(program) {
            true => program.to_owned(),
            false => folder.join(program),
        });
        let name = match written::is_file(&self.name) {
            true => folder.join(&self.name).display().to_string(),
            false => self.name,
        };
        Self { name, program, ..self }
    }
}

/// Returns every built-in system.
#[must_use]
pub fn all() -> &'static [&'static dyn System] {
    static ALL: [&dyn System; 5] = [
        &reference::Reference,
        &etcd::ON_PATH,
        &postgres::FIXED_PRIMARY,
        &postgres::FAILOVER,
        &maelstrom::UNSELECTED,
    ];
    &ALL
}

/// Returns the selected system. Equal selections return the same value for the whole life of this
/// process, so a system file is read only once.
///
/// # Errors
/// The name is unknown, or the system accepts no program, arguments or isolation level.
pub fn select(selection: &Selection) -> Result<&'static dyn System, Failure> {
    let name = selection.name.as_str();
    if let Some(system) = postgres::select(selection) {
        return Ok(system);
    }
    if selection.isolation.is_some() {
        // Report an unknown system name first.
        select(&Selection::named(name))?;
        return Err(Failure::usage(format!(
            "`--isolation`: system `{name}` does not support this option"
        ))
        .hint("`--consistency LEVEL` names the level by which a run is judged"));
    }
    if written::is_file(name) {
        return written::select(selection);
    }
    let Some(system) = all().iter().copied().find(|system| system.name() == name) else {
        let known: Vec<&str> = all().iter().map(|system| system.name()).collect();
        return Err(Failure::unknown_name("system", name, "--system", &known)
            .hint("or the path of a file that describes one: `harness help systems`"));
    };
    if name == maelstrom::NAME {
        return Ok(maelstrom::select(selection));
    }
    if name == etcd::ON_PATH.name() {
        return Ok(etcd::select(selection)?);
    }
    if selection.program.is_some() {
        return Err(Failure::usage(format!("`--bin`: system `{name}` has a program of its own")));
    }
    if let Some(first) = selection.arguments.first() {
        let message = format!("`{first}` after `--`: system `{name}` takes no arguments");
        return Err(Failure::usage(message));
    }
    Ok(system)
}
