//! Records that are missing, cut short or unreadable, and the checks that depend on them.

use crate::verdicts::{Check, CheckName};

/// A record that is not as the run wrote it.
#[derive(Clone, Debug)]
pub(crate) struct Damage {
    pub(crate) file: String,
    /// Continues a sentence that begins with the name of the file.
    pub(crate) problem: String,
    pub(crate) dependents: Dependents,
}

/// The checks that may have another result with a whole record.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Dependents {
    All,
    Only(&'static [CheckName]),
}

impl Dependents {
    pub(crate) fn include(self, check: &Check) -> bool {
        match self {
            Self::All => true,
            Self::Only(names) => names.iter().any(|name| check.is(*name)),
        }
    }
}
