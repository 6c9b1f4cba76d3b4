//! What a retest says about one failure.

use super::campaign::Replay;
use super::counts::RunCounts;
use super::evidence::Evidence;
use super::original::Original;
use super::sample::{Length, Sample};
use records::RunFolder;
use records::values::exit::Exit;
use std::slice;
use verdict::VerdictDocument;
use verdict::failures::Finding;
use verdict::trials::{SoughtFailure, TrialOutcome};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Fixed,
    NotFixed,
    Unknown,
}

/// Why no number of passes shows a fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// A replay had the failure with this id, which may be the sought one in another form.
    Successor(String),
    /// The failure has shown on the very files that are tested.
    SameFiles,
    /// A run was not seen to fail on the old code without the classes that are now excluded.
    Unconfirmed,
    /// The replays did less than their original, for this reason.
    Shortfall(&'static str),
    /// So many of the runs that had the failure have no pass at full length.
    NoWholePass(usize),
}

/// The state of the search for one failure.
pub(crate) struct Answer {
    pub(crate) failure: Finding,
    pub(super) system: String,
    /// The failures of the old code.
    known: Vec<Finding>,
    /// The failures of the first run that had this one.
    beside: Vec<Finding>,
    /// The runs that had the failure.
    pub(super) own: Sample,
    /// Present if a shrunk schedule supplies the passes.
    pub(super) shrunk: Option<Sample>,
    pub(super) has_same_files: bool,
    successor: Option<String>,
    /// A replay that has the failure.
    pub(super) example: Option<RunFolder>,
}

impl Answer {
    /// A shrunk schedule that is worth playing is added to the `originals`.
    pub(super) fn new(
        system: &str,
        failure: &Finding,
        evidence: &Evidence<'_>,
        originals: &mut Vec<Original>,
    ) -> Self {
        let own = evidence.own_sample();
        let passes = |sample: &Sample| sample.counts.needed_passes().unwrap_or(usize::MAX);
        let shrunk = evidence.shrunk_sample(originals).filter(|shrunk| {
            shrunk.counts.needed_passes().is_some() && passes(shrunk) <= passes(&own)
        });

        let runs = evidence.own_runs();
        let mut codes = runs.iter().filter_map(|(_, run)| run.code.as_ref());
        Self {
            failure: failure.clone(),
            system: system.to_owned(),
            known: evidence.known_failures(),
            beside: runs[0].1.past.failures.clone(),
            own,
            shrunk,
            has_same_files: codes.any(|code| evidence.failing_codes.contains(code)),
            successor: None,
            example: None,
        }
    }

    /// Returns whether the code that had this failure had no other.
    pub(super) fn is_alone(&self) -> bool {
        self.known.len() == 1
    }

    /// Returns the counts on which the status rests.
    pub(super) fn counts(&self) -> &RunCounts {
        match &self.shrunk {
            Some(shrunk) if self.own.counts.failures == 0 => &shrunk.counts,
            _ => &self.own.counts,
        }
    }

    /// Returns the replay of the plan at `position` that this answer needs next, if any.
    pub(super) fn wants(&self, position: usize, originals: &[Original]) -> Option<Length> {
        let own = &self.own;
        if own.counts.is_of_old_code {
            let for_rate =
                if self.shrunk.is_none() { own.wants_rate(position, originals) } else { None };
            return own.wants_confirmation(position, originals).or(for_rate);
        }

        // The shrunk schedule goes on after the own plan has failed, because its passes show the progress.
        let passes_or_rate = |sample: &Sample| match sample.counts.failures {
            0 => sample.wants_pass(position, originals),
            _ => sample.wants_rate(position, originals),
        };
        let of_shrunk = self.shrunk.as_ref().and_then(passes_or_rate);
        if own.counts.failures > 0 {
            return own.wants_rate(position, originals).or(of_shrunk);
        }
        match &self.shrunk {
            Some(shrunk) if shrunk.counts.failures > 0 => of_shrunk,
            Some(_) => own.wants_whole(position, originals).or(of_shrunk),
            None => own.wants_whole(position, originals).or(own.wants_pass(position, originals)),
        }
    }

    /// Counts a replay of this system. Returns what it says about the failure, if its original had the failure.
    pub(super) fn add(
        &mut self,
        replay: &Replay,
        original: &Original,
        run: &RunFolder,
        document: &VerdictDocument,
    ) -> Option<TrialOutcome> {
        let add_to = |sample: &mut Sample| sample.add(replay, original, run, document);
        let outcome = add_to(&mut self.own).or_else(|| self.shrunk.as_mut().and_then(add_to));

        // The failure may have moved to the replay of another run.
        let found = &document.failures;
        let has_moved = outcome.is_none() && self.sought().is_among(found);
        self.own.counts.failures += usize::from(has_moved);
        if has_moved || outcome == Some(TrialOutcome::Failed) {
            self.example = Some(run.clone());
        }

        if let Some(other) = found.iter().find(|other| self.may_have_become(other)) {
            self.successor = Some(other.id());
        }
        outcome
    }

    fn sought(&self) -> SoughtFailure {
        SoughtFailure::new(self.failure.clone(), self.beside.clone())
    }

    fn may_have_become(&self, other: &Finding) -> bool {
        let mut sought = self.sought();
        let is_known = other.among(&self.known).is_some()
            || self.known.iter().any(|known| known.among(slice::from_ref(other)).is_some());
        sought.known_ids.extend(is_known.then(|| other.id()));
        sought.may_have_become(other)
    }

    pub(super) fn obstacle(&self) -> Option<Obstacle> {
        let members = &self.own.members;
        let without_pass = members.iter().filter(|member| member.needs_whole_pass).count();
        let lacks_passes = without_pass > 0 || self.counts().exit() != Exit::Valid;
        let shortfall = self.own.shortfall.or(self.shrunk.as_ref().and_then(|it| it.shortfall));

        if let Some(id) = &self.successor {
            Some(Obstacle::Successor(id.clone()))
        } else if self.has_same_files {
            Some(Obstacle::SameFiles)
        } else if members.iter().any(|member| member.is_unconfirmed()) {
            Some(Obstacle::Unconfirmed)
        } else if lacks_passes && let Some(shortfall) = shortfall {
            Some(Obstacle::Shortfall(shortfall))
        } else {
            (without_pass > 0).then_some(Obstacle::NoWholePass(without_pass))
        }
    }

    pub(crate) fn status(&self) -> Status {
        match self.counts().exit() {
            Exit::Invalid => Status::NotFixed,
            Exit::Valid if self.obstacle().is_none() => Status::Fixed,
            _ => Status::Unknown,
        }
    }
}
