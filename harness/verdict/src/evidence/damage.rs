//! Records that are missing, cut short or unreadable, and the checks that depend on them.

use crate::{Check, CheckName, Verdict};

/// A record that is not as the run wrote it.
#[derive(Clone, Debug)]
pub struct Damage {
    pub(crate) file: String,
    /// Continues a sentence that begins with the name of the file.
    pub(crate) problem: String,
    pub(crate) dependents: Dependents,
    /// Whether it is known which lines are lost.
    pub(crate) is_located: bool,
}

/// The checks that prove a violation by lines of their own file, whatever its lost lines said. The rules of Raft see
/// only the lines before the first lost one.
const PROVED_BY_LINES: [CheckName; 5] = [
    CheckName::Assertions,
    CheckName::Programs,
    CheckName::Raft,
    CheckName::Revisions,
    CheckName::States,
];

impl Damage {
    /// Returns whether `check` may have another result with the whole record.
    pub(crate) fn may_change(&self, check: &Check) -> bool {
        let is_any = |names: &[CheckName]| names.iter().any(|name| check.is(*name));
        let is_proved =
            check.verdict() == Verdict::Invalid && self.is_located && is_any(&PROVED_BY_LINES);
        match self.dependents {
            Dependents::All => true,
            Dependents::Only(names) => is_any(names) && !is_proved,
        }
    }
}

/// The checks that may have another result with a whole record.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Dependents {
    All,
    Only(&'static [CheckName]),
}
