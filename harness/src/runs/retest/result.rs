//! What a retest says about one failure.

use super::counts::RunCounts;
use reader::verdicts::failures::Finding;
use reader::verdicts::trials::SoughtFailure;
use records::RunFolder;
use records::values::exit::Exit;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Fixed,
    NotFixed,
    Unknown,
    /// The retested runs lack this failure.
    AlsoFound,
}

/// Why no number of passes shows a fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    /// A replay had the failure with this id, which may be the sought one in another form.
    Successor(String),
    /// The failure has shown on the very files that are tested.
    SameFiles,
    /// So many of the runs that had the failure have no replay that tested for it.
    Unreplayed(usize),
}

#[derive(Clone)]
pub(crate) struct RetestResult {
    pub(crate) sought: SoughtFailure,
    /// Whether the retested runs lack this failure.
    pub(super) is_new: bool,
    pub(super) counts: RunCounts,
    pub(super) doubt: Option<Doubt>,
    /// Why the last replay without the failure did not count.
    pub(super) shortfall: Option<&'static str>,
    /// A replay that has the failure.
    pub(super) example: Option<RunFolder>,
}

impl RetestResult {
    pub(super) fn new(sought: SoughtFailure, counts: RunCounts) -> Self {
        Self { sought, is_new: false, counts, doubt: None, shortfall: None, example: None }
    }

    /// Returns the result of a failure that the replay in `run` is the first to have.
    pub(super) fn also_found(failure: Finding, run: &RunFolder) -> Self {
        let result = Self::new(SoughtFailure::new(failure, Vec::new()), RunCounts::default());
        Self { is_new: true, example: Some(run.clone()), ..result }
    }

    /// Notes whether one of the failures that a replay has `found` may have taken the place of this one.
    pub(super) fn watch_for_successor(&mut self, found: &[Finding]) {
        if let Some(other) = found.iter().find(|other| self.sought.may_have_become(other)) {
            self.doubt = Some(Doubt::Successor(other.id()));
        }
    }

    pub(crate) fn status(&self) -> Status {
        match self.counts.exit() {
            _ if self.is_new => Status::AlsoFound,
            Exit::Invalid => Status::NotFixed,
            Exit::Valid if self.doubt.is_none() => Status::Fixed,
            _ => Status::Unknown,
        }
    }

    pub(super) fn exit(&self) -> Exit {
        match self.status() {
            Status::Fixed => Exit::Valid,
            Status::NotFixed | Status::AlsoFound => Exit::Invalid,
            Status::Unknown => Exit::Unknown,
        }
    }
}
