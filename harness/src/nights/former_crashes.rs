//! Decides which crash an id of an earlier release stands for.
//!
//! Such an id may fit several crashes, because it hashed only a last line, or two helper functions. It stands for the
//! crash for which it was listed, as far as the nights show which crash that was:
//!
//! 1. A night of that release shows the crash by the run's folder, or else by the lines in its journal.
//! 2. Of the crashes that agree with this, the id stands for the one that a later release met first. If that night had
//!    several different ones, it stands for none.

use super::groups::Occurrence;
use super::journal::NightJournal;
use reader::verdicts::failures::{FailureKind, Signature};
use reader::verdicts::judging::read_cluster_events;
use records::Observation;

/// How the proofs of 0.7.0 and 0.8.0 introduce the lines of a crash.
const PROOF_TITLES: [&str; 2] = ["The error of ", "The last lines of "];
const NO_OUTPUT: &str = "(this process logged nothing about its end)";

/// Says why the former `id` does not accept a crash. The `journals` are sorted oldest first.
pub(super) fn objection(
    id: &str,
    seen: &Occurrence<'_>,
    journals: &[&NightJournal],
) -> Option<&'static str> {
    if seen.failure.signature.kind != FailureKind::Crash {
        return None;
    }
    let with_id = |night| {
        let mut all = Occurrence::all_in(night);
        all.retain(|other| other.failure.has_id(id) && other.run.system == seen.run.system);
        all
    };
    let nights = journals.iter().map(|night| with_id(night)).filter(|night| !night.is_empty());
    let (old, new): (Vec<_>, Vec<_>) =
        nights.partition(|night| night[0].failure.outputs.is_empty());

    // An entry is pasted from the last night before the plan has it. Later nights may have hidden other crashes.
    let is_unlisted = |night: &&Vec<Occurrence<'_>>| {
        night[0].night.header.plan.known.keys().all(|entry| !entry.id.starts_with(id))
    };
    let listed = old.iter().rfind(is_unlisted).or(old.first());
    let may_be_listed = |other: &Occurrence<'_>| {
        listed.is_none_or(|listed| listed.iter().any(|old| !other.differs_from_old(old)))
    };
    if !may_be_listed(seen) {
        return Some("was listed for another crash");
    }

    let signatures = |night: &[Occurrence<'_>]| {
        let candidates = night.iter().filter(|other| may_be_listed(other));
        Vec::from_iter(candidates.map(|other| other.failure.signature.clone()))
    };
    let first = new.iter().map(|night| signatures(night)).find(|found| !found.is_empty())?;
    let own = &seen.failure.signature;
    if !are_one_crash(&first) {
        return Some("fits several different crashes");
    } else if !first[0].may_equal(own) {
        return Some("stood for another crash in an earlier night");
    }

    // Other source lines may come from an edit, but not if this night has both.
    let mut alike = signatures(&with_id(seen.night));
    alike.retain(|other| other.may_equal(own));
    let is_certain = first[0].may_equal_in_one_build(own) || are_one_crash(&alike);
    (!is_certain).then_some("fits several different crashes")
}

fn are_one_crash(signatures: &[Signature]) -> bool {
    signatures.iter().all(|other| other.may_equal_in_one_build(&signatures[0]))
}

impl Occurrence<'_> {
    /// Returns whether this crash is shown to be another than one that an earlier release has recorded.
    pub(super) fn differs_from_old(&self, old: &Occurrence<'_>) -> bool {
        let log = || {
            old.recorded
                .old_log
                .get_or_init(|| old.log_in_folder().unwrap_or_else(|| old.log_in_proof()))
        };
        self.failure.outputs.iter().any(|output| output.differs_from(log()))
    }

    fn log_in_folder(&self) -> Option<Vec<String>> {
        let (_, observations) = read_cluster_events(&self.night.run_folder(self.run));
        let mut crashes = observations.iter().filter_map(Observation::crash);
        Some(crashes.find(|crash| Some(crash.time) == self.failure.time)?.log.to_vec())
    }

    fn log_in_proof(&self) -> Vec<String> {
        let is_title = |line: &String| PROOF_TITLES.iter().any(|title| line.starts_with(title));
        let after_title = self.recorded.proof.iter().skip_while(|line| !is_title(line)).skip(1);
        let lines =
            after_title.map_while(|line| line.strip_prefix("  ")).filter(|line| *line != NO_OUTPUT);
        // A line that was cut may end in the middle of a word.
        let whole_words = |line: &str| match line.strip_suffix('…') {
            Some(start) => start.rsplit_once(' ').unwrap_or_default().0.to_owned(),
            None => line.to_owned(),
        };
        lines.map(whole_words).collect()
    }
}
