//! The list of built-in systems, and the choice of one by name or file.

use super::described::ClientKind;
use super::etcd::Etcd;
use super::maelstrom::Maelstrom;
use super::{Isolation, System, compose, is_file};
use crate::values::exit::Failure;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, PoisonError};

/// Creates a system with the program, the arguments and the isolation level of a selection.
type Create = fn(&Selection) -> Result<Box<dyn System>, Failure>;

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
        let is_path = built_in(&self.name).is_some_and(|one| one.profile().nodes.is_program_a_path);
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
            &*Box::leak(BUILT_IN[index](&Selection::default()).expect("defaults are valid"))
        })
    });
    &*ALL
}

/// Returns the built-in system of this name. Unlike [`select`], it never reads a file.
pub(crate) fn built_in(name: &str) -> Option<&'static dyn System> {
    all().iter().copied().find(|system| system.name() == name)
}

/// The systems that were read or created so far.
type Systems = Mutex<BTreeMap<Selection, &'static dyn System>>;
static SELECTED: Systems = Mutex::new(BTreeMap::new());

/// Like [`select`], for a run in which only the user's programs work. A file then needs no client.
pub(crate) fn select_for_programs(selection: &Selection) -> Result<&'static dyn System, Failure> {
    static WITHOUT_CLIENT: Systems = Mutex::new(BTreeMap::new());
    let is_known = SELECTED.lock().unwrap_or_else(PoisonError::into_inner).contains_key(selection);
    let mut selected = WITHOUT_CLIENT.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(system) = selected.get(selection) {
        return Ok(*system);
    }
    if is_known || !is_file(&selection.name) {
        return select(selection);
    }
    let system = Box::leak(compose::create_for(selection, ClientKind::Unused)?);
    Ok(*selected.entry(selection.clone()).or_insert(system))
}

/// Returns the selected system. Equal selections return the same value until this process ends, so a system file is
/// read only once, and a program is asked for its version only once.
///
/// # Errors
/// The name is unknown, or the system accepts no program, arguments or isolation level.
pub fn select(selection: &Selection) -> Result<&'static dyn System, Failure> {
    let mut selected = SELECTED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(system) = selected.get(selection) {
        return Ok(*system);
    }
    let name = selection.name.as_str();
    let system = find(name)?(selection)?;
    let isolation = system.profile().clients.isolation;
    if selection.isolation.is_some() && isolation.is_none() {
        let message = format!("`--isolation`: system `{name}` does not support this option");
        return Err(Failure::usage(message)
            .hint("`--consistency LEVEL` names the level by which a run is judged"));
    }
    let system: &'static dyn System = Box::leak(system);
    // A plan names the default level too.
    selected.entry(Selection { isolation, ..selection.clone() }).or_insert(system);
    Ok(*selected.entry(selection.clone()).or_insert(system))
}

fn find(name: &str) -> Result<Create, Failure> {
    if is_file(name) {
        return Ok(|selection| compose::create_for(selection, ClientKind::Program));
    }
    let known: Vec<&str> = all().iter().map(|system| system.name()).collect();
    known.iter().position(|one| *one == name).map(|index| BUILT_IN[index]).ok_or_else(|| {
        Failure::unknown_name("system", name, "--system", &known)
            .hint("or the path of a file that describes one: `harness help systems`")
    })
}
