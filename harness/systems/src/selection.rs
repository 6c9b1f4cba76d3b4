//! The choice of a system by name or file, and the handle by which a run shares the chosen system.

use crate::{Isolation, System, is_file};
use records::plan::built_in;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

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
        let is_path = built_in::find(&self.name).is_some_and(|system| system.is_program_a_path);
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
    /// Keeps the system until the process ends. Only public functions that return such a reference need this.
    pub fn leak(&self) -> &'static dyn System {
        match self {
            Self::Static(system) => *system,
            Self::Owned(system) => &**Box::leak(Box::new(Arc::clone(system))),
        }
    }
}
