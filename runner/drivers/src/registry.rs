//! The lists of built-in systems and protocols, and the choice of a system by name or file.

use super::described::standard::{self, CreateProtocol};
use super::described::{self, ClientKind};
use super::etcd::Etcd;
use super::maelstrom::Maelstrom;
use super::{Isolation, System, compose, is_file};
use parking_lot::Mutex;
use records::values::exit::Failure;
use records::values::secrets::arguments;
use std::collections::btree_map::{BTreeMap, Entry};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

/// Creates a system with the program, the arguments and the isolation level of a selection.
type Create = fn(&Selection) -> Result<Box<dyn System + Send>, Failure>;

/// The built-in systems.
const BUILT_IN: &[Create] = &[
    #[cfg(feature = "reference")]
    super::reference::Reference::create,
    Etcd::create,
    #[cfg(feature = "postgres")]
    |selection| Ok(Box::new(super::postgres::Postgres::new(selection, false))),
    #[cfg(feature = "postgres")]
    |selection| Ok(Box::new(super::postgres::Postgres::new(selection, true))),
    |selection| Ok(Box::new(Maelstrom::new(selection))),
];

/// The protocols that a system file can name under `client`.
pub(super) const PROTOCOLS: &[(&str, CreateProtocol)] = &[
    ("redis", standard::redis::create),
    #[cfg(feature = "postgres")]
    ("postgres", super::postgres::protocol::create),
    ("etcd", super::etcd::protocol::create),
    ("http", standard::http::create),
    ("grpc", standard::http::create_grpc),
];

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
    /// stays as it is, because it is looked up on the PATH. Some systems take
    /// their program as a path, even without a folder.
    #[must_use]
    pub fn typed_in(self, folder: &Path) -> Self {
        let is_path =
            built_in(&self.name).is_some_and(|system| system.profile().nodes.is_program_a_path);
        let on_path = |program: &Path| !is_path && program.components().count() == 1;
        let program = self.program.as_deref().map(|program| match on_path(program) {
            true => program.to_owned(),
            false => folder.join(program),
        });
        let name = match is_file(&self.name) {
            true => folder.join(&self.name).display().to_string(),
            false => self.name,
        };
        Self { name, program, ..self }
    }
}

/// Returns every built-in system, with its default program and arguments.
#[must_use]
pub fn all() -> &'static [&'static dyn System] {
    static ALL: LazyLock<[&dyn System; BUILT_IN.len()]> = LazyLock::new(|| {
        std::array::from_fn(|index| {
            SharedSystem::Owned(
                BUILT_IN[index](&Selection::default()).expect("defaults are valid").into(),
            )
            .leak()
        })
    });
    &*ALL
}

/// Returns the built-in system of this name. Unlike [`select`], it never reads a file.
pub fn built_in(name: &str) -> Option<&'static dyn System> {
    all().iter().copied().find(|system| system.name() == name)
}

/// A system that the plan, the deployment and the clients of a run share.
#[derive(Clone)]
pub enum SharedSystem {
    /// A constant, or a system that the caller of the library has brought.
    Static(&'static dyn System),
    Owned(Arc<dyn System + Send>),
}

impl Deref for SharedSystem {
    type Target = dyn System;

    fn deref(&self) -> &Self::Target {
        match self {
            Self::Static(system) => *system,
            Self::Owned(system) => &**system,
        }
    }
}

impl SharedSystem {
    /// Creates the selected system. This reads its file, and calls Docker for a compose file.
    pub fn load(selection: &Selection, client: ClientKind) -> Result<Self, Failure> {
        arguments::find(&selection.arguments).make_known();
        let name = selection.name.as_str();
        let system = if compose::starts_containers(name) {
            compose::create_with(&compose::Programs::default(), selection, client)?
        } else if is_file(name) {
            described::create_for(selection, client)?
        } else {
            find(name)?(selection)?
        };
        let has_own_client = client == ClientKind::Program || !is_file(name);
        if has_own_client
            && selection.isolation.is_some()
            && system.profile().clients.isolation.is_none()
        {
            let message = format!("`--isolation`: system `{name}` does not support this option");
            return Err(Failure::usage(message)
                .hint("`--consistency LEVEL` names the level by which a run is judged"));
        }
        let system = Self::Owned(system.into());
        // The check of the installation may already quote a secret.
        system.make_secrets_known();
        Ok(system)
    }

    /// Keeps the system until the process ends. Only public functions that return such a reference need this.
    pub(crate) fn leak(&self) -> &'static dyn System {
        match self {
            Self::Static(system) => *system,
            Self::Owned(system) => &**Box::leak(Box::new(Arc::clone(system))),
        }
    }
}

/// Returns the selected system. Equal selections return the same value until this process ends. No run uses this.
///
/// # Errors
/// The name is unknown, or the system accepts no program, arguments or isolation level.
pub fn select(selection: &Selection) -> Result<&'static dyn System, Failure> {
    static SELECTED: Mutex<BTreeMap<Selection, &dyn System>> = Mutex::new(BTreeMap::new());
    Ok(match SELECTED.lock().entry(selection.clone()) {
        Entry::Occupied(known) => *known.get(),
        Entry::Vacant(new) => {
            *new.insert(SharedSystem::load(selection, ClientKind::Program)?.leak())
        }
    })
}

fn find(name: &str) -> Result<Create, Failure> {
    let known: Vec<&str> = all().iter().map(|system| system.name()).collect();
    known.iter().position(|candidate| *candidate == name).map(|index| BUILT_IN[index]).ok_or_else(
        || {
            Failure::unknown_name("system", name, "--system", &known)
                .hint("or the path of a file that describes one: `harness help system-file`")
        },
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_checks_know_every_built_in_system() {
        for system in super::all() {
            let known = records::plan::built_in::find(system.name()).unwrap();
            let profile = system.profile();
            assert_eq!(known.has_revisions, profile.clients.has_revisions, "{}", known.name);
            assert_eq!(known.names, profile.nodes.names, "{}", known.name);
            assert_eq!(known.has_protocol_check, (profile.nodes.protocol_marks)("").is_some());
        }
    }
}
